//! Stored bytes by prefix, and unfinished uploads.

use std::time::Duration;

use holdfast_proto::v1;
use holdfast_proto::v1::usage_client::UsageClient;

use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;

/// A node may wait for its replicas to count a prefix that nobody has asked about lately.
const COUNT_WORK_MS: u64 = 4_000;

/// What is stored under a prefix, and the limits on this client's writes there.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Usage {
    /// The number of objects.
    pub objects: u64,
    /// The sum of their sizes.
    pub bytes: u64,
    /// The number of noncurrent versions and delete markers.
    pub versions: u64,
    /// The sum of their sizes.
    pub version_bytes: u64,
    /// What counts towards a quota: each object and version as at least 1 KiB, and `upload_bytes`.
    pub charged_bytes: u64,
    /// Of unfinished uploads.
    pub upload_bytes: u64,
    /// The quota of this client's rule first, then that of the bucket.
    pub quotas: Vec<Quota>,
    /// The largest object that it may write, in bytes.
    pub max_size: Option<u64>,
    /// The media types that it may write. Empty: any.
    pub types: Vec<String>,
}

/// A limit on the bytes under a prefix.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Quota {
    /// The keys that share it. Empty: the whole bucket.
    pub prefix: String,
    /// In bytes.
    pub limit: u64,
    /// The charged bytes under that prefix.
    pub used: u64,
}

/// The largest unfinished uploads under a prefix.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct UnfinishedUploads {
    /// The largest first, at most 1,000.
    pub uploads: Vec<UnfinishedUpload>,
    /// There are more.
    pub truncated: bool,
}

/// An upload that has not become an object.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct UnfinishedUpload {
    /// Its object's bucket.
    pub bucket: String,
    /// Its object's key.
    pub key: String,
    /// 32 hex digits.
    pub id: String,
    /// Received so far.
    pub bytes: u64,
    /// Since its latest chunk or part.
    pub idle: Duration,
    /// It is an S3 multipart upload.
    pub multipart: bool,
}

impl Usage {
    /// The quota with the fewest bytes left.
    pub fn quota(&self) -> Option<&Quota> {
        self.quotas.iter().min_by_key(|quota| quota.limit.saturating_sub(quota.used))
    }
}

impl Client {
    /// The usage of a prefix, with every write that was acknowledged before the call. Needs `list` on the prefix.
    pub async fn usage(&self, bucket: &str, prefix: &str) -> Result<Usage, Error> {
        let request = v1::UsageRequest { bucket: bucket.to_owned(), prefix: prefix.to_owned() };
        let v1::UsageResponse {
            objects,
            bytes,
            charged_bytes,
            upload_bytes,
            quotas,
            max_size,
            types,
            versions,
            version_bytes,
        } = call!(self, UsageClient, get, request, COUNT_WORK_MS)?;
        let quotas =
            quotas.into_iter().map(|v1::Quota { prefix, limit, used }| Quota { prefix, limit, used });
        Ok(Usage {
            objects,
            bytes,
            versions,
            version_bytes,
            charged_bytes,
            upload_bytes,
            quotas: quotas.collect(),
            max_size,
            types,
        })
    }

    /// The unfinished uploads of all callers under a prefix. Needs an admin key on a secured cluster.
    pub async fn unfinished_uploads(&self, bucket: &str, prefix: &str) -> Result<UnfinishedUploads, Error> {
        let request = v1::ListUploadsRequest { bucket: bucket.to_owned(), prefix: prefix.to_owned() };
        let listed = call!(self, UsageClient, list_uploads, request, COUNT_WORK_MS)?;
        let upload = |v1::UnfinishedUpload { bucket, key, id, bytes, idle_ms, multipart }| UnfinishedUpload {
            bucket,
            key,
            id,
            bytes,
            idle: Duration::from_millis(idle_ms),
            multipart,
        };
        Ok(UnfinishedUploads {
            uploads: listed.uploads.into_iter().map(upload).collect(),
            truncated: listed.truncated,
        })
    }

    /// Frees an unfinished upload. Succeeds also if it has ended meanwhile. Needs an admin key on a secured cluster.
    pub async fn abort_upload(&self, upload: &UnfinishedUpload) -> Result<(), Error> {
        let UnfinishedUpload { bucket, key, id, multipart, .. } = upload.clone();
        let request = v1::UnfinishedUpload { bucket, key, id, multipart, ..Default::default() };
        call!(self, UsageClient, abort_upload, request, COUNT_WORK_MS).map(drop)
    }
}
