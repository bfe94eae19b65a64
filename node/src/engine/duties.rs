//! What a node does by itself: follows the registry, makes the first layout, takes its share of the leaderships, sends
//! again what was not answered. Each duty sleeps until something happens that it is there for.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{Either, select};
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, PlanError, first_layout};
use holdfast_core::sometimes;
use tokio::time::{sleep, timeout};

use super::layouts::{is_forked, is_outdated};
use super::members::new_member;
use super::{ClusterView, Inner, Patience, catch_up, census, controller, purge, refill, scrub, uploads};
use crate::env::tasks;
use crate::peer::link::IDLE_PROBE_EVERY;
use crate::registry::{HeldLayout, LayoutWrite, NodeEntry, RegistryView};

/// Before the node has led: what else happens at the same time, other peers that answer, is waited for so long.
const GATHER: Duration = Duration::from_millis(50);
/// Leaderships are taken this often at most. Also bounds how often two candidates can disturb each other.
const BALANCE_EVERY: Duration = Duration::from_millis(500);
/// How often the registry is given a layout that it should hold and does not.
const BOOTSTRAP_EVERY: Duration = Duration::from_millis(200);
/// How often all nodes are asked for their layouts, which are long; twice as long after each time that too few have
/// told, up to the second.
const REJOIN_EVERY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));
/// How often it is tried to keep a layout that the disk does not take.
const KEEP_EVERY: Duration = Duration::from_millis(500);

impl Inner {
    /// Starts the duties; they end with the engine.
    pub(super) fn start_duties(self: &Arc<Self>, tombstone_expiry: Duration, patience: Patience) {
        let tasks = [
            tasks::spawn(tick(Arc::downgrade(self))),
            tasks::spawn(balance(Arc::downgrade(self))),
            tasks::spawn(follow(Arc::downgrade(self))),
            tasks::spawn(bootstrap(Arc::downgrade(self))),
            tasks::spawn(watch_store(Arc::downgrade(self))),
            tasks::spawn(uploads::sweep(Arc::downgrade(self))),
            tasks::spawn(uploads::mend_damage(Arc::downgrade(self))),
            tasks::spawn(uploads::follow_unnamed(Arc::downgrade(self))),
            tasks::spawn(catch_up::follow_moves(Arc::downgrade(self))),
            tasks::spawn(census::compare_replicas(Arc::downgrade(self))),
            tasks::spawn(controller::control(Arc::downgrade(self), patience)),
            tasks::spawn(scrub::scrub(Arc::downgrade(self))),
            tasks::spawn(scrub::scrub_on_demand(Arc::downgrade(self))),
            tasks::spawn(refill::refill(Arc::downgrade(self))),
            tasks::spawn(purge::purge_tombstones(Arc::downgrade(self), tombstone_expiry)),
        ];
        self.tasks.lock().extend(tasks);
    }

    /// Partitions that this node should lead (it is their first replica) and does not, where it could; and whether it
    /// could lead more of them soon, which another node has just begun to lead.
    fn leaderships_due(&self) -> (Vec<Partition>, bool) {
        let Some(view) = self.view() else { return (Vec::new(), false) };
        if !self.can_campaign() {
            return (Vec::new(), true);
        }
        let mut more_soon = false;
        let mut due = Vec::new();
        for partition in Partition::all() {
            let quorum = view.quorum(partition);
            if quorum.voters().first() != Some(&self.me)
                || !quorum.is_majority(|node| self.links.is_healthy(node))
            {
                continue;
            }
            let known = self.leadership(partition);
            if known.begun_elsewhere {
                sometimes!("a node's usual leadership has just been taken by another one");
                more_soon = true;
            } else if !known.active {
                due.push(partition);
            }
        }
        (due, more_soon)
    }
}

