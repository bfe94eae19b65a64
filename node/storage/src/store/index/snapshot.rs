//! Reading the checkpointed store: one long-lived view of what the last checkpoint has left.

use std::collections::BTreeSet;
use std::io;
use std::ops::Bound;

use bytes::Bytes;
use holdfast_core::ids::UploadId;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::term::Ballot;
use redb::{ReadOnlyTable, ReadTransaction, ReadableTable as _, StorageError, TableDefinition, TableError};

use super::backend::{Backend, as_reader};
use super::base::{CommitError, HEADS, META, META_WAL_FIRST, RANGES, guarded};
use super::base_files::BASE_FILE;
use super::legacy::{self, Legacy};
use super::memtable::Entry;
use super::ranges::{self, RangePage};
use super::record_cache::RecordCache;
use super::released::{self, RELEASED};
use super::usage::{USAGE, Usage};
use crate::store::error::StoreError;
use crate::store::wal::bodies::{Bodies, Source};
use crate::store::{Holds, format};

/// Where a walk over keys begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum Side {
    /// At the lowest, upwards.
    Front,
    /// At the highest, downwards.
    Back,
}

/// A consistent view of one checkpoint. Pages that it sees are not reused while it lives.
pub(in crate::store) struct Snapshot {
    heads: ReadOnlyTable<&'static [u8], &'static [u8]>,
    meta: ReadOnlyTable<&'static str, &'static [u8]>,
    usage: Option<ReadOnlyTable<u64, u64>>,
    released: Option<ReadOnlyTable<u128, ()>>,
    legacy: Legacy,
    ranges: Option<ReadOnlyTable<&'static [u8], &'static [u8]>>,
    records: RecordCache,
    backend: Backend,
}

impl Snapshot {
    pub(in crate::store) fn new(transaction: &ReadTransaction, backend: Backend) -> Result<Self, TableError> {
        Ok(Self {
            heads: transaction.open_table(HEADS)?,
            meta: transaction.open_table(META)?,
            usage: optional_table(transaction, USAGE)?,
            released: optional_table(transaction, RELEASED)?,
            legacy: Legacy::open(transaction)?,
            ranges: optional_table(transaction, RANGES)?,
            records: RecordCache::new(),
            backend,
        })
    }

    /// The digests of some partitions, in the ranges of keys from the bound `from` on.
    pub(in crate::store) fn ranges(
        &self,
        partitions: &PartitionSet,
        from: &[u8],
    ) -> Result<RangePage, StoreError> {
        read(|| ranges::stored_page(self.ranges.as_ref(), partitions, from))
    }

    /// See [`Backend::check_seen`].
    pub(in crate::store) fn check_seen(&self, from: u64) -> Option<(u64, io::Result<bool>)> {
        self.backend.check_seen(from)
    }

    /// A key's record, verified; with its body if `body` says how to read that. The outer error is the index's, the
    /// inner one the body's.
    pub(in crate::store) fn record(
        &self,
        key: &[u8],
        body: Option<(&Bodies, Source)>,
    ) -> Result<Holds, StoreError> {
        if let Some(cached) = self.cached(key, body.is_some()) {
            return Ok(Ok(Some(cached)));
        }
        let Some(entry) = self.find(key)? else { return Ok(Ok(None)) };
        sometimes!("a record is read from the checkpointed store");
        let record = match (body, entry.location) {
            (Some((bodies, source)), Some(location)) => bodies.read(key, &entry, location, source),
            (Some(_), None) => Ok(self.decode(key, &entry)?),
            (None, _) => Ok(format::decode_entry(key, &entry, false)?),
        };
        Ok(record.map(|record| {
            self.records.insert(key, entry.ballot, &record);
            Some((entry.ballot, record))
        }))
    }

    /// All that the index has of a record, verified: everything but a body in the log.
    pub(in crate::store) fn decode(&self, key: &[u8], entry: &Entry) -> Result<Record, StoreError> {
        if entry.location.is_some() || !entry.has_body_beside() {
            return format::decode_entry(key, entry, entry.location.is_none());
        }
        let body = Some(self.legacy_rows(key)?.concat().into());
        format::decode_entry(key, &Entry { body, ..entry.clone() }, true)
    }

    /// The same, where that needs no file.
    pub(in crate::store) fn cached(&self, key: &[u8], with_body: bool) -> Option<(Ballot, Record)> {
        self.records.get(key, with_body)
    }

    /// A key's entry without the body.
    pub(in crate::store) fn find(&self, key: &[u8]) -> Result<Option<Entry>, StoreError> {
        let value = read(|| Ok(self.heads.get(key)?.map(|value| Bytes::copy_from_slice(value.value()))))?;
        value.map(|value| Entry::of_value(key, &value)).transpose()
    }

    /// Up to `limit` entries after a key (empty: from the first), without their bodies.
    pub(in crate::store) fn entries_after(
        &self,
        after: &[u8],
        limit: usize,
    ) -> Result<Vec<(Bytes, Entry)>, StoreError> {
        let rows = self.range(&[after, b"\0"].concat(), None, limit)?;
        rows.into_iter().map(|(key, value)| Entry::of_value(&key, &value).map(|entry| (key, entry))).collect()
    }

