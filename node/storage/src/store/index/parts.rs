//! A checkpoint of scattered keys is written in parts: commits of redb that are not durable, and a last one that is.
//!
//! redb sums the pages that a transaction has changed at its end. Those that have left its cache by then it reads and
//! writes once more, which doubles the work. Those of a part are still there; each is written once, and can set out for
//! the disk before the sync, where tens of thousands would fill the disk's queue. The figures are in
//! `docs/decisions/waiting-for-the-disk.md`.
//!
//! Until the last one nothing on the disk refers to them, and readers do not see them.

use std::time::Duration;

use redb::{ReadableTable, StorageError};
use tokio::time::Instant;

use super::change::Change;

/// Records in a part. Scattered ones change some hundred pages, which hold up a sync of the log for milliseconds.
pub(in crate::store) const PART_RECORDS: usize = 128;
/// What the syncs at the end of a checkpoint are taken to need, as a share of the time before them.
const SYNC_SHARE: f64 = 0.1;

/// How many of these changes, whose keys ascend, the next part has: `usual`, or all that come before the next stored key.
/// Those fill new pages, which should lie together: they are listed with few reads then.
pub(in crate::store) fn next_len(
    heads: &impl ReadableTable<&'static [u8], &'static [u8]>,
    changes: &[Change<'_>],
    usual: usize,
) -> Result<usize, StorageError> {
    if changes.len() <= usual {
        return Ok(changes.len());
    }
    Ok(match heads.range(changes[0].key..)?.next().transpose()? {
        Some((stored, _)) => changes.partition_point(|change| change.key < stored.value()).max(usual),
        None => changes.len(),
    })
}

/// How far a checkpoint has come.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct Progress {
    pub(in crate::store) began: Instant,
    /// Records that are written, of so many. Those of the part under way count: a long one has only new keys, and is quick.
    pub(in crate::store) done: usize,
    pub(in crate::store) all: usize,
}

impl Progress {
    /// How long it will take from `now` on, if it goes on as it has.
    pub(in crate::store) fn left(&self, now: Instant) -> Duration {
        let (done, all) = (self.done as f64, self.all as f64);
        now.saturating_duration_since(self.began).mul_f64((all * (1.0 + SYNC_SHARE) - done) / done.max(1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_left_goes_by_what_is_done_and_the_sync() {
        let began = Instant::now();
        let left = |done| Progress { began, done, all: 100 }.left(began + Duration::from_secs(10));
        assert_eq!([10, 55, 100].map(|done| left(done).as_secs_f64().round()), [100.0, 10.0, 1.0]);
        // It has only promises.
        assert_eq!(Progress { began, done: 0, all: 0 }.left(began + Duration::from_secs(1)), Duration::ZERO);
    }
}
