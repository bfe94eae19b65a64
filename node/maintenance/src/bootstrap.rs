//! Makes the first layout, and restores the layout of a registry that was emptied or rolled back.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use holdfast_core::coding::Code;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, PlanError, first_coded_layout, first_layout};
use holdfast_core::sometimes;
use node_cluster::registry::{HeldLayout, LayoutWrite, NodeEntry, RegistryView};
use node_cluster::{Cluster, ClusterView, is_forked, is_outdated};
use node_env::Workers;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::MaintenanceOptions;
use crate::members::new_member;

/// How often the registry is given a layout that it should hold and does not.
const BOOTSTRAP_EVERY: Duration = Duration::from_millis(200);
/// How often all nodes are asked for their layouts, which are long; twice as long after each time that too few have
/// told, up to the second.
const REJOIN_EVERY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// What the registry was to be given.
enum Tried {
    /// Nothing, until it or this node has another layout, or other nodes are registered.
    Nothing,
    Write,
    /// A layout that ends a fork.
    Rejoin,
    /// The same, but too few nodes have told what they know.
    RejoinInVain,
}

/// Why a layout is written to the registry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Why {
    First,
    Emptied,
    /// It was restored from an older copy.
    SetBack,
    /// And somebody has written another layout since.
    Forked,
}

/// Writes a layout to a registry that lacks it.
pub(crate) struct Bootstrap {
    cluster: Arc<Cluster>,
    bootstrap_nodes: usize,
    waits_for_zones: bool,
    replication: u8,
    code: Option<Code>,
    /// There is a new layout, which the registry may lack.
    in_force: Notify,
}

impl Bootstrap {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        &MaintenanceOptions { bootstrap_nodes, waits_for_zones, replication, code, .. }: &MaintenanceOptions,
    ) -> Self {
        Self { in_force: Notify::default(), cluster, bootstrap_nodes, waits_for_zones, replication, code }
    }

    pub(crate) fn on_layout(&self, _: &ClusterView) {
        self.in_force.notify_one();
    }

    /// Makes the first layout once enough nodes are registered; gives a registry that was emptied, or restored from an
    /// older copy, the layout that this node knows.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut unchecked_code = self.code;
        let mut views = self.cluster.registry.view();
        let mut waits = REJOIN_EVERY.0;
        loop {
            // Another node may write the first layout, and one of an older release knows no code.
            if let Some(view) = self.cluster.view()
                && let Some(code) = unchecked_code.take().filter(|code| view.layout.code != Some(*code))
            {
                tracing::warn!(
                    "the setting coding = {code} is not in effect, since it applies only to a new cluster's first layout: \
                     `holdfast cluster apply --coding {code}` converts the cluster"
                );
            }
            let seen = views.borrow_and_update().clone();
            let tried = self.bootstrap(&seen).await;
            Workers::did("checked the registry's layout");
            // Once it is there, the view says so.
            match tried {
                Tried::Nothing => {
                    waits = REJOIN_EVERY.0;
                    // What the registry has lost may still be on its way to this node's disk, or only a peer knows it.
                    if let Either::Left((Err(_), _)) =
                        select(pin!(views.changed()), pin!(self.in_force.notified())).await
                    {
                        return;
                    }
                }
                Tried::Write => sleep(BOOTSTRAP_EVERY).await,
                Tried::Rejoin => sleep(REJOIN_EVERY.0).await,
                Tried::RejoinInVain => {
                    if waits == REJOIN_EVERY.0 {
                        tracing::warn!(
                            "the registry lost a layout and holds a divergent one: waiting for more \
                             nodes to report theirs before reconciling"
                        );
                    }
                    sleep(REJOIN_EVERY.0).await;
                    // Who comes back may know more.
                    let _ = timeout(waits, views.changed()).await;
                    waits = (waits * 2).min(REJOIN_EVERY.1);
                }
            }
        }
    }

    /// Writes a layout to a registry that lacks it.
    async fn bootstrap(&self, seen: &RegistryView) -> Tried {
        if !seen.connected {
            return Tried::Nothing;
        }
        // Nothing is said before it is written: the registry may have it by now, and a peer was quicker than the view.
        let (why, written) = match (&seen.held, self.cluster.view()) {
            (HeldLayout::Nothing, Some(known)) => {
                (Why::Emptied, self.cluster.registry.create_layout(&known.layout).await)
            }
            (HeldLayout::Nothing, None) => {
                let nodes = present(seen);
                if nodes.len() < self.bootstrap_nodes {
                    if seen.nodes.len() >= self.bootstrap_nodes {
                        tracing::warn!(
                            "no first layout yet: nodes are registered at the same address; wait for \
                             the old registrations to expire or check --peer-advertise"
                        );
                    }
                    return Tried::Nothing;
                }
                let zones = BTreeSet::from_iter(nodes.values().map(|entry| &entry.zone)).len();
                if self.waits_for_zones && self.code.is_none() && zones < usize::from(self.replication) {
                    tracing::warn!(
                        zones,
                        "no first layout yet: start a machine in another zone, or set --bootstrap-nodes"
                    );
                    return Tried::Nothing;
                }
                if self.code.is_some() && nodes.values().any(|entry| entry.features < FeatureLevel::MERGE) {
                    tracing::warn!("no first layout yet: erasure coding needs release 0.4.0 on every node");
                    return Tried::Nothing;
                }
                match plan_first(&nodes, self.replication, self.code) {
                    Ok(layout) => (Why::First, self.cluster.registry.create_layout(&layout).await),
                    Err(error) => {
                        tracing::warn!(%error, "no first layout yet");
                        return Tried::Nothing;
                    }
                }
            }
            (HeldLayout::Layout(held, revision), Some(known)) if is_outdated(held, &known.layout) => {
                (Why::SetBack, self.cluster.registry.replace_layout(*revision, &known.layout).await)
            }
            (HeldLayout::Layout(held, revision), Some(known)) if is_forked(held, &known.layout) => {
                let next = held.rejoined(&self.cluster.known_layouts(held, &known.layout).await);
                // Once the registry's version is the highest, the planner can go on with what is not disputed.
                if next.partitions == held.partitions && known.layout.version < held.version {
                    return Tried::RejoinInVain;
                }
                (Why::Forked, self.cluster.registry.replace_layout(*revision, &next).await)
            }
            _ => return Tried::Nothing,
        };
        match written {
            Ok(LayoutWrite::Done(_)) => {
                sometimes!(why == Why::Emptied, "a node gives an emptied registry its layout back");
                sometimes!(why == Why::SetBack, "a node gives a restored registry the newer layout back");
                match why {
                    Why::First => tracing::info!("wrote the first layout to the registry"),
                    Why::Emptied => tracing::warn!("the registry was emptied: layout restored"),
                    Why::SetBack => {
                        tracing::warn!(
                            "the registry was restored from an older backup: newer layout written back"
                        );
                    }
                    Why::Forked => {
                        tracing::warn!(
                            "the registry lost a layout and held a divergent one: both are now \
                             reconciled. Repeat any drain, pause or replication change made in the \
                             lost layout"
                        );
                    }
                }
            }
            // Another node was quicker: its layout arrives through the view.
            Ok(LayoutWrite::Conflict(_)) => {
                sometimes!(why == Why::First, "two nodes make the first layout at the same time");
            }
            Err(error) => {
                tracing::warn!(%error, "cannot write the layout to the registry; retrying");
            }
        }
        if why == Why::Forked { Tried::Rejoin } else { Tried::Write }
    }
}

