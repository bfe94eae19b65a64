//! How many versions a mirror may delete from one bucket.

/// Without a limit of the user's, at least this many.
const DEFAULT_MIN: u64 = 100;
const PERIOD_MS: u64 = 3_600_000;

/// The deletes of the current hour. The target stores it, so that it outlasts a restart of the mirror.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DeleteBudget {
    given: Option<u64>,
    since_unix_ms: u64,
    used: u64,
}

impl DeleteBudget {
    /// The budget at this time, under the limit that the operator has `given`. Another limit begins another hour, so deletes
    /// that were reviewed and allowed by hand do not use up the service's budget.
    #[must_use]
    pub fn at(self, now_unix_ms: u64, given: Option<u64>) -> Self {
        let is_running = self.given == given && self.since_unix_ms.abs_diff(now_unix_ms) < PERIOD_MS;
        if is_running { self } else { Self { given, since_unix_ms: now_unix_ms, used: 0 } }
    }

    /// The deletes of one hour; by default a tenth of the target.
    pub fn limit(self, target_versions: u64) -> u64 {
        self.given.unwrap_or(DEFAULT_MIN.max(target_versions / 10))
    }

    /// The deletes so far.
    pub fn used(self) -> u64 {
        self.used
    }

    /// The deletes that are still allowed.
    pub fn left(self, target_versions: u64) -> u64 {
        self.limit(target_versions).saturating_sub(self.used)
    }

    /// The budget after `count` further deletes.
    #[must_use]
    pub fn after(self, count: u64) -> Self {
        Self { used: self.used.saturating_add(count), ..self }
    }

    /// The budget without `count` deletes that `charged` has counted, and that were not made. A later hour gains nothing from them.
    #[must_use]
    pub fn refunded(self, count: u64, charged: Self) -> Self {
        let is_same_hour = self.given == charged.given && self.since_unix_ms == charged.since_unix_ms;
        if is_same_hour { Self { used: self.used.saturating_sub(count), ..self } } else { self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refund_counts_only_in_the_hour_of_its_charge() {
        let start = 10 * PERIOD_MS;
        let charged = DeleteBudget::default().at(start, None).after(60);
        assert_eq!(charged.after(5).refunded(60, charged).used(), 5);
        assert_eq!(charged.at(start + PERIOD_MS, None).after(5).refunded(60, charged).used(), 5);
        assert_eq!(charged.at(start, Some(70)).after(5).refunded(60, charged).used(), 5);
    }

    #[test]
    fn a_budget_lasts_for_its_hour_and_its_limit() {
        let start = 10 * PERIOD_MS;
        let budget = DeleteBudget::default().at(start, None).after(60);
        assert_eq!(budget.at(start + PERIOD_MS - 1, None).left(0), 40);
        assert_eq!(budget.at(start - 1, None).left(2000), 140);
        assert_eq!(budget.at(start + PERIOD_MS, None).left(0), 100);
        assert_eq!(budget.at(start, Some(70)).left(0), 70);
    }
}
