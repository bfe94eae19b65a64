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
use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::versions::{VersionId, register_of};
use node_cluster::{Cluster, Purpose};
use node_env::Workers;
use node_replication::{CopyPacer, DisplacedBodies, NotFetched};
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
    pub(crate) displaced: Arc<DisplacedBodies>,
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

    /// The body of `head`, from any voter. This replica too may have it, at an older ballot.
    pub(crate) async fn fetch(&self, name: &ObjectName, head: &Record) -> Result<Bytes, NotFetched> {
        let view = self.cluster.view().ok_or(NotFetched::ForNow)?;
        let quorum = view.quorum(name.partition());
        let mut lacking = BTreeSet::new();
        let mut is_any_corrupt = false;
        for &node in quorum.voters() {
            if node != self.cluster.me && !self.cluster.peers.links.is_healthy(node) {
                continue;
            }
            match self.body_on(node, name, head).await {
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

    /// A lagging replica may hold a version in its previous register, or have set it aside. That file is read last, because
    /// it is written before the body leaves a register.
    async fn body_on(&self, node: NodeId, name: &ObjectName, head: &Record) -> Result<Option<Bytes>, Code> {
        let Some(object) = head.object() else { return Ok(None) };
        let key = name.origin().map_or_else(|| name.clone(), |(key, _)| key);
        let key_head = self.read_on(node, &key, false).await;
        let previous =
            key_head.iter().flatten().find_map(|head| register_of(&key, head, VersionId::of(object)));
        if let Some(previous) = previous.filter(|previous| previous != name) {
            match self.body_in(node, &previous, &object.hash).await {
                Ok(None) | Err(Code::Integrity) => {}
                found => return found,
            }
        }
        let in_register = self.body_in(node, name, &object.hash).await;
        if !matches!(in_register, Ok(None) | Err(Code::Integrity)) {
            return in_register;
        }
        // The other replicas get it from this one, once that has caught up.
        if node == self.cluster.me
            && let Some(body) = self.displaced.find_in_copies(name, object).await
        {
            return Ok(Some(body));
        }
        if let Some(body) = self.displaced.read_from(node, name, object).await? {
            sometimes!("a body is repaired from a displaced copy");
            return Ok(Some(body));
        }
        // Without the key's record, a register may have been left out.
        key_head.and(in_register)
    }

    async fn body_in(&self, node: NodeId, register: &ObjectName, hash: &Hash) -> Result<Option<Bytes>, Code> {
        let held = self.read_on(node, register, true).await?;
        let object = held.as_ref().and_then(Record::object).filter(|object| object.hash == *hash);
        Ok(object.and_then(|object| object.body().inline().cloned()))
    }

    async fn read_on(
        &self,
        node: NodeId,
        register: &ObjectName,
        with_body: bool,
    ) -> Result<Option<Record>, Code> {
        let held = if node == self.cluster.me {
            self.store.read_aside(register, with_body).await.map_err(|error| match error {
                StoreError::Integrity(_) => Code::Integrity,
                _ => Code::Unavailable,
            })
        } else {
            read_from(&self.cluster, node, register, with_body).await
        };
        Ok(held?.map(|(_, record)| record))
    }

    async fn repair(&self, name: &ObjectName) -> Result<(), NotFetched> {
        let Err(StoreError::Integrity(_)) = self.store.repair_body(name, None).await else { return Ok(()) };
        let own = self.store.read_aside(name, false).await.ok().flatten();
        let (_, head) = own.ok_or(NotFetched::ForNow)?;
        let body = self.fetch(name, &head).await?;
        self.pacer.pace_copy(Amount::record(body.len() as u64), Purpose::Repair).await;
        self.store.repair_body(name, Some(body)).await.map_err(|_| NotFetched::ForNow)?;
        sometimes!("a corrupt body is repaired from a replica");
        tracing::info!(%name, "repaired a corrupt body");
        Ok(())
    }
}