fn plan_first(
    nodes: &BTreeMap<NodeId, NodeEntry>,
    replication: u8,
    code: Option<Code>,
) -> Result<Layout, PlanError> {
    let members = nodes.iter().map(|(id, entry)| (*id, new_member(entry))).collect();
    code.map_or_else(|| first_layout(&members, replication), |code| first_coded_layout(&members, code))
}

/// Registered nodes that can be there: of those with the same address only the last that was started. One whose folder
/// was emptied while its registration lived is another node now, and the first layout must not count on the old one.
fn present(seen: &RegistryView) -> BTreeMap<NodeId, NodeEntry> {
    let is_replaced = |entry: &NodeEntry| {
        let is_newer = |other: &NodeEntry| {
            other.peer_address == entry.peer_address && other.started_unix_ms > entry.started_unix_ms
        };
        seen.nodes.values().any(is_newer)
    };
    seen.nodes
        .iter()
        .filter(|(_, entry)| !is_replaced(entry))
        .map(|(id, entry)| (*id, entry.clone()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_whose_folder_was_emptied_is_there_once() {
        let entry = |peer: &str, started_unix_ms| NodeEntry {
            full: false,
            is_encrypted: false,
            data_keys: Vec::new(),
            features: FeatureLevel::SUPPORTED,
            client_url: format!("http://{peer}"),
            peer_address: peer.to_owned(),
            zone: peer.to_owned(),
            capacity: 1,
            software_version: String::new(),
            started_unix_ms,
            process_started_unix_ms: started_unix_ms,
        };
        let nodes = [entry("a:1", 10), entry("a:1", 20), entry("b:1", 5)];
        let nodes = (1..).map(NodeId).zip(nodes).collect();
        let seen =
            RegistryView { connected: true, nodes, held: HeldLayout::Nothing, ..RegistryView::default() };
        assert_eq!(present(&seen).into_keys().collect::<Vec<_>>(), [NodeId(2), NodeId(3)]);
    }
}
