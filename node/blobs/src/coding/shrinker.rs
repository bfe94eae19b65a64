//! Reduces the files of one named body to what its partition asks for. It replaces a full copy with a shard by rule 3.

use std::sync::Arc;

use holdfast_core::coding::{Position, Replica};
use holdfast_core::hash_tree::ChunkHasher;
use holdfast_core::sometimes;
use holdfast_core::upload::Incomplete;
use node_storage::LargeBody;
use node_storage::uploads::{BodyFiles, FileState, Kind, Piece, UploadError};

use super::holder::Holder;
use crate::repair::BlobRepair;

/// Works on one body, whose claim the caller holds.
pub(super) struct Shrinker<'a> {
    pub(super) holder: &'a Holder,
    pub(super) repair: &'a Arc<BlobRepair>,
    pub(super) replica: &'a Replica,
    pub(super) body: &'a LargeBody,
}

impl Shrinker<'_> {
    /// Returns whether only the wanted file is left. It removes nothing of a body that is known to be corrupt.
    pub(super) async fn run(&self) -> Result<bool, UploadError> {
        let Self { body, replica, .. } = *self;
        let blobs = &self.holder.sealer.blobs;
        if self.repair.damage.has_upload(body.upload) {
            return Ok(false);
        }
        let files = blobs.files.files_of(body).await?;
        let form = self.holder.polls.durable_form(replica, body, &files).await;
        if !replica.covers(form) {
            // A conversion or a move asks for another file than the intact one, and restores that in its own time.
            let is_due = files.position.is_none() || replica.place().must_catch_up().is_empty();
            // After an overwrite, the files of the former body no longer count as durable.
            if is_due && blobs.names(body).await {
                self.repair.on_damaged(body.clone(), 0, &UploadError::Absent);
            }
            return Ok(false);
        }
        let excess = match replica.position() {
            None if files.shard == FileState::Absent => return Ok(true),
            Some(_) if files.copy == FileState::Absent => return Ok(true),
            None if self.is_copy_intact().await? => Kind::Shard,
            // Its restoration was interrupted, or the shard has taken its place.
            Some(_) if files.copy == FileState::Unsealed => Kind::Copy,
            Some(position) if self.may_shrink(position, &files).await? => Kind::Copy,
            _ => return Ok(false),
        };
        blobs.files.remove_file(body.upload, excess).await?;
        sometimes!(excess == Kind::Shard, "a restored full copy takes the place of a shard");
        blobs.files.on_named(body.upload);
        blobs.queue_for_bins(vec![body.upload]);
        blobs.files.sync_removals(&[body.upload]).await?;
        Ok(true)
    }

    async fn may_shrink(&self, position: Position, files: &BodyFiles) -> Result<bool, UploadError> {
        let polls = &self.holder.polls;
        let space = self.holder.space.promise(position.code, self.body.size);
        if space.is_none() && files.position != Some(position) {
            // An interrupted attempt may have the space that the next one needs.
            if files.shard == FileState::Unsealed {
                self.holder.sealer.blobs.files.remove_file(self.body.upload, Kind::Shard).await?;
            }
            return Ok(false);
        }
        // In a move, the next config may give this node another slot. The first poll only spares work.
        let is_shrinkable = self.replica.place().next.is_none()
            && polls.may_rely(self.replica, self.body).await
            && self.write_shard(position).await?
            && polls.may_rely(self.replica, self.body).await;
        sometimes!(is_shrinkable, "a full copy is shrunk to a shard");
        Ok(is_shrinkable)
    }

    /// Writes the shard from the verified copy, syncs it and reads it back. Returns `false` if it has made way for an accept.
    async fn write_shard(&self, position: Position) -> Result<bool, UploadError> {
        let body = self.body;
        let sealer = &self.holder.sealer;
        let files = &sealer.blobs.files;
        let sealed = loop {
            let missing = match files.seal_shard(body, position).await {
                Err(UploadError::Absent) => std::iter::once(0..body.shape().chunks()).collect(),
                Err(UploadError::Incomplete(Incomplete::Missing(missing))) => missing,
                Ok(()) => break files.verify_shard(body).await,
                error => break error,
            };
            for index in missing.into_iter().flatten() {
                if sealer.blobs.is_awaited(body.upload) {
                    return Ok(false);
                }
                sealer.pace_copy(body, index).await;
                let chunk =
                    files.read(body, index).await.inspect_err(|error| self.on_unread(index, error))?;
                let hash = ChunkHasher::new(index).update(&chunk.bytes).finish(body.shape().chunks() == 1);
                files.write_piece(body.upload, Piece::encode(position, index, hash, &chunk.bytes)).await?;
            }
        };
        if sealed.is_err() {
            files.remove_file(body.upload, Kind::Shard).await?;
        }
        sealed.map(|()| true)
    }

    /// A copy that was salvaged has gaps, and the shard may have the last pieces of those.
    async fn is_copy_intact(&self) -> Result<bool, UploadError> {
        let blobs = &self.holder.sealer.blobs;
        for index in 0..self.body.shape().chunks() {
            if blobs.is_awaited(self.body.upload) {
                return Ok(false);
            }
            blobs
                .files
                .read_from_disk(self.body, index)
                .await
                .inspect_err(|error| self.on_unread(index, error))?;
        }
        Ok(true)
    }

    fn on_unread(&self, index: u64, error: &UploadError) {
        if matches!(error, UploadError::Absent | UploadError::Damaged(_)) {
            self.repair.on_damaged(self.body.clone(), index, error);
        }
    }
}
