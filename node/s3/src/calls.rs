//! The supported S3 calls and their handlers. s3s answers all others with `NotImplemented`.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::access::{On, Verb};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::record::Object;
use holdfast_core::term::Version;
use http::HeaderMap;
use node_http::caller::context_of;
use node_http::metrics::Metrics;
use node_http::read::{LISTING_BYTES, OBJECT_BYTES};
use node_objects::{Buckets, Charge, ObjectApi, Opened, RequestContext, object_of};
use s3s::{S3, S3Request, S3Response, S3Result, dto, s3_error};

use super::error::OrS3 as _;
use super::gate::Passed;
use super::intake::Intake;
use super::normalize::Aside;
use super::{
    S3Options, absent, acl, buckets, complete, copy, cors, delete, encryption, get, lifecycle, list,
    list_versions, lock, multipart, notification, policy, put, tags, version, website,
};

/// What the handlers use of the client port.
#[derive(Clone)]
pub(crate) struct Backend {
    pub(crate) api: Arc<ObjectApi>,
    pub(crate) metrics: Metrics,
    pub(crate) options: Arc<S3Options>,
}

/// One request, without its parsed input.
pub(crate) struct Call {
    pub(crate) backend: Backend,
    pub(crate) context: RequestContext,
    pub(crate) uri: http::Uri,
    pub(crate) headers: HeaderMap,
    pub(crate) aside: Aside,
    pub(crate) intake: Intake,
    pub(crate) is_signed: bool,
    /// Its signature is in an `Authorization` header.
    pub(crate) has_authorization: bool,
    /// How long its presigned URL still lasts.
    pub(crate) url_lifetime: Option<Duration>,
    /// For what it reads.
    pub(crate) charge: Arc<Charge>,
    /// Added to a successful response.
    pub(crate) response_headers: HeaderMap,
    pub(crate) response_extensions: http::Extensions,
}

macro_rules! calls {
    ($($module:ident::$call:ident($input:ident) -> $output:ident;)*) => {
        #[async_trait::async_trait]
        impl S3 for Backend {
            $(async fn $call(&self, request: S3Request<dto::$input>) -> S3Result<S3Response<dto::$output>> {
                let (mut call, input) = Call::new(self, request);
                call.reserve(stringify!($call)).await?;
                let output = $module::$call(&mut call, input).await?;
                encryption::describe(&mut call, stringify!($module));
                call.settle();
                Ok(S3Response { output, status: None, headers: call.response_headers, extensions: call.response_extensions })
            })*
        }
    };
}

