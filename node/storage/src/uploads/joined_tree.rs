//! Computes the hash tree of a joined upload. Of a part that was [hashed at its true offset](holdfast_core::part_hashes), it reads
//! only the bytes that share a chunk with another part. It reads all of any other part.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::ids::UploadId;
use holdfast_core::part_hashes::{PartHashes, Span};
use holdfast_core::sometimes;
use node_env::{Disk, tasks};

use super::join::Links;
use super::stored::{read_proved, read_range};
use super::{LargeBody, Part, UploadError, Uploads};

/// Chunks of one join that are read ahead of its hash.
const READS: usize = 3;
/// Joins that read at a time. Each holds about 4 MiB.
pub(super) const JOINS_MAX: usize = 8;

/// Where the object's next bytes, or their hashes, come from.
enum Step {
    /// They are at hand.
    Known(Piece),
    /// One of a part's own chunks, verified by the part's tree.
    Chunk { part: Arc<LargeBody>, index: u64 },
    /// Some bytes of a part, which must have this BLAKE3.
    Edge { part: UploadId, bytes: Range<u64>, hash: Hash },
}

enum Piece {
    Bytes(Bytes),
    /// The hashes of whole chunks.
    Hashes(Vec<Hash>),
}

/// One chunk of the object whose hash is known.
struct Sample {
    part: UploadId,
    span: Span,
    index: u64,
    hash: Hash,
}

impl Uploads {
    /// The parts must be linked.
    pub(super) async fn joined_tree(
        &self,
        links: Links,
        parts: &[(UploadId, Part)],
    ) -> Result<Vec<Hash>, UploadError> {
        let _turn = self.joins.acquire().await;
        let mut size = 0;
        let mut known = Vec::new();
        for (_, part) in parts {
            let kept = match part {
                Part::Sealed(body) => self.part_hashes(body),
                Part::Inline(_) => None,
            };
            known.push(kept.filter(|hashes| Span::new(size, part.size()) == Some(hashes.span)));
            size += part.size();
        }
        if !self.is_sample_right(links, parts, &known).await? {
            tracing::warn!(upload = %links.id, "a part does not match the hashes from its arrival, so every part is read");
            known.fill(None);
        }
        sometimes!(known.iter().any(Option::is_some), "a join uses the hashes from a part's arrival");

        let steps =
            Vec::from_iter(parts.iter().zip(known).flat_map(|((_, part), known)| steps_of(part, known)));
        let mut pieces = stream::iter(steps).map(|step| self.take(links, step)).buffered(READS).boxed();
        let mut leaves = Box::new(Leaves::new(size));
        while let Some(piece) = pieces.try_next().await? {
            match piece {
                Piece::Hashes(hashes) => leaves.skip(&hashes),
                Piece::Bytes(bytes) => {
                    let update = move || {
                        leaves.update(&bytes);
                        Ok(leaves)
                    };
                    leaves = self.perform(update).await?;
                }
            }
        }
        assert_eq!(leaves.offset, size, "each part was verified against its size");
        leaves.shape.grow(&mut leaves.hashes);
        Ok(leaves.hashes)
    }

    /// Hashes one of the known chunks again, in case the node that sent the hashes computes wrong ones. A truncated part fails too.
    async fn is_sample_right(
        &self,
        links: Links,
        parts: &[(UploadId, Part)],
        known: &[Option<PartHashes>],
    ) -> Result<bool, UploadError> {
        // The replicas have taken different numbers of steps, and so check different chunks.
        let Some(Sample { part, span, index, hash }) = Sample::among(parts, known, self.steps()) else {
            return Ok(true);
        };
        let sizes = Vec::from_iter(parts.iter().map(|(id, part)| (*id, part.size())));
        let disk = self.places.disk.clone();
        self.perform(move || {
            for (part, size) in sizes {
                if disk.open(&links.path(part), false)?.len()? < size {
                    return Ok(false);
                }
            }
            let start = span.start_of(index);
            let bytes = links.read(&*disk, part, start..start + CHUNK_BYTES)?;
            Ok(ChunkHasher::new(index).update(&bytes).finish(false) == hash)
        })
        .await
    }

