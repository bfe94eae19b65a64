//! The fewest copies that a change takes, exactly: a flow of least cost that shares no code with the planner.
//!
//! A unit of flow is a replica. It goes from its partition through a zone to a node, and costs 1 unless the node has
//! the partition already. So the answer is what some layout really takes, not a bound that none may reach.
//!
//! It is the least for shares that are met to the replica, which is what the planner aims at. A planner that stopped at
//! the edge of the 5 % could copy less, and nothing at all for a small change of capacity.

use std::collections::{BTreeMap, VecDeque};

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, first_layout};

use crate::placement::balance::{FLOAT_ERROR, shares, zones};
use crate::placement::{Nodes, nodes};

const SOURCE: usize = 0;
const SINK: usize = 1;

/// The fewest copies from the replicas of `old` to any layout of `nodes` that keeps zones apart, and in which every
/// node holds its share, rounded up or down.
pub(crate) fn least_copies(old: &Layout, nodes: &Nodes, replication: u8) -> usize {
    let total = old.partitions.len() * usize::from(replication);
    let mut network = Network { edges: vec![Vec::new(), Vec::new()] };
    let rounded_up = network.vertex();
    let mut vertices = BTreeMap::new();
    let mut left = total;
    for (id, share) in shares(nodes, replication) {
        let (least, most) = ((share + FLOAT_ERROR).floor() as usize, (share - FLOAT_ERROR).ceil() as usize);
        let node = network.vertex();
        network.join(node, SINK, least, 0);
        network.join(node, rounded_up, most - least, 0);
        vertices.insert(id, node);
        left -= least;
    }
    network.join(rounded_up, SINK, left, 0);

    let zones = zones(nodes, replication);
    let extra = usize::from(replication) - zones.iter().map(|zone| zone.least).sum::<usize>();
    let partitions: Vec<usize> = old.partitions.iter().map(|_| network.vertex()).collect();
    partitions.iter().for_each(|&partition| network.join(SOURCE, partition, extra, 0));
    for zone in &zones {
        let members: Vec<(NodeId, usize)> = zone.nodes.iter().map(|id| (*id, vertices[id])).collect();
        // Where a zone has a partition once at most, no node can get it twice: copies need no edge to each node.
        let any_node = network.vertex();
        members.iter().for_each(|&(_, node)| network.join(any_node, node, total, 0));
        for (place, &partition) in old.partitions.iter().zip(&partitions) {
            let in_zone = network.vertex();
            network.join(SOURCE, in_zone, zone.least, 0);
            network.join(partition, in_zone, zone.most - zone.least, 0);
            network.join(in_zone, any_node, usize::from(zone.most == 1), 1);
            for &(id, node) in &members {
                let is_copy = !place.replicas.contains(&id);
                network.join(in_zone, node, usize::from(!is_copy || zone.most > 1), is_copy.into());
            }
        }
    }
    network.cheapest(total)
}

struct Edge {
    to: u32,
    /// Where the edge that undoes this one is, among those of `to`.
    back: u32,
    room: u16,
    cost: i8,
}

impl Edge {
    /// Of paths that cost the same the one with fewer edges is shorter: so shortest paths never go round.
    fn length(&self) -> i64 {
        (i64::from(self.cost) << 32) + 1
    }
}

struct Network {
    /// Those that leave each vertex.
    edges: Vec<Vec<Edge>>,
}

impl Network {
    fn vertex(&mut self) -> usize {
        self.edges.push(Vec::new());
        self.edges.len() - 1
    }

    fn join(&mut self, from: usize, to: usize, room: usize, cost: i8) {
        if room > 0 {
            let (forth, back) = (self.edges[from].len() as u32, self.edges[to].len() as u32);
            self.edges[from].push(Edge { to: to as u32, back, room: room as u16, cost });
            self.edges[to].push(Edge { to: from as u32, back: forth, room: 0, cost: -cost });
        }
    }

    /// What it costs to send `total` units: successive shortest paths, all of one length at a time.
    fn cheapest(&mut self, total: usize) -> usize {
        let (mut sent, mut cost) = (0, 0);
        while sent < total {
            let distances = self.distances();
            assert!(distances[SINK] < i64::MAX, "no layout has these shares");
            let mut tried = vec![0; self.edges.len()];
            while self.send(SOURCE, &distances, &mut tried) {
                sent += 1;
                cost += distances[SINK] >> 32;
            }
        }
        cost as usize
    }

    /// From the source, by Bellman and Ford.
    fn distances(&self) -> Vec<i64> {
        let mut distances = vec![i64::MAX; self.edges.len()];
        distances[SOURCE] = 0;
        let mut queue = VecDeque::from([(SOURCE, 0)]);
        while let Some((from, distance)) = queue.pop_front() {
            if distance > distances[from] {
                continue;
            }
            for edge in self.edges[from].iter().filter(|edge| edge.room > 0) {
                let (to, further) = (edge.to as usize, distance + edge.length());
                if further < distances[to] {
                    distances[to] = further;
                    queue.push_back((to, further));
                }
            }
        }
        distances
    }

    /// Sends one unit on to the sink, if a shortest path has room.
    fn send(&mut self, from: usize, distances: &[i64], tried: &mut [usize]) -> bool {
        if from == SINK {
            return true;
        }
        while let Some(edge) = self.edges[from].get(tried[from]) {
            let (to, back) = (edge.to as usize, edge.back as usize);
            let is_open = edge.room > 0 && distances[to] == distances[from] + edge.length();
            if is_open && self.send(to, distances, tried) {
                self.edges[from][tried[from]].room -= 1;
                self.edges[to][back].room += 1;
                return true;
            }
            tried[from] += 1;
        }
        false
    }
}

#[test]
fn the_least_is_what_one_works_out_by_hand() {
    let flat = |count: usize| nodes((0..count).map(|_| ("", 1)));
    let four = first_layout(&flat(4), 3).unwrap();
    assert_eq!(least_copies(&four, &flat(4), 3), 0);
    assert_eq!(least_copies(&four, &flat(3), 3), 768, "what the fourth held");
    assert_eq!(least_copies(&four, &flat(5), 3), 614, "a fifth of 3072, rounded down");
    assert_eq!(least_copies(&four, &flat(4), 4), 1024, "one more of each");

    // Every share stays 512, but partitions that would be twice in one zone must each move once.
    let before = first_layout(&nodes([("a", 1), ("a", 1), ("b", 1), ("b", 1)]), 2).unwrap();
    let is_together = |replicas: &[NodeId]| replicas[0].0 % 2 == replicas[1].0 % 2;
    let together = before.partitions.iter().filter(|place| is_together(&place.replicas)).count();
    assert_eq!(least_copies(&before, &nodes([("a", 1), ("b", 1), ("a", 1), ("b", 1)]), 2), together);
}
