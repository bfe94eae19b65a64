//! Takes the leadership of the partitions whose first replica is this node.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::Partition;
use holdfast_core::sometimes;
use node_cluster::Cluster;
use node_env::Workers;
use node_replication::Proposer;
use node_storage::store::Store;
use tokio::time::sleep;

use crate::anti_entropy::AntiEntropy;

/// Before the node has led: what else happens at the same time, other peers that answer, is waited for so long.
const GATHER: Duration = Duration::from_millis(50);
/// Leaderships are taken this often at most. Also bounds how often two candidates can disturb each other.
const BALANCE_EVERY: Duration = Duration::from_millis(500);

/// Spreads leaderships evenly.
pub(crate) struct LeaderBalancer {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) anti_entropy: Arc<AntiEntropy>,
}

impl LeaderBalancer {
    pub(crate) async fn run(self) {
        // Quick until the node has started to lead, so that the first writes find a leader.
        let mut pause = GATHER;
        loop {
            self.proposer.leaderships.notified().await;
            sleep(pause).await;
            if self.cluster.peers.is_leaving() || self.store.failed().is_some() {
                return;
            }
            // What it is called for, a peer that is back or another layout, concerns these too.
            self.anti_entropy.compare_soon();
            let (due, more_soon) = self.leaderships_due();
            if more_soon {
                self.proposer.leaderships.notify_one();
            }
            if !due.is_empty() {
                tracing::debug!(partitions = due.len(), "taking over partition leadership");
                self.proposer.campaign(due);
                Workers::did("campaigned for partitions");
                pause = BALANCE_EVERY;
            }
        }
    }

    /// Partitions that this node should lead (it is their first replica) and does not, where it could; and whether it
    /// could lead more of them soon, which another node has just begun to lead.
    fn leaderships_due(&self) -> (Vec<Partition>, bool) {
        let Some(view) = self.cluster.view() else { return (Vec::new(), false) };
        if !self.proposer.can_campaign() {
            return (Vec::new(), true);
        }
        let mut more_soon = false;
        let mut due = Vec::new();
        for partition in Partition::all() {
            let quorum = view.quorum(partition);
            if quorum.voters().first() != Some(&self.cluster.me)
                || !quorum.is_majority(|node| self.cluster.peers.links.is_healthy(node))
            {
                continue;
            }
            let known = self.proposer.leadership(partition);
            if known.begun_elsewhere {
                sometimes!("a node's usual leadership has just been taken by another one");
                more_soon = true;
            } else if !known.active {
                due.push(partition);
            }
        }
        (due, more_soon)
    }
}
