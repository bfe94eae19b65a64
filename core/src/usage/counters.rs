//! One replica's counters, for the prefixes of stored keys that it was asked about.
//!
//! A counter is the sum of one scan and of all changes after that scan's snapshot. It is never stored, so it cannot drift.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound;

use super::{ByPartition, Usage, add_to};
use crate::ids::Partition;

/// The memory of a counter beside its prefix, with the smallest node of a `BTreeMap`; and of each of its partitions.
const COUNTER_BYTES: usize = 512;
const PARTITION_BYTES: usize = 64;

/// The counters of one replica. Those that were read longest ago are evicted.
#[derive(Debug)]
pub struct Counters {
    by_prefix: BTreeMap<Vec<u8>, Counter>,
    /// The sum of the counters' memory.
    bytes: usize,
    bytes_max: usize,
    reads: u64,
}

/// What is known of a prefix.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reading {
    /// It has no counter: [`Counters::begin`] one.
    Unknown,
    /// Its scan has not ended.
    Counting,
    /// Its usage now.
    Ready(ByPartition),
}

#[derive(Debug)]
struct Counter {
    sums: ByPartition,
    /// It is not evicted before.
    is_ready: bool,
    /// The number of its latest read.
    read: u64,
}

impl Counters {
    /// That take about `bytes_max` of memory at most.
    pub fn new(bytes_max: usize) -> Self {
        Self { by_prefix: BTreeMap::new(), bytes: 0, bytes_max, reads: 0 }
    }

    /// Reads a counter, which keeps it from eviction.
    pub fn read(&mut self, prefix: &[u8]) -> Reading {
        let Some(counter) = self.by_prefix.get_mut(prefix) else { return Reading::Unknown };
        self.reads += 1;
        counter.read = self.reads;
        if counter.is_ready { Reading::Ready(counter.sums.clone()) } else { Reading::Counting }
    }

    /// Starts a counter, unless there is one. The caller must take its snapshot before the next [`Self::on_change`], and
    /// end with [`Self::on_scanned`].
    pub fn begin(&mut self, prefix: &[u8]) -> bool {
        if self.by_prefix.contains_key(prefix) {
            return false;
        }
        self.reads += 1;
        let counter = Counter { sums: ByPartition::new(), is_ready: false, read: self.reads };
        self.bytes += counter.bytes(prefix);
        self.by_prefix.insert(prefix.to_vec(), counter);
        true
    }

    /// The scan of a counter's snapshot has ended. `None`: it failed, and the counter goes.
    pub fn on_scanned(&mut self, prefix: &[u8], scanned: Option<&ByPartition>) {
        let mut counter = self.by_prefix.remove(prefix).expect("a counter is not evicted during its scan");
        self.bytes -= counter.bytes(prefix);
        let Some(scanned) = scanned else { return };
        for (partition, usage) in scanned {
            add_to(&mut counter.sums, *partition, *usage);
        }
        counter.is_ready = true;
        self.bytes += counter.bytes(prefix);
        self.by_prefix.insert(prefix.to_vec(), counter);
        self.evict();
    }

    /// The record under a key counted as `old`, and counts as `new` now.
    pub fn on_change(&mut self, key: &[u8], partition: Partition, old: Usage, new: Usage) {
        // Every prefix of the key that is still to be found is also one of `rest`.
        let mut rest = key;
        while let Some((prefix, counter)) =
            self.by_prefix.range_mut::<[u8], _>((Bound::Unbounded, Bound::Included(rest))).next_back()
        {
            let shared = prefix.iter().zip(rest).take_while(|(one, other)| one == other).count();
            if shared < prefix.len() {
                rest = &rest[..shared];
                continue;
            }
            self.bytes -= counter.bytes(prefix);
            add_to(&mut counter.sums, partition, new - old);
            self.bytes += counter.bytes(prefix);
            let Some(shorter) = shared.checked_sub(1) else { break };
            rest = &rest[..shorter];
        }
        self.evict();
    }

    /// Frees a quarter at a time, so that the sorting is rare.
    fn evict(&mut self) {
        if self.bytes <= self.bytes_max {
            return;
        }
        let ready = self.by_prefix.iter().filter(|(_, counter)| counter.is_ready);
        let mut ready: Vec<_> =
            ready.map(|(prefix, counter)| (counter.read, counter.bytes(prefix))).collect();
        ready.sort_unstable();
        let mut evicted = 0;
        for (read, bytes) in ready {
            if self.bytes <= self.bytes_max / 4 * 3 {
                break;
            }
            (self.bytes, evicted) = (self.bytes - bytes, read);
        }
        self.by_prefix.retain(|_, counter| !counter.is_ready || counter.read > evicted);
    }
}

impl Counter {
    fn bytes(&self, prefix: &[u8]) -> usize {
        COUNTER_BYTES + prefix.len() + PARTITION_BYTES * self.sums.len()
    }
}
