//! An operator's view of unfinished uploads: the chunked ones on the replicas, and the multipart ones in the ledger.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, future, stream};
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, ObjectName, UploadId};
use holdfast_core::listing::Query;
use holdfast_proto::v1;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::{check_not_reserved, invalid};
use node_env::tasks;
use node_replication::{UPLOADS_LISTED_MAX, largest_uploads};
use tokio::time::Instant;

use super::ledger::{Ledger, OpenUpload, Slot, UploadFilter};

/// Multipart uploads whose parts are listed at a time.
const LISTINGS: usize = 16;
const ABORTS_AT_ONCE: usize = 8;
/// A bucket's deletion waits this long for the uploads of a node that hangs, and then takes those of the quorums, if they have answered.
const SLOWEST_NODE_WAIT: Duration = Duration::from_secs(2);

/// Lists and aborts them, for a caller that was checked.
pub(crate) struct UnfinishedUploads {
    ledger: Ledger,
}

impl UnfinishedUploads {
    pub(crate) fn new(backend: Arc<dyn Backend>) -> Self {
        Self { ledger: Ledger { backend } }
    }

    /// Of more multipart uploads than one answer holds, it measures the oldest.
    pub(crate) async fn list(
        &self,
        request: v1::ListUploadsRequest,
        deadline: Instant,
    ) -> Result<v1::ListUploadsResponse, Error> {
        let (bucket, prefix) = (&BucketName::new(&request.bucket)?, request.prefix.clone());
        check_not_reserved(bucket)?;
        Query::new(bucket.clone(), &prefix, None, None, 1)?;
        let multipart = self.multipart(bucket, move |upload| upload.key.starts_with(&prefix));
        let multipart = multipart.take(UPLOADS_LISTED_MAX + 1).try_collect();
        let (mut uploads, chunked): (Vec<_>, _) =
            future::try_join(multipart, self.chunked(request, deadline)).await?;
        uploads.extend(chunked.uploads);
        Ok(largest_uploads(uploads, chunked.truncated))
    }

