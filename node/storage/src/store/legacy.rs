//! The tables in which folder formats up to 6 kept bodies. Migration empties them in key order; nothing adds to them.

use std::ops::Range;

use bytes::Bytes;
use redb::{
    ReadOnlyTable, ReadTransaction, ReadableTable as _, ReadableTableMetadata as _, StorageError,
    TableDefinition, TableError, WriteTransaction,
};

use super::backend::with_pages_read;
use super::snapshot::optional_table;

/// A body is its row in the first, followed by its row in the second if it has one.
const TABLES: [TableDefinition<'_, &[u8], &[u8]>; 2] =
    [TableDefinition::new("bodies"), TableDefinition::new("tails")];

/// A key's value in each table; empty where it has none.
pub(super) type Rows = [Vec<u8>; 2];
/// Byte ranges of the index file.
pub(super) type Pages = Vec<Range<u64>>;

/// The tables, as of one snapshot.
pub(super) struct Legacy([Option<ReadOnlyTable<&'static [u8], &'static [u8]>>; 2]);

impl Legacy {
    pub(super) fn open(transaction: &ReadTransaction) -> Result<Self, TableError> {
        Ok(Self([optional_table(transaction, TABLES[0])?, optional_table(transaction, TABLES[1])?]))
    }

    /// The number of bodies left. `None`: the index has no such tables.
    pub(super) fn bodies(&self) -> Result<Option<u64>, StorageError> {
        self.0[0].as_ref().map(|bodies| bodies.len()).transpose()
    }

    /// With its pages, as for [`Self::rows`].
    pub(super) fn first_key(&self) -> Result<Option<(Bytes, Pages)>, StorageError> {
        let Some(bodies) = &self.0[0] else { return Ok(None) };
        let (first, path) = with_pages_read(|| bodies.first());
        Ok(first?.map(|(key, _)| (Bytes::copy_from_slice(key.value()), path)))
    }

    /// A key's rows, and pages that are free once those are removed.
    ///
    /// A lookup reads only the path from the root to the row. Pages are immutable, so a tree that still had any page of
    /// that path would still have the row. Pages in redb's cache are missed, and stay until the index is rebuilt.
    pub(super) fn rows(&self, key: &[u8]) -> Result<(Rows, Pages), StorageError> {
        let (mut rows, mut pages) = (Rows::default(), Pages::new());
        for (table, row) in self.0.iter().zip(&mut rows) {
            let Some(table) = table else { break };
            let (found, path) = with_pages_read(|| table.get(key));
            let Some(found) = found? else { break };
            *row = found.value().to_vec();
            pages.extend(path);
        }
        Ok((rows, pages))
    }
}

/// Removes the rows up to and including this key.
pub(super) fn remove_through(transaction: &WriteTransaction, last: &[u8]) -> Result<(), redb::Error> {
    for table in TABLES {
        transaction.open_table(table)?.retain_in(..=last, |_, _| false)?;
    }
    Ok(())
}

/// Carries rows over from a corrupt index to its replacement.
pub(super) fn salvage(transaction: &WriteTransaction, bodies: &[(Bytes, Rows)]) -> Result<(), redb::Error> {
    for (at, table) in TABLES.into_iter().enumerate() {
        let mut table = transaction.open_table(table)?;
        for (key, rows) in bodies.iter().filter(|(_, rows)| !rows[at].is_empty()) {
            table.insert(&key[..], &rows[at][..])?;
        }
    }
    Ok(())
}
