//! The way from one layout to the next, with nodes that leave, come back, are full or are not there. How much is copied
//! on it is asked in `movement`.

use std::collections::BTreeSet;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{
    Layout, Leaving, PartitionLayout, PlanError, first_layout, next_layout, next_layout_sparing,
};
use proptest::prelude::*;

use crate::placement::balance::check_balance;
use crate::placement::{Nodes, any_case, any_nodes, change, copies, nodes, slots};

/// Who changes their mind gets back what was there, but for what has left already; and what moves then arrives bit by
/// bit without a change of plan.
fn change_back(first: &Layout, nodes: &Nodes, leaves: NodeId, arrived: impl Fn(Partition) -> bool) {
    let (all, replication) = (|_| true, first.replication);
    let mut without = nodes.clone();
    without.get_mut(&leaves).unwrap().leaving = Some(Leaving::Drained);
    let moving = next_layout(first, &without, replication, all).unwrap();
    let half = moving.arrived(&arrived);
    let back = next_layout(&half, nodes, replication, all).unwrap();
    let has_left = |(partition, place): &(Partition, &PartitionLayout)| {
        arrived(*partition)
            && !half.partition(*partition).replicas.contains(&leaves)
            && place.replicas.contains(&leaves)
    };
    let left = Partition::all().zip(&first.partitions).filter(has_left).count();
    let copied = copies(&half, &back);
    assert!(copied <= left + left / 8 + 8, "{copied} replicas are copied, where {left} have left");
    check_balance(&back.arrived(|_| true)).unwrap();
    let mut now = back;
    for some in 0..8 {
        now = now.arrived(|partition| partition.number() % 8 == some);
        assert_eq!(next_layout(&now, nodes, replication, all).unwrap(), now, "nothing else is wanted");
    }
}

