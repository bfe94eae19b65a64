//! Which log segments to compact, and when to rebuild the index.

use alloc::vec::Vec;

use crate::limit::{Limit, Period};

/// A round copies at most this many segments' worth of live bytes before it frees anything.
pub const ROUND_SEGMENTS: u64 = 4;
/// Each idle checkpoint leaves a small segment. They are merged once there are this many.
const SMALL_SEGMENTS_MAX: Limit = Limit::new("small segments", 32, 3);
/// The index is not rebuilt to free less than twice this.
const INDEX_SLACK_BYTES: Limit = Limit::new("slack of the index", 2 << 20, 128 << 10);
/// A file system allocates whole blocks, so less garbage than this frees nothing.
const BLOCK_BYTES: u64 = 4096;

/// A checkpointed log segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Segment {
    /// Its number in the log.
    pub number: u64,
    /// The length of its file.
    pub bytes: u64,
    /// The bytes of the log entries whose bodies the index references.
    pub live_bytes: u64,
}

impl Segment {
    /// What compacting it would free.
    pub fn garbage_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.live_bytes)
    }

    /// Frame checksums take 1/128 of a compacted segment, which must not qualify again.
    fn is_worth_compacting(&self) -> bool {
        self.garbage_bytes() > self.bytes / 64 + BLOCK_BYTES
    }
}

/// The state of the disk.
#[derive(Clone, Copy, Debug)]
pub struct Conditions {
    /// The length of a full segment.
    pub segment_bytes: u64,
    /// Free space.
    pub free_bytes: u64,
    /// Free space is near the reserve or below it, so no garbage is tolerated.
    pub is_low_on_space: bool,
}

/// The next round of compaction.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// The segments to empty.
    pub victims: Vec<u64>,
    /// More is due than fits this round or the free space.
    pub has_more: bool,
    /// How many times as long as it works compaction pauses, leaving the disk to clients.
    pub pause_factor: u32,
}

/// Picks the emptiest segments until garbage is at most half the live bytes plus one segment.
pub fn plan(mut segments: Vec<Segment>, disk: Conditions) -> Plan {
    let live: u64 = segments.iter().map(|segment| segment.live_bytes).sum();
    let mut garbage: u64 = segments.iter().map(Segment::garbage_bytes).sum();
    let tolerated = if disk.is_low_on_space { 0 } else { live / 2 + disk.segment_bytes };
    let is_small = |segment: &Segment| segment.bytes < disk.segment_bytes / 16;
    let merges = segments.iter().filter(|segment| is_small(segment)).count() >= SMALL_SEGMENTS_MAX.get();
    segments.sort_by_key(|segment| {
        (segment.live_bytes.saturating_mul(1024) / segment.bytes.max(1), segment.number)
    });

    let mut plan = Plan { pause_factor: if garbage > 2 * tolerated { 1 } else { 3 }, ..Plan::default() };
    // It is not known yet whether deleting these will return their space.
    let round_segments = if disk.is_low_on_space { 1 } else { ROUND_SEGMENTS };
    let mut copied = 0;
    for segment in segments {
        if !(garbage > tolerated && segment.is_worth_compacting() || merges && is_small(&segment)) {
            continue;
        }
        // The other half is for deletes and for the checkpoint that ends the round.
        if copied + segment.live_bytes > disk.free_bytes / 2
            || copied >= round_segments.saturating_mul(disk.segment_bytes)
        {
            plan.has_more = true;
            continue;
        }
        copied += segment.live_bytes;
        garbage -= segment.garbage_bytes();
        plan.victims.push(segment.number);
    }
    plan
}

/// Whether the index file is mostly unused. Half-filled pages, copy-on-write and growth by doubling can each double the
/// length of a healthy one.
pub fn is_index_bloated(file_bytes: u64, head_bytes: u64, segment_bytes: u64) -> bool {
    file_bytes.saturating_sub(8 * head_bytes) / 2 > segment_bytes.max(INDEX_SLACK_BYTES.get() as u64)
}

/// Notices that deleting segments returns no space, as when a file-system snapshot holds them. Compaction would then only
/// use space up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Returns {
    /// Deletions that returned almost none of their bytes, less the later ones that did.
    misses: u32,
    /// Nearly the bytes of the largest.
    awaited_bytes: u64,
    /// The least free space since the last.
    free_bytes_min: u64,
    missed_at_ms: u64,
}

impl Returns {
    /// One miss may be a concurrent write.
    const MISSES_MAX: u32 = 2;
    const PROBE_EVERY: Period = Period::of_seconds("probe of withheld space", 3600, 10);

