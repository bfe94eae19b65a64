//! Whom a client asks, and when it asks for the topology again.

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use super::fixtures::{router, spec, topology};
use super::router::Tried;
use super::*;
use crate::ids::{NodeId, Partition};
use crate::placement::PartitionLayout;
use crate::register::Quorum;
use crate::term::ConfigVersion;

#[test]
fn a_dead_node_does_not_keep_a_client_that_calls_rarely_from_the_topology() {
    for dead in [&[Slot(2)][..], &[Slot(1), Slot(2)]] {
        let mut router = router();
        dead.iter().for_each(|slot| router.suspect(*slot, 0));
        let mut asked = Vec::new();
        for call in 1..=20 {
            let now = call * 10_000;
            let slot = router.refresh_due(now, call).expect("the topology is old, and nodes are suspected");
            asked.push(slot);
            if dead.contains(&slot) {
                router.on_refresh_failed(slot, now + 1_000);
            } else {
                router.on_topology(slot, &topology(), now + 1).unwrap();
            }
        }
        let probes = asked.iter().filter(|slot| dead.contains(slot)).count();
        // Each of them, and then one that answers.
        let most = (20 * dead.len()).div_ceil(dead.len() + 1);
        assert!((2..=most).contains(&probes), "{asked:?}");
    }
}

#[test]
fn who_has_answered_is_asked_before_addresses_that_never_did() {
    let mut router = router();
    router.on_heard(Slot(2), 1);
    (0..3).for_each(|slot| router.suspect(Slot(slot), 2));
    let chosen = router.choose(Kind::Mutation, Partition::new(0).ok(), 0, |_| Tried::NOT);
    assert_eq!(chosen, Some((Slot(2), 0)));
}

#[test]
fn listings_are_spread_over_the_nodes_and_not_over_their_names() {
    // The user's three names for the nodes are not those by which the nodes know each other.
    let mut router = Router::new(["http://a", "http://b", "http://c"], Policy::NEAR).unwrap();
    let node = |n: u128| TopologyNode {
        id: NodeId(n + 1),
        url: format!("http://10.0.0.{n}"),
        zone: String::new(),
        live: true,
        life: 1,
    };
    let placement = vec![0; 1024 * 2];
    let nodes = (0..3).map(node).collect();
    let topology = Topology::from_parts("c".into(), 1, 1024, 1, nodes, &placement).unwrap();
    let asked = router.refresh_due(0, 0).unwrap();
    router.on_topology(asked, &topology, 0).unwrap();
    while let Some(probed) = router.refresh_due(0, 0) {
        router.on_topology(probed, &topology, 0).unwrap();
    }
    let mut asked = [0; 6];
    for random in 0..60 {
        let mut effects = Vec::new();
        let listing = Spec { partition: None, ..spec(Kind::Read) };
        Operation::begin(listing, &mut router, 1, random, &mut effects);
        let Effect::Send { slot, .. } = effects[0] else { panic!("{effects:?}") };
        asked[slot.index()] += 1;
    }
    assert_eq!(asked, [0, 0, 0, 20, 20, 20]);
}

#[test]
fn who_refuses_is_asked_before_who_is_silent() {
    let mut router = router();
    let last = Slot(2);
    router.suspect(Slot(0), 0);
    router.suspect(Slot(1), 0);
    for _ in 0..2 {
        router.on_refused(last, 0);
    }
    assert!(router.suspected(last));
    let partition = Partition::new(0).unwrap();
    let chosen =
        |router: &Router| router.choose(Kind::Mutation, Some(partition), 0, |_| Tried::NOT).unwrap().0;
    assert_eq!(chosen(&router), last);
    router.suspect(last, 0);
    assert_ne!(chosen(&router), last, "it is silent now, too");
}

#[test]
fn every_client_asks_for_a_chunk_where_the_nodes_keep_it_in_memory() {
    let first = |router: &mut Router, chunk, random| {
        let mut effects = Vec::new();
        Operation::begin(Spec { chunk: Some(chunk), ..spec(Kind::Read) }, router, 1, random, &mut effects);
        let Effect::Send { slot, .. } = effects[0] else { panic!("{effects:?}") };
        slot
    };
    let replicas: Vec<NodeId> = (0..3).filter_map(|slot| router().node(Slot(slot))).collect();
    let quorum = Quorum::new(&PartitionLayout::new(ConfigVersion(1), replicas));
    assert_ne!(quorum.home_of(0), quorum.home_of(1));
    for (chunk, random) in (0..7).flat_map(|chunk| (0..4).map(move |random| (chunk, random))) {
        let mut router = router();
        let home = first(&mut router, chunk, random);
        assert_eq!(router.node(home), quorum.home_of(chunk));
        router.suspect(home, 0);
        assert_ne!(first(&mut router, chunk, random), home, "health comes first");
    }
}
