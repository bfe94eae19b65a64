//! Bounds each user's unfinished uploads. They have no owner on disk, so each node counts those that pass through it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectName, UploadId};
use node_backend::backend::Backend;
use quick_cache::sync::Cache;
use tokio::time::Instant;

use crate::multipart::UnfinishedUploads;

/// An upload that was idle for this long gives way to its owner's new one.
const ABANDONED_AFTER: Duration = Duration::from_secs(600);
/// An upload without chunks may be about to get its first.
const STARTING_FOR: Duration = Duration::from_secs(2);
const ACCOUNTS_MAX: usize = 10_000;

/// With the object, the time of the latest chunk or part, and whether it has parts.
type OfAccount = BTreeMap<UploadId, (ObjectName, Instant, bool)>;

/// The unfinished uploads of all users of one node.
pub(crate) struct OpenUploads {
    backend: Arc<dyn Backend>,
    max: usize,
    by_account: Cache<u128, Arc<tokio::sync::Mutex<OfAccount>>>,
}

impl OpenUploads {
    pub(crate) fn new(backend: Arc<dyn Backend>, max: u32) -> Self {
        Self { backend, max: max as usize, by_account: node_backend::cache::new_cache(ACCOUNTS_MAX) }
    }

    /// Notes a chunk. Errors with `Overloaded` if it starts one upload too many.
    pub(crate) async fn on_chunk(
        &self,
        account: u128,
        name: &ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<(), Error> {
        self.on_use(account, name, (upload, false), deadline).await
    }

    /// The same for a multipart upload.
    pub(crate) async fn on_part(
        &self,
        account: u128,
        name: &ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<(), Error> {
        self.on_use(account, name, (upload, true), deadline).await
    }

    async fn on_use(
        &self,
        account: u128,
        name: &ObjectName,
        (upload, has_parts): (UploadId, bool),
        deadline: Instant,
    ) -> Result<(), Error> {
        let open = self.by_account.get_or_insert_with(&account, || Ok::<_, Error>(Arc::default()))?;
        let mut open = open.lock().await;
        if !open.contains_key(&upload) && open.len() >= self.max {
            let checks = open.iter().map(async |(id, (name, used, has_parts))| {
                let idle = used.elapsed();
                let has_ended = match has_parts {
                    true => {
                        idle >= STARTING_FOR
                            && UnfinishedUploads::new(self.backend.clone())
                                .has_ended(name, *id, (idle >= ABANDONED_AFTER).then_some(ABANDONED_AFTER))
                                .await
                    }
                    false => self.has_ended(name, *id, idle, deadline).await,
                };
                has_ended.then_some(*id)
            });
            for id in join_all(checks).await.into_iter().flatten() {
                open.remove(&id);
            }
            if open.len() >= self.max {
                return Err(Error::owned(
                    Code::Overloaded,
                    format!("this caller has {} unfinished uploads: complete or abort one", self.max),
                ));
            }
        }
        open.insert(upload, (name.clone(), Instant::now(), has_parts));
        Ok(())
    }

    /// The upload was completed or aborted through this node.
    pub(crate) async fn on_ended(&self, account: u128, upload: UploadId) {
        if let Some(open) = self.by_account.get(&account) {
            open.lock().await.remove(&upload);
        }
    }

    /// Another node may have completed or aborted it.
    async fn has_ended(&self, name: &ObjectName, id: UploadId, idle: Duration, deadline: Instant) -> bool {
        let head = self.backend.head(name.clone(), deadline).await;
        if head.is_ok_and(|record| record.object().is_some_and(|object| object.body().upload() == Some(id))) {
            return true;
        }
        if idle >= ABANDONED_AFTER {
            return self.backend.abort(name.clone(), id, deadline).await.is_ok();
        }
        idle >= STARTING_FOR
            && self.backend.uploaded(name.clone(), id, deadline).await.is_ok_and(|chunks| chunks.is_empty())
    }
}
