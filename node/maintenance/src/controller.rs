//! Plans the layout: has nodes that have come take part and partitions leave nodes that are gone, and ends moves once
//! everything is copied.
//!
//! One node does it at a time, the first of the layout's that is registered, answers, and hears from most others. That
//! only spares work: what makes two planners harmless is the registry's compare-and-swap, and what makes a plan
//! harmless is the register protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::limit::Period;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{Layout, Leaving, Member, has_majority, next_layout_sparing};
use holdfast_core::sometimes;
use node_cluster::Cluster;
use node_cluster::registry::{HeldLayout, LayoutWrite, NodeEntry, RegistryView, Revision};
use node_env::Workers;
use tokio::time::timeout;

use crate::anti_entropy::AntiEntropy;
use crate::converter::Converter;
use crate::members::{follow, new_member, refuse_zones};
use crate::presence::Presence;
use crate::repair_guard::RepairGuard;
use crate::reporter::Reporter;
use crate::survey::{Moves, Survey};

/// While something moves, how often it is asked whether it has arrived.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often the nodes that are there are looked at, where the registry has nothing new: it does not tell which of them
/// answer.
const LOOK_ANYWAY: Duration = Duration::from_secs(5);
/// No move is given up for nodes that have been silent for a shorter time: a node that has just started hears nobody.
const SILENT_FOR: Duration = Duration::from_millis(500);
/// A new disk waits no longer for a repair by the others, which may never end. A full 16 TB disk is rebuilt in ten hours.
const NEW_DISK_WAIT_MAX: Period = Period::of_seconds("wait of a new disk", 86_400, 40);

/// How patient the planning is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Patience {
    /// A new node takes part once it has been registered for so long.
    pub join_delay: Duration,
    /// What a node holds goes to others once it has been away for so long.
    pub out_after: Duration,
    /// So many partitions move at a time, at least 1.
    pub wave: u16,
}

/// Plans layouts, when it is this node's turn.
pub(crate) struct Controller {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) survey: Arc<Survey>,
    pub(crate) anti_entropy: Arc<AntiEntropy>,
    pub(crate) reporter: Arc<Reporter>,
    /// See [`crate::MaintenanceOptions::direct_repair_max`].
    pub(crate) direct_repair_max: Duration,
}

impl Controller {
    /// Looks whenever the registry has something new, and now and then.
    pub(crate) async fn run(self, patience: Patience) {
        let mut views = self.cluster.registry.view();
        let mut presence = Presence::default();
        loop {
            let seen = views.borrow_and_update().clone();
            let again = self.look(&seen, &mut presence, patience).await;
            Workers::did("checked the members");
            let changed = match again {
                Some(pause) => timeout(pause, views.changed()).await.unwrap_or(Ok(())),
                None => views.changed().await,
            };
            if changed.is_err() {
                return;
            }
        }
    }

