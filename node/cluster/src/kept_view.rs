//! What is kept of the cluster's view in the data folder, so that a node that starts while the registry is away serves
//! with the last layout it took.
//!
//! Two files, since addresses come and go and the layout is long.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use holdfast_core::error::Invalid;
use holdfast_core::ids::NodeId;
use holdfast_core::placement::Layout;
use node_env::{Disk, checked_file};
use parking_lot::Mutex;

use crate::registry::{NodeEntry, layout_of, text_of};
use crate::view::ClusterView;

/// The layout, as in the registry.
const LAYOUT_FILE: &str = "layout.json";
/// Node id to registration, as in the registry.
const NODES_FILE: &str = "nodes.json";
/// Largest of either: a layout, or a thousand registrations.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// The view in the data folder.
#[derive(Debug, Default)]
pub(crate) struct KeptView {
    /// The layout that is certainly there.
    layout: Mutex<Option<Arc<Layout>>>,
}

impl KeptView {
    /// Writes down what of the view is not there yet. Addresses that cannot be written are only logged: the registry
    /// has them, and peers do.
    pub(crate) fn keep(&self, disk: &dyn Disk, view: &ClusterView) -> io::Result<()> {
        let invalid = |error: Invalid| io::Error::other(error.to_string());
        let mut kept = self.layout.lock();
        if kept.as_ref() != Some(&view.layout) {
            *kept = None;
            checked_file::write(disk, LAYOUT_FILE, &text_of(&view.layout).map_err(invalid)?)?;
            *kept = Some(view.layout.clone());
        }
        let nodes =
            view.nodes.iter().map(|(id, entry)| Ok((id.to_string(), entry.encode().map_err(invalid)?)));
        let nodes: BTreeMap<String, String> = nodes.collect::<io::Result<_>>()?;
        let nodes = serde_json::to_string(&nodes).map_err(io::Error::other)?;
        if let Err(error) = checked_file::write(disk, NODES_FILE, &nodes) {
            tracing::error!(%error, "cannot store the node addresses in the data directory");
        }
        Ok(())
    }

    /// The view as kept last; `None` when there is none.
    pub(crate) fn load(&self, disk: &dyn Disk) -> io::Result<Option<ClusterView>> {
        let Some(text) = read(disk, LAYOUT_FILE)? else { return Ok(None) };
        let layout = layout_of(&text).map_err(|error| damaged(LAYOUT_FILE, error))?;
        let nodes: BTreeMap<String, String> = match read(disk, NODES_FILE)? {
            Some(text) => serde_json::from_str(&text).map_err(|error| damaged(NODES_FILE, error))?,
            // A crash came between the two: the registry has the addresses.
            None => BTreeMap::new(),
        };
        let nodes = nodes.iter().map(|(id, entry)| {
            let id = id.parse::<NodeId>().map_err(|error| damaged(NODES_FILE, error))?;
            Ok((id, NodeEntry::decode(entry).map_err(|error| damaged(NODES_FILE, error))?))
        });
        let nodes = nodes.collect::<io::Result<_>>()?;
        *self.layout.lock() = Some(layout.clone());
        Ok(Some(ClusterView::new(layout, nodes)))
    }
}

fn damaged(file: &str, what: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("{file}: {what}: remove it, the registry has its contents"))
}

fn read(disk: &dyn Disk, name: &str) -> io::Result<Option<String>> {
    checked_file::read(disk, name, FILE_BYTES_MAX).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => damaged(name, error),
        _ => error,
    })
}
