//! Syncs while chunks still come in, which nobody waits for.
//!
//! A device keeps what it was given in a cache of its own until it is told to flush. Left to the seal, all of that is
//! written while the client and the processors wait, and every sync of the log waits with them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};

use super::{Upload, Uploads};
use crate::env::tasks;

/// An upload is synced when so many bytes have come since its last sync. Smaller ones cost one sync, as ever.
const UNSYNCED_BYTES_MAX: u64 = 8 << 20;

/// Of one upload.
#[derive(Default)]
pub(super) struct Syncs {
    unsynced_bytes: AtomicU64,
    one: Mutex<()>,
}

impl Syncs {
    /// To be held while the file is synced: of two syncs at a time only one is told that a write has failed. Blocks.
    pub(super) fn alone(&self) -> MutexGuard<'_, ()> {
        self.one.lock()
    }
}

impl Uploads {
    /// So many bytes were written to its file.
    pub(super) fn sync_early(&self, upload: Arc<Upload>, bytes: u64) {
        if upload.syncs.unsynced_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes < UNSYNCED_BYTES_MAX {
            return;
        }
        // One on each node: a flush is the whole device's, and the other turns are for those who wait.
        let Ok(turn) = self.early_turn.clone().try_acquire_owned() else { return };
        upload.syncs.unsynced_bytes.store(0, Ordering::Relaxed);
        let (this, names) = (self.clone(), self.names.clone());
        let sync = move || {
            let (_turn, _alone) = (turn, upload.syncs.alone());
            // Whoever comes next is told, the seal at the latest.
            upload.file.sync_data().map_err(|error| names.on_failed(&error))
        };
        tasks::spawn(async move { drop(this.perform(sync).await) });
    }
}
