//! The nodes that a listing asks: which ones, how far each has told, and how far a majority has.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use super::position::Position;
use super::quorum_map::{Quorum, QuorumMap, Quorums};
use crate::ids::{BucketName, NodeId, Partition};

/// What a listing may expect of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Standing {
    /// Not asked, could be.
    Spare,
    /// Asked, and counted on.
    Asked,
    /// Its answer is awaited and welcome, but nobody counts on it.
    Slow,
    /// Will not answer (any more). What it told stays true.
    Failed,
}

/// One node.
#[derive(Clone, Debug)]
struct Source {
    standing: Standing,
    /// Where the page that it was asked for starts, until it comes.
    asked_from: Option<Position>,
    /// It has told everything from where it was first asked up to here. As it was first asked no later than at the
    /// merge's cursor, that is everything between cursor and here.
    told: Position,
    /// Preferred first.
    preference: usize,
    /// How many quorums it is the [`pivot`] of.
    pivot_of: usize,
}

/// All nodes of the layout, seen by one listing.
#[derive(Clone, Debug)]
pub(super) struct Sources {
    sources: Vec<Source>,
    map: Arc<QuorumMap>,
    /// By quorum.
    pivots: Vec<usize>,
}

impl Sources {
    /// `answering`: who can be asked, the preferred first (the listing node itself, then the nearest).
    pub(super) fn new(map: Arc<QuorumMap>, answering: &[NodeId], start: &Position) -> Self {
        let failed = Source {
            standing: Standing::Failed,
            asked_from: None,
            told: start.clone(),
            preference: usize::MAX,
            pivot_of: 0,
        };
        let mut sources = vec![failed; map.nodes.len()];
        for (preference, &at) in answering.iter().filter_map(|id| map.by_id.get(id)).enumerate() {
            (sources[at].standing, sources[at].preference) = (Standing::Spare, preference);
        }
        let pivots = Vec::from_iter(map.quorums.iter().map(|quorum| quorum.nodes[0]));
        pivots.iter().for_each(|&at| sources[at].pivot_of += 1);
        let mut this = Self { sources, map, pivots };
        this.count_on_majorities();
        this
    }

    /// Counts on more nodes, as few as a greedy choice finds, until a majority of every quorum is counted
    /// on or has told everything, as far as there are spare nodes for it.
    fn count_on_majorities(&mut self) {
        let counted = |source: &Source| source.standing == Standing::Asked || source.told == Position::End;
        let mut missing: Vec<usize> = self
            .map
            .quorums
            .iter()
            .map(|quorum| {
                let have = quorum.nodes.iter().filter(|&&at| counted(&self.sources[at])).count();
                quorum.majority.saturating_sub(have)
            })
            .collect();
        // For each node, the partitions that lack a majority and that it would help.
        let mut gains = vec![0_usize; self.sources.len()];
        for (quorum, _) in self.map.quorums.iter().zip(&missing).filter(|(_, missing)| **missing > 0) {
            for &at in &quorum.nodes {
                gains[at] += quorum.partitions;
            }
        }
        loop {
            let spare = |at: &usize| self.sources[*at].standing == Standing::Spare && gains[*at] > 0;
            let better = |&at: &usize| (gains[at], usize::MAX - self.sources[at].preference);
            let Some(best) = (0..self.sources.len()).filter(spare).max_by_key(better) else { return };
            self.sources[best].standing = Standing::Asked;
            for &at in &self.map.nodes[best].quorums {
                if missing[at] == 0 {
                    continue;
                }
                missing[at] -= 1;
                if missing[at] == 0 {
                    for &node in &self.map.quorums[at].nodes {
                        gains[node] -= self.map.quorums[at].partitions;
                    }
                }
            }
        }
    }

    /// Counts on every replica, present or next, that can be asked.
    pub(super) fn count_on_all(&mut self, quorums: Quorums) {
        for quorum in quorums.iter() {
            for &at in &self.map.quorums[quorum].nodes {
                let standing = &mut self.sources[at].standing;
                if *standing == Standing::Spare {
                    *standing = Standing::Asked;
                }
            }
        }
    }

    /// Up to where a majority of every quorum has told everything; of next replicas too, which refuse to tell once the
    /// layout has changed: what was written under a layout without the old ones cannot be missed.
    pub(super) fn frontier(&self) -> &Position {
        self.sources
            .iter()
            .filter(|source| source.pivot_of > 0)
            .map(|source| &source.told)
            .min()
            .unwrap_or(&Position::End)
    }

