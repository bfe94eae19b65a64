//! What is here of an upload that comes in, with the zeros that nobody can be sure of.
//!
//! A chunk of zeros and one that never came, or that a loss of power took, read the same after a start. So such a place
//! counts when the upload is sealed, where the object's hash tells whether it is right, and for nobody before: whoever
//! asks what is here, or for its bytes, is not told of it.

use std::collections::BTreeSet;
use std::ops::Range;

use holdfast_core::hash_tree::{Hash, HashTree};
use holdfast_core::upload::{Arrived, Chunk, ChunkRule, Incomplete, ranges};

/// The chunks of one upload.
#[derive(Default)]
pub(super) struct Contents {
    arrived: Arrived,
    /// Those that were found to be zeros after a start and have not come since. The others are surely here.
    doubtful: BTreeSet<u64>,
}

impl Contents {
    /// All of an upload that was sealed.
    pub(super) fn whole(size: u64, chunks: Vec<(u64, Chunk)>) -> Self {
        Self { arrived: Arrived::whole(size, chunks), doubtful: BTreeSet::new() }
    }

    /// What a start has found of one that was not. `zeros`: which of the chunks are nothing else.
    pub(super) fn found(chunks: Vec<(u64, Chunk)>, zeros: BTreeSet<u64>) -> Self {
        let mut arrived = Arrived::default();
        chunks.into_iter().for_each(|(index, chunk)| arrived.on_found(index, chunk));
        Self { arrived, doubtful: zeros }
    }

    /// See [`Arrived::on_chunk`].
    pub(super) fn on_chunk(&mut self, index: u64, chunk: Chunk) -> ChunkRule {
        let rule = self.arrived.on_chunk(index, chunk);
        if matches!(rule, ChunkRule::Write | ChunkRule::Held) {
            self.doubtful.remove(&index);
        }
        rule
    }

    /// See [`Arrived::on_written`].
    pub(super) fn on_written(&mut self, index: u64, is_written: bool) {
        self.arrived.on_written(index, is_written);
    }

    /// One of the chunks that are surely here.
    pub(super) fn chunk(&self, index: u64) -> Option<Chunk> {
        self.arrived.chunk(index).filter(|_| !self.doubtful.contains(&index))
    }

    /// Those that are surely here, in order.
    pub(super) fn chunks(&self) -> impl Iterator<Item = (u64, Chunk)> {
        self.arrived.chunks().filter(|(index, _)| !self.doubtful.contains(index))
    }

    /// See [`Arrived::contradicts`].
    pub(super) fn contradicts(&self, index: u64, hash: &Hash) -> bool {
        self.arrived.contradicts(index, hash)
    }

    /// How many are here, zeros too.
    pub(super) fn len(&self) -> usize {
        self.arrived.chunks().count()
    }

    /// See [`Arrived::bytes`].
    pub(super) fn bytes(&self) -> u64 {
        self.arrived.bytes()
    }

    /// See [`Arrived::settle`]. Zeros count: what they make together must be compared with the object's hash.
    pub(super) fn settle(&mut self, size: u64) -> Result<Vec<Hash>, Incomplete> {
        self.arrived.settle(size)
    }

    /// See [`Arrived::unsettle`].
    pub(super) fn unsettle(&mut self) {
        self.arrived.unsettle();
    }

    /// What may be missing of an object of that size whose hash is not that of what is here. Empty: nothing, the object
    /// is another one.
    pub(super) fn suspects(&self, size: u64) -> Vec<Range<u64>> {
        ranges(self.doubtful.range(..HashTree::new(size).chunks()).copied())
    }

    /// Whether zeros are at this place of which nobody here can say that they came.
    pub(super) fn is_doubtful(&self, index: u64) -> bool {
        self.doubtful.contains(&index)
    }
}
