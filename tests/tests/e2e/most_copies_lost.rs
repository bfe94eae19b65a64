//! Two of three disks are gone at once. Nobody can tell any more what was written last, until an operator says that the
//! two will not be back: then the copies that are left count.

use std::fs;
use std::process::{Command, Output};
use std::time::Duration;

use holdfast::Client;
use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http::request;

use crate::scene::{play, until};

const OBJECTS: usize = 200;
/// This one and the next are of several chunks.
const LARGE: usize = 100;
const LARGE_BYTES: usize = (2 << 20) + 77;
const PATIENCE: Duration = Duration::from_secs(60);

fn body(number: usize) -> Vec<u8> {
    match (LARGE..LARGE + 2).contains(&number) {
        true => (0..LARGE_BYTES).map(|at| (at * number / 7) as u8).collect(),
        false => format!("{number} ").repeat(number).into_bytes(),
    }
}

#[test]
fn the_copies_that_are_left_count_once_an_operator_says_so() {
    let flags = ["--lease-ttl-s", "2", "--join-delay-s", "1"];
    let mut cluster = Cluster::start(3, RegistryKind::Embedded, &flags).unwrap();
    let url = |node: &str, number: usize| format!("{node}/o/lost/{number:05}");
    let first = cluster.nodes[0].url();
    let put = |number: usize| request("PUT", &url(&first, number), &[], &body(number), PATIENCE).unwrap();
    for number in 0..OBJECTS {
        assert_eq!(put(number).status, 200);
    }
    let binary = cluster.nodes[0].options().binary.clone();
    let ask = |arguments: &[&str]| -> Output {
        let mut command = Command::new(&binary);
        command.arg("cluster").args(arguments).env("HOLDFAST_ENDPOINT", &first).output().unwrap()
    };
    let is_whole = || ask(&["wait", "--nodes", "3", "--timeout", "60s"]);
    assert!(is_whole().status.success());

    let client = Client::connect([&first]).unwrap();
    let ids: Vec<String> = play(async {
        let status = client.cluster_status().await.unwrap();
        let others = status.nodes.iter().filter(|node| node.client_url != first);
        others.map(|node| node.node_id.to_string()).collect()
    });
    let lost = |more: &[&str]| ask(&[&["lost", &ids[0], &ids[1][..12]], more].concat());
    let refused = lost(&["--accept-loss"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("is not lost"), "{refused:?}");
    for node in &mut cluster.nodes[1..] {
        node.kill().unwrap();
        fs::remove_dir_all(&node.options().data).unwrap();
        node.restart().unwrap();
    }
    play(async {
        let is_down = async || {
            let status = client.cluster_status().await;
            status.is_ok_and(|status| {
                let is_down = |id: &String| {
                    let mut nodes = status.nodes.iter().filter(|node| node.node_id.to_string() == *id);
                    nodes.all(|node| !node.registered && !node.reachable)
                };
                status.partitions.unavailable == status.partitions.total && ids.iter().all(is_down)
            })
        };
        until("what has lost two of three copies is unavailable", PATIENCE, is_down).await;
        // Who answers now may have heard of them a moment ago.
        let is_told = async || {
            let text = String::from_utf8(lost(&[]).stdout).unwrap();
            text.contains("1024 partitions have lost their quorum") && text.contains("--accept-loss")
        };
        until("the loss is told", PATIENCE, is_told).await;
        // So may the next.
        let is_accepted = async || lost(&["--accept-loss"]).status.success();
        until("the loss is accepted", PATIENCE, is_accepted).await;
    });

    let waited = is_whole();
    assert!(waited.status.success(), "{waited:?}\n{}", cluster.nodes[0].output());
    for number in 0..OBJECTS {
        let answer =
            request("GET", &url(&cluster.nodes[number % 3].url(), number), &[], &[], PATIENCE).unwrap();
        assert!(answer.status == 200 && answer.body == body(number), "{number}: {}", answer.status);
    }
    assert_eq!(put(0).status, 200);
}
