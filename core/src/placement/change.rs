//! The layout that follows another one, when nodes come and go or partitions get more or fewer replicas.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::fewest::{is_met, is_near, reassign};
use super::layout::{Layout, Leaving, Member, PartitionLayout};
use super::leaders::Leaders;
use super::plan::{PlanError, check, replicas_of};
use super::targets::Targets;
use crate::coding::Coding;
use crate::ids::{NodeId, Partition};
use crate::sometimes;

/// Has partitions begin to move until `nodes` hold everything, each its share as in [`super::first_layout`] (though
/// not always rounded the same way), and at most 1.1 times the least is copied by which that is possible. Those that
/// are leaving are given nothing; a node of the layout that is not among `nodes` counts as away, and stays for as long
/// as it holds something.
///
/// All begin at once, also what is queued: see [`Layout::in_waves`].
///
/// What is on its way already, or queued, goes on, if it goes the right way, unless clearly less is copied from where
/// everything is now: as when a node that was to leave stays. No partition moves from or to nodes of which no majority
/// `is_there` now: it stays where it is served, or comes back there, until this is asked again. The very same layout
/// where nothing is to be changed, else one of the next version.
pub fn next_layout(
    layout: &Layout,
    nodes: &BTreeMap<NodeId, Member>,
    replication: u8,
    is_there: impl Fn(NodeId) -> bool,
) -> Result<Layout, PlanError> {
    next_layout_sparing(layout, nodes, replication, &BTreeSet::new(), is_there)
}

/// The same, but that the nodes whose disks are `full` hold no more than they do, or are being given already, as long
/// as the others can take the rest.
pub fn next_layout_sparing(
    layout: &Layout,
    nodes: &BTreeMap<NodeId, Member>,
    replication: u8,
    full: &BTreeSet<NodeId>,
    is_there: impl Fn(NodeId) -> bool,
) -> Result<Layout, PlanError> {
    let staying = nodes.iter().filter(|(_, member)| member.leaving.is_none());
    let staying = staying.map(|(id, member)| (*id, member.clone())).collect();
    check(&staying, replication)?;
    let mut full: BTreeMap<NodeId, u32> = full.iter().map(|id| (*id, 0)).collect();
    let planned = &layout.with_all_begun();
    for node in planned.partitions.iter().flat_map(PartitionLayout::goal) {
        full.entry(*node).and_modify(|held| *held += 1);
    }
    let is_met = |targets: &Targets| is_met(targets, &indexes(planned, targets, PartitionLayout::goal));
    let targets = Targets::sparing(&staying, replication, &full, is_met);
    let goals = goals(planned, &targets);
    let partitions =
        layout.partitions.iter().zip(goals).map(|(place, goal)| place.bound_for(goal, &is_there));
    let mut next = Layout {
        cluster: layout.cluster,
        version: layout.version,
        replication,
        code: layout.code.filter(|code| code.replication() == replication),
        paused: layout.paused,
        nodes: nodes.clone(),
        partitions: partitions.collect(),
        queued: BTreeMap::new(),
    };
    next.keep_holders_of(layout);
    if next != *layout {
        next.version += 1;
    }
    Ok(next)
}

/// Where each partition should be, the preferred leader first.
fn goals(layout: &Layout, targets: &Targets) -> Vec<Vec<NodeId>> {
    let going_on = goals_from(layout, targets, PartitionLayout::goal);
    let mut places = layout.partitions.iter().zip(&going_on);
    // While nothing else is wanted the goals stay, however much has arrived.
    if layout.partitions.iter().all(|place| place.next.is_none())
        || places.all(|(place, goal)| is_same(place.goal(), goal))
    {
        return going_on;
    }
    let anew = goals_from(layout, targets, |place| &place.replicas);
    let copies = |goals: &[Vec<NodeId>]| -> usize {
        let pairs = layout.partitions.iter().zip(goals);
        pairs.map(|(place, goal)| goal.iter().filter(|node| !place.replicas.contains(node)).count()).sum()
    };
    // What is on its way is partly copied, so a little less is no gain.
    if is_near(copies(&going_on), copies(&anew)) { going_on } else { anew }
}

/// The same, with the fewest changes of what nodes have by `holders`.
fn goals_from(
    layout: &Layout,
    targets: &Targets,
    holders: impl Fn(&PartitionLayout) -> &[NodeId],
) -> Vec<Vec<NodeId>> {
    let leads: Vec<Option<usize>> = layout
        .partitions
        .iter()
        .map(|place| holders(place).first().and_then(|id| targets.index_of(*id)))
        .collect();
    let holders = reassign(targets, indexes(layout, targets, holders));
    let leaders = Leaders::spread(&holders, &leads, targets.nodes.len());
    let goal = |(partition, holders): (Partition, &Vec<usize>)| {
        replicas_of(targets, partition, leaders.of(partition), holders)
    };
    Partition::all().zip(&holders).map(goal).collect()
}

/// For each partition those of its `holders` that stay, as indexes into [`Targets::nodes`].
fn indexes(
    layout: &Layout,
    targets: &Targets,
    holders: impl Fn(&PartitionLayout) -> &[NodeId],
) -> Vec<Vec<usize>> {
    let of = |place| holders(place).iter().filter_map(|id| targets.index_of(*id)).collect();
    layout.partitions.iter().map(of).collect()
}

/// Whether two lists, in which no node is twice, have the same nodes.
pub(super) fn is_same(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}

impl PartitionLayout {
    /// Where it will be: the next replicas while it moves, else those that it has.
    pub fn goal(&self) -> &[NodeId] {
        self.next.as_deref().unwrap_or(&self.replicas)
    }

