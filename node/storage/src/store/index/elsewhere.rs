//! Keeps the index on another device than the rest of the data folder, and moves it there and back at a start.
//!
//! The file [`INDEX_DIR_FILE`] decides which copy is valid. A move copies the files, then changes that file, and then removes the
//! originals, so a crash leaves at most a spare copy.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use holdfast_core::ids::NodeId;
use holdfast_core::sometimes;
use node_env::{Disk, DiskFile, Entries, checked_file};

/// In the data folder, while the index is elsewhere. It holds the path of the index directory.
pub const INDEX_DIR_FILE: &str = "index-dir";
const PATH_BYTES_MAX: u64 = 8192;
/// The names of all the index's files begin so.
const INDEX_FILES: &str = "heads.";
const PIECE_BYTES: usize = 256 << 10;

/// Opens the directories that hold the indexes of a machine's nodes.
pub trait IndexDirs: Debug + Send + Sync {
    /// A node's folder in the directory, created if need be. Errors with `NotFound` if the directory's device is not mounted.
    fn open(&self, directory: &str, node: NodeId) -> io::Result<Arc<dyn Disk>>;
    /// The nodes that have an index in the directory.
    fn nodes(&self, directory: &str) -> io::Result<BTreeSet<NodeId>>;
}

/// Where the store finds its files.
pub(in crate::store) struct Placed {
    pub(in crate::store) disk: Arc<dyn Disk>,
    /// Keeps out a process on a copy of the data folder, which would use the same index.
    pub(in crate::store) claim: Option<Box<dyn Send + Sync>>,
    /// Whether the index is on another device, or was until now.
    pub(in crate::store) was_elsewhere: bool,
}

/// Moves the index to `wanted`, or into the data folder. Blocks.
pub(in crate::store) fn place(
    data: &Arc<dyn Disk>,
    node: NodeId,
    wanted: Option<&str>,
    directories: Option<&dyn IndexDirs>,
) -> io::Result<Placed> {
    let open = |directory: &str| {
        let directories =
            directories.ok_or_else(|| io::Error::other(format!("its index is in {directory}")))?;
        let index = data.with_same_key(directories.open(directory, node)?);
        let claim = index.lock().map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => {
                io::Error::other(format!("a copy of this directory uses its index in {directory}"))
            }
            _ => error,
        })?;
        io::Result::Ok((index, claim))
    };
    let mut stored = checked_file::read(&**data, INDEX_DIR_FILE, PATH_BYTES_MAX).map_err(|error| {
        io::Error::other(format!("its file {INDEX_DIR_FILE} cannot be read: {error}. {REBUILD}"))
    })?;
    let was_elsewhere = stored.is_some() || wanted.is_some();
    // A killed process may not have synced its last step, and the next one relies on it.
    data.sync_dir("")?;
    if let Some(old) = stored.take_if(|old| Some(old.as_str()) != wanted) {
        let is_remounted =
            |new| open(new).is_ok_and(|(index, _)| index_files(&*index).is_ok_and(|files| !files.is_empty()));
        match open(&old) {
            Ok((index, _claim)) => {
                tracing::info!(from = old, "moving the index into the data directory");
                copy(&*index, &**data)?;
                data.remove(INDEX_DIR_FILE)?;
                data.sync_dir("")?;
                remove_index(&*index)?;
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Err(_) if wanted.is_some_and(is_remounted) => remove_index(&**data)?,
            Err(error) => return Err(io::Error::other(format!("its index is in {old}: {error}. {REBUILD}"))),
        }
    }
    let Some(wanted) = wanted else { return Ok(Placed { disk: data.clone(), claim: None, was_elsewhere }) };
    let (index, claim) = open(wanted)?;
    if stored.is_none() {
        // Without an index here, one that is there already is the best that the node has.
        if !index_files(&**data)?.is_empty() {
            sometimes!("an index moves to another device");
            tracing::info!(to = wanted, "moving the index out of the data directory");
            copy(&**data, &*index)?;
        }
        checked_file::write(&**data, INDEX_DIR_FILE, wanted)?;
    }
    remove_index(&**data)?;
    Ok(Placed { disk: Arc::new(Split { data: data.clone(), index }), claim: Some(claim), was_elsewhere })
}

