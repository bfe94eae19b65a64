//! Bounds what a run has in flight.

use holdfast_core::record::BODY_BYTES_MAX;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Enough for the client to send small calls in batches.
pub(crate) const OBJECTS_MAX: usize = 512;
const BYTES_MAX: usize = 64 << 20;
/// The client holds eight chunks of a large object.
const LARGE_BYTES: u32 = 12 << 20;

/// Whether a body travels in one message.
pub(crate) fn is_small(size: u64) -> bool {
    size <= BODY_BYTES_MAX as u64
}

/// The memory for bodies.
pub(crate) struct Window(Semaphore);

impl Window {
    pub(crate) fn new() -> Self {
        Self(Semaphore::new(BYTES_MAX))
    }

    /// Waits for the memory that the transfer of such a body takes.
    pub(crate) async fn admit(&self, size: u64) -> SemaphorePermit<'_> {
        let bytes = if is_small(size) { size as u32 } else { LARGE_BYTES };
        self.0.acquire_many(bytes).await.expect("nobody closes it")
    }
}

/// Runs work on files off the thread that drives the connections.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|ended| std::panic::resume_unwind(ended.into_panic()))
}
