//! What an upload's file holds: its chunks read back, and hashed. All of it blocks.

use std::ops::Range;

use bytes::Bytes;
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::ids::UploadId;
use node_env::DiskFile;

use super::{Checksums, Footer, LargeBody, Proved, UploadError, unread};

/// A chunk of a sealed upload, if it is the object's. Without `checksums` nothing is taken from memory: neither the bytes
/// nor their hash.
pub(super) fn read_proved(
    file: &dyn DiskFile,
    body: &LargeBody,
    index: u64,
    checksums: Option<&Checksums>,
) -> Result<Proved, UploadError> {
    let shape = body.shape();
    if index >= shape.chunks() {
        return Err(UploadError::Beyond(index));
    }
    let place = shape.bytes_of(index);
    let let_go = || file.let_go(place.start, place.end - place.start);
    if checksums.is_none() && index == 0 {
        // Also the hash tree and what follows it, and the page that they share with the last chunk.
        file.let_go(0, 0);
    }
    checksums.is_none().then(let_go);
    let bytes = read_range(file, place.clone())?;
    checksums.is_none().then(let_go);
    let stored = |at: u64| {
        let mut hash = [0; 32];
        file.read_at(body.size + 32 * at, &mut hash).map(|()| hash).map_err(|error| unread(index, &error))
    };
    let proof = shape.proof_of(index).map(stored).collect::<Result<Vec<Hash>, _>>()?;
    let is_only = shape.chunks() == 1;
    let hash = match checksums {
        // The stored hash only says where to look: the proof decides.
        Some(checksums) => match stored(index) {
            Ok(hash) if checksums.know(index, &bytes, hash) => hash,
            _ => checksums.hash(index, &bytes, is_only),
        },
        None => ChunkHasher::new(index).update(&bytes).finish(is_only),
    };
    match shape.prove(index, hash, &proof) == Some(body.hash) {
        true => Ok(Proved { bytes, proof }),
        false => Err(UploadError::Damaged(index)),
    }
}

/// The hash tree above these chunks of a file.
pub(super) fn tree_of(file: &dyn DiskFile, size: u64, chunks: Vec<Hash>) -> Result<Vec<Hash>, UploadError> {
    let mut tree = chunks;
    if let [only] = &mut tree[..] {
        // Its hash among others is not its hash alone.
        *only = hash_of(file, 0, size, true)?;
    }
    HashTree::new(size).grow(&mut tree);
    Ok(tree)
}

/// What a file with a footer is, if its bytes are those that were sealed.
pub(super) fn whole_body(
    file: &dyn DiskFile,
    upload: UploadId,
    footer: Footer,
    chunks: Vec<Hash>,
) -> Result<Option<LargeBody>, UploadError> {
    let Footer { owner: name, size } = footer;
    let tree = tree_of(file, size, chunks)?;
    let Some((root, below)) = tree.split_last() else { return Ok(None) };
    let mut hash = [0; 32];
    file.read_at(size + 32 * below.len() as u64, &mut hash).map_err(|error| unread(0, &error))?;
    Ok((*root == hash).then_some(LargeBody { name, upload, size, hash }))
}

fn hash_of(file: &dyn DiskFile, index: u64, len: u64, is_only: bool) -> Result<Hash, UploadError> {
    let start = index * CHUNK_BYTES;
    Ok(ChunkHasher::new(index).update(&read_range(file, start..start + len)?).finish(is_only))
}

/// Bytes of one chunk.
pub(super) fn read_range(file: &dyn DiskFile, place: Range<u64>) -> Result<Bytes, UploadError> {
    let bytes = usize::try_from(place.end - place.start).expect("a chunk is short");
    let bytes = file.read(place.start, bytes).map_err(|error| unread(place.start / CHUNK_BYTES, &error))?;
    Ok(bytes.into())
}
