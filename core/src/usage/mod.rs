//! Stored bytes by prefix, and the quotas on them.
//!
//! Each replica keeps [`Counters`] in memory for the prefixes that it is asked about. A node adds the replicas' answers to
//! a [`Total`], and its [`Meter`] admits writes against that.

mod counters;
mod meter;
mod relocation;
mod rival;
mod total;

use alloc::collections::BTreeMap;
use core::ops::{Add, Sub};

pub use counters::{Counters, Reading};
pub use meter::{Demand, Meter, Stage, Verdict};
pub use relocation::Relocation;
pub use rival::{Claim, Rival};
pub use total::Total;

use crate::ids::Partition;

/// Smaller objects are charged as this much, so that a quota also bounds their number.
pub const OBJECT_BYTES_MIN: u64 = 1024;

/// What is stored under a prefix.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// The number of objects.
    pub objects: u64,
    /// The sum of their sizes.
    pub bytes: u64,
    /// The sum of the sizes of objects and noncurrent versions, with each as at least [`OBJECT_BYTES_MIN`].
    pub padded_bytes: u64,
    /// Of unfinished uploads.
    pub upload_bytes: u64,
    /// The number of noncurrent versions, and of delete markers.
    pub versions: u64,
    /// The sum of their sizes.
    pub version_bytes: u64,
}

/// One replica's usage of a prefix. Partitions without any are left out.
pub type ByPartition = BTreeMap<Partition, Usage>;

impl Usage {
    /// Of one object.
    pub fn of_object(size: u64) -> Self {
        Self { objects: 1, bytes: size, padded_bytes: size.max(OBJECT_BYTES_MIN), ..Self::default() }
    }

    /// Of a current delete marker. Unlike a tombstone it stays.
    pub fn of_marker() -> Self {
        Self::of_copies(Self::of_object(0))
    }

    /// What the usage of a shadow bucket adds to its bucket's.
    pub fn of_copies(Self { objects, bytes, padded_bytes, .. }: Self) -> Self {
        Self { versions: objects, version_bytes: bytes, padded_bytes, ..Self::default() }
    }

    /// Of unfinished uploads.
    pub fn of_uploads(upload_bytes: u64) -> Self {
        Self { upload_bytes, ..Self::default() }
    }

    /// What counts towards a quota.
    pub fn charged_bytes(self) -> u64 {
        self.padded_bytes.saturating_add(self.upload_bytes)
    }

    fn combine(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            objects: operation(self.objects, other.objects),
            bytes: operation(self.bytes, other.bytes),
            padded_bytes: operation(self.padded_bytes, other.padded_bytes),
            upload_bytes: operation(self.upload_bytes, other.upload_bytes),
            versions: operation(self.versions, other.versions),
            version_bytes: operation(self.version_bytes, other.version_bytes),
        }
    }
}

/// Wraps, because a counter takes deletes before its scan has added the objects.
impl Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, u64::wrapping_add)
    }
}

impl Sub for Usage {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.combine(other, u64::wrapping_sub)
    }
}

/// Adds to one partition's usage.
pub fn add_to(sums: &mut ByPartition, partition: Partition, change: Usage) {
    let sum = sums.entry(partition).or_default();
    *sum = *sum + change;
    if *sum == Usage::default() {
        sums.remove(&partition);
    }
}
