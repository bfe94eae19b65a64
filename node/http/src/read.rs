//! `GET` and `HEAD` of an object: what `<img src>`, `<video>` and `curl` use.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::byte_range::ByteRange;
use holdfast_core::error::Error;
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::headers::STORED_HEADERS;
use holdfast_core::ids::{ObjectKey, ObjectName};
use holdfast_core::record::{BODY_BYTES_MAX, Object};
use http::header::{
    ACCEPT_RANGES, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_SECURITY_POLICY, CONTENT_TYPE,
    HeaderName, IF_RANGE, RANGE, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, Response, StatusCode, request};
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use node_objects::{Charge, ObjectApi, Opened, RequestContext};
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use tonic::body::Body;

use super::caching::{Caching, Conditions, stored};
use super::range::{Multipart, content_range, parse_ranges, wanted};
use super::reply::ascii;
use super::view::{parameter, view_of};
use super::{picture, reply};

/// What a request sets aside before it reads an object, which may be in its record.
pub const OBJECT_BYTES: usize = BODY_BYTES_MAX + (64 << 10);
/// The same before it reads a page of 1,000 of the largest heads.
pub const LISTING_BYTES: usize = 5 << 20;
/// Of an object's response, with those of CORS. An empty map would grow twice.
const USUAL_HEADERS: usize = 24;
/// Prefix of the headers that carry metadata; values are UTF-8, percent-encoded where HTTP would not carry them.
pub const METADATA_PREFIX: &str = "x-holdfast-meta-";
/// BLAKE3 of the whole body, in hex.
pub const HASH: HeaderName = HeaderName::from_static("x-holdfast-hash");
/// Objects share the page's origin. An uploaded HTML or SVG file, opened by its address, must not act in its name.
/// [`PDF`] goes without.
const OBJECT_POLICY: HeaderValue = HeaderValue::from_static(
    "sandbox; default-src 'none'; img-src 'self' data:; media-src 'self'; style-src 'unsafe-inline'",
);
/// Chrome's viewer does not run in a sandbox, and has one of its own. Only by this very name: of a longer one a browser
/// might make another type.
const PDF: &str = "application/pdf";
/// What a metadata value's header cannot carry as it is; `%` because it marks the rest.
const METADATA_ENCODED: &AsciiSet = &CONTROLS.add(b'%');

/// Answers `GET` or `HEAD` of `name`. For a `GET`, `charge` has [`OBJECT_BYTES`] reserved.
pub async fn read(
    api: &Arc<ObjectApi>,
    context: &RequestContext,
    name: ObjectName,
    parts: &request::Parts,
    head: bool,
    charge: &Arc<Charge>,
) -> Result<Response<Body>, Error> {
    let mut view = view_of(parts.uri.query())?;
    let conditions = Conditions::of(&parts.headers)?;
    if view.image.is_empty() {
        view.image = context.principal.folder_image();
    }
    if !view.image.is_empty() {
        return Box::pin(picture::read(api, context, name, parts, (view, conditions), charge)).await;
    }
    let opened = match head {
        true => api.open_head(context, name.clone()).await?,
        false => api.open(context, name.clone()).await?,
    };
    let (record, object) = (opened.record(), opened.object());
    let version = record.version.to_text();
    let caching = Caching::new(api, context, &view);
    if !conditions.is_modified(&view, record, &version)? {
        let mut response = reply::empty(StatusCode::NOT_MODIFIED);
        caching.set(response.headers_mut(), object, &version);
        sandbox(response.headers_mut(), &object.content_type);
        return Ok(response);
    }
    let spans = if head { None } else { wanted_spans(&parts.headers, &version) };
    let mut response = contents(api, context, &opened, spans, head, charge).await?;

    object_headers(response.headers_mut(), &name.key, object, parts.uri.query());
    caching.set(response.headers_mut(), object, &version);
    sandbox(response.headers_mut(), &object.content_type);
    Ok(response)
}

