//! The assignment with the fewest copies, exactly: a flow of least cost, by successive shortest paths.
//!
//! A replica flows from its partition through a zone to a node, and costs 1 unless the node has it already. We begin
//! with an assignment that meets the targets and take its copies back: what is left costs nothing, so nothing is
//! cheaper. Then every replica that is missing goes the cheapest way to a node that lacks one, pushing others on as it
//! goes, which keeps the whole the cheapest (Ahuja, Magnanti, Orlin: Network Flows, 9.7 and 9.8).
//!
//! A thousand nodes make millions of edges, so none is stored: [`Flow::find_edge`] derives them.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;

use super::targets::Targets;
use crate::ids::Partition;

const PARTITIONS: usize = Partition::COUNT as usize;

/// The length of an edge that copies. One that leaves a node is 1 longer than it costs, so that shortest paths never go
/// round; and no path passes so many nodes, as they hold no more than 7 * 1024 replicas.
const COPY: i32 = 1 << 16;

/// The distance of a vertex that no path leads to, or through.
const UNREACHED: i32 = i32::MAX;

/// For each partition the nodes that hold it, with the fewest that do not `now`. `drawn` gives every node its `slots`.
pub(super) fn reroute(targets: &Targets, now: &[Vec<usize>], drawn: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let mut flow = Flow::new(targets, now);
    let mut missing = Vec::new();
    for (partition, holders) in Partition::all().zip(drawn) {
        for &node in holders {
            let zone = targets.nodes[node].zone;
            flow.pass(Vertex::Partition(partition), Vertex::InZone(partition, zone));
            if now[partition.index()].contains(&node) {
                flow.pass(Vertex::InZone(partition, zone), Vertex::Node(node));
            } else {
                missing.push(Vertex::InZone(partition, zone));
                flow.nodes[node].lacking += 1;
            }
        }
    }
    while !missing.is_empty() {
        let before = missing.len();
        let mut distances = flow.distances(&missing);
        let mut tried = vec![0; distances.len()];
        missing.retain(|&from| !flow.send(from, &mut distances, &mut tried));
        assert!(missing.len() < before, "what was drawn shows that there is a way");
    }
    let mut holders = vec![Vec::new(); PARTITIONS];
    for (node, state) in flow.nodes.iter().enumerate() {
        for &partition in state.ever.iter().filter(|&&partition| flow.tie(partition, node).holds) {
            holders[partition.index()].push(node);
        }
    }
    holders
}

/// Where a replica is on its way to a node.
#[derive(Clone, Copy)]
enum Vertex {
    /// It may go to any zone that has room for it.
    Partition(Partition),
    /// It is to be in this zone.
    InZone(Partition, usize),
    /// This node has one too many, unless it lacks one.
    Node(usize),
    /// One node's share is rounded up, so another's must be rounded down.
    Rounding,
}

struct Flow<'a> {
    targets: &'a Targets,
    nodes: Vec<NodeState>,
    /// By partition, then by node.
    ties: Vec<Tie>,
    /// By partition, then by zone: replicas, with those that are missing. `base <= in_zone <= base + 1`.
    in_zone: Vec<u8>,
}

struct NodeState {
    /// What it holds in the end: `least <= slots <= most` of its target.
    slots: u32,
    /// `slots`, less what it holds.
    lacking: u32,
    /// The partitions that it holds or held in this search. Only grows, so that its edges keep their numbers.
    ever: Vec<Partition>,
}

/// What a node has to do with a partition.
#[derive(Clone, Copy, Default)]
struct Tie {
    /// Before the change.
    had: bool,
    holds: bool,
    /// In [`NodeState::ever`].
    is_listed: bool,
}

impl Tie {
    fn cost(self) -> i32 {
        if self.had { 0 } else { COPY }
    }
}

impl<'a> Flow<'a> {
    fn new(targets: &'a Targets, now: &[Vec<usize>]) -> Self {
        let nodes =
            targets.nodes.iter().map(|node| NodeState { slots: node.slots, lacking: 0, ever: Vec::new() });
        let mut ties = vec![Tie::default(); PARTITIONS * targets.nodes.len()];
        for (ties, holders) in ties.chunks_mut(targets.nodes.len()).zip(now) {
            holders.iter().for_each(|&node| ties[node].had = true);
        }
        Self { targets, nodes: nodes.collect(), ties, in_zone: vec![0; PARTITIONS * targets.zones.len()] }
    }

    /// How far each vertex is from the nearest of `sources`, by Bellman and Ford.
    fn distances(&self, sources: &[Vertex]) -> Vec<i32> {
        let mut distances = vec![UNREACHED; self.index(Vertex::Rounding) + 1];
        let mut is_queued = vec![false; distances.len()];
        sources.iter().for_each(|&source| distances[self.index(source)] = 0);
        let mut queue: VecDeque<Vertex> = sources.iter().copied().collect();
        while let Some(from) = queue.pop_front() {
            is_queued[self.index(from)] = false;
            self.relax(from, &mut distances, &mut |to, at| {
                if !core::mem::replace(&mut is_queued[at], true) {
                    queue.push_back(to);
                }
            });
        }
        distances
    }

    /// Shortens the distances of a vertex's neighbours, and has these looked at `later`. Those in zones, of which there
    /// can be a million, are looked at right away.
    fn relax(&self, from: Vertex, distances: &mut [i32], later: &mut impl FnMut(Vertex, usize)) {
        let distance = distances[self.index(from)];
        self.find_edge(from, 0, |to, length| {
            let at = self.index(to);
            if distance + length < distances[at] {
                distances[at] = distance + length;
                match from {
                    Vertex::Partition(_) => self.relax(to, distances, later),
                    _ => later(to, at),
                }
            }
            false
        });
    }

