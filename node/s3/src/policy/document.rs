//! Translates between a policy's JSON and what it allows everybody. A policy with anything else is refused as a whole.

use holdfast_core::access::{PublicGrants, Verb};
use serde::Deserialize;
use serde_json::{Value, json};

/// S3's limit.
const BYTES_MAX: usize = 20 << 10;
const LIST: &str = "s3:ListBucket";
const PUT: &str = "s3:PutObject";
/// The actions on objects, with their verbs.
const OF_OBJECTS: [(&str, &[Verb]); 3] = [
    ("s3:GetObject", &[Verb::Read]),
    (PUT, &[Verb::Create, Verb::Replace]),
    ("s3:DeleteObject", &[Verb::Delete]),
];
/// `mc` adds these. They have no verb of their own: the calls follow from the others.
const IMPLIED: [&str; 4] = [
    "s3:GetBucketLocation",
    "s3:ListBucketMultipartUploads",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
];
/// Names the only `Deny` that is understood: see [`describe`].
const UNLISTED: &str = "PublicReadDoesNotList";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Policy {
    #[serde(default)]
    version: String,
    #[serde(default, rename = "Id", alias = "ID")]
    _id: String,
    statement: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Statement {
    #[serde(default)]
    sid: String,
    effect: String,
    principal: Value,
    action: Value,
    resource: Value,
    condition: Option<serde_json::Map<String, Value>>,
}

/// The error names the statement.
pub(super) fn parse(text: &str, bucket: &str) -> Result<PublicGrants, String> {
    if text.len() > BYTES_MAX {
        return Err("a policy has at most 20 KiB".to_owned());
    }
    let policy: Policy = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| format!("the policy is invalid: {error}"))?;
    if !["", "2008-10-17", "2012-10-17"].contains(&&*policy.version) {
        return Err("a policy's Version is 2012-10-17".to_owned());
    }
    let (mut grants, mut lists, arn) = (Vec::new(), true, arn_of(bucket));
    for (number, statement) in (1..).zip(one_or_many(&policy.statement)) {
        let sid = statement["Sid"]
            .as_str()
            .filter(|sid| !sid.is_empty())
            .map(|sid| format!(" ({sid:?})"))
            .unwrap_or_default();
        let named = |why: String| format!("statement {number}{sid}: {why}");
        let statement = Statement::deserialize(statement).map_err(|error| named(error.to_string()))?;
        match (&*statement.effect, statement.grants(&arn)) {
            ("Allow", granted) => grants.extend(granted.map_err(named)?),
            ("Deny", Ok(denied)) if statement.sid == UNLISTED && denied == [(String::new(), Verb::List)] => {
                lists = false;
            }
            _ => return Err(named("the only supported Effect is Allow".to_owned())),
        }
    }
    // `mc` adds its statements to those that it has read.
    let asks_for_more =
        |(prefix, verb): &(String, Verb)| *verb == if prefix.is_empty() { Verb::Create } else { Verb::List };
    if !lists && grants.iter().any(asks_for_more) {
        return Err(format!(
            "the statement {UNLISTED:?} would deny the listing: remove it, or run `mc anonymous set none` first"
        ));
    }
    Ok(grants.into_iter().filter(|(_, verb)| lists || *verb != Verb::List).collect())
}

