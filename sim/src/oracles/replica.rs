//! What one replica has acknowledged, and whether what it does and says later is true to that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_core::ids::{ObjectName, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use holdfast_core::register::Lost;
use holdfast_core::term::{Ballot, Term};
use node::env::witness::Recovered;

use super::{KEPT, LAYOUTS, NO_INVENTION, PROMISES, PURGED, Wrong, by_name, or_nothing, wrong};

/// What one node has acknowledged.
#[derive(Clone, Default)]
pub(super) struct Replica {
    /// Each promise that was given, the lowest first.
    pub(super) promised: BTreeMap<Partition, Vec<Term>>,
    /// When it last answered a leader's question about a key, in which term; as a number of facts.
    pub(super) stood_by: BTreeMap<ObjectName, (Term, u64)>,
    /// The keys of which it has said that it holds nothing.
    pub(super) told_nothing: BTreeSet<ObjectName>,
    pub(super) holds: BTreeMap<ObjectName, Ballot>,
    /// The tombstones that it has dropped.
    pub(super) purged: BTreeMap<ObjectName, Ballot>,
    /// Of these, what it could not read when it was opened last.
    pub(super) lost: BTreeSet<ObjectName>,
    /// The partitions whose promise it has lost, so that it does not vote.
    pub(super) lost_promises: PartitionSet,
    /// When it last recovered the lost promise of each partition.
    pub(super) recovered_promises: BTreeMap<Partition, Duration>,
    /// Whether all that it holds is known: not when its store could not be read through.
    pub(super) known: bool,
}

impl Replica {
    pub(super) fn promised(&self, partition: Partition) -> Term {
        self.promised.get(&partition).and_then(|promised| promised.last()).copied().unwrap_or(Term::ZERO)
    }

    pub(super) fn has_promised(&self, partition: Partition, term: Term) -> bool {
        self.promised.get(&partition).is_some_and(|promised| promised.contains(&term))
    }

    pub(super) fn promise(&mut self, partition: Partition, term: Term) {
        let promised = self.promised.entry(partition).or_default();
        if let Err(at) = promised.binary_search(&term) {
            promised.insert(at, term);
        }
    }

    /// It votes in these partitions from `now` on.
    pub(super) fn on_voting(&mut self, partitions: &PartitionSet, now: Duration) {
        let recovered = self.lost_promises.iter().filter(|partition| partitions.contains(*partition));
        self.recovered_promises.extend(recovered.map(|partition| (partition, now)));
        self.lost_promises = &self.lost_promises - partitions;
    }

    pub(super) fn check_comes_back_with(&self, layout: &Layout) -> Result<(), Wrong> {
        for (partition, promised) in &self.promised {
            let (config, last) = (layout.partition(*partition).config, promised.last());
            if let Some(term) = last.filter(|term| term.config > config) {
                let version = layout.version;
                let what =
                    format!("comes back with layout {version}, which has not the config of its promise");
                return Err(wrong(LAYOUTS, format!("{what}, term {term:?} of partition {partition}")));
            }
        }
        Ok(())
    }

    pub(super) fn on_stood_by(&mut self, name: &ObjectName, term: Term, now: u64) -> Result<(), Wrong> {
        let partition = name.partition();
        let promised = self.promised(partition);
        if promised != term {
            let what =
                if promised > term { "although it has promised" } else { "and has promised no more than" };
            let sentence = format!("answers the leader of term {term:?}, {what} term {promised:?}");
            return Err(wrong(PROMISES, sentence));
        }
        self.stood_by.insert(name.clone(), (term, now));
        Ok(())
    }

    /// What it has acknowledged and a start did not find; what is damaged, and known to be, counts as found: no answer
    /// rests on it.
    pub(super) fn missing(
        &self,
        promised: &[Term],
        holds: Option<&[Recovered]>,
        lost: Option<&Lost>,
        is_voter: impl Fn(Partition) -> bool,
        is_purged: impl Fn(&ObjectName, Ballot) -> bool,
    ) -> Option<String> {
        let votes = |(partition, _): &(Partition, _)| lost.is_none_or(|lost| lost.votes(*partition));
        for (partition, term) in Partition::all().zip(promised).filter(votes) {
            let before = self.promised(partition);
            if *term < before {
                return Some(format!(
                    "had promised term {before:?} of partition {partition} and comes back with {term:?}"
                ));
            }
        }
        let found = by_name(holds?);
        self.holds.iter().find_map(|(name, before)| {
            let now = match found.get(name) {
                Some(None) => return None,
                Some(Some((ballot, _))) => *ballot,
                // It gave that up, and its process ended before it said so.
                None if !is_voter(name.partition()) || is_purged(name, *before) => return None,
                None => Ballot::ZERO,
            };
            let missing =
                || format!("had stored {name} under {before:?} and comes back with {}", or_nothing(now));
            (now < *before).then(missing)
        })
    }

    pub(super) fn held(&self, name: &ObjectName) -> Ballot {
        self.holds.get(name).copied().unwrap_or(Ballot::ZERO)
    }

    pub(super) fn on_accepted(
        &mut self,
        name: &ObjectName,
        partition: Partition,
        ballot: Ballot,
        installed: bool,
    ) -> Result<(), Wrong> {
        let (promised, held) = (self.promised(partition), self.held(name));
        if !installed && promised > ballot.term {
            return Err(wrong(
                PROMISES,
                format!("accepts {ballot:?} although it has promised term {promised:?}"),
            ));
        }
        if let Some(tombstone) = self.purged.get(name).filter(|tombstone| **tombstone > ballot) {
            let what =
                format!("stores {ballot:?}, from before the tombstone {tombstone:?} that it has dropped");
            return Err(wrong(PURGED, what));
        }
        if held >= ballot {
            return Err(wrong(KEPT, format!("stores {ballot:?} over {held:?}")));
        }
        if !installed {
            self.promise(partition, ballot.term);
        }
        self.holds.insert(name.clone(), ballot);
        self.lost.remove(name);
        Ok(())
    }

    pub(super) fn on_told(&mut self, name: &ObjectName, ballot: Ballot) -> Result<(), Wrong> {
        let held = self.held(name);
        if ballot == Ballot::ZERO && !self.told_nothing.contains(name) {
            self.told_nothing.insert(name.clone());
        }
        match ballot.cmp(&held) {
            std::cmp::Ordering::Less => Err(wrong(
                KEPT,
                format!("says that it holds {}, but it has stored {held:?}", or_nothing(ballot)),
            )),
            std::cmp::Ordering::Greater if self.known => Err(wrong(
                NO_INVENTION,
                format!("says that it holds {ballot:?}, but it has stored {}", or_nothing(held)),
            )),
            _ => Ok(()),
        }
    }
}
