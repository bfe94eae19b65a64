//! Starts the store's [usage counters](holdfast_core::usage::Counters): registers a prefix, and sums one snapshot.
//!
//! The writer applies its changes to the counters while it holds the published state for writing. A scan registers and
//! takes its snapshot while it holds that state for reading, so each change is in exactly one of the two.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::ids::{BucketName, Partition};
use holdfast_core::limit::Limit;
use holdfast_core::usage::{ByPartition, Counters, Reading, Usage, add_to};
use node_env::tasks;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::memtable::{Generation, Held};
use super::scan::{after_prefix, check_lost};
use super::snapshot::Snapshot;
use crate::store::shared::Shared;
use crate::store::wal::location;
use crate::store::{Store, StoreError, format};

/// The memory of all counters: 50,000 small prefixes, or 500 with objects in every partition.
const COUNTERS_BYTES_MAX: Limit = Limit::new("counter bytes", 32 << 20, 128 << 10);
/// Rows that a scan reads at a time.
const PAGE_ROWS: Limit = Limit::new("counter scan rows", 2048, 2);
/// Scans that read their first page at a time, and scans that go on after it. Small prefixes never wait for large ones.
const FIRST_PAGES_MAX: usize = 8;
const LONG_SCANS_MAX: usize = 2;

/// The counters, and the bounds on their scans.
pub(in crate::store) struct UsageCounters {
    pub(in crate::store) counters: Mutex<Counters>,
    first_pages: Semaphore,
    long_scans: Arc<Semaphore>,
}

/// One scan. Dropping it before its end removes its counter.
struct Scan {
    shared: Arc<Shared>,
    prefix: Vec<u8>,
    end: Option<Vec<u8>>,
    base: Arc<Snapshot>,
    /// What was newer than `base` in the snapshot.
    frozen: Option<Arc<Generation>>,
    active: BTreeMap<Bytes, Held>,
    /// Where `base` is read next. `None`: the scan has ended.
    next: Option<Vec<u8>>,
    sums: ByPartition,
}

impl Default for UsageCounters {
    fn default() -> Self {
        Self {
            counters: Mutex::new(Counters::new(COUNTERS_BYTES_MAX.get())),
            first_pages: Semaphore::new(FIRST_PAGES_MAX),
            long_scans: Arc::new(Semaphore::new(LONG_SCANS_MAX)),
        }
    }
}

impl Store {
    /// The objects that this replica durably holds under a prefix. `None`: they are still being counted; ask again.
    /// Errors with [`StoreError::Lost`] where some may be missing.
    pub async fn usage(&self, bucket: &BucketName, prefix: &str) -> Result<Option<ByPartition>, StoreError> {
        self.shared.check()?;
        let prefix = [bucket.as_str().as_bytes(), b"\0", prefix.as_bytes()].concat();
        check_lost(self.shared.lost().as_deref(), None, &prefix, after_prefix(prefix.clone()).as_deref())?;
        let read = || self.shared.usage.counters.lock().read(&prefix);
        let mut reading = read();
        if reading == Reading::Unknown {
            self.begin_count(&prefix).await?;
            reading = read();
        }
        Ok(if let Reading::Ready(sums) = reading { Some(sums) } else { None })
    }

    /// Reads the first page, and leaves the rest to a task. While too many do that, the next request tries again.
    async fn begin_count(&self, prefix: &[u8]) -> Result<(), StoreError> {
        let usage = &self.shared.usage;
        let _turn = usage.first_pages.acquire().await;
        let Some(scan) = Scan::begin(&self.shared, prefix) else { return Ok(()) };
        let mut scan = self.ask_aside(|_| scan.read_page()).await??;
        if scan.next.is_some()
            && let Ok(turn) = usage.long_scans.clone().try_acquire_owned()
        {
            let store = self.clone();
            tasks::spawn(async move {
                while scan.next.is_some() {
                    tokio::task::yield_now().await;
                    let Ok(Ok(advanced)) = store.ask_aside(|_| scan.read_page()).await else { break };
                    scan = advanced;
                }
                drop(turn);
            });
        }
        Ok(())
    }
}

impl Scan {
    /// `None`: another scan was first.
    fn begin(shared: &Arc<Shared>, prefix: &[u8]) -> Option<Self> {
        let end = after_prefix(prefix.to_vec());
        let published = shared.published.read();
        if !shared.usage.counters.lock().begin(prefix) {
            return None;
        }
        let active = published.memtable.active.records.range::<[u8], _>(bounds(prefix, end.as_deref()));
        Some(Self {
            active: active.map(|(key, held)| (key.clone(), held.clone())).collect(),
            frozen: published.memtable.frozen.clone(),
            base: Arc::clone(&published.base),
            shared: Arc::clone(shared),
            prefix: prefix.to_vec(),
            next: Some(prefix.to_vec()),
            end,
            sums: ByPartition::new(),
        })
    }

    /// Blocks. An error of the index ends the scan: a newer snapshot would count some changes twice.
    fn read_page(mut self) -> Result<Self, StoreError> {
        self.shared.check()?;
        let from = self.next.clone().expect("an ended scan is not read");
        let rows = self.shared.counted(self.base.range(&from, self.end.as_deref(), PAGE_ROWS.get()))?;
        let mut add = |key: &[u8], head: &[u8]| {
            if let Some(usage) = Some(format::says_usage(head)).filter(|usage| *usage != Usage::default()) {
                add_to(&mut self.sums, Partition::of_name(key), usage);
            }
        };
        let frozen = self.frozen.as_ref().map(|frozen| &frozen.records);
        for (key, value) in &rows {
            if !self.active.contains_key(key) && !frozen.is_some_and(|frozen| frozen.contains_key(key)) {
                let head = location::split(value).1;
                self.shared.counted(format::check(key, head))?;
                add(key, head);
            }
        }
        self.next = rows.get(PAGE_ROWS.get() - 1).map(|(key, _)| [key, &b"\0"[..]].concat());
        if self.next.is_none() {
            let range = bounds(&self.prefix, self.end.as_deref());
            let frozen = frozen.into_iter().flat_map(|frozen| frozen.range::<[u8], _>(range));
            for (key, held) in frozen.filter(|(key, _)| !self.active.contains_key(*key)).chain(&self.active) {
                held.iter().for_each(|entry| add(key, &entry.head));
            }
        }
        Ok(self)
    }
}

impl Drop for Scan {
    fn drop(&mut self) {
        self.shared.usage.counters.lock().on_scanned(&self.prefix, self.next.is_none().then_some(&self.sums));
    }
}

fn bounds<'a>(start: &'a [u8], end: Option<&'a [u8]>) -> (Bound<&'a [u8]>, Bound<&'a [u8]>) {
    (Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded))
}
