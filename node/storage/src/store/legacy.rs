//! The tables in which folder formats up to 6 kept bodies. Migration empties them in key order; nothing adds to them.

use std::ops::Range;

use bytes::Bytes;
use redb::{
    ReadOnlyTable, ReadTransaction, ReadableTableMetadata as _, StorageError, TableDefinition, TableError,
    WriteTransaction,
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

/// A row of either table.
pub(super) struct Row {
    pub(super) key: Bytes,
    pub(super) bytes: usize,
    /// Pages that are free once this row and all before it are removed.
    ///
    /// A seek reads only the paths from the root to the row and to its predecessor. Pages are immutable, so a tree that
    /// still had any of them would still have one of the two rows. Pages in redb's cache are missed, and stay until the
    /// index is rebuilt.
    pub(super) pages: Pages,
}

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

    /// Each table's first row at or after `from`.
    pub(super) fn seek(&self, from: &[u8]) -> Result<[Option<Row>; 2], StorageError> {
        let mut rows = [None, None];
        for (table, row) in self.0.iter().zip(&mut rows) {
            let Some(table) = table else { break };
            let (found, pages) = with_pages_read(|| table.range(from..)?.next().transpose());
            *row = found?.map(|(key, value)| Row {
                key: Bytes::copy_from_slice(key.value()),
                bytes: value.value().len(),
                pages,
            });
        }
        Ok(rows)
    }

    pub(super) fn rows(&self, key: &[u8]) -> Result<Rows, StorageError> {
        let mut rows = Rows::default();
        for (table, row) in self.0.iter().zip(&mut rows) {
            let Some(table) = table else { break };
            let Some(found) = table.get(key)? else { break };
            *row = found.value().to_vec();
        }
        Ok(rows)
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
