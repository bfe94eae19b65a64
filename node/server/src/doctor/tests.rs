//! Each fault of a healthy status gives its finding, and no other.

use holdfast_proto::v1::*;

use super::{DAY_MS, examine};

const NOW_MS: u64 = 1000 * DAY_MS;

fn healthy() -> StatusResponse {
    let node = |host: &str| NodeStatus {
        node_id: host.repeat(32),
        peer_address: format!("{host}:7071"),
        reachable: true,
        replica_of: 1024,
        capacity: 1000,
        report: Some(NodeReport { free_bytes: 500, ..Default::default() }),
        details: Some(NodeDetails { secrets: Some(Default::default()), ..Default::default() }),
        ..Default::default()
    };
    StatusResponse {
        nodes: ["a", "b", "c"].map(node).into(),
        partitions: Some(PartitionCounts { total: 1024, whole: 1024, ..Default::default() }),
        risks: vec![Risk { loss: "disk".into(), partitions: 0, domains: 3 }],
        backups_unix_ms: [(String::new(), NOW_MS - DAY_MS), ("once".into(), 1)].into(),
        registry_connected: true,
        replication: 3,
        unix_ms: NOW_MS,
        ..Default::default()
    }
}

fn found(fault: impl FnOnce(&mut StatusResponse)) -> String {
    let mut status = healthy();
    fault(&mut status);
    examine(&mut status);
    Vec::from_iter(status.findings.iter().map(|it| format!("{} {}", it.severity, it.code))).join(", ")
}

fn report(status: &mut StatusResponse) -> &mut NodeReport {
    status.nodes[1].report.as_mut().unwrap()
}

fn details(status: &mut StatusResponse) -> &mut NodeDetails {
    status.nodes[1].details.as_mut().unwrap()
}

#[test]
fn each_fault_has_one_finding() {
    assert_eq!(found(|_| {}), "");
    assert_eq!(found(|it| it.partitions = None), "critical unavailable");
    assert_eq!(found(|it| it.partitions.as_mut().unwrap().degraded = 1), "warning degraded");
    assert_eq!(found(|it| it.nodes[1].reachable = false), "warning node-down");
    assert_eq!(found(|it| it.nodes[1].details = None), "warning unknown");
    assert_eq!(found(|it| it.nodes[1].full = true), "critical space");
    assert_eq!(found(|it| it.nodes[1].software_version = "0.3.0".into()), "warning version");
    assert_eq!(found(|it| it.replication = 2), "warning loss");
    assert_eq!(found(|it| it.risks[0].partitions = 1), "warning loss");
    assert_eq!(found(|it| it.risks[0].domains = 1), "warning loss");
    assert_eq!(found(|it| it.registry_connected = false), "critical etcd");
    assert_eq!(found(|it| it.nodes[1].encrypted = true), "warning unencrypted");
    assert_eq!(found(|it| it.nodes.iter_mut().for_each(|node| node.encrypted = true)), "");
    assert_eq!(found(|it| it.paused = true), "warning paused");
    assert_eq!(found(|it| it.unix_ms += 2 * DAY_MS), "warning backup");
    assert_eq!(found(|it| it.backups_unix_ms.clear()), "warning backup");
    assert_eq!(found(|it| it.settings_bytes = 900_000), "warning settings");
    assert_eq!(found(|it| report(it).free_bytes = 150), "warning space");
    assert_eq!(found(|it| report(it).clock_offset_ms = DAY_MS), "warning clock");
    assert_eq!(found(|it| report(it).scrubbed_ms_ago = Some(20 * DAY_MS)), "warning scrub");
    assert_eq!(found(|it| details(it).corrupt_partitions = 1), "critical corruption");
    assert_eq!(found(|it| details(it).stuck_partitions = 1), "warning move-stuck");
    assert_eq!(found(|it| details(it).secrets.as_mut().unwrap().id = "other".into()), "warning rotation");
}

