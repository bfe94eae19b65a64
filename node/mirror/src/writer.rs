//! Adds one version to a key of a cluster, with its id, date and attributes. A mirror and a restore both write through this.

use std::io;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use holdfast::{Client, Condition, PutOptions, UploadId};
use holdfast_core::attribute::Attribute;
use holdfast_core::headers::MODIFIED_ATTRIBUTE;
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_core::versions::VersionId;
use tokio_util::io::StreamReader;

use crate::item::{Item, ORIGIN};
use crate::store::Place;

/// Answers the copy. The put is conditional on the current version in `place`, so it never replaces a write that its caller has
/// not seen. An error of `body` stores nothing, if it comes before the last byte.
pub async fn write_version<E: From<holdfast::Error> + Send>(
    client: &Client,
    (bucket, key): (&str, &str),
    mut item: Item,
    body: BoxStream<'_, Result<Bytes, E>>,
    place: Place<'_>,
) -> Result<Item, E> {
    let upload = item.blake3.unwrap_or_else(|| blake3::hash(item.fingerprint().as_bytes()).into());
    if item.blake3.is_none() {
        item.head.headers.insert(ORIGIN.to_owned(), item.fingerprint());
    }
    let id = item.id.unwrap_or_else(|| new_id(key, &item, &place));
    let top = place.versions.last();
    // A node would replace a time that goes backwards with the present, and then that of every later version.
    let below = top.filter(|_| !place.replaces).map_or(1, |top| top.modified_unix_ms);
    item.head.headers.insert(MODIFIED_ATTRIBUTE.to_owned(), item.modified_unix_ms.max(below).to_string());
    Attribute::VERSION_ID.set(&mut item.head.headers, (!place.replaces).then(|| id.to_string()).as_deref());
    let options = PutOptions {
        content_type: item.head.content_type.clone(),
        metadata: item.head.metadata.clone(),
        condition: top.and_then(|top| top.current).map_or(Condition::IfAbsent, Condition::IfVersion),
        upload_id: upload
            .first_chunk()
            .filter(|_| place.resumes)
            .map(|id| UploadId(u128::from_be_bytes(*id))),
        ..PutOptions::default()
    };
    let client = client.with_object_headers(&item.head.headers);
    let info = if item.size <= BODY_BYTES_MAX as u64 {
        let pieces: Vec<_> = body.try_collect().await?;
        client.put(bucket, key, pieces.concat(), options).await?
    } else {
        let mut cause = None;
        let reader = StreamReader::new(body.map_err(|error| {
            cause = Some(error);
            io::Error::other("the body cannot be read")
        }));
        let stored = client.put_sized(bucket, key, reader, item.size, options).await;
        stored.map_err(|error| cause.unwrap_or_else(|| error.into()))?
    };
    Ok(Item { id: Some(id), current: (!item.is_marker()).then_some(info.version), ..Item::described(info) })
}

/// For a version from S3. Consecutive numbers keep the key's record small. A purged version may have used the next one up, so a
/// further attempt jumps ahead.
fn new_id(key: &str, item: &Item, place: &Place<'_>) -> VersionId {
    let own =
        u64::from_be_bytes(*blake3::hash(key.as_bytes()).as_bytes().first_chunk().expect("a hash is longer"));
    let (epoch, next) =
        place.versions.iter().fold((own.max(1), 0), |(epoch, next), version| match version.id {
            Some(VersionId::Numbered { epoch, number }) => (epoch, number + 1),
            _ => (epoch, next + 1),
        });
    VersionId::Numbered { epoch, number: next + if place.resumes { 0 } else { item.modified_unix_ms } }
}
