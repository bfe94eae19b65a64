//! The hashes that a part of a multipart upload contributes to its object's [hash tree](crate::hash_tree).
//!
//! A chunk's hash depends on its offset, which a part does not have until the upload is completed. But nearly all clients cut equal
//! parts, so the offset can be guessed while the part arrives. Where the guess holds, a join need not read the part again.

use alloc::vec::Vec;
use core::ops::Range;

use blake3::Hasher;

use crate::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash};
use crate::upload::OBJECT_BYTES_MAX;

/// S3's largest part. Its hashes take 160 KiB.
const PART_BYTES_MAX: u64 = 5 << 30;

/// A part's bytes in its object, cut at the object's chunks. The part is longer than a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    offset: u64,
    size: u64,
}

/// A part that has begun to arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SeenPart {
    /// Counts from 1.
    pub number: u32,
    /// The announced length in bytes.
    pub size: u64,
}

/// What a join needs of a part at one offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartHashes {
    /// Where the part was taken to be.
    pub span: Span,
    /// The BLAKE3 of [`Span::head`], which a join must read, and can so verify alone.
    pub head: Hash,
    /// The hashes of [`Span::chunks`].
    pub chunks: Vec<Hash>,
    /// The BLAKE3 of [`Span::tail`].
    pub tail: Hash,
}

/// Computes [`PartHashes`] from pieces of any size.
pub struct PartHasher {
    span: Span,
    /// The part's bytes so far.
    taken: u64,
    head: Hasher,
    chunk: ChunkHasher,
    chunks: Vec<Hash>,
    tail: Hasher,
}

impl Span {
    /// `None`: such a part has no file, is too large, or ends beyond the largest object.
    pub fn new(offset: u64, size: u64) -> Option<Self> {
        let fits = offset.checked_add(size).is_some_and(|end| end <= OBJECT_BYTES_MAX);
        (fits && (CHUNK_BYTES + 1..=PART_BYTES_MAX).contains(&size)).then_some(Self { offset, size })
    }

    /// The likely place of `part`. Only the last part usually has another size, so `lowest`, the lowest-numbered part seen so far,
    /// has the size of those before it.
    pub fn guess(part: SeenPart, lowest: SeenPart) -> Option<Self> {
        let usual_size = if lowest.number < part.number { lowest.size } else { part.size };
        Self::new(u64::from(part.number.checked_sub(1)?).checked_mul(usual_size)?, part.size)
    }

    /// The object's chunks that lie wholly within the part.
    pub fn chunks(self) -> Range<u64> {
        self.offset.div_ceil(CHUNK_BYTES)..(self.offset + self.size) / CHUNK_BYTES
    }

    /// The part's own bytes before those chunks.
    pub fn head(self) -> Range<u64> {
        0..self.start_of(self.chunks().start)
    }

    /// The part's own bytes after those chunks.
    pub fn tail(self) -> Range<u64> {
        self.start_of(self.chunks().end)..self.size
    }

    /// The offset in the part at which one of the object's chunks begins.
    pub fn start_of(self, chunk: u64) -> u64 {
        chunk * CHUNK_BYTES - self.offset
    }
}

impl PartHashes {
    /// The offset and size as u64 LE, the hashes, and a BLAKE3 of all that and of the part's own hash. A wrong hash would make
    /// intact bytes unreadable on every replica, so the hashes are never sent or kept without this checksum.
    pub fn encode(&self, part_hash: &Hash) -> Vec<u8> {
        let mut bytes = [self.span.offset.to_le_bytes(), self.span.size.to_le_bytes()].concat();
        bytes.extend([self.head, self.tail].iter().chain(&self.chunks).flatten());
        let checksum = checksum(part_hash, &bytes);
        bytes.extend(checksum);
        bytes
    }

    /// `None`: the bytes are corrupt, or those of another part.
    pub fn decode(bytes: &[u8], part_hash: &Hash) -> Option<Self> {
        let (summed, stored) = bytes.split_last_chunk()?;
        if checksum(part_hash, summed) != *stored {
            return None;
        }
        let (offset, rest) = summed.split_first_chunk()?;
        let (size, rest) = rest.split_first_chunk()?;
        let span = Span::new(u64::from_le_bytes(*offset), u64::from_le_bytes(*size))?;
        let ([head, tail, chunks @ ..], []) = rest.as_chunks() else { return None };
        let is_complete = chunks.len() == span.chunks().count();
        is_complete.then(|| Self { span, head: *head, chunks: chunks.to_vec(), tail: *tail })
    }
}

impl PartHasher {
    /// For a part in this place.
    pub fn new(span: Span) -> Self {
        let chunk = ChunkHasher::new(span.chunks().start);
        Self { span, taken: 0, head: Hasher::new(), chunk, chunks: Vec::new(), tail: Hasher::new() }
    }

