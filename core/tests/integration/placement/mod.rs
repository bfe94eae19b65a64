//! The planner keeps its promises for any set of nodes and any change of it: see `first_layout` and `next_layout`.
//!
//! `PROPTEST_CASES` raises the number of cases of every property.

mod balance;
mod change;
mod conversion;
mod first;
mod least;
mod movement;
mod upkeep;
mod waves;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, Member, REPLICATION_MAX, next_layout};
use proptest::prelude::*;

const PARTITIONS: f64 = Partition::COUNT as f64;

type Nodes = BTreeMap<NodeId, Member>;

fn member(zone: &impl ToString, capacity: u64) -> Member {
    Member { zone: zone.to_string(), capacity, leaving: None }
}

/// Nodes 1.. with the zones and capacities given.
fn nodes<Z: ToString>(members: impl IntoIterator<Item = (Z, u64)>) -> Nodes {
    (1..).map(NodeId).zip(members.into_iter().map(|(zone, capacity)| member(&zone, capacity))).collect()
}

/// Replicas each node holds, nodes without any included.
fn slots(layout: &Layout) -> BTreeMap<NodeId, usize> {
    let mut slots: BTreeMap<NodeId, usize> = layout.nodes.keys().map(|&id| (id, 0)).collect();
    for node in layout.partitions.iter().flat_map(|partition| &partition.replicas) {
        *slots.get_mut(node).unwrap() += 1;
    }
    slots
}

/// Any members: few or many zones, capacities from equal to extreme.
fn any_nodes(count: std::ops::RangeInclusive<usize>) -> impl Strategy<Value = Nodes> {
    let capacity =
        prop_oneof![Just(1_000_u64), 500..2_000_u64, 1..u64::MAX, Just(1), Just(u64::MAX), 1..100_u64];
    let zone = prop_oneof![0..3_u8, 0..30_u8, Just(0)];
    prop::collection::btree_map(any::<u128>().prop_map(NodeId), (zone, capacity), count).prop_map(|nodes| {
        nodes.into_iter().map(|(id, (zone, capacity))| (id, member(&zone, capacity))).collect()
    })
}

fn any_case() -> impl Strategy<Value = (Nodes, u8)> {
    (1..=REPLICATION_MAX)
        .prop_flat_map(|replication| (any_nodes(usize::from(replication)..=40), Just(replication)))
}

/// Checks all that must hold whatever the capacities are.
fn check_shape(layout: &Layout, nodes: &Nodes, replication: u8) -> Result<(), TestCaseError> {
    prop_assert_eq!(layout.replication, replication);
    prop_assert_eq!(&layout.nodes, nodes);
    prop_assert_eq!(layout.partitions.len(), usize::from(Partition::COUNT));
    let mut sizes = BTreeMap::<&str, usize>::new();
    for member in nodes.values() {
        *sizes.entry(&member.zone).or_default() += 1;
    }
    for partition in &layout.partitions {
        prop_assert!(partition.next.is_none());
        prop_assert_eq!(partition.replicas.len(), usize::from(replication));
        let distinct: BTreeSet<_> = partition.replicas.iter().collect();
        prop_assert_eq!(distinct.len(), partition.replicas.len(), "a node twice");
        let mut in_zone = BTreeMap::<&str, usize>::new();
        for node in &partition.replicas {
            *in_zone.entry(&nodes[node].zone).or_default() += 1;
        }
        // As even as the zones' sizes allow: no zone has two more than one that still has a free node.
        for (zone, size) in &sizes {
            let here = in_zone.get(zone).copied().unwrap_or(0);
            let most = in_zone.values().copied().max().unwrap();
            prop_assert!(
                here == *size || most <= here + 1,
                "zone {zone} has {here} where another has {most}"
            );
        }
    }
    Ok(())
}

/// Replicas that have to be copied from `old` to where `new` leads.
fn copies(old: &Layout, new: &Layout) -> usize {
    let pairs = old.partitions.iter().zip(&new.partitions);
    pairs.map(|(old, new)| new.goal().iter().filter(|node| !old.replicas.contains(node)).count()).sum()
}

/// Moves to `nodes`, and checks the way there and the end of it.
fn change(layout: &Layout, nodes: &Nodes, replication: u8) -> Result<Layout, TestCaseError> {
    let moving = next_layout(layout, nodes, replication, |_| true).unwrap();
    for (old, new) in layout.partitions.iter().zip(&moving.partitions) {
        if old == new {
            continue;
        }
        prop_assert!(new.config > old.config);
        let same_nodes = old.replicas.iter().collect::<BTreeSet<_>>() == new.replicas.iter().collect();
        prop_assert!(same_nodes, "replicas change only when a move ends");
    }
    prop_assert_eq!(
        &next_layout(&moving, nodes, replication, |_| true).unwrap(),
        &moving,
        "it is not changed again"
    );
    let arrived = moving.arrived(|_| true);
    let arrived = next_layout(&arrived, nodes, replication, |_| true).unwrap();
    prop_assert!(arrived.partitions.iter().all(|partition| partition.next.is_none()));
    Ok(arrived)
}
