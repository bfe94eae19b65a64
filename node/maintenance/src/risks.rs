//! Which losses the cluster would survive, for the status.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{IndexSharing, Layout, Member, Risk, Space};
use holdfast_proto::v1;
use node_cluster::ClusterView;

/// Adds the risks, and the findings that need the layout, to a status that has its nodes.
pub(crate) fn assess(view: &ClusterView, status: &mut v1::StatusResponse) {
    let (layout, reachable) = (&view.layout, status.nodes.iter().filter(|node| node.reachable));
    let up = BTreeMap::<NodeId, _>::from_iter(
        reachable.filter_map(|node| Some((node.node_id.parse().ok()?, node.report))),
    );
    let (is_up, report_of) = (|node| up.contains_key(&node), |node| *up.get(&node)?);
    // A full node is no part of a quorum for new objects, nor is one that refills its index for old ones.
    let is_impaired = |node: &&v1::NodeStatus| {
        node.full || node.details.as_ref().is_some_and(|details| details.refilling_partitions > 0)
    };
    let impaired = BTreeSet::from_iter(
        status.nodes.iter().filter(is_impaired).filter_map(|it| it.node_id.parse::<NodeId>().ok()),
    );
    let counts = |node| is_up(node) && !impaired.contains(&node);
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
    let by_data = placements.risk(|node| located(node).map(|it| (it.machine, it.device)), counts);
    let by_index = placements
        .risk(|node| located(node).map(|it| (it.machine, it.index_device.unwrap_or(it.device))), counts);
    let disk = Risk { partitions: by_data.partitions.max(by_index.partitions), ..by_data };
    let zone = placements.risk(|node| layout.nodes.get(&node).map(|member| &member.zone), counts);
    for (loss, Risk { partitions, domains }) in [("disk", disk), ("machine", machine), ("zone", zone)] {
        status.risks.push(v1::Risk {
            loss: loss.to_owned(),
            partitions: partitions as u32,
            domains: domains as u32,
        });
    }
    status.findings.extend(layout.overloaded_zones().map(|zone| {
        let problem = format!("zone {zone} holds much more than its share of the capacity");
        v1::Finding::warning("unbalanced", problem, "add or replace a disk there")
    }));
    let index_device = |node: &NodeId| {
        let report = report_of(*node)?;
        Some((*node, (report.machine, report.index_device?)))
    };
    status.findings.extend(exposed_by_indexes(layout, up.keys().filter_map(index_device)).map(
        |partitions| {
            let problem = format!(
                "the loss of one index-dir's device would lose acknowledged writes in {partitions} partitions"
            );
            v1::Finding::critical(
                "index-shared",
                problem,
                "restart that machine without index-dir, or add machines",
            )
        },
    ));
    let mut staying = layout.nodes.clone();
    staying.retain(|node, member| is_up(*node) && member.leaving.is_none());
    status.findings.extend(lacking_space(layout, &staying, report_of).map(|(zone, bytes)| {
        let mib = bytes.div_ceil(1 << 20);
        let problem =
            format!("restoring the replicas that zone {zone} has lost needs {mib} MiB more free space");
        v1::Finding::warning("repair-held", problem, "bring its disk back, or replace it")
    }));
}

/// The most partitions that have a write quorum's indexes on one of these devices. `None`: there are none.
pub(crate) fn exposed_by_indexes(
    layout: &Layout,
    devices: impl Iterator<Item = (NodeId, (u64, u64))>,
) -> Option<usize> {
    let mut sharing = BTreeMap::<_, BTreeSet<NodeId>>::new();
    for (node, device) in devices {
        sharing.entry(device).or_default().insert(node);
    }
    let exposed = |nodes| match layout.index_sharing(nodes) {
        IndexSharing::Quorum(partitions) => Some(partitions),
        IndexSharing::Safe | IndexSharing::Zones => None,
    };
    sharing.values().filter_map(exposed).max()
}

/// Says so if the layout does not survive the loss of a zone or machine, although its members are in enough of them.
pub(crate) fn needless_risk(view: &ClusterView) -> Option<String> {
    let layout = &view.layout;
    let check = |loss: &str, domain_of: &dyn Fn(NodeId) -> Option<String>| {
        let members = layout.nodes.iter().filter(|(_, member)| !member.is_removed());
        let domains = BTreeSet::from_iter(members.filter_map(|(node, _)| domain_of(*node))).len();
        let partitions = layout.placements().risk(domain_of, |_| true).partitions;
        let needed = layout.code.map_or(layout.replication.into(), |code| code.zones_min());
        ((3..=domains).contains(&needed) && partitions > 0).then(|| {
            format!("{partitions} partitions would not survive the loss of one of the {domains} {loss}s")
        })
    };
    check("zone", &|node| Some(layout.nodes.get(&node)?.zone.clone()))
        .or_else(|| check("machine", &|node| view.host_of(node).map(str::to_owned)))
}

/// The zones whose other nodes' replicas do not fit on the `staying` ones, with the bytes that are missing.
fn lacking_space<'a>(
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
