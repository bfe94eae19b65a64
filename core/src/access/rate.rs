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
        let has_tokens = self.full_at_us < now_us + BURST_US;
        if has_tokens {
            self.full_at_us =
                self.full_at_us.max(now_us) + u64::from(cost) * 1_000_000 / u64::from(per_s.max(1));
        }
        has_tokens
    }

    /// Whether it is as good as new.
    pub fn is_full(self, now_us: u64) -> bool {
        self.full_at_us <= now_us
    }
}