calls! {
    absent::get_bucket_replication(GetBucketReplicationInput) -> GetBucketReplicationOutput;
    absent::delete_bucket_replication(DeleteBucketReplicationInput) -> DeleteBucketReplicationOutput;
    absent::get_public_access_block(GetPublicAccessBlockInput) -> GetPublicAccessBlockOutput;
    absent::delete_public_access_block(DeletePublicAccessBlockInput) -> DeletePublicAccessBlockOutput;
    absent::get_bucket_ownership_controls(GetBucketOwnershipControlsInput) -> GetBucketOwnershipControlsOutput;
    absent::delete_bucket_ownership_controls(DeleteBucketOwnershipControlsInput) -> DeleteBucketOwnershipControlsOutput;
    absent::get_bucket_logging(GetBucketLoggingInput) -> GetBucketLoggingOutput;
    absent::get_bucket_accelerate_configuration(GetBucketAccelerateConfigurationInput) -> GetBucketAccelerateConfigurationOutput;
    absent::get_bucket_request_payment(GetBucketRequestPaymentInput) -> GetBucketRequestPaymentOutput;
    acl::get_bucket_acl(GetBucketAclInput) -> GetBucketAclOutput;
    acl::put_bucket_acl(PutBucketAclInput) -> PutBucketAclOutput;
    acl::get_object_acl(GetObjectAclInput) -> GetObjectAclOutput;
    acl::put_object_acl(PutObjectAclInput) -> PutObjectAclOutput;
    buckets::list_buckets(ListBucketsInput) -> ListBucketsOutput;
    buckets::create_bucket(CreateBucketInput) -> CreateBucketOutput;
    buckets::delete_bucket(DeleteBucketInput) -> DeleteBucketOutput;
    buckets::head_bucket(HeadBucketInput) -> HeadBucketOutput;
    buckets::get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput;
    complete::complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput;
    copy::copy_object(CopyObjectInput) -> CopyObjectOutput;
    copy::upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput;
    cors::get_bucket_cors(GetBucketCorsInput) -> GetBucketCorsOutput;
    cors::put_bucket_cors(PutBucketCorsInput) -> PutBucketCorsOutput;
    cors::delete_bucket_cors(DeleteBucketCorsInput) -> DeleteBucketCorsOutput;
    delete::delete_object(DeleteObjectInput) -> DeleteObjectOutput;
    delete::delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput;
    encryption::get_bucket_encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput;
    encryption::put_bucket_encryption(PutBucketEncryptionInput) -> PutBucketEncryptionOutput;
    encryption::delete_bucket_encryption(DeleteBucketEncryptionInput) -> DeleteBucketEncryptionOutput;
    get::get_object(GetObjectInput) -> GetObjectOutput;
    get::head_object(HeadObjectInput) -> HeadObjectOutput;
    get::get_object_attributes(GetObjectAttributesInput) -> GetObjectAttributesOutput;
    lifecycle::get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput) -> GetBucketLifecycleConfigurationOutput;
    lifecycle::put_bucket_lifecycle_configuration(PutBucketLifecycleConfigurationInput) -> PutBucketLifecycleConfigurationOutput;
    lifecycle::delete_bucket_lifecycle(DeleteBucketLifecycleInput) -> DeleteBucketLifecycleOutput;
    list::list_objects(ListObjectsInput) -> ListObjectsOutput;
    list::list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output;
    list_versions::list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput;
    lock::get_object_lock_configuration(GetObjectLockConfigurationInput) -> GetObjectLockConfigurationOutput;
    lock::put_object_lock_configuration(PutObjectLockConfigurationInput) -> PutObjectLockConfigurationOutput;
    lock::get_object_retention(GetObjectRetentionInput) -> GetObjectRetentionOutput;
    lock::put_object_retention(PutObjectRetentionInput) -> PutObjectRetentionOutput;
    lock::get_object_legal_hold(GetObjectLegalHoldInput) -> GetObjectLegalHoldOutput;
    lock::put_object_legal_hold(PutObjectLegalHoldInput) -> PutObjectLegalHoldOutput;
    multipart::create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput;
    multipart::upload_part(UploadPartInput) -> UploadPartOutput;
    multipart::abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput;
    multipart::list_parts(ListPartsInput) -> ListPartsOutput;
    multipart::list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput;
    notification::get_bucket_notification_configuration(GetBucketNotificationConfigurationInput) -> GetBucketNotificationConfigurationOutput;
    notification::put_bucket_notification_configuration(PutBucketNotificationConfigurationInput) -> PutBucketNotificationConfigurationOutput;
    policy::get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput;
    policy::put_bucket_policy(PutBucketPolicyInput) -> PutBucketPolicyOutput;
    policy::delete_bucket_policy(DeleteBucketPolicyInput) -> DeleteBucketPolicyOutput;
    policy::get_bucket_policy_status(GetBucketPolicyStatusInput) -> GetBucketPolicyStatusOutput;
    put::put_object(PutObjectInput) -> PutObjectOutput;
    tags::get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput;
    tags::put_object_tagging(PutObjectTaggingInput) -> PutObjectTaggingOutput;
    tags::delete_object_tagging(DeleteObjectTaggingInput) -> DeleteObjectTaggingOutput;
    tags::get_bucket_tagging(GetBucketTaggingInput) -> GetBucketTaggingOutput;
    tags::put_bucket_tagging(PutBucketTaggingInput) -> PutBucketTaggingOutput;
    tags::delete_bucket_tagging(DeleteBucketTaggingInput) -> DeleteBucketTaggingOutput;
    version::get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput;
    version::put_bucket_versioning(PutBucketVersioningInput) -> PutBucketVersioningOutput;
    website::get_bucket_website(GetBucketWebsiteInput) -> GetBucketWebsiteOutput;
    website::put_bucket_website(PutBucketWebsiteInput) -> PutBucketWebsiteOutput;
    website::delete_bucket_website(DeleteBucketWebsiteInput) -> DeleteBucketWebsiteOutput;
}

impl Call {
    fn new<I>(backend: &Backend, mut request: S3Request<I>) -> (Self, I) {
        let Passed { is_signed, has_authorization, url_lifetime, aside, .. } =
            request.extensions.remove().unwrap_or_default();
        let context = context_of(&request.extensions);
        let call = Self {
            backend: backend.clone(),
            charge: backend.api.budgets().reads.charge(&context.principal),
            context,
            intake: Intake::of(&request.extensions),
            uri: request.uri,
            headers: request.headers,
            aside,
            has_authorization,
            url_lifetime,
            is_signed,
            response_headers: HeaderMap::new(),
            response_extensions: http::Extensions::new(),
        };
        (call, request.input)
    }

