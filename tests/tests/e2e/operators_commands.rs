//! The runbook's commands, as an operator types them: what they say before anything moves, and what they refuse.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http::request;
use holdfast_tests::node::{Node, NodeOptions};
use serde_json::Value;

use crate::scene::{counted, play, until};

const OBJECTS: u64 = 300;
const OBJECT_BYTES: u64 = 10_000;
/// The last object has so many chunks.
const LARGE_BYTES: u64 = 3 << 20;
const BODY_BYTES: u64 = (OBJECTS - 1) * OBJECT_BYTES + LARGE_BYTES;
/// What a key and its head take at most here.
const HEAD_BYTES_MAX: u64 = 400;
const PATIENCE: Duration = Duration::from_secs(60);
/// Nodes take part when they are told to.
const FLAGS: [&str; 4] = ["--join-delay-s", "86400", "--scrub-every-s", "2"];

/// `node cluster …`, at one node.
struct Operator(NodeOptions, String);

impl Operator {
    fn of(node: &Node) -> Self {
        Self(node.options().clone(), node.url())
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(&self.0.binary);
        command.arg("cluster").args(words.split(' ')).env("HOLDFAST_ENDPOINT", &self.1);
        command
    }

    /// The command that a plan ends with.
    fn planned(&self, words: &str) -> String {
        self.run(words).unwrap().trim_end().split_once("to apply: node cluster ").unwrap().1.to_owned()
    }

    /// Until `status --watch` has printed a line with these words.
    fn watch_for(&self, words: &str, after_command: &str) {
        let mut watch = self.command("status --watch").stdout(Stdio::piped()).spawn().unwrap();
        let (mut lines, began) = (BufReader::new(watch.stdout.take().unwrap()).lines(), Instant::now());
        lines.next().unwrap().unwrap();
        self.run(after_command).unwrap();
        let is_said =
            lines.take_while(|_| began.elapsed() < PATIENCE).any(|line| line.unwrap().contains(words));
        watch.kill().unwrap();
        watch.wait().unwrap();
        assert!(is_said, "it never says {words}");
    }

