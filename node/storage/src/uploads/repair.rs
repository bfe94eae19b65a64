//! Checks and repairs a sealed upload in the form that it has: the full copy, or else the shard.

use holdfast_core::coding::Position;
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher};
use node_env::DiskFile;

use super::forms::{OpenShard, sole_shard};
use super::stored::read_proved;
use super::{
    Footer, Kind, LargeBody, Piece, Proved, UploadError, Uploads, files, shard_file, unsynced, verifier,
};

impl Uploads {
    /// Reads a chunk or its piece from the device, and verifies it.
    pub async fn check(&self, body: &LargeBody, index: u64) -> Result<(), UploadError> {
        let places = self.places.clone();
        let body = body.clone();
        self.perform(move || {
            let check = || match sole_shard(&places, &body)? {
                Some(OpenShard { file, position, .. }) => shard_file::check(&*file, position, &body, index),
                None => read_proved(&*files::open(&places, body.upload)?, &body, index, None).map(drop),
            };
            // One file may have taken the other's place meanwhile.
            check().or_else(|error| if places.has_shards() { check() } else { Err(error) })
        })
        .await
    }

    /// Writes a chunk of a sealed upload over its damaged copy, with what proves it. Errors with
    /// [`UploadError::Absent`] also where the file is only a part, which nothing says whose it is: one that was being
    /// restored when the node ended.
    pub async fn mend(&self, body: &LargeBody, index: u64, good: Proved) -> Result<(), UploadError> {
        let places = self.places.clone();
        let body = body.clone();
        self.perform(move || {
            if let Some(OpenShard { file, position, .. }) = sole_shard(&places, &body)? {
                let hash = ChunkHasher::new(index).update(&good.bytes).finish(body.shape().chunks() == 1);
                shard_file::write_frame(&*file, &Piece::encode(position, index, hash, &good.bytes))?;
                return write_proof(
                    &*file,
                    shard_file::tree_at(position.code, body.size),
                    &body,
                    index,
                    &good,
                );
            }
            let file = match files::open(&places, body.upload) {
                Err(UploadError::Damaged(_)) => return Err(UploadError::Absent),
                file => file?,
            };
            if Footer::read(&*file).is_ok_and(|footer| footer.is_none()) {
                return Err(UploadError::Absent);
            }
            file.write_at(index * CHUNK_BYTES, &good.bytes)?;
            write_proof(&*file, body.size, &body, index, &good)
        })
        .await
    }

    /// Writes anew what a sealed upload's file says of its owner, where some of it is damaged. Whether it was.
    pub async fn mend_end(&self, body: &LargeBody) -> Result<bool, UploadError> {
        let places = self.places.clone();
        let body = body.clone();
        self.perform(move || {
            if let Some(OpenShard { file, position, .. }) = sole_shard(&places, &body)? {
                let was_corrupt = rewrite_end(&*file, &body, Some(position))?;
                return Ok(files::repair_extents(&places, body.upload, Kind::Shard)? || was_corrupt);
            }
            let file = match files::open(&places, body.upload) {
                // The bytes are missing too, and come first.
                Err(UploadError::Absent | UploadError::Damaged(_)) => return Ok(false),
                file => file?,
            };
            let was_corrupt = rewrite_end(&*file, &body, None)?;
            Ok(files::repair_extents(&places, body.upload, Kind::Copy)? || was_corrupt)
        })
        .await
    }
}

/// Writes the proof of a repaired chunk, and syncs both.
fn write_proof(
    file: &dyn DiskFile,
    tree_at: u64,
    body: &LargeBody,
    index: u64,
    good: &Proved,
) -> Result<(), UploadError> {
    for (at, hash) in body.shape().proof_of(index).zip(&good.proof) {
        file.write_at(tree_at + 32 * at, hash)?;
    }
    file.sync_data().map_err(|error| unsynced(&error))
}

/// Returns whether the end was corrupt.
fn rewrite_end(
    file: &dyn DiskFile,
    body: &LargeBody,
    position: Option<Position>,
) -> Result<bool, UploadError> {
    let (begin, end) = verifier::end_of(body, position);
    let mut there = vec![0; end.len()];
    let is_whole = file.read_at(begin, &mut there).is_ok() && there == end;
    if !is_whole {
        file.write_at(begin, &end)?;
        file.sync_data().map_err(|error| unsynced(&error))?;
    }
    Ok(!is_whole)
}
