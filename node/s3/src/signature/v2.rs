//! Signature Version 2. It covers only some parameters, so a request with any other that selects a call is refused.

use std::collections::BTreeSet;
use std::time::UNIX_EPOCH;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, request};
use percent_encoding::percent_decode_str;
use ring::hmac;
use s3s::{S3Result, s3_error};

use super::{SKEW_S_MAX, Signed, Verifier, lifetime, mismatch, skewed};
use crate::form::Fields;
use crate::normalize::lift_parameters;
use crate::parameters::Parameters;
use crate::text;

/// The parameters that it covers, beside `response-*`.
const SIGNED: &str = "accelerate acl analytics cors defaultObjectAcl delete inventory lifecycle location logging metrics \
    notification object-lock partNumber policy replication requestPayment restore select select-type storageClass tagging \
    torrent uploadId uploads versionId versioning versions website";
/// Those that select a call without being covered. The first two change locks.
const UNSIGNED: [&str; 8] = [
    "retention",
    "legal-hold",
    "attributes",
    "encryption",
    "ownershipControls",
    "policyStatus",
    "publicAccessBlock",
    "renameObject",
];
const USE_V4: &str = "Please use AWS4-HMAC-SHA256 (boto3: signature_version='s3v4')";

pub(super) async fn header(
    verifier: &Verifier<'_>,
    parts: &request::Parts,
    query: &Parameters,
    host_bucket: Option<&str>,
    value: &str,
) -> S3Result<Signed> {
    if !verifier.options.allows_sigv2 {
        return Err(s3_error!(
            InvalidRequest,
            "Signature Version 2 is off for headers. {USE_V4}, or start the nodes with --s3-sigv2"
        ));
    }
    check_parameters(query, &UNSIGNED[..2])?;
    let (own_date, date) =
        (text(&parts.headers, "x-amz-date"), text(&parts.headers, "date").unwrap_or_default());
    let time = httpdate::parse_http_date(&own_date.unwrap_or(date).replace("+0000", "GMT")).ok();
    let time = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    time.filter(|time| time.as_secs().abs_diff(verifier.now_unix_s) <= SKEW_S_MAX).ok_or_else(skewed)?;
    let (id, signature) = value
        .rsplit_once(':')
        .ok_or_else(|| s3_error!(InvalidArgument, "expected Authorization: AWS ID:SIGNATURE"))?;
    let signed =
        string_to_sign(parts, &parts.headers, query, host_bucket, if own_date.is_some() { "" } else { date });
    verify(verifier, id, &signed, signature).await
}

pub(super) async fn url(
    verifier: &Verifier<'_>,
    parts: &request::Parts,
    query: &Parameters,
    host_bucket: Option<&str>,
) -> S3Result<Signed> {
    check_presigning(verifier)?;
    check_parameters(query, &UNSIGNED)?;
    let path = percent_decode_str(parts.uri.path()).decode_utf8_lossy();
    let folders = if host_bucket.is_some() { 1 } else { 2 };
    if path.splitn(folders + 1, '/').nth(folders).is_none_or(str::is_empty) && !verifier.options.allows_sigv2
    {
        return Err(s3_error!(
            InvalidRequest,
            "a Version 2 URL must name an object, since it does not sign a listing's prefix. {USE_V4}"
        ));
    }
    let [id, expires, signature] =
        ["AWSAccessKeyId", "Expires", "Signature"].map(|name| query.get(name).unwrap_or_default());
    let left = lifetime(expires.parse().ok().map(|at: i64| at.saturating_sub_unsigned(verifier.now_unix_s)))?;
    // Its `x-amz-*` parameters are signed as headers.
    let mut headers = parts.headers.clone();
    lift_parameters(&mut headers, query)?;
    let signed = string_to_sign(parts, &headers, query, host_bucket, expires);
    // Some signers encode it twice, and some not at all.
    let signature = percent_decode_str(signature).decode_utf8_lossy().replace(' ', "+");
    Ok(Signed { lifetime: Some(left), ..verify(verifier, id, &signed, &signature).await? })
}

pub(super) async fn form(verifier: &Verifier<'_>, fields: &Fields) -> S3Result<Signed> {
    check_presigning(verifier)?;
    verify(
        verifier,
        fields.require("awsaccesskeyid")?,
        fields.require("policy")?.as_bytes(),
        fields.require("signature")?,
    )
    .await
}

fn check_presigning(verifier: &Verifier<'_>) -> S3Result {
    if verifier.options.refuses_presigned_v2 {
        return Err(s3_error!(
            InvalidRequest,
            "Signature Version 2 is off by the setting s3-presigned-v2. {USE_V4}"
        ));
    }
    Ok(())
}

/// Values are signed unescaped, so one could also swallow the parameter after it.
fn check_parameters(query: &Parameters, unsigned: &[&str]) -> S3Result {
    let swallows = |value: &str| {
        value.split('&').skip(1).any(|rest| is_covered(rest.split('=').next().unwrap_or_default()))
    };
    match query.iter().find(|(name, value)| unsigned.contains(name) || is_covered(name) && swallows(value)) {
        Some((name, _)) => {
            Err(s3_error!(InvalidRequest, "Version 2 cannot sign the parameter {name}. {USE_V4}"))
        }
        None => Ok(()),
    }
}

fn is_covered(parameter: &str) -> bool {
    let is_override = |name| name == "content-type" || holdfast_core::headers::STORED_HEADERS.contains(&name);
    SIGNED.split(' ').any(|name| name == parameter)
        || parameter.strip_prefix("response-").is_some_and(is_override)
}

fn string_to_sign(
    parts: &request::Parts,
    headers: &HeaderMap,
    query: &Parameters,
    host_bucket: Option<&str>,
    time: &str,
) -> Vec<u8> {
    let values = |name: &str| {
        Vec::from_iter(headers.get_all(name).iter().map(|value| value.as_bytes().trim_ascii())).join(&b',')
    };
    let mut lines =
        vec![parts.method.as_str().into(), values("content-md5"), values("content-type"), time.into()];
    let own = BTreeSet::from_iter(
        headers.keys().map(|name| name.as_str()).filter(|name| name.starts_with("x-amz-")),
    );
    lines.extend(own.into_iter().map(|name| [name.as_bytes(), b":", &values(name)].concat()));
    let mut resource = host_bucket.map(|bucket| format!("/{bucket}")).unwrap_or_default() + parts.uri.path();
    for (at, (name, value)) in query.iter().filter(|(name, _)| is_covered(name)).enumerate() {
        resource.extend([
            if at == 0 { "?" } else { "&" },
            name,
            if value.is_empty() { "" } else { "=" },
            value,
        ]);
    }
    lines.push(resource.into());
    lines.join(&b'\n')
}

/// In constant time.
async fn verify(verifier: &Verifier<'_>, id: &str, signed: &[u8], signature: &str) -> S3Result<Signed> {
    let found = verifier.key(id).await?;
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, found.secret.as_bytes());
    let is_valid =
        BASE64_STANDARD.decode(signature).is_ok_and(|tag| hmac::verify(&key, signed, &tag).is_ok());
    is_valid.then_some(Signed { key: found, lifetime: None, chain: None }).ok_or_else(mismatch)
}
