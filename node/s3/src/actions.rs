//! The IAM actions that each call needs, as MinIO names them, and the calls that are open to users. Verbs are checked afterwards.

use holdfast_core::access::{Caller, Dialect, KeyRights, On};
use http::HeaderMap;
use node_objects::Principal;
use s3s::{S3Result, s3_error};

use super::parameters::Parameters;
use super::text;

/// The other calls read or change a bucket's settings, or ACLs and locks.
const FOR_USERS: &str = "GetObject HeadObject GetObjectAttributes PutObject CopyObject DeleteObject DeleteObjects ListObjects ListObjectsV2 \
    ListObjectVersions CreateMultipartUpload UploadPart UploadPartCopy CompleteMultipartUpload AbortMultipartUpload ListParts \
    ListMultipartUploads ListBuckets CreateBucket HeadBucket GetBucketLocation GetBucketVersioning";
/// These are open to users too, but to no public policy.
const ON_TAGS: [&str; 3] = ["GetObjectTagging", "PutObjectTagging", "DeleteObjectTagging"];
/// The calls on a bucket that need an administrator or a deputy. Websites are not among them, since they take domains.
const ON_SETTINGS: &str = "CreateBucket DeleteBucket DeleteBucketCors DeleteBucketLifecycle DeleteBucketPolicy DeleteBucketTagging \
    PutBucketAcl PutBucketCors PutBucketLifecycleConfiguration PutBucketNotificationConfiguration PutBucketPolicy PutBucketTagging \
    PutBucketVersioning PutObjectLockConfiguration";
const OF_HEADERS: [(&str, &str); 3] = [
    ("x-amz-object-lock-mode", "PutObjectRetention"),
    ("x-amz-object-lock-retain-until-date", "PutObjectRetention"),
    ("x-amz-object-lock-legal-hold", "PutObjectLegalHold"),
];

pub(crate) fn check(
    caller: &Caller,
    operation: &str,
    (bucket, key): (&str, Option<&str>),
    parameters: &Parameters,
    headers: &HeaderMap,
) -> S3Result {
    let rights = match caller {
        Caller::User { .. } if needs_key(operation) && !ON_TAGS.contains(&operation) => {
            return Err(s3_error!(AccessDenied, "{operation} needs an access key"));
        }
        Caller::Key(rights) if !rights.policies.is_empty() => rights,
        _ => return Ok(()),
    };
    let named_prefix = parameters.get("prefix");
    if let Some(prefix) = named_prefix.filter(|_| operation == "ListMultipartUploads") {
        check_prefix(caller, "ListBucketMultipartUploads", bucket, prefix)?;
    }
    let prefix = named_prefix.filter(|_| operation.starts_with("ListObject"));
    let on = key.map(On::Object).or(prefix.map(On::Listing)).unwrap_or(On::Bucket);
    // These calls are allowed by the actions for bucket policies, as on MinIO, but a `Deny` of their own must hold.
    if operation.ends_with("Acl") {
        check_not_denied(caller, operation, bucket, on)?;
    }
    if operation == "CreateBucket" && asks_for_public(headers) {
        check_not_denied(caller, "PutBucketAcl", bucket, on)?;
    }
    // MinIO takes an object's ACL for a part of its bucket's policy.
    let (operation, on) = match operation {
        "GetObjectAcl" => ("GetBucketPolicy", On::Bucket),
        "PutObjectAcl" => ("PutBucketPolicy", On::Bucket),
        _ => (operation, on),
    };
    let of_headers =
        OF_HEADERS.iter().filter(|(name, _)| text(headers, name).is_some()).map(|(_, action)| *action);
    let has_version = parameters.get("versionId").is_some_and(|id| !id.is_empty());
    let mut needed = needed(operation, has_version).split_whitespace().chain(of_headers);
    if has_version || operation == "ListObjectVersions" {
        return needed.try_for_each(|actions| check_versions(rights, actions, bucket, on));
    }
    let Some(actions) =
        needed.find(|actions| !rights.allows(&Vec::from_iter(actions.split('|')), bucket, on))
    else {
        return Ok(());
    };
    check_not_denied(caller, actions, bucket, on)?;
    Err(s3_error!(AccessDenied, "no policy of this key allows s3:{} here", actions.replace('|', " or ")))
}

/// The deputy for a call on a bucket's settings, if the caller's policies let it configure that bucket.
pub(crate) fn deputy_for(
    principal: &Principal,
    operation: &str,
    bucket: &str,
    headers: &HeaderMap,
) -> Option<Principal> {
    if !matches!(principal.caller(), Caller::Key(rights) if rights.powers.bucket_settings)
        || !ON_SETTINGS.split(' ').any(|name| name == operation)
    {
        return None;
    }
    let mut actions = vec![needed(operation, false)];
    if text(headers, "x-amz-bucket-object-lock-enabled")
        .is_some_and(|value| !value.eq_ignore_ascii_case("false"))
    {
        actions.extend(["PutBucketObjectLockConfiguration", "PutBucketVersioning"]);
    }
    if asks_for_public(headers) {
        actions.push("PutBucketPolicy");
    }
    principal.for_settings(&actions, bucket, On::Bucket)
}

