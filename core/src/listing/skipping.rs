//! Lets a listing with a delimiter pass large folders without a round trip for each.
//!
//! A replica that reaches the end of its page inside a folder keeps only the folder's first objects, and adds a further page that
//! begins after the folder. The asker keeps those pages, and gives one to the merge when the merge asks for a position that it
//! covers. So a skipped range is never taken for empty: if the merge needs it, the replica is asked again.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::position::Position;
use super::{Entry, Query, Tombstones};
use crate::sometimes;

/// Objects that a replica sends of a folder. The first nearly always proves the folder, unless the replica has missed its delete.
pub const FOLDER_OBJECTS: usize = 2;

/// Consecutive keys of one replica.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Run {
    /// The inclusive start, which is not always UTF-8.
    pub from: Vec<u8>,
    /// In key order.
    pub entries: Vec<Entry>,
    /// The keys without an object, if they are not among the entries.
    pub tombstones: Tombstones,
    /// Whether nothing follows the last key.
    pub complete: bool,
}

impl Run {
    /// Its last key.
    pub fn last_key(&self) -> Option<&str> {
        self.entries.last().map(|entry| entry.key.as_str()).max(self.tombstones.last_key())
    }

    /// If the run ends inside a folder of which it has enough objects, drops what follows those. Returns where the folder ends.
    pub fn cut_last_folder(&mut self, query: &Query) -> Option<Vec<u8>> {
        let folder = query.common_prefix(self.last_key().filter(|_| !self.complete)?)?;
        let Position::At(end) = Position::after_prefix(folder) else { return None };
        let first = self.entries.partition_point(|entry| entry.key.as_str() < folder);
        let mut objects =
            (first..self.entries.len()).filter(|at| self.entries[*at].record.object().is_some());
        let last = objects.nth(FOLDER_OBJECTS - 1)?;
        self.entries.truncate(last + 1);
        self.tombstones = only(&self.tombstones, |key| key < self.entries[last].key.as_str());
        Some(end)
    }
}

/// The further runs of one replica's latest answer.
#[derive(Debug, Default)]
pub struct LaterRuns(VecDeque<Run>);

impl LaterRuns {
    /// The runs are in key order.
    pub fn new(runs: Vec<Run>) -> Self {
        Self(runs.into())
    }

    /// The replica's page from this position on, if a run covers it. Positions must not fall.
    pub fn take(&mut self, from: &[u8]) -> Option<Run> {
        let is_wanted = |key: &str| key.as_bytes() >= from;
        while self.0.front()?.from.as_slice() <= from {
            let mut run = self.0.pop_front()?;
            if run.complete || run.last_key().is_some_and(is_wanted) {
                sometimes!("a listing passes a folder without asking again");
                run.entries.retain(|entry| is_wanted(entry.key.as_str()));
                run.tombstones = only(&run.tombstones, is_wanted);
                return Some(run);
            }
        }
        sometimes!("a listing needs keys that a replica has skipped");
        None
    }
}

fn only(tombstones: &Tombstones, is_kept: impl Fn(&str) -> bool) -> Tombstones {
    let mut kept = Tombstones::default();
    for (key, ballot) in tombstones.iter().filter(|(key, _)| is_kept(key)) {
        kept.push(key, ballot);
    }
    kept
}
