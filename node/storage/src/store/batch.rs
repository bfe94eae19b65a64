//! One group commit: operations judged in their order against what is durable and what they themselves change.
//!
//! Nothing here touches the disk except to read. Answers are held back until the frame is durable: also refusals, since
//! they may rest on a promise of the same frame.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::ids::{Partition, UploadId};
use holdfast_core::register::replica::{self, AcceptRule};
use holdfast_core::register::{DigestKey, Lost, Purge};
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_core::usage::Usage;

use super::error::StoreError;
use super::format::{self, Encoded};
use super::operation::{ReplicaAnswer, Task};
use super::room::Room;
use super::shared::{Shared, count};
use super::witnessed::{self, Judged};
use crate::store::index::memtable::Entry;
use crate::store::index::released::Row;
use crate::store::index::tally::{Counted, Tally};
use crate::store::wal::fact::Placed;
use crate::store::wal::frame::FRAME_HEADER_BYTES;
use crate::store::wal::location::{FramePosition, Location};
use crate::store::wal::{fact, frame};

/// What becomes of an operation once the frame is durable.
enum Outcome {
    Ready(Result<ReplicaAnswer, StoreError>),

    /// A learn's answer, from this very frame.
    HoldsNew {
        key: Vec<u8>,
        placed: Placed,
        with_body: bool,
    },
}

/// What becomes of a key in the frame.
enum Change {
    Stored(Placed),
    Forgotten,
}

/// What a key holds before an operation.
struct Accepted {
    ballot: Ballot,
    counted: Option<Counted>,
    upload: Option<UploadId>,
    /// Of its body in earlier frames.
    logged_bytes: u64,
}

/// Operations on their way into one frame.
pub(super) struct Batch<'a> {
    shared: &'a Shared,
    /// The segment that the frame goes to.
    segment: u64,
    frame: Vec<u8>,
    promises: BTreeMap<Partition, Term>,
    purges: BTreeMap<Partition, Purge>,
    tallies: BTreeMap<Partition, Tally>,
    digest_key: DigestKey,
    /// For the usage counters: each key whose object changes its size, with the old and the new one.
    resized: Vec<(Vec<u8>, Partition, [Usage; 2])>,
    records: BTreeMap<Vec<u8>, Change>,
    outcomes: Vec<Outcome>,
    /// Uploads whose records were replaced.
    unnamed: Vec<UploadId>,
    /// In order: where somebody watches.
    judged: Vec<Judged>,
    lost: Option<Arc<Lost>>,
    body_bytes_max: usize,
    released_bytes: u64,
}

impl<'a> Batch<'a> {
    /// `log_bytes`: the most that its operations can take.
    pub(super) fn new(shared: &'a Shared, segment: u64, log_bytes: usize) -> Self {
        let mut frame = Vec::with_capacity(frame::frame_bytes(log_bytes));
        frame.resize(FRAME_HEADER_BYTES, 0);
        let digest_key = shared.published.read().digest_key;
        Self {
            shared,
            segment,
            frame,
            promises: BTreeMap::new(),
            purges: BTreeMap::new(),
            tallies: BTreeMap::new(),
            digest_key,
            resized: Vec::new(),
            records: BTreeMap::new(),
            outcomes: Vec::new(),
            unnamed: Vec::new(),
            judged: Vec::new(),
            lost: shared.lost(),
            body_bytes_max: 0,
            released_bytes: 0,
        }
    }

