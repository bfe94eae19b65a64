//! Uploads that were aborted a moment ago. Chunks that were on their way come all the same, and make the file anew.

use std::collections::VecDeque;
use std::time::Duration;

use holdfast_core::ids::UploadId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// No request takes longer.
const ON_ITS_WAY: Duration = Duration::from_secs(60);
/// Anybody may abort any id. What comes late for one that is forgotten stays as long as any abandoned upload.
const REMEMBERED_MAX: usize = 1024;

/// The oldest first, each with the time until which a chunk may be on its way.
#[derive(Default)]
pub(crate) struct Aborted(Mutex<VecDeque<(UploadId, Instant)>>);

impl Aborted {
    pub(crate) fn on_aborted(&self, id: UploadId) {
        let mut all = self.0.lock();
        if all.len() == REMEMBERED_MAX {
            all.pop_front();
        }
        all.push_back((id, Instant::now() + ON_ITS_WAY));
    }

    /// Somebody begins anew under its id.
    pub(crate) fn on_listed(&self, id: UploadId) {
        self.0.lock().retain(|(aborted, _)| *aborted != id);
    }

    pub(crate) fn contains(&self, id: UploadId) -> bool {
        let now = Instant::now();
        self.0.lock().iter().rev().take_while(|(_, until)| now < *until).any(|(aborted, _)| *aborted == id)
    }
}
