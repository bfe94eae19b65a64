//! `holdfast cluster retire`. The cluster carries the drain and the handover out by itself, so this only starts them and waits.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use holdfast::{Client, LayoutChange, NodeId};
use holdfast_proto::v1::{
    ChangeLayoutRequest, EtcdMember, NodeStatus, Retirement, SeatHandover, StatusResponse,
};
use node_cli::operator::{
    Failure, Remote, hindered_by, host_in, machine_of, parse_duration, report, until_passed, without,
};

use super::check_level;
use crate::cluster_folder::{ClusterFolder, in_url};
use crate::config::random_secret;
use crate::init::host;

const NOT_RECORDED: &str = "The machine is not retired yet: run this command again.";

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Retire {
    /// The machine's name or address
    #[arg(value_parser = host)]
    machine: String,
    /// The machine that takes its seat in etcd [default: the first that can]
    #[arg(long, value_name = "MACHINE", value_parser = host)]
    seat_to: Option<String>,
    /// The directory of `holdfast init`, which is updated [default: the one of ., cluster and holdfast that is such a directory]
    #[arg(long, value_name = "DIRECTORY")]
    folder: Option<PathBuf>,
    /// Allow more replicas to share a zone than before
    #[arg(long)]
    share_zones: bool,
    /// Only show what would happen
    #[arg(long)]
    dry_run: bool,
    /// How long to wait. The cluster goes on without this command
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    remote: Remote,
}

