//! S3's listings of objects and of versions.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::attribute::Attribute;
use holdfast_core::versions::VersionId;
use percent_encoding::percent_decode_str;
use rusty_s3::Method;
use serde::Deserialize;

use super::GOOGLE;
use super::http::{Endpoint, parse};
use crate::error::{Error, Kind, Result};
use crate::item::Item;
use crate::store::{Listing, Name};

/// The storage classes whose objects must be restored before they can be read.
const ARCHIVES: [&str; 2] = ["GLACIER", "DEEP_ARCHIVE"];

/// Versions and markers alternate in it, and their order is the history.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(rename = "$value")]
    elements: Vec<Element>,
}

#[derive(Deserialize)]
enum Element {
    #[serde(alias = "Contents")]
    Version(Entry),
    DeleteMarker(Entry),
    IsTruncated(bool),
    EncodingType(String),
    NextContinuationToken(String),
    NextKeyMarker(String),
    NextVersionIdMarker(String),
    #[serde(other)]
    Other,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Entry {
    key: String,
    version_id: String,
    is_latest: Option<bool>,
    last_modified: String,
    e_tag: String,
    size: u64,
    storage_class: String,
}

/// A continuation token, a key marker and a version marker.
type Position = [String; 3];

/// One entry of a page.
struct Listed {
    key: String,
    /// `None`: the listing has no versions.
    is_latest: Option<bool>,
    item: Item,
}

/// Brings the versions of each key into their order, the newest first, across pages.
///
/// Google lists the oldest first, and has no delete markers: a deleted key merely lacks a latest version.
#[derive(Default)]
struct Order {
    /// The start of the last key, while its latest version may still follow.
    held: Vec<Listed>,
    /// The last key that has begun with its latest version.
    begun: Option<String>,
}

/// All under a prefix. A missing bucket is empty.
pub(super) fn list<'a>(
    endpoint: &'a Arc<Endpoint>,
    (bucket, prefix): Name<'a>,
    has_versions: bool,
    page_size: u32,
) -> Listing<'a> {
    let start = (Some(Position::default()), Order::default());
    let pages = stream::try_unfold(start, move |(position, mut order)| async move {
        let Some([token, key, version]) = &position else { return Ok::<_, Error>(None) };
        let mut call = endpoint
            .call(Method::Get, (bucket, ""))
            .query("encoding-type", "url")
            .query("max-keys", page_size)
            .optional("prefix", prefix);
        if has_versions && endpoint.is_served_by(GOOGLE) {
            call = call.header("x-amz-interop-list-objects-format", "enabled".to_owned());
        }
        let call = match has_versions {
            true => {
                call.query("versions", "").optional("key-marker", key).optional("version-id-marker", version)
            }
            false => call.query("list-type", 2).optional("continuation-token", token),
        };
        let answer = match call.attempt().await? {
            Err(refusal) if refusal.lacks_bucket() && position == Some(Position::default()) => {
                return Ok(None);
            }
            answer => answer?,
        };
        let (entries, next) = parse::<Page>(answer.body())?.read()?;
        if next == position || next == Some(Position::default()) {
            return Err(Kind::Invalid.because("a truncated listing does not name its next page"));
        }
        let items = order.on_page(entries, next.is_none());
        Ok(Some((stream::iter(items).map(Ok), (next, order))))
    });
    pages.try_flatten().boxed()
}

impl Order {
    /// The entries whose place is certain.
    fn on_page(&mut self, page: Vec<Listed>, is_last: bool) -> Vec<(String, Item)> {
        let mut entries = std::mem::take(&mut self.held);
        entries.extend(page);
        // Some stores list all markers apart from the versions.
        entries.sort_by_cached_key(|it| {
            (it.key.clone(), it.is_latest != Some(true), Reverse(it.item.modified_unix_ms))
        });
        let open_key = entries.last().filter(|_| !is_last).map(|last| last.key.clone());
        let mut ordered = Vec::new();
        for entry in entries {
            let lacks_latest = entry.is_latest == Some(false) && self.begun.as_ref() != Some(&entry.key);
            if lacks_latest && open_key.as_ref() == Some(&entry.key) {
                self.held.push(entry);
                continue;
            }
            if lacks_latest {
                let mut marker = Item { modified_unix_ms: entry.item.modified_unix_ms, ..Item::default() };
                Attribute::MARKER.set(&mut marker.head.headers, Some("1"));
                ordered.push((entry.key.clone(), marker));
            }
            self.begun = Some(entry.key.clone());
            ordered.push((entry.key, entry.item));
        }
        ordered
    }
}

impl Page {
    fn read(self) -> Result<(Vec<Listed>, Option<Position>)> {
        let is_encoded =
            self.elements.iter().any(|it| matches!(it, Element::EncodingType(name) if name == "url"));
        let decoded = |key: String| match is_encoded {
            true => percent_decode_str(&key.replace('+', " ")).decode_utf8_lossy().into_owned(),
            false => key,
        };
        let (mut entries, mut next, mut is_truncated) = (Vec::new(), Position::default(), None);
        for element in self.elements {
            let is_marker = matches!(element, Element::DeleteMarker(_));
            match element {
                Element::Version(entry) | Element::DeleteMarker(entry) => {
                    let mut item = Item {
                        id: matches!(&*entry.version_id, "" | "null").then_some(VersionId::Null),
                        handle: entry.version_id,
                        size: entry.size,
                        is_archived: !is_marker && ARCHIVES.contains(&&*entry.storage_class),
                        modified_unix_ms: unix_ms(&entry.last_modified)?,
                        ..Item::default()
                    };
                    let (attribute, value) = if is_marker {
                        (Attribute::MARKER, "1")
                    } else {
                        (Attribute::ETAG, entry.e_tag.trim_matches('"'))
                    };
                    attribute.set(&mut item.head.headers, Some(value));
                    entries.push(Listed { key: decoded(entry.key), is_latest: entry.is_latest, item });
                }
                Element::IsTruncated(is) => is_truncated = Some(is),
                Element::NextContinuationToken(token) => next[0] = token,
                Element::NextKeyMarker(key) => next[1] = decoded(key),
                Element::NextVersionIdMarker(version) => next[2] = version,
                Element::EncodingType(_) | Element::Other => {}
            }
        }
        // A proxy's page must not pass for an empty bucket.
        let is_truncated =
            is_truncated.ok_or_else(|| Kind::Unavailable.because("the answer is not a listing"))?;
        Ok((entries, is_truncated.then_some(next)))
    }
}

pub(super) fn unix_ms(text: &str) -> Result<u64> {
    let time = humantime::parse_rfc3339(text)
        .map_err(|_| Kind::Invalid.because(format!("{text:.40} is not a time")))?;
    Ok(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}
