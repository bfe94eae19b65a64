//! Calls on buckets.

use holdfast_core::access::{Acl, BucketPolicy, Verb};
use holdfast_core::error::Code;
use holdfast_core::ids::BucketName;
pub(crate) use node_s3_formats::{from_xml, to_xml};
use s3s::dto::*;
use s3s::{S3ErrorCode, S3Result, s3_error};

use super::attributes::timestamp;
use super::calls::Call;
use super::error::OrS3 as _;

/// A cluster has one account, and accepts signatures for any region.
pub(crate) const OWNER: &str = "holdfast";
const REGION: &str = "us-east-1";

pub(crate) async fn list_buckets(call: &Call, input: ListBucketsInput) -> S3Result<ListBucketsOutput> {
    let max @ 1..=10_000 = input.max_buckets.unwrap_or(10_000) else {
        return Err(s3_error!(InvalidArgument, "max-buckets is from 1 to 10000"));
    };
    let mut all = call.buckets().list().await.or_s3()?;
    all.retain(|bucket| {
        bucket.name.starts_with(input.prefix.as_deref().unwrap_or_default())
            && Some(&bucket.name) > input.continuation_token.as_ref()
    });
    let continuation_token = (all.len() > max as usize).then(|| all[max as usize - 1].name.clone());
    let buckets = all.into_iter().take(max as usize).map(|bucket| Bucket {
        bucket_arn: None,
        name: Some(bucket.name),
        creation_date: Some(timestamp(bucket.created_unix_ms)),
        bucket_region: None,
    });
    Ok(ListBucketsOutput {
        buckets: Some(buckets.collect()),
        continuation_token,
        owner: Some(owner()),
        prefix: input.prefix,
    })
}

/// Creating one's own bucket again succeeds, as in us-east-1.
pub(crate) async fn create_bucket(call: &Call, input: CreateBucketInput) -> S3Result<CreateBucketOutput> {
    if !s3s::path::check_bucket_name(&input.bucket) && call.bucket(&input.bucket).await.is_err() {
        return Err(s3_error!(
            InvalidBucketName,
            "a new bucket's name has 3 to 63 of a-z, 0-9, '-' and '.', and is not an IP address"
        ));
    }
    let configuration = input.create_bucket_configuration.unwrap_or_default();
    if configuration.tags.is_some_and(|tags| !tags.is_empty()) {
        return Err(s3_error!(
            UnsupportedArgument,
            "CreateBucket takes no tags: set them with PutBucketTagging"
        ));
    }
    let region = configuration.location_constraint.as_ref().map_or("", BucketLocationConstraint::as_str);
    if !region.is_empty() && BucketName::new(&region.to_ascii_lowercase().replace('_', "-")).is_err() {
        return Err(s3_error!(
            InvalidLocationConstraint,
            "a region has at most 63 letters, digits, '-', '_' and '.'"
        ));
    }
    let bucket = BucketName::new(&input.bucket).or_s3()?;
    let acl = super::acl::canned(call)?.filter(|_| !call.backend.options.is_minio).unwrap_or_default();
    let created = match (input.object_lock_enabled_for_bucket == Some(true), acl) {
        (false, Acl::Private) => call.buckets().create(&bucket, region).await,
        (has_lock, acl) => call.buckets().create_with(&bucket, region, has_lock, acl).await,
    };
    if created.is_ok()
        && call.is_signed
        && super::acl::canned(call)? == Some(Acl::Private)
        && call.buckets().settings(&bucket).await.is_ok_and(|found| found.acl != Acl::Private)
    {
        // rclone asks so before each upload, and takes this code to mean that it can go on.
        return Err(s3_error!(BucketAlreadyOwnedByYou, "the bucket exists, and keeps its public ACL"));
    }
    match created {
        // Clients take the other code for success.
        Err(error) if matches!(error.code, Code::ConditionFailed(_)) && acl != Acl::Private => {
            Err(s3_error!(BucketAlreadyExists, "{}", error.message))
        }
        Err(error) if matches!(error.code, Code::ConditionFailed(_)) => {
            Err(s3_error!(BucketAlreadyOwnedByYou, "{}", error.message))
        }
        Err(error) if error.code == Code::QuotaExceeded => {
            Err(s3_error!(TooManyBuckets, "{}", error.message))
        }
        created => created
            .or_s3()
            .map(|()| CreateBucketOutput { location: Some(format!("/{}", input.bucket)), bucket_arn: None }),
    }
}

pub(crate) async fn delete_bucket(call: &Call, input: DeleteBucketInput) -> S3Result<DeleteBucketOutput> {
    let bucket = BucketName::new(&input.bucket).or_s3()?;
    match call.buckets().delete(&bucket).await {
        Err(error) if matches!(error.code, Code::ConditionFailed(_)) => {
            return Err(s3_error!(BucketNotEmpty, "{}", error.message));
        }
        deleted => deleted.or_absent(S3ErrorCode::NoSuchBucket)?,
    }
    Ok(DeleteBucketOutput::default())
}

pub(crate) async fn head_bucket(call: &Call, input: HeadBucketInput) -> S3Result<HeadBucketOutput> {
    let region = call.buckets().region(&call.bucket(&input.bucket).await?).await.or_s3()?;
    Ok(HeadBucketOutput {
        bucket_region: region.or(call.backend.options.region.clone()).or_else(|| Some(REGION.to_owned())),
        ..Default::default()
    })
}

pub(crate) async fn get_bucket_location(
    call: &Call,
    input: GetBucketLocationInput,
) -> S3Result<GetBucketLocationOutput> {
    let region = call.buckets().region(&call.bucket(&input.bucket).await?).await.or_s3()?;
    Ok(GetBucketLocationOutput {
        location_constraint: region.or(call.backend.options.region.clone()).map(Into::into),
    })
}

/// A bucket's settings, for a caller with some right to it.
pub(crate) async fn settings(call: &Call, bucket: &str) -> S3Result<BucketPolicy> {
    call.buckets().settings(&call.bucket(bucket).await?).await.or_s3()
}

pub(crate) fn owner() -> Owner {
    Owner { display_name: Some(OWNER.to_owned()), id: Some(OWNER.to_owned()) }
}

/// A stored document on a bucket, for a caller with a key to it.
pub(crate) async fn attribute(call: &Call, bucket: &str, name: &str) -> S3Result<Option<String>> {
    if !call.is_signed || !call.buckets().is_in_scope(&BucketName::new(bucket).or_s3()?, None, &Verb::ALL) {
        return Err(s3_error!(AccessDenied, "reading a bucket's configuration needs a signed request"));
    }
    call.buckets().attribute(&call.bucket(bucket).await?, name).await.or_s3()
}

pub(crate) async fn set_attribute<O: Default>(
    call: &Call,
    bucket: &str,
    name: &str,
    text: Option<String>,
) -> S3Result<O> {
    call.buckets()
        .set_attribute(&call.bucket(bucket).await?, name, text.as_deref())
        .await
        .or_s3()
        .map(|()| O::default())
}
