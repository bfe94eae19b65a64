//! What a checkpoint does to one key: to its head, its body and its body's end, each in a table of its own.

use bytes::Bytes;
use redb::{TableDefinition, WriteTransaction};

use super::in_order::{Row, write_in_order};
use super::memtable::Held;
use super::tails;
use super::tally::Counted;

/// What is empty is removed.
pub(super) struct Change<'a> {
    pub(super) key: &'a [u8],
    pub(super) head: &'a [u8],
    pub(super) body: &'a [u8],
    pub(super) tail: &'a [u8],
    /// What the key had.
    pub(super) old: Option<Counted>,
    /// Bytes of that.
    pub(super) freed: u64,
    /// Whether the next table may have some of it.
    goes_on: bool,
}

impl<'a> Change<'a> {
    pub(super) fn new((key, held): (&'a Bytes, &'a Held)) -> Self {
        let head = held.as_ref().map_or(&[][..], |entry| &entry.head);
        let body = held.as_ref().and_then(|entry| entry.body.as_deref()).unwrap_or_default();
        let (body, tail) = body.split_at(body.len() - tails::bytes_apart(key.len(), body.len()));
        Self { key, head, body, tail, old: None, freed: 0, goes_on: true }
    }
}

/// Writes what one table has of each change, whose keys ascend. `on_old` is given what that replaces, and answers whether more of
/// it may be in the next table.
pub(super) fn write_column<'a>(
    transaction: &WriteTransaction,
    table: TableDefinition<'_, &'static [u8], &'static [u8]>,
    changes: &mut [Change<'a>],
    column: impl Fn(&Change<'a>) -> &'a [u8],
    on_old: impl Fn(&mut Change<'a>, &[u8]) -> bool,
) -> Result<(), redb::Error> {
    let rows = changes.iter_mut().filter_map(|change| {
        let (value, may_be_there) = (column(change), std::mem::take(&mut change.goes_on));
        (may_be_there || !value.is_empty()).then_some(Row { key: change.key, value, of: change })
    });
    write_in_order(&mut transaction.open_table(table)?, &mut rows.collect::<Vec<_>>(), |change, old| {
        change.freed += old.len() as u64;
        change.goes_on = on_old(change, old);
    })
}
