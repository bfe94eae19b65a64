//! The ids of multipart uploads. An access key's begins with its time. A user's begins with a tag of its quota's prefix, so the parts
//! under one quota share a prefix in the reserved bucket, which the usage counters can add up.

use holdfast_core::ids::{BucketName, ObjectName, OpId, UploadId};

use super::ledger::PARTS;

/// Hex digits. The first is `f`, which no time has before the year 10,000.
const TAG_DIGITS: usize = 12;

/// A user's: 48 bits of the tag, 48 of the time, and 32 random ones.
pub(super) fn new(unix_ms: u64, random: UploadId, charged_to: Option<&str>) -> UploadId {
    UploadId(match charged_to {
        Some(prefix) => tag(prefix) << 80 | u128::from(unix_ms) << 32 | u128::from(random.0 as u32),
        None => OpId::from_parts(unix_ms, *random.to_bytes().first_chunk().expect("an id is longer")).0,
    })
}

pub(super) fn created_unix_ms(UploadId(id): UploadId) -> u64 {
    OpId(if id >> 124 == 0xf { id << 48 } else { id }).unix_ms()
}

/// The prefix in the reserved bucket of the parts that count towards the quota on `prefix`. A `part` that is being written counts with
/// those of its own tag, in case the rules have changed since its upload began.
pub(crate) fn parts_under(bucket: &BucketName, prefix: &str, part: Option<&ObjectName>) -> String {
    let all = format!("{PARTS}{bucket}:");
    match part {
        _ if prefix.is_empty() => all,
        Some(part) => part.key.as_str()[..all.len() + TAG_DIGITS].to_owned(),
        None => format!("{all}{:x}", tag(prefix)),
    }
}

pub(super) fn tag(prefix: &str) -> u128 {
    0xf << 44
        | u128::from_be_bytes(
            *blake3::hash(prefix.as_bytes()).as_bytes().first_chunk().expect("a hash is longer"),
        ) >> 84
}
