//! Operators who change the layout at the same moment: one of them wins, the other is told, and nothing else is lost
//! either.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join;
use holdfast::{Code, Condition, LayoutChange};
use sim::client::SimClient;
use sim::trace::Trace;
use sim::{Random, World, WorldOptions, isolate};
use tokio::time::sleep;

/// Worlds of one `cargo test`; a thousand rounds: `HOLDFAST_SIM_SEEDS=0..40`.
const SEEDS: u64 = 1;
const ROUNDS: usize = 25;

#[test]
fn one_of_two_operators_wins() {
    let test = concat!(module_path!(), "::one_of_two_operators_wins");
    isolate::sweep(test, 0..SEEDS, 0, seed);
}

fn seed(seed: u64, trace: Trace) {
    let options = WorldOptions { nodes: 5, clients: 3, ..WorldOptions::default() };
    let mut world = World::new(seed, &options, trace);
    world.wait_whole();
    world.spawn("c2", writes);
    let random = Random::new(seed, "operators");
    let won = world.call("c0", move |client| rounds(client, random));
    // Moves that end in between make both of them lose now and then.
    assert!(won >= ROUNDS / 2, "only {won} of {ROUNDS} changes were made");
    let versions: Vec<u64> = world.layouts_since(0).iter().map(|layout| layout.version).collect();
    assert_eq!(BTreeSet::from_iter(&versions).len(), versions.len(), "two layouts under one version");
    world.finish();
}

async fn rounds(client: SimClient, mut random: Random) -> usize {
    let mut won = 0;
    for round in 0..ROUNDS {
        let status = client.raw().cluster_status().await.unwrap();
        let layout_version = Some(status.layout_version);
        let drained = status.nodes.iter().filter(|node| node.leaving == "drained").map(|node| node.node_id);
        let other = status.nodes[random.index(status.nodes.len())].node_id;
        // One wants another node to leave, the other all nodes back and another number of copies.
        let drain = LayoutChange { drain: vec![other], layout_version, ..LayoutChange::default() };
        let copies = Some(if round % 2 == 0 { 1 } else { 3 });
        let undrain = LayoutChange {
            undrain: drained.collect(),
            replication: copies,
            layout_version,
            ..LayoutChange::default()
        };
        let (one, two) = (client.only("n0"), client.only("n1"));
        let ended = join(one.change_layout(&drain), two.change_layout(&undrain)).await;
        let changes = [ended.0, ended.1].into_iter().filter(|ended| match ended {
            // What is so already needs no other layout.
            Ok(plan) => plan.layout_version > status.layout_version,
            Err(error) => {
                // It came too late, or wants what cannot be: nothing has changed.
                assert_eq!(*error.code(), Code::Invalid, "{error}");
                false
            }
        });
        match changes.count() {
            changes @ (0 | 1) => won += changes,
            _ => panic!("both have won"),
        }
        sleep(Duration::from_millis(random.below(400))).await;
    }
    won
}

async fn writes(client: SimClient) {
    for number in (0..50).cycle() {
        client.put(&format!("key-{number}"), Condition::Always, 200).await.expect("moves cost nothing");
        sleep(Duration::from_millis(20)).await;
    }
}
