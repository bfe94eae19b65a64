//! GetObject, HeadObject and GetObjectAttributes.

use std::ops::Range as Bytes;

use futures_util::TryStreamExt as _;
use holdfast_core::headers::STORED_HEADERS;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Object;
use http::header::{ACCEPT_RANGES, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_RANGE, ETAG};
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body_util::StreamBody;
use node_http::caching::{limit_age, make_private};
use node_http::range::content_range;
use node_http::read::{HASH, charge_for, hex};
use node_http::reply::{ascii, utf8};
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::attributes::{self, etag, part_count, timestamp};
use super::calls::Call;
use super::checksum::with_checksum;
use super::error::OrS3 as _;
use super::list::page_size;
use super::{conditions, text};

pub(crate) async fn get_object(call: &mut Call, input: GetObjectInput) -> S3Result<GetObjectOutput> {
    let name = ObjectName::new(&input.bucket, &input.key).or_s3()?;
    let id = call.version(&name.bucket, input.version_id.as_deref()).await?;
    let opened = call.open_version(&name, id).await?;
    let object = opened.object();
    let range = describe(call, object, input.range, input.part_number)?;
    call.describe_read(&name, object, id.is_none()).await;
    let charge =
        charge_for(call.api(), &call.context, &call.charge, object, range.end - range.start).await.or_s3()?;
    call.response_extensions.insert(charge);
    let metrics = call.backend.metrics.clone();
    let body = if let Some(bytes) = opened.at_hand(range.clone()).or_s3()? {
        metrics.count_bytes_out(bytes.len());
        s3s::Body::from(bytes)
    } else {
        let pieces = opened.bytes(range).inspect_ok(move |data| metrics.count_bytes_out(data.len()));
        s3s::Body::http_body_unsync(StreamBody::new(pieces.map_ok(http_body::Frame::data)))
    };
    Ok(GetObjectOutput {
        body: Some(body.into()),
        last_modified: Some(timestamp(object.modified_unix_ms)),
        metadata: Some(object.metadata.clone().into_iter().collect()),
        ..Default::default()
    })
}

pub(crate) async fn head_object(call: &mut Call, input: HeadObjectInput) -> S3Result<HeadObjectOutput> {
    let name = ObjectName::new(&input.bucket, &input.key).or_s3()?;
    let id = call.version(&name.bucket, input.version_id.as_deref()).await?;
    let object = call.head_version(&name, id).await?;
    describe(call, &object, input.range, input.part_number)?;
    call.describe_read(&name, &object, id.is_none()).await;
    Ok(HeadObjectOutput {
        last_modified: Some(timestamp(object.modified_unix_ms)),
        metadata: Some(object.metadata.into_iter().collect()),
        ..Default::default()
    })
}

pub(crate) async fn get_object_attributes(
    call: &mut Call,
    input: GetObjectAttributesInput,
) -> S3Result<GetObjectAttributesOutput> {
    let name = ObjectName::new(&input.bucket, &input.key).or_s3()?;
    let object =
        call.head_version(&name, call.version(&name.bucket, input.version_id.as_deref()).await?).await?;
    call.response_extensions.insert(BareEtag);
    let wants = |name| {
        input
            .object_attributes
            .iter()
            .flat_map(|list| list.as_str().split(','))
            .any(|listed| listed.trim() == name)
    };
    let (after, max) = (input.part_number_marker.unwrap_or(0), page_size(input.max_parts)?);
    let object_parts = part_count(&object).filter(|_| wants("ObjectParts")).map(|count| {
        let mut rest =
            (1..).zip(attributes::parts(&object).unwrap_or_default()).filter(|(number, _)| *number > after);
        let part = |(number, (size, checksum))| {
            with_checksum!(
                ObjectPart { part_number: Some(number), size: Some(size as i64), ..Default::default() },
                checksum
            )
        };
        let parts: Vec<ObjectPart> = rest.by_ref().take(max).map(part).collect();
        GetObjectAttributesParts {
            is_truncated: Some(rest.next().is_some()),
            max_parts: Some(max as i32),
            next_part_number_marker: parts.last().and_then(|part| part.part_number),
            part_number_marker: Some(after),
            parts: Some(parts),
            total_parts_count: Some(count),
        }
    });
    let checksum = attributes::checksum(&object.headers).filter(|_| wants("Checksum"));
    Ok(GetObjectAttributesOutput {
        checksum: checksum.map(|sum| {
            with_checksum!(
                s3s::dto::Checksum { checksum_type: Some(sum.kind()), ..Default::default() },
                Some(sum)
            )
        }),
        e_tag: wants("ETag").then(|| etag(&object)),
        last_modified: Some(timestamp(object.modified_unix_ms)),
        object_parts,
        version_id: call.id_of(&name.bucket, &object).await,
        object_size: wants("ObjectSize").then_some(object.size as i64),
        storage_class: wants("StorageClass").then(|| StorageClass::from_static(StorageClass::STANDARD)),
        ..Default::default()
    })
}

/// Marks the one response whose ETag has no quotes. s3s always writes them.
#[derive(Clone)]
struct BareEtag;

