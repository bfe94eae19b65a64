//! The records of one partition that a walk over all its keys could not copy, so that they can be retried without a walk.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_core::limit::Limit;

/// Beyond this many, another walk costs little more than the retries. It also bounds their memory, to 100 KiB.
const KEYS_MAX: Limit = Limit::new("missed keys of a partition", 100, 1);

/// The missing records of one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Misses {
    /// Only these stored keys are missing. The first is retried next.
    Keys(VecDeque<Bytes>),
    /// Too many are missing to remember them.
    Many,
}

impl Default for Misses {
    fn default() -> Self {
        Self::Keys(VecDeque::new())
    }
}

impl Misses {
    pub(crate) fn add(&mut self, key: &[u8]) {
        match self {
            // A copy, because the key shares the memory of a whole page.
            Self::Keys(keys) if keys.len() < KEYS_MAX.get() => keys.push_back(Bytes::copy_from_slice(key)),
            _ => *self = Self::Many,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_is_forgotten_without_asking_for_another_walk() {
        let mut misses = Misses::default();
        (0..100).for_each(|number| misses.add(&[number]));
        assert!(matches!(&misses, Misses::Keys(keys) if keys.len() == 100));
        for number in [100, 101] {
            misses.add(&[number]);
            assert_eq!(misses, Misses::Many);
        }
    }
}