    /// Answers when to look again, if the registry has nothing new before.
    async fn look(
        &self,
        seen: &RegistryView,
        presence: &mut Presence,
        patience: Patience,
    ) -> Option<Duration> {
        let (HeldLayout::Layout(layout, revision), true) = (&seen.held, seen.connected) else {
            // Nobody can tell who is there.
            presence.since.clear();
            return None;
        };
        let there = self.survey.nodes_there(seen);
        let seen = &without_replaced(seen, &there);
        let answering = self.survey.nodes_answering(layout, seen);
        presence.note(layout, seen, &answering);
        presence.spare_on_return(layout, seen, &answering, patience.out_after);
        self.cluster.ask_for_addresses(&answering);
        let is_all = there.len() == seen.nodes.len();
        let mut again = Some(if is_all { LOOK_ANYWAY } else { LOOK_EVERY });
        let cut_off = self.anti_entropy.cut_off();
        let able: BTreeSet<NodeId> = there.difference(&cut_off).copied().collect();
        if !presence.is_turn_of(self.cluster.me, layout, seen, &able) {
            self.report_holds(BTreeMap::new());
            return again;
        }
        let answers = |node: NodeId| answering.contains(&node);
        let is_silent = |node: &NodeId| presence.is_so_for(*node, false, SILENT_FOR, &mut again);
        let silent: BTreeSet<NodeId> = layout.nodes.keys().copied().filter(is_silent).collect();
        let served = |layout: &Layout| layout.served(|node| !silent.contains(&node));
        if layout.paused {
            // Nothing moves. But where the next replicas are gone, the old ones serve without them.
            let next = served(layout);
            if next != **layout
                && let Some(version) = self.write_layout((layout, *revision), next).await
            {
                sometimes!("a move that stands still is given up, since most of its next replicas are gone");
                presence.on_written(version);
            }
            return again;
        }
        if layout.moves() > 0 || layout.unconverted() > 0 {
            again = again.min(Some(LOOK_EVERY));
        }
        let known = self.cluster.view().map(|view| view.nodes.clone()).unwrap_or_default();
        let successors = successors(layout, seen, &there, &known);
        let mut nodes = members(layout, (seen, &there), &successors, presence, patience, &mut again);
        let windows = self.cluster.open_windows(&seen.upkeep);
        for node in
            layout.given_up_by(&nodes).into_values().flatten().filter(|node| windows.contains_key(node))
        {
            nodes.entry(node).and_modify(|member| member.leaving = None);
        }
        let refusal = refuse_zones(layout, &mut nodes, layout.replication);
        let full = self.survey.full_nodes(seen);
        let replaced = successors.into_keys().collect();
        let guard = RepairGuard { layout, answering: &answering, full: &full, replaced: &replaced };
        self.report_holds(guard.restrain(&self.reporter, &mut nodes).await);
        if let Some(why) = refusal.as_ref().filter(|_| refusal != presence.refused_zones) {
            tracing::warn!("{why}");
        }
        presence.refused_zones = refusal;
        let Moves { caught_up, stuck } = self.survey.moves(layout).await;
        // A move whose old replicas are gone must not keep the others from their end.
        let mut arrived = arrived(layout, &caught_up);
        arrived =
            arrived.iter().filter(|at| has_majority(&layout.partition(*at).replicas, answers)).collect();
        let mut next = Layout::clone(layout);
        if !arrived.is_empty() {
            sometimes!("partitions have arrived where they moved to");
            next = layout.arrived(|partition| arrived.contains(partition));
        }
        // What has been copied would be thrown away, and what is queued forgotten: a moment later it might be planned
        // to go elsewhere.
        let is_too_early = next.movable(answers) != next.movable(|node| !silent.contains(&node));
        let guard = RepairGuard { layout: &next, ..guard };
        let mut waiting = guard.waiting_nodes(&self.reporter, &nodes, &stuck, self.direct_repair_max).await;
        waiting.retain(|node| !presence.is_so_for(*node, true, NEW_DISK_WAIT_MAX.get(), &mut again));
        let spared = &full | &waiting;
        let settled = |version| (!is_too_early).then(|| (version, answering.clone(), spared.clone()));
        if is_too_early {
            next = served(&next);
        } else if nodes != next.nodes || settled(layout.version) != presence.settled {
            match next_layout_sparing(&next, &nodes, next.replication, &spared, answers) {
                Ok(planned) => next = planned,
                Err(error) => {
                    if presence.complaint != error.to_string() {
                        presence.complaint = error.to_string();
                        tracing::warn!(%error, "cannot plan a layout for the current nodes");
                    }
                    next = served(&next);
                }
            }
        }
        let is_troubled = |node| silent.contains(&node) || full.contains(&node) || cut_off.contains(&node);
        let next = next.in_waves_despite(&stuck, layout, patience.wave, answers, is_troubled);
        let converter =
            Converter { layout, answering: &answering, caught_up: &caught_up, wave: patience.wave };
        let next = converter.advance(&self.reporter, next).await;
        if next == **layout {
            presence.settled = settled(layout.version);
            return again;
        }
        if let Some(version) = self.write_layout((layout, *revision), next).await {
            // What cannot move yet is planned again when other nodes are there, not until it comes out otherwise.
            presence.settled = settled(version);
            presence.on_written(version);
        }
        // Until the view shows it.
        Some(LOOK_EVERY)
    }

    fn report_holds(&self, holds: BTreeMap<String, String>) {
        let mut known = self.reporter.repair_holds.lock();
        for (zone, reason) in holds.iter().filter(|(zone, _)| !known.contains_key(*zone)) {
            tracing::warn!(
                zone,
                reason,
                "repair waits for the absent nodes of a zone: their partitions stay degraded"
            );
        }
        *known = holds;
    }

