//! The unfinished uploads that stand in the way of a write. [`Rival`] decides which of them give way.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::ObjectName;
use holdfast_core::usage::{Claim, Rival};
use holdfast_proto::v1;
use node_backend::backend::Backend;
use tokio::time::Instant;

use super::quota::{Growth, Step};
use crate::multipart::UnfinishedUploads;

/// The listing waits this long for a node that hangs.
const LIST_WAIT_MAX: Duration = Duration::from_secs(1);

/// The unfinished uploads under one quota, as one write sees them.
#[derive(Default)]
pub(super) struct Rivals {
    /// Of the write's own upload. An announcement does not name that, so any of its key may be it.
    pub(super) own_bytes: u64,
    pub(super) yielding_bytes: u64,
    /// Of all, with its own.
    pub(super) listed_bytes: u64,
    /// The idlest first.
    abandoned: Vec<v1::UnfinishedUpload>,
}

impl Rivals {
    /// None if they cannot be listed: then none gives way.
    pub(super) async fn list(
        backend: &Arc<dyn Backend>,
        (name, prefix): (&ObjectName, &str),
        growth: Growth<'_>,
        deadline: Instant,
    ) -> Self {
        let mut rivals = Self::default();
        let Some(reader) = backend.usage() else { return rivals };
        let request = v1::ListUploadsRequest { bucket: name.bucket.to_string(), prefix: prefix.to_owned() };
        let listed = reader.uploads(request, deadline.min(Instant::now() + LIST_WAIT_MAX)).await;
        let own_id = growth.upload.map(|id| id.to_string());
        let (own, others): (Vec<_>, Vec<_>) =
            listed.unwrap_or_default().uploads.into_iter().partition(|upload| match growth.step {
                Step::Announce => upload.key == name.key.as_str(),
                _ => Some(&upload.id) == own_id.as_ref(),
            });
        rivals.own_bytes = own.iter().map(|upload| upload.bytes).sum();
        rivals.listed_bytes = own.iter().chain(&others).map(|upload| upload.bytes).sum();
        for upload in others {
            let rival = Rival {
                idle_ms: upload.idle_ms,
                has_same_key: upload.key == name.key.as_str(),
                is_behind: own_id
                    .as_ref()
                    .is_some_and(|id| (upload.bytes, &upload.id) < (rivals.own_bytes, id)),
            };
            match rival.claim() {
                Claim::Abandoned => rivals.abandoned.push(upload),
                Claim::Yielding => rivals.yielding_bytes += upload.bytes,
                Claim::Firm => {}
            }
        }
        // A commit may be that of the idle upload itself.
        if !prefix.is_empty() && growth.step != Step::Commit {
            let uploads = UnfinishedUploads::new(backend.clone());
            let mut idle = uploads.under_quota(&name.bucket, prefix).await.unwrap_or_default();
            // An upload that another chunk is evicting is no longer listed, but its parts still count.
            drop(uploads.sweep_quota(&name.bucket, prefix).await);
            idle.retain(|upload| {
                // A part shows only when it is whole, so an upload of the same key gets as long as any other.
                let claim = Rival { idle_ms: upload.idle_ms, has_same_key: false, is_behind: false }.claim();
                matches!(claim, Claim::Abandoned)
                    && !growth.part.is_some_and(|part| part.key.as_str().contains(&upload.id))
            });
            rivals.listed_bytes += idle.iter().map(|upload| upload.bytes).sum::<u64>();
            rivals.abandoned.extend(idle);
        }
        rivals.abandoned.sort_by_key(|upload| Reverse(upload.idle_ms));
        rivals
    }

    pub(super) fn abandoned_bytes(&self) -> u64 {
        self.abandoned.iter().map(|upload| upload.bytes).sum()
    }

    /// Aborts abandoned uploads until the freed bytes are enough. A failure shows in the next totals.
    pub(super) async fn evict(
        &self,
        backend: &Arc<dyn Backend>,
        are_enough: impl Fn(u64) -> bool,
        deadline: Instant,
    ) {
        let mut freed = 0;
        for upload in &self.abandoned {
            if are_enough(freed) {
                return;
            }
            if UnfinishedUploads::new(backend.clone()).abort(upload, deadline).await.is_ok() {
                freed += upload.bytes;
            }
        }
    }
}
