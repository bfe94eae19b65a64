//! What the loss of nodes does to a layout.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::{Layout, Member};
use crate::ids::NodeId;

/// The loss of the worst of some failure domains, such as machines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Risk {
    /// Partitions that would have no quorum.
    pub partitions: usize,
    /// Domains that hold replicas.
    pub domains: usize,
}

/// A node's disk.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// Of its replicas.
    pub held_bytes: u64,
    /// What it can still take.
    pub free_bytes: u64,
}

/// How many partitions have the same nodes. A small cluster has few such groups, and every status goes through them.
pub struct Placements<'a>(BTreeMap<Nodes<'a>, usize>);

/// A partition's replicas and, while it moves, its next ones.
type Nodes<'a> = (&'a [NodeId], Option<&'a [NodeId]>);

impl Placements<'_> {
    /// The nodes that are not up count as lost too. A moving partition needs both of its quorums.
    pub fn risk<D: Ord>(&self, domain_of: impl Fn(NodeId) -> D, is_up: impl Fn(NodeId) -> bool) -> Risk {
        let (mut domains, mut nodes, mut lost, mut unavailable) =
            (BTreeMap::new(), BTreeMap::new(), BTreeMap::new(), 0);
        // The number of a node's domain, if it is up.
        let mut number = |node: &NodeId| {
            *nodes.entry(*node).or_insert_with(|| {
                let next = domains.len();
                is_up(*node).then_some(*domains.entry(domain_of(*node)).or_insert(next))
            })
        };
        for (&(replicas, next), count) in &self.0 {
            let all = Vec::from_iter(replicas.iter().chain(next.unwrap_or_default()).map(&mut number));
            let survives = |domain| {
                <[_; 2]>::from(all.split_at(replicas.len())).iter().all(|list| {
                    list.is_empty()
                        || 2 * list.iter().filter(|it| it.is_some() && **it != domain).count() > list.len()
                })
            };
            if !survives(None) {
                unavailable += count;
                continue;
            }
            for (at, domain) in all.iter().enumerate() {
                if !all[..at].contains(domain) && !survives(*domain) {
                    *lost.entry(*domain).or_insert(0) += count;
                }
            }
        }
        Risk { partitions: unavailable + lost.into_values().max().unwrap_or(0), domains: domains.len() }
    }
}

impl Layout {
    /// Its partitions, grouped by their nodes.
    pub fn placements(&self) -> Placements<'_> {
        let mut counts = BTreeMap::new();
        for place in &self.partitions {
            *counts.entry((&place.replicas[..], place.next.as_deref())).or_default() += 1;
        }
        Placements(counts)
    }

    /// How many bytes the `staying` nodes lack to take over from the others of a zone of several nodes. Unless there are more
    /// zones than replicas, all of it stays within the zone. `None`: it fits, or that is not known.
    pub fn missing_bytes(
        &self,
        zone: &str,
        staying: &BTreeMap<NodeId, Member>,
        space_of: impl Fn(NodeId) -> Option<Space>,
    ) -> Option<u64> {
        let own = || self.nodes.iter().filter(|(_, member)| member.zone == zone);
        own().nth(1)?;
        let replicas = |node: &NodeId| {
            self.partitions.iter().filter(|place| place.replicas.contains(node)).count() as u64
        };
        let known = || staying.keys().filter_map(|node| Some((space_of(*node)?.held_bytes, replicas(node))));
        let replica_bytes =
            known().map(|it| it.0).fold(0, u64::saturating_add).checked_div(known().map(|it| it.1).sum())?;
        let lost: u64 =
            own().filter(|(node, _)| !staying.contains_key(node)).map(|(node, _)| replicas(node)).sum();
        let zones = BTreeSet::from_iter(staying.values().map(|member| &*member.zone));
        let is_confined = zones.len() <= usize::from(self.replication) && zones.contains(zone);
        let mut takers = staying.iter().filter(|(_, member)| !is_confined || member.zone == zone);
        let free =
            takers.try_fold(0, |sum, (node, _)| Some(space_of(*node)?.free_bytes.saturating_add(sum)))?;
        lost.saturating_mul(replica_bytes).checked_sub(free).filter(|bytes| *bytes > 0)
    }

    /// The zones that hold over one and a half times their share by capacity, as after they lost a disk.
    pub fn overloaded_zones(&self) -> impl Iterator<Item = &str> {
        let staying = || self.nodes.iter().filter(|(_, member)| member.leaving.is_none());
        let mut zones = BTreeMap::<&str, (u128, u128)>::new();
        let are_shared =
            BTreeSet::from_iter(staying().map(|(_, member)| &member.zone)).len() < staying().count();
        for (node, member) in staying().filter(|_| are_shared) {
            let (replicas, capacity) = zones.entry(&member.zone).or_default();
            *replicas += self.partitions.iter().filter(|place| place.goal().contains(node)).count() as u128;
            *capacity += u128::from(member.capacity);
        }
        let all = zones.values().fold((0, 0), |sum, zone| (sum.0 + zone.0, sum.1 + zone.1));

        zones
            .into_iter()
            .filter(move |(_, (replicas, capacity))| 2 * replicas * all.1 > 3 * capacity * all.0)
            .map(|(zone, _)| zone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::first_layout;

    /// A letter for each node: its zone.
    fn layout(zones: &str) -> Layout {
        let member = |zone: char| Member { zone: zone.into(), capacity: 1, leaving: None };
        first_layout(&(0..).map(NodeId).zip(zones.chars().map(member)).collect(), 3).unwrap()
    }

    #[test]
    fn the_risk_is_that_of_losing_the_worst_domain() {
        for (zones, down, partitions, domains) in
            [("aabbcc", 9, 0, 3), ("aabb", 9, 512, 2), ("aaa", 9, 1024, 1), ("aabbcc", 0, 512, 3)]
        {
            let layout = layout(zones);
            assert_eq!(
                layout.placements().risk(|node| &layout.nodes[&node].zone, |node| node.0 != down),
                Risk { partitions, domains },
                "{zones}"
            );
        }
        assert!(layout("abcdef").placements().risk(|node| node.0 / 3, |_| true).partitions >= 512);
        assert_eq!(layout("abc").placements().risk(|node| node, |node| node.0 == 0).partitions, 1024);
    }

    #[test]
    fn a_dead_disk_must_fit_on_its_sibling_and_a_dead_zone_anywhere() {
        let missing = |zones, dead, free_bytes| {
            let layout = layout(zones);
            layout.missing_bytes("a", &layout.nodes.clone().split_off(&NodeId(dead)), |_| {
                Some(Space { held_bytes: 5120, free_bytes })
            })
        };
        assert_eq!([5000, 5120].map(|free| missing("aabbcc", 1, free)), [Some(120), None]);
        assert_eq!([2500, 2560].map(|free| missing("aabbcc", 2, free)), [Some(240), None]);
        assert_eq!(missing("aabbccdd", 1, 1000), None);
        assert!(
            layout("abbcc").overloaded_zones().eq(["a"]) && layout("aabbcc").overloaded_zones().count() == 0
        );
    }
}