    fn take(&self, links: Links, step: Step) -> impl Future<Output = Result<Piece, UploadError>> + use<> {
        let disk = self.places.disk.clone();
        let checksums = self.checksums.clone();
        let work: Box<dyn FnOnce() -> Result<Piece, UploadError> + Send> = match step {
            Step::Known(piece) => Box::new(|| Ok(piece)),
            Step::Chunk { part, index } => Box::new(move || {
                let link = disk.open(&links.path(part.upload), false)?;
                Ok(Piece::Bytes(read_proved(&*link, &part, index, Some(&checksums))?.bytes))
            }),
            Step::Edge { part, bytes, hash } => Box::new(move || {
                let damaged = UploadError::Damaged(bytes.start / CHUNK_BYTES);
                let bytes = links.read(&*disk, part, bytes)?;
                if blake3::hash(&bytes) == hash { Ok(Piece::Bytes(bytes)) } else { Err(damaged) }
            }),
        };
        // As a task: a read that is not polled would keep the turn that the hash waits for.
        let this = self.clone();
        tasks::spawn(async move { this.perform(work).await }).unwrap_or_else(|_| Err(UploadError::Overloaded))
    }
}

impl Sample {
    fn among(parts: &[(UploadId, Part)], known: &[Option<PartHashes>], choice: u64) -> Option<Self> {
        let hashed = parts.iter().zip(known).filter_map(|((part, _), known)| Some((*part, known.as_ref()?)));
        let mut all = hashed.flat_map(|(part, known)| {
            let span = known.span;
            span.chunks().zip(&known.chunks).map(move |(index, hash)| Self { part, span, index, hash: *hash })
        });
        let at = (choice as usize).checked_rem(all.clone().count())?;
        all.nth(at)
    }
}

impl Links {
    fn read(self, disk: &dyn Disk, part: UploadId, bytes: Range<u64>) -> Result<Bytes, UploadError> {
        read_range(&*disk.open(&self.path(part), false)?, bytes)
    }
}

fn steps_of(part: &Part, known: Option<PartHashes>) -> Vec<Step> {
    match (part, known) {
        (Part::Inline(bytes), _) => vec![Step::Known(Piece::Bytes(bytes.clone()))],
        (Part::Sealed(part), None) => {
            let part = Arc::new(part.clone());
            Vec::from_iter((0..part.shape().chunks()).map(|index| Step::Chunk { part: part.clone(), index }))
        }
        (Part::Sealed(part), Some(PartHashes { span, head, chunks, tail })) => {
            let edge = |bytes: Range<u64>, hash| {
                (!bytes.is_empty()).then_some(Step::Edge { part: part.upload, bytes, hash })
            };
            let steps =
                [edge(span.head(), head), Some(Step::Known(Piece::Hashes(chunks))), edge(span.tail(), tail)];
            Vec::from_iter(steps.into_iter().flatten())
        }
    }
}

/// Hashes the chunks of an object from pieces of any size.
struct Leaves {
    shape: HashTree,
    offset: u64,
    hasher: ChunkHasher,
    hashes: Vec<Hash>,
}

impl Leaves {
    fn new(size: u64) -> Self {
        Self { shape: HashTree::new(size), offset: 0, hasher: ChunkHasher::new(0), hashes: Vec::new() }
    }

    fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let end = self.shape.bytes_of(self.hashes.len() as u64).end;
            let (now, rest) = bytes.split_at(bytes.len().min((end - self.offset) as usize));
            self.hasher.update(now);
            self.offset += now.len() as u64;
            bytes = rest;
            if self.offset == end {
                self.hashes.push(self.hasher.finish(false));
                self.hasher = ChunkHasher::new(self.hashes.len() as u64);
            }
        }
    }

    /// Takes whole chunks by their hashes.
    fn skip(&mut self, hashes: &[Hash]) {
        assert_eq!(self.offset, self.hashes.len() as u64 * CHUNK_BYTES, "a part's head ends a chunk");
        self.hashes.extend(hashes);
        self.offset += hashes.len() as u64 * CHUNK_BYTES;
        self.hasher = ChunkHasher::new(self.hashes.len() as u64);
    }
}
