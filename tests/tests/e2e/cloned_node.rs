//! Copies of a data folder: one process at a time holds a node id, and it has the latest folder.

use std::fs;
use std::process::Command;

use holdfast_tests::cluster::{Cluster, READY_MAX, RegistryKind};
use holdfast_tests::node::{Node, NodeOptions};
use holdfast_tests::ports;

use crate::large_by_command_line::done;
use crate::scene::{STOP_MAX, ask, play, run, three_nodes, until};

/// The first node on a copy of its folder, at other addresses.
fn copy(cluster: &Cluster) -> NodeOptions {
    let (original, data) = (cluster.nodes[0].options().clone(), cluster.folder().join("copy"));
    run(Command::new("cp").arg("-a").arg(&original.data).arg(&data));
    NodeOptions {
        log: data.with_extension("log"),
        data,
        client_port: ports::free(),
        peer_port: ports::free(),
        ..original
    }
}

#[test]
fn of_two_that_start_at_once_one_serves_and_the_other_names_it() {
    let mut cluster = three_nodes(RegistryKind::Etcd);
    cluster.nodes[0].stop(STOP_MAX).unwrap();
    let mut both =
        [copy(&cluster), cluster.nodes[0].options().clone()].map(|options| Node::start(options).unwrap());
    play(until("one is refused", READY_MAX, || {
        std::future::ready(
            both.iter_mut().filter_map(Node::take_ended).any(|status| status.code() == Some(1)),
        )
    }));
    both.sort_by_key(Node::has_process);
    let [loser, winner] = both;
    assert!(loser.output().contains(&format!("held by the node at {}", winner.url())), "{}", loser.output());
    cluster.nodes[0] = winner;
    cluster.wait_ready().unwrap();
    done(&cluster, &["cluster", "wait", "--nodes", "3"]);

    // Without the registry, after kill -9: the peers refuse the one, and accept the other.
    cluster.etcd.as_mut().unwrap().kill().unwrap();
    cluster.nodes[0].kill().unwrap();
    assert_eq!(loser.options().refused(READY_MAX).unwrap().0.code(), Some(1));
    cluster.nodes[0].restart().unwrap();
    cluster.wait_ready().unwrap();
    assert_eq!(ask(&cluster.nodes[0], "PUT", "/o/b/k", &[], b"x").status, 200);
}

#[test]
fn an_older_copy_is_refused_until_an_operator_accepts_it() {
    let mut cluster = three_nodes(RegistryKind::Embedded);
    cluster.nodes[0].kill().unwrap();
    let backup = copy(&cluster);
    let moved = NodeOptions {
        client_port: ports::free(),
        peer_port: ports::free(),
        ..cluster.nodes[0].options().clone()
    };
    cluster.nodes[0] = Node::start(moved).unwrap();
    cluster.wait_ready().unwrap();
    done(&cluster, &["cluster", "wait", "--nodes", "3"]);
    cluster.nodes[0].kill().unwrap();
    // A supervisor restarts it more often than incarnations are remembered.
    for _ in 0..holdfast_core::incarnation::TOKENS_MAX + 2 {
        let (status, output) = backup.refused(READY_MAX).unwrap();
        assert!(status.code() == Some(1) && output.contains("empty --data-dir"), "{output}");
    }
    let marker = backup.data.join("accept-stale");
    fs::write(&marker, "").unwrap();
    cluster.nodes[0] = Node::start(backup).unwrap();
    cluster.wait_ready().unwrap();
    done(&cluster, &["cluster", "wait", "--nodes", "3"]);
    assert!(!marker.exists());
}
