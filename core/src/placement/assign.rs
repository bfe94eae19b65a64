//! Which partitions each node holds, given how many, and what it holds now.
//!
//! Partitions are served one after the other; each draws its zones and then nodes in them by rendezvous hashing,
//! weighted with what each still has to hold. A candidate that has to hold all partitions that are left is drawn first:
//! that one rule makes every target come out exactly, with no search. Drawing scatters a node's partitions over many
//! others, so that when it is lost, many help to replace it.
//!
//! Where there is a layout already, who holds a partition keeps it, unless it must give some away and the lot falls on
//! this one; those who lack something take it. So mostly nobody else gains or loses a partition: `fewest` checks.

use alloc::vec;
use alloc::vec::Vec;

use super::rendezvous::Rank;
use super::targets::Targets;
use crate::ids::Partition;

/// For each partition the nodes that hold it, as indexes into [`Targets::nodes`]. `now`: the same, as it is; empty for
/// a new cluster.
pub(super) fn assign(targets: &Targets, now: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let mut zones = Shares::new(targets.zones.iter().map(|zone| zone.extras));
    let mut nodes = Shares::new(targets.nodes.iter().map(|node| node.slots));
    let zone_of: Vec<usize> = targets.nodes.iter().map(|node| node.zone).collect();
    // Zones that have one more of a partition than each must.
    let rich = |held: &[usize]| -> Vec<usize> {
        let before =
            |at: usize, zone: usize| held[..at].iter().filter(|&&node| zone_of[node] == zone).count();
        let zones = held.iter().map(|&node| zone_of[node]).enumerate();
        zones
            .filter(|&(at, zone)| before(at, zone) == targets.zones[zone].base)
            .map(|(_, zone)| zone)
            .collect()
    };
    let rich: Vec<Vec<usize>> = now.iter().map(|held| rich(held)).collect();
    for (held, rich) in now.iter().zip(&rich) {
        nodes.hold(held);
        zones.hold(rich);
    }
    let all_zones: Vec<usize> = (0..targets.zones.len()).collect();
    let zone_rank = |zone: usize| &targets.zones[zone].rank;
    let node_rank = |node: usize| &targets.nodes[node].rank;
    let holders = Partition::all()
        .map(|partition| {
            let held = now.get(partition.index()).map_or(&[][..], Vec::as_slice);
            let given: Vec<usize> = nodes.given(partition, held, node_rank);
            // A zone gives away what one of its nodes does: another node would have to be given something for it.
            let rich = rich.get(partition.index()).map_or(&[][..], Vec::as_slice);
            let by_node = |zone: &usize| given.iter().any(|&node| zone_of[node] == *zone);
            let zones_given: Vec<usize> =
                rich.iter().copied().filter(|zone| zones.must_give(*zone) && by_node(zone)).collect();
            let extra = zones.draw(partition, targets.extra, &all_zones, (rich, &zones_given), zone_rank);
            let mut holders = Vec::with_capacity(targets.replication);
            for (at, zone) in targets.zones.iter().enumerate() {
                let wanted = zone.base + usize::from(extra.contains(&at));
                holders.extend(nodes.draw(partition, wanted, &zone.nodes, (held, &given), node_rank));
            }
            zones.pass(rich);
            nodes.pass(held);
            holders
        })
        .collect();
    assert!(zones.quotas.iter().chain(&nodes.quotas).all(|&left| left == 0), "targets are met exactly");
    holders
}

/// What candidates still get, and what they hold of the partitions that are left.
struct Shares {
    quotas: Vec<u32>,
    held: Vec<u32>,
    /// Who was drawn last. Kept for its memory: there are several draws for each partition.
    drawn: Vec<usize>,
}

impl Shares {
    fn new(quotas: impl Iterator<Item = u32>) -> Self {
        let quotas: Vec<u32> = quotas.collect();
        Self { held: vec![0; quotas.len()], quotas, drawn: Vec::new() }
    }

    fn hold(&mut self, holders: &[usize]) {
        holders.iter().for_each(|&at| self.held[at] += 1);
    }

    /// A partition is served that these held.
    fn pass(&mut self, holders: &[usize]) {
        holders.iter().for_each(|&at| self.held[at] -= 1);
    }

    /// Whether it holds more than it may keep.
    fn must_give(&self, at: usize) -> bool {
        self.quotas[at] < self.held[at]
    }

    /// Who of the `holders` gives the partition away, if somebody takes it: each as often as it must.
    fn given<'a>(
        &self,
        partition: Partition,
        holders: &[usize],
        rank: impl Fn(usize) -> &'a Rank,
    ) -> Vec<usize> {
        let keeps = |at: usize| rank(at).is_within(partition, self.quotas[at], self.held[at]);
        holders.iter().copied().filter(|&at| self.must_give(at) && !keeps(at)).collect()
    }

    /// Draws `wanted` distinct of `candidates` and takes one from the quota of each. `now`: who has the partition, and
    /// who of these gives it away.
    ///
    /// Invariant, which holds before the first partition and which every draw keeps: no quota is larger than the number
    /// of partitions that are left, and together the quotas are what these will draw. (In a zone, partitions draw
    /// `base` or `base + 1` nodes. As the two differ by no more than one, nothing else is needed for the rest to work
    /// out.)
    fn draw<'a>(
        &mut self,
        partition: Partition,
        wanted: usize,
        candidates: &[usize],
        now: (&[usize], &[usize]),
        rank: impl Fn(usize) -> &'a Rank,
    ) -> &[usize] {
        if wanted == 0 {
            return &[];
        }
        let left = u32::from(Partition::COUNT - partition.number());
        let Self { quotas, held, drawn: open } = self;
        open.clear();
        open.extend(candidates.iter().copied().filter(|&at| quotas[at] > 0));
        debug_assert!(open.len() >= wanted && open.iter().all(|&at| quotas[at] <= left));
        // Who is drawn first, and its weight among its like.
        let standing = |at: usize| match (now.0.contains(&at), now.1.contains(&at)) {
            _ if quotas[at] == left => (0, quotas[at]),
            (true, false) => (1, quotas[at]),
            (false, _) if quotas[at] > held[at] => (2, quotas[at] - held[at]),
            (true, true) => (3, quotas[at]),
            (false, _) => (4, quotas[at]),
        };
        let cost = |at: usize| u64::from(rank(at).cost(partition));
        if open.len() > wanted {
            open.select_nth_unstable_by(wanted, |&a, &b| {
                let ((first_a, weight_a), (first_b, weight_b)) = (standing(a), standing(b));
                // cost / weight, by cross-multiplying: costs have 31 bits, weights 11.
                let by_rank = || (cost(a) * u64::from(weight_b)).cmp(&(cost(b) * u64::from(weight_a)));
                first_a.cmp(&first_b).then_with(by_rank).then_with(|| a.cmp(&b))
            });
            open.truncate(wanted);
        }
        for &at in &*open {
            quotas[at] -= 1;
        }
        open
    }
}
