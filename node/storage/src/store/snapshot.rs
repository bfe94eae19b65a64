//! Reading the checkpointed store: one long-lived view of what the last checkpoint has left.

use std::io;
use std::ops::Bound;

use bytes::Bytes;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::term::Ballot;
use redb::{AccessGuard, ReadOnlyTable, ReadTransaction, StorageError, TableError};

use super::backend::{Backend, as_reader};
use super::base::{BODIES, CommitError, HEADS, RANGES, TAILS, guarded};
use super::base_files::BASE_FILE;
use super::error::StoreError;
use super::format::{self, Place};
use super::ranges::{self, RangePage};
use super::record_cache::RecordCache;
use super::{memtable, tails};

/// Where a walk over keys begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Side {
    /// At the lowest, upwards.
    Front,
    /// At the highest, downwards.
    Back,
}

/// A consistent view of one checkpoint. Pages that it sees are not reused while it lives.
pub(super) struct Snapshot {
    heads: ReadOnlyTable<&'static [u8], &'static [u8]>,
    bodies: ReadOnlyTable<&'static [u8], &'static [u8]>,
    tails: Option<ReadOnlyTable<&'static [u8], &'static [u8]>>,
    ranges: Option<ReadOnlyTable<&'static [u8], &'static [u8]>>,
    records: RecordCache,
    backend: Backend,
}

impl Snapshot {
    pub(super) fn new(transaction: &ReadTransaction, backend: Backend) -> Result<Self, TableError> {
        let if_there = |table| match transaction.open_table(table) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            table => table.map(Some),
        };
        Ok(Self {
            heads: transaction.open_table(HEADS)?,
            bodies: transaction.open_table(BODIES)?,
            tails: if_there(TAILS)?,
            ranges: if_there(RANGES)?,
            records: RecordCache::new(),
            backend,
        })
    }

    /// The digests of some partitions, in the ranges of keys from the bound `from` on.
    pub(super) fn ranges(&self, partitions: &PartitionSet, from: &[u8]) -> Result<RangePage, StoreError> {
        read(|| ranges::stored_page(self.ranges.as_ref(), partitions, from))
    }

    /// See [`Backend::check_seen`].
    pub(super) fn check_seen(&self, from: u64) -> Option<(u64, io::Result<bool>)> {
        self.backend.check_seen(from)
    }

    /// A key's record, its checksums verified when it was read from the file; the body only when it is asked for.
    pub(super) fn record(&self, key: &[u8], with_body: bool) -> Result<Option<(Ballot, Record)>, StoreError> {
        if let Some(cached) = self.cached(key, with_body) {
            return Ok(Some(cached));
        }
        let Some(entry) = self.find(key, with_body)? else { return Ok(None) };
        sometimes!("a record is read from the checkpointed store");
        let record = format::decode_entry(key, &entry, with_body)?;
        self.records.insert(key, entry.ballot, &record);
        Ok(Some((entry.ballot, record)))
    }

    /// The same, where that needs no file.
    pub(super) fn cached(&self, key: &[u8], with_body: bool) -> Option<(Ballot, Record)> {
        self.records.get(key, with_body)
    }

    /// A key's entry, its checksum verified; the body only when it is asked for.
    pub(super) fn find(&self, key: &[u8], with_body: bool) -> Result<Option<memtable::Entry>, StoreError> {
        let get = || -> Result<Option<(Bytes, Option<Bytes>)>, StorageError> {
            let Some(head) = self.heads.get(key)? else { return Ok(None) };
            let head = Bytes::copy_from_slice(head.value());
            let is_wanted = with_body && format::says_body(&head, Place::Beside);
            Ok(Some((head, if is_wanted { self.body(key)? } else { None })))
        };
        let Some((head, body)) = read(get)? else { return Ok(None) };
        let ballot = format::check(key, &head)?.ballot;
        Ok(Some(memtable::Entry { ballot, head, body }))
    }

    fn body(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let Some(body) = self.bodies.get(key)? else { return Ok(None) };
        let tail = match &self.tails {
            Some(tails) if tails::may_be_apart(key.len(), body.value().len()) => tails.get(key)?,
            _ => None,
        };
        Ok(Some([body.value(), tail.as_ref().map_or(&[], AccessGuard::value)].concat().into()))
    }

    /// Heads within some bounds, beginning on one side, until there are `limit` of them; and whether that, or the end,
    /// is why there are no more: else the next one is behind damage. What the disk refuses to read is an error: it may
    /// be there later.
    pub(super) fn walk(
        &self,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        side: Side,
        limit: usize,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), CommitError> {
        let mut rows = Vec::new();
        let walked = guarded(|| -> Result<(), StorageError> {
            let mut range = self.heads.range::<&[u8]>(bounds)?;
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

    /// Up to `limit` heads from `start` (inclusive) to `end` (exclusive; `None`: the end), in key order.
    pub(super) fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let collect = || -> Result<Vec<(Bytes, Bytes)>, StorageError> {
            let upper = end.map_or(Bound::Unbounded, Bound::Excluded);
            let rows = self.heads.range::<&[u8]>((Bound::Included(start), upper))?;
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