    /// Answers the version that is there now, if that is of this one.
    async fn write_layout(&self, (layout, revision): (&Layout, Revision), next: Layout) -> Option<u64> {
        let next = self.survey.undisputed(layout, next, &BTreeSet::new()).await?;
        if next == *layout {
            return Some(next.version);
        }
        let (moving, queued) = (next.moves() - next.queued.len(), next.queued.len());
        match self.cluster.registry.replace_layout(revision, &next).await {
            Ok(LayoutWrite::Done(_)) => {
                tracing::info!(version = next.version, moving, queued, "wrote a new layout to the registry");
                if next.replication == 1 && next.nodes.len() > 1 {
                    tracing::warn!(
                        "each object has one replica and is lost if its disk fails: run `holdfast \
                         cluster apply --replication 3`"
                    );
                }
                return Some(next.version);
            }
            Ok(LayoutWrite::Conflict(_)) => {
                sometimes!("somebody else changes the layout while a node plans its next one");
            }
            Err(error) => tracing::warn!(%error, "a new layout could not be written to the registry"),
        }
        None
    }
}

/// The moving partitions of which every next replica holds everything.
fn arrived(layout: &Layout, caught_up: &BTreeMap<NodeId, PartitionSet>) -> PartitionSet {
    let has_arrived = |partition: &Partition| {
        let next = layout.partition(*partition).next.as_ref();
        next.is_some_and(|next| next.iter().all(|node| caught_up[node].contains(*partition)))
    };
    Partition::all().filter(has_arrived).collect()
}

/// For each member that is gone, the node that answers at its address: its folder was emptied, or its disk replaced, and it
/// will not be back. `known` has the last registration of each.
fn successors(
    layout: &Layout,
    seen: &RegistryView,
    there: &BTreeSet<NodeId>,
    known: &BTreeMap<NodeId, NodeEntry>,
) -> BTreeMap<NodeId, NodeId> {
    let successor_of = |gone: &NodeId| {
        let gone = known.get(gone)?;
        there.iter().copied().find(|id| seen.nodes[id].peer_address == gone.peer_address)
    };
    let gone = layout.nodes.keys().filter(|id| !seen.nodes.contains_key(id));
    gone.filter_map(|id| Some((*id, successor_of(id)?))).collect()
}

/// Who the members should be. `seen`: what the registry says, and who of these nodes answer.
/// `due`: when that will be others, if it is sooner.
fn members(
    layout: &Layout,
    (seen, there): (&RegistryView, &BTreeSet<NodeId>),
    successors: &BTreeMap<NodeId, NodeId>,
    presence: &Presence,
    patience: Patience,
    due: &mut Option<Duration>,
) -> BTreeMap<NodeId, Member> {
    let mut members = BTreeMap::new();
    for (id, member) in &layout.nodes {
        let mut member = member.clone();
        if let Some(entry) = seen.nodes.get(id) {
            follow(&mut member, entry);
        } else if member.leaving.is_some()
            && !layout.partitions.iter().any(|place| place.counts_on(*id))
            && (successors.contains_key(id)
                || member.is_removed() && presence.is_so_for(*id, false, patience.out_after, due))
        {
            // Not before: one that was drained and starts again must not be given anything. A dead one stays until an
            // operator has replaced or drained it.
            continue;
        }
        // With who holds nothing yet nothing is missing: what moves there need not wait for it for so long.
        let holds = layout.partitions.iter().any(|place| place.replicas.contains(id));
        let out_after = if holds { patience.out_after } else { patience.join_delay.min(patience.out_after) };
        if successors.contains_key(id) || presence.is_so_for(*id, false, out_after, due) {
            sometimes!("a node is away for too long");
            member.leaving = member.leaving.or(Some(Leaving::Away));
        } else if member.leaving == Some(Leaving::Away)
            && there.contains(id)
            && presence.is_so_for(*id, true, patience.join_delay, due)
        {
            sometimes!("a node that was away for too long is back");
            member.leaving = None;
        }
        members.insert(*id, member);
    }
    for id in there.iter().filter(|id| !layout.nodes.contains_key(id)) {
        // Who takes the place of another one does so at once: what that held would else move twice.
        if successors.values().any(|successor| successor == id)
            || presence.is_so_for(*id, true, patience.join_delay, due)
        {
            sometimes!("a new node takes part");
            members.insert(*id, new_member(&seen.nodes[id]));
        }
    }
    members
}

