//! What a replica answers when it is asked about the bytes of large objects.

use std::iter;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::coding::{Position, Replica};
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::HashTree;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::sometimes;
use holdfast_core::upload::ranges;
use holdfast_proto::convert::hash_from_slice;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_env::tasks;
use node_storage::store::Store;
use node_storage::uploads::{Kind, ProvedPiece, UploadError};
use node_storage::{LargeBody, Proved};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::aborted::Aborted;
use crate::coding::holder::Holder;
use crate::coding::replica_of;
use crate::coding::stripe::{piece_from_wire, piece_to_wire};
use crate::fetcher::ChunkFetcher;
use crate::joiner::Joiner;
use crate::local::LocalBlobs;
use crate::repair::BlobRepair;
use crate::sealer::{Fetching, Sealer};
use crate::{COPY_TIMEOUT, SEALED_FOR};

/// What no record names yet its client can send again.
const UNNAMED_PATIENCE: Duration = Duration::from_millis(500);
/// Chunks that are copied at a time, each in memory.
const COPIES: usize = 8;
/// Copies that may wait: so far this replica may lag behind a majority. What it refuses, it fetches at the seal.
const COPIES_QUEUED_MAX: usize = 1024;

/// Who asks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asker {
    /// This node, for a client of its own.
    Me,
    /// The same, with a chunk whose hash it has computed itself.
    MeWithOwnHash,
    Peer,
}

/// Answers requests about the chunks on this replica.
pub(crate) struct BlobServer {
    store: Store,
    blobs: Arc<LocalBlobs>,
    sealer: Arc<Sealer>,
    holder: Arc<Holder>,
    fetcher: Arc<ChunkFetcher>,
    blob_repair: Arc<BlobRepair>,
    joiner: Arc<Joiner>,
    aborted: Aborted,
    copies: Semaphore,
    queued_copies: Semaphore,
}

impl BlobServer {
    pub(crate) fn new(
        store: Store,
        blobs: Arc<LocalBlobs>,
        holder: Arc<Holder>,
        fetcher: Arc<ChunkFetcher>,
        blob_repair: Arc<BlobRepair>,
    ) -> Self {
        let sealer = holder.sealer.clone();
        let (copies, queued_copies) = (Semaphore::new(COPIES), Semaphore::new(COPIES_QUEUED_MAX));
        Self {
            joiner: Arc::new(Joiner::new(holder.clone(), blob_repair.clone())),
            aborted: Aborted::default(),
            copies,
            queued_copies,
            store,
            blobs,
            sealer,
            holder,
            fetcher,
            blob_repair,
        }
    }

    /// Answers in a task of its own.
    pub(crate) fn on_bytes(
        self: &Arc<Self>,
        asker: Asker,
        ask: Ask,
        reply: impl FnOnce(Reply) + Send + 'static,
    ) {
        let this = self.clone();
        tasks::spawn(async move {
            let answer = match ask {
                Ask::WriteChunk(asked) => this.on_write_chunk(asker, asked).await,
                Ask::WritePiece(asked) => this.on_write_piece(asked).await,
                Ask::Holds(asked) => this.holder.polls.on_holds(asked, &this.blob_repair.damage).await,
                Ask::Names(asked) => this.holder.polls.on_names(asked).await,
                Ask::CopyChunk(asked) => this.on_copy_chunk(asker, asked).await,
                Ask::Join(asked) => this.on_join(asked).await,
                Ask::KeepPartHashes(asked) => this.on_keep_part_hashes(&asked),
                Ask::ListChunks(asked) => this.on_list_chunks(&asked).await,
                Ask::ReadChunk(asked) => this.on_read_chunk(&asked).await,
                Ask::Abort(asked) => this.on_abort(&asked).await,
                Ask::Seal(asked) => this.on_seal(&asked).await,
                _ => Err(Invalid::new("not a blob request").into()),
            };
            reply(answer.unwrap_or_else(|error| Reply::Error((&error).into())));
        });
    }

