//! A set of version numbers, whose size in memory depends only on its gaps.

use alloc::vec::Vec;
use core::ops::Range;

use crate::error::Invalid;

/// Version numbers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Numbers(
    /// Ascending. None is empty, and no two touch.
    Vec<Range<u64>>,
);

impl Numbers {
    /// From [`Self::to_runs`].
    pub fn from_runs(runs: &[u64]) -> Result<Self, Invalid> {
        let (mut ranges, mut end) = (Vec::new(), 0_u64);
        for run in runs.chunks(2) {
            let range = || {
                let (start, length) = (end.checked_add(run[0])?, *run.get(1)?);
                (length > 0 && (start > end || end == 0)).then_some(start..start.checked_add(length)?)
            };
            let range = range().ok_or(Invalid::new("malformed version numbers"))?;
            end = range.end;
            ranges.push(range);
        }
        Ok(Self(ranges))
    }

    /// The length of each gap, and of the range after it.
    pub fn to_runs(&self) -> Vec<u64> {
        let ends = [0].into_iter().chain(self.0.iter().map(|range| range.end));
        self.0
            .iter()
            .zip(ends)
            .flat_map(|(range, end)| [range.start - end, range.end - range.start])
            .collect()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// How many there are.
    pub fn len(&self) -> u64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    /// How many ranges they form.
    pub fn ranges(&self) -> usize {
        self.0.len()
    }

    /// Whether it is among them.
    pub fn contains(&self, number: u64) -> bool {
        self.0
            .get(self.0.partition_point(|range| range.end <= number))
            .is_some_and(|range| range.start <= number)
    }

    /// Ascending.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = u64> + '_ {
        self.0.iter().cloned().flatten()
    }

    /// The first of each range.
    pub(super) fn starts(&self) -> impl Iterator<Item = u64> + '_ {
        self.0.iter().map(|range| range.start)
    }

    pub(super) fn last_below(&self, end: u64) -> Option<u64> {
        Some(self.0[..self.0.partition_point(|range| range.start < end)].last()?.end.min(end) - 1)
    }

    /// The one with `index` smaller ones.
    pub fn nth(&self, mut index: u64) -> Option<u64> {
        self.0.iter().find_map(|range| {
            let found = (index < range.end - range.start).then(|| range.start + index);
            index = index.saturating_sub(range.end - range.start);
            found
        })
    }

    /// Adds one that is above all others.
    pub fn push(&mut self, number: u64) {
        match self.0.last_mut() {
            Some(last) if last.end == number => last.end += 1,
            last => {
                assert!(last.is_none_or(|last| last.end < number), "version numbers ascend");
                self.0.push(number..number + 1);
            }
        }
    }

    /// Those that are smaller than `end`.
    #[must_use]
    pub fn below(&self, end: u64) -> Self {
        Self(
            self.0
                .iter()
                .filter(|range| range.start < end)
                .map(|range| range.start..range.end.min(end))
                .collect(),
        )
    }

    /// Those that are not among `others`.
    #[must_use]
    pub fn without(&self, others: &Self) -> Self {
        let mut left = Vec::new();
        for Range { start, end } in &self.0 {
            let (mut start, first) = (*start, others.0.partition_point(|other| other.end <= *start));
            for other in others.0[first..].iter().take_while(|other| other.start < *end) {
                left.push(start..other.start);
                start = other.end;
            }
            left.push(start..*end);
        }
        left.retain(|range| !range.is_empty());
        Self(left)
    }
}

/// From ascending numbers.
impl FromIterator<u64> for Numbers {
    fn from_iter<I: IntoIterator<Item = u64>>(numbers: I) -> Self {
        let mut all = Self::default();
        numbers.into_iter().for_each(|number| all.push(number));
        all
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_set;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn they_behave_as_a_set(one in btree_set(0..24_u64, 0..20), other in btree_set(0..24_u64, 0..20), at in 0..25_u64) {
            let [numbers, others] = [&one, &other].map(|set| set.iter().copied().collect::<Numbers>());
            prop_assert_eq!(numbers.without(&others), one.difference(&other).copied().collect());
            prop_assert_eq!(numbers.below(at), one.range(..at).copied().collect());
            prop_assert_eq!((numbers.contains(at), numbers.len()), (one.contains(&at), one.len() as u64));
            prop_assert_eq!(numbers.nth(at), one.iter().nth(at as usize).copied());
            prop_assert_eq!(Numbers::from_runs(&numbers.to_runs()), Ok(numbers));
        }
    }

    #[test]
    fn malformed_runs_are_refused() {
        for runs in [&[1][..], &[1, 0], &[0, 1, 0, 1], &[u64::MAX, 1]] {
            assert!(Numbers::from_runs(runs).is_err(), "{runs:?}");
        }
    }
}