    fn run(&self, words: &str) -> Result<String, String> {
        let output = self.command(words).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    fn json(&self, words: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{words} --json")).unwrap()).unwrap()
    }

    fn id_of(&self, node: &Node) -> String {
        let status = self.json("status");
        let told = status["nodes"].as_array().unwrap().iter().find(|told| told["client_url"] == node.url());
        told.unwrap()["node_id"].as_str().unwrap().to_owned()
    }

    /// Until the text of the status has this so many times.
    fn until_status(&self, words: &str, times: usize) {
        play(until(words, PATIENCE, async || self.run("status").unwrap().matches(words).count() == times));
    }

    /// It says these words, and the layout stays.
    fn is_refused(&self, words: &str, says: &str) {
        // As the registry has it: a status may come from a node that has not heard yet.
        let version = || self.json("plan")["layout_version"].clone();
        let before = version();
        let refusal = self.run(words).unwrap_err();
        assert!(refusal.contains(says), "{words}: {refusal}");
        assert_eq!(version(), before, "{words}");
    }
}

/// Three nodes with objects, and a fourth that waits, in the zone of the first.
fn three_and_one() -> (Cluster, Operator) {
    let mut cluster = Cluster::start(3, RegistryKind::Embedded, &FLAGS).unwrap();
    for number in 1..=OBJECTS {
        let body = vec![7; if number == OBJECTS { LARGE_BYTES } else { OBJECT_BYTES } as usize];
        let url = format!("{}/o/kept/{number}", cluster.nodes[0].url());
        assert_eq!(request("PUT", &url, &[], &body, PATIENCE).unwrap().status, 200);
    }
    let first = cluster.nodes[0].options().clone();
    let own = NodeOptions::new(&first.binary, &cluster.folder(), "n4", first.registry);
    let NodeOptions { zone, replication, bootstrap_nodes, extra, .. } = first;
    cluster
        .nodes
        .push(Node::start(NodeOptions { zone, replication, bootstrap_nodes, extra, ..own }).unwrap());
    let operator = Operator::of(&cluster.nodes[0]);
    cluster.wait_ready().unwrap();
    // Any of them may be the one that answers.
    for node in &cluster.nodes {
        let url = format!("{}/metrics", node.url());
        let knows_all = async || {
            request("GET", &url, &[], &[], PATIENCE).unwrap().text().contains("state=\"registered\"} 4")
        };
        play(until("it knows the fourth", PATIENCE, knows_all));
    }
    operator.until_status("up, not in the layout", 1);
    operator.run("wait --nodes 3").unwrap();
    (cluster, operator)
}

#[test]
fn a_plan_tells_what_is_copied_then() {
    let (cluster, operator) = three_and_one();
    let first = operator.id_of(&cluster.nodes[0]);
    // All that the first holds goes to the other of its zone.
    let has_all = async || operator.json(&format!("drain {first} --dry-run"))["records"] == OBJECTS;
    play(until("the plan counts every object", PATIENCE, has_all));
    let plan = operator.json(&format!("drain {first} --dry-run"));
    let heads = plan["bytes"].as_u64().unwrap() - BODY_BYTES;
    assert!(heads <= OBJECTS * HEAD_BYTES_MAX, "{plan}");
    assert!(plan["copies"] == 1024 && plan["copies_unmeasured"] == 0, "{plan}");
    let text = operator.run(&format!("drain {first} --dry-run")).unwrap();
    // Three seconds, and one for each of the seven waves that are queued.
    assert!(text.contains("MiB in 300 records to be copied: about 10s"), "{text}");

    let outdated = operator.planned(&format!("drain {first} --dry-run"));
    operator.run("pause").unwrap();
    operator.is_refused(&outdated, "plan again");
    operator.run(&operator.planned(&format!("drain {first} --dry-run"))).unwrap();
    operator.until_status("1024 are paused until `holdfast cluster resume`", 1);
    assert_eq!(counted(&cluster.nodes[3], "copied_bytes"), 0);
    operator.watch_for("s left", "resume");
    operator.until_status("drained: can be stopped", 1);
    assert_eq!(counted(&cluster.nodes[3], "copied_bytes"), BODY_BYTES);
    until_one_is_empty(&operator);
    let is_scrubbed = |node: &Value| node["report"]["scrubbed_ms_ago"].is_u64();
    let are_all = async || operator.json("status")["nodes"].as_array().unwrap().iter().all(is_scrubbed);
    play(until("every node is scrubbed", PATIENCE, are_all));
    operator.until_status("anti-entropy: every responding node completed a round within", 1);
}

#[test]
fn what_cannot_be_is_refused_before_anything_changes() {
    let (cluster, operator) = three_and_one();
    let [first, second, third, fourth] = [0, 1, 2, 3].map(|at| operator.id_of(&cluster.nodes[at]));
    operator.is_refused(&format!("drain {first} {second}"), "2 nodes would be left for 3 replicas");
    operator.is_refused(&format!("drain {first} {second} {third} {fourth}"), "0 nodes would be left");
    operator.is_refused(&format!("drain {second}"), "3 replicas would be in 2 zones");
    operator.is_refused("apply --replication 4", "4 replicas would be in 3 zones");
    operator.is_refused("apply --replication 5", "5 replicas need 5 nodes");
    operator.is_refused("apply --replication 8", "choose 1 to 7");
    operator.is_refused("apply --replication 0", "1..");
    operator.is_refused("drain nobody", "no node id begins with nobody");

    let outdated = operator.planned("plan --replication 4 --share-zones");
    operator.run("pause").unwrap();
    operator.is_refused(&outdated, "plan again");
    operator.run(&operator.planned("plan --replication 4 --share-zones")).unwrap();
    operator.run("resume").unwrap();
    operator.until_status("1024 healthy, 0 degraded, 0 unavailable; 0 are moving", 1);
    operator.until_status("replication factor 4", 1);
}

fn until_one_is_empty(operator: &Operator) {
    let is_empty = |node: &&Value| node["report"]["bytes"] == 0;
    let is_one =
        async || operator.json("status")["nodes"].as_array().unwrap().iter().filter(is_empty).count() == 1;
    play(until("one node holds nothing", PATIENCE, is_one));
}

/// Stops a node, and starts it with other settings.
fn start_again(cluster: &mut Cluster, at: usize, change: impl FnOnce(&mut NodeOptions)) {
    let mut options = cluster.nodes[at].options().clone();
    change(&mut options);
    cluster.nodes[at].stop(PATIENCE).unwrap();
    cluster.nodes[at] = Node::start(options).unwrap();
    cluster.wait_ready().unwrap();
}

#[test]
fn another_zone_or_capacity_is_planned_and_refused_as_any_change_is() {
    let (mut cluster, operator) = three_and_one();
    let zones = [1, 2].map(|at| cluster.nodes[at].options().zone.clone());
    let version = operator.json("plan")["layout_version"].clone();
    start_again(&mut cluster, 2, |options| options.zone.clone_from(&zones[0]));
    let refusal = format!("changed from zone {} to {}, so more of the 3 replicas", zones[1], zones[0]);
    let is_logged = async || cluster.nodes.iter().any(|node| node.output().contains(&refusal));
    play(until("the planner warns", PATIENCE, is_logged));
    let is_refused = async || operator.run("plan").is_err_and(|why| why.contains(&refusal));
    play(until("it is refused", PATIENCE, is_refused));
    assert!(operator.run("apply").unwrap_err().contains(&refusal));
    assert_eq!(operator.json("plan --share-zones")["layout_version"], version);
    let not_followed = format!("in zone {}, not {}: `holdfast cluster plan` says why", zones[1], zones[0]);
    operator.until_status(&not_followed, 1);
    // A failing disk does not wait for that. By the new zones this would leave two of them.
    let [first, fourth] = [0, 3].map(|at| operator.id_of(&cluster.nodes[at]));
    operator.run(&format!("drain --dry-run {first}")).unwrap();
    // The word that lets a drain bring copies together counts for a new zone too: its refusal tells of both.
    let zone_of_two = cluster.nodes[0].options().zone.clone();
    start_again(&mut cluster, 2, |options| options.zone.clone_from(&zone_of_two));
    let drain = format!("drain --dry-run {}", operator.id_of(&cluster.nodes[1]));
    let both =
        ["3 replicas would be in 2 zones", &format!("changed from zone {} to {zone_of_two}", zones[1])];
    let tells_both = |why: String| both.iter().all(|part| why.contains(part));
    play(until("both are told", PATIENCE, async || operator.run(&drain).is_err_and(tells_both)));
    start_again(&mut cluster, 2, |options| options.zone.clone_from(&zones[1]));
    operator.until_status(&not_followed, 0);

    let until_planned = |share: u64| {
        let has_share = |node: &Value| node["node_id"] == fourth && node["will_hold"] == share;
        let is_so = |text: String| {
            serde_json::from_str::<Value>(&text).unwrap()["nodes"].as_array().unwrap().iter().any(has_share)
        };
        play(until("its share is planned", PATIENCE, async || operator.run("plan --json").is_ok_and(is_so)));
    };
    until_planned(512);
    operator.run("apply").unwrap();
    operator.until_status("1024 healthy, 0 degraded, 0 unavailable; 0 are moving", 1);
    operator.run("pause").unwrap();
    // Next to nothing of what its zone offers.
    start_again(&mut cluster, 3, |options| options.extra.extend(["--capacity".to_owned(), "1M".to_owned()]));
    until_planned(0);
    operator.run("resume").unwrap();
    until_one_is_empty(&operator);

    let mut options =
        NodeOptions::new(&operator.0.binary, &cluster.folder(), "n5", operator.0.registry.clone());
    options.extra = ["--capacity", "900000T"].map(String::from).into();
    let (_, said) = options.refused(PATIENCE).unwrap();
    assert!(said.contains("give less, or none for the whole disk"), "{said}");
    // Who holds something already goes on serving it.
    start_again(&mut cluster, 1, |again| again.extra.extend(options.extra));
    assert!(cluster.nodes[1].output().contains("Using the disk's size until then"));
}