    /// Judges one operation.
    pub(super) fn on_task(&mut self, task: &Task) {
        let votes = |partition: &Partition| self.lost.as_ref().is_none_or(|lost| lost.votes(*partition));
        let outcome = match task {
            Task::Prepare { partition, .. }
            | Task::Learn { partition, .. }
            | Task::Accept { partition, .. }
                if !votes(partition) =>
            {
                sometimes!("a replica does not vote because it has lost its promise");
                Err(StoreError::Lost)
            }
            Task::Fence { partition, term } => {
                self.promise(*partition, *term);
                Ok(Outcome::Ready(Ok(ReplicaAnswer::Stored)))
            }
            Task::Prepare { partition, term } => {
                let promised = replica::on_prepare(self.promised(*partition), *term);
                self.promise(*partition, promised);
                let holds =
                    self.shared.marked(self.lost.as_deref(), *partition, self.tally(*partition).digest);
                let purged = self.purged(*partition);
                Ok(Outcome::Ready(Ok(ReplicaAnswer::Promised { term: promised, holds, purged })))
            }
            Task::Learn { key, partition, term, with_body } => {
                self.on_learn(key, *partition, *term, *with_body)
            }
            Task::Accept { key, partition, ballot, value, grows_at } => {
                self.on_accept(key, *partition, *ballot, value, *grows_at)
            }
            Task::Install { key, partition, ballot, value, grows, known } => {
                self.on_install(key, *partition, *ballot, value, *grows, *known)
            }
            Task::Purge { partition, purge, tombstones } => self.on_purge(*partition, *purge, tombstones),
            Task::NotePurge { partition, purge } => {
                self.purge(*partition, *purge);
                Ok(Outcome::Ready(Ok(ReplicaAnswer::Stored)))
            }
            // One that votes again tells by its digest what it holds: nothing of that may go.
            Task::Forget { partition, config, .. } if self.promised(*partition).config > *config => {
                Ok(Outcome::Ready(Ok(ReplicaAnswer::Stored)))
            }
            Task::Forget { key, partition, ballot, .. } => self.on_forget(key, *partition, *ballot),
            Task::Relocate { key, from, body } => self.on_relocate(key, *from, body),
            Task::Refuse(error) => Err(error.clone()),
        };
        self.outcomes.push(outcome.unwrap_or_else(|error| Outcome::Ready(Err(error))));
    }

    fn on_learn(
        &mut self,
        key: &[u8],
        partition: Partition,
        term: Term,
        with_body: bool,
    ) -> Result<Outcome, StoreError> {
        let promise = match replica::on_learn(self.promised(partition), term) {
            Err(promised) => return Ok(Outcome::Ready(Ok(ReplicaAnswer::Refused(promised)))),
            Ok(promise) => promise,
        };
        // First the look: when it fails, nothing is promised for it.
        let outcome = match self.records.get(key) {
            Some(Change::Stored(placed)) => {
                Outcome::HoldsNew { key: key.to_vec(), placed: placed.clone(), with_body }
            }
            Some(Change::Forgotten) => Outcome::Ready(Ok(ReplicaAnswer::Learned(None))),
            None => match self.shared.record(key, with_body) {
                // Nothing of that can become chosen any more: whoever asks need not wait until it is back.
                Err(StoreError::Lost) if self.takes_lost(partition) => {
                    Outcome::Ready(Ok(ReplicaAnswer::Lost))
                }
                found => Outcome::Ready(Ok(ReplicaAnswer::Learned(
                    found?.map(|(ballot, record)| (ballot, Arc::new(record))),
                ))),
            },
        };
        self.promise(partition, promise);
        self.tell(|| Judged::Learned { key: key.to_vec(), term });
        Ok(outcome)
    }

    fn takes_lost(&self, partition: Partition) -> bool {
        self.lost.as_ref().is_some_and(|lost| lost.takes(partition))
    }

    fn on_accept(
        &mut self,
        key: &[u8],
        partition: Partition,
        ballot: Ballot,
        value: &Encoded,
        grows_at: Option<Ballot>,
    ) -> Result<Outcome, StoreError> {
        let accepted = match self.accepted(key) {
            // Its term is above all that can have been accepted here.
            Err(StoreError::Lost) if self.takes_lost(partition) => {
                sometimes!("a replica takes a new record in the place of one that it has lost");
                None
            }
            accepted => accepted?,
        };
        let held = accepted.as_ref().map(|accepted| accepted.ballot);
        let answer = match replica::on_accept(self.promised(partition), held, ballot) {
            AcceptRule::Refused(promised) => ReplicaAnswer::Refused(promised),
            AcceptRule::Superseded(held) => ReplicaAnswer::Superseded(held),
            AcceptRule::Held => ReplicaAnswer::Stored,
            AcceptRule::Store => {
                self.check_room(held < grows_at)?;
                self.promise(partition, ballot.term);
                self.store(key, partition, accepted, ballot, value, false);
                ReplicaAnswer::Stored
            }
        };
        Ok(Outcome::Ready(Ok(answer)))
    }

