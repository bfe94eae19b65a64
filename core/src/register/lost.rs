//! What a replica knows that it does not know: damage has taken the place of some records, or of promises.
//!
//! A lost key is not one that was never written. Whoever asks for it gets an error, as if the replica were down for
//! this key alone. A replica that has lost a promise does not vote. It may do both again once a term is promised that
//! is above all that it can have forgotten, by so many other replicas that no majority is without one of them
//! ([`enough`]): then nothing that it forgot can become chosen any more.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::{NodeId, Partition};
use crate::partition_set::PartitionSet;
use crate::placement::PartitionLayout;
use crate::register::digest::Digest;
use crate::term::{Ballot, ConfigVersion, Term};

/// Keys (`bucket 0x00 key`) between two that are not lost themselves.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Gap {
    /// The last one before them; empty: there is none.
    pub after: String,
    /// The first one behind them.
    pub before: Option<String>,
}

impl Gap {
    /// All keys.
    pub const ALL: Self = Self { after: String::new(), before: None };

    fn has(&self, key: &[u8]) -> bool {
        self.after.as_bytes() < key && self.before.as_ref().is_none_or(|before| key < before.as_bytes())
    }

    fn meets(&self, start: &[u8], end: Option<&[u8]>) -> bool {
        end.is_none_or(|end| self.after.as_bytes() < end)
            && self.before.as_ref().is_none_or(|before| start < before.as_bytes())
    }
}

/// Where more single keys are lost, all keys count as lost that nothing is found of.
const KEYS_MAX: usize = 100_000;

/// See the file's head.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Lost {
    /// In order, apart from each other.
    gaps: Vec<Gap>,
    keys: BTreeSet<String>,
    /// Those of which something may still be missing.
    pub partitions: PartitionSet,
    /// Those of them whose promise is lost.
    pub promises: PartitionSet,
    /// Those that take records for lost keys.
    fenced: PartitionSet,
}

impl Lost {
    /// Keys between others and single ones, in whatever partition they are.
    pub fn new(mut gaps: Vec<Gap>, mut keys: BTreeSet<String>) -> Self {
        if keys.len() > KEYS_MAX || gaps.len() > KEYS_MAX {
            (gaps, keys) = (alloc::vec![Gap::ALL], BTreeSet::new());
        }
        gaps.sort_by(|one, other| one.after.cmp(&other.after));
        gaps.dedup_by(|next, gap| {
            let Some(end) = &gap.before else { return true };
            let meet = next.after < *end;
            if meet && next.before.as_ref().is_none_or(|before| before > end) {
                gap.before = next.before.take();
            }
            meet
        });
        Self { gaps, keys, partitions: Partition::all().collect(), ..Self::default() }
    }

    /// All records, and all promises.
    pub fn everything() -> Self {
        Self::new(alloc::vec![Gap::ALL], BTreeSet::new()).and_promises()
    }

    /// The same, and all promises.
    pub fn and_promises(self) -> Self {
        let all: PartitionSet = Partition::all().collect();
        Self { partitions: all.clone(), promises: all, ..self }
    }

    /// Whether it is nothing after all.
    pub fn is_nothing(&self) -> bool {
        self.gaps.is_empty() && self.keys.is_empty() && self.promises.is_empty()
    }

    /// Keys between others, in order.
    pub fn gaps(&self) -> &[Gap] {
        &self.gaps
    }

    /// Single keys.
    pub fn keys(&self) -> &BTreeSet<String> {
        &self.keys
    }

    /// Whether something may have been accepted for a key of which nothing is found.
    pub fn has(&self, key: &[u8]) -> bool {
        let gap = || {
            let behind = self.gaps.partition_point(|gap| gap.after.as_bytes() < key);
            self.gaps[..behind].last().is_some_and(|gap| gap.has(key))
        };
        self.partitions.contains(Partition::of_name(key))
            && (core::str::from_utf8(key).is_ok_and(|key| self.keys.contains(key)) || gap())
    }

    /// Whether something of these partitions may be missing from `start` up to and with `end` (`None`: to the last), or
    /// it is not known by which config to answer.
    pub fn meets(&self, partitions: &PartitionSet, start: &[u8], end: Option<&[u8]>) -> bool {
        let between = |key: &String| start <= key.as_bytes() && end.is_none_or(|end| key.as_bytes() <= end);
        !(&self.promises & partitions).is_empty()
            || !(&self.partitions & partitions).is_empty()
                && (self.gaps.iter().any(|gap| gap.meets(start, end)) || self.keys.iter().any(between))
    }

    /// Whether the replica may vote: promise, answer leaders, accept.
    pub fn votes(&self, partition: Partition) -> bool {
        !self.promises.contains(partition)
    }

    /// Whether a record may be accepted for a lost key.
    pub fn takes(&self, partition: Partition) -> bool {
        self.fenced.contains(partition)
    }

