//! The stored form of a record, format 1.
//!
//! | bytes | what |
//! |---|---|
//! | 1 | format: 1 |
//! | 8 | first bytes of BLAKE3(key length as u16 LE ‖ key ‖ everything below) |
//! | 40 | accepted ballot: config, round (u64 BE), node (u128 BE), seq (u64 BE) |
//! | 1 | where the body is: 0 inside, or there is none; 1 beside the head; 2 in an upload's file, which the record names |
//! | rest | `holdfast.v1.Record`, encoded by prost |
//!
//! The checksum covers the key, so that a value which lands under another key is noticed. A body beside the head has
//! no checksum of its own: the head names its BLAKE3 and its size.

use bytes::Bytes;
use holdfast_core::ids::{NodeId, OpId, UploadId};
use holdfast_core::record::{Body, Record, State};
use holdfast_core::register::Purge;
use holdfast_core::term::{Ballot, ConfigVersion, Term};
use holdfast_core::usage::Usage;
use holdfast_proto::v1;
use prost::Message as _;

use super::error::StoreError;
use crate::checksums::Checksums;
use crate::store::index::memtable::Entry;

/// The newest format of a data folder that this version opens.
pub const FORMAT_NEWEST: u32 = FORMAT_ENCRYPTED;
/// The format that a data folder is made in, or brought to when it is opened. `docs/storage.md` lists them all.
pub const FORMAT: u32 = 7;
/// The same at feature level 3 and above. The release with format 7 does not look whether it supports a folder's level, so
/// this number keeps it out.
pub(super) const FORMAT_LEVEL_CHECKED: u32 = 8;
/// The same in an encrypted folder.
pub(super) const FORMAT_ENCRYPTED: u32 = 9;
/// The first one in which redb's blocks have checksums.
pub(super) const FORMAT_SUMMED: u32 = 2;

/// The newest format of stored records.
const RECORD_FORMAT: u8 = 1;

/// Bodies up to this are kept inside the head's value: one look-up instead of two. Above, listing and looking at heads
/// would pay for it. Measured: `docs/decisions/0002-write-ahead-log.md`.
pub const BODY_INSIDE_BYTES_MAX: usize = 512;

const CHECKSUM_AT: usize = 1;
const BALLOT_AT: usize = 9;
const PLACE_AT: usize = BALLOT_AT + BALLOT_BYTES;
const RECORD_AT: usize = PLACE_AT + 1;
pub(super) const TERM_BYTES: usize = 32;
const BALLOT_BYTES: usize = TERM_BYTES + 8;
pub(super) const PURGE_BYTES: usize = TERM_BYTES + 16;

/// One register's accepted record in stored form.
#[derive(Clone, Debug)]
pub(super) struct Encoded {
    /// The head's value.
    pub(super) head: Vec<u8>,
    /// The body to be kept beside it.
    pub(super) body: Option<Bytes>,
    /// The upload that has it instead.
    pub(super) upload: Option<UploadId>,
}

/// Where a record's body is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Place {
    /// In the head's value, or nowhere: there is none.
    Inside = 0,
    Beside = 1,
    /// In the file of an upload.
    Upload = 2,
}

/// Encodes a whole record.
pub(super) fn encode(key: &[u8], ballot: Ballot, record: &Record) -> Encoded {
    let mut message = v1::Record::from(record);
    let mut body = None;
    if let Some(v1::record::State::Object(object)) = &mut message.state
        && record.body_len() > BODY_INSIDE_BYTES_MAX
    {
        body = object.inline_body.take();
    }
    let mut head = Vec::with_capacity(RECORD_AT + message.encoded_len());
    head.push(RECORD_FORMAT);
    head.extend_from_slice(&[0; 8]);
    push_ballot(&mut head, ballot);
    let upload = record.object().and_then(|object| object.body().upload());
    head.push(match (&body, upload) {
        (_, Some(_)) => Place::Upload,
        (Some(_), None) => Place::Beside,
        (None, None) => Place::Inside,
    } as u8);
    message.encode_raw(&mut head);
    let sum = checksum(key, &head[BALLOT_AT..]);
    head[CHECKSUM_AT..BALLOT_AT].copy_from_slice(&sum);
    Encoded { head, body, upload }
}

/// What a head's value says without decoding its record. Its checksum was found right.
#[derive(Clone, Copy, Debug)]
pub(super) struct Checked {
    /// The accepted ballot.
    pub(super) ballot: Ballot,
    /// Where the body is.
    pub(super) place: Place,
}

