//! How many replicas each zone and each node should hold: the part of planning that knows of capacity.
//!
//! A target is always attainable: for whatever this file answers there is an assignment that meets it exactly.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::layout::Member;
use super::rendezvous::Rank;
use crate::ids::{NodeId, Partition};

/// Partitions: the most replicas one node can hold.
const PARTITIONS: u32 = Partition::COUNT as u32;

/// A share so near a whole number is that number: far more than floats lose in a sum, far less than a replica.
const FLOAT_ERROR: f64 = 1e-6;

/// What every node and zone should hold.
pub(super) struct Targets {
    /// All nodes, in the order of their ids.
    pub(super) nodes: Vec<NodeTarget>,
    /// All zones, in the order of their names.
    pub(super) zones: Vec<ZoneTarget>,
    /// Replicas of each partition that go to distinct zones on top of every zone's [`ZoneTarget::base`].
    pub(super) extra: usize,
    /// Replicas of each partition.
    pub(super) replication: usize,
}

/// What one node should hold.
pub(super) struct NodeTarget {
    pub(super) id: NodeId,
    /// An index into [`Targets::zones`].
    pub(super) zone: usize,
    /// Replicas, `<=` partitions.
    pub(super) slots: u32,
    /// `least <= slots <= most`: its share rounded down and up. A change may end with either, if that saves a copy.
    pub(super) least: u32,
    pub(super) most: u32,
    pub(super) rank: Rank,
}

/// What one zone should hold: `base` replicas of every partition, and one more of `extras` partitions.
pub(super) struct ZoneTarget {
    /// Indexes into [`Targets::nodes`].
    pub(super) nodes: Vec<usize>,
    /// `<=` nodes of the zone.
    pub(super) base: usize,
    /// `<=` partitions; 0 unless `base < ` nodes of the zone.
    pub(super) extras: u32,
    pub(super) rank: Rank,
}

impl Targets {
    /// Shares by capacity, as near as zones and the rule "one node, one replica" let them be.
    pub(super) fn new(members: &BTreeMap<NodeId, Member>, replication: u8) -> Self {
        Self::limited(members, replication, &BTreeMap::new())
    }

    /// The same, but that none of the nodes `full` (with what each holds) is to hold more than now, where the others
    /// can take the rest.
    ///
    /// Who holds its share or more is not limited: then it makes no difference whether it is full, and nothing moves
    /// when that comes and goes. Nor does it once this is carried out: the same nodes come out as limited again.
    /// And nobody is limited where the layout `is_met` without, however its shares are rounded.
    pub(super) fn sparing(
        members: &BTreeMap<NodeId, Member>,
        replication: u8,
        full: &BTreeMap<NodeId, u32>,
        is_met: impl Fn(&Self) -> bool,
    ) -> Self {
        let mut limits = BTreeMap::new();
        loop {
            let mut targets = Self::limited(members, replication, &limits);
            if full.is_empty() || (limits.is_empty() && is_met(&targets)) {
                return targets;
            }
            let exceeding = targets.nodes.iter().filter_map(|node| {
                let held = *full.get(&node.id)?;
                (node.slots > held && !limits.contains_key(&node.id)).then_some((node.id, held))
            });
            let exceeding: Vec<_> = exceeding.collect();
            if exceeding.is_empty() {
                // Rounded otherwise, a full node would be given one more, or count as limited in the next plan.
                for node in targets.nodes.iter_mut().filter(|node| full.contains_key(&node.id)) {
                    (node.least, node.most) = (node.slots, node.slots);
                }
                return targets;
            }
            limits.extend(exceeding);
        }
    }

    /// Where a node is in [`Self::nodes`].
    pub(super) fn index_of(&self, id: NodeId) -> Option<usize> {
        self.nodes.binary_search_by_key(&id, |node| node.id).ok()
    }