    /// [`enough`] others, and this replica, have promised a term above all that was before.
    pub fn fence(&mut self, partitions: &PartitionSet) {
        self.promises = &self.promises - partitions;
        self.fenced = &self.fenced | partitions;
    }

    /// Nothing of these partitions is missing any more. Whether anything else is.
    pub fn refill(&mut self, partitions: &PartitionSet) -> bool {
        self.partitions = &self.partitions - partitions;
        !self.partitions.is_empty()
    }

    /// Makes the digest of a partition one that no other replica has: who compares must not take the two for the same
    /// because both lack a key.
    pub fn mark(&self, node: NodeId, partition: Partition, digest: &mut Digest) {
        if self.partitions.contains(partition) {
            let nowhere = Ballot { term: Term { config: ConfigVersion(0), round: 0, node }, seq: u64::MAX };
            digest.replace(b"", None, nowhere);
        }
    }
}

/// Whether no majority of `replicas` is without one of `others`, where one of them that is not counted does not
/// remember its vote.
pub fn enough(others: usize, replicas: usize) -> bool {
    others + replicas / 2 + 1 > replicas
}

/// Whether a replica that has lost its promise must hear that of `voter`, who may be a candidate that counts on it.
///
/// A newcomer need not hear a leaver, which may be the dead disk that it replaces. Any two quorums of a move share an old replica,
/// so they do not depend on the newcomer's promise, and no leaver is a candidate after the move.
pub fn must_hear(place: &PartitionLayout, me: NodeId, voter: NodeId) -> bool {
    voter != me && (place.replicas.contains(&me) || place.goal().contains(&voter))
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned;

    use super::*;

    fn gap(after: &str, before: Option<&str>) -> Gap {
        Gap { after: after.to_owned(), before: before.map(str::to_owned) }
    }

    #[test]
    fn a_gap_is_between_its_ends() {
        let gaps = alloc::vec![gap("b\0d", Some("b\0g")), gap("b\0x", None)];
        let lost = Lost::new(gaps, ["b\0m".to_owned()].into());
        let has = ["b\0c", "b\0d", "b\0e", "b\0g", "b\0m", "b\0x", "b\0y", "c\0a"];
        let has = has.map(|key| lost.has(key.as_bytes()));
        assert_eq!(has, [false, false, true, false, true, false, true, true]);
        let all = lost.partitions.clone();
        let meets =
            |start: &str, end: Option<&str>| lost.meets(&all, start.as_bytes(), end.map(str::as_bytes));
        assert!(!meets("b\0a", Some("b\0d")) && meets("b\0a", Some("b\0e")) && meets("b\0f", Some("b\0h")));
        assert!(!meets("b\0g", Some("b\0l")) && meets("b\0g", Some("b\0m")) && meets("b\0n", None));
        assert!(!lost.meets(&PartitionSet::default(), b"", None));
    }

    #[test]
    fn gaps_that_meet_are_one() {
        let gaps = [
            ("d", Some("f")),
            ("a", Some("c")),
            ("b", Some("d")),
            ("e", Some("e1")),
            ("x", None),
            ("y", Some("z")),
        ];
        let lost = Lost::new(gaps.map(|(after, before)| gap(after, before)).into(), BTreeSet::new());
        assert_eq!(lost.gaps, [gap("a", Some("d")), gap("d", Some("f")), gap("x", None)]);
    }

    #[test]
    fn what_is_refilled_is_not_lost() {
        let mut lost = Lost::everything();
        let partition = Partition::of_name(b"b\0k");
        let one: PartitionSet = [partition].into_iter().collect();
        assert!(lost.has(b"b\0k") && !lost.votes(partition) && !lost.takes(partition));
        lost.fence(&one);
        assert!(lost.has(b"b\0k") && lost.votes(partition) && lost.takes(partition));
        assert!(lost.refill(&one) && !lost.has(b"b\0k"));
        let all = lost.partitions.clone();
        assert!(!lost.refill(&all));
    }

    #[test]
    fn a_partition_with_a_gap_looks_like_no_other() {
        let lost = Lost::new(Vec::new(), BTreeSet::new());
        let digests = [1, 2].map(|node| {
            let mut digest = Digest::default();
            lost.mark(NodeId(node), Partition::of_name(b"b\0k"), &mut digest);
            digest
        });
        assert!(digests[0] != digests[1] && digests[0] != Digest::default());
    }

    #[test]
    fn enough_others_meet_every_majority_that_counted_on_a_vote() {
        for replicas in 1_usize..=7 {
            let majority = replicas / 2 + 1;
            for others in 0..replicas {
                // The rest of the majority may be among those that did not promise.
                let can_be_avoided = majority - 1 <= replicas - 1 - others;
                assert_eq!(enough(others, replicas), !can_be_avoided, "{others} of {replicas}");
            }
        }
    }
}
