//! How the cluster does, as one node sees it.

use std::collections::BTreeMap;

use holdfast_core::client::Answer;
use holdfast_core::ids::NodeId;
use holdfast_proto::v1;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::wire;

/// The cluster, as the answering node sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterStatus {
    /// The cluster's name.
    pub cluster: String,
    /// Who answered.
    pub node_id: NodeId,
    /// Its software.
    pub software_version: String,
    /// How long it has been running.
    pub uptime_ms: u64,
    /// The layout it works with.
    pub layout_version: u64,
    /// Whether it reaches the registry.
    pub registry_connected: bool,
    /// All nodes that it knows.
    pub nodes: Vec<NodeStatus>,
    /// How the partitions are.
    pub partitions: PartitionCounts,
    /// Requests of clients that are under way on the answering node.
    pub operations: u32,
    /// Records on their way from it to replicas that lag behind.
    pub repairs: u32,
    /// An operator wants nothing to move for now.
    pub paused: bool,
    /// Partitions that have reached their new nodes since something began to move, as the answering node saw it.
    pub moved: u32,
    /// How long the others will take if they go on like these; 0: nothing moves, or nothing has arrived yet.
    pub moves_left_ms: u64,
    /// Copies that each object is to have; 0: there is no layout yet.
    pub replication: u32,
    /// What all nodes support: 1 for the first release, 2 with stored headers, 3 with usage counters.
    pub feature_level: u32,
    /// Why the registry refuses writes, if it does.
    pub registry_alarm: Option<String>,
    /// Set if the node that answers can be reached beyond loopback without authentication.
    pub access_warning: Option<String>,
}

/// One node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeStatus {
    /// Its id.
    pub node_id: NodeId,
    /// Its address for clients.
    pub client_url: String,
    /// Where it stands.
    pub zone: String,
    /// The zone that the layout counts it in, where that is another one: it was refused, or is not planned yet.
    pub layout_zone: Option<String>,
    /// In the registry now.
    pub registered: bool,
    /// The answering node has heard from it within the last second.
    pub reachable: bool,
    /// In the layout.
    pub member: bool,
    /// Why it is to hold nothing: `drained` or `away`; empty: it holds its share.
    pub leaving: String,
    /// Its software.
    pub software_version: String,
    /// Partitions it is a replica of.
    pub replica_of: u32,
    /// Partitions it leads, as far as the answering node knows.
    pub leads: u32,
    /// When its process started, in Unix milliseconds.
    pub started_unix_ms: u64,
    /// Bytes it offers.
    pub capacity: u64,
    /// Its disk is nearly full: it takes no new objects.
    pub full: bool,
    /// What it tells of itself; `None`: it has not answered within the last seconds.
    pub report: Option<NodeReport>,
}

/// What a node tells of itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeReport {
    /// Records that it holds, tombstones included.
    pub records: u64,
    /// The bytes of their keys, heads and bodies.
    pub bytes: u64,
    /// Of the disk that its data folder is on.
    pub free_bytes: u64,
    /// Since it last compared what it holds with the other replicas; `None`: not since its start.
    pub census_ms_ago: Option<u64>,
    /// Since a scrub last read everything; `None`: none has.
    pub scrubbed_ms_ago: Option<u64>,
    /// How far the scrub under way is; `None`: none is.
    pub scrub_percent: Option<u32>,
    /// That one should have ended by now.
    pub scrub_late: bool,
    /// Bytes of bodies that it has copied from other replicas since its start, for moves and for what it lacked.
    pub copied_bytes: u64,
    /// Disk space still taken by deleted and replaced objects of up to 1 MiB.
    pub garbage_bytes: u64,
    /// Compaction or migration has work.
    pub compacting: bool,
    /// Bodies that await migration from an older data folder format.
    pub unmigrated_bodies: u64,
}

