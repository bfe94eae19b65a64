//! Finds the tombstones that are old enough to be purged.

use bytes::Bytes;
use holdfast_core::ids::{OpId, Partition};
use holdfast_core::partition_set::PartitionSet;

use super::scan::{ROWS_MAX, Row, Tombstone, TombstonePage, merged};
use crate::name_of;
use crate::store::error::StoreError;
use crate::store::format;
use crate::store::shared::{Shared, count};

/// What a seek counts as, among the rows of a page.
const SEEK_ROWS: usize = 16;

/// The tombstones of these partitions after the stored key `after`, whose newest operation is at most `until`.
pub(in crate::store) fn page(
    shared: &Shared,
    partitions: &PartitionSet,
    after: &[u8],
    until: OpId,
) -> Result<TombstonePage, StoreError> {
    let mut next = if after.is_empty() { Vec::new() } else { past(after) };
    let mut entries = Vec::new();
    let mut work = 0;
    loop {
        let (start, end) = shared.live_runs.lock().begin(&next);
        let rows = merged(shared, &start, end.as_deref(), ROWS_MAX.get());
        let is_full = rows.as_ref().is_ok_and(|rows| rows.len() >= ROWS_MAX.get());
        let found = rows.as_ref().map(|rows| live_ranges(start, rows, end.clone().filter(|_| !is_full)));
        shared.live_runs.lock().end(found.unwrap_or_default());
        let rows = rows?;
        count(&shared.counters.tombstone_scan_rows, rows.len() as u64);
        work += SEEK_ROWS + rows.len();
        let last = rows.last().map(|(key, _)| key.clone());
        entries.extend(rows.into_iter().filter_map(|(key, row)| purgeable(&key, &row, partitions, until)));
        match end {
            _ if is_full => return Ok(TombstonePage { entries, reached: last }),
            None => return Ok(TombstonePage { entries, reached: None }),
            Some(_) if work >= ROWS_MAX.get() && last.is_some() => {
                return Ok(TombstonePage { entries, reached: last });
            }
            Some(end) => next = end,
        }
    }
}

/// The ranges between the tombstones among `rows`, with their numbers of rows. The last one reaches `end`, or else the last row.
fn live_ranges(
    mut start: Vec<u8>,
    rows: &[(Bytes, Row)],
    end: Option<Vec<u8>>,
) -> Vec<(std::ops::Range<Vec<u8>>, usize)> {
    let mut ranges = Vec::new();
    let mut live = 0;
    for (key, row) in rows {
        // A corrupt head may be repaired into a tombstone without a write.
        if format::says_deleted(row.head()) || format::check(key, row.head()).is_err() {
            ranges.push((std::mem::replace(&mut start, past(key))..key.to_vec(), live));
            live = 0;
        } else {
            live += 1;
        }
    }
    ranges.extend(end.or_else(|| Some(past(&rows.last()?.0))).map(|end| (start..end, live)));
    ranges.retain(|(range, _)| range.start < range.end);
    ranges
}

fn purgeable(key: &Bytes, row: &Row, partitions: &PartitionSet, until: OpId) -> Option<Tombstone> {
    if !format::says_deleted(row.head()) || !partitions.contains(Partition::of_name(key)) {
        return None;
    }
    // Damage is for those who want the record.
    let (ballot, record) = format::decode_head(key, row.head()).ok()?;
    let newest = record.history.newest();
    let is_bare = record.object().is_none() && record.versions.is_none() && record.outbox.is_empty();
    (is_bare && newest <= until).then_some(Tombstone { name: name_of(key)?, ballot, newest })
}

fn past(key: &[u8]) -> Vec<u8> {
    [key, b"\0"].concat()
}
