//! The ranges of keys that are known to hold no tombstone, so that the search for old tombstones skips them. They are kept only
//! in memory: the first search after a start reads everything.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use holdfast_core::limit::Limit;

/// A few MiB. A full 16 TB disk then has runs of 500 keys on average.
const RUNS_MAX: Limit = Limit::new("runs without tombstones", 16_384, 2);
/// A shorter run is not worth its memory, unless it extends another.
pub(in crate::store) const RUN_ROWS_MIN: Limit = Limit::new("rows of a run without tombstones", 64, 1);

#[derive(Default)]
pub(in crate::store) struct LiveRuns {
    /// The exclusive end of each run, by its inclusive start. Runs neither overlap nor touch.
    runs: BTreeMap<Vec<u8>, Vec<u8>>,
    /// How many scans are under way.
    scans: usize,
    /// The tombstones that were written during those.
    written: Vec<Vec<u8>>,
}

impl LiveRuns {
    /// Begins a scan at `start`. Returns the next keys that may be tombstones: from where, and up to the next run if there is one.
    pub(in crate::store) fn begin(&mut self, start: &[u8]) -> (Vec<u8>, Option<Vec<u8>>) {
        self.scans += 1;
        let start = self.around(start).map_or(start, |(_, end)| end).to_vec();
        let next = self.runs.range::<[u8], _>((Bound::Excluded(&start[..]), Bound::Unbounded)).next();
        let end = next.map(|(next, _)| next.clone());
        (start, end)
    }

    /// Ends a scan that has found these ranges, each with its number of rows, free of tombstones.
    pub(in crate::store) fn end(&mut self, found: Vec<(Range<Vec<u8>>, usize)>) {
        // Another scan may have added runs that these overlap.
        if self.scans == 1 {
            found.into_iter().for_each(|(range, rows)| self.add(range, rows));
        }
        self.scans -= 1;
        let written = if self.scans == 0 { std::mem::take(&mut self.written) } else { Vec::new() };
        written.iter().for_each(|key| self.split_at(key));
    }

    /// Readers are about to find a tombstone for this key. Under the lock of what is published.
    pub(in crate::store) fn on_tombstone(&mut self, key: &[u8]) {
        self.split_at(key);
        if self.scans > 0 {
            self.written.push(key.to_vec());
        }
    }

    fn add(&mut self, Range { start, end }: Range<Vec<u8>>, rows: usize) {
        let before = self.runs.range::<[u8], _>((Bound::Unbounded, Bound::Excluded(&start[..]))).next_back();
        let before = before.filter(|(_, before_end)| **before_end == start).map(|(before, _)| before.clone());
        let after_end = self.runs.remove(&end);
        let is_worth = rows >= RUN_ROWS_MIN.get() && self.runs.len() < RUNS_MAX.get();
        if before.is_some() || after_end.is_some() || is_worth {
            self.runs.insert(before.unwrap_or(start), after_end.unwrap_or(end));
        }
    }

    fn split_at(&mut self, key: &[u8]) {
        let Some(start) = self.around(key).map(|(start, _)| start.clone()) else { return };
        let end = self.runs.remove(&start).expect("it was just found");
        for part in [start..key.to_vec(), [key, b"\0"].concat()..end] {
            if part.start < part.end && self.runs.len() < RUNS_MAX.get() {
                self.runs.insert(part.start, part.end);
            }
        }
    }

    fn around(&self, key: &[u8]) -> Option<(&Vec<u8>, &Vec<u8>)> {
        let before = self.runs.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        before.filter(|(_, end)| key < &end[..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap_from(runs: &mut LiveRuns, start: &str) -> (String, Option<String>) {
        let (start, end) = runs.begin(start.as_bytes());
        runs.end(Vec::new());
        (String::from_utf8(start).unwrap(), end.map(|end| String::from_utf8(end).unwrap()))
    }

    #[test]
    fn only_tombstones_interrupt_a_run_also_those_written_during_its_scan() {
        let mut runs = LiveRuns::default();
        runs.begin(b"");
        runs.on_tombstone(b"d");
        runs.end(vec![("a".into().."x".into(), 100), ("y".into().."z".into(), 3)]);
        runs.on_tombstone(b"k");
        assert_eq!(gap_from(&mut runs, "a"), ("d".into(), Some("d\0".into())));
        assert_eq!(gap_from(&mut runs, "d\0"), ("k".into(), Some("k\0".into())));
        assert_eq!(gap_from(&mut runs, "l"), ("x".into(), None));

        runs.begin(b"a");
        runs.end(vec![("d".into().."d\0".into(), 0)]);
        assert_eq!(gap_from(&mut runs, "a").0, "k");
    }
}