    /// Segments of `bytes` were deleted, between these two measurements of the free space.
    pub fn on_deleted(&mut self, bytes: u64, (free_before, free_after): (u64, u64), now_ms: u64) {
        // A compressing file system returns only a fraction.
        if free_after.saturating_sub(free_before) >= bytes / 64 {
            self.misses = self.misses.saturating_sub(1);
        } else if bytes > 4 * BLOCK_BYTES {
            let awaited_bytes = (bytes - bytes / 8).max(if self.misses > 0 { self.awaited_bytes } else { 0 });
            let misses = Self::MISSES_MAX.min(self.misses + 1);
            *self = Self { misses, awaited_bytes, free_bytes_min: free_after, missed_at_ms: now_ms };
        }
    }

    /// Whether compaction is to wait. It resumes when the free space rises: the snapshot is gone, or the file system frees
    /// space late. Other writers can hide that, so it also probes, while half of the reserve is left.
    pub fn is_withheld(&mut self, free_bytes: u64, reserve_bytes: u64, now_ms: u64) -> bool {
        self.free_bytes_min = self.free_bytes_min.min(free_bytes);
        if free_bytes - self.free_bytes_min >= self.awaited_bytes {
            // For one round, which uses less than has come back.
            self.misses = self.misses.min(Self::MISSES_MAX - 1);
        }
        let probe_at_ms = self.missed_at_ms + Self::PROBE_EVERY.get().as_millis() as u64;
        let probes = now_ms >= probe_at_ms && free_bytes >= reserve_bytes / 2;
        self.misses >= Self::MISSES_MAX && !probes
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FULL: u64 = 16 << 20;
    const ROOMY: Conditions =
        Conditions { segment_bytes: FULL, free_bytes: u64::MAX, is_low_on_space: false };

    fn with_percent_live(shares: &[u64]) -> Vec<Segment> {
        (0..)
            .zip(shares)
            .map(|(number, share)| Segment { number, bytes: FULL, live_bytes: FULL * share / 100 })
            .collect()
    }

    #[test]
    fn the_emptiest_go_first_and_some_garbage_stays() {
        assert_eq!(plan(with_percent_live(&[90, 20, 10, 50, 5]), ROOMY).victims, [4, 2]);
        assert_eq!(plan(with_percent_live(&[70; 100]), ROOMY).victims, [0; 0]);
    }

    #[test]
    fn a_full_disk_tolerates_no_garbage_and_copies_only_what_fits() {
        let full = Conditions { free_bytes: 2 * FULL, is_low_on_space: true, ..ROOMY };
        assert_eq!(
            plan(with_percent_live(&[99, 95, 90]), full),
            Plan { victims: alloc::vec![2], has_more: true, pause_factor: 1 }
        );
    }

    #[test]
    fn compaction_waits_while_deleting_returns_nothing() {
        let (mut returns, reserve, hour) = (Returns::default(), 8 * FULL, 3_600_000);
        (0..3).for_each(|_| returns.on_deleted(FULL, (9 * FULL, 9 * FULL + FULL / 10), 0));
        assert!(!returns.is_withheld(9 * FULL, reserve, 0), "the segments were compressed");
        returns.on_deleted(FULL, (9 * FULL, 9 * FULL), 0);
        assert!(!returns.is_withheld(9 * FULL, reserve, 0));
        returns.on_deleted(FULL, (8 * FULL, 8 * FULL), 0);
        assert!(returns.is_withheld(8 * FULL, reserve, hour - 1));
        assert!(!returns.is_withheld(8 * FULL, reserve, hour));
        assert!(returns.is_withheld(3 * FULL, reserve, hour));
        assert!(!returns.is_withheld(4 * FULL, reserve, 0), "the snapshot is gone");
    }

    proptest! {
        #[test]
        fn compaction_ends_within_the_space_bound(
            drawn in prop::collection::vec((10..25_u32, 1..=100_u64), 0..200),
            is_low_on_space: bool,
        ) {
            let segment = |(number, (log, share)): (u64, (u32, u64))| Segment { number, bytes: 1 << log, live_bytes: (share << log) / 100 };
            let mut segments: Vec<_> = (0..).zip(drawn).map(segment).collect();
            for number in 1000.. {
                prop_assert!(number < 1400, "it does not end");
                let victims = plan(segments.clone(), Conditions { is_low_on_space, ..ROOMY }).victims;
                if victims.is_empty() {
                    break;
                }
                let live_bytes: u64 = segments.extract_if(.., |old| victims.contains(&old.number)).map(|old| old.live_bytes).sum();
                segments.push(Segment { number, bytes: live_bytes + live_bytes / 120 + 104, live_bytes });
            }
            let (bytes, live) = segments.iter().fold((0, 0), |sum, one| (sum.0 + one.bytes, sum.1 + one.live_bytes));
            prop_assert!(bytes <= live + live / 2 + FULL);
        }
    }
}
