//! Conditional requests. A condition on an ETag becomes one on the version that has it, so it holds atomically.

use holdfast_core::condition::Condition;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Object;
use http::HeaderMap;
use node_http::conditional;
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::attributes::{etag, timestamp};
use super::calls::Call;
use super::text;

/// Checks the conditions of a read, in the headers with this prefix. Returns whether the client lacks this version.
pub(crate) fn is_modified(headers: &HeaderMap, prefix: &str, object: &Object) -> S3Result<bool> {
    let header = |name: &str| text(headers, &[prefix, name].concat()).filter(|value| !value.is_empty());
    let is_expected = header("if-match").map(|tags| matches(tags, object));
    let is_known = header("if-none-match").map(|tags| matches(&tags.replace("W/", ""), object));
    // As s3s reads dates: also before 1970, and with a wrong weekday.
    let is_newer = |name: &str| {
        Some(
            timestamp(object.modified_unix_ms)
                > Timestamp::parse(TimestampFormat::HttpDate, header(name)?).ok()?,
        )
    };
    conditional::is_modified(is_expected, is_known, is_newer).ok_or_else(failed)
}

/// The condition of a write, from its headers.
pub(crate) async fn of_write(call: &Call, name: &ObjectName) -> S3Result<Condition> {
    resolve(call, name, text(&call.headers, "if-match"), text(&call.headers, "if-none-match")).await
}

pub(crate) async fn resolve(
    call: &Call,
    name: &ObjectName,
    if_match: Option<&str>,
    if_none_match: Option<&str>,
) -> S3Result<Condition> {
    match (if_match, if_none_match) {
        (None, None) => return Ok(Condition::Always),
        (None, Some("*")) => return Ok(Condition::IfAbsent),
        _ => {}
    }
    let (version, object) = match Box::pin(call.head(name)).await {
        Err(error) if *error.code() == S3ErrorCode::NoSuchKey && if_match.is_none() => {
            return Ok(Condition::IfAbsent);
        }
        found => found?,
    };
    if if_match.is_some_and(|tags| !matches(tags, &object))
        || if_none_match.is_some_and(|tags| matches(&tags.replace("W/", ""), &object))
    {
        return Err(failed());
    }
    Ok(if (if_match, if_none_match) == (Some("*"), None) {
        Condition::IfPresent
    } else {
        Condition::IfVersion(version)
    })
}

/// A write that lost to another one with the same ETag has met a conflict, and its condition has not failed.
pub(crate) async fn explain<T>(
    call: &Call,
    name: &ObjectName,
    condition: Condition,
    written: S3Result<T>,
) -> S3Result<T> {
    if matches!(condition, Condition::IfVersion(_))
        && written.as_ref().is_err_and(|error| *error.code() == S3ErrorCode::PreconditionFailed)
    {
        of_write(call, name).await?;
        return Err(conflict());
    }
    written
}

pub(crate) fn failed() -> S3Error {
    s3_error!(PreconditionFailed, "At least one of the pre-conditions you specified did not hold")
}

pub(crate) fn conflict() -> S3Error {
    s3_error!(ConditionalRequestConflict, "the object was changed during the request; retry it")
}

pub(crate) fn matches(tags: &str, object: &Object) -> bool {
    let etag = etag(object);
    tags.split(',').map(|tag| tag.trim().trim_matches('"')).any(|tag| tag == "*" || tag == etag.value())
}
