//! One slot's part of a chunk, as it is sent and stored. Each chunk is one stripe of a Reed-Solomon code.
//!
//! A data piece is a run of the chunk's bytes, padded with zeros. Its header has 64 bytes, with little-endian numbers:
//!
//! | bytes | what |
//! |---|---|
//! | 32 | the chunk's hash, as in the object's hash tree |
//! | 8 | the chunk's index |
//! | 4 | the chunk's length |
//! | 4 | the numbers of data and parity shards, the slot, and 0 |
//! | 16 | XXH3-128 of the piece, seeded with the low half of the XXH3-128 of the 48 bytes above |

use bytes::{Bytes, BytesMut};
use holdfast_core::coding::{Code, Position, Slot};
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::upload::{Chunk, OBJECT_BYTES_MAX};
use reed_solomon_simd::{ReedSolomonDecoder, ReedSolomonEncoder};
use twox_hash::XxHash3_128;

pub(super) const HEADER_BYTES: usize = 64;
const FIELDS_BYTES: usize = 48;
const SUPPORTED: &str = "the library supports every code, and all pieces of a chunk have one even length";

/// A piece whose checksum is right. Only the decoded chunk can be compared with its hash.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Piece {
    /// Its code and slot.
    pub position: Position,
    /// The index of its chunk.
    pub index: u64,
    /// The hash and length of that chunk.
    pub chunk: Chunk,
    bytes: Bytes,
    checksum: u128,
}

impl Piece {
    /// All pieces of a chunk, in the order of their slots. The chunk must not be empty.
    pub fn encode_all(code: Code, index: u64, hash: Hash, chunk: &Bytes) -> Vec<Self> {
        let mut pieces = data_pieces(code, chunk);
        pieces.extend(parity_pieces(code, &pieces));
        let chunk = Chunk { hash, len: chunk.len() as u64 };
        let piece = |(slot, bytes)| Self::new(Position { code, slot: Slot(slot) }, index, chunk, bytes);
        (0..).zip(pieces).map(piece).collect()
    }

    /// One piece of a chunk, which must not be empty.
    pub fn encode(position: Position, index: u64, hash: Hash, chunk: &Bytes) -> Self {
        let slot = usize::from(position.slot.0);
        let mut pieces = data_pieces(position.code, chunk);
        if slot >= pieces.len() {
            pieces.extend(parity_pieces(position.code, &pieces));
        }
        Self::new(position, index, Chunk { hash, len: chunk.len() as u64 }, pieces.swap_remove(slot))
    }

    /// Rebuilds a chunk. `None`: these are too few, have a slot twice, or are not of one stripe.
    pub fn decode(pieces: &[&Self]) -> Option<Bytes> {
        let first = pieces.first()?;
        let code = first.position.code;
        if !pieces.iter().all(|piece| piece.is_of_stripe(first)) {
            return None;
        }
        let stored = |slot: usize| pieces.iter().find(|piece| usize::from(piece.position.slot.0) == slot);
        let data = 0..code.data_shards();
        let mut chunk = BytesMut::with_capacity(code.data_shards() * first.bytes.len());
        if data.clone().all(|slot| stored(slot).is_some()) {
            data.filter_map(stored).for_each(|piece| chunk.extend_from_slice(&piece.bytes));
        } else {
            let mut decoder =
                ReedSolomonDecoder::new(code.data_shards(), code.parity_shards(), first.bytes.len()).ok()?;
            for piece in pieces {
                let slot = usize::from(piece.position.slot.0);
                match slot.checked_sub(code.data_shards()) {
                    None => decoder.add_original_shard(slot, &piece.bytes).ok()?,
                    Some(parity) => decoder.add_recovery_shard(parity, &piece.bytes).ok()?,
                }
            }
            let decoded = decoder.decode().ok()?;
            for slot in data {
                let bytes =
                    stored(slot).map(|piece| &piece.bytes[..]).or_else(|| decoded.restored_original(slot))?;
                chunk.extend_from_slice(bytes);
            }
        }
        chunk.truncate(first.chunk.len as usize);
        Some(chunk.freeze())
    }

    /// A piece from a disk or a peer. `None`: it is corrupt.
    pub fn from_parts(header: &[u8], bytes: Bytes) -> Option<Self> {
        let (position, index, chunk) = parse_header(header)?;
        if bytes.len() as u64 != position.code.piece_bytes(chunk.len) {
            return None;
        }
        Some(Self::new(position, index, chunk, bytes)).filter(|piece| piece.header()[..] == *header)
    }

    /// Its header.
    pub fn header(&self) -> [u8; HEADER_BYTES] {
        let mut header = [0; HEADER_BYTES];
        header[..FIELDS_BYTES].copy_from_slice(&fields(self.position, self.index, self.chunk));
        header[FIELDS_BYTES..].copy_from_slice(&self.checksum.to_le_bytes());
        header
    }

    /// Its bytes, without the header.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The same piece in another body, where its chunk has this index and hash.
    pub(super) fn moved_to(self, index: u64, hash: Hash) -> Self {
        let chunk = Chunk { hash, len: self.chunk.len };
        Self::new(self.position, index, chunk, self.bytes)
    }

    /// Whether both are of one chunk and one code.
    pub fn is_of_stripe(&self, other: &Self) -> bool {
        self.position.code == other.position.code && self.index == other.index && self.chunk == other.chunk
    }