/// `mc` calls a bucket `download` only if a statement allows listing, and `public_read` does not. So that shows as MinIO's
/// statements, with a `Deny` that takes the listing back.
pub(super) fn describe(grants: &PublicGrants, bucket: &str) -> String {
    let arn = arn_of(bucket);
    let allow = |actions: &[&str], resource: &str| json!({ "Effect": "Allow", "Principal": { "AWS": ["*"] }, "Action": actions, "Resource": [resource] });
    let mut statements = vec![allow(&IMPLIED[..1], &arn)];
    for (prefix, verbs) in grants.by_prefix() {
        let mut actions = Vec::from_iter(
            OF_OBJECTS.iter().filter(|(_, own)| verbs.contains(&own[0])).map(|(action, _)| *action),
        );
        if actions.contains(&PUT) {
            actions.extend(&IMPLIED[2..]);
        }
        statements.extend((!actions.is_empty()).then(|| allow(&actions, &format!("{arn}/{prefix}*"))));
        if verbs.contains(&Verb::List) {
            let mut listing = allow(&[LIST], &arn);
            match prefix.is_empty() {
                true if actions.contains(&PUT) => listing["Action"] = json!([LIST, IMPLIED[1]]),
                true => {}
                false => listing["Condition"] = json!({ "StringEquals": { "s3:prefix": [prefix] } }),
            }
            statements.push(listing);
        }
    }
    if *grants == PublicGrants::from_iter([(String::new(), Verb::Read)]) {
        let mut denial = allow(&[LIST], &arn);
        (denial["Sid"], denial["Effect"]) = (UNLISTED.into(), "Deny".into());
        statements.extend([allow(&[LIST], &arn), denial]);
    }
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

impl Statement {
    fn grants(&self, arn: &str) -> Result<Vec<(String, Verb)>, String> {
        if ![json!("*"), json!({ "AWS": "*" }), json!({ "AWS": ["*"] })].contains(&self.principal) {
            return Err(
                "the only supported Principal is *: grant other access with `holdfast key`".to_owned()
            );
        }
        let (mut listed, mut objects) = (Vec::new(), Vec::new());
        for resource in texts(&self.resource)? {
            match resource.strip_prefix(arn) {
                Some("") => listed = self.listed_prefixes()?,
                Some(keys) if let Some(keys) = keys.strip_prefix('/') => objects.push(prefix_of(keys)?),
                _ => return Err(format!("the Resource {resource:?} is not in {arn}")),
            }
        }
        let (mut grants, mut actions) =
            (Vec::new(), Vec::from_iter(texts(&self.action)?.into_iter().map(str::to_ascii_lowercase)));
        actions.sort();
        actions.dedup();
        for action in actions {
            let is = |name: &str| name.eq_ignore_ascii_case(&action);
            let (prefixes, verbs) = match OF_OBJECTS.iter().find(|(name, _)| is(name)) {
                None if is(LIST) => (&listed, &[Verb::List][..]),
                _ if self.condition.as_ref().is_some_and(|it| !it.is_empty()) => {
                    return Err(other_condition());
                }
                Some((_, verbs)) => (&objects, *verbs),
                None if IMPLIED.into_iter().any(is) => continue,
                None => {
                    return Err(format!(
                        "the Action {action:?} is not supported: use s3:GetObject, {LIST}, {PUT} or s3:DeleteObject"
                    ));
                }
            };
            if prefixes.is_empty() {
                return Err(format!("the Action {action:?} applies to none of its resources"));
            }
            grants.extend(
                prefixes
                    .iter()
                    .filter(|prefix| **prefix != "*")
                    .flat_map(|prefix| verbs.iter().map(|verb| ((*prefix).to_owned(), *verb))),
            );
        }
        Ok(grants)
    }

    /// A listing with a longer prefix shows no other keys, so equality grants the same as a trailing `*`.
    fn listed_prefixes(&self) -> Result<Vec<&str>, String> {
        let (operator, keys) = match Vec::from_iter(self.condition.iter().flatten())[..] {
            [] => return Ok(vec![""]),
            [(operator, Value::Object(keys))] if keys.len() == 1 => (operator, keys),
            _ => return Err(other_condition()),
        };
        let prefixes = texts(keys.get("s3:prefix").ok_or_else(other_condition)?)?.into_iter();
        match &**operator {
            // `mc anonymous set download BUCKET/*` writes this literal prefix, which shows no key.
            "StringEquals" => {
                prefixes.map(|prefix| if prefix == "*" { Ok(prefix) } else { plain(prefix) }).collect()
            }
            "StringLike" => {
                prefixes.map(|pattern| plain(pattern.strip_suffix('*').unwrap_or(pattern))).collect()
            }
            _ => Err(other_condition()),
        }
    }
}

fn arn_of(bucket: &str) -> String {
    format!("arn:aws:s3:::{bucket}")
}

fn prefix_of(pattern: &str) -> Result<&str, String> {
    let prefix = pattern
        .strip_suffix('*')
        .ok_or_else(|| format!("{pattern:?} must end in *: rules cover prefixes, not single keys"))?;
    plain(prefix.trim_end_matches('*'))
}

fn plain(prefix: &str) -> Result<&str, String> {
    if prefix.contains(['*', '?', '{', '}']) {
        Err(format!("the prefix {prefix:?} has a wildcard or a variable"))
    } else {
        Ok(prefix)
    }
}

fn other_condition() -> String {
    format!("the only supported Condition is s3:prefix, for {LIST}")
}

fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn texts(value: &Value) -> Result<Vec<&str>, String> {
    one_or_many(value)
        .iter()
        .map(Value::as_str)
        .collect::<Option<_>>()
        .ok_or_else(|| "expected a string or a list of strings".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_that_is_sent_back_grants_what_it_described() {
        let units = ["", "a/"].into_iter().flat_map(|prefix| {
            OF_OBJECTS.map(|it| it.1).into_iter().chain([&[Verb::List][..]]).map(move |it| (prefix, it))
        });
        for chosen in 0..256 {
            let units = units.clone().enumerate().filter(|(at, _)| chosen >> at & 1 == 1);
            let grants = units
                .flat_map(|(_, (prefix, verbs))| verbs.iter().map(|verb| (prefix.to_owned(), *verb)))
                .collect();
            assert_eq!(parse(&describe(&grants, "b"), "b"), Ok(grants));
        }
    }

    #[test]
    fn what_cannot_be_enforced_is_refused_by_its_statement() {
        let valid = json!({ "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/*" });
        for (field, value) in [
            ("Effect", json!("Deny")),
            ("Principal", json!({ "AWS": "arn:aws:iam::1:root" })),
            ("Action", json!("s3:*")),
            ("Action", json!(LIST)),
            ("NotResource", json!("arn:aws:s3:::b/private/*")),
            ("Resource", json!("arn:aws:s3:::b2/*")),
            ("Resource", json!("arn:aws:s3:::b/key")),
            ("Resource", json!("arn:aws:s3:::b/*/public/*")),
            ("Condition", json!({ "StringLike": { "s3:prefix": "a*" } })),
        ] {
            let mut statement = valid.clone();
            statement[field] = value;
            let refusal = parse(&json!({ "Statement": [valid, statement] }).to_string(), "b").unwrap_err();
            assert!(refusal.starts_with("statement 2: "), "{refusal}");
        }
    }
}