    /// `limits`: the most that some nodes are to hold. Not kept where the others could not take the rest.
    fn limited(members: &BTreeMap<NodeId, Member>, replication: u8, limits: &BTreeMap<NodeId, u32>) -> Self {
        let replication = usize::from(replication);
        debug_assert!(members.len() >= replication && members.values().all(|member| member.capacity > 0));
        let mut by_zone = BTreeMap::<&str, Vec<usize>>::new();
        for (at, member) in members.values().enumerate() {
            by_zone.entry(&member.zone).or_default().push(at);
        }
        let offer = |(id, member): (&NodeId, &Member)| Offer {
            capacity: member.capacity as f64,
            most: limits.get(id).copied().unwrap_or(PARTITIONS),
        };
        let mut offers: Vec<Offer> = members.iter().map(offer).collect();
        let mut nodes: Vec<NodeTarget> = members
            .keys()
            .map(|&id| NodeTarget {
                id,
                zone: 0,
                slots: 0,
                least: 0,
                most: 0,
                rank: Rank::new(b"node", &id.to_bytes()),
            })
            .collect();

        let bounds = ZoneBounds::new(by_zone.values().map(Vec::len).collect(), replication);
        let ranks: Vec<Rank> = by_zone.keys().map(|name| Rank::new(b"zone", name.as_bytes())).collect();
        bounds.lift(&by_zone, &mut offers, replication);
        let zone_slots = bounds.share(&by_zone, &offers, &ranks, replication);
        let mut zones = Vec::new();
        for (at, ((members, rank), (share, slots))) in
            by_zone.into_values().zip(ranks).zip(zone_slots).enumerate()
        {
            members.iter().for_each(|&node| nodes[node].zone = at);
            share_in_zone(&members, &offers, (share, slots), &mut nodes);
            let (base, _) = bounds.replicas(at);
            let extras = slots - base as u32 * PARTITIONS;
            zones.push(ZoneTarget { nodes: members, base, extras, rank });
        }
        Self { nodes, zones, extra: bounds.extra, replication }
    }
}

/// What a node has to give.
#[derive(Clone, Copy)]
struct Offer {
    capacity: f64,
    /// Replicas, `<=` partitions.
    most: u32,
}

impl Offer {
    /// Its share at a rate: in proportion to its capacity, until it holds as much as it may.
    fn at(self, per_byte: f64) -> f64 {
        (self.capacity * per_byte).min(self.most.into())
    }
}

/// How many replicas of one partition each zone holds: as even as the zones' sizes allow.
struct ZoneBounds {
    /// Nodes of each zone.
    sizes: Vec<usize>,
    /// Every zone holds this many of every partition, or all its nodes where it has fewer.
    level: usize,
    /// What is left then of each partition's replicas: one each in this many of the zones that have more nodes.
    extra: usize,
}

impl ZoneBounds {
    fn new(sizes: Vec<usize>, replication: usize) -> Self {
        let held = |level: usize| sizes.iter().map(|&size| size.min(level)).sum::<usize>();
        let level = (0..=replication).rev().find(|&level| held(level) <= replication);
        let level = level.expect("at level 0 the zones hold nothing");
        let extra = replication - held(level);
        Self { sizes, level, extra }
    }

    /// Least and most replicas of one partition in a zone.
    fn replicas(&self, zone: usize) -> (usize, usize) {
        let size = self.sizes[zone];
        let most = if self.extra > 0 { self.level + 1 } else { self.level };
        (size.min(self.level), size.min(most))
    }

    /// Lets nodes hold every partition where what they may hold together is too little: in their zone, or in all.
    fn lift(&self, by_zone: &BTreeMap<&str, Vec<usize>>, offers: &mut [Offer], replication: usize) {
        let mut all = 0;
        for (zone, members) in by_zone.values().enumerate() {
            let (least, _) = self.replicas(zone);
            if most_of(members, offers) < least as u32 * PARTITIONS {
                members.iter().for_each(|&node| offers[node].most = PARTITIONS);
            }
            all += self.most(zone, members, offers);
        }
        if all < replication as u32 * PARTITIONS {
            offers.iter_mut().for_each(|offer| offer.most = PARTITIONS);
        }
    }

    /// Most replicas of all partitions in a zone.
    fn most(&self, zone: usize, members: &[usize], offers: &[Offer]) -> u32 {
        most_of(members, offers).min(self.replicas(zone).1 as u32 * PARTITIONS)
    }