    /// Waits for the memory that this call's response may take.
    async fn reserve(&mut self, call: &str) -> S3Result {
        let bytes = match call {
            "get_object" => OBJECT_BYTES,
            _ if call.starts_with("list_") => LISTING_BYTES,
            _ => return Ok(()),
        };
        self.charge.reserve(bytes).await.or_s3()?;
        self.context = self.context.renewed();
        Ok(())
    }

    /// Unless the call has said what its response holds, that counts as it leaves.
    fn settle(&mut self) {
        self.response_extensions.get_or_insert_with(|| {
            self.charge.trim(0);
            self.charge.clone()
        });
    }

    pub(crate) fn api(&self) -> &ObjectApi {
        &self.backend.api
    }

    pub(crate) fn buckets(&self) -> Buckets<'_> {
        self.api().buckets(&self.context).in_mode(self.backend.options.is_minio)
    }

    /// Whether the caller's key has one of `verbs` on the object. Public rules give no right to tags, ACLs and locks.
    pub(crate) fn has_key_for(&self, name: &ObjectName, verbs: &[Verb]) -> bool {
        self.buckets().is_in_scope(&name.bucket, Some(name.key.as_str()), verbs)
    }

    /// False if the caller's IAM policies lack this action on the object.
    pub(crate) fn may(&self, action: &str, bucket: &BucketName, key: &str) -> bool {
        self.context.principal.caller().is_within_policies(&[action], bucket.as_str(), On::Object(key))
    }

    /// Errors unless it [has](Self::has_key_for).
    pub(crate) fn check_key_for(&self, name: &ObjectName, verb: Verb) -> S3Result {
        let refusal = || {
            s3_error!(
                AccessDenied,
                "tags, ACLs and locks need a request signed by a key that may {} this object",
                verb.name()
            )
        };
        self.has_key_for(name, &[verb]).then_some(()).ok_or_else(refusal)
    }

    /// A bucket that exists, and that the caller has some right to.
    pub(crate) async fn bucket(&self, name: &str) -> S3Result<BucketName> {
        let bucket = BucketName::new(name).or_s3()?;
        self.buckets().check_visible(&bucket).await.or_s3()?;
        self.check_exists(&bucket).await?;
        Ok(bucket)
    }

    pub(crate) async fn check_exists(&self, bucket: &BucketName) -> S3Result {
        bucket_found(self.api().buckets(&self.context.renewed()).exists(bucket).await)
    }

    /// A name that the caller may write, in a bucket that exists.
    pub(crate) async fn writable(&self, bucket: &str, key: &str) -> S3Result<ObjectName> {
        self.changeable(bucket, key, &[Verb::Create, Verb::Replace]).await
    }

    pub(crate) async fn changeable(&self, bucket: &str, key: &str, verbs: &[Verb]) -> S3Result<ObjectName> {
        let name = ObjectName::new(bucket, key).or_s3()?;
        bucket_found(
            self.api().buckets(&self.context.renewed()).exists_for_write(&name.bucket, key, verbs).await,
        )?;
        Ok(name)
    }

    pub(crate) async fn open(&self, name: &ObjectName) -> S3Result<Opened> {
        self.found(name, self.backend.api.open(&self.context.renewed(), name.clone()).await).await
    }

    pub(crate) async fn head(&self, name: &ObjectName) -> S3Result<(Version, Object)> {
        let record = self.api().head(&self.context.renewed(), name.clone()).await;
        self.found(name, record.and_then(|record| Ok((record.version, object_of(&record)?.clone())))).await
    }

    async fn found<T>(&self, name: &ObjectName, result: Result<T, Error>) -> S3Result<T> {
        if result.as_ref().is_err_and(|error| error.code == Code::NotFound) {
            Box::pin(self.check_exists(&name.bucket)).await?;
            return Err(Box::pin(self.no_such_key(name)).await);
        }
        result.or_s3()
    }
}

fn bucket_found(exists: Result<bool, Error>) -> S3Result {
    exists
        .or_s3()?
        .then_some(())
        .ok_or_else(|| s3_error!(NoSuchBucket, "The specified bucket does not exist"))
}
