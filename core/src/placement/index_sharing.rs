//! Whether several nodes may keep their indexes on one device. Its loss takes all their records and promises at once.

use alloc::collections::BTreeSet;

use super::{Layout, has_majority};
use crate::ids::{NodeId, Partition};

/// The verdict on the nodes that share a device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IndexSharing {
    /// Every acknowledged write is on another device too.
    Safe,
    /// They are a write quorum of this many partitions, now or after the planned moves.
    Quorum(usize),
    /// They are in different zones, so nothing keeps a later plan from making them one.
    Zones,
}

impl Layout {
    /// Judges the nodes that keep their indexes on one device.
    pub fn index_sharing(&self, nodes: &BTreeSet<NodeId>) -> IndexSharing {
        let is_quorum = |replicas: &[NodeId]| has_majority(replicas, |node| nodes.contains(&node));
        let is_exposed =
            |at: &Partition| is_quorum(&self.partition(*at).replicas) || is_quorum(self.goal_of(*at));
        let staying =
            nodes.iter().filter_map(|node| self.nodes.get(node)).filter(|member| member.leaving.is_none());
        match Partition::all().filter(is_exposed).count() {
            0 if BTreeSet::from_iter(staying.map(|member| &member.zone)).len() > 1 => IndexSharing::Zones,
            0 => IndexSharing::Safe,
            partitions => IndexSharing::Quorum(partitions),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::{Member, first_layout};

    #[test]
    fn a_device_is_safe_while_every_quorum_reaches_beyond_it() {
        for (zones, replication, verdict) in [
            ("aabbcc", 3, IndexSharing::Safe),
            ("aabb", 2, IndexSharing::Safe),
            ("aabb", 3, IndexSharing::Quorum(512)),
            ("aabb", 1, IndexSharing::Quorum(512)),
            ("ab", 2, IndexSharing::Quorum(1024)),
        ] {
            let member = |zone: char| Member { zone: zone.into(), capacity: 1, leaving: None };
            let layout =
                first_layout(&(0..).map(NodeId).zip(zones.chars().map(member)).collect(), replication)
                    .unwrap();
            assert_eq!(layout.index_sharing(&[NodeId(0), NodeId(1)].into()), verdict, "{zones}");
        }
    }
}
