//! Writes, seals and reads the shard of an upload. An upload can have a shard and a full copy at the same time.

use std::sync::{Arc, OnceLock};

use holdfast_core::coding::{Code, Position};
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::ids::UploadId;
use holdfast_core::upload::{Chunk, ChunkRule, OBJECT_BYTES_MAX};
use node_env::{DiskFile, tasks};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::files;
use super::forms::{Kind, OpenShard, sealed_shard};
use super::shard_file::{self, ProvedPiece};
use super::{Contents, LargeBody, Piece, Syncs, Upload, UploadError, Uploads};

/// Frames that one turn at the disk looks for after a start.
const FRAMES_AT_ONCE: u64 = 16;

impl Uploads {
    /// Whether this folder may have shards. No other looks for them.
    pub fn has_shards(&self) -> bool {
        self.places.has_shards()
    }

    /// Makes it look for shards from now on.
    pub fn expect_shards(&self) {
        self.places.expect_shards();
    }

    /// Takes in a piece. Returns `false`, and writes nothing, if the upload's shard here has another position.
    pub async fn write_piece(&self, id: UploadId, piece: Piece) -> Result<bool, UploadError> {
        let upload = self.coming_as(id, Kind::Shard, true).await?;
        if *upload.position.get_or_init(|| piece.position) != piece.position {
            return Ok(false);
        }
        let grown = upload.clone();
        let write = move || {
            let index = piece.index;
            match upload.contents.lock().on_chunk(index, piece.chunk) {
                ChunkRule::Write => {}
                ChunkRule::Held => return Ok(0),
                ChunkRule::Other => return Err(UploadError::Other(index)),
                ChunkRule::Beyond => return Err(UploadError::Beyond(index)),
            }
            let written = shard_file::write_frame(&*upload.file, &piece);
            upload.contents.lock().on_written(index, written.is_ok());
            let bytes = written?;
            upload.file.let_go(shard_file::frame_at(piece.position.code, index), bytes);
            Ok(bytes)
        };
        let bytes = self.perform(write).await?;
        self.sync_early(grown, bytes);
        Ok(true)
    }

    /// As [`Self::seal`], for the shard. One with another position is of no use, and is removed.
    pub async fn seal_shard(&self, body: &LargeBody, position: Position) -> Result<(), UploadError> {
        self.check_other_file(body, Kind::Shard).await?;
        let upload = self.coming_as(body.upload, Kind::Shard, false).await?;
        if let Some(sealed) = upload.sealed.get().or(upload.found.as_ref()) {
            super::seal::check_same(sealed, body)?;
        }
        if upload.position.get() != Some(&position) {
            drop(upload);
            // A corrupt frame must not let another object take its place.
            if self.footer(body.upload).await?.is_some_and(|footer| footer.owner != body.name) {
                return Err(UploadError::Taken);
            }
            self.remove_file(body.upload, Kind::Shard).await?;
            return Err(UploadError::Absent);
        }
        let work = async || self.write_shard_end(&upload, body).await.map(|()| body.clone());
        super::seal::check_same(upload.sealed.get_or_try_init(work).await?, body)
    }

    /// Reads a piece of a sealed shard. Errors with [`UploadError::Absent`] also for an unsealed one.
    pub async fn read_piece(&self, body: &LargeBody, index: u64) -> Result<ProvedPiece, UploadError> {
        let places = self.places.clone();
        let body = body.clone();
        self.perform(move || {
            let OpenShard { file, position, .. } =
                sealed_shard(&places, &body)?.ok_or(UploadError::Absent)?;
            shard_file::read_proved(&*file, position, &body, index)
        })
        .await
    }

    /// As [`Self::read_piece`] where the shard is the upload's only file, in one turn at the disk. `None` in every other case.
    pub async fn read_sole_piece(&self, body: &LargeBody, index: u64) -> Option<ProvedPiece> {
        let places = self.places.clone();
        let body = body.clone();
        let read = move || {
            let Err(UploadError::Absent) = files::open(&places, body.upload) else { return Ok(None) };
            let Some(OpenShard { file, position, .. }) = sealed_shard(&places, &body)? else {
                return Ok(None);
            };
            shard_file::read_proved(&*file, position, &body, index).map(Some)
        };
        self.perform(read).await.ok().flatten()
    }

    /// Errors unless every piece of the sealed shard is intact on the device.
    pub async fn verify_shard(&self, body: &LargeBody) -> Result<(), UploadError> {
        let places = self.places.clone();
        let named = body.clone();
        let OpenShard { file, position, .. } =
            self.perform(move || sealed_shard(&places, &named)?.ok_or(UploadError::Absent)).await?;
        let file: Arc<dyn DiskFile> = file.into();
        for index in 0..body.shape().chunks() {
            let file = file.clone();
            let body = body.clone();
            self.perform(move || shard_file::check(&*file, position, &body, index)).await?;
        }
        Ok(())
    }

