//! Which replica stores which shard. The order of a partition's replicas cannot tell, because it follows the leader.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Code;
use crate::ids::NodeId;
use crate::placement::PartitionLayout;

/// How a partition stores large bodies in one config. It changes only with the config, and between `Off` and `On` only through `Converting`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Coding {
    /// Every replica has a full copy.
    #[default]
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

/// Which shard of which code a file or a piece is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    /// The code.
    pub code: Code,
    /// Below the code's number of shards.
    pub slot: Slot,
}

/// Every voter's slot. The replicas have each slot once, and so have the next replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Slots {
    code: Code,
    by_node: BTreeMap<NodeId, Slot>,
}

impl Coding {
    /// The code, while replicas may rely on shards.
    pub fn code(&self) -> Option<Code> {
        if let Self::On(slots) = self { Some(slots.code) } else { None }
    }

    /// The shard that a node stores. `None`: it stores full copies, or is no voter.
    pub fn position_of(&self, node: NodeId) -> Option<Position> {
        let Self::On(slots) = self else { return None };
        Some(Position { code: slots.code, slot: slots.of(node)? })
    }

    /// The coding of the partition's next config. Replicas that lack a slot, or are another number, must restore full copies.
    pub(crate) fn followed_by(&self, place: &PartitionLayout) -> Self {
        let Self::On(slots) = self else { return self.clone() };
        slots.followed_by(place).map_or(Self::Converting, Self::On)
    }

    /// The bytes that tell this coding from others in the hash of a config. They are empty for `Off`, as in earlier releases.
    pub(crate) fn tag(&self) -> Vec<u8> {
        match self {
            Self::Off => Vec::new(),
            Self::Converting => Vec::from([0]),
            Self::On(Slots { code, by_node }) => {
                [code.replication()].into_iter().chain(by_node.values().map(|slot| slot.0)).collect()
            }
        }
    }
}

impl Slots {
    /// The slots of a stored layout. `None`: the replicas, or the next ones, do not have each slot once.
    pub fn new(code: Code, by_node: BTreeMap<NodeId, Slot>, place: &PartitionLayout) -> Option<Self> {
        let is_in_range = by_node.values().all(|slot| usize::from(slot.0) < code.shards());
        let slots = Self { code, by_node };
        (is_in_range && slots.followed_by(place).as_ref() == Some(&slots)).then_some(slots)
    }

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
        PartitionLayout { next: next.map(ids), ..PartitionLayout::new(ConfigVersion(1), ids(replicas)) }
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
