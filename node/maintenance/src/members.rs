//! What a layout takes from the nodes' registrations: their zones and capacities. The controller and operators' plans go by
//! the same rules, so that a plan shows what will happen.

use std::collections::BTreeMap;

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, Member, keep_zones_apart};
use node_cluster::registry::NodeEntry;

/// A node's capacity counts anew when it differs by more than one part in so many: file systems' sizes vary a little.
const CAPACITY_STEP: u64 = 20;

pub(crate) fn new_member(entry: &NodeEntry) -> Member {
    Member { zone: entry.zone.clone(), capacity: entry.capacity, leaving: None }
}

/// A member may have been started with another zone or capacity.
pub(crate) fn follow(member: &mut Member, entry: &NodeEntry) {
    member.zone.clone_from(&entry.zone);
    if member.capacity.abs_diff(entry.capacity) > member.capacity / CAPACITY_STEP {
        member.capacity = entry.capacity;
    }
}

/// Keeps the zones of `layout` where the new ones would bring copies together. Answers, for people, which it has refused.
pub(crate) fn refuse_zones(
    layout: &Layout,
    nodes: &mut BTreeMap<NodeId, Member>,
    replication: u8,
) -> Option<String> {
    let told = |(id, asked): (NodeId, Member)| {
        format!("node {id} changed from zone {} to {}", layout.nodes[&id].zone, asked.zone)
    };
    let refused: Vec<_> = keep_zones_apart(layout, nodes, replication).into_iter().map(told).collect();
    (!refused.is_empty()).then(|| {
        format!(
            "{}, so more of the {replication} replicas would share a zone. The layout keeps the old \
             zones: restart it with its previous zone, or run `holdfast cluster apply --share-zones`",
            refused.join(", ")
        )
    })
}
