//! Findings about the cluster as a whole.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::placement::ClockSpan;
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_proto::v1::{EtcdMember, Finding, StatusResponse};

use super::{DAY_MS, is_retired, short_id};

/// A nightly backup may fail once.
const BACKUP_AGE_MS_MAX: u64 = 2 * DAY_MS;
const SETTINGS_PERCENT_MAX: u64 = 80;

pub(super) fn findings(status: &StatusResponse) -> impl Iterator<Item = Finding> {
    let single =
        [partitions, registry, paused, versions, secrets, disk_keys, unencrypted, backup, settings, access];
    single.into_iter().filter_map(|check| check(status)).chain(losses(status)).chain(etcd(status))
}

/// Many clusters are on one machine by choice, so this is no line of `warnings`.
pub(super) fn single_domain(status: &StatusResponse) -> Option<Finding> {
    let loss = &status.risks.iter().find(|risk| risk.domains == 1)?.loss;
    let remedy = format!("spread the cluster over three {loss}s, or rely on backups");
    Some(Finding::warning("loss", format!("all replicas share one {loss}"), remedy))
}

/// Each clock can be near another, while two are too far apart to date a write without the third.
pub(super) fn clock_spread(status: &StatusResponse) -> Option<Finding> {
    let nodes = status.nodes.iter().filter(|node| !is_retired(node));
    let clocks = nodes.filter_map(|node| Some((node.details.as_ref()?.unix_ms?, super::machine_of(node))));
    let (earliest_unix_ms, behind) = clocks.clone().min()?;
    let (latest_unix_ms, ahead) = clocks.max()?;
    let span = ClockSpan { earliest_unix_ms, latest_unix_ms };
    (!span.agree()).then(|| {
        let minutes = span.spread_ms() / 60_000;
        let problem = format!("the clocks of {behind} and {ahead} are {minutes} minutes apart");
        Finding::warning("clock", problem, "check `date -u` on both, and run NTP")
    })
}

fn partitions(status: &StatusResponse) -> Option<Finding> {
    let Some(counts) = status.partitions else {
        return Some(Finding::critical(
            "unavailable",
            "this node has no layout",
            "start the other machines, and read its log",
        ));
    };
    let down = status.nodes.iter().filter(|node| !node.reachable && node.replica_of > 0);
    if counts.unavailable > 0 {
        let ids = Vec::from_iter(down.map(short_id)).join(" ");
        let start = match status.coding.as_str() {
            "" => "start the nodes that are down",
            _ => "start the nodes that are down: without their shards, large objects cannot be rebuilt",
        };
        let remedy = format!("{start}. If their disks are gone for good, run `holdfast cluster lost {ids}`");
        return Some(Finding::critical(
            "unavailable",
            format!("{} partitions have no quorum", counts.unavailable),
            remedy,
        ));
    }
    // A node that is down has a finding of its own.
    (counts.degraded > 0 && down.count() == 0).then(|| {
        let problem = format!("{} partitions lack an up-to-date replica", counts.degraded);
        Finding::warning("degraded", problem, "stop no machine until `holdfast cluster wait` succeeds")
    })
}

fn losses(status: &StatusResponse) -> Vec<Finding> {
    let remedy = "with three disks or more, run `holdfast cluster apply --replication 3`";
    let has_disks = status.risks.iter().any(|risk| risk.loss == "disk" && risk.domains > 1);
    let problem = match status.replication {
        1 => "each object has one replica, so any disk's failure loses data",
        2 => "each object has two replicas, so any disk's failure stops reads and writes",
        _ => return uneven_domains(status).collect(),
    };
    Vec::from_iter(has_disks.then(|| Finding::warning("loss", problem, remedy)))
}

/// The risks count absent and full nodes as lost, and those have findings of their own.
fn uneven_domains(status: &StatusResponse) -> impl Iterator<Item = Finding> {
    let is_settled = status.partitions.is_some_and(|counts| counts.moving == 0)
        && status.nodes.iter().all(|node| !node.full && (node.report.is_some() || node.replica_of == 0));
    status.risks.iter().filter(move |risk| is_settled && risk.domains > 1 && risk.partitions > 0).map(
        |risk| {
            Finding::warning(
                "loss",
                format!(
                    "losing one of the {} {}s would leave {} partitions without a quorum",
                    risk.domains, risk.loss, risk.partitions
                ),
                format!("use three or more {}s, and give the nodes of one machine the same zone", risk.loss),
            )
        },
    )
}

