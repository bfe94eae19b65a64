//! Checks a form's fields against its policy.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use s3s::post_policy::{PostPolicy, PostPolicyCondition};
use s3s::{S3Result, s3_error};
use serde_json::Value;

use super::Fields;
use crate::attributes::precise_timestamp;

/// These grant nothing, so they need no condition.
const FREE: [&str; 5] = ["x-amz-signature", "signature", "awsaccesskeyid", "policy", "submit"];
const FREE_PREFIXES: [&str; 3] = ["x-ignore-", "x-amz-checksum-", "x-amz-server-side-encryption"];

/// Answers the sizes that the file may have.
pub(super) fn check(fields: &Fields, bucket: &str, now_unix_s: u64) -> S3Result<RangeInclusive<u64>> {
    let (mut sizes, mut covered) = (0..=u64::MAX, BTreeSet::from(FREE));
    let Some(policy) = fields.get("policy").map(parse).transpose()? else { return Ok(sizes) };
    if policy.expiration <= precise_timestamp(1000 * now_unix_s) {
        return Err(s3_error!(AccessDenied, "Request has expired"));
    }
    if fields.get("bucket").is_some_and(|named| named != bucket) {
        return Err(s3_error!(AccessDenied, "the form is for another bucket than its URL"));
    }
    let value_of =
        |field: &str| if field == "bucket" { bucket } else { fields.get(field).unwrap_or_default() };
    for condition in &policy.conditions {
        let (field, holds) = match condition {
            PostPolicyCondition::Eq { field, value } => (field, value_of(field) == value),
            PostPolicyCondition::StartsWith { field, prefix } => (field, value_of(field).starts_with(prefix)),
            PostPolicyCondition::ContentLengthRange { min, max } => {
                sizes = *min.max(sizes.start())..=*max.min(sizes.end());
                continue;
            }
        };
        if !holds {
            return Err(s3_error!(AccessDenied, "the field {field:?} does not meet the policy's condition"));
        }
        covered.insert(field);
    }
    if !covered.contains("bucket") {
        return Err(s3_error!(
            AccessDenied,
            "the policy has no condition on the bucket, so it would allow any: add {{\"bucket\": NAME}}"
        ));
    }
    let is_free =
        |name: &str| covered.contains(name) || FREE_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    if let Some(name) = fields.0.keys().find(|name| !is_free(name)) {
        return Err(s3_error!(AccessDenied, "the policy has no condition on the field {name:?}"));
    }
    // Browsers take the last type of a list. A comma in a parameter, as in `codecs=vp8,opus`, makes no list.
    if value_of("content-type").split_once(',').is_some_and(|(_, rest)| rest.contains('/')) {
        return Err(s3_error!(AccessDenied, "a form's Content-Type must be one media type, not a list"));
    }
    Ok(sizes)
}

fn parse(encoded: &str) -> S3Result<PostPolicy> {
    let json =
        BASE64_STANDARD.decode(encoded).ok().and_then(|json| serde_json::from_slice::<Value>(&json).ok());
    let mut json =
        json.ok_or_else(|| s3_error!(InvalidPolicyDocument, "the policy is not JSON in base64"))?;
    // AWS takes the bounds of a size as strings too.
    let conditions = json.get_mut("conditions").and_then(Value::as_array_mut).into_iter().flatten();
    for bound in
        conditions.filter(|it| it[0] == "content-length-range").filter_map(Value::as_array_mut).flatten()
    {
        if let Some(Ok(number)) = bound.as_str().map(str::parse::<u64>) {
            *bound = number.into();
        }
    }
    PostPolicy::from_json(&json.to_string())
        .map_err(|error| s3_error!(InvalidPolicyDocument, "the policy is invalid: {error}"))
}
