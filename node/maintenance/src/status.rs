//! What the node tells of the cluster: topology for clients, status for operators.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join;
use holdfast_core::client::check_url;
use holdfast_core::coding::Coding;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{Layout, Leaving};
use holdfast_proto::v1;
use holdfast_proto::v1::scrub_progress::Stage;
use node_cluster::{Cluster, ClusterView, no_layout};
use node_env::Ambient;
use node_replication::{PeerReports, Proposer, in_ms};

use crate::anti_entropy::AntiEntropy;
use crate::rebalancer::Rebalancer;
use crate::reporter::Reporter;

/// In a placement: no such replica.
const NO_NODE: u16 = u16::MAX;

/// A node's part in the cluster: the partitions that it keeps, and those that it leads.
struct Part {
    reachable: bool,
    replica_of: u32,
    leads: u32,
}

/// By their place among the nodes.
fn places(layout: &Layout, nodes: &[NodeId]) -> Vec<v1::PartitionPlace> {
    let index = index(nodes);
    let numbers = |held_by: &[NodeId]| -> Bytes {
        held_by.iter().filter_map(|node| index.get(node)).flat_map(|at| at.to_be_bytes()).collect()
    };
    let place = |partition| v1::PartitionPlace {
        replicas: numbers(&layout.partition(partition).replicas),
        next: if layout.is_to_move(partition) { numbers(layout.goal_of(partition)) } else { Bytes::new() },
    };
    Partition::all().map(place).collect()
}

fn index(nodes: &[NodeId]) -> BTreeMap<NodeId, u16> {
    nodes.iter().copied().zip(0..NO_NODE).collect()
}

/// Each partition's replicas, in order, by their place among the nodes: numbers of two bytes, the highest first.
fn placement(layout: &Layout, nodes: &[NodeId]) -> Bytes {
    let index = index(nodes);
    let width = usize::from(layout.replication);
    let mut placement = Vec::with_capacity(layout.partitions.len() * width * 2);
    for partition in &layout.partitions {
        for at in 0..width {
            let node = partition.replicas.get(at).and_then(|node| index.get(node)).copied();
            placement.extend_from_slice(&node.unwrap_or(NO_NODE).to_be_bytes());
        }
    }
    placement.into()
}

/// However often the status is asked for, peers are asked for their reports once in this time.
const REPORTS_FRESH_FOR: Duration = Duration::from_millis(500);

/// Describes the cluster as this node sees it.
pub struct Status {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) ambient: Arc<dyn Ambient>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) reports: Arc<PeerReports>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) anti_entropy: Arc<AntiEntropy>,
    pub(crate) rebalancer: Arc<Rebalancer>,
}

impl Status {
    /// What `Cluster.Topology` answers; `None` until there is a layout. Does not wait for peers that were not heard of
    /// late: they are asked, so that the next answer is up to date.
    pub fn topology(&self) -> Option<v1::TopologyResponse> {
        drop(self.cluster.peers.ask_silent());
        self.topology_now()
    }

    /// What `Cluster.Status` answers. Peers that were not heard of late are asked first, which takes some 200 ms when
    /// one of them hangs.
    pub async fn status(&self, with_places: bool) -> v1::StatusResponse {
        join(
            self.cluster.peers.ask_silent(),
            self.reports.refresh_reports(REPORTS_FRESH_FOR, v1::Report::default()),
        )
        .await;
        self.status_now(with_places)
    }

    /// What `Cluster.Scrub` answers. Errors: a request without an id; and until there is a layout.
    pub async fn scrub(&self, request: u64) -> Result<v1::ScrubResponse, Error> {
        if request == 0 {
            return Err(Error::new(
                Code::Invalid,
                "a scrub needs an id: choose a random one and reuse it when polling",
            ));
        }
        let ((), told) = join(self.cluster.peers.ask_silent(), self.reporter.ask_scrubs(request)).await;
        self.scrub_now(&told).ok_or_else(no_layout)
    }

    fn is_live(&self, view: &ClusterView, node: NodeId) -> bool {
        node == self.cluster.me
            || self.cluster.peers.links.is_healthy(node)
                && (view.registered.contains(&node) || !view.registry_connected)
    }

