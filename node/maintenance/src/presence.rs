//! Who is there, as the node that plans sees it, and whether it is the one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, has_majority};
use node_cluster::registry::RegistryView;
use tokio::time::Instant;

/// The planner's place is taken while it is registered once nobody else has changed the layout for so long. It may be
/// that it answers everybody but this node: the two would undo each other's plans, since they see other nodes.
pub(crate) const STANDS_STILL: Duration = Duration::from_secs(10);

/// Since when each node is there, or is not. As this node saw it: whoever plans next begins to count anew.
#[derive(Default)]
pub(crate) struct Presence {
    pub(crate) since: BTreeMap<NodeId, (bool, Instant)>,
    /// The nodes that answered at the last look, and the registered ones with the times of their starts.
    signs_of_life: BTreeSet<(NodeId, Option<u64>)>,
    /// Most registered nodes answer. To whom only a few do is cut off itself, and cannot tell who is gone.
    can_tell: bool,
    /// The layout that was there last, and when it came. One that this node has written came long ago.
    layout: Option<(u64, Option<Instant>)>,
    /// What was last said about a plan that cannot be made.
    pub(crate) complaint: String,
    /// And about zones that the layout does not follow.
    pub(crate) refused_zones: Option<String>,
    /// The layout that is as it should be, while the first nodes are there and the others are to receive nothing.
    pub(crate) settled: Option<(u64, BTreeSet<NodeId>, BTreeSet<NodeId>)>,
}

impl Presence {
    /// A node is there if it answers (`there`): one that hangs may stay registered for good, and one that has only lost
    /// the registry serves on.
    pub(crate) fn note(&mut self, layout: &Layout, seen: &RegistryView, there: &BTreeSet<NodeId>) {
        if self.layout.is_none_or(|(version, _)| version != layout.version) {
            self.layout = Some((layout.version, Some(Instant::now())));
        }
        let is_known = |id: &NodeId| layout.nodes.contains_key(id) || seen.nodes.contains_key(id);
        self.since.retain(|id, _| is_known(id));
        let registered: Vec<NodeId> = seen.nodes.keys().copied().collect();
        self.can_tell = has_majority(&registered, |node| there.contains(&node));
        for id in layout.nodes.keys().chain(&registered) {
            let is_there = there.contains(id) || seen.nodes.contains_key(id) && !self.can_tell;
            let now = (is_there, Instant::now());
            let since = self.since.entry(*id).or_insert(now);
            if since.0 != is_there {
                *since = now;
            }
        }
    }

    /// Disks return one by one, and register before they answer. The first sign of life can end a maintenance or a hold, so the
    /// overdue members get `out_after` anew. They would otherwise be given up seconds before their return.
    pub(crate) fn spare_on_return(
        &mut self,
        layout: &Layout,
        seen: &RegistryView,
        answering: &BTreeSet<NodeId>,
        out_after: Duration,
    ) {
        let starts = seen.nodes.iter().map(|(id, entry)| (*id, Some(entry.started_unix_ms)));
        let signs = BTreeSet::from_iter(answering.iter().map(|id| (*id, None)).chain(starts));
        if signs.difference(&self.signs_of_life).any(|(id, _)| layout.nodes.contains_key(id)) {
            for (id, (is_there, since)) in &mut self.since {
                let stays = layout.nodes.get(id).is_some_and(|member| member.leaving.is_none());
                if stays && !*is_there && since.elapsed() >= out_after {
                    *since = Instant::now();
                }
            }
        }
        self.signs_of_life = signs;
    }

    /// This node has written that layout.
    pub(crate) fn on_written(&mut self, version: u64) {
        self.layout = Some((version, None));
    }

    /// Whether `me` is to plan. `able`: who answers, and is not cut off from most others.
    pub(crate) fn is_turn_of(
        &self,
        me: NodeId,
        layout: &Layout,
        seen: &RegistryView,
        able: &BTreeSet<NodeId>,
    ) -> bool {
        let stands_still = || {
            let came = self.layout.and_then(|(_, came)| came);
            came.is_none_or(|came| came.elapsed() >= STANDS_STILL)
        };
        self.can_tell
            && layout.planner(|node| able.contains(&node)) == Some(me)
            && (layout.planner(|node| seen.nodes.contains_key(&node)) == Some(me) || stands_still())
    }

    /// Whether the node has been there, or away, for so long; else `due` is when it will have been, if that is sooner.
    pub(crate) fn is_so_for(
        &self,
        id: NodeId,
        is_there: bool,
        long: Duration,
        due: &mut Option<Duration>,
    ) -> bool {
        let since = self.since.get(&id).filter(|(now, _)| *now == is_there);
        let Some(left) = since.map(|(_, since)| long.saturating_sub(since.elapsed())) else {
            return false;
        };
        if !left.is_zero() {
            *due = Some(due.map_or(left, |due| due.min(left)));
        }
        left.is_zero()
    }
}
