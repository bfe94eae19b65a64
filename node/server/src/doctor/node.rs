//! Findings about one node and its disk.

use holdfast_core::versions::SKEW_MS_MAX;
use holdfast_proto::v1::{Finding, NodeDetails, NodeReport, NodeStatus, StatusResponse};
use node_cluster::CLOCK_REMEDY;

use super::{DAY_MS, is_retired, machine_of, name_of, short_id};

const USED_PERCENT_MAX: u64 = 85;

pub(super) fn findings(node: &NodeStatus, status: &StatusResponse) -> Vec<Finding> {
    let mut findings = Vec::from_iter(maintenance(node, status).or_else(|| presence(node)));
    let Some(report) = &node.report else { return findings };
    let index_space = index_space(node, report);
    // The remedy for a full data disk does not help against a full index-dir.
    let is_explained =
        node.full && report.free_bytes / 2 > report.reserve_bytes.unwrap_or(0) && index_space.is_some();
    findings.extend(space(node, report).filter(|_| !is_explained));
    findings.extend(index_space);
    findings.extend(clock(node, report));
    let Some(details) = &node.details else { return findings };
    findings.extend(scrub(node, report, details));
    findings.extend(refill(node, details));
    findings.extend(corruption(node, details));
    if details.stuck_partitions > 0 {
        findings.push(Finding::warning(
            "move-stuck",
            format!(
                "{} partitions cannot finish moving, because {} cannot read or copy some of their objects",
                details.stuck_partitions,
                name_of(node)
            ),
            "free space on it if it is full, or else restore, delete or purge the objects that the findings of corruption name: until then these partitions still count on the replica that they are leaving. If that one is gone for good, run `holdfast cluster lost` for it",
        ));
    }
    findings.extend(details.repair_holds.iter().map(|(zone, reason)| {
        let problem =
            format!("the absent replicas of zone {zone} are not restored elsewhere, because {reason}");
        Finding::warning(
            "repair-held",
            problem,
            "bring its machine or disk back, replace it, or add a machine",
        )
    }));
    findings
}

fn refill(node: &NodeStatus, details: &NodeDetails) -> Option<Finding> {
    let partitions = details.refilling_partitions;
    (partitions > 0).then(|| {
        Finding::critical(
            "corruption",
            format!("{} is refilling its index from other replicas in {partitions} partitions", name_of(node)),
            "start any node that is down, and run `holdfast cluster lost` for one whose disk is gone. If this still lasts, too few replicas remain: start this node once with --accept-loss, which may lose recent writes",
        )
    })
}

fn corruption(node: &NodeStatus, details: &NodeDetails) -> Option<Finding> {
    if details.corrupt_objects == 0 && details.corrupt_partitions <= details.refilling_partitions {
        return None;
    }
    let mut problem =
        format!("{} has unrepaired corruption in {} partitions", name_of(node), details.corrupt_partitions);
    // Quoted and escaped, since a key is a user's text.
    let names = Vec::from_iter(details.corrupt_names.iter().map(|name| format!("{name:?}")));
    if !names.is_empty() {
        let unnamed = details.corrupt_objects.saturating_sub(names.len() as u64);
        let rest = if unnamed == 0 { String::new() } else { format!(" and {unnamed} more") };
        problem = format!("{problem}, of the objects {}{rest}", names.join(", "));
    }
    Some(Finding::critical(
        "corruption",
        problem,
        "start any node that is down. If this lasts, no replica is intact: the node's log names the objects, which you must restore or delete. Where versions or a trash keep them, use `holdfast versions purge`",
    ))
}

/// It names the machine only if all its disks are in maintenance, because an operator may conclude that it can be stopped.
fn maintenance(node: &NodeStatus, status: &StatusResponse) -> Option<Finding> {
    if node.maintenance_until_unix_ms == 0 {
        return None;
    }
    let machine = machine_of(node);
    let mut disks = status.nodes.iter().filter(|disk| machine_of(disk) == machine && !is_retired(disk));
    let (name, event, argument) = if disks.all(|disk| disk.maintenance_until_unix_ms > 0) {
        (machine.to_owned(), "Holdfast has restarted there with all its disks", machine)
    } else {
        (name_of(node), "a new disk has replaced it", short_id(node))
    };
    let minutes = node.maintenance_until_unix_ms.saturating_sub(status.unix_ms).div_ceil(60_000);
    Some(Finding::warning(
        "maintenance",
        format!("{name} is in maintenance for up to {minutes} more minutes"),
        format!("it ends once {event}, or with `holdfast cluster maintenance {argument} --end`"),
    ))
}

