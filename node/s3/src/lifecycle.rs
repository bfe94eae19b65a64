//! Lifecycle rules, as a view of the bucket's expiry rules.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::ids::ObjectName;
use holdfast_core::record::Object;
use holdfast_core::versions::ExpiryRule;
use http::{HeaderName, HeaderValue};
use node_http::caching::YEAR_9999_UNIX_MS;
use node_objects::UndoEdit;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::attributes::{DAY_MS, timestamp, unix_ms};
use super::buckets::{attribute, from_xml, to_xml};
use super::calls::Call;
use super::error::OrS3 as _;
use super::version::configure;

/// The document as it was sent. Tools such as Terraform expect it back in that form.
const SOURCE: &str = "lifecycle";
const IN_QUOTES: &AsciiSet = &CONTROLS.add(b'"').add(b'%').add(b'\\');

pub(crate) async fn get_bucket_lifecycle_configuration(
    call: &Call,
    input: GetBucketLifecycleConfigurationInput,
) -> S3Result<GetBucketLifecycleConfigurationOutput> {
    let source = attribute(call, &input.bucket, SOURCE)
        .await?
        .and_then(|xml| from_xml::<BucketLifecycleConfiguration>(&xml).ok());
    let expiry = call.buckets().undo_policy(&call.bucket(&input.bucket).await?).await.or_s3()?.expiry;
    if expiry.is_empty() {
        return Err(s3_error!(NoSuchLifecycleConfiguration, "The lifecycle configuration does not exist"));
    }
    let sent = source.map(|source| source.rules).unwrap_or_default();
    let shown = |rule: &ExpiryRule| {
        let is_it = |sent: &&LifecycleRule| {
            sent.id.as_ref() == Some(&rule.id) && of_s3(sent).is_ok_and(|sent| sent == *rule)
        };
        sent.iter().find(is_it).cloned().unwrap_or_else(|| to_s3(rule))
    };
    Ok(GetBucketLifecycleConfigurationOutput {
        rules: Some(expiry.iter().map(shown).collect()),
        ..Default::default()
    })
}

pub(crate) async fn put_bucket_lifecycle_configuration(
    call: &Call,
    input: PutBucketLifecycleConfigurationInput,
) -> S3Result<PutBucketLifecycleConfigurationOutput> {
    let mut source = input
        .lifecycle_configuration
        .filter(|source| !source.rules.is_empty())
        .ok_or_else(|| s3_error!(MalformedXML, "a lifecycle configuration has at least one rule"))?;
    let ids: BTreeSet<_> = source.rules.iter().filter_map(|rule| rule.id.clone()).collect();
    let unused = (1..).map(|number| format!("rule-{number}")).filter(|id| !ids.contains(id));
    let unnamed = source.rules.iter_mut().filter(|rule| rule.id.as_ref().is_none_or(String::is_empty));
    unnamed.zip(unused).for_each(|(rule, id)| rule.id = Some(id));
    let mut rules = source.rules.iter().map(of_s3).collect::<S3Result<Vec<_>>>()?;
    // Tools add a rule by sending all back. One that S3 can only approximate, such as an age in hours, stays as it is.
    for old in call.buckets().undo_policy(&call.bucket(&input.bucket).await?).await.or_s3()?.expiry {
        let shown = of_s3(&to_s3(&old)).ok();
        if let Some(rule) = rules.iter_mut().find(|rule| Some(&**rule) == shown.as_ref()) {
            *rule = old;
        }
    }
    configure(call, &input.bucket, &UndoEdit::Expiry(rules), Some((SOURCE, Some(&to_xml(&source)?)))).await
}

pub(crate) async fn delete_bucket_lifecycle(
    call: &Call,
    input: DeleteBucketLifecycleInput,
) -> S3Result<DeleteBucketLifecycleOutput> {
    configure(call, &input.bucket, &UndoEdit::Expiry(Vec::new()), Some((SOURCE, None))).await
}

/// `x-amz-expiration` of a current object that a rule will delete.
pub(crate) async fn header(
    call: &Call,
    name: &ObjectName,
    object: &Object,
) -> Option<(HeaderName, HeaderValue)> {
    let text = call.policy(&name.bucket, |policy| {
        let due = policy.object_due(name.key.as_str(), object)?;
        let date =
            httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(due.unix_ms.min(YEAR_9999_UNIX_MS)));
        Some(format!("expiry-date=\"{date}\", rule-id=\"{}\"", utf8_percent_encode(due.rule, IN_QUOTES)))
    });
    Some((HeaderName::from_static("x-amz-expiration"), text.await.ok()??.try_into().ok()?))
}

fn of_s3(rule: &LifecycleRule) -> S3Result<ExpiryRule> {
    let is_disabled = match rule.status.as_str() {
        ExpirationStatus::ENABLED => false,
        ExpirationStatus::DISABLED => true,
        _ => return Err(s3_error!(MalformedXML, "a rule's Status is Enabled or Disabled")),
    };
    if rule.transitions.iter().flatten().count()
        + rule.noncurrent_version_transitions.iter().flatten().count()
        > 0
    {
        return Err(s3_error!(
            InvalidArgument,
            "transitions are not supported: the only storage class is STANDARD"
        ));
    }
    let LifecycleExpiration { date, days, expired_object_delete_marker } =
        rule.expiration.clone().unwrap_or_default();
    let markers = expired_object_delete_marker == Some(true);
    if markers && (date.is_some() || days.is_some()) {
        return Err(s3_error!(MalformedXML, "ExpiredObjectDeleteMarker cannot stand beside Days or Date"));
    }
    let on_unix_ms = date.as_ref().map(unix_ms);
    if on_unix_ms.is_some_and(|at| at == 0 || !at.is_multiple_of(DAY_MS)) {
        return Err(s3_error!(InvalidArgument, "an expiration's Date must be midnight UTC"));
    }
    let versions = rule.noncurrent_version_expiration.clone().unwrap_or_default();
    if versions.newer_noncurrent_versions == Some(0) && versions.noncurrent_days.is_none() {
        return Err(s3_error!(
            InvalidArgument,
            "NewerNoncurrentVersions 0 needs NoncurrentDays: it would remove all old versions"
        ));
    }
    let rule = ExpiryRule {
        id: rule.id.clone().unwrap_or_default(),
        is_disabled,
        after_ms: age(days)?,
        on_unix_ms,
        versions_after_ms: age(versions.noncurrent_days)?,
        keep_versions: count(versions.newer_noncurrent_versions.map(i64::from))?,
        markers,
        uploads_after_ms: age(rule
            .abort_incomplete_multipart_upload
            .as_ref()
            .and_then(|abort| abort.days_after_initiation))?,
        ..filter_of(rule)?
    };
    rule.check().map_err(|cause| s3_error!(InvalidRequest, "{cause}")).map(|()| rule)
}

