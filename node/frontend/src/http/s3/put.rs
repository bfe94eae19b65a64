//! PutObject and POST forms, and the head of every new object.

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
use super::checksum::{Digests, checksum_in, with_checksum};
use super::error::OrS3 as _;
use super::lock::{self, lock_in};
use super::payload::{Payload, Target};
use super::unsupported::check_option;
use super::{conditions, tags};

/// Attempts to change the head of an object that others keep writing.
const EDITS_MAX: u32 = 8;

/// The head that an S3 message describes, without tags.
macro_rules! head_in {
    ($name:expr, $input:expr) => {
        $crate::http::s3::put::head(
            $name,
            $input.content_type.clone(),
            $input.metadata.clone(),
            [
                &$input.cache_control,
                &$input.content_disposition,
                &$input.content_encoding,
                &$input.content_language,
            ],
            $input.expires.as_ref(),
        )
    };
}
pub(super) use head_in;

pub(super) async fn put_object(call: &mut Call, input: PutObjectInput) -> S3Result<PutObjectOutput> {
    let name = call.writable(&input.bucket, &input.key).await?;
    let head = tags::tagged(head_in!(&name, input)?, &tags::of_header(input.tagging.as_deref()))?;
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
pub(super) async fn store(call: &Call, name: ObjectName, head: Head, payload: Payload) -> S3Result<Object> {
    let condition = conditions::of_write(call, &name).await?;
    let stored = payload.store(call, Target::Object(StreamedPut::new(name.clone(), condition, head))).await;
    conditions::explain(call, &name, condition, stored).await
}

/// Only the fields count: a form's headers are not signed.
pub(super) async fn post_object(call: &mut Call, input: PostObjectInput) -> S3Result<PostObjectOutput> {
    let name = call.writable(&input.bucket, &input.key).await?;
    // s3s would refuse it after the object is stored.
    if input
        .success_action_redirect
        .as_ref()
        .is_some_and(|url| !url.parse().is_ok_and(|url: http::Uri| url.scheme().is_some()))
    {
        return Err(s3_error!(InvalidArgument, "success_action_redirect must be an absolute URL"));
    }
    check_one_type(input.content_type.as_deref().unwrap_or_default())?;
    call.intake
        .form_fields()
        .iter()
        .try_for_each(|(name, value)| check_option(if name == "acl" { "x-amz-acl" } else { name }, value))?;
    let tags = match call.intake.form_fields().get("tagging") {
        Some(xml) => super::buckets::from_xml::<Tagging>(xml)?.tag_set,
        None => tags::of_header(input.tagging.as_deref()),
    };
    let head =
        lock::locked(call, &name, tags::tagged(head_in!(&name, input)?, &tags)?, lock_in!(input)?).await?;
    let [if_match, if_none_match] = [&input.if_match, &input.if_none_match]
        .map(|tag| tag.as_ref().map(|tag| tag.as_etag().map_or("*", ETag::value)));
    let condition = conditions::resolve(call, &name, if_match, if_none_match).await?;
    let payload =
        Payload::sent(call, input.body, Digests::new(input.content_md5.as_deref(), checksum_in!(input))?);
    let object = payload.store(call, Target::Object(StreamedPut::new(name.clone(), condition, head))).await?;
    call.describe_written(&name, &object).await;
    let etag = etag(&object);
    call.response_headers.extend(etag.to_http_header().map(|value| (http::header::ETAG, value)));
    // s3s omits the quotes in a redirect.
    let etag = if input.success_action_redirect.is_some() {
        ETag::Strong(format!("\"{}\"", etag.value()))
    } else {
        etag
    };
    Ok(PostObjectOutput { e_tag: Some(etag), ..Default::default() })
}

/// Browsers take the last type of a list, and s3s checks a policy's `starts-with` only against the first. A comma in a
/// parameter, as in `codecs=vp8,opus`, makes no list.
fn check_one_type(content_type: &str) -> S3Result {
    match content_type.split_once(',') {
        Some((_, rest)) if rest.contains('/') => {
            Err(s3_error!(AccessDenied, "a form's Content-Type must be one media type, not a list"))
        }
        _ => Ok(()),
    }
}

/// Changes an object's head by compare-and-swap.
pub(super) async fn edit_head(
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

/// `headers` are the first four of [`STORED_HEADERS`].
pub(super) fn head(
    name: &ObjectName,
    content_type: Option<String>,
    metadata: Option<Metadata>,
    headers: [&Option<String>; 4],
    expires: Option<&Timestamp>,
) -> S3Result<Head> {
    let metadata = metadata.unwrap_or_default();
    if metadata.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > METADATA_BYTES_MAX {
        return Err(s3_error!(
            MetadataTooLarge,
            "the metadata has at most 2048 bytes, names and values together"
        ));
    }
    let mut date = Vec::new();
    expires
        .map_or(Ok(()), |at| at.format(TimestampFormat::HttpDate, &mut date))
        .map_err(|_| s3_error!(InvalidArgument, "Expires is not a date"))?;
    let [cache, disposition, encoding, language] = headers.map(|value| value.as_deref().unwrap_or_default());
    let encoding =
        encoding.split(',').filter(|coding| coding.trim() != "aws-chunked").collect::<Vec<_>>().join(",");
    let values = [cache, disposition, encoding.trim(), language, str::from_utf8(&date).unwrap_or_default()];
    let headers = STORED_HEADERS.into_iter().zip(values).filter(|(_, value)| !value.is_empty());
    let headers =
        headers.map(|(name, value)| (name.to_owned(), utf8_percent_encode(value, CONTROLS).to_string()));
    check_head(name, content_type.unwrap_or_default(), metadata.into_iter().collect(), headers.collect())
        .or_s3()
}
