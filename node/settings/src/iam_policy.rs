//! Compiles an IAM policy. It refuses what it cannot enforce, so no right is wider than the policy says.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::access::{Dialect, Glob, On, Statement};
use holdfast_core::error::Error;
use node_backend::request::invalid;
use serde::Deserialize;
use serde_json::{Value, json};

/// MinIO's limit, and twice that of AWS.
const POLICY_BYTES_MAX: usize = 20 << 10;
/// Resources times prefixes, of all statements.
const TARGETS_MAX: usize = 2000;
pub const BUILT_IN: [&str; 4] = ["consoleAdmin", "readonly", "readwrite", "writeonly"];

const LISTINGS: &str = "ListBucket ListBucketVersions";
const FOR_DATA: &str = "AbortMultipartUpload CreateBucket DeleteBucket DeleteObject DeleteObjectTagging DeleteObjectVersion \
    DeleteObjectVersionTagging GetBucketAcl GetBucketCors GetBucketLocation GetBucketNotification GetBucketObjectLockConfiguration \
    GetBucketPolicy GetBucketPolicyStatus GetBucketTagging GetBucketVersioning GetEncryptionConfiguration GetLifecycleConfiguration \
    GetObject GetObjectAcl GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectVersion \
    GetObjectVersionAttributes GetObjectVersionTagging GetReplicationConfiguration HeadBucket ListAllMyBuckets \
    ListBucketMultipartUploads ListMultipartUploadParts ListenBucketNotification ListenNotification PutObject PutObjectAcl \
    PutObjectLegalHold PutObjectRetention PutObjectTagging PutObjectVersionTagging";
/// These need an administrator, whatever a policy says.
const FOR_ADMINS: &str = "BypassGovernanceRetention DeleteBucketCors DeleteBucketPolicy ForceDeleteBucket PutBucketAcl PutBucketCors \
    PutBucketNotification PutBucketObjectLockConfiguration PutBucketPolicy PutBucketTagging PutBucketVersioning \
    PutEncryptionConfiguration PutLifecycleConfiguration PutReplicationConfiguration";

