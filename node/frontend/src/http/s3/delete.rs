//! DeleteObject and DeleteObjects.

use futures_util::{StreamExt as _, stream};
use holdfast_core::access::Verb;
use s3s::dto::*;
use s3s::{S3ErrorCode, S3Result, s3_error};

use super::calls::Call;
use super::error::OrS3 as _;
use super::unsupported::check_version;
use super::{conditions, text};

/// The keys of one request, as in S3.
const KEYS_MAX: usize = 1000;
/// Deletes in flight for one request.
const DELETES: usize = 32;

pub(super) async fn delete_object(call: &Call, input: DeleteObjectInput) -> S3Result<DeleteObjectOutput> {
    delete(call, &input.bucket, &input.key, text(&call.headers, "if-match")).await?;
    Ok(DeleteObjectOutput::default())
}

pub(super) async fn delete_objects(call: &Call, input: DeleteObjectsInput) -> S3Result<DeleteObjectsOutput> {
    let (Delete { objects, quiet }, bucket) = (input.delete, &input.bucket);
    if !(1..=KEYS_MAX).contains(&objects.len()) {
        return Err(s3_error!(MalformedXML, "a request deletes 1 to 1000 keys"));
    }
    call.bucket(bucket).await?;
    call.api().admit_batch(&call.context, objects.len()).or_s3()?;
    let mut results = stream::iter(objects)
        .map(|object| async move { (delete_listed(call, bucket, &object).await, object) })
        .buffered(DELETES);
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    while let Some((result, ObjectIdentifier { key, version_id, .. })) = results.next().await {
        match result {
            Ok(()) => deleted.push(DeletedObject { key: Some(key), version_id, ..Default::default() }),
            Err(error) => errors.push(Error {
                code: Some(error.code().as_str().to_owned()),
                message: error.message().map(str::to_owned),
                key: Some(key),
                version_id,
            }),
        }
    }
    Ok(DeleteObjectsOutput {
        deleted: (quiet != Some(true)).then_some(deleted),
        errors: Some(errors),
        ..Default::default()
    })
}

async fn delete_listed(call: &Call, bucket: &str, object: &ObjectIdentifier) -> S3Result {
    check_version(object.version_id.as_deref())?;
    if object.size.is_some() || object.last_modified_time.is_some() {
        return Err(s3_error!(NotImplemented, "a condition on size or time is not supported"));
    }
    delete(call, bucket, &object.key, object.e_tag.as_ref().map(ETag::value)).await
}

async fn delete(call: &Call, bucket: &str, key: &str, if_match: Option<&str>) -> S3Result {
    let name = call.changeable(bucket, key, &[Verb::Delete]).await?;
    let condition = match conditions::resolve(call, &name, if_match, None).await {
        Err(error) if *error.code() == S3ErrorCode::NoSuchKey => return Ok(()),
        condition => condition?,
    };
    call.api().delete(&call.context.renewed(), name, None, condition, false).await.map(drop).or_s3()
}