    fn on_install(
        &mut self,
        key: &[u8],
        partition: Partition,
        ballot: Ballot,
        value: &Encoded,
        grows: bool,
        known: Term,
    ) -> Result<Outcome, StoreError> {
        let accepted = self.accepted(key)?;
        let held = accepted.as_ref().map(|accepted| accepted.ballot);
        let answer = match replica::on_install(held, ballot, self.purged(partition).term, known) {
            Err(purged) => ReplicaAnswer::Refused(purged),
            Ok(is_newer) => {
                if is_newer {
                    self.check_room(grows)?;
                    self.store(key, partition, accepted, ballot, value, true);
                }
                ReplicaAnswer::Stored
            }
        };
        Ok(Outcome::Ready(Ok(answer)))
    }

    /// Changes no register, so it needs no promise, and may use the reserve.
    fn on_relocate(
        &mut self,
        key: &[u8],
        from: Option<Location>,
        body: &Bytes,
    ) -> Result<Outcome, StoreError> {
        let current = if self.records.contains_key(key) { None } else { self.shared.find(key)? };
        match current.filter(|entry| entry.has_body_beside() && entry.location == from) {
            Some(entry) => {
                let value = Encoded { head: entry.head.to_vec(), body: Some(body.clone()), upload: None };
                self.push_record(key, entry.ballot, &value);
            }
            None => sometimes!("a record changes while its body is relocated"),
        }
        Ok(Outcome::Ready(Ok(ReplicaAnswer::Stored)))
    }

    /// The last of the disk is for those who delete.
    fn check_room(&self, grows: bool) -> Result<(), StoreError> {
        if grows && *self.shared.room.borrow() == Room::Scarce {
            sometimes!("a replica keeps the last room of its disk for deletes");
            count(&self.shared.counters.disk_full, 1);
            return Err(StoreError::DiskFull);
        }
        Ok(())
    }

    fn on_forget(&mut self, key: &[u8], partition: Partition, ballot: Ballot) -> Result<Outcome, StoreError> {
        let accepted = match self.accepted(key) {
            Err(StoreError::Lost) => None,
            accepted => accepted?,
        };
        if let Some(accepted) = accepted.filter(|accepted| accepted.ballot == ballot) {
            self.recount(key, partition, accepted.counted, None);
            fact::push_forgotten(&mut self.frame, key);
            self.tell(|| Judged::Forgotten { key: key.to_vec() });
            self.records.insert(key.to_vec(), Change::Forgotten);
            self.unnamed.extend(accepted.upload);
            self.released_bytes += accepted.logged_bytes;
        }
        Ok(Outcome::Ready(Ok(ReplicaAnswer::Stored)))
    }

    fn on_purge(
        &mut self,
        partition: Partition,
        purge: Purge,
        tombstones: &[(Vec<u8>, Ballot)],
    ) -> Result<Outcome, StoreError> {
        let promised = self.promised(partition);
        if !purge.is_due(promised) {
            return Ok(Outcome::Ready(Ok(ReplicaAnswer::Refused(promised))));
        }
        self.purge(partition, purge);
        for (key, tombstone) in tombstones {
            let accepted = self.accepted(key)?;
            let held = accepted.as_ref().map(|accepted| accepted.ballot);
            if purge.takes(*tombstone, held) {
                self.recount(key, partition, accepted.and_then(|accepted| accepted.counted), None);
                fact::push_forgotten(&mut self.frame, key);
                let (ballot, config) = (*tombstone, purge.term.config);
                self.tell(|| Judged::Purged { key: key.clone(), ballot, config });
                self.records.insert(key.clone(), Change::Forgotten);
            }
        }
        Ok(Outcome::Ready(Ok(ReplicaAnswer::Stored)))
    }

    fn purged(&self, partition: Partition) -> Purge {
        self.purges.get(&partition).copied().unwrap_or_else(|| self.shared.purged(partition))
    }

