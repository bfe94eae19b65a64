//! What a replica answers when it is asked about the bytes of large objects.

use std::iter;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::HashTree;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::sometimes;
use holdfast_core::upload::ranges;
use holdfast_proto::convert::hash_from_slice;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;

use super::{Fetching, Inner};
use crate::env::tasks;
use crate::uploads::{LargeBody, Proved, UploadError};

/// A sealed upload that its client gives up stays so long: the record that names it may be on its way.
const SEALED_FOR: Duration = Duration::from_secs(120);
/// What no record names yet its client can send again.
const UNNAMED_PATIENCE: Duration = Duration::from_millis(500);

/// Who asks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Asker {
    /// This node, for a client of its own.
    Me,
    Peer,
}

impl Inner {
    /// Answers in a task of its own.
    pub(in crate::engine) fn on_bytes(
        self: &Arc<Self>,
        asker: Asker,
        ask: Ask,
        reply: impl FnOnce(Reply) + Send + 'static,
    ) {
        let inner = self.clone();
        tasks::spawn(async move {
            let answer = match ask {
                Ask::WriteChunk(asked) => inner.on_write_chunk(asker, asked).await,
                Ask::ListChunks(asked) => inner.on_list_chunks(&asked).await,
                Ask::ReadChunk(asked) => inner.on_read_chunk(&asked).await,
                Ask::Abort(asked) => inner.on_abort(&asked).await,
                Ask::Seal(asked) => inner.on_seal(&asked).await,
                _ => Err(Invalid::new("this is no question about bytes").into()),
            };
            reply(answer.unwrap_or_else(|error| Reply::Error((&error).into())));
        });
    }

