//! Group commit for a request that every key needs: concurrent callers share one, if it began after they called.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::Result;

#[derive(Default)]
pub(crate) struct Batch {
    /// The number of requests that have begun.
    begun: AtomicU64,
    /// The last request that has ended. It is locked while one runs.
    ended: tokio::sync::Mutex<Option<Ended>>,
}

struct Ended {
    /// The number of requests that began before it.
    index: u64,
    result: Result<()>,
}

impl Batch {
    /// Callers also share a failure, so that they do not wait for one timeout each.
    pub(crate) async fn join(&self, request: impl Future<Output = Result<()>>) -> Result<()> {
        let first_usable = self.begun.load(Ordering::SeqCst);
        let mut ended = self.ended.lock().await;
        if let Some(ended) = ended.as_ref().filter(|ended| ended.index >= first_usable) {
            return ended.result.clone();
        }
        let index = self.begun.fetch_add(1, Ordering::SeqCst);
        let result = request.await;
        *ended = Some(Ended { index, result: result.clone() });
        result
    }
}
