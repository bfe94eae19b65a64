//! The layout: the registry's record of which nodes hold which partition.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use crate::coding::{Code, Coding};
use crate::ids::{NodeId, Partition};
use crate::partition_set::PartitionSet;
use crate::term::ConfigVersion;

/// What the planner knows of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// Replicas of one partition go to distinct zones where there are enough.
    pub zone: String,
    /// Bytes it offers; load is spread in proportion. At least 1.
    pub capacity: u64,
    /// Where there is a reason, what it holds moves to others, and it is given nothing more.
    pub leaving: Option<Leaving>,
}

/// Why a node is to hold nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Leaving {
    /// An operator wants it so.
    Drained,
    /// It is away for too long. Once it is back it counts again.
    Away,
    /// An operator has declared its disk gone for good. It counts as drained, and no corrupt object waits for its copy.
    Lost,
}

impl Member {
    /// Whether an operator has taken it out of the cluster, as drained or as lost.
    pub fn is_removed(&self) -> bool {
        matches!(self.leaving, Some(Leaving::Drained | Leaving::Lost))
    }
}

/// One partition's place.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionLayout {
    /// Rises with every change of `replicas`.
    pub config: ConfigVersion,
    /// The nodes that hold it, the preferred leader first. Not empty, no node twice.
    pub replicas: Vec<NodeId>,
    /// While it moves: the nodes that will hold it. Majorities of both are needed.
    pub next: Option<Vec<NodeId>>,
    /// How it stores large bodies.
    pub coding: Coding,
}

impl PartitionLayout {
    /// A partition that neither moves nor is coded.
    pub fn new(config: ConfigVersion, replicas: Vec<NodeId>) -> Self {
        Self { config, replicas, next: None, coding: Coding::Off }
    }
}

/// The whole cluster's placement. Changed only by compare-and-swap in the registry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Layout {
    /// Which cluster it is of: names are given twice. A hash of the nodes that the cluster began with.
    pub cluster: u64,
    /// Rises with every change, from 1.
    pub version: u64,
    /// Replicas each partition should have.
    pub replication: u8,
    /// The erasure code that each partition should have. `replication` is then its number of shards.
    pub code: Option<Code>,
    /// An operator wants nothing to move for now: no move begins, and none goes on.
    pub paused: bool,
    /// The members.
    pub nodes: BTreeMap<NodeId, Member>,
    /// Exactly [`Partition::COUNT`], in order.
    pub partitions: Vec<PartitionLayout>,
    /// Partitions that do not move yet, and where they will go when it is their turn. Only a plan: no majority is counted
    /// by it, and no config changes with it.
    pub queued: BTreeMap<Partition, Vec<NodeId>>,
}

impl Layout {
    /// What each node holds now.
    pub fn held(&self) -> BTreeMap<NodeId, PartitionSet> {
        let mut held: BTreeMap<NodeId, PartitionSet> = BTreeMap::new();
        for (partition, place) in Partition::all().zip(&self.partitions) {
            place.replicas.iter().for_each(|node| held.entry(*node).or_default().insert(partition));
        }
        held
    }

    /// The same for layouts that place everything on the same nodes, and for no others: two of one version can differ.
    pub fn placement_id(&self) -> u64 {
        let mut hash = blake3::Hasher::new();
        hash.update(&self.cluster.to_le_bytes());
        for place in &self.partitions {
            hash.update(&place.config.0.to_le_bytes());
        }
        short_hash(&hash)
    }

    /// One partition's place.
    pub fn partition(&self, partition: Partition) -> &PartitionLayout {
        &self.partitions[partition.index()]
    }
}

/// The first 64 bits of a hash.
pub(super) fn short_hash(hash: &blake3::Hasher) -> u64 {
    let mut bits = [0; 8];
    hash.finalize_xof().fill(&mut bits);
    u64::from_le_bytes(bits)
}
