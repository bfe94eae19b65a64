//! What is asked of every change, of up to 1,000 nodes: it ends balanced, with zones kept apart, and copies at most 1.1
//! times the least possible. `balance` and `least` say what exactly these are.

use std::cell::RefCell;

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, Member, REPLICATION_MAX, first_layout, next_layout};
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{TestRunner, contextualize_config};

use crate::placement::balance::{Imbalance, check_balance};
use crate::placement::least::least_copies;
use crate::placement::{Nodes, change, check_shape, copies, member, nodes};

const NODES_MAX: usize = 1_000;

/// Members, and replicas of each partition.
type Cluster = (Nodes, u8);

#[derive(Clone, Debug)]
enum Event {
    Join(NodeId, Member),
    Leave(Index),
    /// All nodes in the zone of this one.
    ZoneLeaves(Index),
    Zone(Index, String),
    Capacity(Index, u64),
    Replication(u8),
}

/// The cluster after the events, of which those are left out that would leave too few nodes or too many.
fn after(cluster: &Cluster, events: &[Event]) -> Cluster {
    events.iter().fold(cluster.clone(), |before, event| {
        let (mut nodes, mut replication) = before.clone();
        let id = |at: &Index| *before.0.keys().nth(at.index(before.0.len())).unwrap();
        match event {
            Event::Join(id, member) => drop(nodes.insert(*id, member.clone())),
            Event::Leave(at) => drop(nodes.remove(&id(at))),
            Event::ZoneLeaves(at) => nodes.retain(|_, member| member.zone != before.0[&id(at)].zone),
            Event::Zone(at, zone) => nodes.get_mut(&id(at)).unwrap().zone.clone_from(zone),
            Event::Capacity(at, capacity) => nodes.get_mut(&id(at)).unwrap().capacity = *capacity,
            Event::Replication(other) => replication = *other,
        }
        if (replication.into()..=NODES_MAX).contains(&nodes.len()) { (nodes, replication) } else { before }
    })
}

/// A cluster, and the events of two changes. Capacities are equal, alike, of a few sizes or extreme.
fn any_history() -> impl Strategy<Value = (Cluster, [Vec<Event>; 2])> {
    let sizes = prop_oneof![
        3 => Just(1..=10),
        3 => Just(11..=60),
        2 => Just(61..=300),
        1 => Just(301..=NODES_MAX),
        1 => Just(NODES_MAX - 2..=NODES_MAX),
    ];
    let zones = prop_oneof![10 => 1..=5_u32, 8 => 6..=30_u32, 1 => 31..=1_000_u32];
    (sizes, zones, 0..4).prop_flat_map(|(sizes, zones, kind)| {
        let capacity = match kind {
            0 => Just(1_000).boxed(),
            1 => (500..2_000_u64).boxed(),
            2 => (0..6).prop_map(|doublings| 1_000_u64 << doublings).boxed(),
            _ => prop_oneof![1..100_u64, 500..2_000_u64, 1..=u64::MAX].boxed(),
        };
        let id = any::<u128>().prop_map(NodeId).no_shrink();
        let in_zones = |zones: u32| (0..zones, capacity.clone()).prop_map(|(zone, size)| member(&zone, size));
        let replication = prop_oneof![Just(3), 1..=REPLICATION_MAX];
        let event = prop_oneof![
            3 => (id.clone(), in_zones(zones + 1)).prop_map(|(id, member)| Event::Join(id, member)),
            3 => any::<Index>().prop_map(Event::Leave),
            1 => any::<Index>().prop_map(Event::ZoneLeaves),
            2 => (any::<Index>(), 0..=zones).prop_map(|(at, zone)| Event::Zone(at, zone.to_string())),
            2 => (any::<Index>(), prop_oneof![capacity.clone(), 500..4_000_u64])
                .prop_map(|(at, capacity)| Event::Capacity(at, capacity)),
            2 => (1..=REPLICATION_MAX).prop_map(Event::Replication),
        ];
        let events =
            prop_oneof![prop::collection::vec(event.clone(), 1), prop::collection::vec(event, 2..12)];
        let cluster = (prop::collection::btree_map(id, in_zones(zones), sizes), replication).prop_map(
            |(nodes, replication)| {
                let replication = nodes.len().min(replication.into()) as u8;
                (nodes, replication)
            },
        );
        (cluster, [events.clone(), events])
    })
}

/// The worst that was seen.
#[derive(Default, Debug)]
struct Worst {
    changes: usize,
    nodes: usize,
    /// Copies, divided by the least possible.
    ratio: f64,
    first: Imbalance,
    changed: Imbalance,
}

