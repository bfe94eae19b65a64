//! tus's errors: an HTTP status, by which clients decide whether to retry, and a line of text.

use std::borrow::Cow;

use holdfast_core::error::{Code, Error, Reason};
use http::header::{ALLOW, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use node_env::trail;
use node_http::reply;
use node_http::status::http_status;
use tonic::body::Body;

use super::{TUS_VERSION, VERSION};

/// Why a request was not served.
#[derive(Debug)]
pub(super) struct Refusal {
    status: StatusCode,
    /// The name of the error's code, for the request log.
    code: &'static str,
    message: Cow<'static, str>,
}

impl Refusal {
    pub(super) const VERSION: Self =
        Self::invalid(StatusCode::PRECONDITION_FAILED, "this request needs the header Tus-Resumable: 1.0.0");
    pub(super) const METHOD: Self = Self::invalid(
        StatusCode::METHOD_NOT_ALLOWED,
        "use POST on /_tus, and HEAD, PATCH or DELETE on an upload's URL",
    );
    pub(super) const BODY_TYPE: Self = Self::invalid(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "a body needs Content-Type: application/offset+octet-stream. The file's type belongs in the metadata",
    );

    const fn invalid(status: StatusCode, message: &'static str) -> Self {
        Self { status, code: "invalid", message: Cow::Borrowed(message) }
    }

    pub(super) fn bad_request(message: String) -> Self {
        Error::owned(Code::Invalid, message).into()
    }

    pub(super) fn wrong_offset(offset: u64) -> Self {
        let message = format!("the upload's offset is {offset}: continue from there");
        Self { status: StatusCode::CONFLICT, ..Self::bad_request(message) }
    }

    pub(super) fn into_response(self) -> Response<Body> {
        let Self { status, code, message } = self;
        trail::note_failure(status.as_u16(), || (code.into(), message.clone()));
        let mut response =
            reply::with_body(status, "text/plain; charset=utf-8", format!("{message}\n").into());
        let hint = match status {
            StatusCode::PRECONDITION_FAILED => Some((TUS_VERSION, VERSION)),
            StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
            StatusCode::METHOD_NOT_ALLOWED => {
                Some((ALLOW, HeaderValue::from_static("OPTIONS, POST, HEAD, PATCH, DELETE")))
            }
            StatusCode::SERVICE_UNAVAILABLE => Some((RETRY_AFTER, HeaderValue::from_static("1"))),
            _ => None,
        };
        response.headers_mut().extend(hint);
        response
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let status = match error.code {
            _ if error.reason == Some(Reason::ContentType) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            // Only a creation fails so: a completion answers `Invalid`, and an append `Fenced`.
            Code::ConditionFailed(current) => {
                let message = match current {
                    Some(_) => {
                        "the key exists: to replace it, send x-upsert: true, with the right to replace"
                    }
                    None => "the key does not exist, and this caller may only replace it",
                };
                return Self {
                    status: StatusCode::CONFLICT,
                    code: error.code.name(),
                    message: message.into(),
                };
            }
            Code::Fenced | Code::StaleOpId(_) => StatusCode::LOCKED,
            // Clients give up after a 429.
            Code::Overloaded => StatusCode::SERVICE_UNAVAILABLE,
            // Clients would retry a 507.
            Code::QuotaExceeded => StatusCode::PAYLOAD_TOO_LARGE,
            _ => http_status(&error.code),
        };
        Self { status, code: error.code.name(), message: error.message }
    }
}