/// The object, or these spans of it, without its headers.
pub(crate) async fn contents(
    api: &ObjectApi,
    context: &RequestContext,
    opened: &Opened,
    spans: Option<Vec<ByteRange>>,
    head: bool,
    charge: &Arc<Charge>,
) -> Result<Response<Body>, Error> {
    let object = opened.object();
    // A multipart answer as a whole is not in the object's encoding.
    let spans = spans.filter(|spans| spans.len() == 1 || !object.headers.contains_key("content-encoding"));
    let ranges = wanted(spans.as_deref(), object.size)?;
    let all =
        ranges.as_deref().map_or(object.size, |ranges| ranges.iter().map(|one| one.end - one.start).sum());
    let leaving = charge_for(api, context, charge, object, if head { 0 } else { all }).await?;
    let mut response = match ranges.as_deref() {
        _ if head => sized(Body::empty(), object.size),
        None => sized(body_of(opened, 0..object.size)?, object.size),
        Some([range]) => {
            let mut response = sized(body_of(opened, range.clone())?, range.end - range.start);
            response.headers_mut().insert(CONTENT_RANGE, ascii(content_range(range, object.size)));
            response
        }
        Some(ranges) => multipart(opened.clone(), ranges),
    };
    if ranges.is_some() {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    response.extensions_mut().insert(leaving);
    Ok(response)
}

/// What a response holds while it sends `bytes` of an object: a small one's whole body, which `charge` has reserved, or two
/// chunks of a large one. One leaves while the next is read.
pub async fn charge_for(
    api: &ObjectApi,
    context: &RequestContext,
    charge: &Arc<Charge>,
    object: &Object,
    bytes: u64,
) -> Result<Arc<Charge>, Error> {
    charge.trim(object.body().inline().map_or(0, Bytes::len));
    if object.body().upload().is_none() || bytes == 0 {
        return Ok(charge.clone());
    }
    let chunks = api.budgets().large_reads.charge(&context.principal);
    // A whole chunk is read for any part of it.
    chunks.reserve(bytes.clamp(CHUNK_BYTES, 2 * CHUNK_BYTES) as usize).await?;
    Ok(chunks)
}

/// The spans that `Range` asks for, unless `If-Range` names another version.
pub(crate) fn wanted_spans(headers: &HeaderMap, version: &str) -> Option<Vec<ByteRange>> {
    let spans = parse_ranges(headers.get(RANGE)?)?;
    match headers.get(IF_RANGE) {
        Some(tag) if tag.as_bytes() != format!("\"{version}\"").as_bytes() => None,
        _ => Some(spans),
    }
}

fn body_of(opened: &Opened, bytes: Range<u64>) -> Result<Body, Error> {
    Ok(opened
        .at_hand(bytes.clone())?
        .map_or_else(|| streamed(opened.bytes(bytes)), |bytes| Body::new(Full::new(bytes))))
}

fn multipart(opened: Opened, ranges: &[Range<u64>]) -> Response<Body> {
    let object = opened.object();
    let texts = Multipart::new(ranges, object.size, &object.content_type, &hex(&object.hash));
    let length = texts.text_bytes() + ranges.iter().map(|range| range.end - range.start).sum::<u64>();
    let content_type = ascii(texts.content_type());
    let text = |text: String| stream::iter([Ok(Bytes::from(text))]);
    let parts = stream::iter(texts.heads.into_iter().zip(ranges.to_vec()));
    let pieces = parts.flat_map(move |(head, range)| text(head).chain(opened.bytes(range)));
    let mut response = sized(streamed(pieces.chain(text(texts.tail)).boxed()), length);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

fn streamed(pieces: BoxStream<'static, Result<Bytes, Error>>) -> Body {
    Body::new(StreamBody::new(pieces.map_ok(Frame::data)))
}

pub(crate) fn sized(body: Body, length: u64) -> Response<Body> {
    let mut response = Response::new(body);
    response.headers_mut().reserve(USUAL_HEADERS);
    response.headers_mut().insert(CONTENT_LENGTH, length.into());
    response
}

/// What a 200 and a 206 say of the object.
fn object_headers(headers: &mut HeaderMap, key: &ObjectKey, object: &Object, query: Option<&str>) {
    content_headers(headers, object);
    headers.insert(HASH, ascii(hex(&object.hash)));
    for (name, value) in &object.metadata {
        // Names were checked to be header-safe when the object was put.
        if let Ok(name) = HeaderName::from_bytes(format!("{METADATA_PREFIX}{name}").as_bytes()) {
            headers.append(name, ascii(encode_metadata(value)));
        }
    }
    if let Some(disposition) = disposition(key, query) {
        headers.insert(CONTENT_DISPOSITION, disposition);
    }
}

pub(crate) fn content_headers(headers: &mut HeaderMap, object: &Object) {
    for name in STORED_HEADERS {
        headers.extend(stored(object, name).map(|value| (HeaderName::from_static(name), value)));
    }
    // Several ranges have one of their own.
    headers.entry(CONTENT_TYPE).or_insert_with(|| {
        reply::utf8(&object.content_type).unwrap_or(HeaderValue::from_static("application/octet-stream"))
    });
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
}

/// Keeps a stored page or picture from running script in the node's origin.
pub fn sandbox(headers: &mut HeaderMap, content_type: &str) {
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if !content_type.eq_ignore_ascii_case(PDF) {
        headers.insert(CONTENT_SECURITY_POLICY, OBJECT_POLICY);
    }
    // Pages of other origins that isolate themselves may show it: who may read is decided elsewhere.
    headers.insert(
        const { HeaderName::from_static("cross-origin-resource-policy") },
        HeaderValue::from_static("cross-origin"),
    );
}

/// `?download` and `?download=name`: saved rather than shown, under the key's last segment or `name`.
pub fn disposition(key: &ObjectKey, query: Option<&str>) -> Option<HeaderValue> {
    let asked = parameter(query, "download")?;
    let last = key.as_str().rsplit('/').find(|segment| !segment.is_empty()).unwrap_or("object");
    let file_name = if asked.is_empty() { last } else { &asked };
    let plain: String =
        file_name
            .chars()
            .map(|c| {
                if c.is_ascii_graphic() && !matches!(c, '"' | '\\' | '%' | '/') || c == ' ' { c } else { '_' }
            })
            .collect();
    let full = utf8_percent_encode(file_name, NON_ALPHANUMERIC);
    Some(ascii(format!("attachment; filename=\"{plain}\"; filename*=UTF-8''{full}")))
}

fn encode_metadata(value: &str) -> String {
    let encoded = utf8_percent_encode(value, METADATA_ENCODED).to_string();
    // HTTP strips spaces at both ends.
    let inner = encoded.trim_start_matches(' ');
    let leading = "%20".repeat(encoded.len() - inner.len());
    let core = inner.trim_end_matches(' ');
    format!("{leading}{core}{}", "%20".repeat(inner.len() - core.len()))
}

/// Lower-case hex.
pub fn hex(hash: &Hash) -> String {
    blake3::Hash::from_bytes(*hash).to_hex().as_str().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_survives_headers() {
        assert_eq!(encode_metadata("plain value"), "plain value");
        assert_eq!(encode_metadata(" 5% é "), "%205%25 %C3%A9%20");
        assert_eq!(encode_metadata("  "), "%20%20");
    }

    #[test]
    fn dispositions() {
        let key = ObjectKey::new("a/б \"x\".txt").unwrap();
        let of = |query| disposition(&key, Some(query)).map(|value| value.to_str().unwrap().to_owned());
        assert_eq!(of("x=1"), None);
        assert_eq!(
            of("download").unwrap(),
            "attachment; filename=\"_ _x_.txt\"; filename*=UTF-8''%D0%B1%20%22x%22%2Etxt"
        );
        assert!(of("download=y.bin").unwrap().starts_with("attachment; filename=\"y.bin\""));
        assert!(of("download=a%0d%0ab").unwrap().contains("filename=\"a__b\""));
    }
}