fn registry(status: &StatusResponse) -> Option<Finding> {
    if !status.registry_connected {
        let problem = "the registry is unreachable or has no quorum, so failed nodes are not replaced";
        return Some(Finding::critical(
            "etcd",
            problem,
            "start its machines, or see \"etcd is lost\" in docs/operations.md",
        ));
    }
    (!status.registry_alarm.is_empty())
        .then(|| Finding::critical("etcd", "the registry refuses writes", &status.registry_alarm))
}

fn etcd(status: &StatusResponse) -> Vec<Finding> {
    let members = || status.machine.iter().flat_map(|machine| &machine.etcd_members);
    let mut findings = Vec::new();
    for member in members() {
        let host = node_cluster::host_of(&member.url);
        let is_announced = status
            .nodes
            .iter()
            .any(|node| super::machine_of(node) == host && node.maintenance_until_unix_ms > 0);
        if member.leaving {
            let problem = format!("{host} has not finished handing over its seat in etcd");
            findings.push(Finding::warning(
                "etcd",
                problem,
                format!("run `holdfast cluster retire {host}` again"),
            ));
        } else if !is_announced {
            findings.extend(reach_of(status, member));
        }
    }
    let minors = BTreeSet::from_iter(members().filter_map(|member| Some(member.version.rsplit_once('.')?.0)));
    if minors.len() > 1 {
        let problem =
            format!("the members of etcd run the versions {}", Vec::from_iter(minors).join(" and "));
        findings.push(Finding::warning(
            "version",
            problem,
            "upgrade etcd on the other machines, one at a time",
        ));
    }
    findings
}

/// One machine cannot tell a member that is down from a cut link, so the polls of the other members' machines count too.
fn reach_of(status: &StatusResponse, own: &EtcdMember) -> Option<Finding> {
    let url = &own.url;
    let seats = Vec::from_iter(status.machine.iter().flat_map(|machine| &machine.etcd_members));
    let seated = status.nodes.iter().filter(|node| {
        seats
            .iter()
            .any(|seat| node_cluster::host_of(&seat.url).eq_ignore_ascii_case(super::machine_of(node)))
    });
    let polls = seated.filter_map(|node| node.details.as_ref()?.machine.as_ref());
    let seen = polls.flat_map(|machine| &machine.etcd_members).filter(|member| member.url == *url);
    let seen = Vec::from_iter(seen.chain([own]));
    if seen.iter().all(|member| member.healthy && !member.cut_off) {
        return None;
    }
    if seen.iter().any(|member| member.healthy) {
        let problem = format!("only some machines reach etcd at {url}");
        let remedy = "if this lasts, check that all members reach that port and the next one";
        return Some(Finding::warning("etcd", problem, remedy));
    }
    let host = node_cluster::host_of(url);
    let remedy = format!("start that machine and read its log, or run `holdfast cluster retire {host}`");
    Some(Finding::warning("etcd", format!("etcd is down at {url}"), remedy))
}

fn paused(status: &StatusResponse) -> Option<Finding> {
    status.paused.then(|| {
        Finding::warning("paused", "rebalancing and repair are paused", "run `holdfast cluster resume`")
    })
}

fn versions(status: &StatusResponse) -> Option<Finding> {
    let versions = BTreeSet::from_iter(
        status.nodes.iter().filter(|node| node.reachable).map(|node| &*node.software_version),
    );
    (versions.len() > 1).then(|| {
        let problem = format!("the nodes run the versions {}", Vec::from_iter(versions).join(" and "));
        Finding::warning("version", problem, "finish the upgrade")
    })
}