    /// The first segment that is not checkpointed.
    pub(in crate::store) fn wal_first(&self) -> Result<u64, StoreError> {
        let number =
            read(|| Ok(self.meta.get(META_WAL_FIRST)?.and_then(|number| number.value().try_into().ok())))?;
        number
            .map(u64::from_le_bytes)
            .ok_or_else(|| StoreError::Integrity("the log segment number is missing".to_owned()))
    }

    pub(in crate::store) fn usage(&self) -> Result<Usage, StoreError> {
        read(|| self.usage.as_ref().map_or_else(|| Ok(Usage::default()), Usage::read))
    }

    /// As [`Self::usage`], with the live bytes of only these segments.
    pub(in crate::store) fn usage_of(&self, segments: &BTreeSet<u64>) -> Result<Usage, StoreError> {
        read(|| {
            self.usage
                .as_ref()
                .map_or_else(|| Ok(Usage::default()), |table| Usage::read_some(table, segments))
        })
    }

    pub(in crate::store) fn released(&self) -> Result<Vec<UploadId>, StoreError> {
        read(|| self.released.as_ref().map_or_else(|| Ok(Vec::new()), released::read))
    }

    /// Also if that cannot be read.
    pub(in crate::store) fn may_reference(&self, segment: u64) -> bool {
        self.usage.as_ref().is_some_and(|usage| read(|| Ok(usage.get(segment)?.is_some())).unwrap_or(true))
    }

    pub(in crate::store) fn legacy_bodies(&self) -> Result<Option<u64>, StoreError> {
        read(|| self.legacy.bodies())
    }

    pub(in crate::store) fn seek_legacy(&self, from: &[u8]) -> Result<[Option<legacy::Row>; 2], StoreError> {
        read(|| self.legacy.seek(from))
    }

    pub(in crate::store) fn legacy_rows(&self, key: &[u8]) -> Result<legacy::Rows, StoreError> {
        read(|| self.legacy.rows(key))
    }

    /// Rows within some bounds, beginning on one side, until there are `limit` of them; and whether that, or the end,
    /// is why there are no more: else the next one is behind damage. What the disk refuses to read is an error: it may
    /// be there later.
    pub(in crate::store) fn walk(
        &self,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        side: Side,
        limit: usize,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), CommitError> {
        let mut rows = Vec::new();
        let walked = guarded(|| -> Result<(), StorageError> {
            let mut range = self.heads.range(bounds)?;
            while rows.len() < limit {
                let row = match side {
                    Side::Front => range.next(),
                    Side::Back => range.next_back(),
                };
                let Some(row) = row else { break };
                let (key, head) = row?;
                rows.push((Bytes::copy_from_slice(key.value()), Bytes::copy_from_slice(head.value())));
            }
            Ok(())
        });
        match walked {
            Ok(Err(error @ (StorageError::Io(_) | StorageError::PreviousIo))) => {
                Err(CommitError::Failed(format!("reading {BASE_FILE} failed: {error}")))
            }
            walked => Ok((rows, matches!(walked, Ok(Ok(()))))),
        }
    }

    /// Up to `limit` rows from `start` (inclusive) to `end` (exclusive; `None`: the end), in key order.
    pub(in crate::store) fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let collect = || -> Result<Vec<(Bytes, Bytes)>, StorageError> {
            let upper = end.map_or(Bound::Unbounded, Bound::Excluded);
            let rows = self.heads.range((Bound::Included(start), upper))?;
            // In one piece of memory: listings and comparisons walk over millions of rows.
            let (mut all, mut lengths) = (Vec::new(), Vec::new());
            for row in rows.take(limit) {
                let (key, head) = row?;
                all.extend_from_slice(key.value());
                all.extend_from_slice(head.value());
                lengths.push((key.value().len(), head.value().len()));
            }
            let mut all = Bytes::from(all);
            Ok(lengths.into_iter().map(|(key, head)| (all.split_to(key), all.split_to(head))).collect())
        };
        read(collect)
    }
}

/// A table that some folder formats lack.
pub(in crate::store) fn optional_table<K: redb::Key, V: redb::Value>(
    transaction: &ReadTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<Option<ReadOnlyTable<K, V>>, TableError> {
    match transaction.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        table => table.map(Some),
    }
}

/// Runs a read. redb trusts its file and may panic where that was altered: an error here, never a dead node.
fn read<T>(work: impl FnOnce() -> Result<T, StorageError>) -> Result<T, StoreError> {
    match as_reader(|| guarded(work)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(StorageError::Corrupted(what))) | Err(what) => Err(StoreError::Integrity(what)),
        // Something has panicked there before.
        Ok(Err(error @ StorageError::LockPoisoned(_))) => Err(StoreError::Integrity(error.to_string())),
        Ok(Err(error)) => Err(StoreError::Failed(format!("reading {BASE_FILE} failed: {error}"))),
    }
}