async fn tick(inner: Weak<Inner>) {
    let Some(unanswered) = inner.upgrade().map(|inner| inner.unanswered.clone()) else { return };
    loop {
        // Without anything unanswered, for the sign of life that idle peers are asked for.
        let _ = timeout(IDLE_PROBE_EVERY, unanswered.tick()).await;
        let Some(inner) = inner.upgrade() else { return };
        inner.tick_leaders();
        inner.links.look();
        inner.byte_links.look();
    }
}

async fn balance(inner: Weak<Inner>) {
    let Some(leaderships) = inner.upgrade().map(|inner| inner.leaderships.clone()) else { return };
    // Quick until the node has started to lead, so that the first writes find a leader.
    let mut pause = GATHER;
    loop {
        leaderships.notified().await;
        sleep(pause).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.leaving.load(Ordering::Relaxed) || inner.store.failed().is_some() {
            return;
        }
        // What it is called for, a peer that is back or another layout, concerns these too.
        inner.comparing.notify_one();
        let (due, more_soon) = inner.leaderships_due();
        if more_soon {
            inner.leaderships.notify_one();
        }
        if !due.is_empty() {
            tracing::debug!(partitions = due.len(), "taking leaderships");
            inner.campaign(due);
            pause = BALANCE_EVERY;
        }
    }
}

/// A node whose store has failed is not ready. Damage begins a census, unless one is copying: the others say
/// "whole" until they hear of it.
async fn watch_store(inner: Weak<Inner>) {
    let watched = inner.upgrade().map(|inner| (inner.store.clone(), inner.comparing.clone()));
    let Some((store, comparing)) = watched else { return };
    loop {
        tokio::select! {
            biased;
            _ = store.until_failed() => break,
            () = store.until_damage() => comparing.notify_one(),
        }
    }
    if let Some(inner) = inner.upgrade() {
        inner.note_readiness();
    }
}

async fn follow(inner: Weak<Inner>) {
    let Some(mut views) = inner.upgrade().map(|inner| inner.registry.view()) else { return };
    loop {
        let seen = views.borrow_and_update().clone();
        {
            let Some(inner) = inner.upgrade() else { return };
            if !inner.on_registry(&seen).await {
                drop(inner);
                sleep(KEEP_EVERY).await;
                continue;
            }
        }
        if views.changed().await.is_err() {
            return;
        }
    }
}

