//! Decides whether automatic repair may give up absent nodes. Waiting leaves their partitions degraded but writable, so repair
//! must do no worse: it neither puts a quorum into one zone, nor fills a disk.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::zones::stays;
use super::{Crowding, Layout, Leaving, Member, next_layout_sparing};
use crate::background::Amount;
use crate::ids::{NodeId, Partition};

/// An allowance for a record's share of the index, whose pages are about half full.
const RECORD_OVERHEAD_BYTES: u64 = 256;

/// Why the absent nodes of a zone keep their partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Hold {
    /// The loss of one more zone would take a quorum.
    Zones,
    /// The receiving disks lack this many bytes.
    Space(u64),
    /// A node has not reported its free space, or the size of its partitions.
    Unknown,
}

/// What the planner knows when nodes have been absent for too long.
#[derive(Debug)]
pub struct Repair<'a> {
    /// The layout in force.
    pub layout: &'a Layout,
    /// The nodes that answer.
    pub answering: &'a BTreeSet<NodeId>,
    /// The nodes that refuse new objects already.
    pub full: &'a BTreeSet<NodeId>,
    /// The absent nodes at whose address a new node answers.
    pub replaced: &'a BTreeSet<NodeId>,
    /// Each node's [`receivable_bytes`].
    pub usable_bytes: BTreeMap<NodeId, u64>,
    /// What each node holds, by partition.
    pub amounts: BTreeMap<NodeId, Vec<Amount>>,
}

/// How much a disk can receive and still take puts. The checkpoints after a copy grow the index too, and the store allows a
/// quarter of its reserve for that.
pub fn receivable_bytes(free_bytes: u64, reserve_bytes: u64) -> u64 {
    free_bytes.saturating_sub(reserve_bytes).saturating_sub(reserve_bytes / 4)
}

impl Layout {
    /// The members that `wanted` newly marks as away, by zone.
    pub fn given_up_by(&self, wanted: &BTreeMap<NodeId, Member>) -> BTreeMap<String, Vec<NodeId>> {
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        for (id, member) in wanted {
            if member.leaving == Some(Leaving::Away) && self.nodes.get(id).is_some_and(stays) {
                zones.entry(member.zone.clone()).or_default().push(*id);
            }
        }
        zones
    }
}

impl Repair<'_> {
    /// Clients write on during a repair, so a disk needs this much of what it is to receive.
    pub(super) const HEADROOM_PERCENT: u64 = 125;

    /// Clears the mark `Away` in `wanted` wherever waiting is better. Returns the reasons, by zone.
    pub fn restrain(&self, wanted: &mut BTreeMap<NodeId, Member>) -> BTreeMap<String, Hold> {
        let zones = self.layout.given_up_by(wanted);
        zones.values().for_each(|absent| mark(wanted, absent, None));
        let mut holds = BTreeMap::new();
        for (zone, absent) in zones {
            let mut without = wanted.clone();
            mark(&mut without, &absent, Some(Leaving::Away));
            let verdict =
                self.check_zones(wanted, &absent).and_then(|()| self.check_space(&without, &absent));
            match verdict {
                Ok(()) => *wanted = without,
                Err(hold) => drop(holds.insert(zone, hold)),
            }
        }
        holds
    }

    fn check_zones(&self, members: &BTreeMap<NodeId, Member>, absent: &[NodeId]) -> Result<(), Hold> {
        let replication = self.layout.replication;
        // The disks of one machine time out one after the other, and a silent sibling receives nothing.
        let mut present = members.clone();
        present.retain(|id, _| self.answering.contains(id) || absent.contains(id));
        for mut members in [members.clone(), present] {
            let before = Crowding::among(&members, replication, stays).most_in_a_zone;
            mark(&mut members, absent, Some(Leaving::Away));
            let after = Crowding::among(&members, replication, stays).most_in_a_zone;
            let loses_quorum_with_zone = 2 * after >= usize::from(replication);
            if loses_quorum_with_zone && after > before.max(self.best_spread()) {
                return Err(Hold::Zones);
            }
        }
        Ok(())
    }

    /// The most replicas in one zone, of the partition that is spread best. A new zone that has received nothing is no loss.
    fn best_spread(&self) -> usize {
        let zone_of = |node: &NodeId| self.layout.nodes.get(node).map(|member| &member.zone);
        let most_in_a_zone = |replicas: &[NodeId]| {
            let beside = |node| replicas.iter().filter(|other| zone_of(other) == zone_of(node)).count();
            replicas.iter().map(beside).max()
        };
        self.layout.partitions.iter().filter_map(|place| most_in_a_zone(&place.replicas)).min().unwrap_or(0)
    }

    fn check_space(&self, members: &BTreeMap<NodeId, Member>, absent: &[NodeId]) -> Result<(), Hold> {
        let layout = self.layout;
        let planned = next_layout_sparing(layout, members, layout.replication, self.full, |_| true);
        // Nothing moves then, and the planner reports why.
        let Ok(planned) = planned else { return Ok(()) };
        // A new disk must get what its predecessor held.
        let is_replaced = absent.iter().all(|node| self.replaced.contains(node));
        self.check_fit(&planned, if is_replaced { 100 } else { Self::HEADROOM_PERCENT })
    }

    /// Checks that each disk has space for `percent` of what it receives under `planned`.
    pub(super) fn check_fit(&self, planned: &Layout, percent: u64) -> Result<(), Hold> {
        let mut missing_bytes = 0u64;
        // An empty node is part of no quorum yet, so filling it refuses no put.
        for node in self.layout.held().into_keys().filter(|node| self.answering.contains(node)) {
            let needed_bytes = self.incoming_bytes(planned, node)?.saturating_mul(percent) / 100;
            if needed_bytes > 0 {
                let usable_bytes = self.usable_bytes.get(&node).ok_or(Hold::Unknown)?;
                missing_bytes = missing_bytes.saturating_add(needed_bytes.saturating_sub(*usable_bytes));
            }
        }
        if missing_bytes > 0 { Err(Hold::Space(missing_bytes)) } else { Ok(()) }
    }

    fn incoming_bytes(&self, planned: &Layout, node: NodeId) -> Result<u64, Hold> {
        let mut sum = 0u64;
        for (partition, place) in Partition::all().zip(&planned.partitions) {
            let has_source = place.replicas.iter().any(|replica| self.answering.contains(replica));
            if !has_source || place.replicas.contains(&node) || !place.goal().contains(&node) {
                continue;
            }
            let bytes_on = |node: &NodeId| {
                let amount = self.amounts.get(node)?.get(partition.index())?;
                Some(amount.bytes.saturating_add(amount.records.saturating_mul(RECORD_OVERHEAD_BYTES)))
            };
            let bytes = place.replicas.iter().filter_map(bytes_on).max().ok_or(Hold::Unknown)?;
            sum = sum.saturating_add(bytes.saturating_sub(bytes_on(&node).unwrap_or(0)));
        }
        Ok(sum)
    }
}

fn mark(members: &mut BTreeMap<NodeId, Member>, nodes: &[NodeId], leaving: Option<Leaving>) {
    for node in nodes {
        members.entry(*node).and_modify(|member| member.leaving = leaving);
    }
}
