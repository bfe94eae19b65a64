//! What most scenes begin with: a runtime, a cluster of three, a client that knows all of them.

use std::future::Future;
use std::time::{Duration, Instant};

use holdfast::Client;
use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http;
use holdfast_tests::node::{Node, NodeOptions};

/// The bucket of all scenes.
pub(crate) const BUCKET: &str = "scene";

pub(crate) const STOP_MAX: Duration = Duration::from_secs(60);

/// Runs a scene on two threads, as a client beside the nodes would.
pub(crate) fn play<T>(scene: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime needs only threads")
        .block_on(scene)
}

/// Three nodes, ready.
pub(crate) fn three_nodes(registry: RegistryKind) -> Cluster {
    Cluster::start(3, registry, &[]).unwrap_or_else(|error| panic!("{error}"))
}

/// One node, ready.
pub(crate) fn one_node() -> Cluster {
    Cluster::start(1, RegistryKind::Embedded, &[]).unwrap_or_else(|error| panic!("{error}"))
}

/// One plain HTTP request to a node.
pub(crate) fn ask(
    node: &Node,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> http::Answer {
    http::request(method, &format!("{}{path}", node.url()), headers, body, Duration::from_secs(60)).unwrap()
}

/// Runs a program that must succeed; its standard output.
pub(crate) fn run(command: &mut std::process::Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let [out, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?}:\n{out}\n{errors}");
    out.into_owned()
}

/// A client that knows all nodes of a cluster.
pub(crate) fn client_of(cluster: &Cluster) -> Client {
    Client::connect(cluster.urls()).expect("the addresses are valid")
}

/// Starts each node again, with these flags in place of those that it had.
pub(crate) fn restart_with(cluster: &mut Cluster, flags: &[&str]) {
    for node in &mut cluster.nodes {
        node.stop(STOP_MAX).unwrap();
        let extra = flags.iter().map(|&flag| flag.to_owned()).collect();
        *node = Node::start(NodeOptions { extra, ..node.options().clone() }).unwrap();
    }
    cluster.wait_ready().unwrap();
}

/// What all nodes together have [`counted`].
pub(crate) fn counted_by_all(cluster: &Cluster, counter: &str) -> u64 {
    cluster.nodes.iter().map(|node| counted(node, counter)).sum()
}

/// What a node has counted since its start, by the counter's name between `holdfast_` and `_total`.
pub(crate) fn counted(node: &Node, counter: &str) -> u64 {
    let url = format!("{}/metrics", node.url());
    let metrics = http::request("GET", &url, &[], &[], Duration::from_secs(60)).unwrap().text();
    let name = format!("holdfast_{counter}_total ");
    metrics.lines().find_map(|line| line.strip_prefix(&name)).expect("nodes count that").parse().unwrap()
}

/// Asks again and again until it is so; how long that took. Panics with `what` when it is not so `within` that time.
pub(crate) async fn until<F: Future<Output = bool>>(
    what: &str,
    within: Duration,
    mut is_so: impl FnMut() -> F,
) -> Duration {
    let started = Instant::now();
    while !is_so().await {
        assert!(started.elapsed() < within, "not within {within:?}: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    started.elapsed()
}
