//! A change that is carried out in waves ends where it would have at once.

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, Leaving, first_layout, next_layout};
use proptest::prelude::*;

use crate::placement::{Nodes, any_case, any_nodes, nodes};

fn all(_: NodeId) -> bool {
    true
}

fn none(_: NodeId) -> bool {
    false
}

fn moving(layout: &Layout) -> usize {
    layout.moves() - layout.queued.len()
}

/// Six nodes, and the layout in which all that the last one holds has begun to leave it.
fn draining() -> (Layout, Layout) {
    let mut nodes = nodes((0..6).map(|node| (node, 1_000)));
    let first = first_layout(&nodes, 3).unwrap();
    nodes.get_mut(&NodeId(6)).unwrap().leaving = Some(Leaving::Drained);
    let planned = next_layout(&first, &nodes, 3, all).unwrap();
    (first, planned)
}

#[test]
fn the_next_wave_begins_when_half_of_one_has_arrived() {
    let (first, planned) = draining();
    let now = planned.in_waves(&first, 10, all, none);
    let wave: Vec<_> = Partition::all().filter(|at| now.partition(*at).next.is_some()).collect();
    assert_eq!(now.clone().in_waves(&now, 10, all, none), now);
    let after =
        |count: usize| moving(&now.arrived(|at| wave[..count].contains(&at)).in_waves(&now, 10, all, none));
    assert_eq!([0, 4, 5, 10].map(after), [10, 6, 10, 10]);
}

#[test]
fn moves_of_a_node_in_trouble_do_not_wait_and_keep_no_others_waiting() {
    let (first, planned) = draining();
    assert_eq!(planned.clone().in_waves(&first, 10, all, |node| node == NodeId(6)), planned);
    let now = planned.clone().in_waves(&first, 10, all, |node| node == NodeId(1));
    let (troubled, calm): (Vec<_>, Vec<_>) = Partition::all()
        .filter(|at| planned.is_to_move(*at))
        .partition(|at| planned.partition(*at).counts_on(NodeId(1)));
    assert!(troubled.iter().all(|at| now.partition(*at).next.is_some()));
    assert_eq!(calm.iter().filter(|at| now.partition(**at).next.is_some()).count(), 10);
}

#[test]
fn stuck_moves_go_on_and_keep_no_others_waiting() {
    let (first, planned) = draining();
    let now = planned.in_waves(&first, 10, all, none);
    let stuck = Partition::all().filter(|at| now.partition(*at).next.is_some()).collect();
    let next = now.clone().in_waves_despite(&stuck, &now, 10, all, none);
    assert_eq!(moving(&next), 20);
    assert!(stuck.iter().all(|at| next.partition(at) == now.partition(at)));
    assert_eq!(next.clone().in_waves_despite(&stuck, &next, 10, all, none), next);
}

#[test]
fn moves_to_a_silent_node_wait_for_it() {
    let (first, planned) = draining();
    let now = planned.in_waves(&first, 10, |node| node != NodeId(1), |node| node == NodeId(1));
    assert_eq!(moving(&now), 10);
    assert!(now.partitions.iter().flat_map(|place| place.next.iter().flatten()).all(|id| *id != NodeId(1)));
}

#[test]
fn a_last_copy_does_not_wait() {
    let nodes = nodes((0..6).map(|node| (node, 1_000)));
    let first = first_layout(&nodes, 1).unwrap();
    let planned = next_layout(&first, &nodes, 3, all).unwrap();
    assert_eq!(planned.clone().in_waves(&first, 10, all, none), planned);
}

#[test]
fn what_no_majority_could_serve_stays_queued() {
    let (first, planned) = draining();
    let now = planned.in_waves(&first, 10, all, none);
    let later = now.arrived(|_| true).in_waves(&now, 10, |node| node == NodeId(1), |node| node != NodeId(1));
    assert_eq!((moving(&later), &later.queued), (0, &now.queued));
}

#[test]
fn a_partition_that_is_left_as_it_was_is_queued_as_it_was() {
    let (first, planned) = draining();
    let now = planned.in_waves(&first, 10, all, none);
    let later = now.arrived(|_| true).in_waves(&now, 10, all, none);
    assert_eq!(later.but_for(&now, |_| true), now);
    assert_eq!(now.clone().but_for(&first, |_| true).queued, first.queued);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn the_goals_stay_though_it_is_planned_again_after_each_wave(
        (nodes, replication) in any_case(),
        others in any_nodes(1..=8),
        gone in 0..4_usize,
        wave in 100..600_u16,
    ) {
        let first = first_layout(&nodes, replication).unwrap();
        let then: Nodes = nodes.into_iter().skip(gone).chain(others).collect();
        prop_assume!(then.len() >= usize::from(replication));
        let plan = |from: &Layout, last: &Layout| {
            next_layout(from, &then, replication, all).unwrap().in_waves(last, wave, all, none)
        };
        let at_once = next_layout(&first, &then, replication, all).unwrap();
        let mut now = plan(&first, &first);
        prop_assert_eq!(&plan(&now, &now), &now, "nothing else is wanted");
        for at in now.queued.keys() {
            prop_assert_eq!(now.partition(*at), first.partition(*at));
        }
        while now.moves() > 0 {
            prop_assert!((1..=wave.into()).contains(&moving(&now)));
            let next = plan(&now.arrived(|_| true), &now);
            prop_assert_eq!((next.version, next.moves()), (now.version + 1, now.queued.len()));
            now = next;
        }
        prop_assert_eq!(now.partitions, at_once.arrived(|_| true).partitions);
    }
}

#[test]
fn what_is_queued_needs_its_nodes_as_what_moves_does() {
    let (first, planned) = draining();
    let now = planned.clone().in_waves(&first, 1, all, none);
    assert_eq!(now.movable(all).iter().count(), planned.moves());
    let most = |node: NodeId| node.0 > 2;
    assert_eq!(now.movable(most), planned.movable(most));
    assert!(now.movable(most).iter().count() < planned.moves());
    assert!(first.movable(all).is_empty());
}
