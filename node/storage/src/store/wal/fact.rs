//! What a write-ahead log frame holds: facts, in the order in which they became true. Replaying them needs no rules.
//!
//! Promise: 1, partition u16, term. Record: 2, key length u16, head length u32, body length u32, key, head, body (where
//! the head says that one is beside it). Forgotten: 3, key length u16, key. Purge: 4, partition u16, term, operation id
//! u128, big-endian. Integers little-endian but for that, terms as in stored records.
//!
//! Head: 5, then as a record without a body. The key keeps the body of its previous record, which is in the same segment and
//! so in every replay of this fact. From feature level 3.

use std::ops::Range;

use bytes::Bytes;
use holdfast_core::ids::{Partition, UploadId};
use holdfast_core::register::Purge;
use holdfast_core::term::{Ballot, Term};

use crate::store::format;
use crate::store::format::{Encoded, PURGE_BYTES, TERM_BYTES};
use crate::store::index::memtable::Entry;

const PROMISE: u8 = 1;
const RECORD: u8 = 2;
const FORGOTTEN: u8 = 3;
const PURGE: u8 = 4;
const HEAD: u8 = 5;
pub(in crate::store) const RECORD_FIXED_BYTES: usize = 1 + 2 + 4 + 4;

/// Where a record lies within a frame that is being built.
#[derive(Clone, Debug)]
pub(in crate::store) struct Placed {
    pub(in crate::store) ballot: Ballot,
    /// The upload that the record names.
    pub(in crate::store) upload: Option<UploadId>,
    key: Range<usize>,
    head: Range<usize>,
    body: Option<Range<usize>>,
    /// The record whose body it keeps.
    previous: Option<Box<Entry>>,
}

impl Placed {
    /// Its head in the frame that it was placed in.
    pub(in crate::store) fn head<'f>(&self, frame: &'f [u8]) -> &'f [u8] {
        &frame[self.head.clone()]
    }

    /// The record in the finished frame, sharing its memory.
    pub(in crate::store) fn entry(&self, frame: &Bytes) -> (Bytes, Entry) {
        let entry = Entry {
            ballot: self.ballot,
            head: frame.slice(self.head.clone()),
            body: self.body.clone().map(|range| frame.slice(range)),
            location: None,
        };
        let entry = self.previous.iter().fold(entry, |entry, previous| entry.with_body_of(previous));
        (frame.slice(self.key.clone()), entry)
    }
}

pub(in crate::store) fn push_promise(frame: &mut Vec<u8>, partition: Partition, term: Term) {
    frame.push(PROMISE);
    frame.extend_from_slice(&partition.number().to_le_bytes());
    format::push_term(frame, term);
}

pub(in crate::store) fn push_purge(frame: &mut Vec<u8>, partition: Partition, purge: Purge) {
    frame.push(PURGE);
    frame.extend_from_slice(&partition.number().to_le_bytes());
    format::push_purge(frame, purge);
}

pub(in crate::store) fn push_record(
    frame: &mut Vec<u8>,
    key: &[u8],
    ballot: Ballot,
    value: &Encoded,
) -> Placed {
    let body = value.body.as_deref();
    let narrow = |len: usize| u32::try_from(len).expect("a record is bounded far below 4 GiB");
    frame.reserve(RECORD_FIXED_BYTES + key.len() + value.head.len() + body.map_or(0, <[u8]>::len));
    frame.push(RECORD);
    let key_len = u16::try_from(key.len()).expect("bucket and key are bounded far below 64 KiB");
    frame.extend_from_slice(&key_len.to_le_bytes());
    frame.extend_from_slice(&narrow(value.head.len()).to_le_bytes());
    frame.extend_from_slice(&narrow(body.map_or(0, <[u8]>::len)).to_le_bytes());
    let mut append = |bytes: &[u8]| {
        let start = frame.len();
        frame.extend_from_slice(bytes);
        start..frame.len()
    };
    let (key, head, body) = (append(key), append(&value.head), body.map(append));
    Placed { ballot, upload: value.upload, key, head, body, previous: None }
}

