//! Finds a key that MinIO serves, but leaves out of its listings: `a/b`, while there is also a key `a`.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures_util::TryStreamExt as _;
use holdfast_core::attribute::Attribute;
use holdfast_core::versions::VersionId;
use rusty_s3::Method;

use super::http::{Endpoint, header};
use super::list::list;
use super::refusal::Refusal;
use crate::error::{Kind, Result};
use crate::item::Item;
use crate::run::unix_ms;
use crate::store::Name;

/// The current version or delete marker of a key that a listing lacks. Errors if it exists and no other key hides it: then the listing was wrong.
pub(super) async fn find(
    endpoint: &Arc<Endpoint>,
    name: Name<'_>,
    has_versions: bool,
) -> Result<Option<Item>> {
    let head = match endpoint.call(Method::Head, name).attempt().await? {
        Ok(head) => head,
        Err(refusal) if refusal.kind() != Kind::Changed => return Err(refusal.into()),
        Err(Refusal { marker: Some(handle), .. })
            if has_versions && is_hidden(endpoint, name, true).await? =>
        {
            return Ok(Some(marker(handle)));
        }
        Err(_) => return Ok(None),
    };
    if !is_hidden(endpoint, name, has_versions).await? {
        return Err(Kind::Changed.because("it exists, but is not listed"));
    }
    let handle = header(&head, "x-amz-version-id");
    let modified = httpdate::parse_http_date(header(&head, "last-modified")).unwrap_or(UNIX_EPOCH);
    let mut item = Item {
        id: matches!(handle, "" | "null").then_some(VersionId::Null),
        handle: handle.to_owned(),
        size: header(&head, "content-length").parse().unwrap_or(0),
        modified_unix_ms: modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
        is_hidden: true,
        ..Item::default()
    };
    Attribute::ETAG.set(&mut item.head.headers, Some(header(&head, "etag").trim_matches('"')));
    Ok(Some(item))
}

/// The store does not tell when the key was deleted. The present keeps an expiry rule from removing its versions too soon.
fn marker(handle: String) -> Item {
    let mut item = Item {
        id: matches!(&*handle, "" | "null").then_some(VersionId::Null),
        handle,
        modified_unix_ms: unix_ms(),
        is_hidden: true,
        ..Item::default()
    };
    Attribute::MARKER.set(&mut item.head.headers, Some("1"));
    item
}

async fn is_hidden(endpoint: &Arc<Endpoint>, (bucket, key): Name<'_>, has_versions: bool) -> Result<bool> {
    for (at, _) in key.match_indices('/') {
        let parent = &key[..at];
        let first = list(endpoint, (bucket, parent), has_versions, 2).try_next().await?;
        if first.is_some_and(|(listed, _)| listed == parent) {
            return Ok(true);
        }
    }
    Ok(false)
}
