//! Decides whether a new disk waits while lost replicas are rebuilt on the other disks. The plan with the fewest copies gives a
//! replacement disk all of its predecessor's partitions, and they stay degraded for as long as that one disk takes. Spreading
//! them copies everything twice, but restores redundancy at the rate of all disks together.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use super::change::has_majority;
use super::zones::stays;
use super::{Layout, Member, Repair, next_layout_sparing};
use crate::background::{Amount, repair_time};
use crate::ids::{NodeId, Partition};
use crate::partition_set::PartitionSet;

/// Copying everything twice must shorten the time without redundancy by at least this factor.
const GAIN_MIN: u32 = 2;

/// How fast repair is, and how long it may take before it is spread.
#[derive(Debug)]
pub struct RepairPace {
    /// The rate that a disk gives to degraded partitions, whatever clients suffer.
    pub repair_rate: u64,
    /// The operators' limits of single nodes, in bytes per second.
    pub copy_rates: BTreeMap<NodeId, u64>,
    /// A new disk receives degraded partitions directly if that takes no longer.
    pub direct_max: Duration,
}

impl Layout {
    /// The partitions whose moves restore redundancy: they leave a node that was given up and does not answer, or they at least
    /// double their replicas.
    pub fn is_repair(&self, partition: Partition, answers: impl Fn(NodeId) -> bool) -> bool {
        let replicas = &self.partition(partition).replicas;
        let goal = self.goal_of(partition);
        let is_lost = |node: &NodeId| {
            !goal.contains(node) && !self.nodes.get(node).is_some_and(stays) && !answers(*node)
        };
        replicas.iter().any(is_lost) || 2 * replicas.len() <= goal.len()
    }

    /// The nodes of `wanted` that are to hold data, but hold none and are not being given any.
    pub fn empty_among(&self, wanted: &BTreeMap<NodeId, Member>) -> BTreeSet<NodeId> {
        let staying = wanted.iter().filter(|(_, member)| stays(member));
        let mut empty = BTreeSet::from_iter(staying.map(|(node, _)| *node));
        for (partition, place) in Partition::all().zip(&self.partitions) {
            for node in place.replicas.iter().chain(self.goal_of(partition)) {
                empty.remove(node);
            }
        }
        empty
    }

    /// Whether a repair is under way that can end: it has a quorum to copy from and space to copy to, and is not `stuck`.
    pub fn is_repairing(
        &self,
        stuck: &PartitionSet,
        answering: &BTreeSet<NodeId>,
        full: &BTreeSet<NodeId>,
    ) -> bool {
        let answers = |node| answering.contains(&node);
        let mut is_repairing = false;
        for partition in Partition::all().filter(|at| self.is_repair(*at, answers) && !stuck.contains(*at)) {
            let replicas = &self.partition(partition).replicas;
            let goal = self.goal_of(partition);
            if goal.iter().any(|node| !replicas.contains(node) && full.contains(node)) {
                return false;
            }
            is_repairing |= has_majority(replicas, answers) && goal.iter().all(|node| answers(*node));
        }
        is_repairing
    }
}

impl Repair<'_> {
    /// Whether the empty nodes of `wanted` should receive nothing until redundancy is restored.
    pub fn is_better_spread(&self, wanted: &BTreeMap<NodeId, Member>, pace: &RepairPace) -> bool {
        let layout = self.layout;
        let answers = |node| self.answering.contains(&node);
        let plan = |spared| next_layout_sparing(layout, wanted, layout.replication, spared, answers).ok();
        let spared = self.full | &layout.empty_among(wanted);
        let Some((direct, spread)) = plan(self.full).zip(plan(&spared)) else { return false };
        let direct_time = self.time_to_repair(&direct, pace);
        direct_time > pace.direct_max
            && self.time_to_repair(&spread, pace).saturating_mul(GAIN_MIN) <= direct_time
            && self.check_fit(&spread, Self::HEADROOM_PERCENT).is_ok()
    }

    /// The time until the slowest disk has received its degraded partitions. A partition of unknown size counts as empty.
    fn time_to_repair(&self, planned: &Layout, pace: &RepairPace) -> Duration {
        let mut incoming = BTreeMap::<NodeId, Amount>::new();
        for partition in Partition::all() {
            if !planned.is_repair(partition, |node| self.answering.contains(&node)) {
                continue;
            }
            let replicas = &planned.partition(partition).replicas;
            let held_by = |node: &NodeId| self.amounts.get(node)?.get(partition.index()).copied();
            let amount =
                replicas.iter().filter_map(held_by).max_by_key(|held| held.cost()).unwrap_or_default();
            for node in planned.goal_of(partition).iter().filter(|node| !replicas.contains(node)) {
                let sum = incoming.entry(*node).or_default();
                *sum = *sum + amount;
            }
        }
        let time_of =
            |(node, amount)| repair_time(amount, pace.repair_rate, pace.copy_rates.get(&node).copied());
        incoming.into_iter().map(time_of).max().unwrap_or_default()
    }
}
