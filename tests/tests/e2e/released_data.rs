//! Data folders that a released version wrote open with every object.
//!
//! `format-5.tar.xz` was written by `29ac221`, `format-7.tar.xz` by `e7ac530` and `format-8.tar.xz` by `f72ff34d`. All ended
//! with `kill -9`. Their `objects.json` has null for deleted objects. The last two are secured with secrets made for them,
//! and their `access.json` lists the expected answers. `tests/released/folders.test.mjs` opens the folders of 0.3.0.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use holdfast::{Client, Hook};
use holdfast_tests::cluster::{Cluster, READY_MAX, RegistryKind};
use holdfast_tests::node::{Node, NodeOptions, Registry};
use holdfast_tests::{http, place};
use ring::{digest, hmac};
use serde_json::{Value, json};

use crate::scene::{ask, play, run, until};

/// An unpacked archive.
struct Sample {
    folder: tempfile::TempDir,
    objects: BTreeMap<String, Value>,
    access: Value,
    admin_key: Option<String>,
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
        Self {
            folder,
            objects,
            access: Value::Null,
            admin_key: None,
            flags: vec!["--capacity=4G".to_owned()],
        }
    }

    fn secured(format: u32) -> Self {
        let mut sample = Self::unpack(format);
        sample
            .flags
            .push(format!("--secrets-file={}", sample.folder.path().join("sec/secrets.toml").display()));
        sample.admin_key = Some(sample.read("sec/admin.key").trim().to_owned());
        sample.access = serde_json::from_str(&sample.read("access.json")).unwrap();
        sample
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

    fn admin(&self, node: &Node) -> Client {
        let admin = Client::connect([node.url()]).unwrap();
        admin.set_token(self.admin_key.as_ref().unwrap()).unwrap();
        admin.use_endpoints_only();
        admin
    }

    /// Runs a command line in the sample's folder, as the administrator.
    fn cli(&self, node: &Node, line: &str) -> String {
        let mut command = Command::new(&node.options().binary);
        command.env("HOLDFAST_ENDPOINT", node.url()).env("HOLDFAST_TOKEN_FILE", "sec/admin.key");
        run(command.args(line.split(' ')).current_dir(&self.folder))
    }

    /// A request signed with the sample's S3 key. Returns `STATUS ETAG`, and the body.
    fn s3(&self, node: &Node, method: &str, path: &str) -> (String, Vec<u8>) {
        let user = [0, 1].map(|at| self.access["s3_key"][at].as_str().unwrap()).join(":");
        let output = Command::new("curl")
            .args(["--silent", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &user])
            .args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
            .args(["--header", "x-amz-bypass-governance-retention: true"])
            .args(["--write-out", "%{stderr}%{http_code} %header{etag}", "--request", method])
            .arg(node.url() + path)
            .output()
            .unwrap();
        (String::from_utf8(output.stderr).unwrap(), output.stdout)
    }

    fn check_objects(&self, nodes: &[Node]) {
        for ((path, expected), node) in self.objects.iter().zip(nodes.iter().cycle()) {
            let got = get(node, self.admin_key.as_deref(), path);
            assert_eq!(got.status, if expected.is_null() { 404 } else { 200 }, "{path}");
            let found =
                json!({ "size": got.body.len(), "sha256": sha256(&got.body), "etag": got.header("etag") });
            for (field, value) in expected.as_object().into_iter().flatten() {
                assert_eq!(found[field], *value, "{field} of {path}");
            }
        }
    }

    fn check_access(&self, nodes: &[Node]) {
        for (case, node) in self.access["gets"].as_array().unwrap().iter().zip(nodes.iter().cycle()) {
            assert_eq!(get(node, case[0].as_str(), case[1].as_str().unwrap()).status, case[2], "{case}");
        }
        for (key, etag) in self.access["s3_etags"].as_object().unwrap() {
            let (head, _) = self.s3(&nodes[0], "GET", &format!("/data/{key}"));
            assert_eq!(head, format!("200 {}", etag.as_str().unwrap()), "{key}");
        }
    }

    fn check_versions(&self, node: &Node) {
        let (head, body) = self.s3(node, "DELETE", self.access["locked"].as_str().unwrap());
        let refusal = String::from_utf8(body).unwrap();
        assert!(head.starts_with("403") && refusal.contains("compliance"), "{head}: {refusal}");
        for case in self.access["versions"].as_array().unwrap() {
            let (head, body) = self.s3(node, "GET", case[0].as_str().unwrap());
            assert_eq!(sha256(&body), case[1], "{case}: {head}");
        }
        assert!(self.cli(node, "trash list kept").contains("trashed"));
    }
}

fn get(node: &Node, token: Option<&str>, path: &str) -> http::Answer {
    let bearer = token.map(|token| format!("Bearer {token}"));
    ask(node, "GET", path, bearer.as_deref().map(|bearer| ("authorization", bearer)).as_slice(), &[])
}