/// A rule with only the filters set.
fn filter_of(rule: &LifecycleRule) -> S3Result<ExpiryRule> {
    let LifecycleRuleFilter { and, object_size_greater_than, object_size_less_than, prefix, tag } =
        rule.filter.clone().unwrap_or_default();
    let and = and.unwrap_or_default();
    // Clients send empty elements for what they leave out.
    let [first, second, third] =
        [rule.prefix.clone(), prefix, and.prefix].map(|prefix| prefix.filter(|prefix| !prefix.is_empty()));
    let listed = and.tags.into_iter().flatten().chain(tag).filter(|tag| *tag != Tag::default());
    let listed =
        Vec::from_iter(listed.map(|tag| (tag.key.unwrap_or_default(), tag.value.unwrap_or_default())));
    let tags = BTreeMap::from_iter(listed.iter().cloned());
    if tags.len() < listed.len() || tags.contains_key("") {
        return Err(s3_error!(InvalidRequest, "each tag of a filter needs a key of its own"));
    }
    Ok(ExpiryRule {
        prefix: one(one(first, second)?, third)?.unwrap_or_default(),
        tags,
        larger_than: count(one(object_size_greater_than, and.object_size_greater_than)?)?,
        smaller_than: count(one(object_size_less_than, and.object_size_less_than)?)?,
        ..ExpiryRule::default()
    })
}

/// Ages and dates are rounded up to whole days.
fn to_s3(rule: &ExpiryRule) -> LifecycleRule {
    let days = |ms: Option<u64>| ms.map(|ms| ms.div_ceil(DAY_MS) as i32);
    let [object_size_greater_than, object_size_less_than] =
        [rule.larger_than, rule.smaller_than].map(|size| size.map(|size| size.min(i64::MAX as u64) as i64));
    let prefix = Some(rule.prefix.clone());
    let tags = Vec::from_iter(
        rule.tags.iter().map(|(key, value)| Tag { key: Some(key.clone()), value: Some(value.clone()) }),
    );
    let filter = match (tags.len(), object_size_greater_than.or(object_size_less_than)) {
        (0, None) => LifecycleRuleFilter { prefix, ..Default::default() },
        _ => {
            let and = LifecycleRuleAndOperator {
                object_size_greater_than,
                object_size_less_than,
                prefix,
                tags: Some(tags),
            };
            LifecycleRuleFilter { and: Some(and), ..Default::default() }
        }
    };
    let expiration = LifecycleExpiration {
        date: rule.on_unix_ms.map(|at| timestamp(at.next_multiple_of(DAY_MS))),
        days: days(rule.after_ms),
        expired_object_delete_marker: (rule.markers && rule.after_ms.or(rule.on_unix_ms).is_none())
            .then_some(true),
    };
    let versions = NoncurrentVersionExpiration {
        newer_noncurrent_versions: rule.keep_versions.map(|count| count.min(i32::MAX as u64) as i32),
        noncurrent_days: days(rule.versions_after_ms).or((rule.keep_versions == Some(0)).then_some(1)),
    };
    LifecycleRule {
        abort_incomplete_multipart_upload: days(rule.uploads_after_ms)
            .map(|days| AbortIncompleteMultipartUpload { days_after_initiation: Some(days) }),
        expiration: Some(expiration).filter(|it| *it != LifecycleExpiration::default()),
        filter: Some(filter),
        id: Some(rule.id.clone()),
        noncurrent_version_expiration: Some(versions)
            .filter(|it| *it != NoncurrentVersionExpiration::default()),
        noncurrent_version_transitions: None,
        prefix: None,
        status: ExpirationStatus::from_static(if rule.is_disabled {
            ExpirationStatus::DISABLED
        } else {
            ExpirationStatus::ENABLED
        }),
        transitions: None,
    }
}

fn one<T>(first: Option<T>, second: Option<T>) -> S3Result<Option<T>> {
    match (first, second) {
        (Some(_), Some(_)) => Err(s3_error!(MalformedXML, "a rule has a prefix or a size limit twice")),
        (first, second) => Ok(first.or(second)),
    }
}

fn age(days: Option<i32>) -> S3Result<Option<u64>> {
    match days {
        None | Some(1..=36_500) => Ok(days.map(|days| days as u64 * DAY_MS)),
        Some(_) => Err(s3_error!(InvalidArgument, "a rule's days are from 1 to 36500")),
    }
}

fn count(number: Option<i64>) -> S3Result<Option<u64>> {
    number
        .map(u64::try_from)
        .transpose()
        .map_err(|_| s3_error!(InvalidArgument, "a rule's sizes and counts cannot be negative"))
}
