//! A conversion ends, takes the steps that the rules of erasure coding need, and stays within the free space.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::coding::{Code, Coding};
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{
    Conversion, Layout, Leaving, PartitionBytes, PlanError, Survival, check_code, first_coded_layout,
    first_layout, next_layout,
};

use super::{Nodes, nodes};

const SIZE: PartitionBytes = PartitionBytes { small: 10, large: 1_000 };
const SIZES: [PartitionBytes; Partition::COUNT as usize] = [SIZE; Partition::COUNT as usize];
const WAVE: u16 = 128;

fn zones(letters: &str) -> Nodes {
    nodes(letters.chars().map(|zone| (zone, 1_000)))
}

fn code(text: &str) -> Code {
    text.parse().unwrap()
}

/// The bytes on each node, if every replica of a converting or widening partition has full copies.
fn stored(layout: &Layout) -> BTreeMap<NodeId, u64> {
    let mut bytes = BTreeMap::from_iter(layout.nodes.keys().map(|node| (*node, 0)));
    for place in &layout.partitions {
        for node in BTreeSet::from_iter(place.replicas.iter().chain(place.goal())) {
            let is_leaver_with_shard = place.coding == Coding::Converting && !place.goal().contains(node);
            let code = if is_leaver_with_shard { Some(Code::ALL[0]) } else { place.coding.code() };
            *bytes.get_mut(node).unwrap() += SIZE.on_replica(code);
        }
    }
    bytes
}

/// Plays the controller, with replicas that catch up at once. Returns the last layout.
fn convert(mut layout: Layout, wanted: Option<Code>, disk_bytes: u64) -> Layout {
    let replication = wanted.map_or(3, Code::replication);
    let planned =
        next_layout(&Layout { code: wanted, ..layout.clone() }, &layout.nodes, replication, |_| true)
            .unwrap();
    layout = planned.in_waves(&layout, WAVE, |_| true, |_| false).converted(&layout, &Conversion::default());
    assert!(
        layout.partitions.iter().all(|place| place.must_catch_up().is_empty()),
        "an operator begins nothing"
    );
    loop {
        let conversion = Conversion {
            caught_up: Partition::all().collect(),
            sizes: &SIZES,
            usable_bytes: stored(&layout)
                .into_iter()
                .map(|(node, bytes)| (node, disk_bytes - bytes))
                .collect(),
            wave: WAVE,
            ..Conversion::default()
        };
        let next = layout
            .arrived(|_| true)
            .in_waves(&layout, WAVE, |_| true, |_| false)
            .converted(&layout, &conversion);
        if next == layout {
            return layout;
        }
        for (was, place) in layout.partitions.iter().zip(&next.partitions) {
            let is_through_converting = [was, place].iter().any(|it| it.coding == Coding::Converting);
            assert!(
                was.coding.code() == place.coding.code() || is_through_converting,
                "{was:?} to {place:?}"
            );
            assert!(
                was.coding != Coding::Converting || was.next.is_none() || place.coding == Coding::Converting
            );
            assert!(was == place || place.config > was.config);
        }
        assert!(stored(&next).values().all(|bytes| *bytes <= disk_bytes));
        layout = next;
    }
}

#[test]
fn a_nearly_full_cluster_converts_in_both_directions() {
    let first = first_layout(&zones("aabbcc"), 3).unwrap();
    let disk_bytes = stored(&first).into_values().max().unwrap() * 105 / 100;
    let mut layout = first;
    for wanted in [Some(code("4+2")), None] {
        layout = convert(layout, wanted, disk_bytes);
        assert_eq!((layout.unconverted(), layout.moves(), layout.uses_coding()), (0, 0, wanted.is_some()));
    }
}

#[test]
fn a_code_with_as_many_shards_as_replicas_moves_nothing() {
    let first = first_layout(&zones("abc"), 3).unwrap();
    let coded = convert(first.clone(), Some(code("2+1")), u64::MAX);
    assert_eq!((coded.unconverted(), coded.held()), (0, first.held()));
}

#[test]
fn nothing_begins_on_a_disk_without_space_for_one_partition() {
    let first = first_layout(&zones("aabbcc"), 3).unwrap();
    let disk_bytes = stored(&first).into_values().max().unwrap();
    assert_eq!(convert(first.clone(), Some(code("4+2")), disk_bytes).partitions, first.partitions);
}

