//! Deleted keys in a listing. A page may lie behind millions of them, so they travel and are compared as keys and ballots
//! in one buffer, without a record or an allocation each.

use alloc::string::String;
use alloc::vec::Vec;

use super::position::Position;
use crate::term::Ballot;

/// The keys of one replica's page that have no object, with their accepted ballots.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tombstones {
    keys: String,
    /// Where each key ends in `keys`.
    ends: Vec<(usize, Ballot)>,
}

impl Tombstones {
    /// Adds one. Keys are to ascend.
    pub fn push(&mut self, key: &str, ballot: Ballot) {
        self.keys.push_str(key);
        self.ends.push((self.keys.len(), ballot));
    }

    /// In the order in which they were added.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&str, Ballot)> + ExactSizeIterator {
        (0..self.ends.len()).map(|at| (self.key(at), self.ends[at].1))
    }

    /// The key that was added last.
    pub fn last_key(&self) -> Option<&str> {
        self.iter().next_back().map(|(key, _)| key)
    }

    fn key(&self, at: usize) -> &str {
        &self.keys[at.checked_sub(1).map_or(0, |before| self.ends[before].0)..self.ends[at].0]
    }
}

/// One source's tombstone.
pub(super) struct Vote<'a> {
    pub(super) key: &'a str,
    pub(super) ballot: &'a Ballot,
    pub(super) source: usize,
}

/// The tombstones that wait for the other replicas' pages.
#[derive(Debug, Default)]
pub(super) struct Waiting(Vec<Page>);

#[derive(Debug)]
struct Page {
    source: usize,
    tombstones: Tombstones,
    taken: usize,
}

impl Waiting {
    pub(super) fn add(&mut self, source: usize, tombstones: Tombstones) {
        self.0.push(Page { source, tombstones, taken: 0 });
    }

    /// Removes those below `frontier`, and answers the ones from `cursor` on, in key order.
    pub(super) fn take(&mut self, cursor: &Position, frontier: &Position) -> Vec<Vote<'_>> {
        self.0.retain(|page| page.taken < page.tombstones.ends.len());
        let mut votes = Vec::new();
        for Page { source, tombstones, taken } in &mut self.0 {
            while let Some((_, ballot)) = tombstones.ends.get(*taken)
                && let key = tombstones.key(*taken)
                && !frontier.is_below(key)
            {
                votes.extend(cursor.is_below(key).then_some(Vote { key, ballot, source: *source }));
                *taken += 1;
            }
        }
        // The stable sort merges the pages, which are in order already.
        votes.sort_by_key(|vote| vote.key);
        votes
    }
}
