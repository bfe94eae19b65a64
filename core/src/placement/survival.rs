//! The losses that a layout's weakest partition survives.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Layout, Leaving};
use crate::coding::Coding;
use crate::ids::{NodeId, Partition};

/// Further losses, beyond the members that are lost or away already.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Survival {
    /// Every partition keeps its quorum without so many disks.
    pub serves_without_disks: usize,
    /// The same for zones.
    pub serves_without_zones: usize,
    /// Every body can be rebuilt without so many disks.
    pub recovers_without_disks: usize,
}

impl Layout {
    /// With the replicas and codings that the partitions have now.
    pub fn survival(&self) -> Survival {
        self.weakest(self.partitions.iter().map(|place| (&place.replicas[..], place.coding != Coding::Off)))
    }

    /// Once all moves and the conversion have ended.
    pub fn final_survival(&self) -> Survival {
        self.weakest(Partition::all().map(|partition| (self.goal_of(partition), self.code.is_some())))
    }

    fn weakest<'a>(&self, partitions: impl Iterator<Item = (&'a [NodeId], bool)>) -> Survival {
        let survivals = partitions.map(|(replicas, is_coded)| self.survival_of(replicas, is_coded));
        let weakest = survivals.reduce(|one, other| Survival {
            serves_without_disks: one.serves_without_disks.min(other.serves_without_disks),
            serves_without_zones: one.serves_without_zones.min(other.serves_without_zones),
            recovers_without_disks: one.recovers_without_disks.min(other.recovers_without_disks),
        });
        weakest.expect("a layout has partitions")
    }

    fn survival_of(&self, replicas: &[NodeId], is_coded: bool) -> Survival {
        let mut zones = BTreeMap::<&str, usize>::new();
        let members = replicas.iter().filter_map(|node| self.nodes.get(node));
        for member in members.filter(|member| !matches!(member.leaving, Some(Leaving::Away | Leaving::Lost)))
        {
            *zones.entry(&member.zone).or_default() += 1;
        }
        let mut sizes = Vec::from_iter(zones.into_values());
        sizes.sort_unstable_by(|one, other| other.cmp(one));
        let present: usize = sizes.iter().sum();
        let spare = present.saturating_sub(replicas.len() / 2 + 1);
        let is_spared = |zones: &usize| sizes[..*zones].iter().sum::<usize>() <= spare;
        Survival {
            serves_without_disks: spare,
            serves_without_zones: (1..=sizes.len()).take_while(is_spared).count(),
            // A code's data shards are a majority.
            recovers_without_disks: if is_coded { spare } else { present.saturating_sub(1) },
        }
    }
}
