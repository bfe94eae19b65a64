//! What one replica has of an upload: chunks in any order, each at most one way.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use crate::hash_tree::{Hash, HashTree};
use crate::ids::NodeId;
use crate::register::Quorum;

/// Largest object, in bytes: 100 GiB.
pub const OBJECT_BYTES_MAX: u64 = 100 << 30;
/// Ranges of missing chunks that an answer names at most; they are enough to go on with.
pub const MISSING_RANGES_MAX: usize = 64;

/// A chunk that came in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Chunk {
    /// Its hash among others.
    pub hash: Hash,
    /// Its bytes.
    pub len: u64,
}

/// What is to be done with a chunk that comes in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChunkRule {
    /// Write it, and say so ([`Arrived::on_written`]).
    Write,
    /// It is here.
    Held,
    /// It came before with other bytes: those stay.
    Other,
    /// The upload's size is settled, and the chunk is not within it.
    Beyond,
}

/// The chunks that are among these, as ranges: in order and apart.
pub fn ranges(chunks: impl IntoIterator<Item = u64>) -> Vec<Range<u64>> {
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for index in chunks {
        match ranges.last_mut() {
            Some(last) if last.end == index => last.end += 1,
            _ => ranges.push(index..index + 1),
        }
    }
    ranges
}

/// The chunks that a majority has. `held`: what each replica says that it has, in order and apart.
pub fn held_by_majority(quorum: &Quorum, held: &BTreeMap<NodeId, Vec<Range<u64>>>) -> Vec<Range<u64>> {
    let mut borders: Vec<u64> = held.values().flatten().flat_map(|range| [range.start, range.end]).collect();
    borders.sort_unstable();
    borders.dedup();
    let has = |node, index| {
        let ranges = held.get(&node).map_or(&[][..], Vec::as_slice);
        let before = ranges.partition_point(|range| range.end <= index);
        ranges.get(before).is_some_and(|range| range.start <= index)
    };
    let mut found: Vec<Range<u64>> = Vec::new();
    for piece in borders.windows(2).map(|border| border[0]..border[1]) {
        if !quorum.is_majority(|node| has(node, piece.start)) {
            continue;
        }
        match found.last_mut() {
            Some(last) if last.end == piece.start => last.end = piece.end,
            _ => found.push(piece),
        }
    }
    found
}

/// Why an upload cannot be completed yet, or not with this size.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Incomplete {
    /// These chunks are not here: the first [`MISSING_RANGES_MAX`] ranges.
    Missing(Vec<Range<u64>>),
    /// This chunk has other bytes than an object of that size has there, or none.
    Size(u64),
}

#[derive(Clone, Copy, Debug)]
struct Place {
    chunk: Chunk,
    /// Who write it now. More than one write the same bytes.
    writers: u32,
    is_written: bool,
    /// Found on the disk after a start: a write that a loss of power cut off looks the same, and may be written anew.
    is_found: bool,
}

/// The chunks of one upload.
#[derive(Clone, Debug, Default)]
pub struct Arrived {
    places: BTreeMap<u64, Place>,
    /// The sum of their lengths.
    bytes: u64,
    /// Once it is settled: no chunk is written any more.
    size: Option<u64>,
}

impl Arrived {
    /// All chunks of an object of that size: no others come in.
    pub fn whole(size: u64, chunks: impl IntoIterator<Item = (u64, Chunk)>) -> Self {
        let place = |chunk| Place { chunk, writers: 0, is_written: true, is_found: false };
        let places = chunks.into_iter().map(|(index, chunk)| (index, place(chunk))).collect();
        Self { bytes: sum_of(&places), places, size: Some(size) }
    }

    /// A chunk comes in. Each [`ChunkRule::Write`] is followed by one [`Self::on_written`].
    pub fn on_chunk(&mut self, index: u64, chunk: Chunk) -> ChunkRule {
        if self.size.is_some_and(|size| HashTree::new(size).chunks() <= index) {
            return ChunkRule::Beyond;
        }
        let new = Place { chunk, writers: 0, is_written: false, is_found: false };
        let place = self.places.entry(index).or_insert_with(|| {
            self.bytes += chunk.len;
            new
        });
        if place.chunk != chunk {
            if !place.is_found || self.size.is_some() {
                return ChunkRule::Other;
            }
            self.bytes = self.bytes - place.chunk.len + chunk.len;
            *place = new;
        }
        if place.is_written {
            return ChunkRule::Held;
        }
        place.writers += 1;
        ChunkRule::Write
    }

    /// A write has ended: the chunk is here, or it failed.
    pub fn on_written(&mut self, index: u64, is_written: bool) {
        let place = self.places.get_mut(&index).expect("it is kept while somebody writes it");
        place.writers -= 1;
        place.is_written |= is_written;
        if !place.is_written && place.writers == 0 {
            self.bytes -= place.chunk.len;
            self.places.remove(&index);
        }
    }

    /// A chunk was found on the disk after a start: perhaps one, perhaps what else the file's end may hold.
    pub fn on_found(&mut self, index: u64, chunk: Chunk) {
        let old = self.places.insert(index, Place { chunk, writers: 0, is_written: true, is_found: true });
        self.bytes = self.bytes - old.map_or(0, |old| old.chunk.len) + chunk.len;
    }

    /// One of the chunks that are here.
    pub fn chunk(&self, index: u64) -> Option<Chunk> {
        self.places.get(&index).filter(|place| place.is_written).map(|place| place.chunk)
    }

    /// Whether a chunk with this hash would be refused as [`ChunkRule::Other`].
    pub fn contradicts(&self, index: u64, hash: &Hash) -> bool {
        let place = self.places.get(&index);
        place.is_some_and(|place| place.chunk.hash != *hash && (!place.is_found || self.size.is_some()))
    }

    /// The chunks that are here, in order.
    pub fn chunks(&self) -> impl Iterator<Item = (u64, Chunk)> {
        self.places.iter().filter(|(_, place)| place.is_written).map(|(&index, place)| (index, place.chunk))
    }

    /// The bytes of the chunks that are here or being written.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Settles the size: from now on no other chunk comes in. The chunks' hashes, when all are here.
    pub fn settle(&mut self, size: u64) -> Result<Vec<Hash>, Incomplete> {
        let tree = HashTree::new(size);
        let fits = |index, chunk: &Chunk| {
            let bytes = tree.bytes_of(index);
            index < tree.chunks() && chunk.len == bytes.end - bytes.start
        };
        self.places.retain(|&index, place| !place.is_found || fits(index, &place.chunk));
        self.bytes = sum_of(&self.places);
        let (mut next, mut missing, mut hashes) = (0, Vec::new(), Vec::new());
        for (index, chunk) in self.chunks() {
            if !fits(index, &chunk) {
                return Err(Incomplete::Size(index));
            }
            if next < index {
                missing.push(next..index);
            }
            next = index + 1;
            hashes.push(chunk.hash);
        }
        if next < tree.chunks() {
            missing.push(next..tree.chunks());
        }
        if !missing.is_empty() {
            missing.truncate(MISSING_RANGES_MAX);
            return Err(Incomplete::Missing(missing));
        }
        self.size = Some(size);
        Ok(hashes)
    }

    /// It could not be completed after all: chunks may come in again.
    pub fn unsettle(&mut self) {
        self.size = None;
    }
}

fn sum_of(places: &BTreeMap<u64, Place>) -> u64 {
    places.values().map(|place| place.chunk.len).sum()
}