#[test]
fn maintenance_names_the_machine_only_if_it_covers_all_its_disks() {
    let findings_with = |disks: usize| {
        let mut status = healthy();
        status.nodes[1].peer_address = "a:7072".into();
        for node in &mut status.nodes[..disks] {
            node.maintenance_until_unix_ms = NOW_MS + 300_000;
        }
        examine(&mut status);
        status.findings.retain(|finding| finding.code == "maintenance");
        assert_eq!(status.findings.len(), 1);
        status.findings.remove(0)
    };
    let one = findings_with(1);
    assert_eq!(one.problem, "node aaaaaaaa on a is in maintenance for up to 5 more minutes");
    assert!(one.remedy.ends_with("`holdfast cluster maintenance aaaaaaaa --end`"), "{}", one.remedy);
    let both = findings_with(2);
    assert_eq!(both.problem, "a is in maintenance for up to 5 more minutes");
    assert!(both.remedy.ends_with("`holdfast cluster maintenance a --end`"), "{}", both.remedy);
}

#[test]
fn a_node_that_refills_its_index_is_not_told_to_delete_objects() {
    let mut status = healthy();
    details(&mut status).corrupt_partitions = 7;
    details(&mut status).refilling_partitions = 7;
    examine(&mut status);
    let [finding] = &status.findings[..] else { panic!("{:?}", status.findings) };
    assert_eq!(
        finding.problem,
        "node bbbbbbbb on b is refilling its index from other replicas in 7 partitions"
    );
    assert!(finding.remedy.contains("holdfast cluster lost"), "{}", finding.remedy);
}

#[test]
fn a_disk_that_reaches_into_its_reserve_is_at_most_100_percent_full() {
    let mut status = healthy();
    report(&mut status).reserve_bytes = Some(100);
    report(&mut status).free_bytes = 80;
    examine(&mut status);
    assert_eq!(status.findings[0].problem, "node bbbbbbbb on b is 100 % full");
}

#[test]
fn clocks_that_drift_in_both_directions_are_found() {
    for (step_minutes, expected) in [(7, ""), (10, "warning clock")] {
        let drift = |status: &mut StatusResponse| {
            for (node, steps) in status.nodes.iter_mut().zip(0..) {
                node.details.as_mut().unwrap().unix_ms = Some(NOW_MS + steps * step_minutes * 60_000);
            }
        };
        assert_eq!(found(drift), expected);
    }
}

#[test]
fn certificates_warn_from_30_days_unless_acme_is_still_on_time() {
    for (automatic, days_left, expected) in [
        (false, 31, ""),
        (false, 30, "warning certificate"),
        (false, 7, "critical certificate"),
        (true, 29, ""),
        (true, 22, "warning certificate"),
    ] {
        let expires_unix_s = (NOW_MS + days_left * DAY_MS) / 1000;
        let issued_unix_s = expires_unix_s - 90 * 86_400;
        let certificate = CertificateStatus {
            id: "1".into(),
            automatic,
            issued_unix_s,
            expires_unix_s,
            ..Default::default()
        };
        assert_eq!(found(|it| details(it).certificates.push(certificate)), expected, "{days_left} days");
    }
}

#[test]
fn a_member_of_etcd_that_another_machine_reaches_is_not_called_down() {
    let seen = |healthy| {
        let member = EtcdMember { url: "https://b:7068".into(), healthy, ..Default::default() };
        Some(MachineStatus { etcd_members: vec![member], ..Default::default() })
    };
    for (is_reached, problem) in
        [(false, "etcd is down at https://b:7068"), (true, "only some machines reach etcd at https://b:7068")]
    {
        let mut status = StatusResponse { machine: seen(false), ..healthy() };
        details(&mut status).machine = seen(is_reached);
        examine(&mut status);
        assert_eq!(Vec::from_iter(status.findings.iter().map(|it| &it.problem)), [problem]);
    }
}

#[test]
fn a_disk_key_that_differs_from_a_shared_one_is_found() {
    for (keys, expected) in [("kkk", ""), ("klm", ""), ("kkl", "warning rotation")] {
        let give_keys = |status: &mut StatusResponse| {
            for (node, key) in status.nodes.iter_mut().zip(keys.chars()) {
                let machine = MachineStatus { disk_keys: vec![key.to_string()], ..Default::default() };
                node.details.as_mut().unwrap().machine = Some(machine);
            }
        };
        assert_eq!(found(give_keys), expected, "{keys}");
    }
}
