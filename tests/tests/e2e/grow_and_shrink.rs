//! A cluster grows from three to six nodes, keeps more copies for a while, loses a disk and shrinks again, while 16
//! workers write and read. The node that plans and the leader of three etcds are killed as partitions move. Nothing
//! fails, and nothing that was acknowledged is lost.

use std::time::Duration;

use holdfast::{Client, ClusterStatus, GetOptions, LayoutChange, NodeId, PutOptions};
use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::node::Node;

use crate::load::Load;
use crate::scale;
use crate::scene::{BUCKET, STOP_MAX, client_of, play, until};

const WORKERS: usize = 16;
const OBJECT_BYTES: usize = 50_000;
/// How long the load runs while nothing moves, to compare with.
const CALM: Duration = Duration::from_secs(5);
/// New nodes need not wait long here.
const FLAGS: [&str; 2] = ["--join-delay-s", "1"];
/// For a move of all partitions, on a busy machine.
const MOVED_WITHIN: Duration = Duration::from_secs(180);

/// The short form of the next test. The node that leaves is a founder, so the new one ends with every object.
#[test]
fn grows_and_shrinks_by_one_node_under_load() {
    let mut cluster = Cluster::start(3, RegistryKind::Embedded, &FLAGS).unwrap();
    play(async {
        let client = client_of(&cluster);
        put_still(&client).await;
        let load = Load::start(&client, 2, "grow");
        cluster.add().unwrap();
        settled(&client, "three nodes become four", 4).await;

        let drain = ids(&client.cluster_status().await.unwrap(), &cluster.nodes[..1]);
        let plan = client.change_layout(&LayoutChange { drain, ..LayoutChange::default() }).await.unwrap();
        is_known(&client, plan.layout_version).await;
        settled(&client, "four nodes become three", 3).await;
        cluster.nodes[0].kill().unwrap();
        let seen = load.finish().await;
        seen.assert_flawless();
        // Every quorum now includes the new node.
        cluster.nodes[1].kill().unwrap();
        seen.assert_kept(&client).await;
        assert_still_there(&client).await;
    });
}

#[test]
fn grows_loses_a_disk_and_shrinks_under_load() {
    let mut cluster = Cluster::start(3, RegistryKind::ThreeEtcds, &FLAGS).unwrap();
    play(async {
        let client = client_of(&cluster);
        // Something to be copied.
        put_still(&client).await;
        let load = Load::start(&client, WORKERS, "grow");
        let calm = async |nodes| {
            load.p99();
            tokio::time::sleep(CALM).await;
            println!("{nodes} nodes, nothing moves: 99 of 100 operations within {:.1?}", load.p99());
        };
        calm(3).await;
        let settled = async |client: &Client, what: &str, nodes| {
            settled(client, what, nodes).await;
            println!("  99 of 100 operations within {:.1?}", load.p99());
        };
        cluster.add().unwrap();
        settled(&client, "three nodes become four", 4).await;

        cluster.add().unwrap();
        cluster.add().unwrap();
        until("partitions move", MOVED_WITHIN, async || is_moving(&client).await).await;
        // The member with the least id plans.
        let status = client.cluster_status().await.unwrap();
        let planner = status.nodes.iter().filter(|node| node.member).min_by_key(|node| node.node_id).unwrap();
        let planner = cluster.nodes.iter_mut().find(|node| node.url() == planner.client_url).unwrap();
        planner.kill().unwrap();
        planner.restart().unwrap();
        let etcd = cluster.etcd.as_mut().unwrap();
        tokio::task::block_in_place(|| etcd.kill_leader()).unwrap();
        settled(&client, "four nodes become six, the planner is killed meanwhile, and an etcd", 6).await;
        tokio::task::block_in_place(|| etcd.start()).unwrap();
        calm(6).await;

        for copies in [5, 3] {
            let change = LayoutChange { replication: Some(copies), ..LayoutChange::default() };
            let version = client.change_layout(&change).await.unwrap().layout_version;
            is_known(&client, version).await;
            settled(&client, &format!("{copies} copies of everything"), 6).await;
        }

        // Another node lives there from now on.
        cluster.nodes[1].kill().unwrap();
        std::fs::remove_dir_all(&cluster.nodes[1].options().data).unwrap();
        cluster.nodes[1].restart().unwrap();
        settled(&client, "a disk is replaced by an empty one", 6).await;

        let leaving = ids(&client.cluster_status().await.unwrap(), &cluster.nodes[3..]);
        let drain = LayoutChange { drain: leaving.clone(), ..LayoutChange::default() };
        let plan = client.change_layout(&drain).await.unwrap();
        assert!(plan.nodes.iter().all(|node| !leaving.contains(&node.node_id) || node.will_hold == 0));
        is_known(&client, plan.layout_version).await;
        settled(&client, "six nodes become three", 3).await;
        for mut node in cluster.nodes.drain(3..) {
            tokio::task::block_in_place(|| node.stop(STOP_MAX)).unwrap();
        }
        let seen = load.finish().await;
        seen.print("from three nodes to six and back");
        seen.assert_flawless();
        seen.assert_kept(&client).await;
        assert_still_there(&client).await;
    });
}

