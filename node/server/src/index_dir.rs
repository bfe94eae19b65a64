//! Refuses `index-dir` where the loss of its device would lose acknowledged writes. A refused node takes its index back.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::NodeId;
use holdfast_core::placement::{IndexSharing, Layout};
use node_cluster::stored_layout;
use node_env::{Env, on_disk};
use tokio::time::sleep;

use crate::config::Settings;
use crate::engine::Engine;
use crate::host::Host;
use crate::store::{Store, StoreOptions, stored_node};

const LOOK_EVERY: Duration = Duration::from_millis(100);

/// An older release would take the index for lost after a rollback, and its `cluster apply` does not know the shared device.
const NEEDS_LEVEL: &str =
    "index-dir needs cluster feature level 5: first upgrade every node without that setting";

/// One node's use of `index-dir`.
pub(crate) struct IndexDir<'a> {
    pub(crate) host: &'a Host,
    pub(crate) env: &'a Env,
    pub(crate) settings: &'a Settings,
}

impl IndexDir<'_> {
    /// Judges the stored layout, before the index moves.
    pub(crate) async fn check_stored(&self) -> Result<(), String> {
        if self.settings.machine.index_dir.is_none() {
            return Ok(());
        }
        let stored = on_disk(self.env, |disk| stored_layout(disk).zip(stored_node(disk).ok()?)).await;
        let Some((layout, (me, level))) = stored else { return Ok(()) };
        self.check(&layout, me).await?;
        let has_partitions = layout.held().contains_key(&me);
        if has_partitions && level < FeatureLevel::MERGE { Err(NEEDS_LEVEL.to_owned()) } else { Ok(()) }
    }

    /// Returns the reason if a layout is unsafe, up to the first that gives this node partitions. After that the node holds data
    /// and serves on: `cluster apply` refuses unsafe layouts, and `doctor` reports them.
    pub(crate) async fn until_refused(&self, engine: &Engine) -> String {
        let mut judged = None;
        while self.settings.machine.index_dir.is_some() {
            let Some(view) = engine.view().filter(|view| judged != Some(view.layout.version)) else {
                sleep(LOOK_EVERY).await;
                continue;
            };
            judged = Some(view.layout.version);
            let level = engine.identity().gate.level();
            let is_old = |node: &NodeId| {
                view.nodes.get(node).is_some_and(|entry| entry.features < FeatureLevel::MERGE)
            };
            if level < FeatureLevel::MERGE && view.layout.nodes.keys().any(is_old) {
                return NEEDS_LEVEL.to_owned();
            }
            if let Err(reason) = self.check(&view.layout, engine.node_id()).await {
                return reason;
            }
            if !view.held_by(engine.node_id()).is_empty() {
                break;
            }
        }
        std::future::pending().await
    }

    /// Moves the index into the data folder after a refusal, since the node may stay down for long. The store must be closed.
    pub(crate) async fn take_back(&self, options: StoreOptions) {
        if on_disk(self.env, |disk| disk.open(crate::store::INDEX_DIR_FILE, false).is_err()).await {
            return;
        }
        match Store::open(self.env, StoreOptions { index_dir: None, ..options }).await {
            Ok(store) => drop(store.close().await),
            Err(error) => tracing::error!(%error, "cannot move the index back into the data directory"),
        }
    }

    async fn check(&self, layout: &Layout, me: NodeId) -> Result<(), String> {
        let directory = self.settings.machine.index_dir.clone().unwrap_or_default();
        let Some(directories) = self.host.index_dirs.clone() else { return Ok(()) };
        let path = directory.clone();
        let listed = on_disk(self.env, move |_| directories.nodes(&path)).await;
        let mut nodes: BTreeSet<NodeId> =
            listed.map_err(|error| format!("index-dir {directory} cannot be read: {error}"))?;
        nodes.insert(me);
        // The process's other disks are in this node's zone, and may not have moved their indexes yet.
        if let Some(own) = layout.nodes.get(&me).filter(|_| self.settings.machine.disks.len() > 1) {
            nodes.extend(
                layout.nodes.iter().filter(|(_, member)| member.zone == own.zone).map(|(node, _)| *node),
            );
        }
        match layout.index_sharing(&nodes) {
            IndexSharing::Safe => Ok(()),
            IndexSharing::Quorum(partitions) => Err(format!(
                "index-dir {directory} would hold the indexes of a write quorum of {partitions} partitions, so the loss of \
                 its device would lose acknowledged writes. Start without index-dir until most replicas of every partition \
                 are in other zones"
            )),
            IndexSharing::Zones => Err(format!(
                "the nodes in index-dir {directory} are in different zones, so rebalancing could put a write quorum on its \
                 device. Give them one zone, or start without index-dir"
            )),
        }
    }
}