pub(in crate::store) fn push_head(
    frame: &mut Vec<u8>,
    key: &[u8],
    ballot: Ballot,
    head: &[u8],
    previous: Entry,
) -> Placed {
    let start = frame.len();
    let placed = push_record(frame, key, ballot, &Encoded { head: head.to_vec(), body: None, upload: None });
    frame[start] = HEAD;
    Placed { previous: Some(Box::new(previous)), ..placed }
}

pub(in crate::store) fn push_forgotten(frame: &mut Vec<u8>, key: &[u8]) {
    let key_len = u16::try_from(key.len()).expect("bucket and key are bounded far below 64 KiB");
    frame.push(FORGOTTEN);
    frame.extend_from_slice(&key_len.to_le_bytes());
    frame.extend_from_slice(key);
}

/// One fact read back.
#[derive(Debug)]
pub(in crate::store) enum Fact {
    Promise(Partition, Term),
    Record(Bytes, Entry),
    /// A record with the body of the key's previous one.
    Head(Bytes, Entry),
    /// The key holds nothing any more.
    Forgotten(Bytes),
    Purge(Partition, Purge),
}

/// Reads all facts of a frame's payload. Errors say what is wrong: the frame's checksum was right, so it is a defect
/// or a newer format.
pub(in crate::store) fn read_all(payload: &Bytes) -> Result<Vec<Fact>, String> {
    let mut facts = Vec::new();
    let mut rest = payload.clone();
    while !rest.is_empty() {
        facts.push(read_one(&mut rest).ok_or("a log frame contains an unknown entry")?);
    }
    Ok(facts)
}

fn read_one(rest: &mut Bytes) -> Option<Fact> {
    match *rest.first()? {
        PROMISE => {
            let bytes = take(rest, 3 + TERM_BYTES)?;
            Some(Fact::Promise(partition(&bytes)?, format::read_term(&bytes[3..])))
        }
        PURGE => {
            let bytes = take(rest, 3 + PURGE_BYTES)?;
            Some(Fact::Purge(partition(&bytes)?, format::read_purge(&bytes[3..])))
        }
        kind @ (RECORD | HEAD) => {
            let fixed = take(rest, RECORD_FIXED_BYTES)?;
            let key_len = usize::from(u16::from_le_bytes([fixed[1], fixed[2]]));
            let len_at =
                |at: usize| u32::from_le_bytes(fixed[at..at + 4].try_into().expect("4 bytes were sliced"));
            let key = take(rest, key_len)?;
            let head = take(rest, len_at(3) as usize)?;
            let body = take(rest, len_at(7) as usize)?;
            let checked = format::check(&key, &head).ok()?;
            let body = (checked.place == format::Place::Beside).then_some(body);
            let entry = Entry { ballot: checked.ballot, head, body, location: None };
            Some(if kind == HEAD { Fact::Head(key, entry) } else { Fact::Record(key, entry) })
        }
        FORGOTTEN => {
            let fixed = take(rest, 3)?;
            Some(Fact::Forgotten(take(rest, usize::from(u16::from_le_bytes([fixed[1], fixed[2]])))?))
        }
        _ => None,
    }
}

fn partition(fact: &[u8]) -> Option<Partition> {
    Partition::new(u32::from(u16::from_le_bytes([fact[1], fact[2]]))).ok()
}

