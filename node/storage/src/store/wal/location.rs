//! Where a body lies in the log, and how the index stores that in front of a head.
//!
//! Stored form: the byte 2, then segment, frame, start and length as protobuf varints. A head begins with the byte 1.
//! Other first bytes are free, for example for a record with several bodies.

use std::borrow::Cow;

use prost::encoding::{decode_varint, encode_varint};

const LOCATED: u8 = 2;

/// Local to one node. No two log entries ever have the same location.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) struct Location {
    pub(in crate::store) frame: FramePosition,
    /// The body's offset in the frame.
    pub(in crate::store) start: u32,
    pub(in crate::store) bytes: u32,
}

/// Where a frame begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) struct FramePosition {
    pub(in crate::store) segment: u64,
    pub(in crate::store) offset: u64,
}

impl Location {
    /// `body` is a slice of `frame_bytes`, which were written at `frame`.
    pub(in crate::store) fn of(body: &[u8], frame_bytes: &[u8], frame: FramePosition) -> Self {
        let narrow = |bytes: usize| u32::try_from(bytes).expect("a frame is bounded far below 4 GiB");
        Self {
            frame,
            start: narrow(body.as_ptr().addr() - frame_bytes.as_ptr().addr()),
            bytes: narrow(body.len()),
        }
    }

    pub(in crate::store) fn segment(self) -> u64 {
        self.frame.segment
    }

    /// The body's offset in the segment.
    pub(in crate::store) fn offset(self) -> u64 {
        self.frame.offset.saturating_add(self.start.into())
    }
}

/// The index's value for a head.
pub(in crate::store) fn join(location: Option<Location>, head: &[u8]) -> Cow<'_, [u8]> {
    let Some(Location { frame, start, bytes }) = location else { return head.into() };
    let mut value = Vec::with_capacity(size_of::<Location>() + head.len());
    value.push(LOCATED);
    for number in [frame.segment, frame.offset, start.into(), bytes.into()] {
        encode_varint(number, &mut value);
    }
    value.extend_from_slice(head);
    value.into()
}

/// Undoes [`join`]. A malformed location stays in the head, which then fails its check.
pub(in crate::store) fn split(value: &[u8]) -> (Option<Location>, &[u8]) {
    let located = || {
        let mut rest = value.strip_prefix(&[LOCATED])?;
        let mut next = || decode_varint(&mut rest).ok();
        let frame = FramePosition { segment: next()?, offset: next()? };
        let (start, bytes) = (next()?.try_into().ok()?, next()?.try_into().ok()?);
        Some((Some(Location { frame, start, bytes }), rest))
    };
    located().unwrap_or((None, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_golden_bytes_are_read_and_written() {
        const GOLDEN: &[u8] = b"\x02\x07\x40\xac\x02\x80\x80\x40\x01head";
        let location =
            Location { frame: FramePosition { segment: 7, offset: 64 }, start: 300, bytes: 1 << 20 };
        assert_eq!(join(Some(location), b"\x01head"), GOLDEN);
        assert_eq!(split(GOLDEN), (Some(location), &b"\x01head"[..]));
        for plain in (0..8).map(|cut| &GOLDEN[..cut]).chain([&GOLDEN[8..]]) {
            assert_eq!(split(plain), (None, plain));
        }
    }
}