fn presence(node: &NodeStatus) -> Option<Finding> {
    let name = name_of(node);
    if node.reachable {
        let remedy = "ask again, or upgrade it if it is older than 0.4.0";
        return node
            .details
            .is_none()
            .then(|| Finding::warning("unknown", format!("{name} could not be examined"), remedy));
    }
    let remedy = if node.registered {
        "it is still registered: if this lasts, check its peer port, and that it has the cluster's current secrets".to_owned()
    } else {
        format!(
            "start or replace it. To go on without it while its partitions have a quorum, run `holdfast cluster drain {}`, or retire its machine",
            short_id(node)
        )
    };
    Some(Finding::warning("node-down", format!("{name} is down"), remedy))
}

/// The setting `capacity` may offer only a part of the disk.
fn space(node: &NodeStatus, report: &NodeReport) -> Option<Finding> {
    let remedy = "delete objects, or add disks or a machine";
    if node.full {
        return Some(Finding::critical(
            "space",
            format!("{} is full, and refuses new objects", name_of(node)),
            remedy,
        ));
    }
    let usable_bytes = node.capacity.saturating_sub(report.reserve_bytes.unwrap_or(0));
    let used_bytes = node.capacity.saturating_sub(report.free_bytes).max(report.bytes);
    // What is stored may reach into the reserve.
    let percent = used_bytes.saturating_mul(100).checked_div(usable_bytes)?.min(100);
    (percent >= USED_PERCENT_MAX)
        .then(|| Finding::warning("space", format!("{} is {percent} % full", name_of(node)), remedy))
}

fn index_space(node: &NodeStatus, report: &NodeReport) -> Option<Finding> {
    let free_bytes = report.index_free_bytes?;
    let reserve_bytes = report.reserve_bytes?;
    let remedy = "free some space there, or restart the machine with a larger index-dir or without one";
    let problem = format!("the index-dir of {} has only {} MiB free", name_of(node), free_bytes >> 20);
    if node.full && free_bytes / 2 < reserve_bytes {
        return Some(Finding::critical(
            "space",
            format!("{problem}, so the node refuses new objects"),
            remedy,
        ));
    }
    (free_bytes / 2 < reserve_bytes).then(|| Finding::warning("space", problem, remedy))
}

fn clock(node: &NodeStatus, report: &NodeReport) -> Option<Finding> {
    let subject = format!("the clock of node {} at {}", node.node_id, node.client_url);
    if report.clock_jump_ms > 0 {
        let hours = report.clock_jump_ms / 3_600_000;
        let problem =
            format!("{subject} has jumped {hours} hours ahead, so it ends no lock and expires nothing");
        return Some(Finding::warning("clock", problem, CLOCK_REMEDY));
    }
    (report.clock_offset_ms >= SKEW_MS_MAX).then(|| {
        let problem = format!(
            "{subject} is {} minutes or more from every other machine's",
            report.clock_offset_ms / 60_000
        );
        Finding::warning("clock", problem, "check `date -u` there, and run NTP")
    })
}

fn scrub(node: &NodeStatus, report: &NodeReport, details: &NodeDetails) -> Option<Finding> {
    let age_ms_max = details.scrub_every_ms.saturating_mul(2).max(DAY_MS);
    let problem = match report.scrubbed_ms_ago {
        Some(age_ms) if age_ms > age_ms_max => {
            format!("{} was last scrubbed {} days ago", name_of(node), age_ms / DAY_MS)
        }
        _ if report.scrub_late => format!("the scrub of {} is late", name_of(node)),
        _ => return None,
    };
    Some(Finding::warning(
        "scrub",
        problem,
        "run `holdfast cluster scrub`, and raise scrub-every-s if the disk is too slow",
    ))
}