impl Retire {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let machine = &self.machine;
        let folder = match ClusterFolder::find(self.folder.as_deref()) {
            Err(_) if self.folder.is_none() => None,
            found => Some(found?).filter(|folder| folder.has_machine(machine)),
        };
        let client = self.remote.client()?;
        let (_, status) = client.wire_status(None).await?;
        check_level(&status)?;
        let has_seat = members(&status).any(|member| host_in(&member.url) == *machine && !member.leaving);
        if self.nodes(&status).is_empty() && !has_seat && folder.is_none() {
            return Err(Failure::usage(format!(
                "the cluster has no machine {machine}: `holdfast cluster status` lists them"
            )));
        }
        let heir = has_seat.then(|| self.heir(&status)).transpose()?;
        let lock = folder.as_ref().map(ClusterFolder::lock).transpose()?;
        self.begin(&client, &status, heir).await?;
        if self.dry_run {
            return Ok(());
        }
        // Before the wait, which may be interrupted: a rotation must not hand new secrets to this machine.
        self.record(&client, folder.as_ref()).await?;
        drop(lock);
        let look = async |within_ms| {
            let (_, status) = client.wire_status(None).await?;
            let nodes = self.nodes(&status);
            let left = self.left_to_do(&status);
            if !left.is_empty() || nodes.is_empty() {
                return Ok(hindered_by(left));
            }
            let (_, status) = client.wire_status(Some(without(&nodes, within_ms))).await?;
            Ok(status.check.unwrap_or_else(|| hindered_by(["the node that answers cannot check".to_owned()])))
        };
        until_passed("not retired yet", self.timeout, look).await?;
        match folder {
            Some(folder) => {
                let (_, status) = client.wire_status(None).await?;
                folder.set_members(&seats(&status))?;
            }
            None => eprintln!(
                "warning: no directory of `holdfast init` with this machine was found: if you have one, repeat this with --folder"
            ),
        }
        report(&format!(
            "{machine} is retired: stop and wipe it, or it joins again as a new machine.\nIt still has the cluster's keys. To withdraw \
             them, run `holdfast cluster rotate certificates --new-ca`, then `holdfast cluster rotate secrets`.\n"
        ));
        Ok(())
    }

    async fn begin(
        &self,
        client: &Client,
        status: &StatusResponse,
        heir: Option<String>,
    ) -> Result<(), Failure> {
        if status.paused {
            return Err("rebalancing is paused: run `holdfast cluster resume` first".to_owned().into());
        }
        let is_away =
            |node: &&NodeStatus| node.maintenance_until_unix_ms > 0 && machine_of(node) != self.machine;
        if let Some(node) = status.nodes.iter().find(is_away) {
            return Err(format!(
                "nothing was changed: {} is in maintenance, which must end first",
                machine_of(node)
            )
            .into());
        }
        let verb = if self.dry_run { "would" } else { "will" };
        let preview = LayoutChange {
            drain: self.nodes(status),
            share_zones: self.share_zones,
            dry_run: true,
            ..Default::default()
        };
        // Either step may be refused, and then the other must not have begun.
        let plan = if preview.drain.is_empty() { None } else { Some(client.change_layout(&preview).await?) };
        if let Some(heir) = heir {
            if !self.dry_run {
                let etcd_seat = Some(SeatHandover { from: in_url(&self.machine), to: in_url(&heir) });
                client.announce(ChangeLayoutRequest { etcd_seat, ..Default::default() }).await?;
            }
            report(&format!("its seat in etcd {verb} go to {heir}\n"));
        }
        let Some(plan) = plan else { return Ok(()) };
        if !self.dry_run {
            client.change_layout(&LayoutChange { dry_run: false, ..preview }).await?;
        }
        report(&format!(
            "{} partitions {verb} move, with {} MiB to copy\n",
            plan.moving,
            plan.bytes.div_ceil(1 << 20)
        ));
        Ok(())
    }

    /// Each run draws an id that no copy of the folder has, since the machine may have been taken back with any of them. The
    /// cluster learns it first, so after an interruption rotations refuse the folder until this is repeated.
    async fn record(&self, client: &Client, folder: Option<&ClusterFolder>) -> Result<(), Failure> {
        let id = &random_secret()[..16];
        let retirement = Some(Retirement { machine: self.machine.clone(), id: id.to_owned() });
        let announced = client.announce(ChangeLayoutRequest { retirement, ..Default::default() }).await;
        announced.map_err(|error| Failure::from(error).with(NOT_RECORDED))?;
        if let Some(folder) = folder {
            folder.mark_retired(&self.machine, id)?;
        }
        Ok(())
    }

    fn nodes(&self, status: &StatusResponse) -> Vec<NodeId> {
        let own = status.nodes.iter().filter(|node| machine_of(node) == self.machine);
        own.filter_map(|node| node.node_id.parse().ok()).collect()
    }

    fn heir(&self, status: &StatusResponse) -> Result<String, String> {
        let has_etcd = |node: &NodeStatus| {
            node.details.iter().flat_map(|it| &it.machine).any(|it| !it.etcd_version.is_empty())
        };
        let able = status
            .nodes
            .iter()
            .filter(|node| node.leaving.is_empty() && node.maintenance_until_unix_ms == 0 && has_etcd(node));
        let unseated = able.map(machine_of).filter(|host| !seats(status).contains(host));
        unseated.filter(|host| self.seat_to.as_ref().is_none_or(|wanted| wanted == host)).min().ok_or_else(|| {
            format!(
                "nothing was changed: the seat of {} in etcd needs a running machine that has none yet, with etcd installed. \
                 `holdfast cluster invite HOST` adds one",
                self.machine
            )
        })
    }

    fn left_to_do(&self, status: &StatusResponse) -> BTreeSet<String> {
        let mut left = BTreeSet::new();
        for node in &status.nodes {
            if machine_of(node) == self.machine && (node.replica_of > 0 || node.leaving != "drained") {
                left.insert(format!(
                    "node {} is not drained: it holds {} partitions",
                    node.node_id, node.replica_of
                ));
            }
            // Each machine must have learned the new seats.
            for member in node.details.iter().flat_map(|it| &it.machine).flat_map(|it| &it.etcd_members) {
                if host_in(&member.url) == self.machine {
                    left.insert("it is still a member of etcd".to_owned());
                } else if !member.healthy {
                    left.insert(format!("etcd does not vote at {}: see `holdfast doctor`", member.url));
                }
            }
        }
        left
    }
}

/// The machines that have a seat in etcd.
pub(super) fn seats(status: &StatusResponse) -> Vec<String> {
    members(status).filter(|member| !member.leaving).map(|member| host_in(&member.url)).collect()
}

fn members(status: &StatusResponse) -> impl Iterator<Item = &EtcdMember> {
    status.machine.iter().flat_map(|machine| &machine.etcd_members)
}
