//! Findings about the machine of a node: its disks, keys and certificates.

use holdfast_proto::v1::{CertificateStatus, Finding, NodeStatus};

use super::machine_of;
use crate::host::next_start;
use crate::rotation::LACKS_DATA_KEY;

const DAY_S: u64 = 86_400;
const NOTICE_S: u64 = 30 * DAY_S;

pub(super) fn findings(node: &NodeStatus, now_unix_ms: u64) -> Vec<Finding> {
    let Some(details) = &node.details else { return Vec::new() };
    let machine = details.machine.clone().unwrap_or_default();
    let host = machine_of(node);
    let obstacle = details.secrets.as_ref().map_or("", |secrets| &secrets.obstacle);
    let is_fatal = obstacle == LACKS_DATA_KEY;
    let own = machine.findings.into_values().chain(is_fatal.then(|| next_start(obstacle)));
    let mut findings =
        Vec::from_iter(own.map(|it| Finding { problem: format!("on {host}, {}", it.problem), ..it }));
    for (folder, fault) in machine.disks.iter().filter(|(_, fault)| !fault.is_empty()) {
        let problem = format!("{folder} at {host} is not in use: {fault}");
        findings.push(Finding::warning("disk-down", problem, "repair or replace the disk"));
    }
    if !obstacle.is_empty() && !is_fatal {
        let problem = format!("{host} has not finished applying its secrets file: {obstacle}");
        findings.push(Finding::warning(
            "rotation",
            problem,
            "give every machine each phase in turn, as `holdfast cluster rotate secrets` does",
        ));
    }
    if machine.disk_keys.len() > 1 {
        let problem = format!("{host} still lists an old disk key");
        findings.push(Finding::warning(
            "rotation",
            problem,
            "finish the rotation with `holdfast cluster rotate disk-key`",
        ));
    }
    let authorities = machine
        .certificates
        .iter()
        .filter(|it| it.kind == "ca" && it.issuer.starts_with(crate::config::PRIVATE_CA));
    if authorities.count() > 1 {
        let problem = format!("etcd on {host} still trusts the old CA");
        findings.push(Finding::warning(
            "rotation",
            problem,
            "run `holdfast cluster rotate certificates --new-ca` again",
        ));
    }
    let certificates = details.certificates.iter().chain(&machine.certificates);
    findings.extend(certificates.filter_map(|certificate| expiry(certificate, host, now_unix_ms / 1000)));
    findings
}

fn expiry(certificate: &CertificateStatus, host: &str, now_unix_s: u64) -> Option<Finding> {
    let CertificateStatus { kind, name, expires_unix_s, issued_unix_s, automatic, .. } = certificate;
    // ACME renews when a third of the lifetime is left, which may be far less than 30 days.
    let notice_s =
        if *automatic { NOTICE_S.min(expires_unix_s.saturating_sub(*issued_unix_s) / 4) } else { NOTICE_S };
    let left_s = expires_unix_s.saturating_sub(now_unix_s);
    let state = match left_s {
        _ if certificate.id.is_empty() => "has not been issued".to_owned(),
        0 => "has expired".to_owned(),
        _ if left_s <= notice_s => format!("expires within {} days", left_s.div_ceil(DAY_S)),
        _ => return None,
    };
    let remedy = if *automatic {
        "search the node's log for `ACME: the order failed`"
    } else if !certificate.issuer.starts_with(crate::config::PRIVATE_CA) {
        "replace its files, which needs no restart"
    } else if kind == "ca" {
        "run `holdfast cluster rotate certificates --new-ca`"
    } else {
        "run `holdfast cluster rotate certificates`"
    };
    let owner = if name.is_empty() { host } else { name };
    let finding = if left_s <= notice_s / 4 { Finding::critical } else { Finding::warning };
    Some(finding("certificate", format!("the {kind} certificate of {owner} {state}"), remedy))
}
