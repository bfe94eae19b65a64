//! Gathers what [`Repair`] needs to decide whether absent nodes are given up, and explains its holds.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Hold, Layout, Leaving, Member, Repair};

use crate::reporter::Reporter;

/// The planner's view of the nodes. The fields are those of [`Repair`].
pub(crate) struct RepairGuard<'a> {
    pub(crate) layout: &'a Layout,
    pub(crate) answering: &'a BTreeSet<NodeId>,
    pub(crate) full: &'a BTreeSet<NodeId>,
    pub(crate) replaced: &'a BTreeSet<NodeId>,
}

impl RepairGuard<'_> {
    /// Keeps those absent nodes in `wanted` that are better waited for. Returns the reasons, by zone.
    pub(crate) async fn restrain(
        self,
        reporter: &Reporter,
        wanted: &mut BTreeMap<NodeId, Member>,
    ) -> BTreeMap<String, String> {
        let Self { layout, answering, full, replaced } = self;
        if layout.given_up_by(wanted).is_empty() {
            return BTreeMap::new();
        }
        let holdings = reporter.ask_holdings(answering.iter().copied()).await;
        let usable_bytes = holdings.iter().map(|(node, it)| (*node, it.usable_bytes)).collect();
        let amounts = holdings.into_iter().map(|(node, it)| (node, it.amounts)).collect();
        let repair = Repair { layout, answering, full, replaced, usable_bytes, amounts };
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