/// What the registry says, but for nodes at whose address another one answers: a registration outlives its node by
/// seconds, in which it would get partitions, or be the one that is to plan.
fn without_replaced(seen: &RegistryView, there: &BTreeSet<NodeId>) -> RegistryView {
    let addresses: BTreeSet<&str> = there.iter().map(|id| &*seen.nodes[id].peer_address).collect();
    let mut left = seen.clone();
    left.nodes.retain(|id, entry| there.contains(id) || !addresses.contains(&*entry.peer_address));
    sometimes!(
        left.nodes.len() < seen.nodes.len(),
        "a node is registered at whose address another one answers"
    );
    left
}

#[cfg(test)]
mod tests {
    use holdfast_core::placement::first_layout;
    use tokio::time::advance;

    use super::super::presence::STANDS_STILL;
    use super::*;

    const PATIENCE: Patience =
        Patience { join_delay: Duration::from_secs(30), out_after: Duration::from_secs(600), wave: 128 };

    /// Five nodes, all of them registered.
    struct World {
        layout: Layout,
        seen: RegistryView,
        presence: Presence,
    }

    fn world() -> World {
        let entry = |id: u128| NodeEntry {
            features: holdfast_core::feature_level::FeatureLevel::SUPPORTED,
            client_url: String::new(),
            peer_address: id.to_string(),
            zone: String::new(),
            capacity: 1_000,
            software_version: String::new(),
            started_unix_ms: 0,
            process_started_unix_ms: 0,
            full: false,
            is_encrypted: false,
            data_keys: Vec::new(),
        };
        let nodes: BTreeMap<NodeId, NodeEntry> = (1..=5).map(|id| (NodeId(id), entry(id))).collect();
        let members = nodes.iter().map(|(id, entry)| (*id, new_member(entry))).collect();
        let layout = first_layout(&members, 3).expect("there are enough nodes");
        World {
            layout,
            seen: RegistryView { nodes, ..RegistryView::default() },
            presence: Presence::default(),
        }
    }

    fn ids<const N: usize>(ids: [u128; N]) -> BTreeSet<NodeId> {
        ids.map(NodeId).into()
    }