fn take(rest: &mut Bytes, len: usize) -> Option<Bytes> {
    (rest.len() >= len).then(|| rest.split_to(len))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::wal::frame;
    use crate::store::wal::frame::{FRAME_HEADER_BYTES, SEGMENT_HEADER_BYTES, SegmentHeader, WAL_FORMAT};
    use holdfast_core::ids::{NodeId, ObjectName, OpId};
    use holdfast_core::record::{Record, State};
    use holdfast_core::term::{ConfigVersion, Version};

    /// A segment with one frame of all facts that there are in each format. Never changed: a new format gets a file of
    /// its own.
    const GOLDEN_1: &[u8] = include_bytes!("../golden/segment-format-1.bin");
    const GOLDEN_2: &[u8] = include_bytes!("../golden/segment-format-2.bin");
    const GOLDEN_3: &[u8] = include_bytes!("../golden/segment-format-3.bin");
    const GOLDEN_4: &[u8] = include_bytes!("../golden/segment-format-4.bin");

    fn ballot() -> Ballot {
        Ballot { term: Term { config: ConfigVersion(1), round: 2, node: NodeId(3) }, seq: 4 }
    }

    fn purge() -> Purge {
        Purge { term: ballot().term, forgotten: OpId(9) }
    }

    fn segment() -> (Vec<u8>, Vec<u8>) {
        let key = crate::storage_key(&ObjectName::new("bucket", "key").unwrap());
        let state = State::Tombstone { deleted_unix_ms: 5 };
        let record = Record {
            version: Version(ballot()),
            state,
            history: Default::default(),
            versions: None,
            outbox: Vec::new(),
        };
        let inside = format::encode(&key, ballot(), &record);
        let mut frame = vec![0; FRAME_HEADER_BYTES];
        push_promise(&mut frame, Partition::new(1023).unwrap(), ballot().term);
        push_record(&mut frame, &key, ballot(), &inside);
        push_forgotten(&mut frame, b"bucket\0other");
        push_purge(&mut frame, Partition::new(2).unwrap(), purge());
        let header = SegmentHeader { format: WAL_FORMAT, number: 6, first_sequence: 7, salt: [8; 32] };
        frame::seal(&mut frame, &header, SEGMENT_HEADER_BYTES as u64, 7);
        ([&header.encode()[..], &frame].concat(), inside.head)
    }

    #[test]
    fn the_golden_segments_are_read_and_the_newest_is_written() {
        let (bytes, head) = segment();
        assert_eq!(bytes, GOLDEN_4, "the log's format has changed: give the new form a new number");
        for (format, golden) in [(1, GOLDEN_1), (2, GOLDEN_2), (3, GOLDEN_3), (4, GOLDEN_4)] {
            let header = SegmentHeader::decode(golden).unwrap();
            assert_eq!(header.format, format);
            let frame = frame::open(&header, golden, SEGMENT_HEADER_BYTES).unwrap();
            assert_eq!((frame.sequence, frame.end), (7, golden.len()));
            let facts = read_all(&Bytes::from_static(&golden[frame.payload])).unwrap();
            let [Fact::Promise(partition, term), Fact::Record(key, entry), forgotten @ ..] = &facts[..]
            else {
                panic!("{facts:?}");
            };
            match forgotten {
                [] => assert!(format < 3),
                [Fact::Forgotten(key), purged @ ..] => {
                    assert_eq!(&key[..], b"bucket\0other");
                    match purged {
                        [] => assert_eq!(format, 3),
                        [Fact::Purge(partition, read)] => {
                            assert_eq!((partition.number(), *read), (2, purge()));
                        }
                        more => panic!("{more:?}"),
                    }
                }
                more => panic!("{more:?}"),
            }
            assert_eq!((partition.number(), *term), (1023, ballot().term));
            assert_eq!((&key[..], entry.ballot, &entry.head[..]), (&b"bucket\0key"[..], ballot(), &head[..]));
            assert!(entry.body.is_none());
        }
    }

    #[test]
    fn what_cannot_be_read_is_an_error() {
        let (bytes, _) = segment();
        let header = SegmentHeader::decode(&bytes).unwrap();
        let frame = frame::open(&header, &bytes, SEGMENT_HEADER_BYTES).unwrap();
        let payload = Bytes::from(bytes).slice(frame.payload);
        let purge_at = payload.len() - 3 - PURGE_BYTES;
        let whole = [0, 3 + TERM_BYTES, purge_at - 3 - b"bucket\0other".len(), purge_at, payload.len()];
        for cut in (0..=payload.len()).filter(|cut| !whole.contains(cut)) {
            assert!(read_all(&payload.slice(..cut)).is_err(), "cut at {cut}");
        }
        assert!(read_all(&Bytes::from_static(b"\x06what")).is_err());
    }
}
