//! Fills an upload from chunks that its replicas hold already, without sending them.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{ObjectName, UploadId};
use node_backend::backend::Backend;
use node_storage::LargeBody;

/// One attempt to fill one upload.
pub(crate) struct LocalCopy<'a> {
    backend: &'a dyn Backend,
    name: &'a ObjectName,
    upload: UploadId,
    /// After one failure the rest is sent: an older or slow replica would cost every chunk double work, or a timeout.
    has_failed: AtomicBool,
}

impl<'a> LocalCopy<'a> {
    pub(crate) fn new(backend: &'a dyn Backend, name: &'a ObjectName, upload: UploadId) -> Self {
        Self { backend, name, upload, has_failed: AtomicBool::new(false) }
    }

    /// See [`node_backend::backend::Backend::copy_chunk`].
    pub(crate) async fn chunk(&self, from: (&LargeBody, u64), index: u64) -> Option<Hash> {
        if self.has_failed.load(Relaxed) {
            return None;
        }
        let hash = self.backend.copy_chunk(from, (self.name, self.upload, index)).await;
        self.has_failed.fetch_or(hash.is_none(), Relaxed);
        hash
    }
}
