//! The uploads whose records were replaced, and whose files may still exist. The checkpoint that drops a head adds its upload to
//! the table, so that a start finds the files to remove without opening the others.
//!
//! A row is only a hint: a file is removed only after a look at its owner's records. A lost row leaves its file to the scrub.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::ids::UploadId;
use parking_lot::Mutex;
use redb::{ReadOnlyTable, ReadableTable as _, StorageError, TableDefinition, WriteTransaction};
use tokio::sync::Notify;

pub(in crate::store) const RELEASED: TableDefinition<'_, u128, ()> = TableDefinition::new("released");

/// What a checkpoint does to an upload's row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum Row {
    Add,
    Remove,
}

pub(in crate::store) fn write(
    transaction: &WriteTransaction,
    changes: &BTreeMap<UploadId, Row>,
) -> Result<(), redb::Error> {
    if changes.is_empty() {
        return Ok(());
    }
    let mut table = transaction.open_table(RELEASED)?;
    for (id, row) in changes {
        match row {
            Row::Add => table.insert(id.0, ())?,
            Row::Remove => table.remove(id.0)?,
        };
    }
    Ok(())
}

pub(in crate::store) fn read(table: &ReadOnlyTable<u128, ()>) -> Result<Vec<UploadId>, StorageError> {
    table.iter()?.map(|row| row.map(|(id, _)| UploadId(id.value()))).collect()
}

/// The released uploads that the running node knows of.
#[derive(Debug, Default)]
pub(in crate::store) struct Released {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The uploads that have a row, or get one with the next checkpoint.
    rows: BTreeSet<UploadId>,
    /// The rows that nobody has taken yet.
    fresh: BTreeSet<UploadId>,
}

impl Released {
    pub(in crate::store) fn add(&self, ids: &[UploadId]) {
        if !ids.is_empty() {
            let mut state = self.state.lock();
            state.rows.extend(ids);
            state.fresh.extend(ids);
            self.added.notify_one();
        }
    }

    /// Notes rows from before the start.
    pub(in crate::store) fn on_stored(&self, ids: &BTreeSet<UploadId>) {
        self.state.lock().rows.extend(ids);
    }

    pub(in crate::store) fn has_row(&self, id: UploadId) -> bool {
        self.state.lock().rows.contains(&id)
    }

    /// Returns whether the upload's row is to go. It stays if the upload was released again since the caller looked.
    pub(in crate::store) fn settle(&self, id: UploadId) -> bool {
        let mut state = self.state.lock();
        !state.fresh.contains(&id) && state.rows.remove(&id)
    }

    /// Waits for newly released uploads. For one caller.
    pub(in crate::store) async fn take(&self) -> Vec<UploadId> {
        loop {
            let fresh = std::mem::take(&mut self.state.lock().fresh);
            if !fresh.is_empty() {
                return fresh.into_iter().collect();
            }
            self.added.notified().await;
        }
    }
}
