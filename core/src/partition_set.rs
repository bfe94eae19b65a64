//! A set of partitions, small enough to be in a message.

use core::ops::{BitAnd, BitOr, Sub};

use crate::error::Invalid;
use crate::ids::Partition;

const BYTES: usize = Partition::COUNT as usize / 8;
const _: () = assert!(BYTES.is_multiple_of(size_of::<u64>()));

/// Some partitions: a bit for each.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionSet([u8; BYTES]);

impl Default for PartitionSet {
    fn default() -> Self {
        Self([0; BYTES])
    }
}

impl PartitionSet {
    /// Adds one.
    pub fn insert(&mut self, partition: Partition) {
        self.0[partition.index() / 8] |= 1 << (partition.index() % 8);
    }

    /// Whether it is one of them.
    pub fn contains(&self, partition: Partition) -> bool {
        self.0[partition.index() / 8] & (1 << (partition.index() % 8)) != 0
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|byte| *byte == 0)
    }

    /// All of them, in order.
    pub fn iter(&self) -> impl Iterator<Item = Partition> + '_ {
        // From one set bit to the next: whether a bit is set is nothing that a processor can predict.
        self.0.as_chunks().0.iter().zip(0..).flat_map(|(word, number)| {
            let mut left = u64::from_le_bytes(*word);
            core::iter::from_fn(move || {
                let bit = left.trailing_zeros();
                left &= left.checked_sub(1)?;
                Partition::new(number * u64::BITS + bit).ok()
            })
        })
    }

    fn combined(&self, other: &Self, of_bytes: impl Fn(u8, u8) -> u8) -> Self {
        Self(core::array::from_fn(|at| of_bytes(self.0[at], other.0[at])))
    }

    /// 128 bytes; partition `n` is bit `n % 8` of byte `n / 8`.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// From [`Self::as_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Invalid> {
        bytes.try_into().map(Self).map_err(|_| Invalid::new("a partition set must have 128 bytes"))
    }
}

/// Those in both.
impl BitAnd for &PartitionSet {
    type Output = PartitionSet;

    fn bitand(self, other: Self) -> PartitionSet {
        self.combined(other, |one, other| one & other)
    }
}

/// Those in one of the two or in both.
impl BitOr for &PartitionSet {
    type Output = PartitionSet;

    fn bitor(self, other: Self) -> PartitionSet {
        self.combined(other, |one, other| one | other)
    }
}

/// Those in the first alone.
impl Sub for &PartitionSet {
    type Output = PartitionSet;

    fn sub(self, other: Self) -> PartitionSet {
        self.combined(other, |one, other| one & !other)
    }
}

impl FromIterator<Partition> for PartitionSet {
    fn from_iter<I: IntoIterator<Item = Partition>>(partitions: I) -> Self {
        let mut set = Self::default();
        partitions.into_iter().for_each(|partition| set.insert(partition));
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_comes_once_and_in_order() {
        for step in 1..=130 {
            let some = || Partition::all().skip(step - 1).step_by(step);
            assert!(some().collect::<PartitionSet>().iter().eq(some()), "one in {step}");
        }
        assert_eq!(PartitionSet::default().iter().count(), 0);
    }

    #[test]
    fn it_holds_what_was_put_in_also_as_bytes() {
        let some = [0, 7, 8, 1023].map(|number| Partition::new(number).unwrap());
        let set: PartitionSet = some.into_iter().collect();
        assert_eq!(set.iter().collect::<alloc::vec::Vec<_>>(), some);
        assert_eq!(PartitionSet::from_bytes(set.as_bytes()), Ok(set.clone()));
        let others = [7, 9].map(|number| Partition::new(number).unwrap()).into_iter().collect();
        let numbers = |set: PartitionSet| set.iter().map(Partition::number).collect::<alloc::vec::Vec<_>>();
        assert_eq!(numbers(&set & &others), [7]);
        assert_eq!(numbers(&set | &others), [0, 7, 8, 9, 1023]);
        assert_eq!(numbers(&set - &others), [0, 8, 1023]);
        assert!(PartitionSet::default().is_empty() && PartitionSet::from_bytes(&[0; 127]).is_err());
    }
}
