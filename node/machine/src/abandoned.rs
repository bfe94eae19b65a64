//! Refuses a start that would leave all of a machine's data behind, as after replacing `data-dir` with empty `data-dirs`.

use std::fs;
use std::path::{Path, PathBuf};

use node_server::config::Settings;
use node_server::store::IDENTITY_FILE;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::disks::LOOK_MAX;

/// In the state folder: the data folders of the last start, one a line.
const FILE: &str = "data-folders";

/// A disk that hangs is left to its own node.
pub(crate) async fn check(settings: &Settings) -> Result<(), String> {
    let Some(state_dir) = &settings.machine.state_dir else { return Ok(()) };
    let former = match fs::read_to_string(state_dir.join(FILE)) {
        Ok(text) => text.lines().map(PathBuf::from).collect(),
        Err(_) => settings.machine.default_data_dirs.clone(),
    };
    let present = folders(settings);
    let find = move || {
        let has_node = |folder: &PathBuf| folder.join(IDENTITY_FILE).exists();
        if present.iter().any(has_node) { None } else { former.into_iter().find(has_node) }
    };
    let Ok(Ok(Some(folder))) = timeout(LOOK_MAX, spawn_blocking(find)).await else { return Ok(()) };
    Err(format!(
        "{} holds this machine's data, but the settings name only empty directories. To keep it, list it first in data-dirs, or \
         move its contents to the first disk. To start empty, rename it",
        folder.display()
    ))
}

/// Without the record the next start checks only the default folders, so an error does not stop this one.
pub(crate) fn record(settings: &Settings, state_dir: &Path) {
    let text = String::from_iter(folders(settings).iter().map(|folder| format!("{}\n", folder.display())));
    if let Err(error) = crate::replace_file(&state_dir.join(FILE), &text) {
        tracing::warn!(%error, "cannot record the data directories in state-dir");
    }
}

fn folders(settings: &Settings) -> Vec<PathBuf> {
    let disks = &settings.machine.disks;
    disks.iter().chain(disks.is_empty().then_some(&settings.data_dir)).flat_map(std::path::absolute).collect()
}
