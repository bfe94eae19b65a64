//! Which writes to a bucket have reached the target, without a clock: a restore and an undelete bring old dates, but new versions.

use alloc::collections::BTreeMap;

use crate::ids::Partition;
use crate::term::Version;

/// The highest version of each partition. Versions are ordered across all keys of a partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Crossed(BTreeMap<u16, [u64; 4]>);

impl Crossed {
    /// Includes this version, and all earlier ones of its partition.
    pub fn raise(&mut self, partition: Partition, version: Version) {
        let highest = self.0.entry(partition.number()).or_default();
        *highest = position(version).max(*highest);
    }

    /// Whether this version is included.
    pub fn covers(&self, partition: Partition, version: Version) -> bool {
        self.0.get(&partition.number()).is_some_and(|highest| position(version) <= *highest)
    }
}

/// Sorts as the version does. Node ids are random, so their upper halves tell them apart.
fn position(Version(ballot): Version) -> [u64; 4] {
    [ballot.term.config.0, ballot.term.round, (ballot.term.node.0 >> 64) as u64, ballot.seq]
}