    /// The bucket's multipart uploads that `is_wanted` accepts, in the order of their ids.
    pub(crate) fn multipart<'a>(
        &'a self,
        bucket: &'a BucketName,
        is_wanted: impl Fn(&OpenUpload) -> bool + Send + 'a,
    ) -> BoxStream<'a, Result<v1::UnfinishedUpload, Error>> {
        self.ledger
            .open_uploads(bucket)
            .try_filter(move |upload| future::ready(is_wanted(upload)))
            .map_ok(|upload| self.measure(bucket, upload))
            .try_buffered(LISTINGS)
            .boxed()
    }

    /// The largest chunked uploads.
    pub(crate) async fn chunked(
        &self,
        request: v1::ListUploadsRequest,
        deadline: Instant,
    ) -> Result<v1::ListUploadsResponse, Error> {
        let reader = self.ledger.backend.usage().ok_or_else(|| {
            invalid(format!(
                "listing uploads needs feature level {}: upgrade every node first",
                FeatureLevel::USAGE
            ))
        })?;
        reader.uploads(request, deadline).await
    }

    pub(crate) async fn abort_all(&self, uploads: Vec<v1::UnfinishedUpload>) -> Result<(), Error> {
        let aborts = stream::iter(uploads).map(|upload| async move { self.abort(&upload, soon()).await });
        aborts.buffer_unordered(ABORTS_AT_ONCE).boxed().try_collect().await
    }

    /// Lists a bucket's uploads before its deletion, so that [`Self::abort_listed`] spares those of the next bucket with its name.
    /// Errors with `ConditionFailed` if it has more chunked ones than a listing holds.
    pub(crate) async fn list_all(&self, bucket: &BucketName) -> Result<Vec<v1::UnfinishedUpload>, Error> {
        let mut uploads: Vec<_> = self.multipart(bucket, |_| true).try_collect().await?;
        if self.ledger.backend.usage().is_some() {
            let request = v1::ListUploadsRequest { bucket: bucket.to_string(), prefix: String::new() };
            let chunked = match self.chunked(request.clone(), Instant::now() + SLOWEST_NODE_WAIT).await {
                Ok(chunked) => chunked,
                Err(_) => self.chunked(request, soon()).await?,
            };
            if chunked.truncated {
                let message = format!(
                    "bucket {bucket} has over {UPLOADS_LISTED_MAX} unfinished uploads: run `holdfast upload abort {bucket} --all` first"
                );
                return Err(Error::owned(Code::ConditionFailed(None), message));
            }
            uploads.extend(chunked.uploads);
        }
        Ok(uploads)
    }

    /// Aborts the uploads of a deleted bucket. It goes on if its caller hangs up.
    pub(crate) async fn abort_listed(&self, uploads: Vec<v1::UnfinishedUpload>) -> Result<(), Error> {
        let this = Self { ledger: self.ledger.clone() };
        let aborted = tasks::spawn(async move { this.abort_all(uploads).await });
        aborted.await.unwrap_or(Err(Error::new(Code::OutcomeUnknown, "the node is stopping")))
    }

    /// The latest that an entry can have begun. A chunked upload tells only its last use.
    pub(crate) fn began_unix_ms(upload: &v1::UnfinishedUpload, now_unix_ms: u64) -> u64 {
        let created = upload.id.parse().ok().filter(|_| upload.multipart).map(super::id::created_unix_ms);
        created.unwrap_or(now_unix_ms.saturating_sub(upload.idle_ms))
    }

    pub(crate) async fn abort(&self, upload: &v1::UnfinishedUpload, deadline: Instant) -> Result<(), Error> {
        let (name, id): (_, UploadId) = (ObjectName::new(&upload.bucket, &upload.key)?, upload.id.parse()?);
        check_not_reserved(&name.bucket)?;
        if !upload.multipart {
            return self.ledger.backend.abort(name, id, deadline).await;
        }
        let aborted = async {
            let upload = self.ledger.load_for(&name, id).await?;
            let slot = upload.slot.clone();
            self.ledger.abort(upload).await.map(|()| slot)
        };
        match aborted.await {
            Ok(slot) => self.ledger.delete_parts(&slot).await,
            Err(error) if error.code == Code::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The oldest of users' multipart uploads that count towards the quota on `prefix`.
    pub(crate) async fn under_quota(
        &self,
        bucket: &BucketName,
        prefix: &str,
    ) -> Result<Vec<v1::UnfinishedUpload>, Error> {
        let tag = &format!("{:x}", super::id::tag(prefix));
        let uploads =
            self.ledger.open_uploads_of(bucket, UploadFilter { tag, ..Default::default() }).take(LISTINGS);
        uploads
            .map_ok(|upload| self.measure(bucket, upload))
            .try_buffered(LISTINGS)
            .boxed()
            .try_collect()
            .await
    }

    /// Deletes the parts of ended uploads that still count towards the quota on `prefix`.
    pub(crate) async fn sweep_quota(&self, bucket: &BucketName, prefix: &str) -> Result<(), Error> {
        super::sweeper::delete_orphans(&self.ledger, super::parts_under(bucket, prefix, None)).await
    }

    /// Whether a multipart upload has ended. It is aborted first if no node has stored a part of it for `idle_max`.
    pub(crate) async fn has_ended(
        &self,
        name: &ObjectName,
        id: UploadId,
        idle_max: Option<Duration>,
    ) -> bool {
        let slot = Slot::new(&name.bucket, id);
        if let Some(idle_max) = idle_max {
            let before_unix_ms =
                self.ledger.backend.clock(name).past_unix_ms.saturating_sub(idle_max.as_millis() as u64);
            drop(super::sweeper::expire(&self.ledger, &slot, before_unix_ms).await);
        }
        self.ledger.has_ended(&slot).await == Ok(true)
    }

    async fn measure(&self, bucket: &BucketName, upload: OpenUpload) -> Result<v1::UnfinishedUpload, Error> {
        let parts = self.ledger.parts(&Slot::new(bucket, upload.id)).await?;
        let used_unix_ms =
            parts.values().map(|part| part.modified_unix_ms).fold(upload.created_unix_ms, u64::max);
        Ok(v1::UnfinishedUpload {
            bucket: bucket.to_string(),
            key: upload.key,
            id: upload.id.to_string(),
            bytes: parts.values().map(|part| part.size).sum(),
            idle_ms: self.ledger.backend.ambient().unix_ms().saturating_sub(used_unix_ms),
            multipart: true,
        })
    }
}
