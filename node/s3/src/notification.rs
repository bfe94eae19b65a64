//! Bucket notifications, as the filters of hooks that exist: S3 has no place for a URL.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::events::{EventKind, Filter};
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::calls::Call;
use super::error::OrS3 as _;

/// Each family of S3's events with its types, and the kinds that it stands for. Its events all have the first type.
const FAMILIES: [(&str, &[&str], &[EventKind]); 3] = [
    (
        "s3:ObjectCreated:",
        &["Put", "*", "Post", "Copy", "CompleteMultipartUpload"],
        &[EventKind::Created, EventKind::Replaced],
    ),
    ("s3:ObjectRemoved:", &["Delete", "*", "DeleteMarkerCreated"], &[EventKind::Deleted]),
    ("s3:LifecycleExpiration:", &["Delete", "*", "DeleteMarkerCreated"], &[EventKind::Expired]),
];

pub(crate) async fn get_bucket_notification_configuration(
    call: &Call,
    input: GetBucketNotificationConfigurationInput,
) -> S3Result<GetBucketNotificationConfigurationOutput> {
    let bucket = call.bucket(&input.bucket).await?;
    if !call.is_signed {
        return Err(s3_error!(AccessDenied, "reading a bucket's configuration needs a signed request"));
    }
    let hooks = call.buckets().hook_filters(&bucket).await.or_s3()?;
    let all = hooks.iter().flat_map(|(name, filters)| filters.iter().map(|filter| shown(name, filter)));
    Ok(GetBucketNotificationConfigurationOutput {
        queue_configurations: Some(all.collect()),
        ..Default::default()
    })
}

pub(crate) async fn put_bucket_notification_configuration(
    call: &Call,
    input: PutBucketNotificationConfigurationInput,
) -> S3Result<PutBucketNotificationConfigurationOutput> {
    let (bucket, hooks) = (call.bucket(&input.bucket).await?, call.api().hooks(&call.context).or_s3()?);
    let asked = input.notification_configuration;
    if asked.event_bridge_configuration.is_some() {
        return Err(s3_error!(NotImplemented, "EventBridge is not supported"));
    }
    let queues = asked
        .queue_configurations
        .into_iter()
        .flatten()
        .map(|it| (it.queue_arn, it.id, it.events, it.filter));
    let topics = asked
        .topic_configurations
        .into_iter()
        .flatten()
        .map(|it| (it.topic_arn, it.id, it.events, it.filter));
    let functions = asked.lambda_function_configurations.into_iter().flatten();
    let all = Vec::from_iter(
        queues.chain(topics).chain(functions.map(|it| (it.lambda_function_arn, it.id, it.events, it.filter))),
    );
    let (old, mut new) = (call.buckets().hook_filters(&bucket).await.or_s3()?, BTreeMap::<_, Vec<_>>::new());
    for (arn, id, mut events, rules) in all {
        let mut name = hook_in(&arn)?.to_owned();
        if arn.starts_with("arn:minio:") && (hooks.has_target(&name) || old.contains_key(&arn)) {
            name = format!("arn:minio:sqs::{name}:webhook");
        }
        let mut keys = keys_of(rules)?;
        if arn.starts_with("arn:minio:") {
            keys = without_wildcards(keys)?;
            // `mc event add` asks for reads unless it is told otherwise. The stored configuration shows that they are left out.
            events.retain(|event| event.as_ref() != "s3:ObjectAccessed:*");
        }
        let (name, filter) =
            (&name, Filter { id: id.unwrap_or_default(), kinds: kinds_of(&events)?, ..keys });
        // S3 cannot tell `created` from `replaced`, and a client that adds a configuration sends the others back.
        let same =
            old.get(name).into_iter().flatten().find(|known| shown(name, known) == shown(name, &filter));
        let (filters, filter) = (new.entry(name.to_owned()).or_default(), same.cloned().unwrap_or(filter));
        // A start script adds the same one each time.
        if !filters.contains(&filter) {
            filters.push(filter);
        }
    }
    hooks.set_filters(&bucket, &new).await.or_s3().map(|()| Default::default())
}

fn shown(hook: &str, filter: &Filter) -> QueueConfiguration {
    let families = FAMILIES.iter().filter(|(.., kinds)| kinds.iter().any(|kind| filter.has(*kind)));
    let rules = [("prefix", &filter.prefix), ("suffix", &filter.suffix)]
        .into_iter()
        .filter(|(_, value)| !value.is_empty());
    let rules = Vec::from_iter(rules.map(|(name, value)| FilterRule {
        name: Some(FilterRuleName::from_static(name)),
        value: Some(value.clone()),
    }));
    QueueConfiguration {
        events: families.map(|(family, ..)| format!("{family}*").into()).collect(),
        filter: (!rules.is_empty()).then_some(NotificationConfigurationFilter {
            key: Some(S3KeyFilter { filter_rules: Some(rules) }),
        }),
        id: Some(filter.id.clone()).filter(|id| !id.is_empty()),
        queue_arn: if hook.starts_with("arn:") {
            hook.to_owned()
        } else {
            format!("arn:holdfast:sqs::{hook}:webhook")
        },
    }
}

fn hook_in(arn: &str) -> S3Result<&str> {
    match Vec::from_iter(arn.split(':'))[..] {
        ["arn", _, _, _, name, "webhook"] | ["arn", _, _, _, _, .., name] => Ok(name),
        _ => Err(s3_error!(InvalidArgument, "a destination is a hook's ARN: arn:holdfast:sqs::NAME:webhook")),
    }
}

fn kinds_of(events: &[Event]) -> S3Result<BTreeSet<EventKind>> {
    let is_among = |event: &Event, family: &str, types: &[&str]| {
        event.as_ref().strip_prefix(family).is_some_and(|it| types.contains(&it))
    };
    let asked = FAMILIES
        .iter()
        .filter(|(family, types, _)| events.iter().any(|event| is_among(event, family, &types[..2])));
    if events.is_empty()
        || !events.iter().all(|event| asked.clone().any(|(family, types, _)| is_among(event, family, types)))
    {
        return Err(s3_error!(
            InvalidArgument,
            "the supported events are s3:ObjectCreated:*, s3:ObjectRemoved:* and s3:LifecycleExpiration:*"
        ));
    }
    Ok(asked.flat_map(|(.., kinds)| *kinds).copied().collect())
}

/// MinIO takes a `*` for any text. After a prefix or before a suffix it adds nothing.
fn without_wildcards(filter: Filter) -> S3Result<Filter> {
    let prefix = filter.prefix.trim_end_matches('*').to_owned();
    let suffix = filter.suffix.trim_start_matches('*').to_owned();
    if prefix.contains('*') || suffix.contains('*') {
        return Err(s3_error!(InvalidArgument, "a filter's * may only end its prefix or begin its suffix"));
    }
    Ok(Filter { prefix, suffix, ..filter })
}

fn keys_of(rules: Option<NotificationConfigurationFilter>) -> S3Result<Filter> {
    let mut filter = Filter::default();
    for FilterRule { name, value } in rules.and_then(|rules| rules.key?.filter_rules).unwrap_or_default() {
        match name.map(|name| name.as_str().to_ascii_lowercase()).as_deref() {
            Some("prefix") if filter.prefix.is_empty() => filter.prefix = value.unwrap_or_default(),
            Some("suffix") if filter.suffix.is_empty() => filter.suffix = value.unwrap_or_default(),
            _ => {
                return Err(s3_error!(
                    InvalidArgument,
                    "a filter has at most one prefix rule and one suffix rule"
                ));
            }
        }
    }
    Ok(filter)
}
