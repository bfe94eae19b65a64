//! The findings of `holdfast doctor`, as a pure function of the status. The node adds them to every status, so the CLI, the
//! console and the metrics show the same. It is not in `core`, because its input is the wire's status. `docs/doctor.md` lists them.

mod cluster;
mod machine;
mod node;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use holdfast_proto::v1::{NodeStatus, StatusResponse};
use node_cluster::host_of;

const DAY_MS: u64 = 86_400_000;
/// The status shows these kinds in its other fields, so `warnings` does not repeat them.
const SHOWN_ELSEWHERE: [&str; 11] = [
    "unavailable",
    "degraded",
    "node-down",
    "maintenance",
    "paused",
    "space",
    "scrub",
    "backup",
    "open-access",
    "unencrypted",
    "unknown",
];

/// Completes `findings`, and derives `warnings` from them.
pub(crate) fn examine(status: &mut StatusResponse) {
    let mut findings = std::mem::take(&mut status.findings);
    findings.extend(cluster::findings(status));
    for node in status.nodes.iter().filter(|node| !is_retired(node)) {
        findings.extend(node::findings(node, status));
        findings.extend(machine::findings(node, status.unix_ms));
    }
    if findings.iter().all(|finding| finding.code != "clock") {
        findings.extend(cluster::clock_spread(status));
    }
    // The disks of one machine report the same.
    let mut seen = BTreeSet::new();
    findings.retain(|finding| seen.insert(finding.problem.clone()));
    findings.sort_by_key(|finding| finding.severity != "critical");
    let repeated = findings.iter().filter(|finding| !SHOWN_ELSEWHERE.contains(&&*finding.code));
    status.warnings = repeated.map(|finding| format!("{}: {}", finding.problem, finding.remedy)).collect();
    findings.extend(cluster::single_domain(status));
    status.findings = findings;
}

fn is_retired(node: &NodeStatus) -> bool {
    node.leaving == "drained" && node.replica_of == 0
}

/// The name by which commands take the node's machine.
fn machine_of(node: &NodeStatus) -> &str {
    if node.peer_address.is_empty() { &node.zone } else { host_of(&node.peer_address) }
}

fn short_id(node: &NodeStatus) -> &str {
    node.node_id.get(..8).unwrap_or(&node.node_id)
}

fn name_of(node: &NodeStatus) -> String {
    let separator = if node.folder.is_empty() { "" } else { ":" };
    format!("node {} on {}{separator}{}", short_id(node), machine_of(node), node.folder)
}
