//! Replaces corrupt bodies of up to 1 MiB with a replica's copy. The local head is intact and names the hash, so any one
//! replica will do. If none has that version, anti-entropy replaces the whole record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use holdfast_core::background::Amount;
use holdfast_core::error::Code;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::ObjectName;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use node_cluster::{Cluster, Purpose};
use node_env::Workers;
use node_replication::{CopyPacer, NotFetched};
use node_storage::store::{Store, StoreError};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::record_copier::{RETRY_EVERY, read_from};

/// The pause doubles up to this while bodies remain corrupt.
const RETRY_MAX: Duration = Duration::from_secs(10);
const REPAIRS_MAX: usize = 8;

/// Finds intact copies of small bodies.
pub(crate) struct BodyRepair {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) pacer: Arc<CopyPacer>,
    /// Why the last round could not repair these bodies.
    pub(crate) unrepaired: Mutex<BTreeMap<ObjectName, NotFetched>>,
}

impl BodyRepair {
    pub(crate) async fn run(self: Arc<Self>) {
        let mut changes = self.store.watch_corrupt_bodies();
        let mut pause = RETRY_EVERY;
        while self.store.failed().is_none() {
            let names = self.store.corrupt_bodies();
            if names.is_empty() {
                pause = RETRY_EVERY;
                self.unrepaired.lock().clear();
                changes.changed().await.expect("the store holds the sender");
                continue;
            }
            let repairs = names.into_iter().map(|name| {
                let this = &self;
                async move { this.repair(&name).await.err().map(|why| (name, why)) }
            });
            let outcomes: Vec<_> =
                stream::iter(Vec::from_iter(repairs)).buffer_unordered(REPAIRS_MAX).collect().await;
            *self.unrepaired.lock() = outcomes.into_iter().flatten().collect();
            Workers::did("tried to repair corrupt bodies");
            sleep(pause).await;
            pause = (2 * pause).min(RETRY_MAX);
        }
    }

    /// The partitions with a corrupt body that a voter of this layout may still supply.
    pub(crate) fn repairable_partitions(&self, layout: &Layout) -> PartitionSet {
        if self.store.has_unverified_bodies() {
            return self.store.partitions_with_corrupt_bodies();
        }
        let unrepaired = self.unrepaired.lock();
        let repairable = |name: &ObjectName| {
            let unrecoverable = NotFetched::Unrecoverable(layout.partition(name.partition()).config);
            (unrepaired.get(name) != Some(&unrecoverable)).then(|| name.partition())
        };
        self.store.corrupt_bodies().iter().filter_map(repairable).collect()
    }

    /// The body with this hash, from any voter that has it under this key. This replica may have it at an older ballot.
    pub(crate) async fn fetch(&self, name: &ObjectName, hash: &Hash) -> Result<Bytes, NotFetched> {
        let view = self.cluster.view().ok_or(NotFetched::ForNow)?;
        let quorum = view.quorum(name.partition());
        let body_of =
            |record: Record| record.object().filter(|object| object.hash == *hash)?.body().inline().cloned();
        let mut lacking = BTreeSet::new();
        let mut is_corrupt_elsewhere = false;
        for &node in quorum.voters() {
            let held = if node == self.cluster.me {
                self.store.read_aside(name, true).await.map_err(|error| match error {
                    StoreError::Integrity(_) => Code::Integrity,
                    _ => Code::Unavailable,
                })
            } else if self.cluster.peers.links.is_healthy(node) {
                read_from(&self.cluster, node, name, true).await
            } else {
                continue;
            };
            match held.map(|held| held.and_then(|(_, record)| body_of(record))) {
                Ok(Some(body)) => return Ok(body),
                Ok(None) => {}
                Err(Code::Integrity) => is_corrupt_elsewhere |= node != self.cluster.me,
                Err(_) => continue,
            }
            lacking.insert(node);
        }
        let is_unrecoverable = is_corrupt_elsewhere
            && view.layout.is_unrecoverable(name.partition(), |node| lacking.contains(&node));
        Err(if is_unrecoverable { NotFetched::Unrecoverable(quorum.config()) } else { NotFetched::ForNow })
    }

    async fn repair(&self, name: &ObjectName) -> Result<(), NotFetched> {
        let Err(StoreError::Integrity(_)) = self.store.repair_body(name, None).await else { return Ok(()) };
        let own = self.store.read_aside(name, false).await.ok().flatten();
        let hash = own.and_then(|(_, head)| Some(head.object()?.hash)).ok_or(NotFetched::ForNow)?;
        let body = self.fetch(name, &hash).await?;
        self.pacer.pace_copy(Amount::record(body.len() as u64), Purpose::Repair).await;
        self.store.repair_body(name, Some(body)).await.map_err(|_| NotFetched::ForNow)?;
        sometimes!("a corrupt body is repaired from a replica");
        tracing::info!(%name, "repaired a corrupt body");
        Ok(())
    }
}
