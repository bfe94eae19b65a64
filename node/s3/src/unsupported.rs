//! Refuses options that Holdfast does not have. Ignoring one would report a protection that is not there.

use http::{HeaderMap, Uri};
use node_http::framing::has_unknown_coding;
use node_objects::ObjectApi;
use s3s::{S3Result, s3_error};

use super::{acl, encryption};

/// Header prefixes, and the features that they ask for.
const FEATURES: [(&str, &str); 8] = [
    ("x-amz-meta-snowball-auto-extract", "extracting archives"),
    ("x-amz-server-side-encryption", "encryption with KMS or the customer's keys"),
    ("x-amz-copy-source-server-side-encryption", "server-side encryption"),
    ("x-amz-website-redirect-location", "website redirects"),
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

/// These name another call, whatever their value.
const SUBRESOURCES: [&str; 35] = [
    "accelerate",
    "acl",
    "analytics",
    "attributes",
    "cors",
    "delete",
    "encryption",
    "intelligent-tiering",
    "inventory",
    "legal-hold",
    "lifecycle",
    "location",
    "logging",
    "metrics",
    "notification",
    "object-lock",
    "ownershipControls",
    "partNumber",
    "policy",
    "policyStatus",
    "publicAccessBlock",
    "renameObject",
    "replication",
    "requestPayment",
    "restore",
    "retention",
    "select",
    "tagging",
    "torrent",
    "uploadId",
    "uploads",
    "versionId",
    "versioning",
    "versions",
    "website",
];

/// Whether a query parameter selects an S3 subresource.
pub fn is_subresource(name: &str) -> bool {
    SUBRESOURCES.iter().any(|known| known.eq_ignore_ascii_case(name))
}

pub(crate) fn check_transport(headers: &HeaderMap) -> S3Result {
    if has_unknown_coding(headers) {
        return Err(s3_error!(NotImplemented, "only Transfer-Encoding: chunked is supported"));
    }
    Ok(())
}

pub(crate) fn check(api: &ObjectApi, operation: &str, uri: &Uri, headers: &HeaderMap) -> S3Result {
    // s3s takes a request for a subresource that it does not know for one of these.
    let is_fallback =
        matches!(operation, "PutObject" | "CopyObject" | "DeleteObject" | "CreateBucket" | "DeleteBucket");
    for (name, value) in crate::parameters::without_signature(uri) {
        if name == "versionId" {
            if !VERSIONED.contains(&operation) && value != "null" {
                return Err(s3_error!(InvalidArgument, "this request takes no version id"));
            }
        } else if is_fallback && (value.is_empty() && !name.contains('-') || is_subresource(&name))
            || is_of_minio(&name, &value)
        {
            return Err(s3_error!(NotImplemented, "the parameter {name:?} is not supported in this request"));
        }
    }
    headers.iter().try_for_each(|(name, value)| {
        let (name, value) = (name.as_str(), String::from_utf8_lossy(value.as_bytes()));
        // A bucket is deleted only if it is empty, and `mc rb --force` empties it.
        if name.starts_with("x-minio-") && is_of_minio(name, &value) && operation != "DeleteBucket" {
            return Err(s3_error!(NotImplemented, "MinIO's header {name} is not supported"));
        }
        check_option(api, name, &value)
    })
}

/// Whether a header or parameter asks for one of MinIO's extensions.
fn is_of_minio(name: &str, value: &str) -> bool {
    let starts = |start: &str| name.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start));
    (starts("x-minio-") || starts("replication-") || name == "events" || name == "lambdaArn")
        && !value.eq_ignore_ascii_case("false")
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
