//! The encrypted view of a folder.
//!
//! A file's key follows from its *stem*, which is its name up to the first dot. So files need no header, and renames and links
//! must keep the stem.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use node_env::{Disk, DiskFile};
use parking_lot::RwLock;

use crate::cipher::Cipher;
use crate::file::EncryptedFile;
use crate::keys::Key;

/// It stays readable, so that older versions refuse the folder's format.
const PLAIN_STEM: &str = "identity";

pub(crate) struct EncryptedDisk {
    inner: Arc<dyn Disk>,
    key: Key,
    /// By a hash of the stem, so that all handles of a file share one.
    locks: [Arc<RwLock<()>>; 256],
}

impl EncryptedDisk {
    pub(crate) fn new(inner: Arc<dyn Disk>, key: Key) -> Self {
        Self { inner, key, locks: std::array::from_fn(|_| Arc::default()) }
    }
}

fn stem(path: &str) -> &str {
    path.rsplit('/').next().and_then(|name| name.split('.').next()).unwrap_or_default()
}

impl Disk for EncryptedDisk {
    fn open(&self, path: &str, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let file = self.inner.open(path, create)?;
        if path.split('.').next() == Some(PLAIN_STEM) {
            return Ok(file);
        }
        let mut derived = [[0; 32]; 3];
        blake3::Hasher::new_keyed(&self.key)
            .update(stem(path).as_bytes())
            .finalize_xof()
            .fill(derived.as_flattened_mut());
        let [data, tweak, [lock, ..]] = derived;
        Ok(Box::new(EncryptedFile::new(
            file,
            Cipher::new([data, tweak]),
            self.locks[usize::from(lock)].clone(),
        )))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        assert_eq!(stem(from), stem(to), "a file keeps its key");
        self.inner.rename(from, to)
    }

    fn link(&self, from: &str, to: &str) -> io::Result<()> {
        assert_eq!(stem(from), stem(to), "a file keeps its key");
        self.inner.link(from, to)
    }

    fn with_same_key(&self, other: Arc<dyn Disk>) -> Arc<dyn Disk> {
        Arc::new(Self::new(other, self.key))
    }

    fn is_encrypted(&self) -> bool {
        true
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.inner.list(folder)
    }

    fn entries(&self, folder: &str) -> io::Result<node_env::Entries> {
        self.inner.entries(folder)
    }

    fn remove_dir(&self, folder: &str) -> io::Result<()> {
        self.inner.remove_dir(folder)
    }

    fn create_dir(&self, folder: &str) -> io::Result<()> {
        self.inner.create_dir(folder)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn sync_dir(&self, folder: &str) -> io::Result<()> {
        self.inner.sync_dir(folder)
    }

    fn sync_device(&self) -> io::Result<bool> {
        self.inner.sync_device()
    }

    fn lock(&self) -> io::Result<Box<dyn Send + Sync>> {
        self.inner.lock()
    }

    fn free(&self) -> io::Result<u64> {
        self.inner.free()
    }

    fn location(&self) -> (u64, u64) {
        self.inner.location()
    }

    fn busy(&self) -> Option<BoxFuture<'static, ()>> {
        self.inner.busy()
    }
}
