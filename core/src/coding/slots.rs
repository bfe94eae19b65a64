//! Which replica stores which shard. The order of a partition's replicas cannot tell, because it follows the leader.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Code;
use crate::ids::NodeId;
use crate::placement::PartitionLayout;

/// How a partition stores large bodies in one config. It changes only with the config, and between `Off` and `On` only through `Converting`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Coding {
    /// Every replica has a full copy.
    Off,
    /// Replicas may rely on each other's shards.
    On(Slots),
    /// Replicas store and restore full copies, but poll before they delete a file. It ends once every replica
    /// [has caught up](super::Replica::has_caught_up) with all others, and no move is under way.
    Converting,
}

/// A shard's number. The data shards come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Slot(pub u8);

/// Every voter's slot. The replicas have each slot once, and so have the next replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Slots {
    code: Code,
    by_node: BTreeMap<NodeId, Slot>,
}

impl Slots {
    /// The slots of a partition that becomes coded. `None`: it moves, or has not one replica for each shard.
    pub fn first(code: Code, place: &PartitionLayout) -> Option<Self> {
        let by_node = place.replicas.iter().copied().zip((0..).map(Slot)).collect();
        (place.next.is_none() && place.replicas.len() == code.shards()).then_some(Self { code, by_node })
    }

    /// The slots in the partition's next config. A replica keeps its slot, and a newcomer inherits a leaver's: its own, if it was a
    /// newcomer already and that is still free. `None`: the replicas do not have each slot once, or the next ones are another number.
    pub fn followed_by(&self, place: &PartitionLayout) -> Option<Self> {
        let slot_of = |node: &NodeId| Some((*node, self.of(*node)?));
        let mut by_node: BTreeMap<_, _> = place.replicas.iter().map(slot_of).collect::<Option<_>>()?;
        let mut slots = Vec::from_iter(by_node.values().copied());
        slots.sort();
        slots.dedup();
        let next = place.goal();
        if [slots.len(), by_node.len(), next.len()] != [self.code.shards(); 3] {
            return None;
        }
        slots.retain(|slot| next.iter().all(|node| by_node.get(node) != Some(slot)));
        let mut unplaced = Vec::new();
        for &node in next.iter().filter(|node| !place.replicas.contains(node)) {
            match slots.iter().position(|free| self.of(node) == Some(*free)) {
                Some(at) => drop(by_node.insert(node, slots.remove(at))),
                None => unplaced.push(node),
            }
        }
        by_node.extend(unplaced.into_iter().zip(slots));
        Some(Self { code: self.code, by_node })
    }

    /// The code that these slots are of.
    pub fn code(&self) -> Code {
        self.code
    }

    /// `None`: the node is no voter.
    pub fn of(&self, node: NodeId) -> Option<Slot> {
        self.by_node.get(&node).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::term::ConfigVersion;

    fn place(replicas: &[u128], next: Option<&[u128]>) -> PartitionLayout {
        let ids = |ids: &[u128]| Vec::from_iter(ids.iter().copied().map(NodeId));
        PartitionLayout { config: ConfigVersion(1), replicas: ids(replicas), next: next.map(ids) }
    }

    fn first() -> Slots {
        Slots::first("2+1".parse().unwrap(), &place(&[1, 2, 3], None)).unwrap()
    }

    fn of_all(slots: &Slots) -> [Option<u8>; 5] {
        [1, 2, 3, 4, 5].map(|node| slots.of(NodeId(node)).map(|slot| slot.0))
    }

    #[test]
    fn a_new_leader_changes_no_slot() {
        assert_eq!(first().followed_by(&place(&[3, 1, 2], None)), Some(first()));
    }

    #[test]
    fn a_newcomer_inherits_the_slot_of_a_leaver() {
        let joint = first().followed_by(&place(&[1, 2, 3], Some(&[4, 3, 1]))).unwrap();
        assert_eq!(of_all(&joint), [Some(0), Some(1), Some(2), Some(1), None]);
        let after = joint.followed_by(&place(&[4, 3, 1], None)).unwrap();
        assert_eq!(of_all(&after), [Some(0), None, Some(2), Some(1), None]);
        assert_eq!(joint.followed_by(&place(&[1, 2, 3], None)), Some(first()), "rolled back");
    }

    #[test]
    fn a_newcomer_of_a_redirected_move_keeps_its_slot_while_that_is_free() {
        let joint = first().followed_by(&place(&[1, 2, 3], Some(&[1, 2, 4]))).unwrap();
        let wider = joint.followed_by(&place(&[1, 2, 3], Some(&[4, 5, 2]))).unwrap();
        assert_eq!(of_all(&wider)[3..], [Some(2), Some(0)]);
        let other = joint.followed_by(&place(&[1, 2, 3], Some(&[4, 2, 3]))).unwrap();
        assert_eq!(other.of(NodeId(4)), Some(Slot(0)));
    }

    #[test]
    fn no_config_lacks_a_slot_or_has_one_twice() {
        let code = first().code();
        assert_eq!(Slots::first(code, &place(&[1, 2], None)), None);
        assert_eq!(Slots::first(code, &place(&[1, 2, 3], Some(&[1, 2, 4]))), None);
        let joint = first().followed_by(&place(&[1, 2, 3], Some(&[1, 2, 4]))).unwrap();
        let unknown = place(&[1, 2, 5], None);
        let twice = place(&[1, 3, 4], None);
        let wider = place(&[1, 2, 3, 4], None);
        let narrowing = place(&[1, 2, 3], Some(&[1, 2]));
        for refused in [unknown, twice, wider, narrowing] {
            assert_eq!(joint.followed_by(&refused), None, "{refused:?}");
        }
    }
}