    /// Whether a node is one of its replicas, or will be.
    pub fn counts_on(&self, node: NodeId) -> bool {
        self.replicas.contains(&node) || self.goal().contains(&node)
    }

    /// The same partition on its way to other replicas, if these can serve it. The config rises when anything changes.
    fn bound_for(&self, goal: Vec<NodeId>, is_there: impl Fn(NodeId) -> bool) -> Self {
        let serve = |list: &[NodeId]| has_majority(list, &is_there);
        if !serve(&self.replicas) {
            // Nobody could copy it, nor tell whether a later layout than this one is in force for it.
            return self.clone();
        }
        let (replicas, next) = if is_same(&self.replicas, &goal) {
            (goal, None)
        } else if serve(&goal) {
            (self.replicas.clone(), Some(goal))
        } else {
            return self.served(&is_there);
        };
        // Who leads matters, in which order the others follow does not.
        let is_kept = |now: &[NodeId], then: &[NodeId]| now.first() == then.first() && is_same(now, then);
        let is_next_kept = match (&self.next, &next) {
            (Some(now), Some(then)) => is_kept(now, then),
            (now, then) => now.is_none() && then.is_none(),
        };
        if is_kept(&self.replicas, &replicas) && is_next_kept {
            return self.clone();
        }
        self.followed_by(replicas, next)
    }

    /// Its successor: the same partition on these replicas, on its way to `next`. Its config is higher, and another one
    /// than that of any other successor: where the registry was set back to an older copy, this place is followed
    /// twice, and a promise that is given under the one must not count in majorities of the other.
    pub fn followed_by(&self, replicas: Vec<NodeId>, next: Option<Vec<NodeId>>) -> Self {
        let place = Self { next, ..Self::new(self.config, replicas) };
        place.followed_with(self.coding.followed_by(&place))
    }

    /// Its successor on the same nodes, with this coding.
    pub(super) fn followed_with(&self, coding: Coding) -> Self {
        let nodes = self.replicas.iter().chain(self.next.iter().flatten());
        let config = self.config.next_tagged(nodes, self.replicas.len(), &coding.tag());
        Self { config, replicas: self.replicas.clone(), next: self.next.clone(), coding }
    }
}

/// Whether `is_there` holds for more than half of the nodes.
pub fn has_majority(nodes: &[NodeId], is_there: impl Fn(NodeId) -> bool) -> bool {
    nodes.iter().filter(|node| is_there(**node)).count() * 2 > nodes.len()
}

impl PartitionLayout {
    /// The same partition, but that it stays on replicas that can serve it where too few of the next ones are there.
    fn served(&self, is_there: impl Fn(NodeId) -> bool) -> Self {
        let is_moving_well = self.next.as_deref().is_none_or(|next| has_majority(next, &is_there));
        if is_moving_well || !has_majority(&self.replicas, &is_there) {
            return self.clone();
        }
        sometimes!("a partition does not move any more: too few of its next replicas are there");
        self.followed_by(self.replicas.clone(), None)
    }
}

impl Layout {
    /// Who plans the layout that follows this one: the first node that `is_there`. One that counts as away comes last,
    /// though it may be there: where two nodes cannot hear each other, each would else take the other for away, and
    /// itself for back.
    pub fn planner(&self, is_there: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let there = || self.nodes.iter().filter(|(id, _)| is_there(**id));
        let (id, _) =
            there().find(|(_, member)| member.leaving != Some(Leaving::Away)).or_else(|| there().next())?;
        Some(*id)
    }

    /// Nodes that `last` knows and this one does not stay while they hold something.
    pub(super) fn keep_holders_of(&mut self, last: &Self) {
        for (id, member) in &last.nodes {
            let is_named = || {
                self.partitions.iter().any(|place| place.counts_on(*id))
                    || self.queued.values().any(|goal| goal.contains(id))
            };
            if !self.nodes.contains_key(id) && is_named() {
                let leaving = member.leaving.or(Some(Leaving::Away));
                self.nodes.insert(*id, Member { leaving, ..member.clone() });
            }
        }
    }

    /// This layout, but that it leaves some partitions where `last` has them. The very same as that where nothing else
    /// is to change.
    pub fn but_for(mut self, last: &Self, is_left: impl Fn(Partition) -> bool) -> Self {
        for (partition, place) in Partition::all().zip(&mut self.partitions) {
            if is_left(partition) {
                place.clone_from(last.partition(partition));
                self.queued.remove(&partition);
                self.queued.extend(last.queued.get(&partition).map(|goal| (partition, goal.clone())));
            }
        }
        self.keep_holders_of(last);
        let version = core::mem::replace(&mut self.version, last.version);
        if self != *last {
            self.version = version;
        }
        self
    }

    /// The next layout, in which moves end to nodes of which no majority `is_there`, where the old replicas can serve.
    /// The very same where there are none. For when nothing can be planned.
    pub fn served(&self, is_there: impl Fn(NodeId) -> bool) -> Self {
        let mut next = self.clone();
        next.partitions = self.partitions.iter().map(|place| place.served(&is_there)).collect();
        if next != *self {
            next.version += 1;
        }
        next
    }

    /// The next layout, in which those moving partitions have arrived for which `has_moved`: their next replicas are
    /// their replicas. Only once these hold everything.
    pub fn arrived(&self, has_moved: impl Fn(Partition) -> bool) -> Self {
        let mut next = self.clone();
        next.version += 1;
        for (partition, place) in Partition::all().zip(&mut next.partitions) {
            if has_moved(partition)
                && let Some(replicas) = place.next.take()
            {
                *place = place.followed_by(replicas, None);
            }
        }
        next
    }
}
