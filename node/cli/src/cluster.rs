//! `node cluster status` and `node cluster wait`.

use std::fmt::Write as _;
use std::io::IsTerminal as _;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use clap::Args;
use comfy_table::{Cell, CellAlignment, Table, presets};
use holdfast::{Client, ClientOptions, ClusterStatus, Health, NodeReport, NodeStatus, WorkerStatus};
use holdfast_proto::v1;
use indicatif::BinaryBytes;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::check::{LOOK_TIMEOUT, until_passed, without};
use super::failure::Failure;
use super::machines::{host_in, machine_of};
use super::output::{duration_text, print, print_json, time_text};
use super::{Connection, Credentials};

/// Between looks of a person.
const WATCH_EVERY: Duration = Duration::from_secs(1);

/// Show node and partition health, as seen by the responding node.
#[derive(Args, Clone, Debug)]
pub struct ShowStatus {
    #[command(flatten)]
    connection: Connection,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Refresh every second
    #[arg(long, conflicts_with = "json")]
    watch: bool,
    /// Show the background workers of the responding node instead
    #[arg(long, conflicts_with = "watch")]
    workers: bool,
}

/// Wait until enough nodes are up and every partition is healthy.
#[derive(Args, Clone, Debug)]
pub struct Wait {
    /// Node addresses, separated by commas
    #[arg(
        long,
        env = "HOLDFAST_ENDPOINT",
        value_delimiter = ',',
        value_name = "URL",
        value_parser = super::parse_endpoint,
        default_value = "http://127.0.0.1:7070"
    )]
    endpoint: Vec<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// Nodes that must be registered, reachable and in the layout
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    nodes: usize,
    /// Also wait until no partition is moving
    #[arg(long)]
    rebalanced: bool,
    /// How long to wait, such as 30s
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = super::moment::parse_duration)]
    timeout: Duration,
}

impl ShowStatus {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        if self.workers {
            return show_workers(&client, self.json).await;
        }
        if self.watch {
            return watch(&client).await;
        }
        let (status, wire) = client.wire_status(None).await?;
        if self.json {
            print_json(&status_json(&status, &wire))
        } else {
            print(status_text(&status, &wire).as_bytes())
        }
    }
}

async fn show_workers(client: &Client, as_json: bool) -> Result<(), Failure> {
    let (node, workers) = client.workers().await?;
    if workers.is_empty() {
        return Err(Failure::failed(format!("node {node} does not report its workers: upgrade it")));
    }
    let (mut table, mut list) = (Table::new(), Vec::new());
    table.load_style(presets::NOTHING).set_header(["WORKER", "STATE", "STEPS", "LAST STEP", "AGO"]);
    for WorkerStatus { name, ended, steps, last_step, .. } in workers {
        let ((step, ms), state) = (last_step.unzip(), if ended { "ended" } else { "running" });
        list.push(json!({ "name": name, "ended": ended, "steps": steps, "last_step": step, "last_step_ms_ago": ms }));
        let ago = ms.map(Duration::from_millis).map(duration_text).unwrap_or_default();
        table.add_row([name, state.to_owned(), steps.to_string(), step.unwrap_or_default(), ago]);
    }
    match as_json {
        true => print_json(&json!({ "node_id": node.to_string(), "workers": list })),
        false => print(format!("node {node}\n{}\n", table.trim_fmt()).as_bytes()),
    }
}

async fn watch(client: &Client) -> Result<(), Failure> {
    // From the top left corner, over what stood there.
    let clear = if std::io::stdout().is_terminal() { "\x1b[H\x1b[J" } else { "" };
    loop {
        let text = match client.wire_status(None).await {
            Ok((status, wire)) => status_text(&status, &wire),
            Err(error) => format!("{error}\n"),
        };
        print(format!("{clear}{text}").as_bytes())?;
        sleep(WATCH_EVERY).await;
    }
}

