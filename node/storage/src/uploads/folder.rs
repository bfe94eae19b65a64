//! What is durable in the folders of new uploads: one sync is enough for the names of all files that were opened before,
//! and after one that failed, of the folder or of a file in it, nothing is taken for durable any more.

use std::collections::BTreeSet;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use node_env::Disk;
use parking_lot::Mutex;

use super::places::Place;
use super::{UploadError, unsynced};

#[derive(Default)]
pub(super) struct Folder {
    /// Whoever has it asks for the next sync; the others wait, and mostly need none of their own.
    pub(super) queue: tokio::sync::Mutex<()>,
    /// Set once the legacy folder of links is durable.
    pub(super) links: tokio::sync::OnceCell<()>,
    /// One at a time, also where nobody waits for it any more.
    syncing: Mutex<()>,
    /// The places of the files that were opened since the last sync.
    unsynced: Mutex<BTreeSet<Place>>,
    opened: AtomicU64,
    /// Files opened up to this one have durable names.
    durable: AtomicU64,
    /// Nobody knows what a failed sync has left, and the next one would not tell.
    failed: OnceLock<UploadError>,
}

impl Folder {
    /// Numbers a file that has just been opened.
    pub(super) fn number(&self, place: Place) -> u64 {
        self.unsynced.lock().insert(place);
        self.opened.fetch_add(1, Ordering::AcqRel) + 1
    }

    pub(super) fn is_durable(&self, number: u64) -> bool {
        self.durable.load(Ordering::Acquire) >= number
    }

    /// Errors once a sync has failed.
    pub(super) fn check(&self) -> Result<(), UploadError> {
        self.failed.get().cloned().map_or(Ok(()), Err)
    }

    /// The sync of an upload's file has failed. Perhaps nobody waits for it.
    pub(super) fn on_failed(&self, error: &io::Error) -> UploadError {
        tracing::error!(%error, "the file of an upload cannot be synced");
        self.failed.get_or_init(|| UploadError::Failed(error.to_string())).clone()
    }

    /// Makes the name of this file durable, if it is not. Blocks.
    pub(super) fn sync(&self, disk: &dyn Disk, number: u64) -> Result<(), UploadError> {
        let _one = self.syncing.lock();
        self.check()?;
        if self.is_durable(number) {
            return Ok(());
        }
        // Before the sync: what is opened meanwhile may not be in it.
        let opened = self.opened.load(Ordering::Acquire);
        let mut places = std::mem::take(&mut *self.unsynced.lock());
        match places
            .iter()
            .try_for_each(|place| disk.sync_dir(&place.folder()))
            .map_err(|error| unsynced(&error))
        {
            Ok(()) => self.durable.store(opened, Ordering::Release),
            Err(UploadError::Overloaded) => {
                self.unsynced.lock().append(&mut places);
                return Err(UploadError::Overloaded);
            }
            Err(error) => drop(self.failed.set(error)),
        }
        self.check()
    }
}
