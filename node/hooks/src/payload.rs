//! The JSON bodies of a hook's requests.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::attribute::Attribute;
use holdfast_core::events::{Event, EventId, EventKind};
use holdfast_core::headers::without_attributes;
use holdfast_core::ids::{ObjectName, OpId};
use node_access::info::s3_etag;
use node_settings::hook::{Format, StoredHook};
use serde_json::{Value, json};

pub(crate) fn of_event(hook: &str, format: Format, name: &ObjectName, event: &Event) -> Value {
    match format {
        Format::Holdfast => native(hook, name, event),
        Format::S3 => s3(hook, name, event),
    }
}

pub(crate) fn of_test(name: &str, hook: &StoredHook, id: EventId) -> Value {
    let (bucket, time) = (&hook.bucket, time_text(id.unix_ms()));
    match hook.format {
        Format::Holdfast => {
            json!({ "id": id.to_string(), "type": "hook.test", "timestamp": time, "data": { "hook": name, "bucket": bucket } })
        }
        Format::S3 => {
            json!({ "Service": "Holdfast", "Event": "s3:TestEvent", "Time": time, "Bucket": bucket })
        }
    }
}

fn native(hook: &str, name: &ObjectName, event: &Event) -> Value {
    let object = &event.object;
    json!({
        "id": event.id(name).to_string(),
        "type": format!("object.{}", event.kind.name()),
        "timestamp": time_text(event.unix_ms),
        "data": {
            "hook": hook,
            "bucket": name.bucket.as_str(),
            "key": name.key.as_str(),
            "sequence": event.sequence(),
            "actor": event.actor,
            "object": {
                "version": event.version.to_text(),
                "version_id": Attribute::VERSION_ID.of(&object.headers),
                "size": object.size,
                "content_type": object.content_type,
                "metadata": object.metadata,
                "headers": without_attributes(object.headers.clone()),
                "hash": blake3::Hash::from(object.hash).to_string(),
                "etag": s3_etag(object),
                "modified_unix_ms": object.modified_unix_ms,
                "owner": Attribute::OWNER.of(&object.headers),
            },
        },
    })
}

/// AWS's record, with the fields that MinIO adds.
fn s3(hook: &str, name: &ObjectName, event: &Event) -> Value {
    let (marker, id) = (Attribute::HIDDEN_BY.of(&event.object.headers), event.id(name).to_string());
    let kind = match event.kind {
        EventKind::Deleted if marker.is_some() => "ObjectRemoved:DeleteMarkerCreated",
        EventKind::Expired if marker.is_some() => "LifecycleExpiration:DeleteMarkerCreated",
        EventKind::Created | EventKind::Replaced => "ObjectCreated:Put",
        EventKind::Deleted => "ObjectRemoved:Delete",
        EventKind::Expired => "LifecycleExpiration:Delete",
    };
    let metadata = event.object.metadata.iter().map(|(name, value)| (format!("x-amz-meta-{name}"), value));
    let mut object = json!({
        "key": String::from_iter(form_urlencoded::byte_serialize(name.key.as_str().as_bytes())).replace("%2F", "/"),
        "size": event.object.size,
        "eTag": s3_etag(&event.object),
        "contentType": event.object.content_type,
        "userMetadata": BTreeMap::from_iter(metadata),
        "sequencer": event.sequence(),
    });
    if let Some(id) = marker.or(Attribute::VERSION_ID.of(&event.object.headers)) {
        object["versionId"] = id.into();
    }
    json!({
        "EventName": format!("s3:{kind}"),
        "Key": name.to_string(),
        "Records": [{
            "eventVersion": "2.1",
            "eventSource": "aws:s3",
            "awsRegion": "us-east-1",
            "eventTime": time_text(event.unix_ms),
            "eventName": kind,
            "userIdentity": { "principalId": event.actor },
            // Parsers require these two. An event does not record its request.
            "requestParameters": { "sourceIPAddress": "0.0.0.0" },
            "responseElements": { "x-amz-request-id": id, "x-amz-id-2": id },
            "s3": {
                "s3SchemaVersion": "1.0",
                "configurationId": hook,
                "bucket": {
                    "name": name.bucket.as_str(),
                    "ownerIdentity": { "principalId": "holdfast" },
                    "arn": format!("arn:aws:s3:::{}", name.bucket),
                },
                "object": object,
            },
        }],
    })
}

/// Spells an S3 event as MinIO does.
pub(crate) fn as_minio(mut body: Value) -> Value {
    let name = body["EventName"].clone();
    if let Some(record) = body.pointer_mut("/Records/0") {
        (record["eventName"], record["eventSource"]) = (name, "minio:s3".into());
        let key = &mut record["s3"]["object"]["key"];
        *key = key.as_str().map(|key| key.replace('/', "%2F")).into();
    }
    body
}

fn time_text(unix_ms: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(unix_ms.min(OpId::UNIX_MS_MAX)))
        .to_string()
}