    fn topology_now(&self) -> Option<v1::TopologyResponse> {
        let view = self.cluster.view()?;
        // Of one that was gone when this node came nobody may have told where it was.
        let is_reached =
            |id: &NodeId| view.nodes.get(id).is_some_and(|entry| check_url(&entry.client_url).is_ok());
        let nodes: Vec<_> = view.known_nodes().into_iter().filter(is_reached).collect();
        let placement = view.placement.get_or_init(|| placement(&view.layout, &nodes)).clone();
        let nodes = nodes.into_iter().map(|id| {
            let entry = view.nodes.get(&id);
            v1::TopologyNode {
                node_id: id.to_string(),
                client_url: entry.map(|entry| entry.client_url.clone()).unwrap_or_default(),
                zone: entry.map(|entry| entry.zone.clone()).unwrap_or_default(),
                live: self.is_live(&view, id),
                life: self.cluster.peers.life_of(id),
            }
        });
        Some(v1::TopologyResponse {
            cluster: self.cluster.peers.identity.cluster.clone(),
            layout_version: view.layout.version,
            replication: u32::from(view.layout.replication),
            partitions: u32::from(Partition::COUNT),
            nodes: nodes.collect(),
            placement,
            unix_ms: self.ambient.unix_ms(),
            feature_level: self.cluster.peers.identity.gate.level().number(),
        })
    }

    /// The verdict on a scrub, by what the nodes have told of it.
    fn scrub_now(&self, told: &BTreeMap<NodeId, v1::ScrubProgress>) -> Option<v1::ScrubResponse> {
        let status = self.status_now(false);
        let not_whole = status.partitions.map(|counts| counts.total - counts.whole)?;
        let holders = status.nodes.into_iter().filter(|node| node.replica_of > 0);
        let scrub = |v1::NodeStatus { node_id, client_url, .. }| {
            let progress = node_id.parse().ok().and_then(|id: NodeId| told.get(&id).copied());
            v1::NodeScrub { node_id, client_url, progress }
        };
        let nodes: Vec<_> = holders.map(scrub).collect();
        let is_sound = |node: &v1::NodeScrub| node.progress.is_some_and(|told| told.stage() == Stage::Sound);
        Some(v1::ScrubResponse { sound: not_whole == 0 && nodes.iter().all(is_sound), not_whole, nodes })
    }

