//! Collects the pieces of one chunk until they rebuild it.

use holdfast_core::hash_tree::{ChunkHasher, Hash};
use holdfast_proto::v1;
use node_storage::uploads::{Piece, ProvedPiece};
use node_storage::{LargeBody, Proved};

use crate::fetcher::proof_from_wire;

/// The pieces that replicas have sent of one chunk. Unsealed shards may be of different bytes, and old ones of another code.
#[derive(Default)]
pub(crate) struct Stripes {
    pieces: Vec<Piece>,
    proofs: Vec<Vec<Hash>>,
}

/// A chunk that has the hash which its pieces name.
pub(crate) enum Rebuilt {
    /// It is the object's.
    Proved(Proved),
    /// No sealed shard has proved it. Its proof is empty.
    Unproved(Proved),
}

impl Stripes {
    /// How many more pieces the newest one's stripe needs. `None`: no piece has come.
    pub(crate) fn missing(&self) -> Option<usize> {
        let newest = self.pieces.last()?;
        let have = self.pieces.iter().filter(|piece| piece.is_of_stripe(newest)).count();
        Some(newest.position.code.data_shards().saturating_sub(have))
    }

    /// Adds a piece, and rebuilds the chunk if that is possible now. A piece may be wrong despite its checksum, if it was wrong when
    /// it was encoded. So every set that includes the new one is tried.
    pub(crate) fn add(
        &mut self,
        body: &LargeBody,
        ProvedPiece { piece, proof }: ProvedPiece,
    ) -> Option<Rebuilt> {
        if !self.proofs.contains(&proof) {
            self.proofs.push(proof);
        }
        self.pieces.retain(|known| *known != piece);
        self.pieces.push(piece);
        let (newest, earlier) = self.pieces.split_last()?;
        let others = Vec::from_iter(earlier.iter().filter(|piece| piece.is_of_stripe(newest)));
        let needed = newest.position.code.data_shards() - 1;
        let sets = (0u32..1 << others.len()).filter(|set| set.count_ones() as usize == needed);
        sets.into_iter().find_map(|set| {
            let chosen =
                others.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1).map(|(_, piece)| *piece);
            self.rebuild(body, &Vec::from_iter(chosen.chain([newest])))
        })
    }

    fn rebuild(&self, body: &LargeBody, pieces: &[&Piece]) -> Option<Rebuilt> {
        let bytes = Piece::decode(pieces)?;
        let Piece { index, chunk, .. } = *pieces[0];
        let shape = body.shape();
        let mut hasher = ChunkHasher::new(index);
        let hash = hasher.update(&bytes).finish(shape.chunks() == 1);
        if let Some(proof) =
            self.proofs.iter().find(|proof| shape.prove(index, hash, proof) == Some(body.hash))
        {
            return Some(Rebuilt::Proved(Proved { bytes, proof: proof.clone() }));
        }
        (hasher.finish(false) == chunk.hash).then(|| Rebuilt::Unproved(Proved { bytes, proof: Vec::new() }))
    }
}

pub(crate) fn piece_to_wire(piece: &Piece, proof: &[Hash]) -> v1::Piece {
    v1::Piece {
        header: piece.header().to_vec().into(),
        proof: proof.concat().into(),
        body: piece.bytes().clone(),
    }
}

/// `None`: it was corrupted in transit.
pub(crate) fn piece_from_wire(wire: v1::Piece) -> Option<ProvedPiece> {
    Some(ProvedPiece {
        piece: Piece::from_parts(&wire.header, wire.body)?,
        proof: proof_from_wire(&wire.proof).ok()?,
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use holdfast_core::ids::{ObjectName, UploadId};

    use super::*;

    #[test]
    fn a_wrongly_encoded_piece_is_left_out() {
        let bytes = Bytes::from(vec![7; 1_000]);
        let hash = blake3::hash(&bytes).into();
        let body =
            LargeBody { name: ObjectName::new("b", "k").unwrap(), upload: UploadId(1), size: 1_000, hash };
        let code = "4+2".parse().unwrap();
        let mut pieces = Piece::encode_all(code, 0, hash, &bytes);
        pieces[1] = Piece::encode_all(code, 0, hash, &vec![8; 1_000].into()).remove(1);
        let mut stripes = Stripes::default();
        let mut add =
            |slot: usize| stripes.add(&body, ProvedPiece { piece: pieces[slot].clone(), proof: Vec::new() });
        assert!([0, 0, 1, 2, 3].into_iter().all(|slot| add(slot).is_none()));
        assert!(matches!(add(5), Some(Rebuilt::Proved(chunk)) if chunk.bytes == bytes));
    }
}
