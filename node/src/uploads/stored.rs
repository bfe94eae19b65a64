//! What an upload's file holds: its chunks read back, and hashed. All of it blocks.

use std::ops::Range;

use bytes::Bytes;
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::ids::UploadId;

use super::{Footer, LargeBody, UploadError, unread};
use crate::env::DiskFile;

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
