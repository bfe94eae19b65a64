//! Which partitions each node holds after a change, so that hardly more is copied than the least possible.
//!
//! `assign` decides partition by partition and never looks back. Mostly that is good enough, and a count shows it.
//! Where it does not, `reroute` finds the least.

use alloc::vec;
use alloc::vec::Vec;

use super::assign::assign;
use super::reroute::reroute;
use super::targets::Targets;

/// For each partition the nodes that hold it, as indexes into [`Targets::nodes`]. `now`: the same, as it is. Nothing
/// changes where that meets the targets.
pub(super) fn reassign(targets: &Targets, now: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    if is_met(targets, &now) {
        return now;
    }
    let drawn = assign(targets, &now);
    let copies = drawn.iter().zip(&now).map(|(then, now)| then.iter().filter(|at| !now.contains(at)).count());
    if is_near(copies.sum(), copies_min(targets, &now)) { drawn } else { reroute(targets, &now, &drawn) }
}

/// Whether so many copies are hardly more than the `least`. A plan is granted this twice, here and for going on with
/// what is on its way: (22 / 21)² < 1.1.
pub(super) fn is_near(copies: usize, least: usize) -> bool {
    copies * 21 <= least * 22
}

/// Whether nothing need be copied, nor dropped.
pub(super) fn is_met(targets: &Targets, now: &[Vec<usize>]) -> bool {
    now.iter().all(|holders| holders.len() == targets.replication) && copies_min(targets, now) == 0
}

/// No change takes fewer copies, though it may be that all take more: what nodes lack, what they cannot keep, or what
/// partitions lack in their zones.
fn copies_min(targets: &Targets, now: &[Vec<usize>]) -> usize {
    let mut held = vec![0; targets.nodes.len()];
    now.iter().flatten().for_each(|&node| held[node] += 1);
    let nodes = || targets.nodes.iter().zip(&held);
    let lacking: u32 = nodes().map(|(node, &held)| node.least.saturating_sub(held)).sum();
    let kept_by_nodes: u32 = nodes().map(|(node, &held)| node.most.min(held)).sum();
    let kept_by_zones: usize = now.iter().map(|holders| kept_max(targets, holders)).sum();
    let kept = kept_by_zones.min(kept_by_nodes as usize);
    (now.len() * targets.replication - kept).max(lacking as usize)
}

/// How many of a partition's holders its zones allow to stay.
fn kept_max(targets: &Targets, holders: &[usize]) -> usize {
    let (mut in_base, mut on_top) = (0, 0);
    for (at, &node) in holders.iter().enumerate() {
        let zone = targets.nodes[node].zone;
        let before = holders[..at].iter().filter(|&&other| targets.nodes[other].zone == zone).count();
        in_base += usize::from(before < targets.zones[zone].base);
        on_top += usize::from(before == targets.zones[zone].base);
    }
    in_base + on_top.min(targets.extra)
}
