//! Joins the shards of a multipart upload's parts. Parts of whole chunks have the object's own stripes, so their pieces are linked, and only
//! the headers are written anew.

use bytes::Bytes;
use holdfast_core::coding::Position;
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::ids::{ObjectName, UploadId};

use super::join::Links;
use super::shard_file::{frame_of, read_frame, read_proved};
use super::{LargeBody, Part, Piece, UploadError, Uploads};

/// Frames that one turn at the disk reads.
const FRAMES_AT_ONCE: usize = 8;

/// What the join of a shard needs besides the parts.
#[derive(Clone, Debug)]
pub struct ShardJoin {
    /// Each sealed part must have a durable shard there.
    pub position: Position,
    /// The hash of each of the object's chunks. A shard cannot verify them.
    pub leaves: Vec<Hash>,
}

impl ShardJoin {
    /// Whether the shards of these parts can be joined: none is empty, and all but the last consist of whole chunks.
    pub fn suits(parts: &[Part]) -> bool {
        parts.iter().all(|part| part.size() > 0)
            && parts.iter().rev().skip(1).all(|part| part.size().is_multiple_of(CHUNK_BYTES))
    }

    pub(super) fn tree(&self, size: u64) -> Vec<Hash> {
        let mut tree = self.leaves.clone();
        HashTree::new(size).grow(&mut tree);
        tree
    }
}

impl Uploads {
    /// As [`Self::join`], for the shard. It verifies every piece.
    pub async fn join_shard(
        &self,
        name: &ObjectName,
        id: UploadId,
        parts: Vec<Part>,
        shard: &ShardJoin,
    ) -> Result<LargeBody, UploadError> {
        let shape = HashTree::new(parts.iter().map(Part::size).sum());
        assert!(ShardJoin::suits(&parts), "the parts have the object's stripes");
        assert_eq!(shard.leaves.len() as u64, shape.chunks(), "each chunk has a hash");
        self.expect_shards();
        self.join_as(name, id, parts, Some(shard)).await
    }

    /// The headers of all frames. The parts must be linked.
    pub(super) async fn joined_headers(
        &self,
        links: Links,
        parts: &[(UploadId, Part)],
        shard: &ShardJoin,
    ) -> Result<Vec<u8>, UploadError> {
        let _turn = self.joins.acquire().await;
        let position = shard.position;
        let mut leaves = (0..).zip(shard.leaves.iter().copied());
        let mut headers = Vec::new();
        for (part_id, part) in parts {
            // Each chunk's index in the part, with its index and hash in the object.
            let chunks = Vec::from_iter((0..HashTree::new(part.size()).chunks()).zip(&mut leaves));
            for batch in chunks.chunks(FRAMES_AT_ONCE) {
                let disk = self.places.disk.clone();
                let path = links.path(*part_id);
                let part = part.clone();
                let batch = batch.to_vec();
                let read = move || {
                    let link = disk.open(&path, false)?;
                    let mut headers = Vec::new();
                    for (own_index, (index, hash)) in batch {
                        let piece = match &part {
                            Part::Sealed(body) => read_proved(&*link, position, body, own_index)?.piece,
                            Part::Inline(bytes) => read_frame(&*link, position, 0, bytes.len() as u64)?,
                        };
                        headers.extend(piece.moved_to(index, hash).header());
                    }
                    Ok(headers)
                };
                headers.extend(self.perform(read).await?);
            }
        }
        Ok(headers)
    }
}

/// The contents of the link for a part that has no file.
pub(super) fn inline_frame(position: Position, bytes: &Bytes) -> Vec<u8> {
    let hash = ChunkHasher::new(0).update(bytes).finish(true);
    frame_of(&Piece::encode(position, 0, hash, bytes))
}