/// A node is gone for good while partitions move to another, and nobody is told.
#[test]
fn a_node_that_never_comes_back_is_done_without() {
    let flags = [&FLAGS[..], &["--out-after-s", "10", "--lease-ttl-s", "2", "--copy-rate", "16M"]].concat();
    let mut cluster = Cluster::start(3, RegistryKind::ThreeEtcds, &flags).unwrap();
    play(async {
        let client = client_of(&cluster);
        put_still(&client).await;
        let load = Load::start(&client, WORKERS, "gone");
        cluster.add().unwrap();
        until("partitions move", MOVED_WITHIN, async || is_moving(&client).await).await;
        cluster.nodes[1].kill().unwrap();
        settled(&client, "the other three hold everything", 3).await;
        let seen = load.finish().await;
        seen.assert_flawless();
        seen.assert_kept(&client).await;
        assert_still_there(&client).await;
        let all = u64::from(objects()) + seen.puts.len() as u64;
        let has_each_all = async || {
            let nodes = client.cluster_status().await.unwrap().nodes;
            nodes.iter().filter_map(|node| Some(node.report?.records)).eq([all; 3])
        };
        until("each of them counts every object", MOVED_WITHIN, has_each_all).await;
        let nodes = client.cluster_status().await.unwrap().nodes;
        let dead = nodes.iter().find(|node| node.replica_of == 0).expect("the status keeps a dead node");
        client
            .change_layout(&LayoutChange { drain: vec![dead.node_id], ..Default::default() })
            .await
            .unwrap();
        let are_three = async || client.cluster_status().await.is_ok_and(|status| status.nodes.len() == 3);
        until("a drain takes it out of the status", MOVED_WITHIN, are_three).await;
    });
}

fn objects() -> u32 {
    scale::choose(100, 2_000)
}

fn still_body(number: u32) -> Vec<u8> {
    number.to_le_bytes().repeat(OBJECT_BYTES / size_of::<u32>())
}

async fn put_still(client: &Client) {
    for number in 0..objects() {
        client
            .put(BUCKET, &format!("still/{number}"), still_body(number), PutOptions::default())
            .await
            .unwrap();
    }
}

async fn assert_still_there(client: &Client) {
    for number in 0..objects() {
        let found = client.get(BUCKET, &format!("still/{number}"), GetOptions::default()).await.unwrap();
        assert!(found.body == still_body(number), "still/{number} is another");
    }
}

async fn is_moving(client: &Client) -> bool {
    client.cluster_status().await.is_ok_and(|status| status.partitions.moving > 0)
}

/// Waits until the node that answers knows that layout: it tells of the one before until then.
async fn is_known(client: &Client, version: u64) {
    let is_so = async || client.cluster_status().await.is_ok_and(|status| status.layout_version >= version);
    until("the layout is known", MOVED_WITHIN, is_so).await;
}

/// Waits until so many nodes hold everything, all in equal parts, and nothing moves any more.
async fn settled(client: &Client, what: &str, nodes: usize) {
    let is_so = async || {
        let Ok(status) = client.cluster_status().await else { return false };
        let held: Vec<u32> =
            status.nodes.iter().map(|node| node.replica_of).filter(|held| *held > 0).collect();
        let counts = status.partitions;
        let is_even = held.iter().max().unwrap_or(&0) - held.iter().min().unwrap_or(&0) <= 1;
        held.len() == nodes && is_even && counts.moving == 0 && counts.whole == counts.total
    };
    let took = until(what, MOVED_WITHIN, is_so).await;
    println!("{what}: {} ms", took.as_millis());
}

fn ids(status: &ClusterStatus, nodes: &[Node]) -> Vec<NodeId> {
    let is_one = |url: &str| nodes.iter().any(|node| node.url() == url);
    status.nodes.iter().filter(|node| is_one(&node.client_url)).map(|node| node.node_id).collect()
}
