//! Seals an upload: writes the hash tree and the owner after its bytes, and makes the file and its name durable.

use std::sync::Arc;

use futures_util::future::join;
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::upload::Incomplete;

use super::stored::tree_of;
use super::{Footer, Kind, LargeBody, Upload, UploadError, Uploads};
use crate::disk::write_again;

/// Bytes that are written again in one turn.
const WRITTEN_AGAIN: usize = 64 << 20;

impl Uploads {
    /// Makes an upload durable, as a large object's bytes. Again does nothing.
    pub async fn seal(&self, body: &LargeBody) -> Result<(), UploadError> {
        self.check_other_file(body, Kind::Copy).await?;
        let upload = self.coming(body.upload, false).await?;
        let check = |is: &LargeBody| check_same(is, body);
        upload.found.as_ref().map_or(Ok(()), check)?;
        let footer = Footer { owner: body.name.clone(), size: body.size };
        let work = async || self.write_end(&upload, &footer, body.hash).await.map(|()| body.clone());
        check(upload.sealed.get_or_try_init(work).await?)
    }

    /// Makes an upload durable although some of its chunks are unrecoverable. `tree` has the proofs of the other chunks. A read
    /// of a missing chunk then finds corruption, which a repair can overwrite.
    pub async fn seal_incomplete(&self, body: &LargeBody, tree: &[Hash]) -> Result<(), UploadError> {
        assert_eq!(tree.len() as u64, body.shape().hashes(), "the tree has the body's shape");
        let upload = self.coming(body.upload, true).await?;
        let footer = Footer { owner: body.name.clone(), size: body.size };
        self.write_trailer(&upload, &footer, tree).await
    }

    async fn write_end(&self, upload: &Arc<Upload>, footer: &Footer, hash: Hash) -> Result<(), UploadError> {
        let tree = upload.contents.lock().settle(footer.size).map_err(UploadError::Incomplete)?;
        let written = self.write_settled(upload, footer, hash, tree).await;
        written.map_err(|error| {
            let mut contents = upload.contents.lock();
            contents.unsettle();
            match contents.suspects(footer.size) {
                suspects if error == UploadError::Mismatch && !suspects.is_empty() => {
                    UploadError::Incomplete(Incomplete::Missing(suspects))
                }
                _ => error,
            }
        })
    }

    async fn write_settled(
        &self,
        upload: &Arc<Upload>,
        footer: &Footer,
        hash: Hash,
        chunks: Vec<Hash>,
    ) -> Result<(), UploadError> {
        let size = footer.size;
        let read = upload.clone();
        let tree = self.perform(move || tree_of(&*read.file, size, chunks)).await?;
        if tree.last() != Some(&hash) {
            return Err(UploadError::Mismatch);
        }
        self.write_trailer(upload, footer, &tree).await
    }

    pub(super) async fn write_trailer(
        &self,
        upload: &Arc<Upload>,
        footer: &Footer,
        tree: &[Hash],
    ) -> Result<(), UploadError> {
        let position = upload.position.get().copied();
        let size = footer.tree_at(position);
        // After a sync that failed the kernel takes what it read back for clean, and another sync would not write it. In
        // parts, since others wait for a turn.
        let found = upload.found_bytes.min(size);
        for at in (0..found).step_by(WRITTEN_AGAIN) {
            let upload = upload.clone();
            let end = found.min(at + WRITTEN_AGAIN as u64);
            self.perform(move || Ok(write_again(&*upload.file, at..end)?)).await?;
        }
        let end = footer.encode_as(tree, position);
        let written = upload.clone();
        self.perform(move || {
            written.file.set_len(size)?;
            Ok(written.file.write_at(size, &end)?)
        })
        .await?;
        let number = upload.number;
        let upload = upload.clone();
        let folder = self.folder.clone();
        let synced = self.perform(move || {
            let _alone = upload.syncs.alone();
            folder.check()?;
            upload.syncs.sync(&*upload.file).map_err(|error| folder.on_failed(&error))
        });
        // Both to their ends: an error of one must not hide that of the other.
        let (synced, named) = join(synced, self.sync_name(number)).await;
        synced.and(named)
    }

    /// Makes the name of an upload's file durable.
    pub(super) async fn sync_name(&self, number: u64) -> Result<(), UploadError> {
        if self.folder.is_durable(number) {
            return Ok(());
        }
        let _turn = self.folder.queue.lock().await;
        if self.folder.is_durable(number) {
            return Ok(());
        }
        let disk = self.places.disk.clone();
        let folder = self.folder.clone();
        self.perform(move || folder.sync(&*disk, number)).await
    }
}

/// Errors unless a file that `is` sealed is the one of `body`.
pub(super) fn check_same(is: &LargeBody, body: &LargeBody) -> Result<(), UploadError> {
    match is {
        is if is == body => Ok(()),
        is if is.name != body.name => Err(UploadError::Taken),
        // An unsealed replica names the same chunk. It is never `Missing` here, because no chunk can be added.
        is if is.size != body.size => {
            let first_different = is.size.min(body.size) / CHUNK_BYTES;
            Err(UploadError::Incomplete(Incomplete::Size(first_different)))
        }
        _ => Err(UploadError::Mismatch),
    }
}