/// What a policy allows.
#[derive(Default)]
pub struct IamPolicy {
    pub statements: Vec<Statement>,
    /// It has `admin:*`, and `s3:*` on everything.
    pub is_admin: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Written {
    version: Option<String>,
    #[serde(rename = "Id", alias = "ID")]
    _id: Option<String>,
    statement: Vec<WrittenStatement>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct WrittenStatement {
    sid: Option<String>,
    effect: String,
    action: Texts,
    resource: Option<Texts>,
    condition: Option<BTreeMap<String, BTreeMap<String, Value>>>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
enum Texts {
    One(String),
    Many(Vec<String>),
}

/// The text of one of [`BUILT_IN`].
pub fn built_in(name: &str) -> Option<String> {
    let everywhere =
        |actions: &[&str]| json!({ "Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"] });
    let statements = match name {
        "consoleAdmin" => vec![json!({ "Effect": "Allow", "Action": ["admin:*"] }), everywhere(&["s3:*"])],
        "readonly" => vec![everywhere(&["s3:GetBucketLocation", "s3:GetObject"])],
        "readwrite" => vec![everywhere(&["s3:*"])],
        "writeonly" => vec![everywhere(&["s3:PutObject"])],
        _ => return None,
    };
    Some(json!({ "Version": "2012-10-17", "Statement": statements }).to_string())
}

impl IamPolicy {
    /// An error names the statement or the line.
    pub fn parse(text: &str) -> Result<Self, Error> {
        if text.len() > POLICY_BYTES_MAX {
            return Err(invalid("a policy has at most 20 KiB"));
        }
        let written: Written = serde_json::from_str(text)
            .map_err(|error| invalid(format!("the policy is invalid or not supported: {error}")))?;
        if written.statement.is_empty()
            || written.version.is_some_and(|version| !["", "2012-10-17"].contains(&&*version))
        {
            return Err(invalid("a policy has the Version 2012-10-17, and at least one statement"));
        }
        let mut policy = Self::default();
        for (number, statement) in (1..).zip(written.statement) {
            let sid = statement
                .sid
                .as_ref()
                .filter(|sid| !sid.is_empty())
                .map(|sid| format!(" ({sid:?})"))
                .unwrap_or_default();
            policy
                .add(statement)
                .map_err(|why| invalid(format!("statement {number}{sid} of the policy: {why}")))?;
        }
        let is_all =
            |it: &Statement| it.actions.contains(&any()) && it.bucket == any() && it.on == On::Object(any());
        if policy.is_admin && !policy.statements.iter().any(is_all) {
            return Err(invalid(
                "admin:* needs s3:* on arn:aws:s3:::* in the same policy, since an administrator can do everything",
            ));
        }
        Ok(policy)
    }

    /// Whether it names actions that it does not grant.
    pub fn promises_more(&self) -> bool {
        !self.is_admin
            && self.statements.iter().flat_map(|it| &*it.actions).any(|action| is_among(action, FOR_ADMINS))
    }

    fn add(&mut self, written: WrittenStatement) -> Result<(), String> {
        if written.effect != "Allow" {
            return Err(format!(
                "the Effect {:?} is not supported: allow only what is needed",
                written.effect
            ));
        }
        let (prefixes, mut actions) = (prefixes(written.condition.unwrap_or_default())?, Vec::new());
        for name in written.action.into_list() {
            let known: &[_] =
                if prefixes.is_some() { &[LISTINGS] } else { &[LISTINGS, FOR_DATA, FOR_ADMINS] };
            match name
                .strip_prefix("s3:")
                .and_then(Glob::new)
                .filter(|action| known.iter().any(|names| is_among(action, names)))
            {
                // On MinIO this name implies the other, and a pattern that matches it does not.
                Some(action) if name == "s3:GetObjectVersion" => {
                    actions.extend([action].into_iter().chain(Glob::new("GetObject")));
                }
                Some(action) => actions.push(action),
                None if prefixes.is_some() => {
                    return Err(format!("s3:prefix applies only to listings, not to {name:?}"));
                }
                None if name == "admin:*" && written.resource.is_none() => self.is_admin = true,
                // There is no KMS.
                None if name.starts_with("kms:") => {}
                None => return Err(format!("the action {name:?} is not supported")),
            }
        }
        if actions.is_empty() {
            return Ok(());
        }
        let actions = Arc::<[_]>::from(actions);
        for resource in written
            .resource
            .map(Texts::into_list)
            .filter(|all| !all.is_empty())
            .ok_or("it has no Resource")?
        {
            let (bucket, targets) = targets(&resource, prefixes.as_deref())?;
            self.statements.extend(targets.into_iter().map(|on| Statement {
                actions: actions.clone(),
                bucket: bucket.clone(),
                on,
                dialect: Dialect::Minio,
            }));
            if self.statements.len() > TARGETS_MAX {
                return Err(format!("a policy has at most {TARGETS_MAX} resources and prefixes"));
            }
        }
        Ok(())
    }
}

impl Texts {
    fn into_list(self) -> Vec<String> {
        match self {
            Self::One(text) => vec![text],
            Self::Many(texts) => texts,
        }
    }
}

/// As on MinIO, a pattern covers a bucket if it matches its name, with or without a final slash.
fn targets(resource: &str, prefixes: Option<&[Glob]>) -> Result<(Glob, Vec<On<Glob>>), String> {
    let path = resource
        .strip_prefix("arn:aws:s3:::")
        .ok_or_else(|| format!("the resource {resource:?} must begin with arn:aws:s3:::"))?;
    let (bucket, key) = path.split_once('/').unwrap_or((path, if path.ends_with('*') { "*" } else { "" }));
    let (bucket, key) = (pattern(bucket)?, pattern(key)?);
    if bucket.is_prefix && key != any() {
        return Err(format!("{resource:?} has a wildcard before its end, which is not supported"));
    }
    let is_whole = key.text.is_empty();
    Ok((
        bucket,
        match prefixes {
            Some(_) if !is_whole => Vec::new(),
            Some(prefixes) => prefixes.iter().cloned().map(On::Listing).collect(),
            None => is_whole.then_some(On::Bucket).into_iter().chain([On::Object(key)]).collect(),
        },
    ))
}

/// `None`: there is no condition.
fn prefixes(condition: BTreeMap<String, BTreeMap<String, Value>>) -> Result<Option<Vec<Glob>>, String> {
    let mut found = None;
    for (operator, tests) in condition {
        for (key, values) in tests {
            if key != "s3:prefix" || !["StringLike", "StringEquals"].contains(&&*operator) || found.is_some()
            {
                return Err(format!(
                    "the condition {operator:?} on {key:?} is not supported: only one StringLike or StringEquals on s3:prefix is"
                ));
            }
            let values =
                Texts::deserialize(values).map_err(|error| format!("s3:prefix: {error}"))?.into_list();
            let compile = |text: String| {
                pattern(&text)
                    .map(|glob| if operator == "StringLike" { glob } else { Glob { text, is_prefix: false } })
            };
            found = Some(values.into_iter().map(compile).collect::<Result<_, _>>()?);
        }
    }
    Ok(found)
}

fn pattern(text: &str) -> Result<Glob, String> {
    if text.contains("${") {
        return Err(format!("{text:?} has a variable, which is not supported: write a policy for each user"));
    }
    Glob::new(text).ok_or_else(|| format!("{text:?} has a wildcard before its end, which is not supported"))
}

fn is_among(action: &Glob, names: &str) -> bool {
    names.split(' ').any(|name| action.matches(name))
}

fn any() -> Glob {
    Glob { text: String::new(), is_prefix: true }
}
