//! Replaces corrupt bodies of up to 1 MiB with a replica's copy. The local head is intact and names the hash, so any one
//! replica will do. If none has that version, anti-entropy replaces the whole record.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::background::Amount;
use holdfast_core::ids::ObjectName;
use holdfast_core::sometimes;
use node_cluster::Purpose;
use node_env::Workers;
use node_storage::store::StoreError;
use tokio::time::sleep;

use crate::record_copier::{RETRY_EVERY, RecordCopier};

/// The pause doubles up to this while bodies remain corrupt.
const RETRY_MAX: Duration = Duration::from_secs(10);
const REPAIRS_MAX: usize = 8;

pub(crate) async fn run(copier: Arc<RecordCopier>) {
    let (mut changes, mut pause) = (copier.store.watch_corrupt_bodies(), RETRY_EVERY);
    while copier.store.failed().is_none() {
        let names = copier.store.corrupt_bodies();
        if names.is_empty() {
            pause = RETRY_EVERY;
            changes.changed().await.expect("the store holds the sender");
            continue;
        }
        stream::iter(names).for_each_concurrent(REPAIRS_MAX, |name| repair(&copier, name)).await;
        Workers::did("tried to repair corrupt bodies");
        sleep(pause).await;
        pause = (2 * pause).min(RETRY_MAX);
    }
}

async fn repair(copier: &RecordCopier, name: ObjectName) {
    let RecordCopier { store, cluster, pacer, .. } = copier;
    let Err(StoreError::Integrity(_)) = store.repair_body(&name, None).await else { return };
    let Some(view) = cluster.view() else { return };
    for &node in view.quorum(name.partition()).voters() {
        if node == cluster.me || !cluster.peers.links.is_healthy(node) {
            continue;
        }
        let copy = copier.read_from(node, &name, true).await;
        let Some(body) = copy.and_then(|(_, record)| record.object()?.body().inline().cloned()) else {
            continue;
        };
        pacer.pace_copy(Amount::record(body.len() as u64), Purpose::Repair).await;
        if store.repair_body(&name, Some(body)).await.is_ok() {
            sometimes!("a corrupt body is repaired from a replica");
            tracing::info!(%name, from = %node, "repaired a corrupt body");
            return;
        }
    }
}
