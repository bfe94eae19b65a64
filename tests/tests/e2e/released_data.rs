//! Data folders that a released version wrote open with every object. `format-5.tar.xz` was written by `29ac221` and
//! ended with `kill -9`; its `objects.json` has null for deleted objects.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use holdfast_tests::cluster::READY_MAX;
use holdfast_tests::node::{Node, NodeOptions, Registry};
use holdfast_tests::place;
use serde_json::{Value, json};

use crate::scene::{ask, play, run, until};

#[test]
fn format_5_opens_with_every_object_and_is_migrated() {
    let folder = tempfile::tempdir_in(place::scratch().unwrap()).unwrap();
    let (folder, binary) = (folder.path(), place::node_binary().unwrap());
    run(Command::new("tar")
        .arg("xf")
        .arg(place::repository().join("tests/released/format-5.tar.xz"))
        .current_dir(folder));
    let objects: BTreeMap<String, Value> =
        serde_json::from_slice(&fs::read(folder.join("objects.json")).unwrap()).unwrap();
    assert!(objects.len() > 300 && objects.values().any(Value::is_null));
    let start = |at: usize| {
        let own =
            NodeOptions::new(&binary, folder, &format!("n{at}"), Registry::Embedded(folder.join("registry")));
        let (cluster, zone, extra) = ("bar".to_owned(), format!("z{at}"), vec!["--capacity=4G".to_owned()]);
        let mut node =
            Node::start(NodeOptions { cluster, zone, replication: 3, bootstrap_nodes: 3, extra, ..own })
                .unwrap();
        node.wait_ready(READY_MAX).unwrap();
        node
    };
    let put_with_headers = |node: &Node| ask(node, "PUT", "/o/new/k", &[("cache-control", "no-store")], b"x");
    let has_level = |node: &Node, level| {
        fs::read_to_string(node.options().data.join("identity")).unwrap().contains(level)
    };

    // The third node was last seen running the released version.
    let mut nodes = vec![start(0), start(1)];
    let refused = put_with_headers(&nodes[0]);
    assert!(refused.status == 503 && refused.text().contains("feature level 2"), "{refused:?}");
    assert!(nodes.iter().all(|node| has_level(node, "level: 1")));
    play(until("a put with the default header passes", READY_MAX, async || {
        ask(&nodes[0], "PUT", "/o/new/k", &[("cache-control", "no-cache")], b"x").status == 200
    }));
    nodes.push(start(2));
    play(until("all folders record level 2", READY_MAX, async || {
        nodes.iter().all(|node| has_level(node, "level: 2"))
    }));
    run(Command::new(&binary).args(["cluster", "wait", "--nodes", "3", "--endpoint", &nodes[0].url()]));
    assert_eq!(put_with_headers(&nodes[0]).status, 200);

    play(until("the bodies have left the index", READY_MAX, async || {
        nodes.iter().all(|node| fs::metadata(node.options().data.join("heads.redb")).unwrap().len() < 3 << 20)
    }));
    for ((path, expected), node) in objects.iter().zip(nodes.iter().cycle()) {
        let got = ask(node, "GET", path, &[], &[]);
        if expected.is_null() {
            assert_eq!(got.status, 404, "{path}");
            continue;
        }
        fs::write(folder.join("body"), &got.body).unwrap();
        let sum = run(Command::new("sha256sum").arg(folder.join("body")));
        assert_eq!(
            json!({ "size": got.body.len(), "sha256": sum[..64], "etag": got.header("etag") }),
            *expected,
            "{path}"
        );
    }
}
