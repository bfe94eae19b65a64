//! What a store counts.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Store;

/// What a store has done since it was opened, and holds now.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StoreStats {
    /// Operations answered.
    pub operations: u64,
    /// Group commits: writes and syncs of the log.
    pub commits: u64,
    /// Bytes appended to the log.
    pub log_bytes: u64,
    /// Checkpoints written.
    pub checkpoints: u64,
    /// Stored values whose checksum was wrong.
    pub integrity_errors: u64,
    /// Writes that found no room.
    pub disk_full: u64,
    /// How often the file of records was opened anew, after a checkpoint that found none.
    pub reopenings: u64,
    /// Log bytes that are not checkpointed yet: what is in memory, and what a start would replay.
    pub pending_log_bytes: u64,
}

impl Store {
    /// What it has done and holds.
    pub fn stats(&self) -> StoreStats {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let counters = &self.shared.counters;
        let pending_log_bytes = {
            let published = self.shared.published.read();
            let frozen = published.memtable.frozen.as_ref().map_or(0, |frozen| frozen.log_bytes);
            published.memtable.active.log_bytes + frozen
        };
        StoreStats {
            operations: load(&counters.operations),
            commits: load(&counters.commits),
            log_bytes: load(&counters.log_bytes),
            checkpoints: load(&counters.checkpoints),
            integrity_errors: load(&counters.integrity_errors),
            disk_full: load(&counters.disk_full),
            reopenings: load(&counters.reopenings),
            pending_log_bytes,
        }
    }
}
