//! A real etcd as it is found in the field: behind slow DNS, without authentication, full, with home-made certificates.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use holdfast_tests::cluster::READY_MAX;
use holdfast_tests::node::{Node, NodeOptions, Registry};
use holdfast_tests::process::Process;
use holdfast_tests::{http, place, ports};

use crate::scene::{ask, play, run, until};

/// An etcd with these flags, its address, and a node's options for it.
fn etcd(folder: &Path, scheme: &str, flags: &[&str]) -> (Process, String, NodeOptions) {
    let [url, peer] = [scheme, "http"].map(|scheme| format!("{scheme}://127.0.0.1:{}", ports::free()));
    let mut command = Command::new("etcd");
    command.args([
        "--listen-client-urls",
        &url,
        "--advertise-client-urls",
        &url,
        "--listen-peer-urls",
        &peer,
    ]);
    let process =
        Process::start("etcd", command.args(flags).current_dir(folder), &folder.join("etcd.log")).unwrap();
    (process, url.clone(), NodeOptions::new(&place::node_binary().unwrap(), folder, "n", Registry::Etcd(url)))
}

#[test]
fn slow_dns_and_a_user_that_etcd_does_not_ask_for() {
    let folder = tempfile::tempdir().unwrap();
    let (source, library) =
        (place::repository().join("tests/tests/e2e/slow_dns.c"), folder.path().join("slow_dns.so"));
    run(Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source));
    let (_etcd, url, options) = etcd(folder.path(), "http", &[]);
    let options = NodeOptions { registry: Registry::Etcd(url.replace("127.0.0.1", "localhost")), ..options };
    let mut serve = options.command();
    serve.args(["--etcd-user=u", "--etcd-password=p"]).env("LD_PRELOAD", library);
    let _node = Process::start("node", &mut serve, &options.log).unwrap();
    let ready = format!("http://127.0.0.1:{}/readyz", options.client_port);
    play(until("the node is ready", 2 * READY_MAX, async || http::is_ok(&ready)));
}

#[test]
fn an_exceeded_quota_shows_until_the_runbook_is_followed() {
    let folder = tempfile::tempdir().unwrap();
    let (_etcd, url, options) = etcd(folder.path(), "http", &["--quota-backend-bytes=4000000"]);
    let mut node = Node::start(options).unwrap();
    node.wait_ready(READY_MAX).unwrap();
    let etcdctl = |line: &str| {
        let mut command = Command::new("etcdctl");
        command.args(["--endpoints", &url]).args(line.split(' '));
        command
    };
    let shows = |node: &Node, metric: &str| {
        play(until(metric, READY_MAX, async || {
            ask(node, "GET", "/metrics", &[], &[]).text().lines().any(|line| line == metric)
        }));
    };
    let filler = folder.path().join("filler");
    fs::write(&filler, vec![b'x'; 500_000]).unwrap();
    assert!((0..200).any(|_| {
        !etcdctl("put filler").stdin(File::open(&filler).unwrap()).output().unwrap().status.success()
    }));
    shows(&node, "holdfast_registry_writable 0");
    node.kill().unwrap();
    node.restart().unwrap();
    node.wait_ready(READY_MAX).unwrap();
    shows(&node, "holdfast_registry_writable 0");
    let status =
        run(Command::new(&node.options().binary).args(["cluster", "status", "--endpoint", &node.url()]));
    assert!(status.contains("space quota"), "{status}");

    let found: serde_json::Value = serde_json::from_str(&run(&mut etcdctl("get none -w json"))).unwrap();
    for line in
        [&format!("compact --physical {}", found["header"]["revision"]), "defrag --cluster", "alarm disarm"]
    {
        run(&mut etcdctl(line));
    }
    shows(&node, "holdfast_registry_writable 1");
}

#[test]
fn a_certificate_that_rustls_rejects_is_named_with_the_remedy() {
    for server in ["self-signed.pem", "v1.pem"] {
        let folder = tempfile::tempdir().unwrap();
        for line in [
            "req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out self-signed.pem -subj /CN=ca -addext subjectAltName=IP:127.0.0.1",
            "req -new -key key.pem -out request.pem -subj /CN=etcd",
            "x509 -req -in request.pem -CA self-signed.pem -CAkey key.pem -out v1.pem",
        ] {
            run(Command::new("openssl").args(line.split(' ')).current_dir(&folder));
        }
        let (_etcd, _, mut options) =
            etcd(folder.path(), "https", &["--cert-file", server, "--key-file", "key.pem"]);
        let flag = |name: &str, file: &str| format!("--etcd-{name}={}", folder.path().join(file).display());
        let names =
            |output: &str, file| output.lines().any(|line| line.contains(file) && line.contains("X.509 v3"));
        options.extra.push(flag("ca", "self-signed.pem"));
        let node = Node::start(options.clone()).unwrap();
        play(until(server, READY_MAX, async || names(&node.output(), "self-signed.pem")));
        drop(node);
        options.extra.extend([flag("cert", "v1.pem"), flag("key", "key.pem")]);
        let (status, output) = options.refused(READY_MAX).unwrap();
        assert!(!status.success() && names(&output, "v1.pem"), "{output}");
    }
}
