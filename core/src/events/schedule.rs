//! The registers of one replica that need work, and when: a bounded window on a backlog whose truth is on disk.
//!
//! A key that does not fit is *spilled*. Only the lowest such key is remembered, and a scan from there finds them all again.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::sometimes;
use crate::term::Ballot;

/// The due time of new keys that pass a long line. They get every second turn, so that neither they nor the line starve.
const PASSING_MS: u64 = 1;

/// Where a scan begins, inclusive. `None`: at the first key.
pub type Position<K> = Option<K>;

/// Times are milliseconds of a monotonic clock.
#[derive(Debug)]
pub struct Schedule<K> {
    capacity: usize,
    entries: BTreeMap<K, Entry>,
    /// Exactly the entries that are not `busy`.
    by_due: BTreeSet<(u64, K)>,
    busy: BTreeSet<K>,
    /// The lowest key and the earliest due time of those that were spilled since the last scan began.
    spilled: Option<(Position<K>, u64)>,
    /// Where the scan in progress continues.
    cursor: Option<Position<K>>,
    /// The last turn went to a passing key.
    has_passed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    ballot: Ballot,
    due_ms: u64,
    tries: u32,
}

/// One key's turn. No other task has the key until [`Schedule::on_done`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Task<K> {
    /// Which.
    pub key: K,
    /// The newest record of it that the schedule has heard of.
    pub ballot: Ballot,
    /// Earlier turns at that ballot.
    pub tries: u32,
}

impl<K: Ord + Clone> Schedule<K> {
    /// Holds `capacity` keys, or the busy ones if they are more. A scan's page should have at most a quarter of that.
    pub fn new(capacity: usize) -> Self {
        let (entries, by_due, busy) = Default::default();
        Self { capacity, entries, by_due, busy, spilled: None, cursor: None, has_passed: false }
    }

    /// A record that needs work was stored. It passes a long line, or is left to the scan if many others are passing.
    pub fn on_stored(&mut self, key: K, ballot: Ballot, due_ms: u64, now_ms: u64) {
        let passing_max = self.capacity / 16;
        if due_ms <= now_ms
            && passing_max > 0
            && self.has_due(passing_max, now_ms)
            && !self.has_due(passing_max, PASSING_MS)
        {
            return self.on_found(key, ballot, PASSING_MS);
        }
        if self.has_due(self.capacity / 4, now_ms) && !self.entries.contains_key(&key) {
            return self.spill(Some(key), due_ms);
        }
        self.on_found(key, ballot, due_ms);
    }

    /// A scan has found such a record.
    pub fn on_found(&mut self, key: K, ballot: Ballot, due_ms: u64) {
        if self.entries.get(&key).is_some_and(|known| known.ballot >= ballot) {
            return;
        }
        self.on_cleared(&key, ballot);
        self.insert(key, Entry { ballot, due_ms, tries: 0 });
        if self.entries.len() > self.capacity
            && let Some((due_ms, latest)) = self.by_due.pop_last()
        {
            self.entries.remove(&latest);
            self.spill(Some(latest), due_ms);
        }
    }

    /// A record that needs no work was stored. News may come out of order.
    pub fn on_cleared(&mut self, key: &K, ballot: Ballot) {
        if let Some(known) = self.entries.get(key).filter(|known| known.ballot <= ballot) {
            self.by_due.remove(&(known.due_ms, key.clone()));
            self.entries.remove(key);
        }
    }

    /// Puts a key first in line, whether or not the replica has its record.
    pub fn hurry(&mut self, key: K) {
        let ballot = self.entries.get(&key).map_or(Ballot::ZERO, |known| known.ballot);
        self.on_cleared(&key, ballot);
        self.on_found(key, ballot, 0);
    }

    /// The key that has been due for longest. Errors with the time at which the next one is, if there is one.
    pub fn take(&mut self, now_ms: u64) -> Result<Task<K>, Option<u64>> {
        let due = || self.by_due.iter().take_while(|(due_ms, _)| *due_ms <= now_ms);
        let next =
            due().find(|(due_ms, _)| !self.has_passed || *due_ms != PASSING_MS).or_else(|| due().next());
        let next = next.cloned().ok_or(self.by_due.first().map(|(due_ms, _)| *due_ms))?;
        self.by_due.remove(&next);
        self.has_passed = next.0 == PASSING_MS;
        let (_, key) = next;
        let Entry { ballot, tries, .. } = self.entries[&key];
        self.busy.insert(key.clone());
        Ok(Task { key, ballot, tries })
    }

    /// A turn has ended. `again_ms`: when the next is due, or `None` if the key needs none. A newer record decides instead.
    pub fn on_done(&mut self, task: Task<K>, again_ms: Option<u64>) {
        self.busy.remove(&task.key);
        match (self.entries.remove(&task.key), again_ms) {
            (Some(entry), _) if entry.ballot != task.ballot => self.insert(task.key, entry),
            (Some(entry), Some(due_ms)) => {
                self.insert(task.key, Entry { due_ms, tries: task.tries.saturating_add(1), ..entry });
            }
            _ => {}
        }
    }

    /// Any key may be missing.
    pub fn rescan(&mut self) {
        self.spilled = Some((None, 0));
    }

    /// Where to read a page now, if one is needed and has room.
    pub fn next_page(&mut self, now_ms: u64) -> Option<Position<K>> {
        if self.cursor.is_none() {
            self.cursor = self.spilled.take_if(|(_, due_ms)| *due_ms <= now_ms).map(|(from, _)| from);
        }
        self.cursor.clone().filter(|_| !self.has_due(self.capacity / 2, now_ms))
    }

    /// That page was read. `next`: where the following one begins, unless it was the last.
    pub fn on_page(&mut self, next: Option<K>) {
        self.cursor = next.map(Some);
    }

    /// From where on keys may be missing. `None`: none is.
    pub fn unknown_from(&self) -> Option<Position<K>> {
        self.cursor.iter().chain(self.spilled.iter().map(|(from, _)| from)).min().cloned()
    }

    /// The keys that it holds, in order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.entries.keys()
    }

    /// Whether no work is left.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.busy.is_empty() && self.unknown_from().is_none()
    }

    fn has_due(&self, more_than: usize, now_ms: u64) -> bool {
        self.by_due.len() > more_than
            && self.by_due.iter().nth(more_than).is_some_and(|(due_ms, _)| *due_ms <= now_ms)
    }

    fn insert(&mut self, key: K, entry: Entry) {
        if !self.busy.contains(&key) {
            self.by_due.insert((entry.due_ms, key.clone()));
        }
        self.entries.insert(key, entry);
    }

    fn spill(&mut self, key: Position<K>, due_ms: u64) {
        sometimes!("an event does not fit in memory, and is left to a scan");
        self.spilled = Some(match self.spilled.take() {
            Some((from, earliest_ms)) => (from.min(key), earliest_ms.min(due_ms)),
            None => (key, due_ms),
        });
    }
}
