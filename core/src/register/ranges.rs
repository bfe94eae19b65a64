//! The lowest level of the digest tree: what a replica holds of each partition within ranges of consecutive keys.
//!
//! Keys are stored in their own order, all partitions mixed. Where the digest of a partition differs, those of its
//! ranges tell where in that order, and only there keys are looked at.
//!
//! Each replica splits its ranges for itself, when they have grown. It does so where a binary trie of the keys
//! branches, so that replicas come to mostly the same bounds, in whatever order they got their keys, and also where they
//! hold other partitions. That only saves work: what is compared is always what lies between two bounds that both have.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Add;

use bytes::Bytes;

use crate::ids::Partition;
use crate::partition_set::PartitionSet;
use crate::register::Digest;

/// The lowest 48 bits of a [`Digest`]: 1,024 of them fit two pages of a disk. Enough to say where to look; no copy is
/// given up on their word.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ShortDigest(u64);

impl ShortDigest {
    /// Of which it is made.
    pub const BYTES: usize = 6;

    /// The lowest bits of a number.
    pub fn new(number: u64) -> Self {
        Self(number & ((1 << (8 * Self::BYTES)) - 1))
    }

    /// Below 2^48.
    pub fn number(self) -> u64 {
        self.0
    }
}

impl From<Digest> for ShortDigest {
    fn from(digest: Digest) -> Self {
        Self::new(digest.0 as u64)
    }
}

impl Add for ShortDigest {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self::new(self.0 + other.0)
    }
}

/// What a replica holds of one range.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Held {
    /// Of all partitions.
    pub keys: u64,
    /// By partition.
    pub digests: Box<[ShortDigest]>,
}

impl Default for Held {
    fn default() -> Self {
        Self { keys: 0, digests: alloc::vec![ShortDigest::default(); Partition::COUNT.into()].into() }
    }
}

impl Held {
    /// There are so many `keys` more, and the digest of their partition has grown `by` so much.
    pub fn change(&mut self, partition: Partition, keys: i64, by: ShortDigest) {
        self.keys = self.keys.saturating_add_signed(keys);
        self.digests[partition.index()] = self.digests[partition.index()] + by;
    }

    /// Of these together.
    pub fn digest(&self, partitions: &PartitionSet) -> ShortDigest {
        partitions.iter().fold(ShortDigest::default(), |sum, partition| sum + self.digests[partition.index()])
    }
}

/// Where a range with these keys at its ends is split: above `first` and below `last`, between the two halves of the
/// smallest subtree of the trie that has both. It is no key itself, as those are UTF-8. `None`: they are no keys, or
/// not in order.
pub fn bound_between(first: &[u8], last: &[u8]) -> Option<Bytes> {
    let same = first.iter().zip(last).take_while(|(first, last)| first == last).count();
    let (low, high) = (first.get(same).copied().unwrap_or(0), *last.get(same)?);
    let upper_half = high & (u8::MAX << (low ^ high).checked_ilog2()?);
    let bound = [&last[..same], &[upper_half.checked_sub(1)?, u8::MAX]].concat();
    (first < &bound[..]).then(|| bound.into())
}

/// One of a replica's ranges, as it tells of it. It ends where the next begins.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Summary {
    /// Its keys are above this; empty: it is the first.
    pub after: Bytes,
    /// Of the partitions that were asked for. `None`: not known.
    pub digest: Option<ShortDigest>,
}

/// Consecutive stored keys (`bucket 0x00 key`). The default: all.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyRange {
    /// Above this; empty: from the first on.
    pub after: Bytes,
    /// Up to and with this; `None`: to the last.
    pub until: Option<Bytes>,
}

impl KeyRange {
    /// The range that holds this stored key and no other. Keys are UTF-8, so none has the byte 255.
    pub fn only(key: Bytes) -> Self {
        let after = match key.split_last() {
            Some((0, rest)) => rest.to_vec(),
            Some((last, rest)) => [rest, &[last - 1, u8::MAX]].concat(),
            None => Vec::new(),
        };
        Self { after: after.into(), until: Some(key) }
    }
}

/// Where two replicas may hold different things, in order, by all ranges of each. Everywhere, if those of one do not
/// begin with the first, or do not ascend.
pub fn differing(own: &[Summary], theirs: &[Summary]) -> Vec<KeyRange> {
    let is_sound = |all: &[Summary]| {
        all.first().is_some_and(|first| first.after.is_empty())
            && all.is_sorted_by(|one, next| one.after < next.after)
    };
    if !is_sound(own) || !is_sound(theirs) {
        return alloc::vec![KeyRange::default()];
    }
    let sum =
        |some: &[Summary]| some.iter().try_fold(ShortDigest::default(), |sum, one| Some(sum + one.digest?));
    let shared = own.iter().enumerate().filter_map(|(mine, one)| {
        Some((mine, theirs.binary_search_by(|other| other.after.cmp(&one.after)).ok()?))
    });
    let shared: Vec<_> = shared.chain([(own.len(), theirs.len())]).collect();
    let between = shared.iter().zip(&shared[1..]).filter(|(from, to)| {
        sum(&own[from.0..to.0]).is_none_or(|mine| Some(mine) != sum(&theirs[from.1..to.1]))
    });
    let bound = |at: usize| own.get(at).map(|one| one.after.clone());
    let ranges = between.map(|(from, to)| KeyRange { after: own[from.0].after.clone(), until: bound(to.0) });
    joined(ranges.collect())
}

/// The keys of all these, each once and in order, in as few ranges as can be.
pub fn joined(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    ranges.sort_by(|one, other| one.after.cmp(&other.after));
    ranges.dedup_by(|next, kept| {
        let meets = kept.until.as_ref().is_none_or(|until| next.after <= until);
        if meets {
            kept.until = kept.until.take().zip(next.until.take()).map(|(one, other)| one.max(other));
        }
        meets
    });
    ranges
}
