//! Tells a stalled connection from a slow one. A connection that makes progress is never closed.

use std::time::Duration;

/// The time between two looks.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(30);
/// Less from one look to the next is no progress: pings and the heartbeats of watches are less.
const PROGRESS_BYTES: usize = 16 << 10;
/// Looks in a row without progress, after which a client that leaves a response unread is cut off.
const UNREAD_LOOKS: u32 = 2;
/// The same for a client that answers no ping.
const SILENT_LOOKS: u32 = 3;

/// A connection at one moment.
#[derive(Clone, Copy, Default)]
pub(crate) struct Look {
    /// Bytes since it was opened.
    pub(crate) sent: usize,
    pub(crate) received: usize,
    /// The socket takes no more.
    pub(crate) is_blocked: bool,
    /// A piece of a response has waited since before the previous look.
    pub(crate) has_old_response: bool,
    /// A client that is there sends something between two looks.
    pub(crate) is_pinged: bool,
}

/// What becomes of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    Keep,
    /// It takes no new requests, so that it ends once the others on it have: a proxy's would carry an unread response for
    /// ever.
    Drain,
    Close,
}

/// The recent past of one connection.
#[derive(Default)]
pub(crate) struct Stalls {
    before: Look,
    unread_looks: u32,
    silent_looks: u32,
}

impl Stalls {
    pub(crate) fn on_look(&mut self, now: Look) -> Verdict {
        let before = std::mem::replace(&mut self.before, now);
        let (sent, received) =
            (now.sent.wrapping_sub(before.sent), now.received.wrapping_sub(before.received));
        let is_idle = sent.saturating_add(received) < PROGRESS_BYTES;
        let is_unread = now.has_old_response || now.is_blocked && before.is_blocked;
        self.unread_looks = if is_idle && is_unread { self.unread_looks + 1 } else { 0 };
        self.silent_looks = if is_idle && now.is_pinged && received == 0 { self.silent_looks + 1 } else { 0 };
        if self.unread_looks >= UNREAD_LOOKS || self.silent_looks >= SILENT_LOOKS {
            Verdict::Close
        } else if is_unread && (is_idle || !now.is_blocked) {
            Verdict::Drain
        } else {
            // On a saturated link a response only waits for its turn.
            Verdict::Keep
        }
    }

    pub(crate) fn sent_since_look(&self, sent: usize) -> usize {
        sent.wrapping_sub(self.before.sent)
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Close, Drain, Keep};
    use super::*;

    /// The verdicts of four looks, between which so many bytes are sent and received.
    fn verdicts(like: Look, sent: usize, received: usize) -> [Verdict; 4] {
        let mut stalls = Stalls::default();
        [1, 2, 3, 4].map(|at| stalls.on_look(Look { sent: at * sent, received: at * received, ..like }))
    }

    #[test]
    fn only_a_stall_ends_a_connection() {
        let idle = Look { is_pinged: true, ..Look::default() };
        let unread = Look { has_old_response: true, ..idle };
        assert_eq!(verdicts(Look { is_blocked: true, ..unread }, 20_000, 0), [Keep; 4], "a slow link");
        assert_eq!(verdicts(unread, 20_000, 17), [Drain; 4], "one client of a proxy has stopped");
        assert_eq!(verdicts(unread, 17, 17), [Drain, Close, Close, Close], "the only one has");
        assert_eq!(verdicts(Look { is_blocked: true, ..Look::default() }, 0, 0), [Keep, Drain, Close, Close]);
        assert_eq!(verdicts(idle, 17, 17), [Keep; 4]);
        assert_eq!(verdicts(idle, 17, 0), [Keep, Keep, Close, Close], "its pings get no answer");
        assert_eq!(verdicts(Look::default(), 0, 0), [Keep; 4], "HTTP/1.1 waits for its response");
    }
}