    async fn on_write_chunk(&self, asker: Asker, asked: v1::WriteChunkRequest) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let expected = (!asked.hash.is_empty()).then(|| hash_from_slice(&asked.hash)).transpose()?;
        let _claim = self.bodies.claim_of(id).read_owned().await;
        if self.size_of_object(id).await.is_some() {
            sometimes!("a chunk comes when its upload has become an object");
            return Err(Error::new(Code::Invalid, "the upload is complete: begin another"));
        }
        if !self.store.has_room_for_files() {
            sometimes!("a chunk comes to a node whose disk is nearly full");
            return Err(UploadError::DiskFull.into());
        }
        self.bodies.on_used(id);
        let hash = self.bodies.files.write(id, asked.index, asked.body, expected).await;
        self.bodies.on_used(id);
        self.hurry_if_aborted(id);
        if matches!(hash, Err(UploadError::Corrupt(_))) {
            self.bodies.wrong_chunks.inc();
        }
        let hash = hash.map_err(|error| self.judged(error))?;
        // Who has no topology reads where it has written. Older nodes do not say whose chunk it is.
        if let (Asker::Peer, Ok(name)) = (asker, ObjectName::new(&asked.bucket, &asked.key)) {
            self.uncache_unless_home(&name, id, asked.index);
        }
        Ok(Reply::WriteChunk(v1::WriteChunkResponse { hash: hash.to_vec().into() }))
    }

    async fn on_list_chunks(&self, asked: &v1::ListChunksRequest) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let _claim = self.bodies.claim_of(id).read_owned().await;
        self.bodies.aborted.on_listed(id);
        let chunks = match self.size_of_object(id).await {
            Some(size) => iter::once(0..HashTree::new(size).chunks()).collect(),
            None => match self.bodies.files.chunks(id).await {
                Err(UploadError::Absent) => Vec::new(),
                chunks => {
                    let chunks = chunks.map_err(|error| self.judged(error))?;
                    // Whoever asks goes on with it: what it counts on stays.
                    self.bodies.on_used(id);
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
        let _claim = self.bodies.claim_of(body.upload).write_owned().await;
        // Another try of the same put may have come as far as its record.
        if !self.names(&body).await {
            let sealed = self.seal_or_replace(&body).await;
            self.hurry_if_aborted(body.upload);
            sealed.map_err(|error| self.judged(error))?;
        }
        Ok(Reply::Seal(v1::SealReply {}))
    }

    /// A chunk that a loss of power has torn looks like any other, until all of them are not the object. Where another
    /// replica has that, the mistake is here.
    async fn seal_or_replace(self: &Arc<Self>, body: &LargeBody) -> Result<(), UploadError> {
        let (files, id) = (&self.bodies.files, body.upload);
        let fetching = Fetching { patience: UNNAMED_PATIENCE, is_copy: false, needs_proof: false };
        let sealed = self.seal(body, fetching).await;
        if sealed != Err(UploadError::Mismatch) || !files.is_unsealed(id) {
            return sealed;
        }
        // A damaged file of an object looks the same.
        let is_named = self.is_named(id, files.footer(id).await?.as_ref()).await;
        if is_named || self.fetch_chunk(body, 0, true, Duration::ZERO).await.is_none() {
            return sealed;
        }
        tracing::warn!(name = %body.name, "an upload has other bytes here than elsewhere, and is fetched anew");
        files.remove(id).await?;
        self.seal(body, Fetching { needs_proof: true, ..fetching }).await
    }

    /// What comes late for an upload that was aborted is not refused: it may be of another try under the same id.
    fn hurry_if_aborted(&self, id: UploadId) {
        if self.bodies.aborted.contains(id) {
            self.bodies.hurry(id, SEALED_FOR);
        }
    }

    async fn on_abort(&self, asked: &v1::AbortRequest) -> Result<Reply, Error> {
        let id = UploadId::from_slice(&asked.upload)?;
        let _claim = self.bodies.claim_of(id).write_owned().await;
        self.bodies.aborted.on_aborted(id);
        match self.bodies.files.footer(id).await {
            Err(UploadError::Absent) => {}
            Ok(None) => {
                sometimes!("a client gives up an upload that is not sealed");
                self.bodies.files.remove(id).await.map_err(|error| self.judged(error))?;
            }
            // Its record may be on its way. It takes the place of none that comes in until then.
            Ok(Some(_)) => {
                sometimes!("a client gives up an upload that is sealed");
                self.bodies.hurry(id, SEALED_FOR);
                self.bodies.files.close(id);
            }
            Err(error) => return Err(self.judged(error)),
        }
        Ok(Reply::Abort(v1::AbortResponse {}))
    }

    async fn on_read_chunk(self: &Arc<Self>, asked: &v1::ReadChunkRequest) -> Result<Reply, Error> {
        let name = (&*asked.bucket, &*asked.key);
        let body = LargeBody::from_wire(name, &asked.upload, asked.size, &asked.hash)?;
        self.bodies.on_read(body.upload);
        let chunk = match self.bodies.files.read(&body, asked.index).await {
            Ok(chunk) => return Ok(Reply::ReadChunk(chunk_to_wire(chunk))),
            Err(error @ (UploadError::Absent | UploadError::Damaged(_))) if self.names(&body).await => {
                self.on_damaged(body, asked.index, &error);
                // Also where the file is missing: "not found" would say that the object is no more.
                Err(UploadError::Damaged(asked.index))
            }
            // It is no object yet: the hash tree is not there.
            Err(UploadError::Damaged(_))
                if self.bodies.files.footer(body.upload).await.is_ok_and(|footer| footer.is_none()) =>
            {
                self.bodies.files.read_coming(body.upload, asked.index).await
            }
            Err(error) => Err(error),
        };
        let (bytes, hash) = chunk.map_err(|error| self.judged(error))?;
        let hash = hash.to_vec().into();
        Ok(Reply::ReadChunk(v1::ReadChunkResponse { proof: bytes::Bytes::new(), hash, body: bytes }))
    }
}

fn chunk_to_wire(chunk: Proved) -> v1::ReadChunkResponse {
    v1::ReadChunkResponse { proof: chunk.proof.concat().into(), hash: bytes::Bytes::new(), body: chunk.bytes }
}
