//! `holdfast cluster ok-to-stop` and `maintenance`.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast::{Client, Error, NodeId};
use holdfast_proto::v1::{
    ChangeLayoutRequest, Check, CheckResult, MaintenanceChange, NodeStatus, StatusResponse,
};
use node_cli::operator::{
    Failure, Remote, hindered_by, machine_of, named, parse_duration, printable, report, until_passed, without,
};

use super::check_level;

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct OkToStop {
    /// Machines, disks as MACHINE:DIRECTORY, zones, or prefixes of node ids
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// How long to wait for a yes, such as 1h
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    remote: Remote,
}

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Maintenance {
    #[command(flatten)]
    check: OkToStop,
    /// How long repair waits at most, up to 30d
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration, required_unless_present = "end")]
    duration: Option<Duration>,
    /// End the maintenance now
    #[arg(long, conflicts_with = "duration")]
    end: bool,
}

impl OkToStop {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.remote.client()?;
        let ask = async |check| {
            let (_, status) = client.wire_status(Some(check)).await?;
            Ok(status.check.unwrap_or_else(|| hindered_by(["the node that answers cannot check".to_owned()])))
        };
        self.until_safe(&client, ask).await?;
        report(&format!("ok to stop {}\n", self.names.join(", ")));
        Ok(())
    }

    /// The names are resolved anew each time, since a disk may be replaced meanwhile.
    async fn until_safe(
        &self,
        client: &Client,
        ask: impl AsyncFn(Check) -> Result<CheckResult, Error>,
    ) -> Result<(), Failure> {
        let has_layout = async |_| {
            let (_, status) = client.wire_status(None).await?;
            Ok(hindered_by(
                status.partitions.is_none().then(|| "the node that answers has no layout".to_owned()),
            ))
        };
        until_passed("not safe", self.timeout, has_layout).await?;
        let (nodes, status) = self.nodes(client).await?;
        for machine in partly_named_machines(&status, &nodes) {
            eprintln!(
                "warning: this checks only some disks of {machine}, so keep its process running and stop them with \
                 `holdfast disk remove`. To stop the process, name {machine} instead"
            );
        }
        if status.machine.is_none_or(|machine| machine.etcd_members.is_empty()) {
            eprintln!(
                "note: Holdfast does not run this registry, so check yourself whether it depends on that machine"
            );
        }
        let look = async |within_ms| {
            let (nodes, status) = match self.nodes(client).await {
                Ok(found) => found,
                Err(failure) => return Ok(hindered_by([failure.to_string()])),
            };
            let faults = faults_at_next_start(&status, &nodes);
            if faults.is_empty() { ask(without(&nodes, within_ms)).await } else { Ok(hindered_by(faults)) }
        };
        until_passed("not safe", self.timeout, look).await
    }

    async fn nodes(&self, client: &Client) -> Result<(Vec<NodeId>, StatusResponse), Failure> {
        let (_, status) = client.wire_status(None).await?;
        check_level(&status)?;
        Ok((named(&status, &self.names)?, status))
    }
}

/// The machines whose process runs both nodes of `stopping` and others. A yes does not cover stopping such a process.
fn partly_named_machines(status: &StatusResponse, stopping: &[NodeId]) -> BTreeSet<String> {
    let is_stopping = |node: &NodeStatus| node.node_id.parse().is_ok_and(|id| stopping.contains(&id));
    let mut machines = BTreeSet::new();
    for running in status.nodes.iter().filter(|node| node.reachable && !is_stopping(node)) {
        let Some(process) = running.details.as_ref().and_then(|it| it.machine.as_ref()) else { continue };
        let mut disks = status.nodes.iter().filter(|node| process.folders.contains_key(&node.peer_address));
        if disks.any(is_stopping) {
            machines.insert(printable(&machine_of(running)));
        }
    }
    machines
}

/// A script of restarts must not stop a machine that could not come back. A drained one need not.
fn faults_at_next_start(status: &StatusResponse, stopping: &[NodeId]) -> BTreeSet<String> {
    let mut faults = BTreeSet::new();
    for node in status.nodes.iter().filter(|node| node.node_id.parse().is_ok_and(|id| stopping.contains(&id)))
    {
        let Some(details) = node.details.as_ref().filter(|_| node.leaving != "drained") else { continue };
        let findings = details.machine.iter().flat_map(|machine| machine.findings.values());
        let problems = findings.filter(|it| it.code == "next-start").map(|it| &it.problem);
        let problems =
            problems.chain(details.secrets.iter().map(|it| &it.obstacle)).filter(|it| !it.is_empty());
        faults.extend(problems.map(|problem| printable(&format!("on {}, {problem}", machine_of(node)))));
    }
    faults
}

impl Maintenance {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.check.remote.client()?;
        let duration_ms =
            self.duration.map_or(0, |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1));
        let announce = async |check| {
            let maintenance = Some(MaintenanceChange { check: Some(check), duration_ms });
            client.announce(ChangeLayoutRequest { maintenance, ..Default::default() }).await
        };
        let names = self.check.names.join(", ");
        if self.end {
            let (nodes, _) = self.check.nodes(&client).await?;
            announce(without(&nodes, 0)).await?;
            report(&format!("{names}: not in maintenance\n"));
        } else {
            self.check.until_safe(&client, announce).await?;
            report(&format!(
                "ok to stop {names}: repair waits until Holdfast has restarted there, or the time ends\n"
            ));
        }
        Ok(())
    }
}