impl Wait {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let options = ClientOptions { timeout: LOOK_TIMEOUT, ..ClientOptions::new(&self.endpoint) };
        let client = self.credentials.client(options)?;
        let moving = AtomicU32::new(0);
        let look = async |within_ms| {
            let (status, wire) = client.wire_status(Some(without(&[], within_ms))).await?;
            moving.store(status.partitions.moving, Relaxed);
            // A node before 0.4.0 makes no check.
            let mut result = wire.check.unwrap_or_default();
            result.obstacles.splice(..0, self.missing(&status));
            Ok(result)
        };
        until_passed("not ready", self.timeout, look).await?;
        if let moving @ 1.. = moving.into_inner() {
            eprintln!(
                "note: {moving} partitions are healthy but still moving: --rebalanced waits for that too"
            );
        }
        Ok(())
    }

    fn missing(&self, status: &ClusterStatus) -> Option<String> {
        let ready =
            status.nodes.iter().filter(|node| node.registered && node.member && is_up(status, node)).count();
        let partitions = status.partitions;
        if ready < self.nodes {
            let joining = status.nodes.iter().filter(|node| node.registered && !node.member).count();
            let hint = if joining > 0 {
                format!(" and in the layout; {joining} more are outside it")
            } else {
                String::new()
            };
            Some(format!("{ready} of {} nodes are up{hint}", self.nodes))
        } else if partitions.total == 0 || partitions.whole < partitions.total {
            Some(format!("{} of {} partitions are healthy", partitions.whole, partitions.total))
        } else if self.rebalanced && partitions.moving > 0 {
            Some(format!("{} partitions are moving", partitions.moving))
        } else {
            None
        }
    }
}

/// The one that answers is up, whatever it says of itself.
pub(super) fn is_up(status: &ClusterStatus, node: &NodeStatus) -> bool {
    node.reachable || node.node_id == status.node_id
}

fn status_text(status: &ClusterStatus, wire: &v1::StatusResponse) -> String {
    let health = &Health::of(wire.clone());
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header([
        "NODE",
        "ADDRESS",
        "ZONE",
        "STATE",
        "REPLICA OF",
        "LEADS",
        "HOLDS",
        "FREE",
        "SCRUBBED",
        "VERSION",
        "GARBAGE",
        "MACHINE",
    ]);
    for (node, more) in status.nodes.iter().zip(&wire.nodes) {
        let maintenance = if more.maintenance_until_unix_ms > 0 { ", in maintenance" } else { "" };
        let state =
            if holds_only_seat(wire, more) { "drained, but in etcd" } else { state_text(status, node) };
        let number = |count: u32| Cell::new(count).set_alignment(CellAlignment::Right);
        let told = |text: fn(NodeReport) -> String| {
            Cell::new(node.report.map_or_else(|| "?".to_owned(), text)).set_alignment(CellAlignment::Right)
        };
        table.add_row([
            Cell::new(node.node_id),
            Cell::new(&node.client_url),
            Cell::new(&node.zone),
            Cell::new([state, maintenance].concat()),
            number(node.replica_of),
            number(node.leads),
            told(|report| BinaryBytes(report.bytes).to_string()),
            told(|report| BinaryBytes(report.free_bytes).to_string()),
            told(scrub_text),
            Cell::new(&node.software_version),
            told(garbage_text),
            Cell::new(disk_text(more)),
        ]);
    }
    // A request without a quorum sends its user here.
    let outage = wire.findings.iter().find(|it| it.code == "unavailable");
    let outage = outage.map(|it| format!("{}: {}", it.problem, it.remedy));
    let counts = status.partitions;
    let mut text = format!(
        "{}cluster {}, layout {}, replication factor {}, registry {}\n{} partitions: {} healthy, {} \
         degraded, {} unavailable; {} {}{}\n{}\nin flight on the responding node: {} requests, {} \
         repairs\n",
        String::from_iter(
            status
                .access_warning
                .iter()
                .chain(&health.warnings)
                .chain(&outage)
                .map(|warning| format!("WARNING: {warning}\n"))
        ),
        status.cluster,
        status.layout_version,
        status.replication,
        match &status.registry_alarm {
            _ if !status.registry_connected => "unreachable".to_owned(),
            Some(alarm) => format!("read-only\nwarning: {alarm}"),
            None => "connected".to_owned(),
        },
        counts.total,
        counts.whole,
        counts.degraded,
        counts.unavailable,
        counts.moving,
        if status.paused { "are paused until `holdfast cluster resume`" } else { "are moving" },
        progress_text(status),
        census_text(status),
        status.operations,
        status.repairs,
    );
    let level = format!("feature level {}", status.feature_level);
    for line in [level]
        .into_iter()
        .chain(crate::coding::status_text(wire))
        .chain(health_lines(health))
        .chain(certificates_text(wire))
        .chain(
            (!wire.findings.is_empty())
                .then(|| format!("findings: {}, which `holdfast doctor` explains", wire.findings.len())),
        )
        .chain(encryption_text(status, health))
        .chain(table.lines())
        .chain(status.nodes.iter().filter_map(zone_text))
    {
        writeln!(text, "{}", line.trim_end()).expect("writing to a String cannot fail");
    }
    text
}

