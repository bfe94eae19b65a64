//! The stored form of what S3 keeps about an object, among its headers. See [`holdfast_core::attribute`].

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::attribute::Attribute;
use holdfast_core::record::Object;
use node_http::caching::YEAR_9999_UNIX_MS;
use s3s::dto::{ETag, Timestamp, TimestampFormat};

use super::checksum::{Algorithm, Checksum};

pub(crate) type Attributes = BTreeMap<String, String>;

pub(crate) const DAY_MS: u64 = 86_400_000;

/// Without quotes.
pub(crate) const ETAG: &str = Attribute::ETAG.name;
/// `ALGORITHM VALUE`. In an unfinished multipart upload, the checksum type stands in place of the value.
pub(crate) const CHECKSUM: &str = "s3:checksum";
/// A line `KEY TAB VALUE` for each tag.
pub(crate) const TAGS: &str = Attribute::TAGS.name;
/// `SIZE*COUNT` for each run of parts with one size, separated by spaces.
const PART_SIZES: &str = "s3:part-sizes";
/// The checksum of each part, separated by spaces.
const PART_CHECKSUMS: &str = "s3:part-checksums";
/// A longer list of either kind is not kept. Both and the largest tags fit the limit on attributes.
const PART_LIST_BYTES_MAX: usize = 1800;

pub(crate) fn of_digests(etag: String, checksum: Option<Checksum>) -> Attributes {
    [(ETAG.to_owned(), etag)].into_iter().chain(checksum.map(|checksum| of_checksum(&checksum))).collect()
}

pub(crate) fn of_checksum(checksum: &Checksum) -> (String, String) {
    (CHECKSUM.to_owned(), format!("{} {}", checksum.algorithm.name(), checksum.value))
}

/// From each part's checksum, which may be empty, and size.
pub(crate) fn of_parts(parts: &[(String, u64)]) -> impl Iterator<Item = (String, String)> {
    let sizes: Vec<_> =
        parts.chunk_by(|a, b| a.1 == b.1).map(|run| format!("{}*{}", run[0].1, run.len())).collect();
    let checksums: Vec<_> = parts.iter().map(|(checksum, _)| checksum.as_str()).collect();
    let lists = [(PART_SIZES.to_owned(), sizes.join(" ")), (PART_CHECKSUMS.to_owned(), checksums.join(" "))];
    lists.into_iter().filter(|(_, list)| (1..=PART_LIST_BYTES_MAX).contains(&list.trim().len()))
}

pub(crate) fn etag(object: &Object) -> ETag {
    ETag::Strong(node_objects::s3_etag(object))
}

pub(crate) fn checksum(attributes: &Attributes) -> Option<Checksum> {
    let (algorithm, value) = attributes.get(CHECKSUM)?.split_once(' ')?;
    Some(Checksum { algorithm: Algorithm::parse(algorithm).ok()?, value: value.to_owned() })
}

/// `None`: it was not a multipart upload.
pub(crate) fn part_count(object: &Object) -> Option<i32> {
    object.headers.get(ETAG)?.split_once('-')?.1.parse().ok()
}

/// The size and checksum of each part. `None`: they were not kept.
pub(crate) fn parts(object: &Object) -> Option<Vec<(u64, Option<Checksum>)>> {
    let whole = checksum(&object.headers);
    if part_count(object).is_none() {
        return Some(vec![(object.size, whole)]);
    }
    let mut values = object.headers.get(PART_CHECKSUMS).into_iter().flat_map(|list| list.split(' '));
    let mut next_checksum =
        || Some(Checksum { algorithm: whole.as_ref()?.algorithm, value: values.next()?.to_owned() });
    let mut parts = Vec::new();
    for run in object.headers.get(PART_SIZES)?.split(' ') {
        let (size, count) = run.split_once('*')?;
        parts.extend(
            std::iter::repeat_n(size.parse::<u64>().ok()?, count.parse().ok()?)
                .map(|size| (size, next_checksum())),
        );
    }
    Some(parts)
}

/// In whole seconds, so that listings, `Last-Modified` and conditions on dates agree.
pub(crate) fn timestamp(unix_ms: u64) -> Timestamp {
    precise_timestamp(unix_ms / 1000 * 1000)
}

pub(crate) fn precise_timestamp(unix_ms: u64) -> Timestamp {
    (UNIX_EPOCH + Duration::from_millis(unix_ms.min(YEAR_9999_UNIX_MS))).into()
}

/// 0 for a time before 1970.
pub(crate) fn unix_ms(at: &Timestamp) -> u64 {
    let mut text = Vec::new();
    at.format(TimestampFormat::DateTime, &mut text).ok();
    let time = str::from_utf8(&text).ok().and_then(|text| humantime::parse_rfc3339(text).ok());
    time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).map_or(0, |since| since.as_millis() as u64)
}
