//! Rate limiting.

/// The burst that a caller may save up, as time at the full rate.
const BURST_US: u64 = 2_000_000;

/// A token bucket, kept as the time at which it is full again.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenBucket {
    full_at_us: u64,
}

impl TokenBucket {
    /// Takes `cost` tokens unless the bucket is empty. A large cost leaves a debt, so every batch can pass some time.
    pub fn take(&mut self, cost: u32, per_s: u32, now_us: u64) -> bool {
        self.book(cost, per_s, now_us, 0).is_some()
    }

    /// Takes `cost` tokens from the first moment at which the bucket is not empty, and answers the wait until then.
    /// `None`: that is longer than `wait_us_max`, and nothing was taken.
    pub fn book(&mut self, cost: u32, per_s: u32, now_us: u64, wait_us_max: u64) -> Option<u64> {
        let wait_us = (self.full_at_us + 1).saturating_sub(now_us + BURST_US);
        (wait_us <= wait_us_max).then(|| {
            self.full_at_us =
                self.full_at_us.max(now_us) + u64::from(cost) * 1_000_000 / u64::from(per_s.max(1));
            wait_us
        })
    }

    /// Whether it is as good as new.
    pub fn is_full(self, now_us: u64) -> bool {
        self.full_at_us <= now_us
    }
}
