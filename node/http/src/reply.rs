//! Answers of the plain HTTP side.

use bytes::Bytes;
use holdfast_core::error::{Code, Error};
use http::header::{CACHE_CONTROL, CONTENT_RANGE, CONTENT_TYPE, ETAG, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use tonic::body::Body;

use crate::status::{http_status, told};

/// A short text.
pub fn text(status: StatusCode, text: &'static str) -> Response<Body> {
    with_body(status, "text/plain; charset=utf-8", Bytes::from_static(text.as_bytes()))
}

/// A body with a content type; not to be stored by caches.
pub fn with_body(status: StatusCode, content_type: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// No body.
pub fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// An error as JSON: `{"code": …, "message": …}`, with the data that some codes have.
pub fn error(error: &Error) -> Response<Body> {
    let mut json = serde_json::json!({ "code": error.code.name(), "message": error.message });
    match &error.code {
        Code::ConditionFailed(version) => {
            json["current_version"] = version.map(|version| version.to_text()).into();
        }
        Code::TooLarge(limit) => json["limit"] = (*limit).into(),
        _ => {}
    }
    if let Some(quota) = &error.quota {
        (json["limit"], json["used"]) = (quota.limit.into(), quota.used.into());
    }
    if let Some(version) = &error.tombstone {
        json["tombstone_version"] = version.to_text().into();
    }
    let status = http_status(&told(error).code);
    let mut response = with_body(status, "application/json", Bytes::from(format!("{json}\n")));
    let headers = response.headers_mut();
    match &error.code {
        Code::Range(size) => drop(headers.insert(CONTENT_RANGE, ascii(format!("bytes */{size}")))),
        Code::ConditionFailed(Some(version)) => drop(headers.insert(ETAG, ascii(format!("\"{version}\"")))),
        Code::Unauthenticated => {
            drop(headers.insert(http::header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer")));
        }
        Code::Unavailable | Code::Overloaded => {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        _ => {}
    }
    response
}

/// A header value of a user's text, which may go beyond ASCII: `HeaderValue`'s own conversions from text refuse that. `None` if it
/// has a control character.
pub fn utf8(text: &str) -> Option<HeaderValue> {
    HeaderValue::from_bytes(text.as_bytes()).ok()
}

/// A header value of text that is known to be visible ASCII.
pub fn ascii(text: String) -> HeaderValue {
    HeaderValue::from_maybe_shared(Bytes::from(text)).expect("the caller passes visible ASCII only")
}
