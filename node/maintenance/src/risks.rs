//! Which losses the cluster would survive, for the status.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, Member, Risk, Space};
use holdfast_proto::v1;
use node_cluster::ClusterView;

/// Adds the risks and their warnings to a status that has its nodes.
pub(crate) fn assess(view: &ClusterView, status: &mut v1::StatusResponse) {
    let (layout, reachable) = (&view.layout, status.nodes.iter().filter(|node| node.reachable));
    let up = BTreeMap::<NodeId, _>::from_iter(
        reachable.filter_map(|node| Some((node.node_id.parse().ok()?, node.report))),
    );
    let (is_up, report_of) = (|node| up.contains_key(&node), |node| *up.get(&node)?);
    // A full node is no part of a quorum for new objects.
    let full = BTreeSet::from_iter(
        status.nodes.iter().filter(|it| it.full).filter_map(|it| it.node_id.parse::<NodeId>().ok()),
    );
    let counts = |node| is_up(node) && !full.contains(&node);
    let located = |node| report_of(node).filter(|report: &v1::NodeReport| report.machine != 0).ok_or(node);
    let placements = layout.placements();
    // Older nodes do not report their machine, and its address is the next best sign.
    let by_address =
        placements.risk(|node| Some(view.nodes.get(&node)?.peer_address.rsplit_once(':')?.0), counts);
    let by_kernel = placements.risk(|node| located(node).map(|it| it.machine), counts);
    let machine = Risk {
        partitions: by_address.partitions.max(by_kernel.partitions),
        domains: by_address.domains.min(by_kernel.domains),
    };
    let disk = placements.risk(|node| located(node).map(|it| (it.machine, it.device)), counts);
    let zone = placements.risk(|node| layout.nodes.get(&node).map(|member| &member.zone), counts);
    let is_settled = layout.moves() == 0
        && full.is_empty()
        && status.nodes.iter().all(|node| node.report.is_some() || node.replica_of == 0);
    for (loss, Risk { partitions, domains }) in [("disk", disk), ("machine", machine), ("zone", zone)] {
        status.risks.push(v1::Risk {
            loss: loss.to_owned(),
            partitions: partitions as u32,
            domains: domains as u32,
        });
        if is_settled && layout.replication >= 3 && domains > 1 && partitions > 0 {
            status.warnings.push(format!(
"losing one of the {domains} {loss}s would leave {partitions} partitions without a quorum: use three \
                 or more {loss}s, and give the nodes of one machine the same zone"));
        }
    }
    if layout.replication == 1 && disk.domains > 1 {
        status.warnings.push("each object has one replica, so any disk's failure loses data: run `holdfast cluster apply --replication 3`".to_owned());
    }
    status.warnings.extend(layout.overloaded_zones().map(|zone| {
        format!("zone {zone} holds much more than its share of the capacity: add or replace a disk there")
    }));
    let mut staying = layout.nodes.clone();
    staying.retain(|node, member| is_up(*node) && member.leaving.is_none());
    status.warnings.extend(lacking_space(layout, &staying, report_of).map(|(zone, bytes)| {
        format!(
            "restoring the replicas that zone {zone} has lost needs {} MiB more free space: replace its disk",
            bytes.div_ceil(1 << 20)
        )
    }));
}

/// The zones whose other nodes' replicas do not fit on the `staying` ones, with the bytes that are missing.
pub(crate) fn lacking_space<'a>(
    layout: &'a Layout,
    staying: &BTreeMap<NodeId, Member>,
    report_of: impl Fn(NodeId) -> Option<v1::NodeReport>,
) -> impl Iterator<Item = (&'a str, u64)> {
    let space_of =
        move |node| report_of(node).map(|it| Space { held_bytes: it.bytes, free_bytes: it.free_bytes });
    let lost =
        layout.nodes.iter().filter(|(node, member)| member.leaving.is_none() && !staying.contains_key(node));
    BTreeSet::from_iter(lost.map(|(_, member)| &*member.zone))
        .into_iter()
        .filter_map(move |zone| Some((zone, layout.missing_bytes(zone, staying, &space_of)?)))
}
