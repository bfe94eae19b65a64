//! PutObject, and the head of every new object.

use holdfast_core::condition::Condition;
use holdfast_core::error::Code;
use holdfast_core::headers::STORED_HEADERS;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::{METADATA_BYTES_MAX, Object};
use node_objects::{Head, StreamedPut, check_head, object_of};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::attributes::{checksum, etag};
use super::calls::Call;
use super::checksum::{Digests, with_checksum};
use super::error::OrS3 as _;
use super::lock::{self, lock_in};
use super::payload::{Payload, Target};
use super::{acl, conditions, tags};

/// Attempts to change the head of an object that others keep writing.
const EDITS_MAX: u32 = 8;

pub(crate) async fn put_object(call: &mut Call, input: PutObjectInput) -> S3Result<PutObjectOutput> {
    let name = call.writable(&input.bucket, &input.key).await?;
    let head = tags::tagged(
        head(call, &name, input.content_type.clone(), input.metadata.clone())?,
        &tags::of_header(input.tagging.as_deref()),
    )?;
    let head = acl::with_acl(head, acl::of_new(call, &name).await?);
    let head = lock::locked(call, &name, head, lock_in!(input)?).await?;
    let payload = Payload::sent(call, input.body, Digests::of_headers(&call.headers)?);
    let object = store(call, name.clone(), head, payload).await?;
    call.describe_written(&name, &object).await;
    let checksum = checksum(&object.headers);
    let output = PutObjectOutput {
        e_tag: Some(etag(&object)),
        checksum_type: checksum.as_ref().map(|sum| sum.kind()),
        ..Default::default()
    };
    Ok(with_checksum!(output, checksum))
}

/// Stores an object under the conditions in the request's headers.
pub(crate) async fn store(call: &Call, name: ObjectName, head: Head, payload: Payload) -> S3Result<Object> {
    let condition = conditions::of_write(call, &name).await?;
    let stored = payload.store(call, Target::Object(StreamedPut::new(name.clone(), condition, head))).await;
    conditions::explain(call, &name, condition, stored).await
}

/// Changes an object's head by compare-and-swap.
pub(crate) async fn edit_head(
    call: &Call,
    name: &ObjectName,
    edit: impl Fn(&Object) -> S3Result<Head>,
) -> S3Result<Object> {
    for _ in 0..EDITS_MAX {
        let (version, object) = call.head(name).await?;
        let put = StreamedPut::new(name.clone(), Condition::IfVersion(version), edit(&object)?);
        match call.api().replace_head(&call.context, put).await {
            Err(error) if matches!(error.code, Code::ConditionFailed(_)) => {}
            record => return object_of(&record.or_s3()?).cloned().or_s3(),
        }
    }
    Err(conditions::conflict())
}

/// The head that a request describes, without attributes.
pub(crate) fn head(
    call: &Call,
    name: &ObjectName,
    content_type: Option<String>,
    metadata: Option<Metadata>,
) -> S3Result<Head> {
    let metadata = metadata.unwrap_or_default();
    if metadata.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > METADATA_BYTES_MAX {
        return Err(s3_error!(
            MetadataTooLarge,
            "the metadata has at most 2048 bytes, names and values together"
        ));
    }
    let [cache, disposition, encoding, language, expires] =
        call.aside.stored_headers.each_ref().map(String::as_str);
    let encoding =
        encoding.split(',').filter(|coding| coding.trim() != "aws-chunked").collect::<Vec<_>>().join(",");
    let values = [cache, disposition, encoding.trim(), language, expires];
    let headers = STORED_HEADERS.into_iter().zip(values).filter(|(_, value)| !value.is_empty());
    let headers = headers.map(|(name, value)| match name {
        "content-disposition" if call.versions().is_supported() => {
            (name.to_owned(), value.replace('\t', " "))
        }
        _ => (name.to_owned(), utf8_percent_encode(value, CONTROLS).to_string()),
    });
    check_head(name, content_type.unwrap_or_default(), metadata.into_iter().collect(), headers.collect())
        .or_s3()
}
