//! Copies what is left of a large body of which no replica can read some chunks. The record and the other chunks so regain their
//! redundancy, and the new replica is in the same state as the others: it has a sealed file with corrupt chunks.

use std::time::Duration;

use holdfast_core::sometimes;
use holdfast_core::upload::Incomplete;
use node_storage::LargeBody;
use node_storage::uploads::{Kind, UploadError};

use crate::fetcher::NotFetched;
use crate::sealer::Sealer;

/// Follows a copy that has failed with `error`, and returns the chunks that stay missing. Returns that error again while a
/// replica may still supply them.
pub(crate) async fn salvage(
    sealer: &Sealer,
    body: &LargeBody,
    error: UploadError,
) -> Result<Vec<u64>, UploadError> {
    let Sealer { blobs, fetcher, pacer, store, .. } = sealer;
    debug_assert!(blobs.is_claimed(body.upload), "an upload cannot change while it is salvaged");
    let UploadError::Incomplete(Incomplete::Missing(missing)) = &error else { return Err(error) };
    let Some(first) = missing.first() else { return Err(error) };
    let fetch = |index| fetcher.fetch_chunk(body, index, true, Duration::ZERO);
    if !matches!(fetch(first.start).await, Err(NotFetched::Unrecoverable(_))) {
        return Err(error);
    }

    // The chunks that are here are fetched again, because only their proofs yield the hash tree.
    let shape = body.shape();
    let mut tree = vec![[0; 32]; shape.hashes() as usize];
    *tree.last_mut().expect("a tree has a root") = body.hash;
    let mut unrecoverable = Vec::new();
    for index in 0..shape.chunks() {
        sealer.pace_copy(body, index).await;
        if !store.has_room_for_files() {
            return Err(UploadError::DiskFull);
        }
        match fetch(index).await {
            Ok(chunk) => {
                for (at, hash) in shape.proof_of(index).zip(chunk.proof) {
                    tree[at as usize] = hash;
                }
                pacer.count(chunk.bytes.len());
                let written = blobs.files.write(body.upload, index, chunk.bytes, None).await;
                if matches!(written, Err(UploadError::Other(_))) {
                    // Wrong bytes are here under this id, so the next attempt starts from nothing.
                    blobs.files.remove_file(body.upload, Kind::Copy).await?;
                }
                written?;
            }
            Err(NotFetched::Unrecoverable(_)) => unrecoverable.push(index),
            Err(NotFetched::ForNow) => return Err(error),
        }
        blobs.on_used(body.upload, Some(&body.name));
    }
    let sealed = blobs.files.seal_incomplete(body, &tree).await;
    blobs.on_used(body.upload, Some(&body.name));
    sealed?;
    sometimes!("a large body is copied without its unrecoverable chunks");
    Ok(unrecoverable)
}
