//! The directories of `index-dir` on the real file system: a marker as for disks, and a folder for each node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use holdfast_core::ids::NodeId;
use node_env::real::RealDisk;
use node_env::{Disk, checked_file};
use node_server::store::{INDEX_DIR_FILE, IndexDirs, stored_node};

use crate::marker::MARKER_FILE;

#[derive(Debug)]
pub(crate) struct RealIndexDirs;

/// Errors unless the directory is marked. Unmounted, it would look as if all its indexes were lost.
pub(crate) fn check_marked(directory: &Path) -> io::Result<()> {
    if directory.join(MARKER_FILE).try_exists()? {
        return Ok(());
    }
    let shown = directory.display();
    let why = format!(
        "index-dir {shown} has no marker: mount its device and, if that is new, run `holdfast disk add {shown}`"
    );
    Err(io::Error::new(io::ErrorKind::NotFound, why))
}

/// Whether the index has vanished from its directory, or the directory has lost its marker. `None`: it is in the data folder.
/// `node` caches the folder's node id.
pub(crate) fn lacks_index(data: &dyn Disk, node: &OnceLock<NodeId>) -> Option<bool> {
    // An error is no sign of a removal.
    let Ok(directory) = checked_file::read(data, INDEX_DIR_FILE, u64::from(u16::MAX)) else {
        return Some(false);
    };
    let directory = PathBuf::from(directory?);
    if node.get().is_none()
        && let Ok(Some((id, _))) = stored_node(data)
    {
        node.get_or_init(|| id);
    }
    let Some(node) = node.get() else { return Some(false) };
    let is_missing = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
    // A repair sets the index aside under a longer name.
    let is_index = |file: io::Result<fs::DirEntry>| {
        file.map_or(true, |file| file.file_name().to_string_lossy().starts_with("heads.redb"))
    };
    let lacks_files = fs::read_dir(directory.join(node.to_string()))
        .map_or_else(is_missing, |mut files| !files.any(is_index));
    Some(lacks_files || check_marked(&directory).is_err_and(is_missing))
}

impl IndexDirs for RealIndexDirs {
    fn open(&self, directory: &str, node: NodeId) -> io::Result<Arc<dyn Disk>> {
        check_marked(directory.as_ref())?;
        let folder = Path::new(directory).join(node.to_string());
        let disk = RealDisk::new(folder).and_then(RealDisk::pinned);
        Ok(Arc::new(
            disk.map_err(|error| io::Error::other(format!("index-dir {directory} cannot be used: {error}")))?,
        ))
    }

    fn nodes(&self, directory: &str) -> io::Result<BTreeSet<NodeId>> {
        let mut nodes = BTreeSet::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let node = entry.file_name().to_str().and_then(|name| name.parse::<NodeId>().ok());
            // A node that has moved its index back leaves its folder.
            nodes.extend(node.filter(|_| entry.path().join("heads.redb").exists()));
        }
        Ok(nodes)
    }
}