    async fn on_write_chunk(&self, asker: Asker, asked: v1::WriteChunkRequest) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let _claim = self.blobs.claim_of(id).read_owned().await;
        self.write_claimed(asker, id, asked).await
    }

    async fn on_copy_chunk(self: &Arc<Self>, asker: Asker, asked: v1::CopyChunk) -> Result<Reply, Error> {
        let (from, to) = asked.from.zip(asked.to).ok_or(Invalid::new("a copy needs both of its chunks"))?;
        let id = UploadId::from_slice(&to.upload)?;
        if !self.store.has_room_for_files() {
            return Err(UploadError::DiskFull.into());
        }
        let _queued = self.queued_copies.try_acquire().map_err(|_| UploadError::Overloaded)?;
        // Before the turn, so that a seal waits for the queued copies and does not fetch their chunks.
        let _claim = self.blobs.claim_of(id).read_owned().await;
        let read = async { (self.copies.acquire().await, self.on_read_chunk(&from).await) };
        let (_turn, read) = timeout(COPY_TIMEOUT, read).await.map_err(|_| UploadError::Overloaded)?;
        match read? {
            // One that comes with its own hash is of an unsealed upload, and not proved.
            Reply::ReadChunk(chunk) if chunk.hash.is_empty() => {
                // Renamed objects are not read again, and their pages cost the copy less than fresh ones.
                self.blobs.files.evict(UploadId::from_slice(&from.upload)?, from.index).await;
                self.write_claimed(asker, id, v1::WriteChunkRequest { body: chunk.body, ..to }).await
            }
            _ => Err(UploadError::Absent.into()),
        }
    }

    async fn on_join(&self, asked: v1::Join) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let reply = self.joiner.on_join(asked).await;
        self.hurry_if_aborted(id);
        reply.map(Reply::Join)
    }

    fn on_keep_part_hashes(&self, asked: &v1::KeepPartHashes) -> Result<Reply, Error> {
        self.blobs.files.keep_part_hashes(UploadId::from_slice(&asked.upload)?, &asked.hashes);
        Ok(Reply::Seal(v1::SealReply {}))
    }

    async fn write_claimed(
        &self,
        asker: Asker,
        id: UploadId,
        asked: v1::WriteChunkRequest,
    ) -> Result<Reply, Error> {
        let expected = (!asked.hash.is_empty()).then(|| hash_from_slice(&asked.hash)).transpose()?;
        self.admit_chunk(id).await?;
        if let Some(hash) = expected.filter(|_| self.blobs.files.has_shards()) {
            self.blobs.files.check_chunk_fits(id, asked.index, &hash)?;
        }
        // Older nodes do not say whose chunk it is.
        let name = ObjectName::new(&asked.bucket, &asked.key).ok();
        self.blobs.on_used(id, name.as_ref());
        let hash = match expected.filter(|_| asker == Asker::MeWithOwnHash) {
            Some(hash) => self.blobs.files.write_hashed(id, asked.index, asked.body, hash).await,
            None => self.blobs.files.write(id, asked.index, asked.body, expected).await,
        };
        self.blobs.on_used(id, name.as_ref());
        self.hurry_if_aborted(id);
        if matches!(hash, Err(UploadError::Corrupt(_))) {
            self.fetcher.wrong_chunks.inc();
        }
        let hash = hash.map_err(|error| self.blobs.judged(error))?;
        if let Some(name) = name {
            self.sealer.uncache_unless_home(&name, id, asked.index);
        }
        Ok(Reply::WriteChunk(v1::WriteChunkResponse { hash: hash.to_vec().into() }))
    }

    async fn on_write_piece(&self, asked: v1::WritePiece) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let name = ObjectName::new(&asked.bucket, &asked.key)?;
        let Some(ProvedPiece { piece, .. }) = asked.piece.and_then(piece_from_wire) else {
            self.fetcher.wrong_chunks.inc();
            return Err(Error::new(
                Code::ChecksumMismatch,
                "a piece was corrupted between two nodes: send its chunk again",
            ));
        };
        let hash = piece.chunk.hash;
        let _claim = self.blobs.claim_of(id).read_owned().await;
        self.blobs.files.expect_shards();
        self.admit_chunk(id).await?;
        self.blobs.files.check_chunk_fits(id, piece.index, &hash)?;
        self.blobs.on_used(id, Some(&name));
        let written = self.blobs.files.write_piece(id, piece).await;
        self.blobs.on_used(id, Some(&name));
        self.hurry_if_aborted(id);
        Ok(match written.map_err(|error| self.blobs.judged(error))? {
            true => Reply::WriteChunk(v1::WriteChunkResponse { hash: hash.to_vec().into() }),
            false => Reply::ConfigUnknown(v1::ConfigUnknown {}),
        })
    }

    async fn admit_chunk(&self, id: UploadId) -> Result<(), Error> {
        if self.blobs.size_of_object(id).await.is_some() {
            sometimes!("a chunk comes when its upload has become an object");
            return Err(Error::new(Code::Invalid, "the upload is complete: begin another"));
        }
        if !self.store.has_room_for_files() {
            sometimes!("a chunk comes to a node whose disk is nearly full");
            return Err(UploadError::DiskFull.into());
        }
        Ok(())
    }

    async fn on_list_chunks(&self, asked: &v1::ListChunksRequest) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let _claim = self.blobs.claim_of(id).read_owned().await;
        self.aborted.on_listed(id);
        let has_ended = self.blobs.unnamed.lock().has_ended(id);
        let chunks = match self.blobs.size_of_object(id).await {
            Some(size) => iter::once(0..HashTree::new(size).chunks()).collect(),
            // Its file is about to go.
            None if has_ended => Vec::new(),
            None => match self.blobs.files.chunks(id).await {
                Err(UploadError::Absent) => Vec::new(),
                chunks => {
                    let chunks = chunks.map_err(|error| self.blobs.judged(error))?;
                    // Whoever asks goes on with it: what it counts on stays.
                    self.blobs.on_used(id, ObjectName::new(&asked.bucket, &asked.key).ok().as_ref());
                    ranges(chunks.into_iter().map(|(index, _)| index))
                }
            },
        };
        let chunks = chunks.into_iter().map(|range| v1::list_chunks_response::Range {
            first: range.start,
            count: range.end - range.start,
        });
        Ok(Reply::ListChunks(v1::ListChunksResponse { chunks: chunks.collect() }))
    }

    async fn on_seal(self: &Arc<Self>, asked: &v1::Seal) -> Result<Reply, Error> {
        let name = (&*asked.bucket, &*asked.key);
        let body = LargeBody::from_wire(name, &asked.upload, asked.size, &asked.hash)?;
        let _claim = self.blobs.claim_of(body.upload).write_owned().await;
        // Another try of the same put may have come as far as its record.
        if !self.blobs.holds(&body).await {
            let position = if asked.as_shard { self.position_to_seal(&body).await? } else { None };
            if position.is_none() && !self.could_shrink(&body) {
                return Err(self.blobs.judged(UploadError::DiskFull));
            }
            let sealed = self.seal_or_replace(&body, position).await;
            self.hurry_if_aborted(body.upload);
            sealed.map_err(|error| self.blobs.judged(error))?;
        }
        Ok(Reply::Seal(v1::SealReply {}))
    }

    /// In a coded partition, a full copy must leave the space for its shard.
    fn could_shrink(&self, body: &LargeBody) -> bool {
        let position =
            self.holder.begin(body.name.partition()).and_then(|storing| storing.replica.position());
        let spare_bytes = self.store.reserve_bytes() / 2;
        position.is_none_or(|position| self.holder.space.fits(position.code, body.size, spare_bytes))
    }

    async fn position_to_seal(&self, body: &LargeBody) -> Result<Option<Position>, Error> {
        let Some(storing) = self.holder.begin(body.name.partition()) else { return Ok(None) };
        let files = self.blobs.files.files_of(body).await.map_err(|error| self.blobs.judged(error))?;
        Ok(self.holder.position_to_seal(&storing.replica, body, &files).await)
    }

    /// A chunk that a loss of power has torn looks like any other, until all of them are not the object. Where another
    /// replica has that, the mistake is here.
    async fn seal_or_replace(
        self: &Arc<Self>,
        body: &LargeBody,
        position: Option<Position>,
    ) -> Result<(), UploadError> {
        let (files, id) = (&self.blobs.files, body.upload);
        let fetching = Fetching { patience: UNNAMED_PATIENCE, is_copy: false, needs_proof: false, position };
        let sealed = self.sealer.seal(body, fetching).await;
        if sealed != Err(UploadError::Mismatch) || !files.is_unsealed(id) {
            return sealed;
        }
        // A damaged file of an object looks the same.
        let is_named = self.blobs.is_named(id, files.footer(id).await?.as_ref()).await;
        if is_named || self.fetcher.fetch_chunk(body, 0, true, Duration::ZERO).await.is_err() {
            return sealed;
        }
        tracing::warn!(name = %body.name, "an upload has other bytes here than elsewhere, and is fetched anew");
        files.discard(body, Kind::of(position)).await?;
        self.sealer.seal(body, Fetching { needs_proof: true, ..fetching }).await
    }

    /// What comes late for an upload that was aborted is not refused: it may be of another try under the same id.
    fn hurry_if_aborted(&self, id: UploadId) {
        if self.aborted.contains(id) {
            self.blobs.unnamed.lock().hurry(id, SEALED_FOR);
        }
    }

    async fn on_abort(&self, asked: &v1::AbortRequest) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let _claim = self.blobs.claim_of(id).write_owned().await;
        self.aborted.on_aborted(id);
        match self.blobs.files.footer(id).await {
            Err(UploadError::Absent) => self.blobs.unnamed.lock().remove(id),
            Ok(None) => {
                sometimes!("a client gives up an upload that is not sealed");
                self.blobs.files.remove(id).await.map_err(|error| self.blobs.judged(error))?;
                self.blobs.unnamed.lock().remove(id);
            }
            // Its record may be on its way. It takes the place of none that comes in until then.
            Ok(Some(_)) => {
                sometimes!("a client gives up an upload that is sealed");
                self.blobs.unnamed.lock().on_aborted(id);
                self.blobs.files.close(id);
            }
            Err(error) => return Err(self.blobs.judged(error)),
        }
        Ok(Reply::Abort(v1::AbortResponse {}))
    }

    async fn on_read_chunk(self: &Arc<Self>, asked: &v1::ReadChunkRequest) -> Result<Reply, Error> {
        let name = (&*asked.bucket, &*asked.key);
        let body = LargeBody::from_wire(name, &asked.upload, asked.size, &asked.hash)?;
        // Access is decided by the name, so the file must be that object's. A replaced one says so in its footer.
        if !self.blobs.is_named_by(&body.name, &body).await {
            let footer =
                self.blobs.files.footer(body.upload).await.map_err(|error| self.blobs.judged(error))?;
            if footer.is_some_and(|footer| footer.owner != body.name) && !self.blobs.names(&body).await {
                return Err(UploadError::Absent.into());
            }
        }
        self.blobs.unnamed.lock().on_read(body.upload);
        if asked.hold {
            if asked.index < body.shape().chunks() {
                self.blobs.unnamed.lock().on_held(body.upload);
            }
            return Ok(Reply::ReadChunk(Default::default()));
        }
        let is_coded = |replica: Replica| replica.position().is_some();
        if self.blobs.files.has_shards()
            && replica_of(&self.sealer.cluster, body.name.partition()).is_some_and(is_coded)
            && let Some(ProvedPiece { piece, proof }) =
                self.blobs.files.read_sole_piece(&body, asked.index).await
        {
            return Ok(Reply::Piece(piece_to_wire(&piece, &proof)));
        }
        let mut read = self.read_stored(&body, asked.index).await?;
        // The file may have arrived with its record after that read. It is corrupt only if it is named before and after one.
        let is_named = is_unread(&read) && self.blobs.names(&body).await;
        if is_named {
            read = self.read_stored(&body, asked.index).await?;
        }
        let chunk = match read {
            Ok(reply) => return Ok(reply),
            Err(error @ (UploadError::Absent | UploadError::Damaged(_)))
                if is_named && self.blobs.names(&body).await =>
            {
                self.blob_repair.on_damaged(body, asked.index, &error);
                // Also where the file is missing: "not found" would say that the object is no more.
                Err(UploadError::Damaged(asked.index))
            }
            // It is no object yet: the hash tree is not there.
            Err(UploadError::Damaged(_))
                if self.blobs.files.footer(body.upload).await.is_ok_and(|footer| footer.is_none()) =>
            {
                self.blobs.files.read_coming(body.upload, asked.index).await
            }
            Err(error) => Err(error),
        };
        let (bytes, hash) = chunk.map_err(|error| self.blobs.judged(error))?;
        let hash = hash.to_vec().into();
        Ok(Reply::ReadChunk(v1::ReadChunkResponse { proof: bytes::Bytes::new(), hash, body: bytes }))
    }

    /// Reads a chunk of the full copy, or else this replica's piece of it.
    async fn read_stored(&self, body: &LargeBody, index: u64) -> Result<Result<Reply, UploadError>, Error> {
        let mut read = self.blobs.files.read(body, index).await;
        if self.blobs.files.has_shards() && is_unread(&read) {
            if let Some(ProvedPiece { piece, proof }) = self.read_piece(body, index).await? {
                return Ok(Ok(Reply::Piece(piece_to_wire(&piece, &proof))));
            }
            // A restored copy may have taken the shard's place meanwhile.
            read = self.blobs.files.read(body, index).await;
        }
        Ok(read.map(|chunk| Reply::ReadChunk(chunk_to_wire(chunk))))
    }

    /// `None`: this replica has no intact piece of the chunk.
    async fn read_piece(&self, body: &LargeBody, index: u64) -> Result<Option<ProvedPiece>, Error> {
        let files = &self.blobs.files;
        let read = match files.read_piece(body, index).await {
            Err(UploadError::Absent) if !self.blobs.names(body).await => {
                files.read_coming_piece(body.upload, index).await
            }
            // It may have been sealed and named meanwhile.
            Err(UploadError::Absent) => files.read_piece(body, index).await,
            read => read,
        };
        match read {
            Err(UploadError::Absent | UploadError::Damaged(_)) => Ok(None),
            read => read.map(Some).map_err(|error| self.blobs.judged(error)),
        }
    }
}

fn chunk_to_wire(chunk: Proved) -> v1::ReadChunkResponse {
    v1::ReadChunkResponse { proof: chunk.proof.concat().into(), hash: bytes::Bytes::new(), body: chunk.bytes }
}

fn is_unread<T>(read: &Result<T, UploadError>) -> bool {
    matches!(read, Err(UploadError::Absent | UploadError::Damaged(_)))
}
