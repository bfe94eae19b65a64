//! A bucket's versioning, the version that a request names, and the headers that describe one.

use holdfast_core::access::Verb;
use holdfast_core::error::Code;
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::record::Object;
use holdfast_core::versions::{UndoPolicy, VersionId, Versioning};
use http::{HeaderMap, HeaderName, HeaderValue};
use node_http::reply::ascii;
use node_objects::{Opened, UndoEdit, VersionApi};
use s3s::dto::*;
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::calls::Call;
use super::error::OrS3 as _;
use super::{lifecycle, lock};

const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");
const DELETE_MARKER: HeaderName = HeaderName::from_static("x-amz-delete-marker");

pub(crate) async fn get_bucket_versioning(
    call: &Call,
    input: GetBucketVersioningInput,
) -> S3Result<GetBucketVersioningOutput> {
    let status =
        match call.buckets().undo_policy(&call.bucket(&input.bucket).await?).await.or_s3()?.keep.versioning {
            Versioning::Off => None,
            Versioning::Suspended => Some(BucketVersioningStatus::SUSPENDED),
            Versioning::Enabled => Some(BucketVersioningStatus::ENABLED),
        };
    Ok(GetBucketVersioningOutput {
        status: status.map(BucketVersioningStatus::from_static),
        mfa_delete: None,
    })
}

pub(crate) async fn put_bucket_versioning(
    call: &Call,
    input: PutBucketVersioningInput,
) -> S3Result<PutBucketVersioningOutput> {
    let VersioningConfiguration { mfa_delete, status } = input.versioning_configuration;
    if mfa_delete.is_some_and(|mfa| mfa.as_str() != MFADelete::DISABLED) {
        return Err(s3_error!(NotImplemented, "MFA delete is not supported"));
    }
    let is_enabled = match status.as_ref().map(BucketVersioningStatus::as_str) {
        Some(BucketVersioningStatus::ENABLED) => true,
        Some(BucketVersioningStatus::SUSPENDED) => false,
        _ => return Err(s3_error!(MalformedXML, "the status of versioning is Enabled or Suspended")),
    };
    configure(call, &input.bucket, &UndoEdit::Versioning(is_enabled), None).await
}

/// Rewrites one of the bucket's settings, and sets or removes the document that it came from.
pub(crate) async fn configure<O: Default>(
    call: &Call,
    bucket: &str,
    edit: &UndoEdit,
    source: Option<(&str, Option<&str>)>,
) -> S3Result<O> {
    match call.buckets().edit_undo(&call.bucket(bucket).await?, edit, source).await {
        Err(error) if matches!(error.code, Code::ConditionFailed(_)) => {
            Err(s3_error!(InvalidBucketState, "{}", error.message))
        }
        edited => edited.or_s3().map(|()| O::default()),
    }
}

impl Call {
    pub(crate) fn versions(&self) -> VersionApi<'_> {
        self.backend.api.versions(&self.context)
    }

    /// From the cached settings.
    pub(crate) async fn policy<T>(
        &self,
        bucket: &BucketName,
        read: impl FnOnce(&UndoPolicy) -> T,
    ) -> S3Result<T> {
        self.versions().policy(bucket, read).await.or_s3()
    }

    /// `None`: the current object. In a bucket without versions that is what `null` names.
    pub(crate) async fn version(
        &self,
        bucket: &BucketName,
        text: Option<&str>,
    ) -> S3Result<Option<VersionId>> {
        match text.map(str::parse).transpose().or_s3()? {
            Some(VersionId::Null) if !self.policy(bucket, UndoPolicy::has_versions).await? => Ok(None),
            id => Ok(id),
        }
    }

    pub(crate) async fn head_version(&self, name: &ObjectName, id: Option<VersionId>) -> S3Result<Object> {
        let Some(id) = id else { return Ok(self.head(name).await?.1) };
        let entry =
            Box::pin(self.versions().head(name, Some(id))).await.or_absent(S3ErrorCode::NoSuchVersion)?;
        if !entry.is_marker() {
            return Ok(entry.object);
        }
        let mut refusal = s3_error!(MethodNotAllowed, "this version is a delete marker");
        refusal.set_headers(marker_headers(Some(id)));
        Err(refusal)
    }

    pub(crate) async fn open_version(&self, name: &ObjectName, id: Option<VersionId>) -> S3Result<Opened> {
        let Some(id) = id else { return self.open(name).await };
        let opened = Box::pin(self.versions().open(name, id)).await;
        if opened.as_ref().is_err_and(|error| error.code == Code::Invalid) {
            Box::pin(self.head_version(name, Some(id))).await?;
        }
        opened.or_absent(S3ErrorCode::NoSuchVersion)
    }

    /// For a key without an object. It tells whether a delete marker is the reason.
    pub(crate) async fn no_such_key(&self, name: &ObjectName) -> S3Error {
        let marker = match self.policy(&name.bucket, UndoPolicy::has_versions).await {
            Ok(true) => self.versions().marker(name).await.ok().flatten(),
            _ => None,
        };
        let mut error = s3_error!(NoSuchKey, "The specified key does not exist.");
        error.set_headers(marker_headers(marker));
        error
    }

    /// An object's version id. `None`: the bucket has no versions.
    pub(crate) async fn id_of(&self, bucket: &BucketName, object: &Object) -> Option<String> {
        let id = VersionId::of(object);
        let is_shown =
            id != VersionId::Null || self.policy(bucket, UndoPolicy::has_versions).await.unwrap_or(false);
        is_shown.then(|| id.to_string())
    }

    /// Tells the id of a new object, and when it expires.
    pub(crate) async fn describe_written(&mut self, name: &ObjectName, object: &Object) {
        self.response_headers
            .extend(node_objects::numbered_id(object).map(|id| (VERSION_ID, ascii(id.to_string()))));
        let expiration = lifecycle::header(self, name, object).await;
        self.response_headers.extend(expiration);
    }

    /// Tells the id and the lock of an object that is read, and of a current one when it expires.
    pub(crate) async fn describe_read(&mut self, name: &ObjectName, object: &Object, is_current: bool) {
        let id = self.id_of(&name.bucket, object).await;
        self.response_headers.extend(id.map(|id| (VERSION_ID, ascii(id))));
        if is_current {
            let expiration = lifecycle::header(self, name, object).await;
            self.response_headers.extend(expiration);
        }
        if !self.has_key_for(name, &[Verb::Read]) {
            return;
        }
        if let count @ 1.. = super::tags::of_object(object).len() {
            self.response_headers.insert("x-amz-tagging-count", count.into());
        }
        if self.is_signed
            && ["GetObjectRetention", "GetObjectLegalHold"]
                .iter()
                .all(|action| self.may(action, &name.bucket, name.key.as_str()))
        {
            lock::describe(&mut self.response_headers, object);
        }
    }
}

fn marker_headers(marker: Option<VersionId>) -> HeaderMap {
    let flag = (DELETE_MARKER, HeaderValue::from_static(if marker.is_some() { "true" } else { "false" }));
    marker.map(|id| (VERSION_ID, ascii(id.to_string()))).into_iter().chain([flag]).collect()
}
