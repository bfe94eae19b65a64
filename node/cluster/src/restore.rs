//! The start of a data folder that an operator has restored from a backup. [`Layout::on_restore`] decides.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Layout, Restore};
use node_env::{Disk, Env, on_disk};
use tokio::time::sleep;

use crate::kept_view::KeptView;
use crate::peer::ACCEPT_STALE_FILE;
use crate::registry::{LayoutWrite, Registry};
use crate::view::ClusterView;

const RETRY_EVERY: Duration = Duration::from_millis(500);

/// The layout in a data folder; `None` if there is none, or it is unreadable.
pub fn stored_layout(disk: &dyn Disk) -> Option<Arc<Layout>> {
    Some(KeptView::default().load(disk).ok()??.layout)
}

/// Whether the registry holds another cluster than the data folder. `false` if that is not known.
pub async fn is_foreign(env: &Env, registry: &Registry) -> bool {
    let Some(stored) = on_disk(env, stored_layout).await else { return false };
    registry.layout().await.is_ok_and(|held| held.is_some_and(|(held, _)| held.cluster != stored.cluster))
}

/// Returns at once unless the folder is marked as restored. Otherwise it waits for the registry, and errors with the remedy
/// if that does not fit the folder.
pub async fn check_restored(env: &Env, registry: &Registry, node: NodeId) -> Result<(), String> {
    let load = |disk: &dyn Disk| {
        disk.open(ACCEPT_STALE_FILE, false).ok().and_then(|_| KeptView::default().load(disk).ok()?)
    };
    let Some(stored) = on_disk(env, load).await else { return Ok(()) };
    let mut is_told = false;
    let cluster = loop {
        match decide(env, registry, node, &stored.layout).await {
            Ok(Restore::Continue) => return Ok(()),
            Ok(Restore::Join(cluster)) => break cluster,
            Ok(Restore::Refuse) => {
                return Err(format!(
                    "this data directory is marked as restored ({ACCEPT_STALE_FILE}), but the registry's layout is not the \
                     one of its backup, and using it would lose objects. {}",
                    remedy(registry)
                ));
            }
            Ok(Restore::Preempted) => {
                return Err(format!(
                    "this data directory is marked as restored ({ACCEPT_STALE_FILE}), but a node without that mark has filled \
                     the emptied registry, and its later deletes would undo the restore: restore its directory too, or empty \
                     it. {}",
                    remedy(registry)
                ));
            }
            Ok(Restore::Newer) => {
                return Err(format!(
                    "this data directory is marked as restored ({ACCEPT_STALE_FILE}), but its layout is newer than the one \
                     that the cluster was restored with: replace it with its archive. If it is that archive, repeat the \
                     restore, and start this node first. See docs/backup.md"
                ));
            }
            Ok(Restore::Found) => {}
            Err(error) => {
                if !std::mem::replace(&mut is_told, true) {
                    tracing::warn!(error, "a restored data directory is waiting for the registry");
                }
                sleep(RETRY_EVERY).await;
            }
        }
    };
    tracing::info!(
        "continuing as a restored cluster: data directories that were not restored are refused from now on"
    );
    let view = ClusterView::new(Arc::new(Layout { cluster, ..Layout::clone(&stored.layout) }), stored.nodes);
    let kept = on_disk(env, move |disk| KeptView::default().keep(disk, &view)).await;
    kept.map_err(|error| format!("cannot store the layout in the restored data directory: {error}"))
}

/// Also carries out [`Restore::Found`], which it answers only if another node was quicker.
async fn decide(env: &Env, registry: &Registry, node: NodeId, stored: &Layout) -> Result<Restore, String> {
    let is_known = registry.knows_holder(node).await.map_err(|error| error.to_string())?;
    let held = registry.layout().await.map_err(|error| error.to_string())?;
    let decision = stored.on_restore(held.as_ref().map(|(layout, _)| &**layout), is_known);
    if decision != Restore::Found {
        return Ok(decision);
    }
    let mut id = [0; 8];
    env.ambient.random(&mut id);
    let cluster = u64::from_be_bytes(id);
    match registry.create_layout(&Layout { cluster, ..stored.clone() }).await {
        Ok(LayoutWrite::Done(_)) => Ok(Restore::Join(cluster)),
        Ok(LayoutWrite::Conflict(_)) => Ok(Restore::Found),
        Err(error) => Err(error.to_string()),
    }
}

/// For a folder that is older than the registry.
pub(crate) fn remedy(registry: &Registry) -> String {
    format!(
        "To restore the whole cluster: stop every node, empty the registry (`etcdctl del --prefix {}`, or remove the \
         --registry-dir), and start the restored directories, each with the file {ACCEPT_STALE_FILE}. To bring back only this \
         node, start it with an empty --data-dir. See docs/backup.md",
        registry.prefix()
    )
}
