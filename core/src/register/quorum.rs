//! Who counts as a majority: of the replicas, and of the next replicas too while a partition moves.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::ids::NodeId;
use crate::placement::PartitionLayout;
use crate::register::lost::enough;
use crate::sometimes;
use crate::term::{Ballot, ConfigVersion};

/// A partition's voters in one config.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Quorum {
    config: ConfigVersion,
    replicas: Vec<NodeId>,
    next: Option<Vec<NodeId>>,
    /// Both lists without repetition, in order of preference.
    voters: Vec<NodeId>,
}

impl Quorum {
    /// The voters that the layout names for a partition.
    pub fn new(partition: &PartitionLayout) -> Self {
        let mut voters = partition.replicas.clone();
        for node in partition.next.iter().flatten() {
            if !voters.contains(node) {
                voters.push(*node);
            }
        }
        Self {
            config: partition.config,
            replicas: partition.replicas.clone(),
            next: partition.next.clone(),
            voters,
        }
    }

    /// The config whose voters these are.
    pub fn config(&self) -> ConfigVersion {
        self.config
    }

    /// Whether the partition is on its way to other replicas.
    pub fn is_moving(&self) -> bool {
        self.next.is_some()
    }

    /// Everyone to ask, the preferred leader first.
    pub fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// The replica that clients ask first for this chunk of a large object, and that keeps it in memory for them. Chunks
    /// go round the replicas, backwards as a client's `spread` does.
    pub fn home_of(&self, chunk: u64) -> Option<NodeId> {
        let back = chunk.checked_rem(self.replicas.len() as u64)? as usize;
        Some(self.replicas[(self.replicas.len() - back) % self.replicas.len()])
    }

    /// Whether `node` votes.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    /// What counts of what `node` holds. A next replica may have had the partition before, and have missed what became
    /// of it since; what was chosen before the move is on the replicas.
    pub fn counted(&self, node: NodeId, held: Ballot) -> Ballot {
        let is_left_over = held.term.config < self.config && !self.replicas.contains(&node);
        if is_left_over { Ballot::ZERO } else { held }
    }

    /// Whether those for whom `voted` holds are a majority of the replicas, and of the next ones while there are some.
    pub fn is_majority(&self, voted: impl Fn(NodeId) -> bool) -> bool {
        let majority = |list: &[NodeId]| list.iter().filter(|node| voted(**node)).count() * 2 > list.len();
        let old = majority(&self.replicas);
        let both = old && self.next.as_deref().is_none_or(majority);
        sometimes!(self.is_moving() && both, "a majority of the replicas and of the next ones is counted");
        sometimes!(old && !both, "a majority of the replicas is none of the next ones");
        both
    }

    /// Puts first the fewest of `others` that are a majority together with `me`; among equals the order stays. While a
    /// partition moves, one that is in both lists counts twice.
    pub fn fewest_first(&self, me: NodeId, others: &mut [NodeId]) {
        let Some(next) = &self.next else { return };
        for at in 0..others.len() {
            let is_short = |list: &[NodeId]| {
                list.iter().filter(|node| **node == me || others[..at].contains(node)).count() * 2
                    <= list.len()
            };
            let short = [&self.replicas, next].map(|list| if is_short(list) { &list[..] } else { &[] });
            let helps = |node: &NodeId| short.iter().filter(|list| list.contains(node)).count();
            let best = (at..others.len()).min_by_key(|other| Reverse(helps(&others[*other]))).unwrap_or(at);
            others[at..=best].rotate_right(1);
        }
    }

    /// Whether no majority of the replicas is without one of those for whom `told` holds: what was chosen, these know.
    /// While a partition moves, the next replicas alone need not have it.
    pub fn is_informed(&self, told: impl Fn(NodeId) -> bool) -> bool {
        enough(self.replicas.iter().filter(|node| told(**node)).count(), self.replicas.len())
    }

    /// Whether a record is chosen that those hold for whom `holds`, where a majority was asked and none holds a higher
    /// ballot. What was chosen before the partition began to move need not be on the next replicas yet: the move does
    /// not end until all of them have it.
    pub fn is_chosen(&self, ballot: Ballot, holds: impl Fn(NodeId) -> bool) -> bool {
        let holders = self.replicas.iter().filter(|node| holds(**node)).count();
        let before = self.is_moving() && ballot.term.config < self.config;
        let by_replicas = before && holders * 2 > self.replicas.len();
        sometimes!(by_replicas, "what was chosen before a move is judged while the partition moves");
        by_replicas || self.is_majority(holds)
    }
}
