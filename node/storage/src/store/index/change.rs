//! What a checkpoint does to one key of the index.

use std::collections::BTreeSet;

use bytes::Bytes;
use redb::WriteTransaction;

use super::base::HEADS;
use super::in_order::{Row, write_in_order};
use super::memtable::Held;
use super::tally::Counted;
use super::usage::UsageDelta;
use crate::store::wal::location;
use crate::store::wal::location::Location;

pub(in crate::store) struct Change<'a> {
    pub(in crate::store) key: &'a [u8],
    /// Empty: the key is removed.
    pub(in crate::store) head: &'a [u8],
    pub(in crate::store) location: Option<Location>,
    /// What the key had.
    pub(in crate::store) old: Option<Counted>,
    /// Bytes of that head.
    pub(in crate::store) freed: u64,
}

impl<'a> Change<'a> {
    pub(in crate::store) fn new((key, held): (&'a Bytes, &'a Held)) -> Self {
        let (head, location) = held.as_ref().map_or((&[][..], None), |entry| (&entry.head, entry.location));
        Self { key, head, location, old: None, freed: 0 }
    }
}

/// Writes the heads, whose keys ascend, and the segments' live bytes. Fills in what each change replaced, and adds the
/// segments to `changed_segments`.
pub(in crate::store) fn write_heads(
    transaction: &WriteTransaction,
    changes: &mut [Change<'_>],
    changed_segments: &mut BTreeSet<u64>,
) -> Result<(), redb::Error> {
    let values: Vec<_> = changes.iter().map(|change| location::join(change.location, change.head)).collect();
    let mut rows: Vec<_> = changes
        .iter_mut()
        .zip(&values)
        .map(|(change, value)| Row { key: change.key, value, of: change })
        .collect();
    let mut usage = UsageDelta::default();
    rows.iter().filter(|row| !row.value.is_empty()).for_each(|row| usage.add(row.key, row.value));
    write_in_order(&mut transaction.open_table(HEADS)?, &mut rows, |change, old| {
        usage.subtract(change.key, old);
        let (_, head) = location::split(old);
        (change.old, change.freed) = (Counted::of(change.key, head), head.len() as u64);
    })?;
    changed_segments.extend(usage.segments());
    usage.write(transaction)
}
