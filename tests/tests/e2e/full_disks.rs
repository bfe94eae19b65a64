//! Disks that are nearly full: objects are refused with `disk-full`, not a timeout, and can be deleted.

use std::process::Command;

use holdfast_tests::cluster::{Cluster, READY_MAX, RegistryKind};
use holdfast_tests::http::{Answer, request};

use crate::scene::{play, restart_with, until};

#[test]
fn a_full_cluster_refuses_new_objects_and_takes_deletes() {
    let mut cluster = Cluster::start(3, RegistryKind::Embedded, &[]).unwrap();
    let ask = |cluster: &Cluster, method: &str, key: &str, body: &[u8]| -> Answer {
        let url = format!("{}/o/full/{key}", cluster.nodes[0].url());
        request(method, &url, &[], body, READY_MAX).unwrap()
    };
    let is_ok = |answer: Answer| assert!((200..300).contains(&answer.status), "{}", answer.text());
    is_ok(ask(&cluster, "PUT", "old", b"old"));

    // The disk of a test is not filled up: nodes are told to keep more of it free than there is.
    restart_with(&mut cluster, &["--reserve", "8000Ti"]);
    // A real disk shows as full long before it refuses a write. These do both at once, so any leader must have heard of it first.
    for node in &cluster.nodes {
        let status = || {
            let mut command = Command::new(&node.options().binary);
            command.args(["cluster", "status", "--endpoint", &node.url()]);
            String::from_utf8(command.output().unwrap().stdout).unwrap()
        };
        play(until("all three show as full", READY_MAX, async || status().matches("disk full").count() >= 3));
    }
    let refused = ask(&cluster, "PUT", "new", b"new");
    assert_eq!(refused.status, 507, "{}", refused.text());
    assert!(refused.text().contains("disk-full"), "{}", refused.text());
    assert_eq!(ask(&cluster, "GET", "old", b"").text(), "old");
    is_ok(ask(&cluster, "DELETE", "old", b""));

    restart_with(&mut cluster, &[]);
    is_ok(ask(&cluster, "PUT", "new", b"new"));
}
