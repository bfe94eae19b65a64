//! The multipart calls, except for completing and copying.

use std::collections::BTreeMap;

use holdfast_core::ids::{ObjectName, UploadId};
use node_objects::{MultipartUpload as Upload, OpenUpload, PARTS_MAX};
use s3s::S3ErrorCode::NoSuchUpload;
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::attributes::{checksum, etag, of_checksum, timestamp};
use super::buckets::owner;
use super::calls::Call;
use super::checksum::{Algorithm, Checksum, Digests, with_checksum};
use super::error::OrS3 as _;
use super::list::{Scope, page_size};
use super::lock::{self, lock_in};
use super::payload::{Payload, Target};
use super::{acl, put, tags};

pub(crate) async fn create_multipart_upload(
    call: &Call,
    input: CreateMultipartUploadInput,
) -> S3Result<CreateMultipartUploadOutput> {
    let name = call.writable(&input.bucket, &input.key).await?;
    let head = tags::tagged(
        put::head(call, &name, input.content_type.clone(), input.metadata.clone())?,
        &tags::of_header(input.tagging.as_deref()),
    )?;
    let head = acl::with_acl(head, acl::of_new(call, &name).await?);
    let mut head = lock::locked(call, &name, head, lock_in!(input)?).await?;
    let algorithm =
        input.checksum_algorithm.as_ref().map(|name| Algorithm::parse(name.as_str())).transpose()?;
    let kind = match (algorithm, input.checksum_type.as_ref().map(ChecksumType::as_str)) {
        (None, None) => None,
        (Some(Algorithm::Crc64Nvme), None) => Some(ChecksumType::FULL_OBJECT),
        (Some(algorithm), Some(ChecksumType::FULL_OBJECT)) if algorithm.crc().is_some() => {
            Some(ChecksumType::FULL_OBJECT)
        }
        (Some(algorithm), None | Some(ChecksumType::COMPOSITE)) if algorithm != Algorithm::Crc64Nvme => {
            Some(ChecksumType::COMPOSITE)
        }
        _ => return Err(s3_error!(InvalidRequest, "this checksum type cannot be used with this algorithm")),
    };
    head.headers.extend(
        algorithm
            .zip(kind)
            .map(|(algorithm, kind)| of_checksum(&Checksum { algorithm, value: kind.to_owned() })),
    );
    let id = call.api().multipart().create(&call.context, &name, head).await.or_s3()?;
    Ok(CreateMultipartUploadOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(id.to_string()),
        checksum_algorithm: input.checksum_algorithm,
        checksum_type: kind.map(ChecksumType::from_static),
        ..Default::default()
    })
}

pub(crate) async fn upload_part(call: &Call, input: UploadPartInput) -> S3Result<UploadPartOutput> {
    let number = part_number(input.part_number)?;
    let (upload, digests) =
        open(call, [&input.bucket, &input.key, &input.upload_id], Digests::of_headers(&call.headers)?)
            .await?;
    let part = Payload::sent(call, input.body, digests).store(call, Target::Part(&upload, number)).await?;
    Ok(with_checksum!(
        UploadPartOutput { e_tag: Some(etag(&part)), ..Default::default() },
        checksum(&part.headers)
    ))
}

pub(crate) async fn abort_multipart_upload(
    call: &Call,
    input: AbortMultipartUploadInput,
) -> S3Result<AbortMultipartUploadOutput> {
    let (name, id) = locate(call, [&input.bucket, &input.key, &input.upload_id]).await?;
    call.api().multipart().abort(&call.context, &name, id).await.or_absent(NoSuchUpload)?;
    Ok(AbortMultipartUploadOutput::default())
}

pub(crate) async fn list_parts(call: &Call, input: ListPartsInput) -> S3Result<ListPartsOutput> {
    let (name, id) = locate(call, [&input.bucket, &input.key, &input.upload_id]).await?;
    let (after, max) = (input.part_number_marker.unwrap_or(0), page_size(input.max_parts)?);
    let (upload, parts) =
        call.api().multipart().inspect(&call.context, &name, id).await.or_absent(NoSuchUpload)?;
    if upload.result().is_some() {
        return Err(s3_error!(NoSuchUpload, "the upload was completed"));
    }
    let mut rest = parts.range(after.max(0) as u32 + 1..).map(|(number, part)| {
        let listed = Part {
            part_number: Some(*number as i32),
            e_tag: Some(etag(part)),
            size: Some(part.size as i64),
            last_modified: Some(timestamp(part.modified_unix_ms)),
            ..Default::default()
        };
        with_checksum!(listed, checksum(&part.headers))
    });
    let parts: Vec<_> = rest.by_ref().take(max).collect();
    let planned = checksum(&upload.head().headers);
    Ok(ListPartsOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        checksum_algorithm: planned.as_ref().map(|sum| ChecksumAlgorithm::from_static(sum.algorithm.name())),
        checksum_type: planned.map(|sum| sum.value.into()),
        is_truncated: Some(rest.next().is_some()),
        max_parts: Some(max as i32),
        part_number_marker: Some(after),
        next_part_number_marker: parts.last().and_then(|part| part.part_number),
        parts: Some(parts),
        owner: Some(owner()),
        initiator: Some(initiator()),
        storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
        ..Default::default()
    })
}

