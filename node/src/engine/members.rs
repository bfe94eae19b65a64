//! What a layout takes from the nodes' registrations: their zones and capacities. The controller and operators' plans go by
//! the same rules, so that a plan shows what will happen.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, Leaving, Member};

use crate::registry::NodeEntry;

/// A node's capacity counts anew when it differs by more than one part in so many: file systems' sizes vary a little.
const CAPACITY_STEP: u64 = 20;

pub(super) fn new_member(entry: &NodeEntry) -> Member {
    Member { zone: entry.zone.clone(), capacity: entry.capacity, leaving: None }
}

/// A member may have been started with another zone or capacity.
pub(super) fn follow(member: &mut Member, entry: &NodeEntry) {
    member.zone.clone_from(&entry.zone);
    if member.capacity.abs_diff(entry.capacity) > member.capacity / CAPACITY_STEP {
        member.capacity = entry.capacity;
    }
}

/// How many zones have a node that is to hold something.
pub(super) fn zones(nodes: &BTreeMap<NodeId, Member>) -> usize {
    let staying = nodes.values().filter(|member| member.leaving.is_none());
    staying.map(|member| &member.zone).collect::<BTreeSet<_>>().len()
}

/// How many more it would take for each copy to have its own.
pub(super) fn zones_lacking(nodes: &BTreeMap<NodeId, Member>, replication: u8) -> usize {
    usize::from(replication).saturating_sub(zones(nodes))
}

/// How close together so many copies lie on the nodes that `count`: how many zones they lack, and the most in one zone.
fn crowding(nodes: &BTreeMap<NodeId, Member>, copies: usize, count: fn(&Member) -> bool) -> (usize, usize) {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    for member in nodes.values().filter(|member| count(member)) {
        *sizes.entry(&member.zone).or_default() += 1;
    }
    let is_enough = |most: &usize| sizes.values().map(|size| size.min(most)).sum::<usize>() >= copies;
    (copies.saturating_sub(sizes.len()), (1..copies).find(is_enough).unwrap_or(copies))
}

/// Gives `nodes` the zones that they have in `layout` again, where their new ones would have more copies share a zone: that
/// may be a slip of the pen, and takes an operator's word. Answers, for people, which it has refused.
pub(super) fn keep_zones_apart(
    layout: &Layout,
    nodes: &mut BTreeMap<NodeId, Member>,
    replication: u8,
) -> Option<String> {
    let (mut kept, mut changes) = (nodes.clone(), Vec::new());
    for (id, member) in &mut kept {
        if let Some(old) = layout.nodes.get(id).filter(|old| old.zone != member.zone) {
            changes.push(format!("node {id} has left zone {} for {}", old.zone, member.zone));
            member.zone.clone_from(&old.zone);
        }
    }
    let is_closer = |count: fn(&Member) -> bool| {
        let [new, old] = [&*nodes, &kept].map(|nodes| crowding(nodes, replication.into(), count));
        new.0 > old.0 || new.1 > old.1
    };
    // As it is now, and once those are back that are away.
    if !is_closer(|member| member.leaving.is_none())
        && !is_closer(|member| member.leaving != Some(Leaving::Drained))
    {
        return None;
    }
    *nodes = kept;
    Some(format!(
        "{}, so that more of the {replication} copies would share a zone. The layout keeps the old zones: start it \
         with its zone as it was, or `node cluster apply --share-zones`",
        changes.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use holdfast_core::placement::first_layout;

    use super::*;

    /// A letter for each node: its zone. A capital one is away.
    fn nodes(zones: &str) -> BTreeMap<NodeId, Member> {
        let member = |zone: char| Member {
            zone: zone.to_lowercase().collect(),
            capacity: 1,
            leaving: zone.is_uppercase().then_some(Leaving::Away),
        };
        (0..).map(NodeId).zip(zones.chars().map(member)).collect()
    }

    #[test]
    fn only_zones_are_refused_that_bring_copies_together() {
        for (copies, before, asked, after) in [
            (3, "abc", "abb", "abc"),
            (3, "abc", "bac", "bac"),
            (3, "abc", "abd", "abd"),
            (3, "abcd", "abcc", "abcc"),
            (3, "aab", "abb", "abb"),
            // With a new node.
            (3, "abc", "abbd", "abbd"),
            (3, "abc", "abbb", "abcb"),
            (3, "aabc", "aabB", "aabC"),
            (3, "aabc", "aaBb", "aaBc"),
            // As many zones, and most copies in one.
            (5, "aabbc", "aaabc", "aabbc"),
        ] {
            let (layout, mut members) =
                (first_layout(&nodes(before), copies).expect("they are enough"), nodes(asked));
            let refusal = keep_zones_apart(&layout, &mut members, copies);
            assert_eq!((members, refusal.is_some()), (nodes(after), asked != after), "{before} to {asked}");
        }
    }
}
