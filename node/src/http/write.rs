//! `PUT` and `DELETE` of an object: what `curl -T` uses.

use std::collections::BTreeMap;

use futures_util::TryStreamExt as _;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::record::{BODY_BYTES_MAX, CONTENT_TYPE_DEFAULT, Record};
use holdfast_core::upload::OBJECT_BYTES_MAX;
use http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, EXPECT};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, request};
use percent_encoding::percent_decode;
use tokio::time::Instant;
use tonic::body::Body;

use super::conditional::mutation_condition;
use super::pieces::{Room, in_pieces};
use super::read::{HASH, METADATA_PREFIX, hex};
use super::reply::{self, ascii};
use super::streamed_put::StreamedPut;
use crate::service::{DEADLINE_DEFAULT, Operations, Writer, check_head, object_too_large};

/// Names an operation, as 32 hex digits: the same for every retry of one change.
const OP_ID: HeaderName = HeaderName::from_static("x-holdfast-op-id");

/// Answers `PUT` of `name`.
pub(super) async fn put<O: Operations>(
    writer: &Writer<O>,
    name: ObjectName,
    parts: &request::Parts,
    body: Body,
    room: &Room,
) -> Result<Response<Body>, Error> {
    let checked = check(&parts.headers, name);
    let announced: Option<u64> =
        parts.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
    if announced.is_some_and(|bytes| bytes > OBJECT_BYTES_MAX) {
        // It is not read to its end.
        let mut response = reply::error(&object_too_large());
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        return Ok(response);
    }
    if let (true, Err(error)) = (parts.headers.contains_key(EXPECT), &checked) {
        // The client waits for our word before it sends the body: this is the word.
        return Err(error.clone());
    }
    let mut pieces = Box::pin(in_pieces(body, BODY_BYTES_MAX, room));
    let first = pieces.try_next().await?;
    let (put, hash) = checked?;
    let condition = put.condition;
    Ok(written(condition, &put.store(writer, first, pieces, || hash).await?))
}

fn written(condition: Condition, record: &Record) -> Response<Body> {
    // Whether there was an object before is known only where the condition says so.
    let created = condition == Condition::IfAbsent;
    let mut response = reply::empty(if created { StatusCode::CREATED } else { StatusCode::OK });
    response.headers_mut().insert(ETAG, ascii(format!("\"{}\"", record.version)));
    if let Some(object) = record.object() {
        response.headers_mut().insert(HASH, ascii(hex(&object.hash)));
    }
    response
}

/// Answers `DELETE` of `name`.
pub(super) async fn delete<O: Operations>(
    writer: &Writer<O>,
    name: ObjectName,
    parts: &request::Parts,
) -> Result<Response<Body>, Error> {
    let condition = mutation_condition(&parts.headers)?;
    let op = op_id(&parts.headers)?;
    let deadline = Instant::now() + DEADLINE_DEFAULT;
    let deleted = writer.delete(name, op, condition, op.is_some(), deadline).await?;
    if deleted.found {
        Ok(reply::empty(StatusCode::NO_CONTENT))
    } else {
        let error = Error::new(Code::NotFound, "there is no such object: nothing was deleted");
        Err(error.with_tombstone(deleted.version))
    }
}

/// What a put's headers say, and the hash that its body should have.
fn check(headers: &HeaderMap, name: ObjectName) -> Result<(StreamedPut, Option<Hash>), Error> {
    check_is_whole(headers)?;
    let content_type = match headers.get(CONTENT_TYPE) {
        Some(value) => value
            .to_str()
            .map_err(|_| Invalid::new("the content type holds something other than visible ASCII"))?
            .to_owned(),
        // `curl -T` sends none, and a browser would not show a picture without.
        None => {
            mime_guess::from_path(name.key.as_str()).first_raw().unwrap_or(CONTENT_TYPE_DEFAULT).to_owned()
        }
    };
    let (metadata, op) = (metadata(headers)?, op_id(headers)?);
    let put = StreamedPut {
        name,
        op,
        // One that names its operation does so to be able to try again.
        retry: op.is_some(),
        condition: mutation_condition(headers)?,
        content_type: check_head(content_type, &metadata)?,
        metadata,
    };
    Ok((put, expected_hash(headers)?))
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
        "a PUT brings a whole object, and its Content-Range says that this is a part of one: send all of it. `node put` \
         goes on where a large one was broken off",
    )
    .into())
}

fn op_id(headers: &HeaderMap) -> Result<Option<OpId>, Error> {
    let Some(value) = headers.get(OP_ID) else {
        return Ok(None);
    };
    let text = value.to_str().map_err(|_| Invalid::new("x-holdfast-op-id must be 32 hex digits"))?;
    let op: OpId = text.parse()?;
    crate::service::op_id(&op.to_bytes())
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
            return Err(Invalid::new("a metadata name comes twice").into());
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
