//! The distinct quorums of a layout. A large cluster has about a thousand, so all listings share them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::iter;

use crate::ids::{NodeId, Partition};
use crate::placement::{Layout, PartitionLayout};

/// What listings need of a layout. Nodes and quorums are named by their indexes here.
#[derive(Debug)]
pub struct QuorumMap {
    pub(super) nodes: Vec<Holder>,
    pub(super) by_id: BTreeMap<NodeId, usize>,
    pub(super) quorums: Vec<Quorum>,
    pub(super) of_partition: Vec<Quorums>,
    /// Where they are the same for all partitions.
    pub(super) of_all: Option<Quorums>,
}

/// A node with the quorums that it is in.
#[derive(Debug)]
pub(super) struct Holder {
    pub(super) id: NodeId,
    pub(super) quorums: Vec<usize>,
}

/// Nodes that partitions are on, or that they move to.
#[derive(Clone, Debug)]
pub(super) struct Quorum {
    /// Indexes of its nodes.
    pub(super) nodes: Vec<usize>,
    /// Of `nodes`.
    pub(super) majority: usize,
    /// Partitions, and one of them.
    pub(super) partitions: usize,
    pub(super) example: Partition,
}

/// The quorums of a partition, as indexes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Quorums {
    /// Its replicas. What a majority of them lacks is not chosen.
    pub(super) replicas: usize,
    /// Its next replicas while it moves: what is chosen is on a majority of both, unless it was chosen before the move.
    pub(super) next: Option<usize>,
}

impl QuorumMap {
    /// Of this layout.
    pub fn new(layout: &Layout) -> Self {
        Self::of_places(Partition::all().zip(&layout.partitions))
    }

    /// The map of a listing whose keys are all in one partition.
    pub fn of_partition(layout: &Layout, partition: Partition) -> Self {
        let mut this = Self::of_places(iter::once((partition, layout.partition(partition))));
        // Each replica has the whole of a page, as if it held every partition.
        this.quorums.iter_mut().for_each(|quorum| quorum.partitions = Partition::COUNT.into());
        this
    }

    fn of_places<'a>(places: impl Iterator<Item = (Partition, &'a PartitionLayout)>) -> Self {
        let (nodes, by_id, quorums, of_partition) = Default::default();
        let (mut this, mut known) =
            (Self { nodes, by_id, quorums, of_partition, of_all: None }, BTreeMap::new());
        for (partition, place) in places {
            let mut quorum = |list: &[NodeId]| {
                let mut nodes = Vec::from_iter(list.iter().map(|id| this.index_of(*id)));
                nodes.sort_unstable();
                let at = *known.entry(nodes).or_insert_with_key(|nodes| this.add(nodes, partition));
                this.quorums[at].partitions += 1;
                at
            };
            let (replicas, next) = (quorum(&place.replicas), place.next.as_deref().map(quorum));
            this.of_partition.push(Quorums { replicas, next });
        }
        let first = this.of_partition[0];
        Self { of_all: this.of_partition.iter().all(|quorums| *quorums == first).then_some(first), ..this }
    }

    fn add(&mut self, nodes: &[usize], example: Partition) -> usize {
        let at = self.quorums.len();
        nodes.iter().for_each(|node| self.nodes[*node].quorums.push(at));
        self.quorums.push(Quorum {
            nodes: nodes.to_vec(),
            majority: nodes.len() / 2 + 1,
            partitions: 0,
            example,
        });
        at
    }

    fn index_of(&mut self, id: NodeId) -> usize {
        *self.by_id.entry(id).or_insert_with(|| {
            self.nodes.push(Holder { id, quorums: Vec::new() });
            self.nodes.len() - 1
        })
    }
}

impl Quorums {
    /// The one or two.
    pub(super) fn iter(self) -> impl Iterator<Item = usize> {
        [Some(self.replicas), self.next].into_iter().flatten()
    }
}
