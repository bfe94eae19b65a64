//! Replaces corrupt bodies of up to 1 MiB with a replica's copy. The local head is intact and names the hash, so any one
//! replica will do. If none has that version, anti-entropy replaces the whole record.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use holdfast_core::background::Amount;
use holdfast_core::error::Code;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use node_cluster::{Cluster, Purpose};
use node_env::Workers;
use node_replication::{CopyPacer, NotFetched};
use node_storage::store::{Store, StoreError};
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
}

impl BodyRepair {
    pub(crate) async fn run(self: Arc<Self>) {
        let mut changes = self.store.watch_corrupt_bodies();
        let mut pause = RETRY_EVERY;
        while self.store.failed().is_none() {
            let names = self.store.corrupt_bodies();
            if names.is_empty() {
                pause = RETRY_EVERY;
                changes.changed().await.expect("the store holds the sender");
                continue;
            }
            let this = &self;
            let repair = |name| async move {
                match this.repair(&name).await {
                    Ok(()) => {}
                    Err(NotFetched::ForNow) => this.store.set_unrecoverable(&name, None),
                    Err(NotFetched::Unrecoverable(config)) => {
                        this.store.set_unrecoverable(&name, Some(config));
                    }
                }
            };
            stream::iter(names).for_each_concurrent(REPAIRS_MAX, repair).await;
            Workers::did("tried to repair corrupt bodies");
            sleep(pause).await;
            pause = (2 * pause).min(RETRY_MAX);
        }
    }

    /// The body with this hash, from any voter that has it under this key. This replica may have it at an older ballot.
    pub(crate) async fn fetch(&self, name: &ObjectName, hash: &Hash) -> Result<Bytes, NotFetched> {
        let view = self.cluster.view().ok_or(NotFetched::ForNow)?;
        let quorum = view.quorum(name.partition());
        let body_of =
            |record: Record| record.object().filter(|object| object.hash == *hash)?.body().inline().cloned();
        let mut lacking = BTreeSet::new();
        let mut is_any_corrupt = false;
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
                Err(Code::Integrity) => is_any_corrupt = true,
                Err(_) => continue,
            }
            lacking.insert(node);
        }
        let is_unrecoverable =
            is_any_corrupt && view.layout.is_unrecoverable(name.partition(), |node| lacking.contains(&node));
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
