//! Gives up what this node keeps of partitions that have moved away.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::background::Amount;
use holdfast_core::ids::Partition;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::Digest;
use holdfast_core::sometimes;
use holdfast_core::term::Term;

use super::{ClusterView, Inner};
use crate::store::{ReplicaOp, name_of};

/// Keys given up in one commit.
const KEYS_AT_ONCE: usize = 32;
/// So many are given up for what one costs to copy.
const KEYS_PER_COPY: u64 = 8;

impl Inner {
    pub(super) fn left_behind(&self, view: &ClusterView) -> Vec<Partition> {
        let digests = self.store.digests();
        let is_left = |partition: &Partition| {
            digests[partition.index()] != Digest::default() && !view.quorum(*partition).contains(self.me)
        };
        Partition::all().filter(is_left).collect()
    }

    /// Gives up all that it may. `false`: more later, once a majority of a partition's new replicas follows no older
    /// config: until then somebody who does not know of the move yet may read here.
    pub(super) async fn give_up_left_behind(self: &Arc<Self>) -> bool {
        let Some(view) = self.view() else { return true };
        let left = self.left_behind(&view);
        if left.is_empty() {
            return true;
        }
        let promised = self.close_older_configs(&view, &left).await;
        let is_free = |partition: &Partition| {
            let by = promised.get(partition).map_or(0, |digests| digests.len());
            by * 2 > view.layout.partition(*partition).replicas.len()
        };
        let free: Vec<Partition> = left.iter().copied().filter(is_free).collect();
        // A registry that forgets this layout can give a partition back under a lower config. Who has given up what was
        // there must not vote on it then.
        let opening = |partition: Partition| Term::opening(view.layout.partition(partition).config);
        let own =
            self.promise(free.into_iter().map(|partition| (partition, opening(partition))).collect()).await;
        let free: PartitionSet = own.into_iter().map(|own| own.partition).collect();
        if free.is_empty() {
            return false;
        }
        let (mut after, mut keys) = (Bytes::new(), 0);
        while let Some(page) = self.ballots_here(free.clone(), after, None).await {
            let forget = |(key, ballot): &(Bytes, Option<_>)| {
                let config = view.layout.partition(Partition::of_name(key)).config;
                Some(ReplicaOp::Forget { name: name_of(key)?, ballot: (*ballot)?, config })
            };
            let forgotten: Vec<_> = page.entries.iter().filter_map(forget).collect();
            keys += forgotten.len();
            for some in forgotten.chunks(KEYS_AT_ONCE) {
                self.pace_copy(Amount { records: some.len() as u64 / KEYS_PER_COPY, bytes: 0 }, false).await;
                self.store.apply_all(some.to_vec()).await;
            }
            let Some(reached) = page.reached else { break };
            after = reached;
        }
        sometimes!(keys > 0, "a node gives up what it keeps of partitions that have moved away");
        tracing::info!(keys, "given up: their partitions have moved to other nodes");
        left.iter().all(|partition| free.contains(*partition))
    }
}