pub(crate) async fn list_multipart_uploads(
    call: &Call,
    input: ListMultipartUploadsInput,
) -> S3Result<ListMultipartUploadsOutput> {
    let scope = Scope::new(
        &input.bucket,
        input.prefix,
        input.delimiter,
        input.max_uploads,
        input.encoding_type.as_ref(),
    )?;
    let after_id =
        input.upload_id_marker.as_deref().and_then(|id| id.parse().ok()).unwrap_or(UploadId(u128::MAX));
    let after = (input.key_marker.unwrap_or_default(), Some(after_id));
    // The first entries after the marker. A common prefix has no id.
    let (mut first, mut is_truncated) = (BTreeMap::new(), false);
    let mut visit = |OpenUpload { key, id, created_unix_ms }| {
        let entry =
            match key[scope.prefix.len()..].find(&scope.delimiter).filter(|_| !scope.delimiter.is_empty()) {
                Some(at) => (key[..scope.prefix.len() + at + scope.delimiter.len()].to_owned(), None),
                None => (key, Some(id)),
            };
        if entry > after && first.insert(entry, created_unix_ms).is_none() && first.len() > scope.max {
            is_truncated = first.pop_last().is_some();
        }
    };
    call.api().multipart().list(&call.context, &scope.bucket, &scope.prefix, &mut visit).await.or_s3()?;
    call.check_exists(&scope.bucket).await?;
    let uploads = first.iter().filter_map(|((key, id), created_unix_ms)| {
        Some(MultipartUpload {
            upload_id: Some(id.as_ref()?.to_string()),
            key: Some(scope.encode(key)),
            initiated: Some(timestamp(*created_unix_ms)),
            owner: Some(owner()),
            initiator: Some(initiator()),
            storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
            ..Default::default()
        })
    });
    let prefixes = first
        .keys()
        .filter(|(_, id)| id.is_none())
        .map(|(prefix, _)| CommonPrefix { prefix: Some(scope.encode(prefix)) });
    let last = first.keys().next_back();
    Ok(ListMultipartUploadsOutput {
        bucket: Some(input.bucket),
        prefix: Some(scope.encode(&scope.prefix)),
        delimiter: scope.shown_delimiter(),
        encoding_type: input.encoding_type,
        key_marker: Some(scope.encode(&after.0)),
        upload_id_marker: Some(input.upload_id_marker.unwrap_or_default()),
        max_uploads: Some(scope.max as i32),
        is_truncated: Some(is_truncated && last.is_some()),
        next_key_marker: last.map(|(key, _)| scope.encode(key)),
        next_upload_id_marker: last.and_then(|(_, id)| id.map(|id| id.to_string())),
        uploads: Some(uploads.collect()),
        common_prefixes: Some(prefixes.collect()),
        ..Default::default()
    })
}

pub(crate) async fn locate(call: &Call, [bucket, key, id]: [&str; 3]) -> S3Result<(ObjectName, UploadId)> {
    Ok((
        call.writable(bucket, key).await?,
        id.parse().map_err(|_| s3_error!(NoSuchUpload, "this is not an upload id"))?,
    ))
}

/// The upload, and `digests` with the checksum that it needs of each part.
pub(crate) async fn open(call: &Call, place: [&str; 3], mut digests: Digests) -> S3Result<(Upload, Digests)> {
    let (name, id) = locate(call, place).await?;
    let upload = call.api().multipart().open(&call.context, &name, id).await.or_absent(NoSuchUpload)?;
    checksum(&upload.head().headers).map_or(Ok(()), |planned| digests.require(planned.algorithm))?;
    Ok((upload, digests))
}

pub(crate) fn part_number(number: i32) -> S3Result<u32> {
    u32::try_from(number)
        .ok()
        .filter(|number| (1..=PARTS_MAX).contains(number))
        .ok_or_else(|| s3_error!(InvalidArgument, "a part number is from 1 to 10000"))
}

fn initiator() -> Initiator {
    let Owner { display_name, id } = owner();
    Initiator { display_name, id }
}
