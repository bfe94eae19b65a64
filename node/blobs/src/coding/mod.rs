//! Erasure coding on one node. [`holdfast_core::coding`] has the rules, and `docs/decisions/erasure-coding.md` the argument.
//!
//! `writer` sends pieces to all voters, and `stripe` rebuilds a chunk from theirs. `leaves` hashes a multipart upload for the join of its shards.
//! `polls` asks and answers the two questions of the rules.
//! `holder` applies them before a record is stored, `deleter` before a file is removed, and `coder` in the background.

pub(crate) mod backlog;
pub(crate) mod coder;
pub(crate) mod deleter;
pub(crate) mod holder;
pub(crate) mod leaves;
pub(crate) mod polls;
mod shrinker;
mod space;
pub(crate) mod stripe;
pub(crate) mod writer;

use std::time::Duration;

use holdfast_core::coding::Replica;
use holdfast_core::ids::{NodeId, Partition};
use node_cluster::Cluster;
use tokio::time::sleep;

/// How often a request that waits for every voter looks whether one has become suspected.
const SUSPICION_CHECK_EVERY: Duration = Duration::from_millis(100);

/// This node's rules for a partition, by the newest layout that it knows.
pub(crate) fn replica_of(cluster: &Cluster, partition: Partition) -> Option<Replica> {
    Some(Replica::new(cluster.me, cluster.view()?.layout.partition(partition)))
}

fn are_all_up(cluster: &Cluster, replica: &Replica) -> bool {
    replica.quorum().voters().iter().all(|node| cluster.peers.links.is_healthy(*node))
}

/// Waits for a node's answer for as long as that node is not suspected.
pub(crate) async fn unless_suspected<T>(
    cluster: &Cluster,
    node: NodeId,
    answer: impl Future<Output = T>,
) -> Option<T> {
    let until_suspected = async {
        while cluster.peers.links.is_healthy(node) {
            sleep(SUSPICION_CHECK_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        answer = answer => Some(answer),
        () = until_suspected => None,
    }
}