/// Checks a head's value and reads what can be told without decoding the record.
pub(super) fn check(key: &[u8], value: &[u8]) -> Result<Checked, StoreError> {
    let wrong = |what: &str| StoreError::Integrity(format!("the record of {}: {what}", readable(key)));
    match value.first() {
        Some(&RECORD_FORMAT) => {}
        Some(&format) => return Err(wrong(&format!("it has the unknown format {format}"))),
        None => return Err(wrong("it is empty")),
    }
    if value.len() < RECORD_AT {
        return Err(wrong("it is too short"));
    }
    if checksum(key, &value[BALLOT_AT..]) != value[CHECKSUM_AT..BALLOT_AT] {
        return Err(wrong("its checksum is wrong"));
    }
    let place = match value[PLACE_AT] {
        0 => Place::Inside,
        1 => Place::Beside,
        2 => Place::Upload,
        _ => return Err(wrong("its body has an unknown location")),
    };
    Ok(Checked { ballot: read_ballot(&value[BALLOT_AT..PLACE_AT]), place })
}

/// The ballot of an unchecked head's value.
pub(super) fn says_ballot(value: &[u8]) -> Option<Ballot> {
    value.get(BALLOT_AT..PLACE_AT).map(read_ballot)
}

/// Whether an unchecked head's value says that the body is there.
pub(super) fn says_body(value: &[u8], place: Place) -> bool {
    value.get(PLACE_AT) == Some(&(place as u8))
}

