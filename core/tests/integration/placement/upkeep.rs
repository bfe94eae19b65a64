//! Which absent nodes repair gives up, which nodes may stop, and who may change the layout.

use std::collections::BTreeSet;

use holdfast_core::background::Amount;
use holdfast_core::ids::NodeId;
use holdfast_core::placement::{ClockSpan, Hold, Layout, Leaving, Occupant, Repair, Window, first_layout};

use super::nodes;

const MIB: u64 = 1 << 20;

/// One node for each letter, which names its zone.
fn layout_of(zones: &str) -> Layout {
    first_layout(&nodes(zones.chars().map(|zone| (zone, 1000))), 3).unwrap()
}

/// Each partition has 1 MiB. The `silent` nodes have not timed out yet.
fn holds(zones: &str, absent: &[u128], silent: &[u128], usable_bytes: Option<u64>) -> Vec<Hold> {
    let layout = &layout_of(zones);
    let mut wanted = layout.nodes.clone();
    absent.iter().for_each(|id| wanted.get_mut(&NodeId(*id)).unwrap().leaving = Some(Leaving::Away));
    let answering = &BTreeSet::from_iter(
        wanted.keys().copied().filter(|id| !absent.contains(&id.0) && !silent.contains(&id.0)),
    );
    let amounts_of = |node| {
        let sizes = layout.partitions.iter().map(|place| MIB * u64::from(place.replicas.contains(node)));
        (*node, sizes.map(|bytes| Amount { records: 0, bytes }).collect())
    };
    let repair = Repair {
        layout,
        answering,
        full: &BTreeSet::new(),
        replaced: &BTreeSet::new(),
        usable_bytes: answering.iter().filter_map(|node| Some((*node, usable_bytes?))).collect(),
        amounts: answering.iter().map(amounts_of).collect(),
    };
    let holds = repair.restrain(&mut wanted);
    for id in absent {
        let member = &wanted[&NodeId(*id)];
        assert_eq!(member.leaving.is_none(), holds.contains_key(&member.zone));
    }
    holds.into_values().collect()
}

#[test]
fn repair_never_puts_a_quorum_into_one_zone() {
    let room = Some(u64::MAX);
    assert_eq!(holds("aabbcc", &[1, 2], &[], room), [Hold::Zones]);
    assert_eq!(holds("aabbcc", &[1], &[2], room), [Hold::Zones]);
    assert_eq!(holds("aabbcc", &[1], &[], room), []);
    assert_eq!(holds("aabbccdd", &[1, 2], &[], room), []);
    assert_eq!(holds("aabbccdd", &[1, 2, 3, 4], &[], room), [Hold::Zones, Hold::Zones]);
    assert_eq!(holds("aaaa", &[1], &[], room), []);
}

#[test]
fn repair_needs_room_for_the_copies_and_a_quarter_more() {
    assert_eq!(holds("aabbcc", &[1], &[], Some(640 * MIB)), []);
    assert_eq!(holds("aabbcc", &[1], &[], Some(600 * MIB)), [Hold::Space(40 * MIB)]);
    assert_eq!(holds("aabbcc", &[1], &[], None), [Hold::Unknown]);
}

#[test]
fn a_stop_needs_a_complete_quorum_now_and_a_running_one_after_the_move() {
    let mut layout = layout_of("abc");
    let stays_up = |node: NodeId| [2, 3].contains(&node.0);
    assert_eq!(layout.without_quorum(stays_up, |_, _| true), 0);
    assert_eq!(layout.without_quorum(stays_up, |node, partition| node.0 != 2 || partition.index() >= 5), 5);
    layout.partitions[0].next = Some([1, 2, 4].map(NodeId).into());
    assert_eq!(layout.without_quorum(stays_up, |_, _| true), 1);
}

#[test]
fn a_machine_that_its_running_peers_refuse_has_no_say() {
    let layout = layout_of("aaaabc");
    let is_own = |node: NodeId| node.0 <= 4;
    assert_eq!(layout.accepts(is_own, |_| true), Some(false));
    assert_eq!(layout.accepts(|node| !is_own(node), |_| true), Some(true));
    assert_eq!(layout.accepts(is_own, is_own), Some(true));
    assert_eq!(layout.accepts(|_| false, |_| false), None);
}

#[test]
fn maintenance_ends_with_its_time_its_process_or_its_only_disk() {
    let old = NodeId(1);
    let new = NodeId(2);
    let there = |node, process_started_unix_ms| Some(Occupant { node, process_started_unix_ms });
    for is_for_process in [false, true] {
        let window = Window {
            until_unix_ms: 100,
            process_started_unix_ms: 7,
            peer_address: "b:1".into(),
            is_for_process,
        };
        assert_eq!(window.holder(old, 99, there(old, 7)), Some(old));
        assert_eq!(window.holder(old, 99, None), Some(old));
        assert_eq!(window.holder(old, 100, there(old, 7)), None);
        assert_eq!(window.holder(old, 99, there(old, 8)), None);
        assert_eq!(window.holder(old, 99, there(new, 8)), None);
        assert_eq!(window.holder(old, 99, there(new, 7)), is_for_process.then_some(new));
    }
}

#[test]
fn clocks_agree_only_if_every_pair_does() {
    let minute = 60_000;
    let span = |others: [u64; 2]| ClockSpan::of(20 * minute, others.into_iter().map(|at| at * minute));
    assert_eq!(span([13, 27]), ClockSpan { earliest_unix_ms: 13 * minute, latest_unix_ms: 27 * minute });
    assert!(span([13, 27]).agree());
    assert!(!span([10, 30]).agree());
    assert!(!span([35, 35]).agree());
}