const REBUILD: &str = "If the index is lost, delete the file index-dir in the data directory, and the node rebuilds it from the \
                       other replicas";

/// Replaces the index's files in `to` by those in `from`, durably. After an error `to` has none.
fn copy(from: &dyn Disk, to: &dyn Disk) -> io::Result<()> {
    remove_index(to)?;
    let copy_all = || {
        for name in index_files(from)? {
            copy_file(&*from.open(&name, false)?, &*to.open(&name, true)?)?;
        }
        to.sync_dir("")
    };
    copy_all().map_err(|error| {
        drop(remove_index(to));
        io::Error::new(error.kind(), format!("its index cannot be moved, and stays where it is: {error}"))
    })
}

/// Holes stay holes: redb's file is up to twice as long as its contents.
fn copy_file(from: &dyn DiskFile, to: &dyn DiskFile) -> io::Result<()> {
    let len = from.len()?;
    to.set_len(len)?;
    for at in (0..len).step_by(PIECE_BYTES) {
        let piece = from.read(at, PIECE_BYTES.min(usize::try_from(len - at).unwrap_or(usize::MAX)))?;
        if piece.iter().any(|byte| *byte != 0) {
            to.write_at(at, &piece)?;
        }
    }
    to.sync_data()
}

fn remove_index(disk: &dyn Disk) -> io::Result<()> {
    index_files(disk)?.iter().try_for_each(|name| disk.remove(name))?;
    disk.sync_dir("")
}

fn index_files(disk: &dyn Disk) -> io::Result<Vec<String>> {
    Ok(disk.list("")?.into_iter().filter(|name| name.starts_with(INDEX_FILES)).collect())
}

/// A data folder whose index files are on another disk.
struct Split {
    data: Arc<dyn Disk>,
    index: Arc<dyn Disk>,
}

impl Split {
    fn of(&self, path: &str) -> &dyn Disk {
        if path.starts_with(INDEX_FILES) { &*self.index } else { &*self.data }
    }
}

impl Disk for Split {
    fn open(&self, path: &str, create: bool) -> io::Result<Box<dyn DiskFile>> {
        self.of(path).open(path, create)
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut names = self.data.list(folder)?;
        if folder.is_empty() {
            names.extend(index_files(&*self.index)?);
            names.sort_unstable();
        }
        Ok(names)
    }

    fn entries(&self, folder: &str) -> io::Result<Entries> {
        if folder.is_empty() {
            Ok(Box::new(self.list("")?.into_iter().map(Ok)))
        } else {
            self.data.entries(folder)
        }
    }

    fn create_dir(&self, folder: &str) -> io::Result<()> {
        self.data.create_dir(folder)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.of(path).remove(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        assert_eq!(from.starts_with(INDEX_FILES), to.starts_with(INDEX_FILES), "a file stays on its device");
        self.of(from).rename(from, to)
    }

    fn sync_dir(&self, folder: &str) -> io::Result<()> {
        if folder.is_empty() {
            self.index.sync_dir("")?;
        }
        self.data.sync_dir(folder)
    }

    fn lock(&self) -> io::Result<Box<dyn Send + Sync>> {
        self.data.lock()
    }

    fn free(&self) -> io::Result<u64> {
        self.data.free()
    }

    fn index_disk(&self) -> Option<&dyn Disk> {
        Some(&*self.index)
    }

    fn is_encrypted(&self) -> bool {
        self.data.is_encrypted()
    }

    fn busy(&self) -> Option<BoxFuture<'static, ()>> {
        self.data.busy().or_else(|| self.index.busy())
    }
}

/// The free space of the device that holds the index.
pub(in crate::store) fn index_free(disk: &dyn Disk) -> io::Result<u64> {
    disk.index_disk().unwrap_or(disk).free()
}
