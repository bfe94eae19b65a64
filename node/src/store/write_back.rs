//! Sends the blocks of a checkpoint to the disk a few at a time. One of scattered keys writes tens of thousands: were all
//! left to its sync, each read and each sync of the log would wait behind a full queue for a second or more.
//!
//! Nothing refers to a block before redb's first one does, so it may reach the disk at any time.

use std::collections::BTreeSet;
use std::io;

use parking_lot::Mutex;

use crate::env::DiskFile;

/// Blocks within one such part of the file cost the disk about one write.
const REGION_BYTES: u64 = 128 << 10;
/// Nothing is sent before so many of them were written to since the last sync. redb writes neighbours in no order, and the
/// system can join them only while it has them all: that is the better way for a checkpoint whose pages lie together.
const REGIONS_FIRST: usize = 512;
/// After that, so many at a time.
const REGIONS_NEXT: usize = 16;

/// Of one file. Locked while the disk is waited for: no sync may miss a failure that is about to be known.
#[derive(Default)]
pub(super) struct WriteBack(Mutex<Unsynced>);

#[derive(Default)]
struct Unsynced {
    /// Those with blocks that were not sent yet.
    regions: BTreeSet<u64>,
    is_scattered: bool,
    /// The system tells of it once, and redb ignores the errors of some writes: it is kept for the sync.
    failure: Option<io::Error>,
}

impl WriteBack {
    /// Something was written there.
    pub(super) fn on_written(&self, file: &dyn DiskFile, offset: u64) {
        let Unsynced { regions, is_scattered, failure } = &mut *self.0.lock();
        regions.insert(offset / REGION_BYTES);
        if regions.len() >= if *is_scattered { REGIONS_NEXT } else { REGIONS_FIRST } {
            regions.clear();
            *is_scattered = true;
            *failure = failure.take().or_else(|| file.write_back().err());
        }
    }

    /// A sync follows. Errors where something could not be written, whatever that will say.
    pub(super) fn end(&self) -> io::Result<()> {
        std::mem::take(&mut *self.0.lock()).failure.map_or(Ok(()), Err)
    }
}
