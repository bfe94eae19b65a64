//! CompleteMultipartUpload: checks the list of parts, and derives the object's ETag and checksum from them.

use holdfast_core::condition::Condition;
use holdfast_core::error::Code;
use holdfast_core::ids::ObjectName;
use holdfast_core::limit::Limit;
use holdfast_core::term::{Ballot, Version};
use holdfast_core::versions::UndoPolicy;
use node_objects::{Completion, MultipartUpload as Upload, Parts, numbered_id};
use s3s::S3ErrorCode::{self, NoSuchUpload};
use s3s::crypto::{Checksum as _, Md5};
use s3s::dto::{
    ChecksumType, CompleteMultipartUploadInput as Input, CompleteMultipartUploadOutput as Output,
    CompletedPart, ETag,
};
use s3s::{S3Result, s3_error};

use super::attributes::{self, Attributes, ETAG, checksum};
use super::calls::Call;
use super::checksum::{Checksum, check_algorithms, checksum_in, with_checksum};
use super::error::OrS3 as _;
use super::{conditions, multipart};

/// The least size of each part but the last, as in S3.
const PART_BYTES_MIN: Limit = Limit::new("smallest part", 5 << 20, 1);

pub(crate) async fn complete_multipart_upload(call: &Call, mut input: Input) -> S3Result<Output> {
    let (name, id) = multipart::locate(call, [&input.bucket, &input.key, &input.upload_id]).await?;
    let listed = input.multipart_upload.take().and_then(|list| list.parts).filter(|parts| !parts.is_empty());
    let listed = listed.ok_or_else(|| s3_error!(MalformedXML, "list at least one part"))?;
    check_algorithms!(input)?;
    listed.iter().try_for_each(|part| check_algorithms!(part))?;
    // Before the upload is read: if that is still open then, no earlier attempt is the reason for a failure.
    let condition = conditions::of_write(call, &name).await;
    let early = call
        .api()
        .check_condition(&call.context, &name, *condition.as_ref().unwrap_or(&Condition::Always))
        .await;
    let (upload, stored) =
        call.api().multipart().inspect(&call.context, &name, id).await.or_absent(NoSuchUpload)?;
    let etag = etag_of(&listed);
    if let Some(result) = upload.result() {
        let is_same = result.get(ETAG) == Some(&etag);
        return if is_same {
            Ok(Output { version_id: id_if_current(call, &name, &etag).await, ..output(call, input, result) })
        } else {
            Err(s3_error!(NoSuchUpload, "the upload was completed with other parts"))
        };
    }
    let condition = match condition {
        condition if upload.is_open() => early.or_s3().and(condition)?,
        // No object has this version, so the put succeeds only as a repetition.
        Err(error) if matches!(error.code(), S3ErrorCode::PreconditionFailed | S3ErrorCode::NoSuchKey) => {
            Condition::IfVersion(Version(Ballot::ZERO))
        }
        condition => condition?,
    };
    let chosen = choose(&listed, stored).and_then(|parts| {
        Ok(Completion { attributes: attributes_of(&input, &upload, &parts, etag)?, parts, condition })
    });
    if chosen.is_err() {
        call.api().multipart().before_refusal(&upload).await.or_s3()?;
    }
    let completion = chosen?;
    call.intake.begin_slow_work();
    match call.api().multipart().complete(&call.context, &upload, &completion).await {
        Err(error) if error.code == Code::Invalid => Err(s3_error!(InvalidPart, "{}", error.message)),
        completed => {
            let version_id = completed.or_absent(NoSuchUpload)?.map(|id| id.to_string());
            Ok(Output { version_id, ..output(call, input, &completion.attributes) })
        }
    }
}

/// For a repeated completion: the upload's record does not keep the id of its version.
async fn id_if_current(call: &Call, name: &ObjectName, etag: &str) -> Option<String> {
    call.policy(&name.bucket, UndoPolicy::has_versions).await.ok()?.then_some(())?;
    let object = call
        .head(name)
        .await
        .ok()
        .map(|(_, object)| object)
        .filter(|object| conditions::matches(etag, object))?;
    numbered_id(&object).map(|id| id.to_string())
}

