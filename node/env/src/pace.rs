//! Holds work back so that it does not go beyond so many bytes a second.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// A rate for everybody who shares it.
#[derive(Debug)]
pub struct Pace {
    /// `None`: no limit.
    bytes_per_s: Option<u64>,
    /// When what was let through so far is paid for.
    paid_at: Mutex<Instant>,
}

impl Pace {
    /// `None` holds nobody back.
    pub fn new(bytes_per_s: Option<u64>) -> Self {
        Self { bytes_per_s: bytes_per_s.map(|rate| rate.max(1)), paid_at: Mutex::new(Instant::now()) }
    }

    /// The limit.
    pub fn bytes_per_s(&self) -> Option<u64> {
        self.bytes_per_s
    }

    /// Waits until so many bytes more are within the rate. What was not used before does not count.
    pub async fn take(&self, bytes: u64) {
        let Some(rate) = self.bytes_per_s else { return };
        let turn = {
            let mut paid_at = self.paid_at.lock();
            let turn = Instant::now().max(*paid_at);
            *paid_at = turn + Duration::from_secs_f64(bytes as f64 / rate as f64);
            turn
        };
        sleep_until(turn).await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn many_together_keep_to_the_rate() {
        let began = Instant::now();
        let pace = Pace::new(Some(1000));
        join_all((0..10).map(|_| pace.take(500))).await;
        // The first comes at once, the others half a second after each other.
        assert_eq!(began.elapsed().as_millis(), 4500);
        tokio::time::sleep(Duration::from_secs(100)).await;
        let began = Instant::now();
        join_all((0..3).map(|_| pace.take(1000))).await;
        assert_eq!(began.elapsed().as_millis(), 2000);
        Pace::new(None).take(u64::MAX).await;
        assert_eq!(began.elapsed().as_millis(), 2000);
    }
}
