//! `PUT` and `DELETE` of an object: what `curl -T` uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::Hash;
use holdfast_core::headers::STORED_HEADERS;
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::record::{BODY_BYTES_MAX, Record};
use holdfast_core::term::Version;
use holdfast_core::upload::OBJECT_BYTES_MAX;
use http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, request};
use node_http::conditional::mutation_condition;
use node_http::framing::{discard, expects_continue};
use node_http::metrics::Metrics;
use node_http::pieces::{Room, in_pieces};
use node_http::read::{HASH, METADATA_PREFIX, hex};
use node_http::reply;
use node_http::reply::ascii;
use node_http::streamed_put::store_pieces;
use node_http::view::{parameter, view_of};
use node_objects::{Charge, ObjectApi, RequestContext, StreamedPut, check_head, object_too_large};
use node_s3::is_subresource;
use percent_encoding::{CONTROLS, percent_decode, percent_encode};
use tonic::body::Body;

use super::content_md5::ContentMd5;

/// Names an operation, as 32 hex digits: the same for every retry of one change.
const OP_ID: HeaderName = HeaderName::from_static("x-holdfast-op-id");

/// Answers `PUT` of `name`.
pub(super) async fn put(
    api: &Arc<ObjectApi>,
    context: &RequestContext,
    name: ObjectName,
    parts: &request::Parts,
    body: Body,
    charge: &Arc<Charge>,
    metrics: &Metrics,
) -> Result<Response<Body>, Error> {
    let mut checked = check(&parts.headers, name).and_then(|(mut put, hash, md5)| {
        let version = parameter(parts.uri.query(), "version").and_then(|text| text.parse().ok());
        put.condition = with_version(put.condition, version)?;
        Ok((put, hash, md5))
    });
    // Browsers and tools add these by themselves. They equal the default, so a cluster in mid-upgrade loses nothing.
    if let Ok((put, ..)) = &mut checked
        && api.check_headers(&put.head.headers).is_err()
    {
        put.head
            .headers
            .retain(|name, value| name != "cache-control" || !["no-cache", "max-age=0"].contains(&&**value));
    }
    let announced: Option<u64> =
        parts.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
    if announced.is_some_and(|bytes| bytes > OBJECT_BYTES_MAX) {
        // It is not read to its end.
        let mut response = reply::error(&object_too_large());
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        return Ok(response);
    }
    if let Ok((put, ..)) = &checked
        && let Err(refusal) = api.check_put(context, put, announced.unwrap_or(0)).await
    {
        discard(parts, body, charge).await;
        return Err(refusal);
    }
    if expects_continue(&parts.headers) {
        // The client waits before it sends the body, so a refusal now spares it the upload.
        let (put, ..) = checked.as_ref().map_err(Error::clone)?;
        api.check_headers(&put.head.headers)?;
        // A retry has to fence the tries before it.
        if !put.retry
            && let Err(refusal @ Error { code: Code::ConditionFailed(_) | Code::Forbidden, .. }) =
                Box::pin(api.check_condition(&context.renewed(), &put.name, put.condition)).await
        {
            return Err(refusal);
        }
    }
    let pieces = in_pieces(body, BODY_BYTES_MAX, &Room::of(api, &context.principal));
    let mut pieces = Box::pin(pieces.inspect_ok(|piece| metrics.count_bytes_in(piece.bytes.len())));
    let first = pieces.try_next().await?;
    let (put, hash, mut md5) = checked?;
    match &first {
        Some(first) => md5.update(&first.bytes, first.is_last)?,
        None => md5.update(&[], true)?,
    }
    let pieces = pieces
        .map(move |piece| piece.and_then(|piece| md5.update(&piece.bytes, piece.is_last).map(|()| piece)));
    let condition = put.condition;
    Ok(written(condition, &store_pieces(api, context, put, first, pieces.boxed(), &|| hash).await?))
}

fn written(condition: Condition, record: &Record) -> Response<Body> {
    // Whether there was an object before is known only where the condition says so.
    let created = condition == Condition::IfAbsent;
    let mut response = reply::empty(if created { StatusCode::CREATED } else { StatusCode::OK });
    response.headers_mut().insert(ETAG, ascii(["\"", &record.version.to_text(), "\""].concat()));
    if let Some(object) = record.object() {
        response.headers_mut().insert(HASH, ascii(hex(&object.hash)));
    }
    response
}

/// Answers `DELETE` of `name`.
pub(super) async fn delete(
    api: &Arc<ObjectApi>,
    context: &RequestContext,
    name: ObjectName,
    parts: &request::Parts,
) -> Result<Response<Body>, Error> {
    check_query(parts)?;
    let condition = with_version(mutation_condition(&parts.headers)?, view_of(parts.uri.query())?.version)?;
    let op = op_id(&parts.headers)?;
    let deleted = api.delete(context, name, op, condition, op.is_some()).await?;
    if deleted.found {
        Ok(reply::empty(StatusCode::NO_CONTENT))
    } else {
        let error = Error::new(Code::NotFound, "there is no such object: nothing was deleted");
        Err(error.with_tombstone(deleted.version))
    }
}