/// Errors if a condition on `s3:prefix` rules out a call that is no listing of objects, but names a prefix as one does.
pub(crate) fn check_prefix(caller: &Caller, action: &str, bucket: &str, prefix: &str) -> S3Result {
    match caller.is_within_policies(&[action], bucket, On::Listing(prefix)) {
        true => Ok(()),
        false => Err(s3_error!(AccessDenied, "no policy of this key allows s3:{action} with this prefix")),
    }
}

pub(crate) fn check_not_denied(caller: &Caller, action: &str, bucket: &str, on: On<&str>) -> S3Result {
    match caller {
        Caller::Key(rights) if rights.denies(action, bucket, on) => {
            Err(s3_error!(AccessDenied, "a policy of this key denies s3:{action} here"))
        }
        _ => Ok(()),
    }
}

/// Errors unless the policies allow one of `actions`, which `|` joins, on old versions.
pub(crate) fn check_versions(rights: &KeyRights, actions: &str, bucket: &str, on: On<&str>) -> S3Result {
    let actions = Vec::from_iter(actions.split('|'));
    if rights.allows_versions(&actions, bucket, on) {
        return Ok(());
    }
    let mut both = [actions[0], Dialect::Aws.for_versions(actions[0])].into_iter();
    if let Some(action) = both.find(|action| rights.denies(action, bucket, on)) {
        return Err(s3_error!(AccessDenied, "a policy of this key denies s3:{action} here"));
    }
    let lacking = if rights.allows(&actions, bucket, on) {
        Dialect::Aws.for_versions(actions[0]).to_owned()
    } else {
        actions.join(" or ")
    };
    Err(s3_error!(AccessDenied, "no policy of this key allows s3:{lacking} here"))
}

/// Whether none of MinIO's canned public policies allows it.
pub(crate) fn is_private_on_minio(operation: &str) -> bool {
    needs_key(operation) || ["GetObjectAttributes", "GetBucketVersioning"].contains(&operation)
}

fn asks_for_public(headers: &HeaderMap) -> bool {
    text(headers, "x-amz-acl").is_some_and(|acl| acl.starts_with("public"))
}

fn needs_key(operation: &str) -> bool {
    !FOR_USERS.split(' ').any(|name| name == operation)
}

/// Every word is needed, and `|` joins alternatives.
fn needed(operation: &str, has_version: bool) -> &str {
    match operation {
        // These two decide bucket by bucket, and key by key.
        "ListBuckets" | "DeleteObjects" => "",
        "GetObject" | "HeadObject" => "GetObject",
        "GetObjectAttributes" if has_version => "GetObjectVersionAttributes GetObjectVersion",
        "GetObjectAttributes" => "GetObjectAttributes GetObject",
        "CopyObject"
        | "CreateMultipartUpload"
        | "UploadPart"
        | "UploadPartCopy"
        | "CompleteMultipartUpload" => "PutObject",
        "ListParts" => "ListMultipartUploadParts",
        "ListMultipartUploads" => "ListBucketMultipartUploads",
        "ListObjects" | "ListObjectsV2" | "HeadBucket" => "ListBucket",
        "ListObjectVersions" => "ListBucketVersions|ListBucket",
        "GetBucketAcl"
        | "GetBucketWebsite"
        | "GetBucketLogging"
        | "GetBucketAccelerateConfiguration"
        | "GetBucketRequestPayment" => "GetBucketPolicy",
        "GetBucketLifecycleConfiguration" => "GetLifecycleConfiguration",
        "GetBucketEncryption" => "GetEncryptionConfiguration",
        "GetBucketReplication" => "GetReplicationConfiguration",
        "GetBucketNotificationConfiguration" => "GetBucketNotification",
        "GetObjectLockConfiguration" => "GetBucketObjectLockConfiguration",
        "PutBucketEncryption" | "DeleteBucketEncryption" => "PutEncryptionConfiguration",
        "PutBucketLifecycleConfiguration" | "DeleteBucketLifecycle" => "PutLifecycleConfiguration",
        "PutBucketNotificationConfiguration" => "PutBucketNotification",
        "PutObjectLockConfiguration" => "PutBucketObjectLockConfiguration",
        "DeleteBucketTagging" => "PutBucketTagging",
        "DeleteBucketReplication" => "PutReplicationConfiguration",
        "PutBucketAcl"
        | "DeleteBucketWebsite"
        | "DeletePublicAccessBlock"
        | "DeleteBucketOwnershipControls" => "PutBucketPolicy",
        same => same,
    }
}
