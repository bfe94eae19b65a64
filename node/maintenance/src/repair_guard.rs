//! Gathers what [`Repair`] needs to decide whether absent nodes are given up and whether new ones wait, and explains its
//! holds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_core::ids::NodeId;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{Hold, Layout, Leaving, Member, Repair, RepairPace};
use holdfast_core::sometimes;

use crate::reporter::{Holdings, Reporter};

/// The planner's view of the nodes. The fields are those of [`Repair`].
pub(crate) struct RepairGuard<'a> {
    pub(crate) layout: &'a Layout,
    pub(crate) answering: &'a BTreeSet<NodeId>,
    pub(crate) full: &'a BTreeSet<NodeId>,
    pub(crate) replaced: &'a BTreeSet<NodeId>,
}

impl<'a> RepairGuard<'a> {
    /// Keeps those absent nodes in `wanted` that are better waited for. Returns the reasons, by zone.
    pub(crate) async fn restrain(
        &self,
        reporter: &Reporter,
        wanted: &mut BTreeMap<NodeId, Member>,
    ) -> BTreeMap<String, String> {
        let Self { layout, answering, replaced, .. } = self;
        if layout.given_up_by(wanted).is_empty() {
            return BTreeMap::new();
        }
        let repair = self.with(reporter.ask_holdings(answering.iter().copied()).await);
        // The disks of a machine time out one after the other. Either all of them fit elsewhere, or all are waited for.
        let mut holds = repair.restrain(&mut with_silent_siblings(&repair, wanted));
        for (_, absent) in layout.given_up_by(wanted).into_iter().filter(|(zone, _)| holds.contains_key(zone))
        {
            for node in absent.into_iter().filter(|node| !replaced.contains(node)) {
                wanted.entry(node).and_modify(|member| member.leaving = None);
            }
        }
        holds.extend(repair.restrain(wanted));
        holds.into_iter().map(|(zone, hold)| (zone, explained(hold))).collect()
    }

    /// The empty nodes of `wanted` that receive nothing until the other disks have restored redundancy. It is decided only when a
    /// node joins or is given up: a change of mind would discard what is half copied.
    pub(crate) async fn waiting_nodes(
        &self,
        reporter: &Reporter,
        wanted: &BTreeMap<NodeId, Member>,
        stuck: &PartitionSet,
        direct_max: Duration,
    ) -> BTreeSet<NodeId> {
        let Self { layout, answering, full, .. } = self;
        let empty = layout.empty_among(wanted);
        let is_member = |node: &NodeId| layout.nodes.get(node).is_some_and(|member| member.leaving.is_none());
        if empty.is_empty() || empty.iter().all(is_member) && layout.given_up_by(wanted).is_empty() {
            let goes_on = !empty.is_empty() && layout.is_repairing(stuck, answering, full);
            return if goes_on { empty } else { BTreeSet::new() };
        }
        let is_lost = |node: &NodeId| {
            !answering.contains(node) && wanted.get(node).is_none_or(|member| member.leaving.is_some())
        };
        if !layout.held().keys().any(is_lost) {
            return BTreeSet::new();
        }
        let holdings = reporter.ask_holdings(answering.iter().copied()).await;
        let copy_rates = holdings.iter().filter_map(|(node, it)| Some((*node, it.copy_rate_max?))).collect();
        let pace = RepairPace { repair_rate: reporter.pacer.repair_rate(), copy_rates, direct_max };
        if !self.with(holdings).is_better_spread(wanted, &pace) {
            return BTreeSet::new();
        }
        sometimes!("a new disk waits while repair spreads over the other disks");
        tracing::info!(
            nodes = ?Vec::from_iter(empty.iter().map(ToString::to_string)),
            "restoring redundancy on the other disks first; the new nodes are filled afterwards"
        );
        empty
    }

    fn with(&self, holdings: BTreeMap<NodeId, Holdings>) -> Repair<'a> {
        let Self { layout, answering, full, replaced } = *self;
        let usable_bytes = holdings.iter().map(|(node, it)| (*node, it.usable_bytes)).collect();
        let amounts = holdings.into_iter().map(|(node, it)| (node, it.amounts)).collect();
        Repair { layout, answering, full, replaced, usable_bytes, amounts }
    }
}

fn with_silent_siblings(repair: &Repair<'_>, wanted: &BTreeMap<NodeId, Member>) -> BTreeMap<NodeId, Member> {
    let zones = repair.layout.given_up_by(wanted);
    let mut members = wanted.clone();
    for (id, member) in &mut members {
        if zones.contains_key(&member.zone) && !repair.answering.contains(id) {
            member.leaving.get_or_insert(Leaving::Away);
        }
    }
    members
}

fn explained(hold: Hold) -> String {
    match hold {
        Hold::Zones => "too few other zones are up".to_owned(),
        Hold::Space(bytes) => format!("the other disks need {} MiB more free space", bytes.div_ceil(1 << 20)),
        _ => "a node has not reported its free space".to_owned(),
    }
}