    fn new(position: Position, index: u64, chunk: Chunk, bytes: Bytes) -> Self {
        let seed = XxHash3_128::oneshot(&fields(position, index, chunk)) as u64;
        Self { position, index, chunk, checksum: XxHash3_128::oneshot_with_seed(seed, &bytes), bytes }
    }
}

/// The unverified position, index and chunk of a header. `None`: no piece has these.
pub(super) fn parse_header(header: &[u8]) -> Option<(Position, u64, Chunk)> {
    let (hash, rest) = header.split_first_chunk()?;
    let (index, rest) = rest.split_first_chunk()?;
    let (len, rest) = rest.split_first_chunk()?;
    let position = parse_position(*rest.first_chunk()?)?;
    let index = u64::from_le_bytes(*index);
    let len = u64::from(u32::from_le_bytes(*len));
    let is_possible = (1..=CHUNK_BYTES).contains(&len) && index < OBJECT_BYTES_MAX / CHUNK_BYTES;
    is_possible.then_some((position, index, Chunk { hash: *hash, len }))
}

pub(super) fn parse_position([data, parity, slot]: [u8; 3]) -> Option<Position> {
    let code = Code::new(data, parity).filter(|code| usize::from(slot) < code.shards())?;
    Some(Position { code, slot: Slot(slot) })
}

pub(super) fn position_bytes(Position { code, slot }: Position) -> [u8; 3] {
    [code.data_shards() as u8, code.parity_shards() as u8, slot.0]
}

fn fields(position: Position, index: u64, chunk: Chunk) -> [u8; FIELDS_BYTES] {
    let mut fields = [0; FIELDS_BYTES];
    fields[..32].copy_from_slice(&chunk.hash);
    fields[32..40].copy_from_slice(&index.to_le_bytes());
    fields[40..44].copy_from_slice(&(chunk.len as u32).to_le_bytes());
    fields[44..47].copy_from_slice(&position_bytes(position));
    fields
}

fn data_pieces(code: Code, chunk: &Bytes) -> Vec<Bytes> {
    let piece_bytes = code.piece_bytes(chunk.len() as u64) as usize;
    let piece = |slot: usize| {
        let run =
            chunk.slice((slot * piece_bytes).min(chunk.len())..((slot + 1) * piece_bytes).min(chunk.len()));
        if run.len() == piece_bytes {
            return run;
        }
        let mut padded = vec![0; piece_bytes];
        padded[..run.len()].copy_from_slice(&run);
        padded.into()
    };
    (0..code.data_shards()).map(piece).collect()
}

fn parity_pieces(code: Code, data: &[Bytes]) -> Vec<Bytes> {
    let mut encoder =
        ReedSolomonEncoder::new(code.data_shards(), code.parity_shards(), data[0].len()).expect(SUPPORTED);
    for piece in data {
        encoder.add_original_shard(piece).expect(SUPPORTED);
    }
    encoder.encode().expect(SUPPORTED).recovery_iter().map(Bytes::copy_from_slice).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(len: usize) -> Bytes {
        let mut bytes = vec![0; len];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        bytes.into()
    }

    #[test]
    fn exactly_the_sets_with_enough_pieces_rebuild_a_chunk() {
        for code in Code::ALL {
            for len in [1, 64, 129, 70_001, CHUNK_BYTES as usize] {
                let chunk = chunk(len);
                let all = Piece::encode_all(code, 3, [7; 32], &chunk);
                for set in 0u32..1 << code.shards() {
                    let some =
                        Vec::from_iter(all.iter().filter(|piece| set >> piece.position.slot.0 & 1 == 1));
                    let expected = (some.len() >= code.data_shards()).then_some(&chunk);
                    assert!(Piece::decode(&some).as_ref() == expected, "{code}, {len} bytes, {set:b}");
                }
                assert!(all.iter().all(|piece| *piece == Piece::encode(piece.position, 3, [7; 32], &chunk)));
            }
        }
    }

    #[test]
    fn pieces_of_different_chunks_rebuild_nothing() {
        let code = "2+1".parse().unwrap();
        let one = Piece::encode_all(code, 0, [1; 32], &chunk(200));
        let other = Piece::encode_all(code, 0, [2; 32], &chunk(200));
        assert_eq!(Piece::decode(&[&one[0], &other[1]]), None);
        assert_eq!(Piece::decode(&[&one[2], &one[2]]), None);
    }

    #[test]
    fn every_flipped_bit_is_noticed() {
        let piece = Piece::encode_all("4+2".parse().unwrap(), 5, [7; 32], &chunk(200)).remove(4);
        let mut stored = [&piece.header()[..], piece.bytes()].concat();
        let parse = |stored: &[u8]| {
            Piece::from_parts(&stored[..HEADER_BYTES], stored[HEADER_BYTES..].to_vec().into())
        };
        assert_eq!(parse(&stored), Some(piece));
        for bit in 0..8 * stored.len() {
            stored[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(parse(&stored), None, "bit {bit}");
            stored[bit / 8] ^= 1 << (bit % 8);
        }
    }

    /// Stored parity must stay decodable by every later version of the library.
    #[test]
    fn the_stored_form_stays() {
        let digest = |code| {
            let mut hasher = blake3::Hasher::new();
            for piece in Piece::encode_all(code, 3, [7; 32], &chunk(70_001)) {
                hasher.update(&piece.header()).update(piece.bytes());
            }
            hasher.finalize().to_hex()[..16].to_owned()
        };
        assert_eq!(Code::ALL.map(digest), ["14673c8fc009fb31", "2fb6fe2f61d54c5f", "1fa1faba225982b3"]);
    }
}
