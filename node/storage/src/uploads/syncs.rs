//! The syncs of an upload's file, and what stays in memory after them.
//!
//! Some come early, and nobody waits for them: a device keeps what it was given in a cache of its own until it is told to
//! flush. Left to the seal, all of that is written while the client and the processors wait, and every sync of the log
//! waits with them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{io, mem};

use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::ids::UploadId;
use holdfast_core::limit::Limit;
use node_env::{DiskFile, tasks};
use parking_lot::{Mutex, MutexGuard};

use super::{Upload, Uploads, files};

/// An upload is synced when so many bytes have come since its last sync. Smaller ones cost one sync, as ever.
const UNSYNCED_BYTES_MAX: Limit = Limit::new("unsynced upload bytes", 8 << 20, 1 << 20);

/// Of one upload.
#[derive(Default)]
pub(super) struct Syncs {
    unsynced_bytes: AtomicU64,
    one: Mutex<()>,
    /// Chunks that the next sync takes out of memory.
    unwanted: Mutex<BTreeSet<u64>>,
}

impl Syncs {
    /// To be held while the file is synced: of two syncs at a time only one is told that a write has failed. Blocks.
    pub(super) fn alone(&self) -> MutexGuard<'_, ()> {
        self.one.lock()
    }

    /// Only for who is [`Self::alone`]. Blocks.
    pub(super) fn sync(&self, file: &dyn DiskFile) -> io::Result<()> {
        // Before the sync: the system keeps what it has not written yet.
        let unwanted = mem::take(&mut *self.unwanted.lock());
        file.sync_data()?;
        for index in unwanted {
            file.let_go(index * CHUNK_BYTES, CHUNK_BYTES);
        }
        Ok(())
    }
}

impl Uploads {
    /// Readers will ask another replica for a chunk that has just been written: once durable, it need not stay in this
    /// machine's memory. Only a hint.
    pub fn uncache(&self, id: UploadId, index: u64) {
        // What was found may be in memory only, after a sync that failed, until the seal has written it again.
        if let Some(upload) = self.opened(id).filter(|upload| index * CHUNK_BYTES >= upload.found_bytes) {
            upload.syncs.unwanted.lock().insert(index);
        }
    }

    /// Takes a chunk of an object out of the page cache. Only a hint.
    pub async fn evict(&self, id: UploadId, index: u64) {
        let places = self.places.clone();
        let evict =
            move || files::open(&places, id).map(|file| file.let_go(index * CHUNK_BYTES, CHUNK_BYTES));
        // As above, one that still comes in may be in memory only.
        if !self.is_coming(id) {
            drop(self.perform(evict).await);
        }
    }

    /// So many bytes were written to its file.
    pub(super) fn sync_early(&self, upload: Arc<Upload>, bytes: u64) {
        if upload.syncs.unsynced_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes
            < UNSYNCED_BYTES_MAX.get() as u64
        {
            return;
        }
        // One on each node: a flush is the whole device's, and the other turns are for those who wait.
        let Ok(turn) = self.early_turn.clone().try_acquire_owned() else { return };
        upload.syncs.unsynced_bytes.store(0, Ordering::Relaxed);
        let (this, folder) = (self.clone(), self.folder.clone());
        let sync = move || {
            let (_turn, _alone) = (turn, upload.syncs.alone());
            // Whoever comes next is told, the seal at the latest.
            upload.syncs.sync(&*upload.file).map_err(|error| folder.on_failed(&error))
        };
        tasks::spawn(async move { drop(this.perform(sync).await) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Notes what it is told. While it syncs, chunk 9 becomes unwanted.
    struct Noting(Arc<Syncs>, Mutex<Vec<String>>);

    impl DiskFile for Noting {
        fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn write_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn len(&self) -> io::Result<u64> {
            Ok(0)
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn let_go(&self, offset: u64, bytes: u64) {
            self.1.lock().push(format!("{}+{}", offset / CHUNK_BYTES, bytes / CHUNK_BYTES));
        }

        fn sync_data(&self) -> io::Result<()> {
            self.0.unwanted.lock().insert(9);
            self.1.lock().push("sync".to_owned());
            Ok(())
        }
    }

    #[test]
    fn a_chunk_leaves_memory_after_the_first_sync_that_has_all_of_it() {
        let syncs = Arc::new(Syncs::default());
        let file = Noting(syncs.clone(), Mutex::default());
        syncs.unwanted.lock().extend([2, 0]);
        syncs.sync(&file).unwrap();
        syncs.sync(&file).unwrap();
        assert_eq!(*file.1.lock(), ["sync", "0+1", "2+1", "sync", "9+1"]);
    }

    #[tokio::test]
    async fn what_an_earlier_life_has_written_stays_in_memory() {
        let (folder, id) = (tempfile::tempdir().unwrap(), UploadId(1));
        let env = node_env::real::env(folder.path().to_owned()).unwrap();
        let chunk = bytes::Bytes::from(vec![1; CHUNK_BYTES as usize]);
        Uploads::open(&env).unwrap().write(id, 0, chunk.clone(), None).await.unwrap();
        let uploads = Uploads::open(&env).unwrap();
        for index in 0..2 {
            uploads.write(id, index, chunk.clone(), None).await.unwrap();
            uploads.uncache(id, index);
        }
        assert_eq!(*uploads.opened(id).unwrap().syncs.unwanted.lock(), [1].into());
    }
}
