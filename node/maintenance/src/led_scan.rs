//! A paced scan of the partitions that this node leads, for workers that act on old records.

use bytes::Bytes;
use holdfast_core::ids::Partition;
use holdfast_core::limit::Limit;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::Quorum;
use node_cluster::Cluster;
use node_replication::Proposer;
use node_storage::store::{Store, StoreError};
use tokio::time::{Instant, sleep};

/// After each page it rests this many times as long as the page took.
const RESTS: u32 = 10;
/// About the entries of one batch, which bounds its memory.
const ENTRIES_MAX: Limit = Limit::new("entries of a led scan", 100_000, 8);

/// What a page has found, and the stored key that it has reached. `None`: the end.
pub(crate) type Page<T> = (Vec<T>, Option<Bytes>);

/// One pass over the local replica, in batches.
pub(crate) struct LedScan<'a> {
    cluster: &'a Cluster,
    proposer: &'a Proposer,
    store: &'a Store,
    /// `None`: the pass has ended.
    after: Option<Bytes>,
}

impl<'a> LedScan<'a> {
    pub(crate) fn new(cluster: &'a Cluster, proposer: &'a Proposer, store: &'a Store) -> Self {
        Self { cluster, proposer, store, after: Some(Bytes::new()) }
    }

    /// The same, from after this stored key.
    pub(crate) fn after(self, key: &'static str) -> Self {
        Self { after: Some(Bytes::from_static(key.as_bytes())), ..self }
    }

    /// The next batch of what `page` finds after a stored key, in the led partitions whose quorum `is_wanted`. Those are
    /// chosen anew for each batch. An error of the store ends the pass.
    pub(crate) async fn next<T: Send + 'static>(
        &mut self,
        is_wanted: impl Fn(&Quorum) -> bool,
        page: impl Fn(&Store, &PartitionSet, &[u8]) -> Result<Page<T>, StoreError> + Clone + Send + 'static,
    ) -> Option<Vec<T>> {
        let is_led = |partition: &Partition| {
            self.proposer.leads(*partition).is_some_and(|(_, quorum)| is_wanted(&quorum))
        };
        let partitions: PartitionSet =
            self.cluster.view()?.held_by(self.cluster.me).iter().filter(is_led).collect();
        if partitions.is_empty() || self.after.is_none() {
            return None;
        }
        let mut found = Vec::new();
        while let Some(after) = self.after.take_if(|_| found.len() < ENTRIES_MAX.get()) {
            let (began, page, partitions) = (Instant::now(), page.clone(), partitions.clone());
            let Ok(Ok((entries, reached))) =
                self.store.ask_aside(move |store| page(store, &partitions, &after)).await
            else {
                break;
            };
            found.extend(entries);
            self.after = reached;
            if self.after.is_some() {
                sleep(RESTS * began.elapsed()).await;
            }
        }
        Some(found)
    }
}
