//! What was accepted and promised since the last checkpoint, in memory.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::ids::{Partition, UploadId};
use holdfast_core::register::Purge;
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};

use super::released::Row;
use crate::store::error::StoreError;
use crate::store::format;
use crate::store::format::Place;
use crate::store::wal::location;
use crate::store::wal::location::{FramePosition, Location};

/// One key's accepted record in stored form. Shares the memory of the log frame that it came with, so that memory is
/// bounded by the log's bytes since the last checkpoint.
#[derive(Clone, Debug)]
pub(in crate::store) struct Entry {
    pub(in crate::store) ballot: Ballot,
    pub(in crate::store) head: Bytes,
    /// The body where it is kept beside the head.
    pub(in crate::store) body: Option<Bytes>,
    /// Where that body is in the log. A body that awaits migration has none.
    pub(in crate::store) location: Option<Location>,
}

impl Entry {
    /// From a value of the index, with its checksum verified and without the body.
    pub(in crate::store) fn of_value(key: &[u8], value: &Bytes) -> Result<Self, StoreError> {
        let (location, head) = location::split(value);
        Ok(Self {
            ballot: format::check(key, head)?.ballot,
            head: value.slice_ref(head),
            body: None,
            location,
        })
    }

    /// Sets the location of an entry that shares the memory of `frame`, unless its body is in an earlier one.
    pub(in crate::store) fn located(self, frame: &[u8], position: FramePosition) -> Self {
        let here = || self.body.as_ref().map(|body| Location::of(body, frame, position));
        Self { location: self.location.or_else(here), ..self }
    }

    pub(in crate::store) fn with_body_of(self, previous: &Self) -> Self {
        Self { body: previous.body.clone(), location: previous.location, ..self }
    }

    pub(in crate::store) fn has_body_beside(&self) -> bool {
        format::says_body(&self.head, Place::Beside)
    }

    /// The upload that this entry names and its successor does not.
    pub(in crate::store) fn released_by(&self, key: &[u8], successor: &Held) -> Option<UploadId> {
        let upload_of = |entry| format::upload_of(key, entry).ok().flatten();
        upload_of(self).filter(|upload| successor.as_ref().and_then(upload_of) != Some(*upload))
    }

    /// The bytes of its body in the log.
    pub(in crate::store) fn logged_bytes(&self) -> u64 {
        self.location.map_or(0, |location| location.bytes.into())
    }
}

/// What a key holds since: a record, or nothing any more.
pub(in crate::store) type Held = Option<Entry>;

/// The facts of some consecutive log segments.
#[derive(Debug, Default)]
pub(in crate::store) struct Generation {
    pub(in crate::store) records: BTreeMap<Bytes, Held>,
    pub(in crate::store) promises: BTreeMap<Partition, Term>,
    pub(in crate::store) purges: BTreeMap<Partition, Purge>,
    /// The changes to the table of [released uploads](super::released).
    pub(in crate::store) released: BTreeMap<UploadId, Row>,
    /// Bytes of the log that they took: what memory and a replay cost.
    pub(in crate::store) log_bytes: u64,
    /// Bytes of the bodies that they replaced, which become garbage with their checkpoint.
    pub(in crate::store) released_bytes: u64,
}

impl Generation {
    pub(in crate::store) fn is_empty(&self) -> bool {
        self.records.is_empty()
            && self.promises.is_empty()
            && self.purges.is_empty()
            && self.released.is_empty()
    }

    pub(in crate::store) fn promise(&mut self, partition: Partition, term: Term) {
        let promised = self.promises.entry(partition).or_insert(term);
        *promised = term.max(*promised);
    }

    pub(in crate::store) fn purge(&mut self, partition: Partition, purge: Purge) {
        let purged = self.purges.entry(partition).or_default();
        *purged = purged.and(purge);
    }

    /// Up to `limit` records behind this key (empty: from the first on).
    pub(in crate::store) fn records_after(&self, key: &[u8], limit: usize) -> BTreeMap<Bytes, Held> {
        let rest = self.records.range::<[u8], _>((Bound::Excluded(key), Bound::Unbounded));
        rest.take(limit).map(|(key, held)| (key.clone(), held.clone())).collect()
    }

    pub(in crate::store) fn store(&mut self, key: Bytes, held: Held) {
        self.records.insert(key, held);
    }

    /// As [`Self::store`], for a fact from the log.
    pub(in crate::store) fn replay(&mut self, key: Bytes, held: Held) {
        if let Some(Some(previous)) = self.records.get(&key) {
            self.released.extend(previous.released_by(&key, &held).map(|id| (id, Row::Add)));
        }
        self.store(key, held);
    }
}

/// The two generations: one that takes new facts, one that is being written to the checkpointed store.
#[derive(Debug, Default)]
pub(in crate::store) struct Memtable {
    pub(in crate::store) active: Generation,
    pub(in crate::store) frozen: Option<Arc<Generation>>,
    /// Generations frozen so far.
    freezes: u64,
}

impl Memtable {
    pub(in crate::store) fn new(active: Generation) -> Self {
        Self { active, ..Self::default() }
    }

    pub(in crate::store) fn generations_begun(&self) -> u64 {
        self.freezes + u64::from(self.active.log_bytes > 0)
    }

    pub(in crate::store) fn generations_checkpointed(&self) -> u64 {
        self.freezes - u64::from(self.frozen.is_some())
    }

    /// `None`: nothing has become of the key since the last checkpoint.
    pub(in crate::store) fn find(&self, key: &[u8]) -> Option<Held> {
        let frozen = || self.frozen.as_ref().and_then(|frozen| frozen.records.get(key));
        let active = self.active.records.get(key);
        sometimes!(active.is_none() && frozen().is_some(), "a record is read that waits for its checkpoint");
        active.or_else(frozen).cloned()
    }

    /// Moves the active generation aside. Only once the frozen one before it was dropped.
    pub(in crate::store) fn freeze(&mut self) -> Arc<Generation> {
        assert!(self.frozen.is_none(), "one checkpoint at a time");
        let frozen = Arc::new(std::mem::take(&mut self.active));
        self.frozen = Some(Arc::clone(&frozen));
        self.freezes += 1;
        frozen
    }
}
