//! When expiry scans a bucket again. A scan finds the earliest time at which anything is due, and later writes lower it. So a
//! bucket is scanned only when its rules have changed or that time has come.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_core::limit::Period;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::versions::UndoPolicy;
use tokio::time::Instant;

/// A scan at least this often makes up for a clock that was wrong.
const SCAN_EVERY_MAX: Period = Period::of_seconds("expiry scan", 86_400, 30);

/// The buckets that have rules.
#[derive(Default)]
pub(super) struct Schedule {
    buckets: BTreeMap<String, Bucket>,
    /// The partitions that this node tended at the last look.
    tended: PartitionSet,
    /// The position in the replica's log of writes.
    pub(super) position: Option<u64>,
}

struct Bucket {
    policy: UndoPolicy,
    /// When the last round under this policy ended.
    round_at: Option<Instant>,
    scanned_at: Option<Instant>,
    /// Nothing that this node tends is due before this time.
    earliest_unix_ms: u64,
}

impl Schedule {
    /// Forgets what it knows of the buckets whose rules have changed.
    pub(super) fn on_policies<'a>(&mut self, policies: impl Iterator<Item = (&'a str, &'a UndoPolicy)>) {
        let mut known = std::mem::take(&mut self.buckets);
        for (name, policy) in policies {
            let new =
                || Bucket { policy: policy.clone(), round_at: None, scanned_at: None, earliest_unix_ms: 0 };
            let bucket = known.remove(name).filter(|bucket| bucket.policy == *policy).unwrap_or_else(new);
            self.buckets.insert(name.to_owned(), bucket);
        }
    }

    /// The keys of a partition that is new among these were never judged.
    pub(super) fn on_tended(&mut self, tended: PartitionSet) {
        if !(&tended - &self.tended).is_empty() {
            self.on_gap();
        }
        self.tended = tended;
    }

    /// Some writes were not seen.
    pub(super) fn on_gap(&mut self) {
        self.buckets.values_mut().for_each(|bucket| bucket.earliest_unix_ms = 0);
    }

    /// The policy to judge a bucket's writes by. `None`: it has no rules, or will be scanned anyway.
    pub(super) fn followed(&self, bucket: &str, now_unix_ms: u64) -> Option<&UndoPolicy> {
        self.buckets.get(bucket).filter(|it| it.earliest_unix_ms > now_unix_ms).map(|it| &it.policy)
    }

    /// Something in the bucket is due at this time.
    pub(super) fn lower(&mut self, bucket: &str, due_unix_ms: u64) {
        if let Some(bucket) = self.buckets.get_mut(bucket) {
            bucket.earliest_unix_ms = bucket.earliest_unix_ms.min(due_unix_ms);
        }
    }

    pub(super) fn is_round_due(&self, bucket: &str, every: Duration) -> bool {
        self.buckets.get(bucket).is_some_and(|bucket| bucket.round_at.is_none_or(|at| at.elapsed() >= every))
    }

    pub(super) fn end_round(&mut self, bucket: &str) {
        if let Some(bucket) = self.buckets.get_mut(bucket) {
            bucket.round_at = Some(Instant::now());
        }
    }

    /// Returns whether the round is to scan the bucket. The scan then reports what it finds with [`Self::lower`].
    pub(super) fn begin_scan(&mut self, bucket: &str, now_unix_ms: u64) -> bool {
        let Some(bucket) = self.buckets.get_mut(bucket) else { return false };
        let is_recent = bucket.scanned_at.is_some_and(|at| at.elapsed() < SCAN_EVERY_MAX.get());
        let is_due = !is_recent || bucket.earliest_unix_ms <= now_unix_ms;
        if is_due {
            bucket.scanned_at = Some(Instant::now());
            bucket.earliest_unix_ms = u64::MAX;
        }
        is_due
    }
}