/// Carries a change out, and asks all of it.
fn check_change(old: &Layout, cluster: &Cluster, worst: &mut Worst) -> Result<Layout, TestCaseError> {
    let (nodes, replication) = (&cluster.0, cluster.1);
    let new = change(old, nodes, replication)?;
    check_shape(&new, nodes, replication)?;
    worst.changed = worst.changed.or_worse(check_balance(&new)?);
    let (copied, least) = (copies(old, &new), least_copies(old, nodes, replication));
    prop_assert!(copied * 10 <= least * 11, "{copied} replicas are copied where {least} would do");
    worst.changes += 1;
    worst.nodes = worst.nodes.max(nodes.len());
    worst.ratio = worst.ratio.max(copied as f64 / least.max(1) as f64);
    Ok(new)
}

/// Two changes in a row, since the second meets a layout that no first one is like. `--nocapture` shows the worst.
#[test]
fn any_change_ends_balanced_and_copies_near_the_least_possible() {
    let config = ProptestConfig { source_file: Some(file!()), ..ProptestConfig::with_cases(48) };
    let worst = RefCell::new(Worst::default());
    let outcome =
        TestRunner::new(contextualize_config(config)).run(&any_history(), |(mut cluster, changes)| {
            let worst = &mut *worst.borrow_mut();
            let mut layout = first_layout(&cluster.0, cluster.1).unwrap();
            check_shape(&layout, &cluster.0, cluster.1)?;
            worst.first = worst.first.or_worse(check_balance(&layout)?);
            for events in &changes {
                cluster = after(&cluster, events);
                layout = check_change(&layout, &cluster, worst)?;
            }
            Ok(())
        });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
    println!("{:.3?}", worst.borrow());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// What is on its way and goes on counts as if nothing of it were copied yet.
    #[test]
    fn a_change_amid_another_copies_near_the_least_possible(
        (cluster, [one, other]) in any_history(), eighths in 0..8_u16,
    ) {
        let first = first_layout(&cluster.0, cluster.1).unwrap();
        let cluster = after(&cluster, &one);
        let moving = next_layout(&first, &cluster.0, cluster.1, |_| true).unwrap();
        let amid = moving.arrived(|partition| partition.number() % 8 < eighths);
        let cluster = after(&cluster, &other);
        // A plan that is still right is carried out to its end, whatever its rest costs.
        if next_layout(&amid, &cluster.0, cluster.1, |_| true).unwrap().partitions != amid.partitions {
            check_change(&amid, &cluster, &mut Worst::default())?;
        }
    }
}

fn check_from_first(from: &Cluster, to: &Cluster) {
    check_change(&first_layout(&from.0, from.1).unwrap(), to, &mut Worst::default()).unwrap();
}

/// So many equal nodes, dealt out to so many zones.
fn equal(count: usize, zones: usize) -> Nodes {
    nodes((0..count).map(|node| (node % zones, 1_000)))
}

/// What operators do: a node more, two nodes more, a node less, another replication factor.
#[test]
fn usual_changes_copy_near_the_least_possible() {
    for (from, to, zones) in
        [(3, 4, 1), (4, 6, 1), (6, 3, 1), (10, 9, 1), (100, 101, 1), (6, 9, 3), (9, 8, 3)]
    {
        check_from_first(&(equal(from, zones), 3), &(equal(to, zones), 3));
    }
    check_from_first(&(equal(7, 1), 3), &(equal(7, 1), 5));
    check_from_first(&(equal(7, 1), 5), &(equal(7, 1), 3));
    check_from_first(&(equal(1, 1), 1), &(equal(2, 1), 1));
}

#[test]
fn a_thousand_nodes_and_one_more() {
    check_from_first(&(equal(1_000, 10), 3), &(equal(1_001, 10), 3));
}

// Drawing alone, without `reroute`, copies too much in each of the following.

/// 69 copies where none is needed.
#[test]
fn fewer_replicas_are_reached_by_dropping_alone() {
    check_from_first(&(equal(50, 5), 3), &(equal(50, 5), 1));
    check_from_first(&(equal(6, 3), 3), &(equal(6, 3), 2));
}

/// 50 copies for 39.
#[test]
fn a_node_that_changes_its_zone_keeps_what_it_may() {
    let mut then = equal(50, 2);
    then.get_mut(&NodeId(1)).unwrap().zone = 1.to_string();
    check_from_first(&(equal(50, 2), 3), &(then, 3));
}

/// 349 copies for 256.
#[test]
fn a_node_that_grows_is_the_only_one_to_be_given_something() {
    let mut then = equal(4, 2);
    then.get_mut(&NodeId(1)).unwrap().capacity *= 2;
    check_from_first(&(equal(4, 2), 3), &(then, 3));
}

/// 445 copies for 384.
#[test]
fn what_a_node_leaves_behind_goes_straight_to_where_it_is_lacking() {
    check_from_first(&(equal(8, 5), 3), &(equal(7, 5), 3));
}

/// 2 copies for 1.
#[test]
fn shares_are_not_rounded_anew_for_one_node_more() {
    let unequal = |count: u64| nodes((0..count).map(|node| (node % 10, 500 + node * 7_919 % 1_500)));
    check_from_first(&(unequal(999), 3), &(unequal(1_000), 3));
}