    /// A partition for which no majority will ever tell more than `cursor`, if there is one.
    pub(super) fn stuck_at(&self, cursor: &Position) -> Option<Partition> {
        let may_tell = |at: usize| match self.sources[at].standing {
            Standing::Failed => &self.sources[at].told,
            _ => &Position::End,
        };
        let failed = self
            .sources
            .iter()
            .zip(&self.map.nodes)
            .filter(|(source, _)| source.standing == Standing::Failed);
        let stuck = failed
            .flat_map(|(_, node)| &node.quorums)
            .filter(|&&at| may_tell(pivot(self.quorum(at), may_tell)) <= cursor);
        stuck.min().map(|&at| self.quorum(at).example)
    }

    /// The nodes that should be asked for their next page, which starts at `cursor`; they count as asked from now on.
    pub(super) fn ask(&mut self, cursor: &Position) -> Vec<(NodeId, usize)> {
        let mut asks = Vec::new();
        for (source, node) in self.sources.iter_mut().zip(&self.map.nodes) {
            if source.standing == Standing::Asked && source.asked_from.is_none() && source.told <= *cursor {
                source.asked_from = Some(cursor.clone());
                let held: usize = node.quorums.iter().map(|&at| self.map.quorums[at].partitions).sum();
                // Moving partitions that it keeps were counted twice.
                asks.push((node.id, held.min(Partition::COUNT.into())));
            }
        }
        asks.sort_unstable();
        asks
    }

    /// A page came: its node, and where it starts. `None`: nobody waits for it.
    pub(super) fn on_page(&mut self, node: NodeId) -> Option<(usize, Position)> {
        let at = *self.map.by_id.get(&node)?;
        let source = &mut self.sources[at];
        let from = source.asked_from.take()?;
        if source.standing == Standing::Slow {
            source.standing = Standing::Asked;
        }
        Some((at, from))
    }

    /// The node has told everything up to `position`.
    pub(super) fn told(&mut self, at: usize, position: Position) {
        self.sources[at].told = position;
        for &quorum in &self.map.nodes[at].quorums {
            self.sources[self.pivots[quorum]].pivot_of -= 1;
            self.pivots[quorum] = pivot(&self.map.quorums[quorum], |node| &self.sources[node].told);
            self.sources[self.pivots[quorum]].pivot_of += 1;
        }
    }

    /// The node will not answer any more: others take its place where there are some. False: it was given up before.
    pub(super) fn on_failed(&mut self, node: NodeId) -> bool {
        let Some(source) = self.map.by_id.get(&node).map(|&at| &mut self.sources[at]) else { return false };
        if source.standing == Standing::Failed {
            return false;
        }
        source.standing = Standing::Failed;
        source.asked_from = None;
        self.count_on_majorities();
        true
    }

    /// The node takes long: others are asked too, where there are some.
    pub(super) fn on_slow(&mut self, node: NodeId) {
        let Some(source) = self.map.by_id.get(&node).map(|&at| &mut self.sources[at]) else { return };
        if source.standing == Standing::Asked && source.asked_from.is_some() {
            source.standing = Standing::Slow;
            self.count_on_majorities();
        }
    }

    /// The quorums of a key's partition.
    pub(super) fn quorums_of(&self, bucket: &BucketName, key: &str) -> Quorums {
        self.map.of_all.unwrap_or_else(|| {
            let name = [bucket.as_str(), "\0", key].concat();
            self.map.of_partition[Partition::of_name(name.as_bytes()).index()]
        })
    }

    /// What a copy at this node counts for: among the replicas, and among the next ones.
    pub(super) fn votes_of(&self, source: usize, Quorums { replicas, next }: Quorums) -> (usize, usize) {
        let is_in = |quorum: usize| usize::from(self.quorum(quorum).nodes.contains(&source));
        (is_in(replicas), next.map_or(0, is_in))
    }

    /// Whether a ballot with so many votes is chosen.
    pub(super) fn is_chosen(&self, Quorums { replicas, next }: Quorums, votes: (usize, usize)) -> bool {
        votes.0 >= self.quorum(replicas).majority
            && next.is_none_or(|next| votes.1 >= self.quorum(next).majority)
    }

    /// The quorum with this index.
    pub(super) fn quorum(&self, at: usize) -> &Quorum {
        &self.map.quorums[at]
    }

    /// How many of a quorum's nodes have told about `key`.
    pub(super) fn told_about(&self, quorum: usize, key: &str) -> usize {
        let nodes = &self.map.quorums[quorum].nodes;
        nodes.iter().filter(|&&at| !self.sources[at].told.is_below(key)).count()
    }
}

/// The node at the furthest position that a majority of a quorum is at or beyond.
fn pivot<'a>(quorum: &Quorum, at: impl Fn(usize) -> &'a Position) -> usize {
    let mut nodes = quorum.nodes.clone();
    nodes.sort_unstable_by_key(|&node| at(node));
    nodes[nodes.len() - quorum.majority]
}
