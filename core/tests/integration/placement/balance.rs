//! What share of the replicas is due to each node, worked out without the planner, and how near a layout must come.

use std::collections::BTreeMap;

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, first_layout};
use proptest::prelude::*;

use crate::placement::{Nodes, PARTITIONS, slots};

/// Replicas by which a share may be off for the rounding of floats.
pub(crate) const FLOAT_ERROR: f64 = 1e-6;

/// A zone, and how many replicas of one partition it has where they are as even over the zones as can be.
pub(crate) struct Zone {
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) least: usize,
    /// `least` or `least + 1`.
    pub(crate) most: usize,
}

/// Deals the replicas out round by round: the last round, which does not reach all zones, may go to any of them.
pub(crate) fn zones(nodes: &Nodes, replication: u8) -> Vec<Zone> {
    let mut zones = BTreeMap::<&str, Zone>::new();
    for (id, member) in nodes {
        zones.entry(&member.zone).or_insert(Zone { nodes: Vec::new(), least: 0, most: 0 }).nodes.push(*id);
    }
    let mut left = usize::from(replication);
    while left > 0 {
        let open: Vec<&mut Zone> = zones.values_mut().filter(|zone| zone.most < zone.nodes.len()).collect();
        let reaches_all = open.len() <= left;
        left = left.saturating_sub(open.len());
        for zone in open {
            zone.most += 1;
            zone.least += usize::from(reaches_all);
        }
    }
    zones.into_values().collect()
}

/// The share that zones allow: by capacity, but that no node has a partition twice and no zone too much or too little.
pub(crate) fn shares(nodes: &Nodes, replication: u8) -> BTreeMap<NodeId, f64> {
    let zones = zones(nodes, replication);
    let capacities = |zone: &Zone| zone.nodes.iter().map(|id| nodes[id].capacity as f64).collect();
    let zones: Vec<(&Zone, Vec<f64>)> = zones.iter().map(|zone| (zone, capacities(zone))).collect();
    let of_node = |capacity: f64, rate: f64| (capacity * rate).min(PARTITIONS);
    let of_nodes = |all: &[f64], rate: f64| all.iter().map(|&capacity| of_node(capacity, rate)).sum::<f64>();
    let of_zone = |(zone, all): &(&Zone, Vec<f64>), rate: f64| {
        of_nodes(all, rate).clamp(zone.least as f64 * PARTITIONS, zone.most as f64 * PARTITIONS)
    };
    let total = PARTITIONS * f64::from(replication);
    let rate = rate_for(total, |rate| zones.iter().map(|zone| of_zone(zone, rate)).sum());
    let mut shares = BTreeMap::new();
    for zone in &zones {
        let rate = rate_for(of_zone(zone, rate), |rate| of_nodes(&zone.1, rate));
        shares.extend(zone.0.nodes.iter().zip(&zone.1).map(|(id, &capacity)| (*id, of_node(capacity, rate))));
    }
    assert!((shares.values().sum::<f64>() - total).abs() < FLOAT_ERROR);
    shares
}

/// The replicas per byte at which `held` comes to `total`.
fn rate_for(total: f64, held: impl Fn(f64) -> f64) -> f64 {
    let (mut low, mut high) = (1e-40_f64, PARTITIONS);
    for _ in 0..64 {
        let middle = (low * high).sqrt();
        *(if held(middle) < total { &mut low } else { &mut high }) = middle;
    }
    high
}

/// How far the worst nodes are from their shares.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Imbalance {
    /// Of the share, among nodes with a share of 20 replicas or more.
    pub(crate) percent: f64,
    /// Among the others: 5 % of their share are less than one replica, and replicas are whole.
    pub(crate) replicas: f64,
}

impl Imbalance {
    pub(crate) fn or_worse(self, other: Self) -> Self {
        Self { percent: self.percent.max(other.percent), replicas: self.replicas.max(other.replicas) }
    }
}

/// Every node is within 5 % of its share, or within one replica where that is more.
///
/// But for one exception: a first layout rounds twice, for zones and in them, which can leave a node less than two
/// replicas off. Later layouts may leave a node with just what the first layout of their members would give it.
pub(crate) fn check_balance(layout: &Layout) -> Result<Imbalance, TestCaseError> {
    let held = slots(layout);
    let mut worst = Imbalance::default();
    for (id, share) in shares(&layout.nodes, layout.replication) {
        let off = (held[&id] as f64 - share).abs();
        if off > (share * 0.05).max(1.0) {
            let at_first = slots(&first_layout(&layout.nodes, layout.replication).unwrap())[&id];
            prop_assert!(off < 2.0 && held[&id] == at_first, "{id} holds {} of {share}", held[&id]);
        }
        if share >= 20.0 {
            worst.percent = worst.percent.max(100.0 * off / share);
        } else {
            worst.replicas = worst.replicas.max(off);
        }
    }
    Ok(worst)
}