/// A URL with `?version=` names one state of its object, so a write through it must not change another.
fn with_version(of_headers: Condition, version: Option<Version>) -> Result<Condition, Error> {
    let Some(pinned) = version.map(Condition::IfVersion) else { return Ok(of_headers) };
    if matches!(of_headers, Condition::Always | Condition::IfPresent) || of_headers == pinned {
        return Ok(pinned);
    }
    Err(Invalid::new("?version= contradicts If-Match or If-None-Match: send only one of them").into())
}

/// With one of S3's parameters, the caller means something else than to delete the current object.
fn check_query(parts: &request::Parts) -> Result<(), Error> {
    match form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes())
        .find(|(name, _)| is_subresource(name))
    {
        Some((name, _)) => {
            Err(Error::owned(Code::Invalid, format!("{name:?} is a parameter of the S3 API, at /BUCKET/KEY")))
        }
        None => Ok(()),
    }
}

/// What a put's headers say, and the hashes that its body should have.
pub(super) fn check(
    headers: &HeaderMap,
    name: ObjectName,
) -> Result<(StreamedPut, Option<Hash>, ContentMd5), Error> {
    check_is_whole(headers)?;
    let content_type = match headers.get(CONTENT_TYPE) {
        Some(value) => {
            value.to_str().map_err(|_| Invalid::new("the content type must be visible ASCII"))?.to_owned()
        }
        None => String::new(),
    };
    let (metadata, op) = (metadata(headers)?, op_id(headers)?);
    let put = StreamedPut {
        op,
        // One that names its operation does so to be able to try again.
        retry: op.is_some(),
        condition: mutation_condition(headers)?,
        head: check_head(&name, content_type, metadata, stored_headers(headers))?,
        name,
    };
    Ok((put, expected_hash(headers)?, ContentMd5::of(headers)?))
}

/// Several lines of one header are one list. Raw UTF-8, as in a file name, is percent-encoded: browsers decode that.
fn stored_headers(headers: &HeaderMap) -> BTreeMap<String, String> {
    let joined = |name: &str| {
        let lines = headers.get_all(name).iter().filter(|line| !line.is_empty());
        let lines: Vec<_> = lines.map(|line| percent_encode(line.as_bytes(), CONTROLS).to_string()).collect();
        (!lines.is_empty()).then(|| (name.to_owned(), lines.join(", ")))
    };
    STORED_HEADERS.into_iter().filter_map(joined).collect()
}

/// A part would take the whole object's place (RFC 9110, 14.5). `curl -C -` sends all of it, and says so.
fn check_is_whole(headers: &HeaderMap) -> Result<(), Error> {
    let Some(range) = headers.get(CONTENT_RANGE) else { return Ok(()) };
    let bytes = headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let bytes = bytes.unwrap_or(0);
    // Of an empty one: `bytes 0--1/0`.
    if *range == format!("bytes 0-{}/{bytes}", i128::from(bytes) - 1) {
        return Ok(());
    }
    Err(Invalid::new(
        "a PUT with a partial Content-Range is not supported: send the whole object. `holdfast put` \
         resumes interrupted uploads",
    )
    .into())
}

fn op_id(headers: &HeaderMap) -> Result<Option<OpId>, Error> {
    let Some(value) = headers.get(OP_ID) else {
        return Ok(None);
    };
    let text = value.to_str().map_err(|_| Invalid::new("x-holdfast-op-id must be 32 hex digits"))?;
    let op: OpId = text.parse()?;
    node_objects::op_id(&op.to_bytes())
}

fn metadata(headers: &HeaderMap) -> Result<BTreeMap<String, String>, Error> {
    let mut metadata = BTreeMap::new();
    for (name, value) in headers {
        let Some(name) = name.as_str().strip_prefix(METADATA_PREFIX) else {
            continue;
        };
        let value = percent_decode(value.as_bytes())
            .decode_utf8()
            .map_err(|_| Invalid::new("a metadata value is not UTF-8 once percent-decoded"))?;
        if metadata.insert(name.to_owned(), value.into_owned()).is_some() {
            return Err(Invalid::new("duplicate metadata name").into());
        }
    }
    Ok(metadata)
}

fn expected_hash(headers: &HeaderMap) -> Result<Option<Hash>, Error> {
    let Some(value) = headers.get(HASH) else {
        return Ok(None);
    };
    let hash = value.to_str().ok().and_then(|text| blake3::Hash::from_hex(text).ok());
    match hash {
        Some(hash) => Ok(Some(*hash.as_bytes())),
        None => Err(Invalid::new("x-holdfast-hash must be the body's BLAKE3 as 64 hex digits").into()),
    }
}
