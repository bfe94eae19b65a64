//! What a planner must know of the other nodes: who answers, who has caught up, and who knows a newer layout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{Layout, PartitionLayout, has_majority};
use holdfast_core::sometimes;
use holdfast_proto::v1;
use node_cluster::Cluster;
use node_cluster::registry::RegistryView;

use crate::anti_entropy::AntiEntropy;

/// The progress of the moving partitions.
#[derive(Default)]
pub(crate) struct Moves {
    /// For each next replica, the partitions of which it holds everything.
    pub(crate) caught_up: BTreeMap<NodeId, PartitionSet>,
    /// The partitions that wait for unreadable objects.
    pub(crate) stuck: PartitionSet,
}

/// Asks the nodes on behalf of the controller and of operators.
pub(crate) struct Survey {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) anti_entropy: Arc<AntiEntropy>,
}

impl Survey {
    /// Registered nodes that answer: a registration outlives its node by seconds.
    pub(crate) fn nodes_there(&self, seen: &RegistryView) -> BTreeSet<NodeId> {
        let answers = |node: &NodeId| *node == self.cluster.me || self.cluster.peers.links.is_healthy(*node);
        seen.nodes.keys().copied().filter(answers).collect()
    }

    /// Members and registered nodes that answer. One that has only lost its lease serves on, and copies on.
    pub(crate) fn nodes_answering(&self, layout: &Layout, seen: &RegistryView) -> BTreeSet<NodeId> {
        let known = layout.nodes.keys().chain(seen.nodes.keys()).copied();
        known.filter(|node| self.cluster.peers.links.is_healthy(*node)).collect()
    }

    /// Those whose disks are full, or were when they were registered last.
    pub(crate) fn full_nodes(&self, seen: &RegistryView) -> BTreeSet<NodeId> {
        let view = self.cluster.view();
        let gone = view.iter().flat_map(|view| &view.nodes).filter(|(id, _)| !seen.nodes.contains_key(id));
        seen.nodes.iter().chain(gone).filter(|(_, entry)| entry.full).map(|(id, _)| *id).collect()
    }

    /// What of `next` may follow `layout`. `None`: nothing, since a node knows a later layout, of those that answer, or
    /// these are not most of each partition's replicas. Else the registry was emptied or restored from an older copy,
    /// and two layouts would have the same version. A partition of which a node knows another place that is as new
    /// stays as it is: see [`Layout::rejoined`]. `lost`: who will never tell. Also `None` unless this node's peers
    /// [accept it](Layout::accepts).
    pub(crate) async fn undisputed(
        &self,
        layout: &Layout,
        next: Layout,
        lost: &BTreeSet<NodeId>,
    ) -> Option<Layout> {
        let mut asked: BTreeSet<NodeId> = next.nodes.keys().copied().collect();
        let seen = self.cluster.registry.view().borrow().clone();
        asked.extend(seen.nodes.keys());
        let asked = asked.into_iter().map(async |node| Some((node, self.ask_census(node).await?)));
        let known: BTreeMap<_, _> = join_all(asked).await.into_iter().flatten().collect();
        let is_known = |(now, then): (&PartitionLayout, &PartitionLayout)| {
            now == then
                || has_majority(&now.replicas, |node| known.contains_key(&node) || lost.contains(&node))
        };
        let is_newest = known.values().all(|reply| reply.layout_version <= layout.version)
            && layout.partitions.iter().zip(&next.partitions).all(is_known);
        sometimes!(!is_newest, "a layout is not written: too few nodes answer, or some knows a newer one");
        let is_accepted =
            layout.accepts(|node| known.contains_key(&node), |node| seen.nodes.contains_key(&node));
        // Where every replica is lost, only new nodes are left to say so.
        if !is_newest || !is_accepted.unwrap_or(!lost.is_empty()) {
            return None;
        }
        let placement_id = layout.placement_id();
        // A new node knows none.
        let others =
            known.iter().filter(|(_, reply)| reply.layout_version > 0 && reply.placement_id != placement_id);
        let others = join_all(others.map(async |(node, _)| self.cluster.ask_layout(*node).await)).await;
        let others: Vec<_> = others.into_iter().collect::<Option<_>>()?;
        let is_disputed = |partition: Partition| {
            let config = layout.partition(partition).config;
            let mut theirs = others.iter().map(|other| other.partition(partition).config);
            theirs.any(|other| other != config && other.changes() >= config.changes())
        };
        Some(next.but_for(layout, is_disputed))
    }

    /// Asks the next replicas of all moving and converting partitions how far they are.
    pub(crate) async fn moves(&self, layout: &Layout) -> Moves {
        let asked: BTreeSet<NodeId> =
            layout.partitions.iter().flat_map(PartitionLayout::must_catch_up).copied().collect();
        let answers = asked.into_iter().map(async |node| (node, self.ask_census(node).await));
        let placement_id = layout.placement_id();
        let mut moves = Moves::default();
        for (node, reply) in join_all(answers).await {
            // An answer under another layout says nothing about these moves.
            let reply = reply.filter(|reply| reply.placement_id == placement_id).unwrap_or_default();
            moves.caught_up.insert(node, PartitionSet::from_bytes(&reply.caught_up).unwrap_or_default());
            moves.stuck = &moves.stuck | &PartitionSet::from_bytes(&reply.stuck).unwrap_or_default();
        }
        moves
    }

    async fn ask_census(&self, node: NodeId) -> Option<v1::CensusReply> {
        self.ask(node, v1::Census::default()).await
    }

    pub(crate) async fn ask(&self, node: NodeId, asked: v1::Census) -> Option<v1::CensusReply> {
        if node == self.cluster.me {
            return Some(self.anti_entropy.on_census(&asked));
        }
        self.cluster.peers.ask_census(node, asked).await
    }
}
