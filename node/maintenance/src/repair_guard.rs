//! Gathers what [`Repair`] needs to decide whether absent nodes are given up, and explains its holds.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Hold, Layout, Member, Repair};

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
        let holds = Repair { layout, answering, full, replaced, usable_bytes, amounts }.restrain(wanted);
        holds.into_iter().map(|(zone, hold)| (zone, explained(hold))).collect()
    }
}

fn explained(hold: Hold) -> String {
    match hold {
        Hold::Zones => "too few other zones are up".to_owned(),
        Hold::Space(bytes) => format!("the other disks need {} MiB more free space", bytes.div_ceil(1 << 20)),
        _ => "a node has not reported its free space".to_owned(),
    }
}
