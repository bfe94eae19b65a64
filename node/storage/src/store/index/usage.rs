//! The live bytes of each segment. They change in the transaction that changes the heads, so a segment without a row is
//! referenced by no head.

use std::collections::{BTreeMap, BTreeSet};

use redb::{ReadOnlyTable, ReadableTable as _, StorageError, TableDefinition, WriteTransaction};

use crate::store::wal::fact::RECORD_FIXED_BYTES;
use crate::store::wal::location;

pub(in crate::store) const USAGE: TableDefinition<'_, u64, u64> = TableDefinition::new("usage");
/// Segments count from 1. This row has the bytes of all keys and heads, once the index has no legacy tables.
const INDEX: u64 = 0;

/// The table, as of one snapshot.
#[derive(Debug, Default)]
pub(in crate::store) struct Usage {
    pub(in crate::store) head_bytes: u64,
    pub(in crate::store) live_bytes: BTreeMap<u64, u64>,
}

impl Usage {
    pub(in crate::store) fn read(table: &ReadOnlyTable<u64, u64>) -> Result<Self, StorageError> {
        let rows = table.iter()?.map(|row| row.map(|(segment, bytes)| (segment.value(), bytes.value())));
        let mut live_bytes: BTreeMap<_, _> = rows.collect::<Result<_, _>>()?;
        Ok(Self { head_bytes: live_bytes.remove(&INDEX).unwrap_or(0), live_bytes })
    }

    pub(in crate::store) fn read_some(
        table: &ReadOnlyTable<u64, u64>,
        segments: &BTreeSet<u64>,
    ) -> Result<Self, StorageError> {
        let mut live_bytes = BTreeMap::new();
        for &row in segments.iter().chain(&[INDEX]) {
            live_bytes.extend(table.get(row)?.map(|bytes| (row, bytes.value())));
        }
        Ok(Self { head_bytes: live_bytes.remove(&INDEX).unwrap_or(0), live_bytes })
    }
}

/// Changes to the table.
#[derive(Default)]
pub(in crate::store) struct UsageDelta(BTreeMap<u64, i64>);

impl UsageDelta {
    pub(in crate::store) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.count(key, value, 1);
    }

    pub(in crate::store) fn subtract(&mut self, key: &[u8], value: &[u8]) {
        self.count(key, value, -1);
    }

    fn count(&mut self, key: &[u8], value: &[u8], sign: i64) {
        let (location, head) = location::split(value);
        let mut change = |row, bytes: usize| {
            *self.0.entry(row).or_default() += sign * i64::try_from(bytes).expect("a record is bounded");
        };
        change(INDEX, key.len() + head.len());
        if let Some(location) = location {
            change(location.segment(), RECORD_FIXED_BYTES + key.len() + head.len() + location.bytes as usize);
        }
    }

    pub(in crate::store) fn segments(&self) -> impl Iterator<Item = u64> {
        self.0.keys().copied().filter(|row| *row != INDEX)
    }

    pub(in crate::store) fn write(self, transaction: &WriteTransaction) -> Result<(), redb::Error> {
        let mut table = transaction.open_table(USAGE)?;
        for (row, change) in self.0.into_iter().filter(|(_, change)| *change != 0) {
            let before = table.get(row)?.map_or(0, |bytes| bytes.value());
            match before.checked_add_signed(change) {
                None if row != INDEX => {
                    return Err(redb::Error::Corrupted(format!("segment {row} has negative live bytes")));
                }
                None | Some(0) => table.remove(row)?,
                Some(after) => table.insert(row, after)?,
            };
        }
        Ok(())
    }
}