    fn purge(&mut self, partition: Partition, purge: Purge) {
        let before = self.purged(partition);
        let after = before.and(purge);
        if after != before {
            self.purges.insert(partition, after);
            fact::push_purge(&mut self.frame, partition, after);
        }
    }

    fn accepted(&self, key: &[u8]) -> Result<Option<Accepted>, StoreError> {
        match self.records.get(key) {
            Some(Change::Stored(placed)) => {
                sometimes!("two proposals for one key share a sync of the log");
                let counted = Counted::of(key, placed.head(&self.frame));
                return Ok(Some(Accepted {
                    ballot: placed.ballot,
                    counted,
                    upload: placed.upload,
                    logged_bytes: 0,
                }));
            }
            Some(Change::Forgotten) => return Ok(None),
            None => {}
        }
        let Some(entry) = self.shared.find(key)? else { return Ok(None) };
        let counted = Counted::of(key, &entry.head);
        Ok(Some(Accepted {
            ballot: entry.ballot,
            counted,
            upload: format::upload_of(key, &entry)?,
            logged_bytes: entry.logged_bytes(),
        }))
    }

    fn promised(&self, partition: Partition) -> Term {
        sometimes!(
            self.promises.contains_key(&partition),
            "a promise counts within the commit that it is part of"
        );
        self.promises.get(&partition).copied().unwrap_or_else(|| self.shared.promised(partition))
    }

    fn promise(&mut self, partition: Partition, term: Term) {
        if term > self.promised(partition) {
            self.promises.insert(partition, term);
            fact::push_promise(&mut self.frame, partition, term);
            self.tell(|| Judged::Promised { partition, term });
        }
    }

    fn tell(&mut self, judged: impl FnOnce() -> Judged) {
        if self.shared.witness.is_watching() {
            self.judged.push(judged());
        }
    }

    fn tally(&self, partition: Partition) -> Tally {
        let published = || self.shared.published.read().tallies[partition.index()];
        self.tallies.get(&partition).copied().unwrap_or_else(published)
    }

    fn recount(&mut self, key: &[u8], partition: Partition, before: Option<Counted>, after: Option<Counted>) {
        let mut tally = self.tally(partition);
        tally.replace(&self.digest_key, key, before, after);
        self.tallies.insert(partition, tally);
        let usages = [before, after].map(|counted| counted.map(|it| it.usage).unwrap_or_default());
        if usages[0] != usages[1] {
            self.resized.push((key.to_vec(), partition, usages));
        }
    }

    fn store(
        &mut self,
        key: &[u8],
        partition: Partition,
        accepted: Option<Accepted>,
        ballot: Ballot,
        value: &Encoded,
        installed: bool,
    ) {
        assert!(accepted.as_ref().is_none_or(|held| held.ballot < ballot), "a key's ballot only rises");
        debug_assert!(
            installed || self.promised(partition) == ballot.term,
            "a replica accepts in the term that it has promised"
        );
        let before = accepted.as_ref().and_then(|accepted| accepted.counted);
        self.recount(key, partition, before, Counted::of(key, &value.head));
        let logged_bytes = accepted.as_ref().map_or(0, |accepted| accepted.logged_bytes);
        let placed = if logged_bytes > 0
            && let Some(previous) = self.with_same_body(key, value)
        {
            let placed = fact::push_head(&mut self.frame, key, ballot, &value.head, previous);
            self.records.insert(key.to_vec(), Change::Stored(placed.clone()));
            placed
        } else {
            self.released_bytes += logged_bytes;
            self.push_record(key, ballot, value)
        };
        self.tell(|| Judged::Stored { key: key.to_vec(), placed, installed });
        let unnamed = accepted.and_then(|accepted| accepted.upload).filter(|old| Some(*old) != value.upload);
        self.unnamed.extend(unnamed);
    }

    /// The key's record, if the log need not repeat its body: acknowledging an event would otherwise double a put's writes.
    /// The event also shows that no older release will read this log.
    fn with_same_body(&self, key: &[u8], value: &Encoded) -> Option<Entry> {
        let previous = self.shared.published.read().memtable.active.records.get(key)?.clone()?;
        (!self.records.contains_key(key)
            && previous.location.is_some_and(|at| at.frame.segment == self.segment)
            && format::says_events(&previous.head)
            && previous.body == value.body)
            .then_some(previous)
    }

