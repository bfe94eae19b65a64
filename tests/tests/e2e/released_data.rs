//! Data folders that a released version wrote open with every object. `format-5.tar.xz` was written by `29ac221`, and
//! `format-7.tar.xz` by `e7ac530`, secured with secrets made for it. Both ended with `kill -9`. Their `objects.json` has null
//! for deleted objects.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use holdfast_tests::cluster::READY_MAX;
use holdfast_tests::node::{Node, NodeOptions, Registry};
use holdfast_tests::place;
use serde_json::{Value, json};

use crate::scene::{ask, play, run, until};

/// An unpacked archive.
struct Sample {
    folder: tempfile::TempDir,
    objects: BTreeMap<String, Value>,
    flags: Vec<String>,
}

impl Sample {
    fn unpack(format: u32) -> Self {
        let folder = tempfile::tempdir_in(place::scratch().unwrap()).unwrap();
        let archive = place::repository().join(format!("tests/released/format-{format}.tar.xz"));
        run(Command::new("tar").arg("xf").arg(archive).current_dir(&folder));
        let objects: BTreeMap<String, Value> =
            serde_json::from_slice(&fs::read(folder.path().join("objects.json")).unwrap()).unwrap();
        assert!(objects.len() > 100 && objects.values().any(Value::is_null));
        Self { folder, objects, flags: vec!["--capacity=4G".to_owned()] }
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap()
    }

    fn start(&self, at: usize) -> Node {
        let (folder, binary) = (self.folder.path(), place::node_binary().unwrap());
        let own =
            NodeOptions::new(&binary, folder, &format!("n{at}"), Registry::Embedded(folder.join("registry")));
        let (cluster, zone, extra) = ("bar".to_owned(), format!("z{at}"), self.flags.clone());
        let mut node =
            Node::start(NodeOptions { cluster, zone, replication: 3, bootstrap_nodes: 3, extra, ..own })
                .unwrap();
        node.wait_ready(READY_MAX).unwrap();
        node
    }

    fn check_objects(&self, nodes: &[Node], headers: &[(&str, &str)]) {
        let body = self.folder.path().join("body");
        for ((path, expected), node) in self.objects.iter().zip(nodes.iter().cycle()) {
            let got = ask(node, "GET", path, headers, &[]);
            if expected.is_null() {
                assert_eq!(got.status, 404, "{path}");
                continue;
            }
            fs::write(&body, &got.body).unwrap();
            let sum = run(Command::new("sha256sum").arg(&body));
            assert_eq!(
                json!({ "size": got.body.len(), "sha256": sum[..64], "etag": got.header("etag") }),
                *expected,
                "{path}"
            );
        }
    }
}

fn has_level(node: &Node, level: &str) -> bool {
    fs::read_to_string(node.options().data.join("identity")).unwrap().contains(level)
}

#[test]
fn format_7_opens_with_every_object_and_the_same_access() {
    let mut sample = Sample::unpack(7);
    sample.flags.push(format!("--secrets-file={}", sample.folder.path().join("sec/secrets.toml").display()));
    let (admin_key, access) = (sample.read("sec/admin.key"), sample.read("access.json"));
    let access: Value = serde_json::from_str(&access).unwrap();
    let mut nodes = vec![sample.start(0), sample.start(1)];
    let admin = holdfast::Client::connect([nodes[0].url()]).unwrap();
    admin.set_token(admin_key.trim()).unwrap();
    admin.use_endpoints_only();
    let photos = sample.objects.iter().filter(|(path, _)| path.starts_with("/o/photos/"));
    let sizes: Vec<_> = photos.filter_map(|(_, object)| object["size"].as_u64()).collect();
    let check_usage = async || {
        let usage = admin.usage("photos", "").await.unwrap();
        assert_eq!((usage.objects, usage.bytes), (sizes.len() as u64, sizes.iter().sum()));
    };
    play(async {
        // The third node was last seen running the released version, so usage is counted by listing.
        check_usage().await;
        assert!(
            admin.unfinished_uploads("photos", "").await.unwrap_err().message().contains("feature level 3")
        );
        assert!(nodes.iter().all(|node| has_level(node, "format: 7") && has_level(node, "level: 2")));
        nodes.push(sample.start(2));
        until("all folders record level 3", READY_MAX, async || {
            nodes.iter().all(|node| has_level(node, "format: 8") && has_level(node, "level: 3"))
        })
        .await;
        check_usage().await;
    });

    sample.check_objects(&nodes, &[("authorization", &format!("Bearer {}", admin_key.trim()))]);
    for (case, node) in access["gets"].as_array().unwrap().iter().zip(nodes.iter().cycle()) {
        let bearer = case[0].as_str().map(|token| format!("Bearer {token}"));
        let headers: Vec<_> = bearer.iter().map(|bearer| ("authorization", &**bearer)).collect();
        assert_eq!(ask(node, "GET", case[1].as_str().unwrap(), &headers, &[]).status, case[2], "{case}");
    }
    let user = format!("{}:{}", access["s3_key"][0].as_str().unwrap(), access["s3_key"][1].as_str().unwrap());
    for (key, etag) in access["s3_etags"].as_object().unwrap() {
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--head",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "--user",
            &user,
        ]);
        curl.args([
            "--header",
            "x-amz-content-sha256: UNSIGNED-PAYLOAD",
            &format!("{}/data/{key}", nodes[0].url()),
        ]);
        let head = run(&mut curl);
        assert!(head.contains(&format!("etag: {}", etag.as_str().unwrap())), "{head}");
    }
}

#[test]
fn format_5_opens_with_every_object_and_is_migrated() {
    let (sample, binary) = (Sample::unpack(5), place::node_binary().unwrap());
    let start = |at| sample.start(at);
    let put_with_headers = |node: &Node| ask(node, "PUT", "/o/new/k", &[("cache-control", "no-store")], b"x");

    // The third node was last seen running the released version.
    let mut nodes = vec![start(0), start(1)];
    let refused = put_with_headers(&nodes[0]);
    assert!(refused.status == 503 && refused.text().contains("feature level 2"), "{refused:?}");
    assert!(nodes.iter().all(|node| has_level(node, "level: 1")));
    play(until("a put with the default header passes", READY_MAX, async || {
        ask(&nodes[0], "PUT", "/o/new/k", &[("cache-control", "no-cache")], b"x").status == 200
    }));
    nodes.push(start(2));
    play(until("all folders record level 3", READY_MAX, async || {
        nodes.iter().all(|node| has_level(node, "level: 3"))
    }));
    run(Command::new(&binary).args(["cluster", "wait", "--nodes", "3", "--endpoint", &nodes[0].url()]));
    assert_eq!(put_with_headers(&nodes[0]).status, 200);

    play(until("the bodies have left the index", READY_MAX, async || {
        nodes.iter().all(|node| fs::metadata(node.options().data.join("heads.redb")).unwrap().len() < 3 << 20)
    }));
    sample.check_objects(&nodes, &[]);
}
