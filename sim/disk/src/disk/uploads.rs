//! Finds the files of large objects, which move between directories as `docs/storage.md` describes.

use std::collections::BTreeMap;

use super::{FileKind, SimDisk};

/// The top directories, in the order in which a node looks through them.
const ORDER: [&str; 3] = ["incoming/", "uploads/", "bodies/"];

impl SimDisk {
    /// The path of each plain file and manifest, by its name. Of two paths during a move, the one that a node reads.
    pub fn upload_files(&self) -> BTreeMap<String, String> {
        let files = self.files();
        let mut by_name = BTreeMap::new();
        for path in ORDER.iter().flat_map(|top| files.iter().filter(move |path| path.starts_with(top))) {
            let name = name_of(path);
            if !name.trim_end_matches(".joined").contains('.') {
                by_name.entry(name.to_owned()).or_insert_with(|| path.clone());
            }
        }
        by_name
    }

    /// The path of a plain file or manifest, or the one that a new file would get.
    pub fn upload_path(&self, name: &str) -> String {
        self.upload_files().remove(name).unwrap_or_else(|| format!("incoming/{name}"))
    }

    /// The path under which a node would find the file after a power loss that keeps nothing unsynced.
    pub fn durable_upload_path(&self, name: &str) -> Option<String> {
        let state = self.0.lock();
        let paths = || state.names.synced().keys().filter(|path| name_of(path) == name);
        ORDER.iter().find_map(|top| paths().find(|path| path.starts_with(top))).cloned()
    }

    /// Removes all paths of a file behind the node's back. Returns whether it had any.
    pub fn erase_upload(&self, name: &str) -> bool {
        let mut state = self.0.lock();
        let paths = state.names.now().keys().chain(state.names.synced().keys());
        let paths = paths.filter(|path| FileKind::Uploads.has(path) && name_of(path) == name);
        Vec::from_iter(paths.cloned()).iter().filter(|path| state.names.erase(path)).count() > 0
    }
}

fn name_of(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