/// How many partitions are how well.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PartitionCounts {
    /// All.
    pub total: u32,
    /// Every replica reachable, and each held everything when it compared itself with the others last.
    pub whole: u32,
    /// A majority reachable, not all; or one of them lacks something.
    pub degraded: u32,
    /// No majority.
    pub unavailable: u32,
    /// On their way to other nodes; counted above, too.
    pub moving: u32,
}

/// One background worker of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct WorkerStatus {
    /// Such as `anti-entropy`.
    pub name: String,
    /// Some have only one job.
    pub ended: bool,
    /// Finished since the node's start.
    pub steps: u64,
    /// The last of them, and the milliseconds since.
    pub last_step: Option<(String, u64)>,
}

/// What a cluster's status has beyond [`ClusterStatus`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Health {
    /// Sentences for the operator.
    pub warnings: Vec<String>,
    /// The partitions that would have no quorum after the worst loss of one more `disk`, `machine` or `zone`.
    pub partitions_at_risk: BTreeMap<String, u32>,
    /// The `data-dirs` of the machine that answers, each with the reason if its node does not run.
    pub disks: BTreeMap<String, Option<String>>,
    /// Empty unless Holdfast runs etcd.
    pub etcd_members: Vec<EtcdMember>,
    /// The nodes that encrypt their data folder, or declare an encrypted volume.
    pub encrypted: Vec<NodeId>,
    /// The ids of each node's data keys. It signs with the first.
    pub data_keys: BTreeMap<NodeId, Vec<String>>,
}

/// A member of the etcd that Holdfast runs.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct EtcdMember {
    /// Its client URL.
    pub url: String,
    /// It answers, votes and knows a leader.
    pub healthy: bool,
    /// `None`: not known.
    pub certificate_expires_unix_ms: Option<u64>,
}

impl Client {
    /// Asks a node how the cluster does.
    pub async fn cluster_status(&self) -> Result<ClusterStatus, Error> {
        Ok(self.cluster_status_with_warnings().await?.0)
    }

    /// The same, with further sentences for the operator, such as on wrong clocks.
    pub async fn cluster_status_with_warnings(&self) -> Result<(ClusterStatus, Vec<String>), Error> {
        let (status, answer) = self.wire_status(None).await?;
        Ok((status, answer.warnings))
    }

    /// The same, with the losses that the cluster survives. Nodes before 0.3.0 report only warnings.
    pub async fn cluster_health(&self) -> Result<(ClusterStatus, Health), Error> {
        let (status, answer) = self.wire_status(None).await?;
        Ok((status, Health::of(answer)))
    }

    /// The status with the node's whole answer, for the CLI.
    #[doc(hidden)]
    pub async fn wire_status(
        &self,
        check: Option<v1::Check>,
    ) -> Result<(ClusterStatus, v1::StatusResponse), Error> {
        self.ask_status(v1::StatusRequest { check, ..Default::default() }).await
    }

    /// The id of each machine's last retirement, from a quorum, for the CLI. Nodes before 0.4.0 answer none.
    #[doc(hidden)]
    pub async fn retirements(&self) -> Result<BTreeMap<String, String>, Error> {
        let request = v1::StatusRequest { with_retirements: true, ..Default::default() };
        let (_, answer) = self.ask_status(request).await?;
        Ok(answer.retirements.into_iter().collect())
    }

    async fn ask_status(
        &self,
        request: v1::StatusRequest,
    ) -> Result<(ClusterStatus, v1::StatusResponse), Error> {
        let call = Call::read(None, self.timeout_or(None));
        drive(self, call, move |attempt| send(attempt, request.clone())).await.result
    }

    /// The node that answers, and its background workers. Nodes before 0.3.0 report none.
    pub async fn workers(&self) -> Result<(NodeId, Vec<WorkerStatus>), Error> {
        let (status, answer) = self.wire_status(None).await?;
        let workers = answer.workers.into_iter().map(|it| WorkerStatus {
            name: it.name,
            ended: it.ended,
            steps: it.steps,
            last_step: Some(it.last_step).zip(it.last_step_ms_ago),
        });
        Ok((status.node_id, workers.collect()))
    }
}