    /// Sends one replica along a shortest path to a node that lacks one, if there still is such a path. `tried`: for
    /// each vertex, how many of its edges lead nowhere.
    fn send(&mut self, from: Vertex, distances: &mut [i32], tried: &mut [usize]) -> bool {
        if let Vertex::Node(node) = from
            && self.nodes[node].lacking > 0
        {
            self.nodes[node].lacking -= 1;
            return true;
        }
        let at = self.index(from);
        while distances[at] != UNREACHED {
            let is_shortest = |to, length| distances[self.index(to)] == distances[at] + length;
            let Some((edge, to)) = self.find_edge(from, tried[at], is_shortest) else {
                distances[at] = UNREACHED;
                break;
            };
            tried[at] = edge;
            if self.send(to, distances, tried) {
                self.pass(from, to);
                return true;
            }
        }
        false
    }

    /// The first edge that has room and `is_wanted` for its end and its length, from number `first` on: its number and
    /// its end. Zones and nodes are gone through from a place drawn by lot, so that copies are scattered.
    fn find_edge(
        &self,
        from: Vertex,
        first: usize,
        mut is_wanted: impl FnMut(Vertex, i32) -> bool,
    ) -> Option<(usize, Vertex)> {
        let Targets { nodes, zones, .. } = self.targets;
        let mut edge =
            |number, has_room: bool, to, length| (has_room && is_wanted(to, length)).then_some((number, to));
        let has_extra =
            |partition, zone: usize| usize::from(self.in_zone[self.cell(partition, zone)]) > zones[zone].base;
        match from {
            Vertex::Partition(partition) => by_lot(zones[0].rank.cost(partition), first, zones.len())
                .find_map(|(number, zone)| {
                    let has_room = !has_extra(partition, zone) && zones[zone].base < zones[zone].nodes.len();
                    edge(number, has_room, Vertex::InZone(partition, zone), 0)
                }),
            Vertex::InZone(partition, zone) => {
                let members = &zones[zone].nodes;
                let to_node = by_lot(zones[zone].rank.cost(partition), first, members.len()).find_map(
                    |(number, at)| {
                        let tie = self.tie(partition, members[at]);
                        edge(number, !tie.holds, Vertex::Node(members[at]), tie.cost())
                    },
                );
                to_node.or_else(|| {
                    edge(members.len(), has_extra(partition, zone), Vertex::Partition(partition), 0)
                })
            }
            Vertex::Node(node) => {
                let NodeState { slots, ever, .. } = &self.nodes[node];
                let gives = (first..ever.len()).find_map(|number| {
                    let tie = self.tie(ever[number], node);
                    edge(number, tie.holds, Vertex::InZone(ever[number], nodes[node].zone), 1 - tie.cost())
                });
                gives.or_else(|| edge(ever.len(), *slots < nodes[node].most, Vertex::Rounding, 1))
            }
            Vertex::Rounding => (first..nodes.len()).find_map(|node| {
                edge(node, self.nodes[node].slots > nodes[node].least, Vertex::Node(node), 0)
            }),
        }
    }

    /// One replica goes along an edge.
    fn pass(&mut self, from: Vertex, to: Vertex) {
        match (from, to) {
            (Vertex::Partition(_), Vertex::InZone(partition, zone)) => {
                let cell = self.cell(partition, zone);
                self.in_zone[cell] += 1;
            }
            (Vertex::InZone(partition, zone), Vertex::Partition(_)) => {
                let cell = self.cell(partition, zone);
                self.in_zone[cell] -= 1;
            }
            (Vertex::InZone(partition, _), Vertex::Node(node))
            | (Vertex::Node(node), Vertex::InZone(partition, _)) => {
                let tie = &mut self.ties[partition.index() * self.nodes.len() + node];
                tie.holds = !tie.holds;
                if !core::mem::replace(&mut tie.is_listed, true) {
                    self.nodes[node].ever.push(partition);
                }
            }
            (Vertex::Node(node), Vertex::Rounding) => self.nodes[node].slots += 1,
            (Vertex::Rounding, Vertex::Node(node)) => self.nodes[node].slots -= 1,
            _ => unreachable!("there is no such edge"),
        }
    }

    fn tie(&self, partition: Partition, node: usize) -> Tie {
        self.ties[partition.index() * self.nodes.len() + node]
    }

    fn cell(&self, partition: Partition, zone: usize) -> usize {
        partition.index() * self.targets.zones.len() + zone
    }

    /// Numbers the vertices from 0, [`Vertex::Rounding`] last.
    fn index(&self, vertex: Vertex) -> usize {
        match vertex {
            Vertex::Node(node) => node,
            Vertex::Partition(partition) => self.nodes.len() + partition.index(),
            Vertex::InZone(partition, zone) => self.nodes.len() + PARTITIONS + self.cell(partition, zone),
            Vertex::Rounding => self.nodes.len() + PARTITIONS + self.in_zone.len(),
        }
    }
}

/// The numbers `first..count`, each with its place in a round of `0..count` that begins where the `lot` falls.
fn by_lot(lot: u32, first: usize, count: usize) -> impl Iterator<Item = (usize, usize)> {
    let begin = lot as usize % count;
    (first..count)
        .map(move |number| (number, begin + number - if begin + number < count { 0 } else { count }))
}
