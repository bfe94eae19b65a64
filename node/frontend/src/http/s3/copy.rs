//! CopyObject and UploadPartCopy. The source streams through this node like the body of a put, so the copy has an MD5.

use std::ops::Range as Bytes;

use futures_util::StreamExt as _;
use holdfast_core::headers::without_attributes;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Object;
use node_objects::{Head, Opened};
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::attributes::{checksum, etag, timestamp};
use super::calls::Call;
use super::checksum::{Algorithm, Digests, with_checksum};
use super::error::OrS3 as _;
use super::payload::{Payload, Target};
use super::put::{self, head_in};
use super::unsupported::check_version;
use super::{conditions, multipart, tags};

const SOURCE_CONDITIONS: &str = "x-amz-copy-source-";

pub(super) async fn copy_object(call: &Call, input: CopyObjectInput) -> S3Result<CopyObjectOutput> {
    let (from, to) = (source_name(&input.copy_source)?, call.writable(&input.bucket, &input.key).await?);
    let replaces_head = replaces(input.metadata_directive.as_ref().map(MetadataDirective::as_str))?;
    let replaces_tags = replaces(input.tagging_directive.as_ref().map(TaggingDirective::as_str))?;
    let algorithm =
        input.checksum_algorithm.as_ref().map(|name| Algorithm::parse(name.as_str())).transpose()?;
    let head_from = |source: &Object| {
        check(call, SOURCE_CONDITIONS, source)?;
        let head = if replaces_head {
            head_in!(&to, input)?
        } else {
            Head { headers: without_attributes(source.headers.clone()), ..Head::of(source) }
        };
        tags::tagged(
            head,
            &if replaces_tags { tags::of_header(input.tagging.as_deref()) } else { tags::of_object(source) },
        )
    };
    let object = if from == to && algorithm.is_none() {
        if !replaces_head && !replaces_tags && input.storage_class.is_none() {
            return Err(s3_error!(
                InvalidRequest,
                "a copy of an object onto itself must change its metadata"
            ));
        }
        put::edit_head(call, &to, |source| {
            check(call, "", source)?;
            head_from(source)
        })
        .await?
    } else {
        let opened = call.open(&from).await?;
        let source = opened.object();
        let mut digests = Digests::default();
        algorithm
            .or(checksum(&source.headers).map(|sum| sum.algorithm))
            .map_or(Ok(()), |algorithm| digests.require(algorithm))?;
        put::store(call, to.clone(), head_from(source)?, payload(call, &opened, 0..source.size, digests))
            .await?
    };
    let result = CopyObjectResult {
        e_tag: Some(etag(&object)),
        last_modified: Some(timestamp(object.modified_unix_ms)),
        ..Default::default()
    };
    Ok(CopyObjectOutput {
        copy_object_result: Some(with_checksum!(result, checksum(&object.headers))),
        ..Default::default()
    })
}

pub(super) async fn upload_part_copy(
    call: &Call,
    input: UploadPartCopyInput,
) -> S3Result<UploadPartCopyOutput> {
    let (from, number) = (source_name(&input.copy_source)?, multipart::part_number(input.part_number)?);
    let (upload, digests) =
        multipart::open(call, [&input.bucket, &input.key, &input.upload_id], Digests::default()).await?;
    let opened = call.open(&from).await?;
    let source = opened.object();
    check(call, SOURCE_CONDITIONS, source)?;
    let range = match input.copy_source_range.as_deref().map(Range::parse) {
        None => 0..source.size,
        Some(Ok(Range::Int { first, last: Some(last) })) if last < source.size => first..last + 1,
        Some(Ok(Range::Int { last: Some(_), .. })) => {
            return Err(s3_error!(InvalidRange, "the source has {} bytes", source.size));
        }
        Some(_) => {
            return Err(s3_error!(InvalidArgument, "x-amz-copy-source-range must be bytes=FIRST-LAST"));
        }
    };
    let part = payload(call, &opened, range, digests).store(call, Target::Part(&upload, number)).await?;
    let result = CopyPartResult {
        e_tag: Some(etag(&part)),
        last_modified: Some(timestamp(part.modified_unix_ms)),
        ..Default::default()
    };
    Ok(UploadPartCopyOutput {
        copy_part_result: Some(with_checksum!(result, checksum(&part.headers))),
        ..Default::default()
    })
}

fn payload(call: &Call, source: &Opened, range: Bytes<u64>, digests: Digests) -> Payload {
    call.intake.begin_slow_work();
    let size = range.end - range.start;
    Payload::new(call, source.bytes(range).map(|piece| piece.or_s3()).boxed(), Some(size), digests)
}

fn source_name(source: &CopySource) -> S3Result<ObjectName> {
    let CopySource::Bucket { bucket, key, version_id } = source else {
        return Err(s3_error!(NotImplemented, "the source must be BUCKET/KEY"));
    };
    check_version(version_id.as_deref())?;
    ObjectName::new(bucket, key).or_s3()
}

fn check(call: &Call, prefix: &str, object: &Object) -> S3Result {
    conditions::is_modified(&call.headers, prefix, object)?.then_some(()).ok_or_else(conditions::failed)
}

fn replaces(directive: Option<&str>) -> S3Result<bool> {
    match directive {
        None | Some("COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(_) => Err(s3_error!(InvalidArgument, "a directive is COPY or REPLACE")),
    }
}
