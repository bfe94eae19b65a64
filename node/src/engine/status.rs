//! What the node tells of the cluster: topology for clients, status for operators.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::client::check_url;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, Leaving};
use holdfast_proto::v1;
use holdfast_proto::v1::scrub_progress::Stage;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::duties::known_nodes;
use super::{ClusterView, Inner, OPERATIONS_MAX, REPAIRS_MAX};

/// A node that is not suspected and was heard within this time counts as reachable; others are asked first.
const REACHABLE_WITHIN: Duration = Duration::from_secs(1);
/// In a placement: no such replica.
const NO_NODE: u16 = u16::MAX;

/// A node's part in the cluster: the partitions that it keeps, and those that it leads.
struct Part {
    reachable: bool,
    replica_of: u32,
    leads: u32,
}

/// Of so many permits.
fn taken(all: usize, permits: &Semaphore) -> u32 {
    u32::try_from(all.saturating_sub(permits.available_permits())).unwrap_or(u32::MAX)
}

pub(super) fn in_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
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

impl Inner {
    fn is_live(&self, view: &ClusterView, node: NodeId) -> bool {
        node == self.me
            || self.links.is_healthy(node) && (view.registered.contains(&node) || !view.registry_connected)
    }

    /// Asks the peers of which nothing was heard of late. See [`Links::ask_silent`].
    ///
    /// [`Links::ask_silent`]: crate::peer::Links::ask_silent
    pub(super) fn ask_silent(&self) -> impl Future<Output = ()> + use<> {
        // Those that are heard now stay reachable while the answer is put together.
        self.links.ask_silent(REACHABLE_WITHIN / 2)
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        node == self.me
            || self.links.get(node).is_some_and(|link| {
                !link.is_suspected()
                    && link.last_heard().is_some_and(|at| Instant::now() - at <= REACHABLE_WITHIN)
            })
    }

    /// Whether this node keeps a partition, and knows of no later term there than one of its own.
    pub(super) fn is_leader(&self, partition: Partition) -> bool {
        self.leadership(partition).highest.node == self.me
            && self.view().is_some_and(|view| view.quorum(partition).voters().contains(&self.me))
    }

    /// Which process is the node now, as far as is known; 0: not.
    pub(super) fn life_of(&self, node: NodeId) -> u64 {
        if node == self.me {
            return self.identity.life;
        }
        self.links.get(node).map_or(0, |link| link.life())
    }

    pub(super) fn topology_now(&self) -> Option<v1::TopologyResponse> {
        let view = self.view()?;
        // Of one that was gone when this node came nobody may have told where it was.
        let is_reached =
            |id: &NodeId| view.nodes.get(id).is_some_and(|entry| check_url(&entry.client_url).is_ok());
        let nodes: Vec<_> = known_nodes(&view).into_iter().filter(is_reached).collect();
        let placement = view.placement.get_or_init(|| placement(&view.layout, &nodes)).clone();
        let nodes = nodes.into_iter().map(|id| {
            let entry = view.nodes.get(&id);
            v1::TopologyNode {
                node_id: id.to_string(),
                client_url: entry.map(|entry| entry.client_url.clone()).unwrap_or_default(),
                zone: entry.map(|entry| entry.zone.clone()).unwrap_or_default(),
                live: self.is_live(&view, id),
                life: self.life_of(id),
            }
        });
        Some(v1::TopologyResponse {
            cluster: self.cluster.clone(),
            layout_version: view.layout.version,
            replication: u32::from(view.layout.replication),
            partitions: u32::from(Partition::COUNT),
            nodes: nodes.collect(),
            placement,
            unix_ms: self.env.ambient.unix_ms(),
            feature_level: self.identity.gate.level().number(),
        })
    }

    /// The verdict on a scrub, by what the nodes have told of it.
    pub(super) fn scrub_now(&self, told: &BTreeMap<NodeId, v1::ScrubProgress>) -> Option<v1::ScrubResponse> {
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

    pub(super) fn status_now(&self, with_places: bool) -> v1::StatusResponse {
        let mut status = v1::StatusResponse {
            cluster: self.cluster.clone(),
            node_id: self.me.to_string(),
            software_version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: in_ms(self.started.elapsed()),
            feature_level: self.identity.gate.level().number(),
            registry_alarm: self.registry.alarm().unwrap_or_default(),
            registry_connected: self.registry.view().borrow().connected,
            operations: taken(OPERATIONS_MAX, &self.operations),
            repairs: taken(REPAIRS_MAX, &self.repairs),
            ..v1::StatusResponse::default()
        };
        let Some(view) = self.view() else { return status };
        status.layout_version = view.layout.version;
        status.paused = view.layout.paused;
        status.replication = u32::from(view.layout.replication);
        (status.moved, status.moves_left_ms) = self.progress.lock().told(Instant::now());
        let mut counts =
            v1::PartitionCounts { total: u32::from(Partition::COUNT), ..v1::PartitionCounts::default() };
        let part = |id| (id, Part { reachable: self.is_reachable(id), replica_of: 0, leads: 0 });
        // One that has left the layout and was stopped is not down: nobody waits for it.
        let is_there = |(id, part): &(NodeId, Part)| {
            part.reachable || view.layout.nodes.contains_key(id) || view.registered.contains(id)
        };
        let mut known: BTreeMap<_, _> = known_nodes(&view).into_iter().map(part).filter(is_there).collect();
        let census = self.census.lock();
        let complete = self.complete_on(&census);
        for partition in Partition::all() {
            let (quorum, place) = (view.quorum(partition), view.layout.partition(partition));
            counts.moving += u32::from(view.layout.is_to_move(partition));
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
            if let Some(leader) = known.get_mut(&self.leadership(partition).highest.node) {
                leader.leads += 1;
            }
            if whole {
                counts.whole += 1;
            } else if quorum.is_majority(|node| known.get(&node).is_some_and(|part| part.reachable)) {
                counts.degraded += 1;
            } else {
                counts.unavailable += 1;
            }
        }
        drop(census);
        status.partitions = Some(counts);
        if with_places {
            status.places = places(&view.layout, &known.keys().copied().collect::<Vec<_>>());
        }
        let reports = self.reports.lock();
        let nodes = known.into_iter().map(|(id, Part { reachable, replica_of, leads })| {
            let (entry, report) = (view.nodes.get(&id), reports.of(id).filter(|_| reachable));
            let zones = view.layout.nodes.get(&id).zip(entry).filter(|_| view.registered.contains(&id));
            let not_followed = zones.filter(|(member, entry)| member.zone != entry.zone);
            v1::NodeStatus {
                node_id: id.to_string(),
                client_url: entry.map(|entry| entry.client_url.clone()).unwrap_or_default(),
                zone: entry.map(|entry| entry.zone.clone()).unwrap_or_default(),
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
                full: entry.is_some_and(|entry| entry.full),
                report,
            }
        });
        status.nodes = nodes.collect();
        status
    }
}

fn leaving(layout: &Layout, id: NodeId) -> &'static str {
    match layout.nodes.get(&id).and_then(|member| member.leaving) {
        Some(Leaving::Drained) => "drained",
        Some(Leaving::Away) => "away",
        None => "",
    }
}