#[test]
fn a_node_that_stays_after_all_keeps_what_it_has() {
    for (count, zones) in [(4, 1), (6, 3), (10, 10), (30, 3)] {
        let nodes = nodes((0..count).map(|node| (node % zones, 1_000)));
        let first = first_layout(&nodes, 3).unwrap();
        for eighths in [0, 1, 4, 7] {
            change_back(&first, &nodes, NodeId(2), |partition| partition.number() % 8 < eighths);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// However the others are: a full node is given nothing while they have room, and it makes no difference to a plan
    /// that is carried out, or on its way, whether some node is full.
    #[test]
    fn a_full_node_is_given_nothing_and_nothing_flaps(
        (nodes, replication) in any_case(),
        others in any_nodes(1..=8),
        gone in 0..4_usize,
        is_full in prop::collection::vec(any::<bool>(), 48),
    ) {
        let first = first_layout(&nodes, replication).unwrap();
        let full: BTreeSet<NodeId> =
            nodes.keys().zip(is_full).filter(|(_, is_full)| *is_full).map(|(id, _)| *id).collect();
        let mut then: Nodes = nodes.into_iter().skip(gone).collect();
        then.extend(others);
        prop_assume!(then.len() >= usize::from(replication));
        let plan = |layout: &Layout, full: &BTreeSet<NodeId>| {
            next_layout_sparing(layout, &then, replication, full, |_| true).unwrap()
        };
        let spared = plan(&first, &full);
        prop_assert!(plan(&spared, &full) == spared, "it is not changed again");
        let arrived = spared.arrived(|_| true);
        // Of members that are gone now the layout says nothing any more.
        prop_assert!(plan(&arrived, &full).partitions == arrived.partitions, "nor when it is carried out");
        // It has room again, and takes its share. That is all, whatever is full later.
        let mut now = plan(&arrived, &BTreeSet::new());
        check_balance(&now.arrived(|_| true))?;
        for full in [&full, &BTreeSet::new(), &then.keys().copied().collect()] {
            prop_assert!(plan(&now, full).partitions == now.partitions, "{full:?}");
            now = now.arrived(|partition| partition.number() % 2 == 0);
        }
    }
}

#[test]
fn others_take_what_a_full_node_would_be_given() {
    let five = nodes((0..5).map(|_| ("", 1_000)));
    let layout = first_layout(&five, 3).unwrap();
    let held = slots(&layout);
    let full = BTreeSet::from([NodeId(1), NodeId(2)]);
    let without = |gone: &[u128]| -> Nodes {
        five.clone().into_iter().filter(|(id, _)| !gone.contains(&id.0)).collect()
    };
    let next = |gone: &[u128]| {
        let nodes = without(gone);
        slots(&next_layout_sparing(&layout, &nodes, 3, &full, |_| true).unwrap().arrived(|_| true))
    };
    let four = next(&[5]);
    assert!(full.iter().all(|id| four[id] == held[id]), "{four:?}");
    assert!([3, 4].iter().all(|id| four[&NodeId(*id)] > 900), "{four:?}");
    // Three nodes for three copies: nobody else can take them.
    assert_eq!(next(&[4, 5])[&NodeId(1)], 1024);
}

#[test]
fn the_first_node_that_is_there_plans() {
    let mut layout = first_layout(&nodes((0..3).map(|_| ("", 1_000))), 3).unwrap();
    assert_eq!(layout.planner(|_| true), Some(NodeId(1)));
    assert_eq!(layout.planner(|node| node != NodeId(1)), Some(NodeId(2)));
    assert_eq!(layout.planner(|_| false), None);
    layout.nodes.get_mut(&NodeId(1)).unwrap().leaving = Some(Leaving::Away);
    assert_eq!(layout.planner(|_| true), Some(NodeId(2)));
    assert_eq!(layout.planner(|node| node == NodeId(1)), Some(NodeId(1)), "better than nobody");
}

/// A node that leaves holds nothing in the end; one that is gone stays in the layout while it is counted on.
#[test]
fn who_leaves_gives_everything_away() {
    let four = nodes((0..4).map(|_| ("", 1_000)));
    let layout = first_layout(&four, 3).unwrap();
    let mut leaving = four.clone();
    leaving.get_mut(&NodeId(2)).unwrap().leaving = Some(Leaving::Drained);
    let drained = change(&layout, &leaving, 3).unwrap();
    assert_eq!(slots(&drained)[&NodeId(2)], 0);
    assert_eq!(drained.nodes[&NodeId(2)].leaving, Some(Leaving::Drained));

    let gone: Nodes = four.into_iter().filter(|(id, _)| *id != NodeId(2)).collect();
    let moving = next_layout(&layout, &gone, 3, |_| true).unwrap();
    assert_eq!(moving.nodes[&NodeId(2)].leaving, Some(Leaving::Away));
    assert!(!change(&layout, &gone, 3).unwrap().nodes.contains_key(&NodeId(2)));

    leaving.get_mut(&NodeId(1)).unwrap().leaving = Some(Leaving::Drained);
    assert_eq!(
        next_layout(&layout, &leaving, 3, |_| true),
        Err(PlanError::TooFewNodes { needed: 3, have: 2 })
    );
}

/// A partition is never sent where nobody could serve it, and it goes on once somebody can.
#[test]
fn nothing_moves_to_nodes_that_are_not_there() {
    let layout = first_layout(&nodes((0..3).map(|_| ("", 1_000))), 3).unwrap();
    let seven = nodes((0..7).map(|_| ("", 1_000)));
    let next = |layout: &Layout, there: u128| next_layout(layout, &seven, 3, |node| node.0 <= there).unwrap();
    let moving = |layout: &Layout| layout.partitions.iter().filter(|place| place.next.is_some()).count();
    let served = |layout: &Layout, there: u128| {
        let is_there = |node: &&NodeId| node.0 <= there;
        let served = |list: &[NodeId]| list.iter().filter(is_there).count() * 2 > list.len();
        layout
            .partitions
            .iter()
            .all(|place| served(&place.replicas) && place.next.as_deref().is_none_or(served))
    };
    // Of the four new ones two are away: what would need both of them stays.
    let some = next(&layout, 5);
    assert!(served(&some, 5) && moving(&some) < moving(&next(&layout, 7)));
    let all = next(&some, 7);
    assert_eq!(
        all.partitions.iter().map(|place| place.goal().len()).sum::<usize>(),
        3 * usize::from(Partition::COUNT)
    );
    // All new ones are gone again: everything comes back.
    let back = next(&all, 3);
    assert!(served(&back, 3) && moving(&back) < moving(&all));
    assert!(served(&all.served(|node| node.0 <= 3), 3), "also where nothing is planned");
    assert_eq!(back.served(|node| node.0 <= 3), back);
}
