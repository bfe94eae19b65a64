//! The memory of an idle node is bounded, and so is the CPU time of its start. The elapsed time is only printed.

use std::time::Instant;

use holdfast_tests::cluster::READY_MAX;
use holdfast_tests::node::{Node, NodeOptions, Registry};
use holdfast_tests::place;

use crate::scene::{STOP_MAX, ask, play, until};

/// Resident heap and stacks: 10 MiB were measured, and transparent huge pages can add to that. The mapped binary is left
/// out, because its size depends on the build profile.
const IDLE_BYTES_MAX: u64 = 30 * 1024 * 1024;
/// CPU time does not grow with the load on the machine.
const START_CPU_MS_MAX: u64 = 2_000;

#[test]
fn an_idle_node_is_small_and_starts_soon() {
    let folder = tempfile::tempdir_in(place::scratch().unwrap()).unwrap();
    let binary = place::node_binary().unwrap();
    let registry = Registry::Embedded(folder.path().join("registry"));
    let mut options = NodeOptions::new(&binary, folder.path(), "n1", registry);
    // Each thread has a stack and an allocator cache, and the default is one for each core.
    options.extra.push("--worker-threads=2".to_owned());
    for start in ["first start", "second start"] {
        let begun = Instant::now();
        let mut node = Node::start(options.clone()).unwrap();
        node.wait_ready(READY_MAX).unwrap();
        let ready = begun.elapsed();
        let used_ms = cpu_ms(node.id());
        assert!(used_ms <= START_CPU_MS_MAX, "the {start} took {used_ms} ms of CPU");
        println!("{start}: {used_ms} ms of CPU");
        // The first round of anti-entropy is the last work of a start.
        play(until("the node is idle", READY_MAX, async || {
            ask(&node, "GET", "/metrics", &[], &[]).text().contains("census_age")
        }));
        let resident = resident_bytes(node.id());
        println!("{start}: serving after {} ms, idle with {} KiB", ready.as_millis(), resident / 1024);
        assert!(resident <= IDLE_BYTES_MAX, "an idle node has {resident} bytes of heap and stacks");
        let status = node.stop(STOP_MAX).unwrap();
        assert!(status.success(), "a node that is asked to stop ends with {status}:\n{}", node.output());
    }
}

fn cpu_ms(process: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).expect("the process is there");
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    // User and system time, in hundredths of a second.
    after_name
        .split_whitespace()
        .skip(11)
        .take(2)
        .map(|ticks| 10 * ticks.parse::<u64>().expect("it is a number"))
        .sum()
}

fn resident_bytes(process: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).expect("the process is there");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("Linux says it");
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse().expect("it is a number");
    kib * 1024
}