#[test]
fn repairs_during_a_conversion_keep_to_the_waves_and_the_free_space() {
    let coded = first_coded_layout(&zones("abcdef"), code("4+2")).unwrap();
    let dead = *coded.nodes.keys().next().unwrap();
    let mut members = coded.nodes.clone();
    members.get_mut(&dead).unwrap().leaving = Some(Leaving::Away);
    let wanted = Layout { code: Some(code("3+2")), ..coded.clone() };
    let planned = next_layout(&wanted, &members, 5, |node| node != dead).unwrap();
    let converting = |usable_bytes| {
        let conversion = Conversion {
            sizes: &SIZES,
            usable_bytes: members
                .keys()
                .filter(|node| **node != dead)
                .map(|node| (*node, usable_bytes))
                .collect(),
            silent: [dead].into(),
            wave: WAVE,
            ..Conversion::default()
        };
        let next = planned.clone().converted(&coded, &conversion);
        next.partitions.iter().filter(|place| place.coding == Coding::Converting).count()
    };
    assert_eq!([u64::MAX, 21_000, 1_000].map(converting), [WAVE.into(), 10, 0]);
}

#[test]
fn a_plan_shows_half_the_space() {
    let first = first_layout(&zones("aabbcc"), 3).unwrap();
    let coded = convert(first.clone(), Some(code("4+2")), u64::MAX);
    let plan = first.space_plan(&coded, &SIZES, WAVE);
    assert_eq!(
        [plan.before_bytes, plan.peak_bytes, plan.after_bytes],
        [1024 * 3_030, (1024 + 128) * 3_030, 1024 * 1_560]
    );
    let back = coded.space_plan(&first, &SIZES, WAVE);
    assert!(back.needed_bytes.values().all(|bytes| *bytes == 512 * 1_010 - 1024 * 260 + 1_010), "{back:?}");
}

#[test]
fn survival_is_that_of_the_weakest_partition() {
    let losses = |it: Survival| [it.serves_without_disks, it.serves_without_zones, it.recovers_without_disks];
    let first = first_layout(&zones("aabbcc"), 3).unwrap();
    assert_eq!(losses(first.survival()), [1, 1, 2]);
    let coded = convert(first.clone(), Some(code("4+2")), u64::MAX);
    assert_eq!(losses(coded.survival()), [2, 1, 2]);

    let mut half_way = coded.clone();
    half_way.partitions[0] = first.partitions[0].clone();
    half_way.queued.insert(Partition::all().next().unwrap(), coded.partitions[0].replicas.clone());
    assert_eq!(losses(half_way.survival()), [1, 1, 2]);
    assert_eq!(losses(half_way.final_survival()), [2, 1, 2]);

    let mut degraded = coded;
    degraded.nodes.values_mut().next().unwrap().leaving = Some(Leaving::Lost);
    assert_eq!(losses(degraded.survival()), [1, 0, 1]);
}

#[test]
fn a_code_must_survive_the_loss_of_any_zone() {
    for (letters, text) in
        [("aabbcc", "4+2"), ("abcdef", "4+2"), ("aabbc", "3+2"), ("aaaabbbbcccc", "4+2"), ("abc", "2+1")]
    {
        let layout = first_coded_layout(&zones(letters), code(text)).unwrap();
        assert_eq!(
            layout.placements().risk(|node| layout.nodes[&node].zone.clone(), |_| true).partitions,
            0,
            "{letters}"
        );
    }
    let wide = code("4+2");
    assert_eq!(check_code(&zones("abcde"), wide), Err(PlanError::TooFewForCode { code: wide, have: 5 }));
    for letters in ["aaabbb", "aaaabc"] {
        assert!(matches!(check_code(&zones(letters), wide), Err(PlanError::CrowdedCode { .. })), "{letters}");
    }
}

#[test]
fn a_partition_that_has_lost_its_quorum_restores_full_copies() {
    let layout = first_coded_layout(&zones("abcdef"), code("4+2")).unwrap();
    let lost = |count| BTreeSet::from_iter((1..=count).map(NodeId));
    assert!(layout.undecodable_without(&lost(2)).is_empty());
    assert_eq!(layout.undecodable_without(&lost(3)).iter().count(), 1024);
    let (next, _) = layout.without(&lost(3), &[], |_, _| false);
    assert!(next.partitions.iter().all(|place| place.coding == Coding::Converting));
}
