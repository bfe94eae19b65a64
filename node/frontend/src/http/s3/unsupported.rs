//! Refuses options that Holdfast does not have. Ignoring one would report a protection that is not there.

use http::{HeaderMap, Uri};
use node_objects::ObjectApi;
use s3s::{S3Result, s3_error};

use super::{acl, encryption};
use crate::http::framing::has_unknown_coding;

/// Header prefixes, and the features that they ask for.
const FEATURES: [(&str, &str); 8] = [
    ("x-amz-meta-snowball-auto-extract", "extracting archives"),
    ("x-amz-server-side-encryption", "encryption with KMS or the customer's keys"),
    ("x-amz-copy-source-server-side-encryption", "server-side encryption"),
    ("x-amz-website-redirect-location", "website hosting"),
    ("x-amz-write-offset-bytes", "appending"),
    ("x-amz-rename-source", "renaming"),
    ("x-amz-if-match-", "a condition on size or time"),
    ("x-amz-mfa", "MFA delete"),
];
/// The calls that can name a version.
const VERSIONED: [&str; 13] = [
    "GetObject",
    "HeadObject",
    "GetObjectAttributes",
    "DeleteObject",
    "GetObjectAcl",
    "PutObjectAcl",
    "GetObjectTagging",
    "PutObjectTagging",
    "DeleteObjectTagging",
    "GetObjectRetention",
    "PutObjectRetention",
    "GetObjectLegalHold",
    "PutObjectLegalHold",
];

pub(super) fn check_transport(headers: &HeaderMap) -> S3Result {
    if has_unknown_coding(headers) {
        return Err(s3_error!(NotImplemented, "only Transfer-Encoding: chunked is supported"));
    }
    Ok(())
}

pub(super) fn check(api: &ObjectApi, operation: &str, uri: &Uri, headers: &HeaderMap) -> S3Result {
    // s3s takes a request for a subresource that it does not know for one of these.
    let is_fallback =
        matches!(operation, "PutObject" | "CopyObject" | "DeleteObject" | "CreateBucket" | "DeleteBucket");
    for (name, value) in form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()) {
        if name == "versionId" {
            if !VERSIONED.contains(&operation) && value != "null" {
                return Err(s3_error!(InvalidArgument, "this request takes no version id"));
            }
        } else if is_fallback
            && (value.is_empty() && !name.contains('-') || name == "uploadId" || name == "partNumber")
        {
            return Err(s3_error!(NotImplemented, "the parameter {name:?} is not supported in this request"));
        }
    }
    headers.iter().try_for_each(|(name, value)| {
        check_option(api, name.as_str(), &String::from_utf8_lossy(value.as_bytes()))
    })
}

fn check_option(api: &ObjectApi, name: &str, value: &str) -> S3Result {
    if value.is_empty()
        || !name.starts_with("x-amz-")
        || name.ends_with("-enabled") && value.eq_ignore_ascii_case("false")
    {
        return Ok(());
    }
    if name.starts_with("x-amz-grant-") {
        return Err(acl::unsupported());
    }
    if name == encryption::HEADER {
        return encryption::check(api, value);
    }
    if name.ends_with("-expected-bucket-owner") && value != super::buckets::OWNER {
        return Err(s3_error!(AccessDenied, "the owner of every bucket is {}", super::buckets::OWNER));
    }
    // s3s panics on this.
    if name.starts_with("x-amz-meta-") && value.split_whitespace().any(|word| word == "=?=") {
        return Err(s3_error!(InvalidArgument, "{name} has a malformed RFC 2047 word"));
    }
    if name == "x-amz-storage-class" && !["STANDARD", "REDUCED_REDUNDANCY"].contains(&value) {
        return Err(s3_error!(InvalidStorageClass, "the only storage class is STANDARD"));
    }
    match FEATURES.iter().find(|(prefix, _)| name.starts_with(prefix)) {
        Some((_, feature)) => Err(s3_error!(NotImplemented, "{feature} is not supported ({name})")),
        None => Ok(()),
    }
}
