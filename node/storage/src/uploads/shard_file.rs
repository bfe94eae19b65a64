//! The file of one shard. All of it blocks.
//!
//! Each chunk has a *frame*: its [piece](super::piece) with the header, padded with zeros to a multiple of 4,096 bytes. The object's whole
//! hash tree and the [footers](super::footer) follow the last frame.

use std::io;

use holdfast_core::coding::{Code, Position};
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash, HashTree};
use holdfast_core::upload::Chunk;
use node_env::DiskFile;

use super::footer::END_BYTES_MAX;
use super::piece::{HEADER_BYTES, Piece, parse_header};
use super::{LargeBody, UploadError, unread};

const FRAME_ALIGNMENT: u64 = 4096;

/// A piece of a sealed shard, with the proof of its chunk's hash.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProvedPiece {
    /// The piece.
    pub piece: Piece,
    /// As in [`super::Proved`]. Empty also while the shard is not sealed.
    pub proof: Vec<Hash>,
}

/// The offset of a chunk's frame.
pub(super) fn frame_at(code: Code, index: u64) -> u64 {
    index * frame_bytes(code, CHUNK_BYTES)
}

/// The offset of the hash tree of an object of `size` bytes.
pub(super) fn tree_at(code: Code, size: u64) -> u64 {
    let last = HashTree::new(size).chunks() - 1;
    frame_at(code, last) + frame_bytes(code, size - last * CHUNK_BYTES)
}

/// At most the length of a shard's file, for an object of `size` bytes.
pub fn shard_file_bytes(code: Code, size: u64) -> u64 {
    tree_at(code, size) + 32 * HashTree::new(size).hashes() + END_BYTES_MAX as u64
}

/// Returns how many bytes it has written.
pub(super) fn write_frame(file: &dyn DiskFile, piece: &Piece) -> io::Result<u64> {
    let frame = frame_of(piece);
    file.write_at(frame_at(piece.position.code, piece.index), &frame).map(|()| frame.len() as u64)
}

pub(super) fn frame_of(piece: &Piece) -> Vec<u8> {
    let bytes = frame_bytes(piece.position.code, piece.chunk.len) as usize;
    let mut frame = Vec::with_capacity(bytes);
    frame.extend_from_slice(&piece.header());
    frame.extend_from_slice(piece.bytes());
    frame.resize(bytes, 0);
    frame
}

/// The piece of a chunk of this length, if its checksum is right.
pub(super) fn read_frame(
    file: &dyn DiskFile,
    position: Position,
    index: u64,
    chunk_bytes: u64,
) -> Result<Piece, UploadError> {
    let bytes = HEADER_BYTES + position.code.piece_bytes(chunk_bytes) as usize;
    let frame = file.read(frame_at(position.code, index), bytes).map_err(|error| unread(index, &error))?;
    let mut header = bytes::Bytes::from(frame);
    let body = header.split_off(HEADER_BYTES);
    let piece = Piece::from_parts(&header, body);
    let is_asked =
        |piece: &Piece| piece.position == position && piece.index == index && piece.chunk.len == chunk_bytes;
    piece.filter(is_asked).ok_or(UploadError::Damaged(index))
}

/// A piece of a sealed shard, if its chunk's hash is the object's.
pub(super) fn read_proved(
    file: &dyn DiskFile,
    position: Position,
    body: &LargeBody,
    index: u64,
) -> Result<ProvedPiece, UploadError> {
    let shape = body.shape();
    if index >= shape.chunks() {
        return Err(UploadError::Beyond(index));
    }
    let chunk = shape.bytes_of(index);
    let piece = read_frame(file, position, index, chunk.end - chunk.start)?;
    let tree_at = tree_at(position.code, body.size);
    let stored = |at: u64| {
        let mut hash = [0; 32];
        file.read_at(tree_at + 32 * at, &mut hash).map(|()| hash).map_err(|error| unread(index, &error))
    };
    let proof = shape.proof_of(index).map(stored).collect::<Result<Vec<Hash>, _>>()?;
    if shape.prove(index, piece.chunk.hash, &proof) != Some(body.hash) {
        return Err(UploadError::Damaged(index));
    }
    Ok(ProvedPiece { piece, proof })
}

/// As [`read_proved`], from the device and not from the page cache.
pub(super) fn check(
    file: &dyn DiskFile,
    position: Position,
    body: &LargeBody,
    index: u64,
) -> Result<(), UploadError> {
    let let_go = || file.let_go(frame_at(position.code, index), frame_bytes(position.code, CHUNK_BYTES));
    if index == 0 {
        // Also the hash tree and what follows it.
        file.let_go(0, 0);
    }
    let_go();
    let read = read_proved(file, position, body, index);
    let_go();
    read.map(drop)
}

/// The chunk whose frame is at this index, if that is intact. The file's position is known once any frame has been found.
pub(super) fn find_frame(
    file: &dyn DiskFile,
    known: Option<Position>,
    index: u64,
) -> Option<(Position, Chunk)> {
    let in_code = |code: Code| {
        let (position, _, chunk) = parse_header(&file.read(frame_at(code, index), HEADER_BYTES).ok()?)?;
        let is_expected = position.code == code && known.is_none_or(|known| known == position);
        (is_expected && read_frame(file, position, index, chunk.len).is_ok()).then_some((position, chunk))
    };
    Code::ALL.into_iter().filter(|code| known.is_none_or(|known| known.code == *code)).find_map(in_code)
}

fn frame_bytes(code: Code, chunk_bytes: u64) -> u64 {
    (HEADER_BYTES as u64 + code.piece_bytes(chunk_bytes)).next_multiple_of(FRAME_ALIGNMENT)
}