    /// Takes the part's next bytes.
    pub fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let to_boundary = CHUNK_BYTES - (self.span.offset + self.taken) % CHUNK_BYTES;
            let (now, rest) = bytes.split_at(bytes.len().min(to_boundary as usize));
            if self.taken < self.span.head().end {
                self.head.update(now);
            } else if self.taken >= self.span.tail().start {
                self.tail.update(now);
            } else {
                self.chunk.update(now);
                if now.len() as u64 == to_boundary {
                    self.chunks.push(self.chunk.finish(false));
                    self.chunk = ChunkHasher::new(self.span.chunks().start + self.chunks.len() as u64);
                }
            }
            self.taken += now.len() as u64;
            bytes = rest;
        }
    }

    /// `None`: the part has not had its announced size.
    pub fn finish(self) -> Option<PartHashes> {
        (self.taken == self.span.size).then(|| PartHashes {
            span: self.span,
            head: self.head.finalize().into(),
            chunks: self.chunks,
            tail: self.tail.finalize().into(),
        })
    }
}

fn checksum(part_hash: &Hash, bytes: &[u8]) -> Hash {
    Hasher::new().update(part_hash).update(bytes).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = CHUNK_BYTES;

    fn hashes_of(span: Span, part: &[u8], piece_bytes: usize) -> Option<PartHashes> {
        let mut hasher = PartHasher::new(span);
        part.chunks(piece_bytes).for_each(|piece| hasher.update(piece));
        hasher.finish()
    }

    #[test]
    fn a_part_has_the_hashes_of_its_object_at_any_offset() {
        let mut object = alloc::vec![0; 6 * MIB as usize];
        Hasher::new().finalize_xof().fill(&mut object);
        let bytes = |range: Range<u64>| &object[range.start as usize..range.end as usize];
        for offset in [0, 1, MIB - 1, MIB, MIB + 7] {
            for (size, piece_bytes) in [(MIB + 1, 1 << 20), (2 * MIB - 1, 4_099), (3 * MIB, 3 << 20)] {
                let span = Span::new(offset, size).unwrap();
                let hashes = hashes_of(span, bytes(offset..offset + size), piece_bytes).unwrap();
                let chunk = |index| {
                    ChunkHasher::new(index).update(bytes(index * MIB..(index + 1) * MIB)).finish(false)
                };
                assert_eq!(hashes.chunks, Vec::from_iter(span.chunks().map(chunk)));
                let edge = |edge: Range<u64>| {
                    *blake3::hash(bytes(offset + edge.start..offset + edge.end)).as_bytes()
                };
                assert_eq!([hashes.head, hashes.tail], [edge(span.head()), edge(span.tail())]);
                assert_eq!(span.tail().start - span.head().end, hashes.chunks.len() as u64 * MIB);
            }
        }
    }

    #[test]
    fn a_part_of_another_size_has_none() {
        let span = Span::new(5, 2 * MIB).unwrap();
        for size in [0, 2 * MIB - 1, 2 * MIB + 1, 4 * MIB] {
            assert_eq!(hashes_of(span, &alloc::vec![1; size as usize], 1 << 20), None);
        }
    }

    #[test]
    fn a_last_part_of_another_size_spoils_no_other_guess() {
        let part = |number, size_mib| SeenPart { number, size: size_mib * MIB };
        for last in [part(3, 2), part(3, 9)] {
            assert_eq!(Span::guess(last, part(1, 5)), Span::new(10 * MIB, last.size));
            assert_eq!(Span::guess(part(2, 5), last), Span::new(5 * MIB, 5 * MIB));
        }
    }

    #[test]
    fn no_guess_is_beyond_the_largest_object() {
        for (number, size) in [(0, 5 * MIB), (1, MIB), (10_000, 11 * MIB), (1, 6 << 30), (3, u64::MAX)] {
            let part = SeenPart { number, size };
            assert_eq!(Span::guess(part, part), None, "{part:?}");
        }
    }

    #[test]
    fn no_changed_byte_and_no_other_part_decodes() {
        let span = Span::new(5, 3 * MIB).unwrap();
        let hashes = hashes_of(span, &alloc::vec![1; 3 * MIB as usize], 1 << 20).unwrap();
        let mut bytes = hashes.encode(&[7; 32]);
        assert_eq!(PartHashes::decode(&bytes, &[7; 32]), Some(hashes));
        assert_eq!(PartHashes::decode(&bytes, &[8; 32]), None);
        for at in 0..bytes.len() {
            assert_eq!(PartHashes::decode(&bytes[..at], &[7; 32]), None);
            bytes[at] ^= 1;
            assert_eq!(PartHashes::decode(&bytes, &[7; 32]), None);
            bytes[at] ^= 1;
        }
    }
}