    fn push_record(&mut self, key: &[u8], ballot: Ballot, value: &Encoded) -> Placed {
        let placed = fact::push_record(&mut self.frame, key, ballot, value);
        self.records.insert(key.to_vec(), Change::Stored(placed.clone()));
        self.body_bytes_max = self.body_bytes_max.max(value.body.as_ref().map_or(0, Bytes::len));
        placed
    }

    /// The largest body in the frame.
    pub(super) fn body_bytes_max(&self) -> usize {
        self.body_bytes_max
    }

    /// Whether there is anything to be made durable.
    pub(super) fn has_facts(&self) -> bool {
        self.frame.len() > FRAME_HEADER_BYTES
    }

    /// The frame, with room for its header.
    pub(super) fn frame(&mut self) -> &mut Vec<u8> {
        &mut self.frame
    }

    /// The frame is durable (or there was none to write): publishes it and answers, in the order of the operations.
    pub(super) fn publish(self, position: FramePosition) -> Vec<Result<ReplicaAnswer, StoreError>> {
        let Self {
            shared,
            mut frame,
            promises,
            purges,
            tallies,
            resized,
            records,
            outcomes,
            unnamed,
            judged,
            released_bytes,
            ..
        } = self;
        let changes_nothing = promises.is_empty() && purges.is_empty() && records.is_empty();
        assert_eq!(
            changes_nothing,
            frame.len() == FRAME_HEADER_BYTES,
            "every published change is in the log"
        );
        if frame.capacity() / 2 > frame.len() {
            frame.shrink_to_fit();
        }
        let frame = Bytes::from(frame);
        witnessed::committed(shared, &frame, &judged);
        if frame.len() > FRAME_HEADER_BYTES {
            let mut published = shared.published.write();
            let published = &mut *published;
            for (partition, term) in promises {
                assert!(term > published.promised[partition.index()], "a promise only rises");
                published.promised[partition.index()] = term;
                published.memtable.active.promise(partition, term);
            }
            for (partition, purge) in purges {
                published.purged[partition.index()] = purge;
                published.memtable.active.purge(partition, purge);
            }
            for (partition, tally) in tallies {
                published.tallies[partition.index()] = tally;
            }
            let mut counters = shared.usage.counters.lock();
            for (key, partition, [old, new]) in resized {
                counters.on_change(&key, partition, old, new);
            }
            drop(counters);
            // Keys keep their own allocations: searching keys that lie between bodies would miss the CPU's cache.
            for (key, change) in records {
                let held = match change {
                    Change::Stored(placed) => Some(placed.entry(&frame).1.located(&frame, position)),
                    Change::Forgotten => None,
                };
                match held.as_ref().map(|entry| format::says_deleted(&entry.head)) {
                    Some(true) => shared.live_runs.lock().on_tombstone(&key),
                    Some(false) => shared.deleted_runs.lock().on_object(&key),
                    None => {}
                }
                shared.expected.on_written(&key);
                published.memtable.active.store(key.into(), held);
            }
            published.memtable.active.released.extend(unnamed.iter().map(|id| (*id, Row::Add)));
            shared.released.add(&unnamed);
            published.memtable.active.log_bytes += frame.len() as u64;
            published.memtable.active.released_bytes += released_bytes;
        }
        outcomes.into_iter().map(|outcome| answer(shared, &frame, outcome)).collect()
    }
}

fn answer(shared: &Shared, frame: &Bytes, outcome: Outcome) -> Result<ReplicaAnswer, StoreError> {
    let (key, entry, with_body) = match outcome {
        Outcome::Ready(answer) => return answer,

        Outcome::HoldsNew { key, placed, with_body } => (key, placed.entry(frame).1, with_body),
    };
    let record = shared.decode_logged(&key, &entry, with_body)?;
    Ok(ReplicaAnswer::Learned(Some((entry.ballot, Arc::new(record)))))
}