fn secrets(status: &StatusResponse) -> Option<Finding> {
    let nodes = status.nodes.iter().filter(|node| !is_retired(node));
    let all = Vec::from_iter(nodes.filter_map(|node| node.details.as_ref()?.secrets.as_ref()));
    let problem = if all.iter().any(|secrets| secrets.peer_keys.len() > 1) {
        "a rotation of the secrets is unfinished, and the old ones still work"
    } else if all.iter().any(|secrets| secrets.id != all[0].id) {
        "the nodes have different secrets files"
    } else {
        return None;
    };
    Some(Finding::warning(
        "rotation",
        problem,
        "run `holdfast cluster rotate secrets` again, or finish your edit on every machine",
    ))
}

/// Machines may each have a key of their own. But beside machines that share one, another key is probably a retired one.
fn disk_keys(status: &StatusResponse) -> Option<Finding> {
    let mut machines_by_key = BTreeMap::<_, BTreeSet<_>>::new();
    for node in status.nodes.iter().filter(|node| !is_retired(node)) {
        let machine = node.details.as_ref().and_then(|details| details.machine.as_ref());
        match machine.map_or(&[][..], |machine| &machine.disk_keys) {
            [] => {}
            [only] => drop(machines_by_key.entry(only).or_default().insert(super::machine_of(node))),
            // An unfinished rotation has a finding of its own.
            _ => return None,
        }
    }
    let mut groups = Vec::from_iter(machines_by_key.into_values());
    groups.sort_by_key(BTreeSet::len);
    let sharing = groups.pop().filter(|machines| machines.len() > 1)?;
    let others = BTreeSet::from_iter(groups.into_iter().flatten().filter(|host| !sharing.contains(host)));
    (!others.is_empty()).then(|| {
        Finding::warning(
            "rotation",
            format!("the disk key of {} is not the one that the other machines share", Vec::from_iter(others).join(" and ")),
            "if it is from an outdated copy of cluster/, add the current key there: see \"Rotate the disk key by hand\" in docs/rotation.md",
        )
    })
}

/// One plain replica exposes the objects that the others encrypt.
fn unencrypted(status: &StatusResponse) -> Option<Finding> {
    let nodes = status.nodes.iter().filter(|node| node.reachable && !is_retired(node));
    let (encrypted, plain): (Vec<_>, Vec<_>) = nodes.partition(|node| node.encrypted);
    let hosts = Vec::from_iter(BTreeSet::from_iter(plain.into_iter().map(super::machine_of)));
    (!encrypted.is_empty() && !hosts.is_empty()).then(|| {
        Finding::warning(
            "unencrypted",
            format!("data is not encrypted on {}, unlike on the other nodes", hosts.join(" and ")),
            "see \"Encrypt an existing cluster\" in docs/encryption.md",
        )
    })
}

fn backup(status: &StatusResponse) -> Option<Finding> {
    // A backup of the whole cluster covers every bucket.
    let of_cluster = status.backups_unix_ms.get("").copied().unwrap_or(0);
    let oldest = status.backups_unix_ms.iter().map(|(bucket, at)| (of_cluster.max(*at), bucket)).min();
    let problem = match oldest.map(|(at, bucket)| (status.unix_ms.saturating_sub(at), bucket)) {
        None => "no backup is recorded".to_owned(),
        Some((..=BACKUP_AGE_MS_MAX, _)) => return None,
        Some((age_ms, bucket)) if bucket.is_empty() => {
            format!("the last backup is {} days old", age_ms / DAY_MS)
        }
        Some((age_ms, bucket)) => {
            format!("the last backup of bucket {bucket} is {} days old", age_ms / DAY_MS)
        }
    };
    Some(Finding::warning("backup", problem, "run `holdfast backup` every night"))
}

fn settings(status: &StatusResponse) -> Option<Finding> {
    let percent = status.settings_bytes * 100 / BODY_BYTES_MAX as u64;
    (percent >= SETTINGS_PERCENT_MAX).then(|| {
        Finding::warning(
            "settings",
            format!("the settings take {percent} % of their 1 MiB"),
            "remove unused keys, buckets and hooks",
        )
    })
}

fn access(status: &StatusResponse) -> Option<Finding> {
    (!status.access_warning.is_empty())
        .then(|| Finding::critical("open-access", &status.access_warning, "secure the node"))
}
