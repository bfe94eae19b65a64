//! The directories of `index-dir` on the real file system: a marker as for disks, and a folder for each node.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use holdfast_core::ids::NodeId;
use node_env::Disk;
use node_env::real::RealDisk;
use node_server::store::IndexDirs;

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
