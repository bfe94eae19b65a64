//! The disk space of the shards that are being written from full copies. Several at a time could otherwise fill the disk, and none would end.

use std::sync::Arc;

use holdfast_core::coding::Code;
use node_env::Disk;
use node_storage::uploads::shard_file_bytes;
use parking_lot::Mutex;

/// Hands out the free space of one disk. Shrinking frees space, so it may use the reserve.
pub(crate) struct ShardSpace {
    disk: Arc<dyn Disk>,
    promised_bytes: Mutex<u64>,
}

/// The space of one shard, until it is written.
pub(super) struct Promise<'a> {
    space: &'a ShardSpace,
    bytes: u64,
}

impl ShardSpace {
    pub(super) fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk, promised_bytes: Mutex::default() }
    }

    /// Whether `spare_bytes` would stay free beside the shard of an object of `size` bytes.
    pub(crate) fn fits(&self, code: Code, size: u64, spare_bytes: u64) -> bool {
        self.disk.free().is_ok_and(|free_bytes| free_bytes > shard_file_bytes(code, size) + spare_bytes)
    }

    /// `None`: it does not fit beside the others.
    pub(super) fn promise(&self, code: Code, size: u64) -> Option<Promise<'_>> {
        let mut promised_bytes = self.promised_bytes.lock();
        let bytes = self.fits(code, size, *promised_bytes).then(|| shard_file_bytes(code, size))?;
        *promised_bytes += bytes;
        Some(Promise { space: self, bytes })
    }
}

impl Drop for Promise<'_> {
    fn drop(&mut self) {
        *self.space.promised_bytes.lock() -= self.bytes;
    }
}