/// Makes the first layout once enough nodes are registered; gives a registry that was emptied, or restored from an
/// older copy, the layout that this node knows.
async fn bootstrap(inner: Weak<Inner>) {
    let Some(mut views) = inner.upgrade().map(|inner| inner.registry.view()) else { return };
    let Some(in_force) = inner.upgrade().map(|inner| inner.in_force.clone()) else { return };
    let mut waits = REJOIN_EVERY.0;
    loop {
        let seen = views.borrow_and_update().clone();
        let tried = {
            let Some(inner) = inner.upgrade() else { return };
            inner.bootstrap(&seen).await
        };
        // Once it is there, the view says so.
        match tried {
            Tried::Nothing => {
                waits = REJOIN_EVERY.0;
                // What the registry has lost may still be on its way to this node's disk, or only a peer knows it.
                if let Either::Left((Err(_), _)) =
                    select(pin!(views.changed()), pin!(in_force.notified())).await
                {
                    return;
                }
            }
            Tried::Write => sleep(BOOTSTRAP_EVERY).await,
            Tried::Rejoin => sleep(REJOIN_EVERY.0).await,
            Tried::RejoinInVain => {
                if waits == REJOIN_EVERY.0 {
                    tracing::warn!(
                        "the registry had lost a layout, and was given another one: one that follows both waits until more nodes tell \
                         what they know"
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

impl Inner {
    /// Writes a layout to a registry that lacks it.
    async fn bootstrap(&self, seen: &RegistryView) -> Tried {
        if !seen.connected {
            return Tried::Nothing;
        }
        // Nothing is said before it is written: the registry may have it by now, and a peer was quicker than the view.
        let (why, written) = match (&seen.held, self.view()) {
            (HeldLayout::Nothing, Some(known)) => {
                (Why::Emptied, self.registry.create_layout(&known.layout).await)
            }
            (HeldLayout::Nothing, None) => {
                let nodes = present(seen);
                if nodes.len() < self.bootstrap_nodes {
                    if seen.nodes.len() >= self.bootstrap_nodes {
                        tracing::warn!(
                            "no first layout yet: nodes are registered at the same address, wait for the old ones to go or check --peer-advertise"
                        );
                    }
                    return Tried::Nothing;
                }
                match plan_first(&nodes, self.replication) {
                    Ok(layout) => (Why::First, self.registry.create_layout(&layout).await),
                    Err(error) => {
                        tracing::warn!(%error, "no first layout yet");
                        return Tried::Nothing;
                    }
                }
            }
            (HeldLayout::Layout(held, revision), Some(known)) if is_outdated(held, &known.layout) => {
                (Why::SetBack, self.registry.replace_layout(*revision, &known.layout).await)
            }
            (HeldLayout::Layout(held, revision), Some(known)) if is_forked(held, &known.layout) => {
                let next = held.rejoined(&self.known_layouts(held, &known.layout).await);
                // Once the registry's version is the highest, the planner can go on with what is not disputed.
                if next.partitions == held.partitions && known.layout.version < held.version {
                    return Tried::RejoinInVain;
                }
                (Why::Forked, self.registry.replace_layout(*revision, &next).await)
            }
            _ => return Tried::Nothing,
        };
        match written {
            Ok(LayoutWrite::Done(_)) => {
                sometimes!(why == Why::Emptied, "a node gives an emptied registry its layout back");
                sometimes!(why == Why::SetBack, "a node gives a restored registry the newer layout back");
                match why {
                    Why::First => tracing::info!("the first layout is written to the registry"),
                    Why::Emptied => tracing::warn!("the registry was emptied: it has the layout back"),
                    Why::SetBack => {
                        tracing::warn!(
                            "the registry was restored from an older copy: it has the layout back"
                        );
                    }
                    Why::Forked => {
                        tracing::warn!(
                            "the registry had lost a layout, and was given another one: it has one that follows both. A drain, a pause or a \
                             number of copies that was set in the lost one is to be set again"
                        );
                    }
                }
            }
            // Another node was quicker: its layout arrives through the view.
            Ok(LayoutWrite::Conflict(_)) => {
                sometimes!(why == Why::First, "two nodes make the first layout at the same time");
            }
            Err(error) => {
                tracing::warn!(%error, "the layout could not be written to the registry; trying again");
            }
        }
        if why == Why::Forked { Tried::Rejoin } else { Tried::Write }
    }
}

fn plan_first(nodes: &BTreeMap<NodeId, NodeEntry>, replication: u8) -> Result<Layout, PlanError> {
    let members = nodes.iter().map(|(id, entry)| (*id, new_member(entry))).collect();
    first_layout(&members, replication)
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

/// Nodes that a view should show: members and registered ones.
pub(super) fn known_nodes(view: &ClusterView) -> BTreeSet<NodeId> {
    view.layout.nodes.keys().chain(view.nodes.keys()).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_whose_folder_was_emptied_is_there_once() {
        let entry = |peer: &str, started_unix_ms| NodeEntry {
            full: false,
            features: holdfast_core::feature_level::FeatureLevel::SUPPORTED,
            client_url: format!("http://{peer}"),
            peer_address: peer.to_owned(),
            zone: peer.to_owned(),
            capacity: 1,
            software_version: String::new(),
            started_unix_ms,
        };
        let nodes = [entry("a:1", 10), entry("a:1", 20), entry("b:1", 5)];
        let nodes = (1..).map(NodeId).zip(nodes).collect();
        let seen =
            RegistryView { connected: true, nodes, held: HeldLayout::Nothing, ..RegistryView::default() };
        assert_eq!(present(&seen).into_keys().collect::<Vec<_>>(), [NodeId(2), NodeId(3)]);
    }
}