pub(crate) fn unquote_etag(response: s3s::HttpResponse) -> s3s::HttpResponse {
    if response.extensions().get::<BareEtag>().is_none() {
        return response;
    }
    response.map(|body| {
        String::from_utf8_lossy(&body.bytes().unwrap_or_default())
            .replace("&quot;", "")
            .replace("<ETag>\"", "<ETag>")
            .replace("\"</ETag>", "</ETag>")
            .into()
    })
}

/// Checks the conditions and sets the response's headers. Returns the bytes to send.
fn describe(
    call: &mut Call,
    object: &Object,
    range: Option<Range>,
    part: Option<i32>,
) -> S3Result<Bytes<u64>> {
    let mut headers = representation(call, object)?;
    if !conditions::is_modified(&call.headers, "", object)? {
        let mut unchanged = s3_error!(NotModified);
        unchanged.set_headers(headers);
        return Err(unchanged);
    }
    // A date never matches: two writes in one second have the same, and their bytes must not be joined.
    let is_same = |validator| conditions::matches(validator, object);
    let range = range.filter(|_| text(&call.headers, "if-range").is_none_or(is_same));
    let whole = attributes::checksum(&object.headers);
    let (bytes, checksum) = match (range, part) {
        (None, None) => (0..object.size, whole.clone()),
        (Some(range), None) => (range.check(object.size).map_err(|_| outside(object.size))?, None),
        (None, Some(number)) => {
            let parts = attributes::parts(object).ok_or_else(|| {
                s3_error!(
                    NotImplemented,
                    "this object has too many different part sizes to read by partNumber: use Range"
                )
            })?;
            let index = (1..)
                .zip(0..parts.len())
                .find(|(own, _)| *own == number)
                .ok_or_else(|| s3_error!(InvalidPart, "the object has {} parts", parts.len()))?
                .1;
            let start: u64 = parts[..index].iter().map(|(size, _)| size).sum();
            headers
                .extend(part_count(object).map(|count| {
                    (HeaderName::from_static("x-amz-mp-parts-count"), HeaderValue::from(count))
                }));
            (start..start + parts[index].0, parts[index].1.clone())
        }
        (Some(_), Some(_)) => return Err(s3_error!(InvalidRequest, "give either Range or partNumber")),
    };
    if (range.is_some() || part.is_some()) && !bytes.is_empty() {
        headers.insert(CONTENT_RANGE, ascii(content_range(&bytes, object.size)));
    }
    if let (Some(checksum), Some(whole)) = (checksum, whole)
        && (part.is_some() || text(&call.headers, "x-amz-checksum-mode") == Some("ENABLED"))
    {
        headers.extend(checksum.header());
        headers.insert("x-amz-checksum-type", ascii(whole.kind().as_str().to_owned()));
    }

    headers.insert(CONTENT_LENGTH, (bytes.end - bytes.start).into());
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(HASH, ascii(hex(&object.hash)));
    call.response_headers = headers;
    Ok(bytes)
}

/// The ETag and the stored headers, or what `response-*` parameters put in their place.
fn representation(call: &Call, object: &Object) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::with_capacity(16);
    headers.extend(etag(object).to_http_header().map(|value| (ETAG, value)));
    for (name, stored) in STORED_HEADERS
        .map(|name| (name, object.headers.get(name)))
        .into_iter()
        .chain([("content-type", Some(&object.content_type))])
    {
        let asked = call
            .aside
            .parameters
            .iter()
            .find(|(parameter, _)| parameter.strip_prefix("response-") == Some(name))
            .map(|(_, value)| value);
        if asked.is_some() && !call.is_signed {
            return Err(s3_error!(InvalidRequest, "response-{name} needs a signed request"));
        }
        if let Some(value) = asked.or(stored.map(String::as_str)) {
            headers.insert(
                name,
                utf8(value)
                    .ok_or_else(|| s3_error!(InvalidArgument, "response-{name} is not a header value"))?,
            );
        }
    }
    // Tools copy Cache-Control, so it stays as stored where an Authorization header keeps shared caches out. A cache would
    // serve a presigned URL beyond its expiry and its key's revocation.
    if call.is_signed && !call.has_authorization {
        let asked =
            call.aside.parameters.get("response-cache-control").filter(|value| keeps_caches_out(value));
        let kept = asked.and_then(|_| headers.get(CACHE_CONTROL).cloned());
        make_private(&mut headers);
        limit_age(&mut headers, call.url_lifetime.unwrap_or_default().as_secs());
        if let Some(value) = kept {
            headers.insert(CACHE_CONTROL, value);
        }
    } else if call.is_signed {
        headers.insert(http::header::VARY, HeaderValue::from_static("authorization"));
        headers.insert(http::header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    }
    Ok(headers)
}

/// Whether no cache serves a response with this `Cache-Control` without asking again.
fn keeps_caches_out(value: &str) -> bool {
    let is_strict = |directive: &str| {
        ["no-cache", "no-store", "private"].iter().any(|it| it.eq_ignore_ascii_case(directive))
    };
    let mut directives = value.split(',').map(str::trim);
    directives.clone().all(is_strict)
        && directives.any(|directive| !directive.eq_ignore_ascii_case("private"))
}

fn outside(size: u64) -> s3s::S3Error {
    let mut error = s3_error!(InvalidRange, "the range is outside the object, which has {size} bytes");
    error.set_headers(HeaderMap::from_iter([(CONTENT_RANGE, ascii(format!("bytes */{size}")))]));
    error
}