    /// Replicas of all partitions for each zone, by capacity within the bounds: exactly, and rounded.
    fn share(
        &self,
        by_zone: &BTreeMap<&str, Vec<usize>>,
        offers: &[Offer],
        ranks: &[Rank],
        replication: usize,
    ) -> Vec<(f64, u32)> {
        let total = replication as u32 * PARTITIONS;
        let of_zone = |zone: usize, members: &[usize], per_byte: f64| -> f64 {
            let least = self.replicas(zone).0 as u32 * PARTITIONS;
            let wanted: f64 = members.iter().map(|&node| offers[node].at(per_byte)).sum();
            wanted.clamp(least.into(), self.most(zone, members, offers).into())
        };
        let shares = |per_byte: f64| {
            by_zone.values().enumerate().map(move |(zone, members)| of_zone(zone, members, per_byte))
        };
        let shares: Vec<f64> = shares(largest_rate(total.into(), |rate| shares(rate).sum())).collect();
        let limits: Vec<u32> =
            by_zone.values().enumerate().map(|(zone, members)| self.most(zone, members, offers)).collect();
        let rounded = round(&shares, total, |zone| limits[zone], |zone| tie(&ranks[zone]));
        shares.into_iter().zip(rounded).collect()
    }
}

/// Divides a zone's replicas among its nodes: its exact `share`, and the `slots` that this is rounded to.
fn share_in_zone(members: &[usize], offers: &[Offer], (share, slots): (f64, u32), nodes: &mut [NodeTarget]) {
    let at_rate = |per_byte: f64| members.iter().map(move |&node| offers[node].at(per_byte));
    let shares_of = |total: f64| at_rate(largest_rate(total, |rate| at_rate(rate).sum()));
    let shares: Vec<f64> = shares_of(slots.into()).collect();
    let most = |at: usize| offers[members[at]].most;
    let rounded = round(&shares, slots, most, |at| tie(&nodes[members[at]].rank));
    for ((&node, slots), share) in members.iter().zip(rounded).zip(shares_of(share)) {
        let down = (share + FLOAT_ERROR) as u32;
        let up = down + u32::from(share - FLOAT_ERROR > down.into());
        // Rounded twice, `slots` can be beyond these. It stays allowed, or a first layout would be changed at once.
        let node = &mut nodes[node];
        (node.least, node.slots, node.most) = (down.min(slots), slots, up.max(slots));
    }
}

/// Most replicas that these nodes may hold.
fn most_of(members: &[usize], offers: &[Offer]) -> u32 {
    members.iter().map(|&node| offers[node].most).sum()
}

/// The largest rate (replicas per byte of capacity) at which the shares, which rise with it, do not exceed `total`.
///
/// Only IEEE additions, multiplications and comparisons, in a fixed order: the same on every machine.
fn largest_rate(total: f64, shares: impl Fn(f64) -> f64) -> f64 {
    // At the highest rate a node of one byte holds every partition.
    let (mut low, mut high) = (0.0, f64::from(PARTITIONS));
    if shares(high) <= total {
        return high;
    }
    // Rates go down to 2^-64 (capacities are u64) and have 53 digits; from 2^10 that is 127 halvings.
    for _ in 0..128 {
        let middle = (low + high) / 2.0;
        if shares(middle) <= total {
            low = middle;
        } else {
            high = middle;
        }
    }
    low
}

/// Whole numbers that sum to `total`: each share rounded down or up, the largest fractions up. So nobody is off by one
/// or more, which methods that divide step by step do not promise.
fn round(shares: &[f64], total: u32, limit: impl Fn(usize) -> u32, tie: impl Fn(usize) -> u32) -> Vec<u32> {
    // Shares are not negative and at most 7 * 1024: the cast only drops the fraction.
    let mut rounded: Vec<u32> = shares.iter().map(|&share| share as u32).collect();
    let mut order: Vec<usize> = (0..shares.len()).collect();
    let fraction = |at: usize| shares[at] - f64::from(shares[at] as u32);
    order.sort_by(|&a, &b| {
        fraction(b).total_cmp(&fraction(a)).then_with(|| tie(a).cmp(&tie(b))).then_with(|| a.cmp(&b))
    });
    let mut missing = total - rounded.iter().sum::<u32>();
    // More than one round only where float rounding lost a whole unit.
    while missing > 0 {
        let before = missing;
        for &at in &order {
            if missing > 0 && rounded[at] < limit(at) {
                rounded[at] += 1;
                missing -= 1;
            }
        }
        assert!(missing < before, "the limits sum to at least the total");
    }
    rounded
}

/// Ties between equal fractions are broken by the hash, not by the order of names.
fn tie(rank: &Rank) -> u32 {
    rank.cost(Partition::all().next().expect("there are partitions"))
}
