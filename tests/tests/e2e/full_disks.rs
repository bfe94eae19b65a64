//! Disks that are nearly full: objects are refused at once and for certain, and can be deleted.

use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http::{Answer, request};

use crate::scene::restart_with;

/// No deadline passed: a node said so.
const AT_ONCE: Duration = Duration::from_secs(8);

#[test]
fn a_full_cluster_refuses_new_objects_and_takes_deletes() {
    let mut cluster = Cluster::start(3, RegistryKind::Embedded, &[]).unwrap();
    let ask = |cluster: &Cluster, method: &str, key: &str, body: &[u8]| -> Answer {
        let url = format!("{}/o/full/{key}", cluster.nodes[0].url());
        request(method, &url, &[], body, Duration::from_secs(10)).unwrap()
    };
    let is_ok = |answer: Answer| assert!((200..300).contains(&answer.status), "{}", answer.text());
    is_ok(ask(&cluster, "PUT", "old", b"old"));

    // The disk of a test is not filled up: nodes are told to keep more of it free than there is.
    restart_with(&mut cluster, &["--reserve", "8000Ti"]);
    let began = Instant::now();
    let refused = ask(&cluster, "PUT", "new", b"new");
    assert_eq!(refused.status, 507, "{}", refused.text());
    assert!(refused.text().contains("disk-full"), "{}", refused.text());
    assert!(began.elapsed() < AT_ONCE, "it took {:?}", began.elapsed());
    assert_eq!(ask(&cluster, "GET", "old", b"").text(), "old");
    is_ok(ask(&cluster, "DELETE", "old", b""));
    let status = || {
        let mut command = Command::new(&cluster.nodes[0].options().binary);
        command.args(["cluster", "status", "--endpoint", &cluster.nodes[0].url()]);
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    };
    // It may not have heard of the last one's registration yet.
    let limit = Instant::now() + AT_ONCE;
    while status().matches("disk full").count() < 3 {
        assert!(Instant::now() < limit, "{}", status());
        sleep(Duration::from_millis(50));
    }

    restart_with(&mut cluster, &[]);
    is_ok(ask(&cluster, "PUT", "new", b"new"));
}