    fn status_now(&self, with_places: bool) -> v1::StatusResponse {
        let mut status = v1::StatusResponse {
            cluster: self.cluster.peers.identity.cluster.clone(),
            node_id: self.cluster.me.to_string(),
            software_version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: in_ms(self.cluster.started.elapsed()),
            feature_level: self.cluster.peers.identity.gate.level().number(),
            registry_alarm: self.cluster.registry.alarm().unwrap_or_default(),
            registry_connected: self.cluster.registry.view().borrow().connected,
            unix_ms: self.ambient.unix_ms(),
            ..v1::StatusResponse::default()
        };
        let Some(view) = self.cluster.view() else { return status };
        status.layout_version = view.layout.version;
        status.paused = view.layout.paused;
        status.replication = u32::from(view.layout.replication);
        status.coding = view.layout.code.map(|code| code.to_string()).unwrap_or_default();
        status.unconverted = view.layout.unconverted() as u32;
        (status.moved, status.moves_left_ms) = self.rebalancer.progress();
        let mut counts =
            v1::PartitionCounts { total: u32::from(Partition::COUNT), ..v1::PartitionCounts::default() };
        let part =
            |id| (id, Part { reachable: self.cluster.peers.is_reachable(id), replica_of: 0, leads: 0 });
        // One that has left the layout and was stopped is not down: nobody waits for it.
        let is_there = |(id, part): &(NodeId, Part)| {
            part.reachable || view.layout.nodes.contains_key(id) || view.registered.contains(id)
        };
        let mut known: BTreeMap<_, _> = view.known_nodes().into_iter().map(part).filter(is_there).collect();
        let complete = self.anti_entropy.complete_on();
        let mut details = BTreeMap::from_iter(
            known
                .iter()
                .filter(|(_, part)| part.reachable)
                .filter_map(|(id, _)| Some((*id, self.reporter.details_of(*id)?))),
        );
        let non_voting = BTreeMap::from_iter(
            details.iter().filter_map(|(id, it)| Some((*id, PartitionSet::from_bytes(&it.non_voting).ok()?))),
        );
        for partition in Partition::all() {
            let (quorum, place) = (view.quorum(partition), view.layout.partition(partition));
            counts.moving +=
                u32::from(view.layout.is_to_move(partition) || view.layout.is_to_convert(partition));
            let is_complete = |node| complete.get(node).is_some_and(|complete| complete.contains(partition));
            let mut whole = place.replicas.len() >= usize::from(view.layout.replication)
                && place.replicas.iter().all(is_complete);
            for node in quorum.voters() {
                let part = known.get_mut(node);
                whole &= part.as_ref().is_some_and(|part| part.reachable);
                if let Some(part) = part {
                    part.replica_of += 1;
                }
            }
            if let Some(leader) = known.get_mut(&self.proposer.leadership(partition).highest.node) {
                leader.leads += 1;
            }
            status.short_of_shards += u32::from(!whole && place.coding == Coding::Converting);
            let votes = |node| {
                known.get(&node).is_some_and(|part| part.reachable)
                    && non_voting.get(&node).is_none_or(|partitions| !partitions.contains(partition))
            };
            if whole {
                counts.whole += 1;
            } else if quorum.is_majority(votes) {
                counts.degraded += 1;
            } else {
                counts.unavailable += 1;
            }
        }

        status.partitions = Some(counts);
        if with_places {
            status.places = places(&view.layout, &known.keys().copied().collect::<Vec<_>>());
        }

        let seen = self.cluster.registry.view().borrow().clone();
        let windows = self.cluster.open_windows(&seen.upkeep);
        let nodes = known.into_iter().map(|(id, Part { reachable, replica_of, leads })| {
            let (entry, report) = (view.nodes.get(&id), self.reporter.of(id).filter(|_| reachable));
            let zones = view.layout.nodes.get(&id).zip(entry).filter(|_| view.registered.contains(&id));
            let zone =
                entry.map(|entry| &entry.zone).or(view.layout.nodes.get(&id).map(|member| &member.zone));
            let not_followed = zones.filter(|(member, entry)| member.zone != entry.zone);
            v1::NodeStatus {
                node_id: id.to_string(),
                client_url: entry.map(|entry| entry.client_url.clone()).unwrap_or_default(),
                zone: zone.cloned().unwrap_or_default(),
                layout_zone: not_followed.map(|(member, _)| member.zone.clone()).unwrap_or_default(),
                registered: view.registered.contains(&id),
                reachable,
                member: view.layout.nodes.contains_key(&id),
                leaving: leaving(&view.layout, id).to_owned(),
                software_version: entry.map(|entry| entry.software_version.clone()).unwrap_or_default(),
                replica_of,
                // This node hears of terms only in the partitions that it keeps.
                leads: report.and_then(|report| report.leads).unwrap_or(leads),
                started_unix_ms: entry.map_or(0, |entry| entry.started_unix_ms),
                capacity: entry.map_or(0, |entry| entry.capacity),
                encrypted: entry.is_some_and(|entry| entry.is_encrypted),
                data_keys: entry.map(|entry| entry.data_keys.clone()).unwrap_or_default(),
                // A registry on a full disk takes no update.
                full: entry.is_some_and(|entry| entry.full)
                    || id == self.cluster.me && self.reporter.store.is_full(),
                report,
                peer_address: entry.map(|entry| entry.peer_address.clone()).unwrap_or_default(),
                folder: String::new(),
                details: details.remove(&id),
                maintenance_until_unix_ms: windows.get(&id).map_or(0, |window| window.until_unix_ms),
            }
        });
        status.nodes = nodes.collect();
        if status.nodes.iter().filter_map(|node| node.details.as_ref()).any(|it| it.stuck_partitions > 0) {
            status.moves_left_ms = 0;
        }
        name_folders(&mut status.nodes);
        crate::risks::assess(&view, &mut status);
        status
    }
}

/// The other disks of a machine know the folder of a node that is down.
fn name_folders(nodes: &mut [v1::NodeStatus]) {
    let machines = nodes.iter().filter_map(|node| node.details.as_ref()?.machine.as_ref());
    let folders = BTreeMap::from_iter(machines.flat_map(|machine| machine.folders.clone()));
    for node in nodes {
        node.folder = folders.get(&node.peer_address).cloned().unwrap_or_default();
    }
}

fn leaving(layout: &Layout, id: NodeId) -> &'static str {
    match layout.nodes.get(&id).and_then(|member| member.leaving) {
        Some(Leaving::Drained | Leaving::Lost) => "drained",
        Some(Leaving::Away) => "away",
        None => "",
    }
}