/// The MD5 of the parts' MD5s, and their number.
fn etag_of(listed: &[CompletedPart]) -> String {
    let mut md5 = Md5::new();
    for part in listed {
        md5.update(&hex::decode(part.e_tag.as_ref().map_or("", ETag::value)).unwrap_or_default());
    }
    format!("{}-{}", hex::encode(md5.finalize()), listed.len())
}

fn choose(listed: &[CompletedPart], mut stored: Parts) -> S3Result<Parts> {
    if !listed.is_sorted_by(|a, b| a.part_number < b.part_number) {
        return Err(s3_error!(InvalidPartOrder, "list the parts in ascending order, each once"));
    }
    let mut chosen = Parts::new();
    for wanted in listed {
        let number = multipart::part_number(wanted.part_number.unwrap_or(0))?;
        let part = stored.remove(&number).filter(|part| {
            wanted.e_tag == Some(attributes::etag(part))
                && checksum_in!(wanted).is_none_or(|sum| Some(sum) == checksum(&part.headers))
        });
        chosen.insert(
            number,
            part.ok_or_else(|| {
                s3_error!(InvalidPart, "part {number} is missing, or has another ETag or checksum")
            })?,
        );
    }
    match chosen.iter().rev().skip(1).find(|(_, part)| part.size < PART_BYTES_MIN.get() as u64) {
        Some((number, _)) => {
            Err(s3_error!(EntityTooSmall, "part {number} is smaller than 5 MiB, and is not the last"))
        }
        None => Ok(chosen),
    }
}

fn attributes_of(input: &Input, upload: &Upload, parts: &Parts, etag: String) -> S3Result<Attributes> {
    if input
        .mpu_object_size
        .is_some_and(|size| size as u64 != parts.values().map(|part| part.size).sum::<u64>())
    {
        return Err(s3_error!(InvalidRequest, "x-amz-mp-object-size is not the size of the parts"));
    }
    let expected = checksum_in!(input);
    let planned =
        checksum(&upload.head().headers).map(|sum| (sum.algorithm, sum.value == ChecksumType::COMPOSITE));
    let planned = planned.or(expected
        .as_ref()
        .map(|sum| (sum.algorithm, sum.value.contains('-') || sum.algorithm.crc().is_none())));
    let value_of = |attributes| {
        checksum(attributes)
            .filter(|sum| planned.is_some_and(|(algorithm, _)| sum.algorithm == algorithm))
            .map(|sum| sum.value)
    };
    let sums: Vec<_> =
        parts.values().map(|part| (value_of(&part.headers).unwrap_or_default(), part.size)).collect();
    let whole = planned
        .filter(|_| sums.iter().all(|(value, _)| !value.is_empty()))
        .and_then(|(algorithm, is_composite)| Checksum::combine(algorithm, is_composite, &sums));
    // Clients differ in whether they append the number of parts.
    let bare = |sum: &Checksum| (sum.algorithm, sum.value.split('-').next().map(str::to_owned));
    if expected.is_some_and(|expected| whole.as_ref().map(bare) != Some(bare(&expected))) {
        return Err(s3_error!(BadDigest, "the object's checksum does not follow from those of its parts"));
    }
    Ok(attributes::of_digests(etag, whole).into_iter().chain(attributes::of_parts(&sums)).collect())
}

fn output(call: &Call, input: Input, attributes: &Attributes) -> Output {
    let checksum = checksum(attributes);

    let output = Output {
        location: Some(super::absolute_url(call.backend.options.is_https, &call.headers, call.uri.path())),
        bucket: Some(input.bucket),
        key: Some(input.key),
        e_tag: attributes.get(ETAG).cloned().map(ETag::Strong),
        checksum_type: checksum.as_ref().map(Checksum::kind),
        ..Default::default()
    };
    with_checksum!(output, checksum)
}