fn sha256(bytes: &[u8]) -> String {
    digest::digest(&digest::SHA256, bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Accepts webhook requests, checks their signatures and passes on their events.
fn receive(listener: TcpListener, secret: &str) -> mpsc::Receiver<Value> {
    let secret = BASE64_STANDARD.decode(secret.strip_prefix("whsec_").unwrap()).unwrap();
    let (sender, events) = mpsc::channel();
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            let mut request = BufReader::new(connection.unwrap());
            let head: Vec<_> =
                request.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            let headers: BTreeMap<_, _> = head.iter().filter_map(|line| line.split_once(": ")).collect();
            let body = request.by_ref().take(headers["content-length"].parse().unwrap());
            let body = std::io::read_to_string(body).unwrap();
            let signed = [headers["webhook-id"], headers["webhook-timestamp"], &body].join(".");
            let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &secret), signed.as_bytes());
            assert_eq!(headers["webhook-signature"], format!("v1,{}", BASE64_STANDARD.encode(tag)));
            sender.send(serde_json::from_str(&body).unwrap()).unwrap();
            request.get_mut().write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n").unwrap();
        }
    });
    events
}

fn has_level(node: &Node, level: &str) -> bool {
    fs::read_to_string(node.options().data.join("identity")).unwrap().contains(level)
}

#[test]
fn format_8_opens_with_everything_and_delivers_its_queued_events() {
    let (mut sample, listener) = (Sample::secured(8), TcpListener::bind("127.0.0.1:0").unwrap());
    let receiver = listener.local_addr().unwrap();
    // Keeps the nodes from sending to the stored URL, whose port is not this test's.
    sample.flags.push(format!("--hook-hosts={receiver}"));
    let nodes = [0, 1, 2].map(|at| sample.start(at));
    sample.cli(&nodes[0], "cluster wait --nodes 3 --timeout 60s");
    sample.check_objects(&nodes);
    sample.check_access(&nodes);
    sample.check_versions(&nodes[0]);

    let queued = sample.access["queued_events"]["down"].as_u64().unwrap();
    let events = play(async {
        let admin = sample.admin(&nodes[0]);
        let status = async || admin.hooks().await.unwrap().remove(0);
        // Thirty days after the sample was made, its events count as failed instead of pending.
        let has = async |count| {
            let status = status().await;
            status.pending.zip(status.failed).is_some_and(|(pending, failed)| pending + failed == count)
        };
        until("the events are queued", READY_MAX, || has(queued)).await;
        let events = receive(listener, &admin.hook_secret("down").await.unwrap());
        admin
            .set_hook(Hook { url: format!("http://{receiver}/"), ..status().await.hook.unwrap() })
            .await
            .unwrap();
        for state in ["pending", "failed"] {
            sample.cli(&nodes[0], &format!("hook replay down --{state}"));
        }
        until("the queue is empty", READY_MAX, || has(0)).await;
        events
    });
    // By key and sequence, since an event may arrive twice and out of order.
    let events: BTreeMap<_, _> = events
        .try_iter()
        .map(|event| (["key", "sequence"].map(|field| event["data"][field].to_string()), event))
        .collect();
    let changes: Value = events.values().map(|event| json!([event["data"]["key"], event["type"]])).collect();
    let expected = json!([
        ["doc", "object.created"],
        ["doc", "object.replaced"],
        ["doc", "object.replaced"],
        ["locked", "object.created"],
        ["trashed", "object.created"],
        ["trashed", "object.deleted"],
    ]);
    assert_eq!(changes, expected);
}

#[test]
fn the_backup_of_format_8_verifies_and_restores() {
    let mut sample = Sample::secured(8);
    let flags: Vec<_> = sample.flags.iter().map(String::as_str).collect();
    let cluster = Cluster::start(1, RegistryKind::Embedded, &flags).unwrap();
    let node = &cluster.nodes[0];
    sample.cli(node, "backup backup --verify");
    sample.cli(node, "restore backup");

    // As docs/backup.md says: restored objects have new ETags, share links are gone, and hooks are disabled.
    for object in sample.objects.values_mut().filter_map(Value::as_object_mut) {
        object.remove("etag");
    }
    for case in sample.access["gets"].as_array_mut().unwrap() {
        if case[1].as_str().unwrap().contains("token=hfl_") {
            case[2] = 401.into();
        }
    }
    sample.check_objects(&cluster.nodes);
    sample.check_access(&cluster.nodes);
    sample.check_versions(node);
    let hook = play(async { sample.admin(node).hooks().await }).unwrap().remove(0).hook.unwrap();
    assert_eq!((&*hook.name, hook.disabled), ("down", true));
}

#[test]
fn format_7_opens_with_every_object_and_the_same_access() {
    let sample = Sample::secured(7);
    let mut nodes = vec![sample.start(0), sample.start(1)];
    let admin = sample.admin(&nodes[0]);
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
        until("all folders record level 5", READY_MAX, async || {
            nodes.iter().all(|node| has_level(node, "format: 8") && has_level(node, "level: 5"))
        })
        .await;
        check_usage().await;
    });

    sample.check_objects(&nodes);
    sample.check_access(&nodes);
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
    play(until("all folders record level 5", READY_MAX, async || {
        nodes.iter().all(|node| has_level(node, "level: 5"))
    }));
    run(Command::new(&binary).args(["cluster", "wait", "--nodes", "3", "--endpoint", &nodes[0].url()]));
    assert_eq!(put_with_headers(&nodes[0]).status, 200);

    play(until("the bodies have left the index", READY_MAX, async || {
        nodes.iter().all(|node| fs::metadata(node.options().data.join("heads.redb")).unwrap().len() < 3 << 20)
    }));
    sample.check_objects(&nodes);
}