/// Whether the node's whole machine is drained, and still runs a member of etcd. Only `ok-to-stop` can tell if it may stop.
fn holds_only_seat(status: &v1::StatusResponse, node: &v1::NodeStatus) -> bool {
    let host = machine_of(node);
    let mut members = status.machine.iter().flat_map(|machine| &machine.etcd_members);
    let mut own = status.nodes.iter().filter(|other| machine_of(other) == host);
    node.reachable
        && members.any(|member| host_in(&member.url) == host)
        && own.all(|other| other.leaving == "drained" && other.replica_of == 0)
}

/// As commands take it.
fn disk_text(node: &v1::NodeStatus) -> String {
    if node.folder.is_empty() { machine_of(node) } else { format!("{}:{}", machine_of(node), node.folder) }
}

fn first_to_expire(status: &v1::StatusResponse) -> Option<(&v1::NodeStatus, &v1::CertificateStatus)> {
    let details = status.nodes.iter().filter_map(|node| Some((node, node.details.as_ref()?)));
    let all = details.flat_map(|(node, details)| {
        let of_etcd = details.machine.iter().flat_map(|machine| &machine.certificates);
        details.certificates.iter().chain(of_etcd).map(move |certificate| (node, certificate))
    });
    all.filter(|(_, it)| !it.id.is_empty()).min_by_key(|(_, it)| it.expires_unix_s)
}

fn expiry_text(certificate: &v1::CertificateStatus) -> String {
    time_text(certificate.expires_unix_s.saturating_mul(1000))
}

fn certificates_text(status: &v1::StatusResponse) -> Option<String> {
    let (node, first) = first_to_expire(status)?;
    Some(format!(
        "certificates: the first expires at {} ({}, on {})",
        expiry_text(first),
        first.kind,
        machine_of(node)
    ))
}

fn encryption_text(status: &ClusterStatus, health: &Health) -> Option<String> {
    let plain = status.nodes.iter().filter(|node| !health.encrypted.contains(&node.node_id));
    let plain = String::from_iter(
        plain.map(|node| format!(", NOT {} at {}", &node.node_id.to_string()[..8], node.client_url)),
    );
    (!health.encrypted.is_empty()).then(|| {
        format!("encrypted at rest: {} of {} nodes{plain}", health.encrypted.len(), status.nodes.len())
    })
}

fn health_lines(health: &Health) -> impl Iterator<Item = String> {
    let losses =
        Vec::from_iter(health.partitions_at_risk.iter().map(|(loss, partitions)| match partitions {
            0 => format!("a {loss}: yes"),
            _ => format!("a {loss}: NO ({partitions} partitions)"),
        }));
    let members = health
        .etcd_members
        .iter()
        .map(|member| format!("etcd {}: {}", member.url, if member.healthy { "healthy" } else { "DOWN" }));
    (!losses.is_empty())
        .then(|| format!("survives the loss of {}", losses.join(", ")))
        .into_iter()
        .chain(members)
}

fn zone_text(node: &NodeStatus) -> Option<String> {
    Some(format!(
        "the layout has node {} in zone {}, not {}: `holdfast cluster plan` says why, or what would move",
        node.node_id,
        node.layout_zone.as_ref()?,
        node.zone
    ))
}

/// How far the moves have come, and when they will be over if they go on like this.
fn progress_text(status: &ClusterStatus) -> String {
    if status.moves_left_ms == 0 {
        return String::new();
    }
    let left = duration_text(Duration::from_millis(status.moves_left_ms));
    format!(", {} done: about {left} left", status.moved)
}

/// How old the oldest look is that "whole" rests on.
fn census_text(status: &ClusterStatus) -> String {
    let holders = status.nodes.iter().filter(|node| node.replica_of > 0).filter_map(|node| node.report);
    let ages: Option<Vec<u64>> = holders.map(|report| report.census_ms_ago).collect();
    match ages.and_then(|ages| ages.into_iter().max()) {
        Some(ms) => format!(
            "anti-entropy: every responding node completed a round within {}",
            duration_text(Duration::from_millis(ms.max(1)))
        ),
        None => "anti-entropy: not every node has completed a round yet".to_owned(),
    }
}

fn garbage_text(report: NodeReport) -> String {
    let garbage = BinaryBytes(report.garbage_bytes);
    match (report.unmigrated_bodies, report.compacting) {
        (0, false) => garbage.to_string(),
        (0, true) => format!("{garbage}, compacting"),
        (left, _) => format!("{garbage}, {left} bodies to migrate"),
    }
}