    impl World {
        /// Looks now, while these answer: who counts as away, of the members that there should be.
        fn look<const N: usize>(&mut self, there: [u128; N]) -> (BTreeSet<NodeId>, usize) {
            let there = ids(there);
            self.presence.note(&self.layout, &self.seen, &there);
            let members = members(
                &self.layout,
                (&self.seen, &there),
                &BTreeMap::new(),
                &self.presence,
                PATIENCE,
                &mut None,
            );
            let away = members.iter().filter(|(_, member)| member.leaving == Some(Leaving::Away));
            let away = away.map(|(id, _)| *id).collect();
            let count = members.len();
            self.layout.nodes = members;
            (away, count)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_registered_and_silent_is_away_until_it_answers() {
        let mut world = world();
        assert_eq!(world.look([1, 3, 4, 5]), (ids([]), 5));
        advance(PATIENCE.out_after - Duration::from_secs(1)).await;
        assert_eq!(world.look([1, 3, 4, 5]), (ids([]), 5));
        advance(Duration::from_secs(1)).await;
        assert_eq!(world.look([1, 3, 4, 5]), (ids([2]), 5));
        assert_eq!(world.look([1, 2, 3, 4, 5]), (ids([2]), 5));
        advance(PATIENCE.join_delay).await;
        assert_eq!(world.look([1, 2, 3, 4, 5]), (ids([]), 5));
    }

    #[tokio::test(start_paused = true)]
    async fn who_has_lost_the_registry_and_answers_is_not_away() {
        let mut world = world();
        let entry = world.seen.nodes.remove(&NodeId(2)).expect("it is one of five");
        for _ in 0..3 {
            assert_eq!(world.look([1, 2, 3, 4, 5]), (ids([]), 5));
            advance(PATIENCE.out_after).await;
        }
        world.seen.nodes.insert(NodeId(2), entry);
        assert_eq!(world.look([1, 2, 3, 4, 5]), (ids([]), 5));
    }

    #[tokio::test(start_paused = true)]
    async fn who_was_drained_and_starts_again_stays_so() {
        let mut world = world();
        let newcomer = world.layout.nodes.remove(&NodeId(5)).expect("it is one of five");
        world.layout = first_layout(&world.layout.nodes, 3).expect("there are enough nodes");
        let drained = Member { leaving: Some(Leaving::Drained), ..newcomer };
        world.layout.nodes.insert(NodeId(5), drained.clone());
        let entry = world.seen.nodes.remove(&NodeId(5)).expect("it is one of five");
        assert_eq!(world.look([1, 2, 3, 4]), (ids([]), 5));
        world.seen.nodes.insert(NodeId(5), entry);
        advance(PATIENCE.join_delay).await;
        assert_eq!(world.look([1, 2, 3, 4, 5]), (ids([]), 5));
        assert_eq!(world.layout.nodes[&NodeId(5)], drained);
        world.seen.nodes.remove(&NodeId(5));
        assert_eq!(world.look([1, 2, 3, 4]), (ids([]), 5));
        advance(PATIENCE.out_after).await;
        assert_eq!(world.look([1, 2, 3, 4]), (ids([]), 4), "it is gone for good");
    }

    #[tokio::test(start_paused = true)]
    async fn who_holds_nothing_yet_is_not_waited_for_as_long() {
        let mut world = world();
        let newcomer = world.layout.nodes.remove(&NodeId(5)).expect("it is one of five");
        world.layout = first_layout(&world.layout.nodes, 3).expect("there are enough nodes");
        world.layout.nodes.insert(NodeId(5), newcomer);
        assert_eq!(world.look([1, 2, 3, 4]), (ids([]), 5));
        advance(PATIENCE.join_delay).await;
        assert_eq!(world.look([1, 2, 3, 4]), (ids([5]), 5));
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_cut_off_takes_nobody_for_away() {
        let mut world = world();
        for _ in 0..3 {
            assert_eq!(world.look([1, 2]), (ids([]), 5));
            advance(PATIENCE.out_after).await;
        }
        // The others answer again one after the other.
        assert_eq!(world.look([1, 2, 3]), (ids([]), 5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_node_takes_part_once_it_answers() {
        let mut world = world();
        world.layout.nodes.remove(&NodeId(5));
        for _ in 0..2 {
            assert_eq!(world.look([1, 2, 3, 4]), (ids([]), 4));
            advance(PATIENCE.join_delay).await;
        }
        assert_eq!(world.look([1, 2, 3, 4, 5]), (ids([]), 4));
        advance(PATIENCE.join_delay).await;
        assert_eq!(world.look([1, 2, 3, 4, 5]), (ids([]), 5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_planner_is_replaced_when_nothing_changes_any_more() {
        let World { mut layout, mut seen, mut presence } = world();
        let there = ids([2, 3, 4, 5]);
        let mut is_turn = |node, layout: &Layout, seen: &RegistryView, written: Option<u64>| {
            written.into_iter().for_each(|version| presence.on_written(version));
            presence.note(layout, seen, &there);
            presence.is_turn_of(NodeId(node), layout, seen, &there)
        };
        assert!(!is_turn(2, &layout, &seen, None));
        advance(STANDS_STILL).await;
        assert!(is_turn(2, &layout, &seen, None) && !is_turn(3, &layout, &seen, None));
        layout.version += 1;
        assert!(is_turn(2, &layout, &seen, Some(layout.version)), "it goes on with its own plans");
        layout.version += 1;
        assert!(!is_turn(2, &layout, &seen, None), "the first one plans still");
        seen.nodes.remove(&NodeId(1));
        assert!(is_turn(2, &layout, &seen, None), "at once where it is gone");

        let alone = ids([5]);
        presence.note(&layout, &seen, &alone);
        advance(STANDS_STILL).await;
        assert!(!presence.is_turn_of(NodeId(5), &layout, &seen, &alone), "who is cut off plans nothing");
    }
}
