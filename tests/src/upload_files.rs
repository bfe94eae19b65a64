//! The files of large objects in a data folder. They move into `bodies/` some seconds after a record has named them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// One path for each file, sorted by its name.
pub fn all(data: &Path) -> Vec<PathBuf> {
    let mut by_name = BTreeMap::new();
    // In the order of a move, so that none is missed.
    let flat = unmoved(data);
    let binned = entries(&data.join("bodies")).into_iter().flat_map(|bin| entries(&bin));
    for path in flat.into_iter().chain(binned) {
        by_name.insert(path.file_name().map(ToOwned::to_owned), path);
    }
    by_name.into_values().collect()
}

/// The files that are not in `bodies/` yet.
pub fn unmoved(data: &Path) -> Vec<PathBuf> {
    ["incoming", "uploads"].iter().flat_map(|folder| entries(&data.join(folder))).collect()
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