    /// Reads a piece of a shard that comes in.
    pub async fn read_coming_piece(&self, id: UploadId, index: u64) -> Result<ProvedPiece, UploadError> {
        let upload = self.coming_as(id, Kind::Shard, false).await?;
        self.perform(move || {
            let arrived = upload.contents.lock().chunk(index).ok_or(UploadError::Absent)?;
            let position = *upload.position.get().ok_or(UploadError::Absent)?;
            let piece = shard_file::read_frame(&*upload.file, position, index, arrived.len)?;
            Ok(ProvedPiece { piece, proof: Vec::new() })
        })
        .await
    }

    /// Errors if an open file of the upload has another chunk at this index. A client's chunk may go into either file.
    pub fn check_chunk_fits(&self, id: UploadId, index: u64, hash: &Hash) -> Result<(), UploadError> {
        let open = Kind::ALL.into_iter().filter_map(|kind| self.opened_as(id, kind));
        let mut contradictions = open.filter(|upload| upload.contents.lock().contradicts(index, hash));
        contradictions.next().map_or(Ok(()), |_| Err(UploadError::Other(index)))
    }

    /// Opens a shard. After a start it finds the intact frames, so a torn one is just missing.
    pub(super) async fn find_shard(&self, id: UploadId, create: bool) -> Result<Arc<Upload>, UploadError> {
        let places = self.places.clone();
        let open = move || {
            let located = files::locate(&places, id, Kind::Shard, create)?;
            let sealed = super::forms::read_sealed(&*located.file, id, Kind::Shard)?;
            let len = located.file.len()?;
            Ok((located, sealed, len))
        };
        let (files::Located { file, place, is_joined }, sealed, len) = self.perform(open).await?;
        let file: Arc<dyn DiskFile> = file.into();
        let number = self.folder.number(place);
        let this = self.clone();
        tasks::spawn(async move { drop(this.sync_name(number).await) });

        let mut position = sealed.as_ref().and_then(|sealed| sealed.position);
        let mut chunks = Vec::new();
        // The widest code has the shortest frames.
        let frames = len.div_ceil(shard_file::frame_at(Code::ALL[0], 1)).min(OBJECT_BYTES_MAX / CHUNK_BYTES);
        for first in (0..frames).step_by(FRAMES_AT_ONCE as usize) {
            let file = file.clone();
            let find = move || {
                let mut position = position;
                let mut found = Vec::new();
                for index in first..frames.min(first + FRAMES_AT_ONCE) {
                    if let Some((of_frame, chunk)) = shard_file::find_frame(&*file, position, index) {
                        position = Some(of_frame);
                        found.push((index, chunk));
                    }
                }
                Ok((position, found))
            };
            let (of_frames, found): (_, Vec<(u64, Chunk)>) = self.perform(find).await?;
            position = of_frames;
            chunks.extend(found);
        }
        if is_joined && position.is_none() {
            // A piece of another slot would be written into the parts' shards.
            return Err(UploadError::Damaged(0));
        }
        let found = sealed.map(|sealed| sealed.body).filter(|body| is_tree_of(body, &chunks));
        let contents = match &found {
            Some(body) => Contents::whole(body.size, chunks),
            None => Contents::found(chunks, Default::default()),
        };
        Ok(Arc::new(Upload {
            file,
            number,
            contents: Mutex::new(contents),
            position: position.map_or_else(OnceLock::new, OnceLock::from),
            found,
            // The frames of a joined one were durable before its manifest.
            found_bytes: if is_joined { 0 } else { len },
            sealed: OnceCell::new(),
            syncs: Syncs::default(),
        }))
    }

    async fn write_shard_end(&self, upload: &Arc<Upload>, body: &LargeBody) -> Result<(), UploadError> {
        let mut tree = upload.contents.lock().settle(body.size).map_err(UploadError::Incomplete)?;
        body.shape().grow(&mut tree);
        let written = if tree.last() == Some(&body.hash) {
            let footer = super::Footer { owner: body.name.clone(), size: body.size };
            self.write_trailer(upload, &footer, &tree).await
        } else {
            Err(UploadError::Mismatch)
        };
        written.inspect_err(|_| upload.contents.lock().unsettle())
    }
}

/// Whether these are all chunks of the body.
fn is_tree_of(body: &LargeBody, chunks: &[(u64, Chunk)]) -> bool {
    let shape = body.shape();
    if !chunks.iter().map(|(index, _)| *index).eq(0..shape.chunks()) {
        return false;
    }
    let mut tree = Vec::from_iter(chunks.iter().map(|(_, chunk)| chunk.hash));
    shape.grow(&mut tree);
    tree.last() == Some(&body.hash)
}
