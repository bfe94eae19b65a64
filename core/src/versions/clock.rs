//! The time that a partition's replicas agree on. Expiry and locks go by it, so one wrong clock destroys nothing.

/// 2020. An earlier time is from a clock that was never set.
pub const UNIX_MS_MIN: u64 = 1_577_836_800_000;
/// A node stamps writes by its own clock while that is so close to the others'. Ages allow for it.
pub(super) const TOLERANCE_MS: u64 = 1000;

/// Clocks that are further apart disagree. It is S3's limit on the skew of a request.
pub const SKEW_MS_MAX: u64 = 900_000;
/// A clock may get this far ahead of the uptime: a machine is off or asleep for a night, or for a day of repairs.
const UNEXPLAINED_MS_MAX: u64 = 36 * 3_600_000;

/// How far a clock has jumped ahead of its last trusted reading plus the uptime since, if that is too far to trust it.
pub fn unexplained_ms(unix_ms: u64, trusted_unix_ms: u64, uptime_ms: u64) -> Option<u64> {
    let ahead_ms = unix_ms.saturating_sub(trusted_unix_ms.saturating_add(uptime_ms));
    (trusted_unix_ms >= UNIX_MS_MIN && ahead_ms > UNEXPLAINED_MS_MAX).then_some(ahead_ms)
}

/// One reading of the replicas' clocks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Clock {
    /// The time that a write is given.
    pub stamp_unix_ms: u64,
    /// A majority's clocks have reached it. 0: too few are known.
    pub past_unix_ms: u64,
}

impl Clock {
    /// `known`: the clocks of some of the `voters`. With all of them both times are the median; with fewer, each errs towards
    /// keeping data longer.
    pub fn agreed(own_unix_ms: u64, known: &mut [u64], voters: usize) -> Self {
        let majority = voters / 2 + 1;
        if known.len() < majority {
            return Self { stamp_unix_ms: own_unix_ms, past_unix_ms: 0 };
        }
        known.sort_unstable();
        let (past_unix_ms, latest) = (known[known.len() - majority], known[majority - 1]);
        let stamp_unix_ms = if own_unix_ms.abs_diff(latest) <= TOLERANCE_MS { own_unix_ms } else { latest };
        Self { stamp_unix_ms, past_unix_ms }
    }

    /// Whether the known clocks disagree, and are too few to tell which is right.
    pub fn is_disputed(self) -> bool {
        self.past_unix_ms >= UNIX_MS_MIN && self.stamp_unix_ms.saturating_sub(self.past_unix_ms) > SKEW_MS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 2 * UNIX_MS_MIN;

    #[test]
    fn one_wrong_clock_makes_nothing_older_and_no_time_pass() {
        for wrong in [0, NOW - 60_000, NOW + 60_000, u64::MAX] {
            for own in [NOW, wrong] {
                for known in [&mut [NOW, wrong, NOW][..], &mut [wrong, NOW]] {
                    let Clock { stamp_unix_ms, past_unix_ms } = Clock::agreed(own, known, 3);
                    assert!(past_unix_ms <= NOW && NOW <= stamp_unix_ms, "{own} {known:?}");
                }
                assert_eq!(Clock::agreed(own, &mut [NOW, wrong, NOW], 3), Clock::agreed(NOW, &mut [NOW], 1));
            }
        }
    }

    #[test]
    fn no_time_passes_without_a_majority() {
        assert_eq!(Clock::agreed(NOW, &mut [NOW], 3), Clock { stamp_unix_ms: NOW, past_unix_ms: 0 });
    }
}
