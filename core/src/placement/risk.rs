//! What the loss of nodes does to a layout.

use alloc::collections::{BTreeMap, BTreeSet};

use super::{Layout, Member, has_majority};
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

impl Layout {
    /// The nodes that are not up count as lost too. A moving partition needs both of its quorums.
    pub fn risk<D: Ord>(&self, domain_of: impl Fn(NodeId) -> D, is_up: impl Fn(NodeId) -> bool) -> Risk {
        let holders = BTreeSet::from_iter(
            self.partitions.iter().flat_map(|place| place.replicas.iter().chain(place.goal())),
        );
        let nodes =
            BTreeMap::from_iter(holders.into_iter().map(|node| (*node, (domain_of(*node), is_up(*node)))));
        let (mut lost, mut unavailable) =
            (BTreeMap::from_iter(nodes.values().map(|(domain, _)| (domain, 0))), 0);
        for place in &self.partitions {
            let survives = |domain: Option<&D>| {
                [&place.replicas[..], place.goal()]
                    .iter()
                    .all(|list| has_majority(list, |node| nodes[&node].1 && Some(&nodes[&node].0) != domain))
            };
            if !survives(None) {
                unavailable += 1;
                continue;
            }
            for domain in
                BTreeSet::from_iter(place.replicas.iter().chain(place.goal()).map(|node| &nodes[node].0))
            {
                *lost.entry(domain).or_default() += usize::from(!survives(Some(domain)));
            }
        }
        Risk { partitions: unavailable + lost.values().max().unwrap_or(&0), domains: lost.len() }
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
        for (node, member) in staying() {
            let (replicas, capacity) = zones.entry(&member.zone).or_default();
            *replicas += self.partitions.iter().filter(|place| place.goal().contains(node)).count() as u128;
            *capacity += u128::from(member.capacity);
        }
        let all = zones.values().fold((0, 0), |sum, zone| (sum.0 + zone.0, sum.1 + zone.1));
        let are_shared = zones.len() < staying().count();
        zones
            .into_iter()
            .filter(move |(_, (replicas, capacity))| {
                are_shared && 2 * replicas * all.1 > 3 * capacity * all.0
            })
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
                layout.risk(|node| &layout.nodes[&node].zone, |node| node.0 != down),
                Risk { partitions, domains },
                "{zones}"
            );
        }
        assert!(layout("abcdef").risk(|node| node.0 / 3, |_| true).partitions >= 512);
        assert_eq!(layout("abc").risk(|node| node, |node| node.0 == 0).partitions, 1024);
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
