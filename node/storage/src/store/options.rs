//! How a store is opened.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use holdfast_core::limit::Limit;
use holdfast_core::register::DigestKey;

use crate::store::index::parts::PART_RECORDS;
use crate::store::index::ranges::RANGE_KEYS_MAX;

/// Log bytes that begin a checkpoint where nothing else is asked: a replay of it takes well below a second.
pub const CHECKPOINT_LOG_BYTES: u64 = 16 << 20;
/// Seconds after the last write until the rest is checkpointed, where nothing else is asked.
pub const CHECKPOINT_QUIET_S: u32 = 5;
const CACHE_BYTES: Limit = Limit::new("index cache bytes", 16 << 20, 32 << 10);

/// How a store is opened.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The cluster's name, checked.
    pub cluster: String,
    /// Whether answers wait for the disk. Without, a power loss forgets promises and acknowledged writes, and may leave
    /// a folder that does not open; a killed process loses nothing.
    pub fsync: bool,
    /// Memory for redb's pages.
    pub cache_bytes: usize,
    /// Log bytes that begin a checkpoint. The writer slows down so as not to have twice as many before that one has
    /// ended, and waits if it has.
    pub checkpoint_log_bytes: u64,
    /// How long after the last write the rest is checkpointed.
    pub checkpoint_quiet: Duration,
    /// Bytes of the disk that new objects must leave free, see [`Room`](super::Room); 0: none.
    pub reserve_bytes: u64,
    /// Whether records were found to be damaged: what can be read of them is copied to a new file before anything else.
    pub mend: bool,
    /// Damage that is met so long after the opening makes the store fail ([`is_damaged`](super::Store::is_damaged)), so that it is mended;
    /// earlier, or with `None`, only what lies behind it cannot be read.
    pub mend_after: Option<Duration>,
    /// Whether parts of the file of records that the disk cannot read count as damaged. Otherwise the store fails: the
    /// disk may be able to later.
    pub accept_unreadable: bool,
    /// Counts stored bytes that were found to be damaged, over several openings: the first of them ends a store.
    pub integrity_errors: Arc<AtomicU64>,
    /// Digests that were stored under another key are recounted when the store opens.
    pub digest_key: DigestKey,
    /// During a rotation, a folder that was used with this key opens too.
    pub second_digest_key: DigestKey,
    /// Whether a folder that was used with a key opens with another one, or with none.
    pub accept_secrets_change: bool,
    /// The directory that is to hold the index. `None`: the data folder does.
    pub index_dir: Option<String>,
    /// Opens that directory, and any other in which an earlier start has left the index.
    pub index_dirs: Option<Arc<dyn super::IndexDirs>>,
}

impl StoreOptions {
    /// What a node uses when nothing else is asked.
    pub fn new(cluster: impl Into<String>) -> Self {
        Self {
            cluster: cluster.into(),
            fsync: true,
            cache_bytes: CACHE_BYTES.get(),
            checkpoint_log_bytes: CHECKPOINT_LOG_BYTES,
            checkpoint_quiet: Duration::from_secs(CHECKPOINT_QUIET_S.into()),
            reserve_bytes: 0,
            mend: false,
            mend_after: None,
            accept_unreadable: false,
            integrity_errors: Arc::default(),
            digest_key: DigestKey::default(),
            second_digest_key: DigestKey::default(),
            accept_secrets_change: false,
            index_dir: None,
            index_dirs: None,
        }
    }

    /// Keys of a range that has its own digests. Fewer where checkpoints are small: one that splits a range reads it.
    pub(super) fn range_keys_max(&self) -> u64 {
        (self.checkpoint_log_bytes >> 10).clamp(2, RANGE_KEYS_MAX)
    }

    /// Records in a step of an index rebuild, which delays checkpoints: about as many as one of those has.
    pub(super) fn rebuild_records(&self) -> usize {
        (self.checkpoint_log_bytes >> 11).clamp(8, 8192) as usize
    }

    /// Records in a part of a checkpoint. Fewer where checkpoints are small, so that those of tests have parts too.
    pub(super) fn part_records(&self) -> usize {
        usize::try_from(self.checkpoint_log_bytes >> 13).unwrap_or(usize::MAX).clamp(2, PART_RECORDS)
    }
}