impl Health {
    #[doc(hidden)]
    pub fn of(answer: v1::StatusResponse) -> Self {
        let machine = answer.machine.unwrap_or_default();
        let member = |it: v1::EtcdMember| EtcdMember {
            url: it.url,
            healthy: it.healthy,
            certificate_expires_unix_ms: Some(it.certificate_expires_unix_s.saturating_mul(1000))
                .filter(|at| *at > 0),
        };
        let nodes =
            || answer.nodes.iter().filter_map(|node| Some((node.node_id.parse::<NodeId>().ok()?, node)));
        Self {
            encrypted: nodes().filter(|(_, node)| node.encrypted).map(|(id, _)| id).collect(),
            data_keys: nodes().map(|(id, node)| (id, node.data_keys.clone())).collect(),
            warnings: answer.warnings,
            partitions_at_risk: answer.risks.into_iter().map(|it| (it.loss, it.partitions)).collect(),
            disks: machine
                .disks
                .into_iter()
                .map(|(folder, fault)| (folder, Some(fault).filter(|it| !it.is_empty())))
                .collect(),
            etcd_members: machine.etcd_members.into_iter().map(member).collect(),
        }
    }
}

async fn send(
    mut attempt: Attempt,
    request: v1::StatusRequest,
) -> Attempted<(ClusterStatus, v1::StatusResponse)> {
    match attempt.node.cluster.status(attempt.request(request)).await {
        Ok(answer) => match from_wire(answer.get_ref().clone()) {
            Ok(status) => wire::answered(Answer::Ok, (status, answer.into_inner())),
            Err(error) => wire::senseless(Answer::Damaged, error.message()),
        },
        Err(status) => wire::failed(&status),
    }
}

fn from_wire(status: v1::StatusResponse) -> Result<ClusterStatus, Error> {
    let nodes = status.nodes.into_iter().map(|node| {
        Ok(NodeStatus {
            node_id: node.node_id.parse()?,
            client_url: node.client_url,
            zone: node.zone,
            layout_zone: Some(node.layout_zone).filter(|zone| !zone.is_empty()),
            registered: node.registered,
            reachable: node.reachable,
            member: node.member,
            leaving: node.leaving,
            software_version: node.software_version,
            replica_of: node.replica_of,
            leads: node.leads,
            full: node.full,
            started_unix_ms: node.started_unix_ms,
            capacity: node.capacity,
            report: node.report.map(|report| NodeReport {
                records: report.records,
                bytes: report.bytes,
                free_bytes: report.free_bytes,
                census_ms_ago: report.census_ms_ago,
                scrubbed_ms_ago: report.scrubbed_ms_ago,
                scrub_percent: report.scrub_percent,
                scrub_late: report.scrub_late,
                garbage_bytes: report.compaction.unwrap_or_default().garbage_bytes,
                compacting: report.compaction.unwrap_or_default().running,
                unmigrated_bodies: report.compaction.unwrap_or_default().unmigrated_bodies,
                copied_bytes: report.copied_bytes,
            }),
        })
    });
    let counts = status.partitions.unwrap_or_default();
    Ok(ClusterStatus {
        cluster: status.cluster,
        node_id: status.node_id.parse()?,
        software_version: status.software_version,
        uptime_ms: status.uptime_ms,
        layout_version: status.layout_version,
        registry_connected: status.registry_connected,
        nodes: nodes.collect::<Result<_, Error>>()?,
        partitions: PartitionCounts {
            total: counts.total,
            whole: counts.whole,
            degraded: counts.degraded,
            unavailable: counts.unavailable,
            moving: counts.moving,
        },
        operations: status.operations,
        repairs: status.repairs,
        paused: status.paused,
        moved: status.moved,
        moves_left_ms: status.moves_left_ms,
        replication: status.replication,
        feature_level: status.feature_level.max(1),
        access_warning: Some(status.access_warning).filter(|warning| !warning.is_empty()),
        registry_alarm: Some(status.registry_alarm).filter(|alarm| !alarm.is_empty()),
    })
}
