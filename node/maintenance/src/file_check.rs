//! The second half of catching up where bodies may be coded. Equal records do not show that a replica has its shards, or has restored
//! its full copies.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::coding::{LocalBody, Replica};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use node_cluster::{Cluster, ClusterView};
use node_replication::{Coder, MissingVersions, VersionStore};
use tokio::time::Instant;

const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks the files of partitions whose keys were compared.
pub(crate) struct FileCheck {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) coder: Arc<Coder>,
    pub(crate) versions: Arc<VersionStore>,
}

impl FileCheck {
    /// Restores what these partitions lack, and returns those that have not caught up all the same.
    pub(crate) async fn lagging(&self, view: &ClusterView, compared: &PartitionSet) -> PartitionSet {
        if !self.coder.is_in_use() {
            return PartitionSet::default();
        }
        let lag = self.coder.catch_up(view, compared).await;
        let mut lagging = lag.partitions;
        for missing in lag.versions {
            let partition = missing.key.partition();
            let replica = Replica::new(self.cluster.me, view.layout.partition(partition));
            let body = LocalBody { lacks_version: true, ..LocalBody::default() };
            if !lagging.contains(partition) && !replica.has_caught_up(&body) && !self.are_lost(&missing).await
            {
                sometimes!("a replica has not caught up, since it lacks a version");
                lagging.insert(partition);
            }
        }
        lagging
    }

    /// Whether no replica has these versions, as after `cluster lost`. They would otherwise block the partition for ever.
    async fn are_lost(&self, MissingVersions { key, versions, numbers }: &MissingVersions) -> bool {
        for &number in numbers {
            let side = self.versions.head(&key.side(number), Instant::now() + READ_TIMEOUT).await;
            let Ok(side) = side else { return false };
            if side.as_ref().and_then(Record::object).is_some_and(|copy| versions.is_copy_of(number, copy)) {
                return false;
            }
        }
        // A copy is collected only after its key has stopped keeping it.
        let chosen = self.versions.head(key, Instant::now() + READ_TIMEOUT).await.ok().flatten();
        chosen.and_then(|record| record.versions).is_some_and(|chosen| chosen.revision == versions.revision)
    }
}
