//! What the store tells the owner of the large objects' files: which uploads have a record, and which have lost one.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_core::ids::UploadId;

use super::index::released::Row;
use super::index::snapshot::Snapshot;
use super::{Store, StoreError};

impl Store {
    /// Waits for the next uploads whose records were durably replaced. For one caller.
    pub async fn unnamed_uploads(&self) -> Vec<UploadId> {
        self.shared.released.take().await
    }

    /// The uploads that were released and not [settled](Self::settle_release), also before this start. Blocks.
    pub fn released_uploads(&self) -> Result<BTreeSet<UploadId>, StoreError> {
        // Memory first: a checkpoint moves its rows into the index.
        let mut ids = BTreeSet::new();
        {
            let memtable = &self.shared.published.read().memtable;
            for generation in memtable.frozen.as_deref().into_iter().chain([&memtable.active]) {
                ids.extend(
                    generation.released.iter().filter(|(_, row)| **row == Row::Add).map(|(id, _)| *id),
                );
            }
        }
        self.shared.released.on_stored(&ids);
        ids.extend(self.shared.read_base(&self.shared.base(), Snapshot::released)?);
        self.shared.released.on_stored(&ids);
        Ok(ids)
    }

    /// Forgets that an upload was released: its file is durably gone, or another record names it.
    pub fn settle_release(&self, id: UploadId) {
        if !self.shared.released.has_row(id) {
            return;
        }
        let mut published = self.shared.published.write();
        if self.shared.released.settle(id) {
            published.memtable.active.released.insert(id, Row::Remove);
        }
    }

    /// Some of the uploads that records name, after the stored key `after`, and the key to go on from. Blocks.
    pub fn named_uploads(&self, after: &[u8]) -> Result<(Vec<UploadId>, Option<Bytes>), StoreError> {
        self.shared.check()?;
        super::index::scan::uploads(&self.shared, after)
    }

    /// Whether this start has replaced a corrupt index, and so forgotten which uploads were released.
    pub fn is_salvaged(&self) -> bool {
        self.shared.is_salvaged
    }
}
