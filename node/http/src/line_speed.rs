//! How large the pieces of answers are on a connection. Each is a system call at both ends, so a fast line wants large
//! ones. But a piece is also the least that either end can tell has moved: on a slow line large ones look like silence.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Where the line is not known to be fast. Clients wait three seconds for one: 11 KiB/s are enough.
pub(crate) const PIECE_BYTES: usize = 32 << 10;
/// Where it is: a whole chunk, which takes 63 ms there at most.
const PIECE_BYTES_FAST: usize = 1 << 20;
/// So many bytes have left within [`WINDOW`] on a fast line: more than the buffers of both ends take in at once.
const FAST_BYTES: usize = 16 << 20;
/// And it counts as fast for so long after that.
const WINDOW: Duration = Duration::from_secs(1);

/// Of one connection.
#[derive(Default)]
pub(crate) struct LineSpeed(Mutex<Counted>);

#[derive(Default)]
struct Counted {
    bytes: usize,
    window_ends: Option<Instant>,
    fast_until: Option<Instant>,
}

impl LineSpeed {
    /// The connection no longer has a piece that it was given then.
    pub(crate) fn on_left(&self, bytes: usize, given_at: Instant) {
        let (now, counted) = (Instant::now(), &mut *self.0.lock());
        // It may not have left at all: on a line that has become slow, clients give many up at once.
        if now - given_at >= WINDOW {
            return;
        }
        if counted.window_ends.is_none_or(|end| now >= end) {
            (counted.bytes, counted.window_ends) = (0, Some(now + WINDOW));
        }
        counted.bytes += bytes;
        if counted.bytes >= FAST_BYTES {
            counted.fast_until = Some(now + WINDOW);
        }
    }

    /// What the next piece may have.
    pub(crate) fn piece_bytes(&self) -> usize {
        let is_fast = self.0.lock().fast_until.is_some_and(|until| Instant::now() < until);
        if is_fast { PIECE_BYTES_FAST } else { PIECE_BYTES }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pieces_are_large_only_while_the_line_is_fast() {
        let line = LineSpeed::default();
        // What buffers take in at once, and then a minute at 1 MiB/s.
        line.on_left(10 << 20, Instant::now());
        for _ in 0..60 {
            assert_eq!(line.piece_bytes(), PIECE_BYTES);
            sleep(WINDOW).await;
            line.on_left(1 << 20, Instant::now());
        }
        for _ in 0..5 {
            line.on_left(FAST_BYTES, Instant::now());
            sleep(WINDOW / 2).await;
            assert_eq!(line.piece_bytes(), PIECE_BYTES_FAST);
        }
        let stuck_since = Instant::now();
        sleep(WINDOW).await;
        line.on_left(FAST_BYTES, stuck_since);
        assert_eq!(line.piece_bytes(), PIECE_BYTES);
    }
}
