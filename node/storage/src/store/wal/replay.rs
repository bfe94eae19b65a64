//! Reading the write-ahead log back at start.
//!
//! A torn tail of the last segment is the clean end of a crash: nothing of it was ever answered. Anything else that
//! does not fit, a last frame that was written whole and has changed among it, is damage and stops the start, because
//! going on would forget promises and accepted records.

use std::io;

use bytes::Bytes;
use holdfast_core::sometimes;
use node_env::Disk;

use super::fact::{self, Fact};
use super::frame::{self, Frame, SEGMENT_HEADER_BYTES, SegmentHeader, Tail};
use super::location::FramePosition;
use crate::store::error::OpenError;
use crate::store::index::memtable::Generation;
use crate::store::wal::log::{segment_path, segments};

/// What the log said, and where it ends.
#[derive(Debug)]
pub(in crate::store) struct Replayed {
    pub(in crate::store) facts: Generation,
    /// The segment to go on in.
    pub(in crate::store) segment: SegmentHeader,
    /// Where its last whole frame ends.
    pub(in crate::store) end: u64,
    /// The sequence of the next frame.
    pub(in crate::store) sequence: u64,
    /// An attempt at a segment after it, which holds nothing: to be removed.
    pub(in crate::store) abandoned: Option<u64>,
    /// What the bytes before `end` should be and are not: to be written ([`frame::missing_table`]).
    pub(in crate::store) missing_table: Option<Vec<u8>>,
    /// Frames read.
    pub(in crate::store) frames: u64,
}

/// Reads the segments from `first` on. Changes nothing on the disk.
pub(in crate::store) fn replay(disk: &dyn Disk, first: u64) -> Result<Replayed, OpenError> {
    let numbers: Vec<u64> = segments(disk)?.into_iter().filter(|&number| number >= first).collect();
    if let Some(missing) = (first..).zip(&numbers).find_map(|(want, &is)| (want != is).then_some(want)) {
        return Err(damaged(missing, 0, "the segment is missing"));
    }
    let mut replayed: Option<Replayed> = None;
    let mut bytes_before = Bytes::new();
    for (at, &number) in numbers.iter().enumerate() {
        let last = at + 1 == numbers.len();
        let bytes = read_segment(disk, number)?;
        let is_only_begun = last && bytes.len() <= SEGMENT_HEADER_BYTES;
        // It does not prove where the one before ends: its header may be torn, or the node has gone on there.
        if is_only_begun && let Some(before) = &replayed {
            check_end(&before.segment, &bytes_before, before.end)?;
        }
        let Some(header) = SegmentHeader::decode(&bytes).filter(|header| header.number == number) else {
            // Frames are appended only after the header was synced, so a header that is torn has none behind it.
            return match replayed {
                Some(before) if is_only_begun => {
                    sometimes!("a crash left a log segment whose header is torn");
                    Ok(Replayed { abandoned: Some(number), ..before })
                }
                _ => Err(damaged(number, 0, "the segment's header is incomplete or corrupt")),
            };
        };
        match replayed {
            // The node went on in the segment before because there was no room for this one.
            Some(before) if is_only_begun && before.sequence > header.first_sequence => {
                return Ok(Replayed { abandoned: Some(number), ..before });
            }
            Some(before) if before.sequence != header.first_sequence => {
                return Err(damaged(number - 1, before.end, "frames are missing at the end of the segment"));
            }
            before => {
                sometimes!(before.is_some(), "a log of several segments is replayed");
                let (facts, frames) =
                    before.map_or_else(Default::default, |before| (before.facts, before.frames));
                replayed = Some(replay_segment(header, &bytes, facts, frames, last)?);
            }
        }
        bytes_before = bytes;
    }
    replayed.ok_or_else(|| damaged(first, 0, "the segment is missing"))
}

fn replay_segment(
    segment: SegmentHeader,
    bytes: &Bytes,
    mut facts: Generation,
    mut frames: u64,
    last: bool,
) -> Result<Replayed, OpenError> {
    let mut sequence = segment.first_sequence;
    let mut at = SEGMENT_HEADER_BYTES;
    let mut last_payload = None;
    while let Some(Frame { sequence: found, payload, end }) = frame::open(&segment, bytes, at) {
        if found != sequence {
            return Err(damaged(segment.number, at as u64, "a frame has the wrong sequence number"));
        }
        last_payload = Some(payload.clone());
        let payload = bytes.slice(payload);
        for fact in fact::read_all(&payload).map_err(|what| damaged(segment.number, at as u64, &what))? {
            match fact {
                Fact::Promise(partition, term) => facts.promise(partition, term),
                Fact::Record(key, entry) => {
                    let position = FramePosition { segment: segment.number, offset: at as u64 };
                    facts.replay(key, Some(entry.located(&bytes[at..], position)));
                }
                Fact::Head(key, entry) => {
                    let Some(Some(previous)) = facts.records.get(&key) else {
                        return Err(damaged(
                            segment.number,
                            at as u64,
                            "a head follows no record of its key",
                        ));
                    };
                    sometimes!("a head is replayed that keeps an earlier body");
                    facts.replay(key, Some(entry.with_body_of(previous)));
                }
                Fact::Forgotten(key) => facts.replay(key, None),
                Fact::Purge(partition, purge) => facts.purge(partition, purge),
            }
        }
        at = end;
        sequence += 1;
        frames += 1;
    }
    // Before a segment with frames, what is missing shows in that one's first sequence.
    if last {
        check_end(&segment, bytes, at as u64)?;
    }
    sometimes!(
        last && bytes[at..].iter().any(|byte| *byte != 0),
        "a crash left a frame torn at the end of the log"
    );
    sometimes!(last && frames == 0, "a log without a frame is replayed");
    facts.log_bytes += (at - SEGMENT_HEADER_BYTES) as u64;
    let missing_table = last_payload.and_then(|payload| frame::missing_table(&segment, bytes, payload));
    Ok(Replayed { facts, segment, end: at as u64, sequence, abandoned: None, missing_table, frames })
}

/// Errors where what follows the log's last whole frame, which ends at `end`, is nothing that a crash leaves.
fn check_end(segment: &SegmentHeader, bytes: &[u8], end: u64) -> Result<(), OpenError> {
    let at = usize::try_from(end).expect("the segment is in memory");
    if frame::find(segment, bytes, at).is_some() {
        return Err(damaged(segment.number, end, "a corrupt frame precedes a valid one"));
    }
    if frame::tail(segment, bytes, at) == Tail::Damaged {
        return Err(damaged(segment.number, end, "the last frame is corrupt"));
    }
    Ok(())
}

fn read_segment(disk: &dyn Disk, number: u64) -> io::Result<Bytes> {
    let file = disk.open(&segment_path(number), false)?;
    let len = usize::try_from(file.len()?).map_err(|_| io::ErrorKind::FileTooLarge)?;
    let mut bytes = vec![0; len];
    file.read_at(0, &mut bytes)?;
    Ok(bytes.into())
}

fn damaged(segment: u64, offset: u64, what: &str) -> OpenError {
    OpenError::Damaged(format!("wal corrupt at {} offset {offset}: {what}", segment_path(segment)))
}