fn scrub_text(report: NodeReport) -> String {
    match (report.scrub_percent, report.scrubbed_ms_ago) {
        (Some(percent), _) => format!("{percent} %{}", if report.scrub_late { ", late" } else { "" }),
        (None, Some(ms)) => format!("{} ago", duration_text(Duration::from_millis(ms))),
        (None, None) => "not yet".to_owned(),
    }
}

fn state_text(status: &ClusterStatus, node: &NodeStatus) -> &'static str {
    match (is_up(status, node), node.registered, node.member) {
        (true, _, true) if node.leaving == "drained" && node.replica_of == 0 => "drained: can be stopped",
        (true, _, true) if node.leaving == "drained" => "draining",
        (true, true, true) if node.full => "up, disk full",
        (true, true, true) => "up",
        (true, false, true) => "up, not registered",
        (true, _, false) => "up, not in the layout",
        (false, false, true) if node.leaving == "drained" && node.replica_of == 0 => "drained and stopped",
        (false, true, _) => "unreachable",
        (false, false, _) => "down",
    }
}

/// The doctor's findings, for scripts.
pub fn findings_json(findings: &[v1::Finding]) -> Value {
    let one = |it: &v1::Finding| json!({ "code": it.code, "severity": it.severity, "problem": it.problem, "remedy": it.remedy });
    findings.iter().map(one).collect()
}

fn status_json(status: &ClusterStatus, wire: &v1::StatusResponse) -> Value {
    let health = Health::of(wire.clone());
    let nodes = status.nodes.iter().zip(&wire.nodes).map(|(node, more)| {
        json!({
            "node_id": node.node_id.to_string(),
            "client_url": node.client_url,
            "machine": machine_of(more),
            "folder": Some(&more.folder).filter(|folder| !folder.is_empty()),
            "maintenance_until": Some(more.maintenance_until_unix_ms).filter(|at| *at > 0).map(time_text),
            "zone": node.zone,
            "layout_zone": node.layout_zone,
            "up": is_up(status, node),
            "registered": node.registered,
            "reachable": node.reachable,
            "member": node.member,
            "leaving": node.leaving,
            "full": node.full,
            "encrypted": health.encrypted.contains(&node.node_id),
            "software_version": node.software_version,
            "replica_of": node.replica_of,
            "leads": node.leads,
            "started_unix_ms": node.started_unix_ms,
            "capacity": node.capacity,
            "report": node.report.map(|report| json!({
                "records": report.records,
                "bytes": report.bytes,
                "free_bytes": report.free_bytes,
                "census_ms_ago": report.census_ms_ago,
                "scrubbed_ms_ago": report.scrubbed_ms_ago,
                "scrub_percent": report.scrub_percent,
                "scrub_late": report.scrub_late,
                "garbage_bytes": report.garbage_bytes,
                "compacting": report.compacting,
                "unmigrated_bodies": report.unmigrated_bodies,
                "copied_bytes": report.copied_bytes,
            })),
        })
    });
    let counts = status.partitions;
    json!({
        "cluster": status.cluster,
        "answered_by": status.node_id.to_string(),
        "software_version": status.software_version,
        "uptime_ms": status.uptime_ms,
        "layout_version": status.layout_version,
        "registry_connected": status.registry_connected,
        "registry_alarm": status.registry_alarm,
        "access_warning": status.access_warning,
        "warnings": health.warnings,
        "findings": findings_json(&wire.findings),
        "first_certificate_expires": first_to_expire(wire).map(|(_, first)| expiry_text(first)),
        "partitions_at_risk": health.partitions_at_risk,
        "disks": health.disks,
        "etcd_members": Vec::from_iter(health.etcd_members.iter().map(|member| json!({
            "url": member.url,
            "healthy": member.healthy,
            "certificate_expires": member.certificate_expires_unix_ms.map(time_text),
        }))),
        "feature_level": status.feature_level,
        "nodes": nodes.collect::<Vec<_>>(),
        "partitions": {
            "total": counts.total,
            "whole": counts.whole,
            "degraded": counts.degraded,
            "unavailable": counts.unavailable,
            "moving": counts.moving,
        },
        "operations": status.operations,
        "repairs": status.repairs,
        "paused": status.paused,
        "moved": status.moved,
        "moves_left_ms": status.moves_left_ms,
        "replication": status.replication,
        "coding": crate::coding::status_json(wire),
    })
}