/// Of a record, only the size of its object, and whether it has versions.
#[derive(Clone, PartialEq, prost::Message)]
struct SizeOnly {
    #[prost(message, optional, tag = "2")]
    object: Option<Size>,
    #[prost(message, optional, tag = "5")]
    versions: Option<SharedBytes>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SharedBytes {
    #[prost(uint64, tag = "12")]
    bytes: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Size {
    #[prost(uint64, tag = "1")]
    size: u64,
}

/// What an unchecked head's value counts for.
pub(super) fn says_usage(value: &[u8]) -> Usage {
    let SizeOnly { object, versions } =
        value.get(RECORD_AT..).and_then(|record| SizeOnly::decode(record).ok()).unwrap_or_default();
    let own = match (object, &versions) {
        (Some(object), _) => Usage::of_object(object.size),
        (None, Some(_)) => Usage::of_marker(),
        (None, None) => Usage::default(),
    };
    // The copies of its versions make up for it.
    own - Usage { padded_bytes: versions.map_or(0, |shared| shared.bytes), ..Usage::default() }
}

/// Of a record, only whether its outbox has an event.
#[derive(Clone, PartialEq, prost::Message)]
struct OutboxOnly {
    #[prost(message, optional, tag = "6")]
    outbox: Option<()>,
}

/// Whether an unchecked head's value says that events wait in it.
pub(super) fn says_events(value: &[u8]) -> bool {
    value.get(RECORD_AT..).and_then(|record| OutboxOnly::decode(record).ok()?.outbox).is_some()
}

/// Of a record, only whether it is a tombstone.
#[derive(Clone, PartialEq, prost::Message)]
struct TombstoneOnly {
    #[prost(message, optional, tag = "3")]
    tombstone: Option<()>,
}

/// Whether an unchecked head's value says that its key has no object.
pub(super) fn says_deleted(value: &[u8]) -> bool {
    says_body(value, Place::Inside)
        && value.get(RECORD_AT..).and_then(|record| TombstoneOnly::decode(record).ok()?.tombstone).is_some()
}

/// The upload that an entry's record names.
pub(super) fn upload_of(key: &[u8], entry: &Entry) -> Result<Option<UploadId>, StoreError> {
    if !says_body(&entry.head, Place::Upload) {
        return Ok(None);
    }
    Ok(decode_entry(key, entry, false)?.object().and_then(|object| object.body().upload()))
}

/// A record without its history, which takes long to decode and is nothing to a listing.
#[derive(Clone, PartialEq, prost::Message)]
struct Listed {
    #[prost(message, optional, tag = "1")]
    version: Option<v1::Ballot>,
    #[prost(oneof = "v1::record::State", tags = "2, 3")]
    state: Option<v1::record::State>,
    #[prost(message, optional, boxed, tag = "5")]
    versions: Option<Box<v1::KeptVersions>>,
}

fn decode<M: prost::Message + Default>(
    key: &[u8],
    head: &Bytes,
    into_record: impl FnOnce(M) -> v1::Record,
) -> Result<(Checked, Record), StoreError> {
    let wrong = |what: &str| StoreError::Integrity(format!("the record of {}: {what}", readable(key)));
    let checked = check(key, head)?;
    // Decoding from `Bytes` lets an inside body share the entry's memory.
    let message = M::decode(head.slice(RECORD_AT..)).map_err(|error| wrong(&error.to_string()))?;
    let record = Record::try_from(into_record(message)).map_err(|error| wrong(&error.to_string()))?;
    Ok((checked, record))
}

/// What a head's value says, everything verified, without a body that is in it.
pub(super) fn decode_head(key: &[u8], head: &Bytes) -> Result<(Ballot, Record), StoreError> {
    let (checked, record) = decode(key, head, |record| record)?;
    Ok((checked.ballot, without_body(record)))
}

/// The same without the history.
pub(super) fn decode_listed(key: &[u8], head: &Bytes) -> Result<(Ballot, Record), StoreError> {
    let whole = |Listed { version, state, versions }| v1::Record {
        version,
        state,
        versions,
        ..v1::Record::default()
    };
    let (checked, record) = decode(key, head, whole)?;
    Ok((checked.ballot, without_body(record)))
}

fn without_body(mut record: Record) -> Record {
    if let State::Object(object) = &mut record.state {
        object.omit_body();
    }
    record
}

/// Decodes an entry's record, everything verified; without `with_body` only its head.
pub(super) fn decode_entry(key: &[u8], entry: &Entry, with_body: bool) -> Result<Record, StoreError> {
    if with_body { decode_whole(key, entry, None) } else { Ok(decode_head(key, &entry.head)?.1) }
}

/// Decodes an entry's record with its body. `checksums` spares the hash of a body that was verified lately.
pub(super) fn decode_whole(
    key: &[u8],
    entry: &Entry,
    checksums: Option<&Checksums>,
) -> Result<Record, StoreError> {
    let wrong = |what: &str| StoreError::Integrity(format!("the record of {}: {what}", readable(key)));
    let (checked, mut record) = decode(key, &entry.head, |record| record)?;
    if checked.place == Place::Beside
        && let State::Object(object) = &mut record.state
    {
        let body = entry.body.clone().ok_or_else(|| wrong("its body is missing"))?;
        let has_hash = match checksums {
            Some(checksums) => checksums.verify_body(&body, object.hash),
            None => blake3::hash(&body) == object.hash,
        };
        if body.len() as u64 != object.size || !has_hash {
            return Err(wrong("its body does not match its hash"));
        }
        object.set_body(Body::Inline(&body));
    }
    Ok(record)
}

/// Appends a term: its byte order is its order.
pub(super) fn push_term(out: &mut Vec<u8>, term: Term) {
    out.extend_from_slice(&term.config.0.to_be_bytes());
    out.extend_from_slice(&term.round.to_be_bytes());
    out.extend_from_slice(&term.node.to_bytes());
}

/// Reads what `push_term` wrote. `bytes` has [`TERM_BYTES`].
pub(super) fn read_term(bytes: &[u8]) -> Term {
    let number = |at: usize| u64::from_be_bytes(bytes[at..at + 8].try_into().expect("8 bytes were sliced"));
    let node = u128::from_be_bytes(bytes[16..TERM_BYTES].try_into().expect("16 bytes were sliced"));
    Term { config: ConfigVersion(number(0)), round: number(8), node: NodeId(node) }
}

/// Appends a purge: its term, and the id up to which operations are forgotten.
pub(super) fn push_purge(out: &mut Vec<u8>, purge: Purge) {
    push_term(out, purge.term);
    out.extend_from_slice(&purge.forgotten.to_bytes());
}

/// Reads what `push_purge` wrote. `bytes` has [`PURGE_BYTES`].
pub(super) fn read_purge(bytes: &[u8]) -> Purge {
    let forgotten = bytes[TERM_BYTES..PURGE_BYTES].try_into().expect("16 bytes were sliced");
    Purge { term: read_term(bytes), forgotten: OpId(u128::from_be_bytes(forgotten)) }
}

fn push_ballot(out: &mut Vec<u8>, ballot: Ballot) {
    push_term(out, ballot.term);
    out.extend_from_slice(&ballot.seq.to_be_bytes());
}

fn read_ballot(bytes: &[u8]) -> Ballot {
    let seq = u64::from_be_bytes(bytes[TERM_BYTES..BALLOT_BYTES].try_into().expect("8 bytes were sliced"));
    Ballot { term: read_term(bytes), seq }
}

fn checksum(key: &[u8], rest: &[u8]) -> [u8; 8] {
    let mut hasher = blake3::Hasher::new();
    let len = u16::try_from(key.len()).expect("bucket and key are bounded far below 64 KiB");
    hasher.update(&len.to_le_bytes());
    hasher.update(key);
    hasher.update(rest);
    hasher.finalize().as_bytes()[..8].try_into().expect("8 of 32 bytes")
}

/// A stored key for a message to people.
pub(super) fn readable(key: &[u8]) -> String {
    match crate::name_of(key).and_then(|name| name.origin()) {
        Some((owner, _)) => format!("a noncurrent version of {owner}"),
        None => String::from_utf8_lossy(key).replacen('\0', "/", 1),
    }
}

#[cfg(test)]
#[path = "format_tests.rs"]
mod tests;
