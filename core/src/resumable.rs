//! Resumable uploads, which tus serves: a file of known length that grows only at its end, one numbered part after another.
//!
//! A part is written only if it does not exist, and only by a sender who has seen the part before it. So the parts 1 to n exist
//! without a gap, an acknowledged byte never changes, and the end of part n is the upload's offset.

use crate::error::{Code, Error};
use crate::hash_tree::CHUNK_BYTES;

/// The highest part number of a multipart upload, as in S3.
pub const PARTS_MAX: u32 = 10_000;
/// The attribute of an open upload's record that holds the id of the grant through which it was created.
pub const GRANT_ATTRIBUTE: &str = "s3:grant";
/// A long request ends a part this often, which is the most that a crash makes the sender repeat.
const PART_BYTES: u64 = 8 << 20;
/// One request for a whole file takes at most this many parts, which leaves as many for interruptions.
const PARTS_OF_ONE_REQUEST_MAX: u64 = PARTS_MAX as u64 / 2;

/// How far an upload has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Progress {
    /// The file's size in bytes.
    pub length: u64,
    /// The durable bytes. `offset <= length`.
    pub offset: u64,
    /// The number of the last part. 0: there is none.
    pub parts: u32,
}

/// Finds the last part with a logarithmic number of reads, by doubling and then halving.
#[derive(Clone, Copy, Debug)]
pub struct LastPartSearch {
    /// `present < absent`. Part 0 counts as present.
    present: u32,
    absent: Option<u32>,
}

impl Progress {
    /// Whether all bytes are durable.
    pub fn is_full(self) -> bool {
        self.offset == self.length
    }

    /// The size at which a long request ends a part: a whole number of chunks.
    pub fn part_bytes(self) -> u64 {
        PART_BYTES.max(self.length.div_ceil(PARTS_OF_ONE_REQUEST_MAX).next_multiple_of(CHUNK_BYTES))
    }

    /// Errors if so many further bytes would go beyond the length.
    pub fn check_fits(self, bytes: u64) -> Result<(), Error> {
        if bytes <= self.length - self.offset {
            return Ok(());
        }
        Err(Error::new(Code::TooLarge(self.length), "the body goes beyond the upload's length"))
    }

    /// The progress once a further part of this size is durable. Errors if there can be no such part.
    pub fn after_part(self, bytes: u64) -> Result<Self, Error> {
        self.check_fits(bytes)?;
        if self.parts == PARTS_MAX {
            return Err(Error::new(
                Code::TooLarge(self.length),
                "an upload has at most 10,000 parts: start again with larger chunks",
            ));
        }
        Ok(Self { offset: self.offset + bytes, parts: self.parts + 1, ..self })
    }
}

impl LastPartSearch {
    /// A search that knows no part yet.
    pub fn begin() -> Self {
        Self { present: 0, absent: None }
    }

    /// The part to read next. `None`: the last one that was found is the last.
    pub fn next_read(self) -> Option<u32> {
        match self.absent {
            None => Some((2 * self.present).max(1)),
            Some(absent) => Some(self.present.midpoint(absent)).filter(|middle| *middle > self.present),
        }
    }

    /// The part with this number exists.
    pub fn on_present(&mut self, number: u32) {
        self.present = number;
    }

    /// The part with this number did not exist when it was read.
    pub fn on_absent(&mut self, number: u32) {
        self.absent = Some(number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::upload::OBJECT_BYTES_MAX;

    #[test]
    fn the_last_part_is_found_with_few_reads() {
        for last in 0..=PARTS_MAX {
            let mut search = LastPartSearch::begin();
            let mut reads = 0;
            while let Some(number) = search.next_read() {
                reads += 1;
                if number <= last { search.on_present(number) } else { search.on_absent(number) }
            }
            assert_eq!(search.present, last);
            assert!(reads <= 28, "{reads} reads for {last} parts");
        }
    }

    #[test]
    fn one_request_for_the_largest_object_leaves_half_the_parts() {
        let largest = Progress { length: OBJECT_BYTES_MAX, offset: 0, parts: 0 };
        assert!(OBJECT_BYTES_MAX.div_ceil(largest.part_bytes()) <= PARTS_OF_ONE_REQUEST_MAX);
        assert_eq!(Progress { length: 1 << 30, ..largest }.part_bytes(), PART_BYTES);
    }

    #[test]
    fn a_part_stays_within_the_length_and_the_count() {
        let progress = Progress { length: 10, offset: 4, parts: 1 };
        assert_eq!(progress.after_part(6), Ok(Progress { length: 10, offset: 10, parts: 2 }));
        assert!(progress.after_part(7).is_err());
        assert!(Progress { parts: PARTS_MAX - 1, ..progress }.after_part(1).is_ok());
        assert!(Progress { parts: PARTS_MAX, ..progress }.after_part(1).is_err());
    }
}
