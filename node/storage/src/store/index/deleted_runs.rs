//! Remembers ranges of keys that hold only tombstones, so that each listing does not read them again.

use std::collections::BTreeMap;
use std::ops::Range;

/// Every write looks at each of them.
const RUNS_MAX: usize = 16;

/// A run is registered before its scan, so it also ends at a key that is written meanwhile.
#[derive(Default)]
pub(in crate::store) struct DeletedRuns {
    /// By age, each with whether its scan has ended.
    runs: BTreeMap<u64, (Range<Vec<u8>>, bool)>,
    begun: u64,
}

impl DeletedRuns {
    /// Answers the scan's number, and where it can start.
    pub(in crate::store) fn begin(&mut self, keys: Range<Vec<u8>>) -> (u64, Vec<u8>) {
        let known = self.runs.values().filter(|(run, is_scanned)| *is_scanned && run.contains(&keys.start));
        let from = known.map(|(run, _)| &run.end).max().unwrap_or(&keys.start).clone();
        if self.runs.len() >= RUNS_MAX {
            self.runs.pop_first();
        }
        self.begun += 1;
        self.runs.insert(self.begun, (keys, false));
        (self.begun, from)
    }

    /// The scan has found no object below `reached`.
    pub(in crate::store) fn on_scanned(&mut self, scan: u64, reached: &[u8]) {
        let Some((Range { start, end }, _)) = self.runs.remove(&scan) else { return };
        let end = end.min(reached.to_vec());
        self.runs.retain(|_, (run, _)| run.start < start || end < run.end);
        self.runs.insert(scan, (start..end, true));
    }

    /// Must be called before readers can see the object.
    pub(in crate::store) fn on_object(&mut self, key: &[u8]) {
        for (run, _) in self.runs.values_mut().filter(|(run, _)| *run.start <= *key && *key < *run.end) {
            key.clone_into(&mut run.end);
        }
    }
}
