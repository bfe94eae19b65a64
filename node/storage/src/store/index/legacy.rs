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
pub(in crate::store) type Rows = [Vec<u8>; 2];
/// Byte ranges of the index file.
pub(in crate::store) type Pages = Vec<Range<u64>>;

/// A row of either table.
pub(in crate::store) struct Row {
    pub(in crate::store) key: Bytes,
    pub(in crate::store) bytes: usize,
    /// Pages that are free once this row and all before it are removed.
    ///
    /// A seek reads only the paths from the root to the row and to its predecessor. Pages are immutable, so a tree that
    /// still had any of them would still have one of the two rows. Pages in redb's cache are missed, and stay until the
    /// index is rebuilt.
    pub(in crate::store) pages: Pages,
}

/// The tables, as of one snapshot.
pub(in crate::store) struct Legacy([Option<ReadOnlyTable<&'static [u8], &'static [u8]>>; 2]);

impl Legacy {
    pub(in crate::store) fn open(transaction: &ReadTransaction) -> Result<Self, TableError> {
        Ok(Self([optional_table(transaction, TABLES[0])?, optional_table(transaction, TABLES[1])?]))
    }

    /// The number of bodies left. `None`: the index has no such tables.
    pub(in crate::store) fn bodies(&self) -> Result<Option<u64>, StorageError> {
        self.0[0].as_ref().map(|bodies| bodies.len()).transpose()
    }

    /// Each table's first row at or after `from`.
    pub(in crate::store) fn seek(&self, from: &[u8]) -> Result<[Option<Row>; 2], StorageError> {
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

    pub(in crate::store) fn rows(&self, key: &[u8]) -> Result<Rows, StorageError> {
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
pub(in crate::store) fn remove_through(
    transaction: &WriteTransaction,
    last: &[u8],
) -> Result<(), redb::Error> {
    for table in TABLES {
        transaction.open_table(table)?.retain_in(..=last, |_, _| false)?;
    }
    Ok(())
}

/// Carries rows over from a corrupt index to its replacement.
pub(in crate::store) fn salvage(
    transaction: &WriteTransaction,
    bodies: &[(Bytes, Rows)],
) -> Result<(), redb::Error> {
    for (at, table) in TABLES.into_iter().enumerate() {
        let mut table = transaction.open_table(table)?;
        for (key, rows) in bodies.iter().filter(|(_, rows)| !rows[at].is_empty()) {
            table.insert(&key[..], &rows[at][..])?;
        }
    }
    Ok(())
}
