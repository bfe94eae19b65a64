//! How much there is of records, and what it costs to go through them.

use core::ops::{Add, Sub};

/// A record is copied or checked in about the time that so many bytes of a large object take: 32 KiB
/// at 128 MiB/s are 4,000 small records a second.
const RECORD_COST_BYTES: u64 = 32 << 10;

/// Records, tombstones included, and their bytes: keys, heads and bodies.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Amount {
    /// How many.
    pub records: u64,
    /// How large they are together.
    pub bytes: u64,
}

impl Amount {
    /// One record of so many bytes.
    pub fn record(bytes: u64) -> Self {
        Self { records: 1, bytes }
    }

    /// A part of a large body.
    pub fn chunk(bytes: u64) -> Self {
        Self { records: 0, bytes }
    }

    /// The bytes of a large object that take as long to copy or check.
    pub fn cost(self) -> u64 {
        self.records.saturating_mul(RECORD_COST_BYTES).saturating_add(self.bytes)
    }
}

/// Saturates: the numbers may be a peer's.
impl Add for Amount {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            records: self.records.saturating_add(other.records),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}

/// Saturates: a damaged head tells another size than it was counted with.
impl Sub for Amount {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            records: self.records.saturating_sub(other.records),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }
}

impl core::iter::Sum for Amount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::default(), Add::add)
    }
}
