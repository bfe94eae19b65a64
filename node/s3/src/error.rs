//! Holdfast's errors as S3's.

use holdfast_core::error::{Code, Error};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use node_env::trail;
use s3s::{HttpResponse, S3Error, S3ErrorCode, S3Result, s3_error};

use super::addressing::Service;

/// Converts the error of a result.
pub(crate) trait OrS3<T>: Sized {
    /// With `absent` as the meaning of "not found".
    fn or_absent(self, absent: S3ErrorCode) -> S3Result<T>;

    fn or_s3(self) -> S3Result<T> {
        self.or_absent(S3ErrorCode::NoSuchKey)
    }
}

impl<T, E: Into<Error>> OrS3<T> for Result<T, E> {
    fn or_absent(self, absent: S3ErrorCode) -> S3Result<T> {
        self.map_err(|error| convert(error.into(), absent))
    }
}

pub(crate) fn convert(error: Error, absent: S3ErrorCode) -> S3Error {
    let (code, status) = match error.code {
        Code::NotFound => (absent, None),
        Code::ConditionFailed(_) => (S3ErrorCode::PreconditionFailed, None),
        Code::Invalid => (S3ErrorCode::InvalidArgument, None),
        Code::TooLarge(_) => (S3ErrorCode::EntityTooLarge, None),
        Code::ChecksumMismatch => (S3ErrorCode::BadDigest, None),
        Code::Range(_) => (S3ErrorCode::InvalidRange, None),
        Code::Unauthenticated | Code::Forbidden => (S3ErrorCode::AccessDenied, None),
        Code::Overloaded => (S3ErrorCode::SlowDown, None),
        Code::Unavailable | Code::Timeout | Code::StaleOpId(_) | Code::Fenced => {
            (S3ErrorCode::ServiceUnavailable, None)
        }
        Code::OutcomeUnknown => {
            return s3_error!(InternalError, "the request may or may not have taken effect; retry it");
        }
        Code::Integrity | Code::Internal => (S3ErrorCode::InternalError, None),
        // S3 has no codes for these two. They are Ceph's.
        Code::QuotaExceeded => (S3ErrorCode::Custom("QuotaExceeded".into()), Some(StatusCode::FORBIDDEN)),
        Code::DiskFull => {
            (S3ErrorCode::Custom("InsufficientCapacity".into()), Some(StatusCode::INSUFFICIENT_STORAGE))
        }
    };
    let mut converted = S3Error::with_message(code, error.message);
    status.into_iter().for_each(|status| converted.set_status_code(status));
    converted
}

/// As [`finish`], in the format of the request's service.
pub(crate) fn refuse(error: S3Error, service: Option<Service>, request_id: &str) -> (HttpResponse, String) {
    let message = error.message().unwrap_or_default().to_owned();
    let (mut response, code) = finish(Err(error), None, request_id);
    *response.body_mut() = match service {
        None => return (response, code),
        Some(Service::Sts) => super::sts::error(&code, &message, request_id).into(),
        Some(Service::Admin) => {
            response.headers_mut().insert(CONTENT_TYPE, http::HeaderValue::from_static("application/json"));
            serde_json::json!({ "Code": code, "Message": message, "RequestId": request_id })
                .to_string()
                .into()
        }
    };
    (response, code)
}

/// With a code that s3s does not know.
pub(crate) fn custom(status: StatusCode, code: &'static str, message: impl Into<String>) -> S3Error {
    let mut error = S3Error::with_message(S3ErrorCode::Custom(code.into()), message.into());
    error.set_status_code(status);
    error
}

/// The final response, and its error code if it has one. `cause` is the body's failure, which s3s would hide.
///
/// s3s hands its own errors over as XML, so they are amended as text.
pub(crate) fn finish(
    answered: S3Result<HttpResponse>,
    cause: Option<S3Error>,
    request_id: &str,
) -> (HttpResponse, String) {
    let (mut parts, body) = match (answered, cause) {
        (Ok(response), _) if response.status() == StatusCode::NOT_MODIFIED => {
            return (response.map(|_| s3s::Body::empty()), String::new());
        }
        (Ok(response), _) if response.status().as_u16() < 400 => return (response, String::new()),
        (Ok(response), None) => response,
        (_, Some(error)) | (Err(error), None) => {
            error.to_http_response().expect("writing XML to memory does not fail")
        }
    }
    .into_parts();
    let xml = String::from_utf8_lossy(&body.bytes().unwrap_or_default()).replace(char::is_control, " ");
    let code =
        xml.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default().to_owned();
    let message =
        if xml.contains("<Message>") { String::new() } else { format!("<Message>{code}</Message>") };
    trail::note_failure(parts.status.as_u16(), || {
        (code.clone().into(), cause_of(&[&*xml, &message].concat()).into())
    });
    parts.headers.insert(CONTENT_TYPE, http::HeaderValue::from_static("application/xml"));
    let xml = xml.replace("</Error>", &format!("{message}<RequestId>{request_id}</RequestId></Error>"));
    (HttpResponse::from_parts(parts, xml.into()), code)
}

/// An error's message for the log. s3s quotes the headers that it refuses, so words as long as a signature are left out.
fn cause_of(xml: &str) -> String {
    const SIGNATURE_BYTES_MIN: usize = 24;
    let message =
        xml.split_once("<Message>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
    let words = message.split(' ').map(|word| if word.len() < SIGNATURE_BYTES_MIN { word } else { "…" });
    words.collect::<Vec<_>>().join(" ").replace("&apos;", "'").replace("&quot;", "\"")
}
