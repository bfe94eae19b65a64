//! A node that dies or hangs costs no failed operation (bar: longest gap 300 ms and 500 ms).
//!
//! Workers go on through clients that know all three nodes, while one node after the other is killed, or frozen
//! with its connections open.

use holdfast_tests::cluster::{Cluster, RegistryKind};

use crate::load::Load;
use crate::scale;
use crate::scene::{client_of, play, three_nodes};

const WORKERS: usize = 16;

/// Enough operations for each worker to use each of its keys, and so each node.
async fn every_key(load: &Load) {
    load.advance(scale::choose(64, 4_000)).await;
}

#[test]
fn a_killed_node_fails_nothing() {
    let mut cluster = three_nodes(RegistryKind::Etcd);
    play(async {
        for victim in 0..scale::choose(1, cluster.nodes.len()) {
            let client = client_of(&cluster);
            let load = Load::start(&client, WORKERS, &format!("kill-{victim}"));
            every_key(&load).await;
            cluster.nodes[victim].kill().unwrap();
            tokio::join!(every_key(&load), tokio::time::sleep(scale::seconds(0, 20)));
            cluster.nodes[victim].restart().unwrap();
            ready(&mut cluster);
            every_key(&load).await;
            let seen = load.finish().await;
            seen.print(&format!("node {} killed and restarted", victim + 1));
            seen.assert_flawless();
            seen.assert_kept(&client).await;
        }
    });
}

#[test]
fn a_frozen_node_fails_nothing() {
    let cluster = three_nodes(RegistryKind::Etcd);
    play(async {
        for victim in 0..scale::choose(1, cluster.nodes.len()) {
            let client = client_of(&cluster);
            let load = Load::start(&client, WORKERS, &format!("freeze-{victim}"));
            every_key(&load).await;
            cluster.nodes[victim].freeze().unwrap();
            tokio::join!(every_key(&load), tokio::time::sleep(scale::seconds(0, 20)));
            cluster.nodes[victim].thaw().unwrap();
            every_key(&load).await;
            let seen = load.finish().await;
            seen.print(&format!("node {} frozen and thawed", victim + 1));
            seen.assert_flawless();
            seen.assert_kept(&client).await;
        }
    });
}

/// Waiting blocks its thread: the runtime must know.
fn ready(cluster: &mut Cluster) {
    tokio::task::block_in_place(|| cluster.wait_ready()).unwrap_or_else(|error| panic!("{error}"));
}
