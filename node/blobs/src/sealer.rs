//! Makes the bytes of an upload durable on this replica, fetching missing chunks from the others.

use std::iter;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::background::Amount;
use holdfast_core::coding::Position;
use holdfast_core::hash_tree::ChunkHasher;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::sometimes;
use holdfast_core::upload::{Incomplete, ranges};
use node_cluster::{Cluster, CopyPacer, Purpose};
use node_storage::LargeBody;
use node_storage::store::{Store, StoreError};
use node_storage::uploads::{Kind, Piece, UploadError};
use tokio::time::Instant;

use crate::coding::replica_of;
use crate::fetcher::ChunkFetcher;
use crate::local::LocalBlobs;

/// What a record names somebody has, who may only be away for a moment.
const NAMED_PATIENCE: Duration = Duration::from_secs(10);
/// A background copy is retried, so it waits only for a connection that is coming up. During a repair one replica never
/// answers, and each corrupt object would otherwise delay the copies behind it.
const COPY_PATIENCE: Duration = Duration::from_millis(500);
/// Chunks that are fetched at a time for one upload.
const FETCHES: usize = 4;

/// How the chunks that an upload lacks are had from other replicas.
#[derive(Clone, Copy)]
pub(crate) struct Fetching {
    /// With those that do not answer.
    pub(crate) patience: Duration,
    /// At the pace of what is copied.
    pub(crate) is_copy: bool,
    /// Only from those that have sealed it: the others may have the same wrong bytes that were here.
    pub(crate) needs_proof: bool,
    /// The shard that they go into. `None`: the full copy.
    pub(crate) position: Option<Position>,
}

/// Seals uploads.
pub(crate) struct Sealer {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) blobs: Arc<LocalBlobs>,
    pub(crate) fetcher: Arc<ChunkFetcher>,
    pub(crate) pacer: Arc<CopyPacer>,
}

impl Sealer {
    /// Makes sure that a proposed record's bytes are here, durably. What is missing comes from others: a majority had
    /// them when it was proposed.
    pub(crate) async fn hold(&self, body: &LargeBody, is_copy: bool) -> Result<(), UploadError> {
        if self.blobs.holds(body).await { Ok(()) } else { self.restore(body, is_copy).await }
    }

    /// Has all bytes of a body that a record names, whatever is here of them.
    pub(crate) async fn restore(&self, body: &LargeBody, is_copy: bool) -> Result<(), UploadError> {
        self.restore_as(body, None, is_copy).await
    }

    /// The same for the shard at `position`, if there is one.
    pub(crate) async fn restore_as(
        &self,
        body: &LargeBody,
        position: Option<Position>,
        is_copy: bool,
    ) -> Result<(), UploadError> {
        let patience = if is_copy { COPY_PATIENCE } else { NAMED_PATIENCE };
        let fetching = Fetching { patience, is_copy, needs_proof: false, position };
        match self.seal(body, fetching).await {
            Err(
                UploadError::Mismatch
                | UploadError::Taken
                | UploadError::Damaged(_)
                | UploadError::Incomplete(Incomplete::Size(_)),
            ) if !self.is_anothers(body).await => {
                // Something else came under this id, or the disk cannot read what came.
                sometimes!("a replica has other bytes than a record names, and fetches them anew");
                self.blobs.files.discard(body, Kind::of(position)).await?;
                self.seal(body, Fetching { needs_proof: true, ..fetching }).await
            }
            sealed => sealed,
        }
    }

    /// Whether the record of another object names the bytes that are here under this id. One that damage has taken does
    /// not count against a majority that has sealed them as this body: two objects whose files are swapped would each
    /// wait for the other's record to come back.
    async fn is_anothers(&self, body: &LargeBody) -> bool {
        let footer = self.blobs.files.footer(body.upload).await.ok().flatten();
        let Some(footer) = footer.filter(|footer| footer.owner != body.name) else { return false };
        if replica_of(&self.cluster, footer.owner.partition()).is_some_and(|replica| replica.is_relied_on()) {
            // Only the voters of that object can tell.
            return true;
        }
        match self.blobs.named(&footer.owner, body.upload).await {
            Ok(named) => named.is_some(),
            Err(error) => error != StoreError::Lost,
        }
    }

    /// Makes an upload durable. What is missing comes from others.
    pub(crate) async fn seal(&self, body: &LargeBody, fetching: Fetching) -> Result<(), UploadError> {
        debug_assert!(self.blobs.is_claimed(body.upload), "an upload cannot change while it is sealed");
        self.blobs.on_used(body.upload, Some(&body.name));
        let sealed = loop {
            let sealed = match fetching.position {
                Some(position) => Box::pin(self.blobs.files.seal_shard(body, position)).await,
                None => self.blobs.files.seal(body).await,
            };
            let missing = match &sealed {
                Err(UploadError::Absent) => iter::once(0..body.shape().chunks()).collect(),
                Err(UploadError::Incomplete(Incomplete::Missing(missing))) => missing.clone(),
                _ => break sealed,
            };
            sometimes!("a replica fetches chunks that it lacks from others");
            // Each round brings some for good, and the next may find that zeros are no chunks.
            match self.fill(body, missing, fetching).await {
                Ok(true) => {}
                Ok(false) => break sealed,
                Err(error) => break Err(error),
            }
        };
        self.blobs.on_used(body.upload, Some(&body.name));
        sealed
    }

    /// Fetches the chunks that are missing here: whether any came. Errors when nobody has one, unless it may be here as
    /// zeros: after a start nobody is sure of those, and they must not keep the others from coming.
    async fn fill(
        &self,
        body: &LargeBody,
        missing: Vec<Range<u64>>,
        fetching: Fetching,
    ) -> Result<bool, UploadError> {
        let begun = Instant::now();
        let Fetching { patience, is_copy, needs_proof, position } = fetching;
        let fetch = |index| async move {
            if is_copy {
                self.pace_copy(body, index).await;
            }
            if !self.store.has_room_for_files() {
                return Err(UploadError::DiskFull);
            }
            let is_doubtful = position.is_none() && self.blobs.files.is_doubtful(body.upload, index).await;
            // A disk image has very many zeros: a silent replica is waited for once, not for each of them.
            let waited = if is_doubtful { begun.elapsed() } else { Duration::ZERO };
            let own = if position.is_some() { self.own_chunk(body, index, needs_proof).await } else { None };
            let fetched = match own {
                Some(bytes) => Ok(bytes),
                None => self
                    .fetcher
                    .fetch_chunk(body, index, needs_proof, patience.saturating_sub(waited))
                    .await
                    .map(|chunk| chunk.bytes),
            };
            // All of them may take hours: whoever looks for idle files must not close this one.
            self.blobs.on_used(body.upload, Some(&body.name));
            let Ok(bytes) = fetched else {
                let missing = UploadError::Incomplete(Incomplete::Missing(ranges(iter::once(index))));
                return if is_doubtful { Ok(false) } else { Err(missing) };
            };
            if is_copy {
                self.pacer.count(bytes.len());
            }
            let written = self.write(body, index, bytes, position).await;
            self.blobs.on_used(body.upload, Some(&body.name));
            written?;
            self.uncache_unless_home(&body.name, body.upload, index);
            Ok(true)
        };
        stream::iter(missing.into_iter().flatten())
            .map(|index| Ok(fetch(index)))
            .try_buffer_unordered(FETCHES)
            .try_fold(false, |is_any, is_new| async move { Ok(is_any || is_new) })
            .await
    }

    /// A chunk of this replica's full copy, which may be incomplete.
    async fn own_chunk(&self, body: &LargeBody, index: u64, needs_proof: bool) -> Option<Bytes> {
        match self.blobs.files.read(body, index).await {
            Ok(chunk) => Some(chunk.bytes),
            Err(UploadError::Damaged(_)) if !needs_proof && !self.blobs.names(body).await => {
                Some(self.blobs.files.read_coming(body.upload, index).await.ok()?.0)
            }
            Err(_) => None,
        }
    }

    async fn write(
        &self,
        body: &LargeBody,
        index: u64,
        bytes: Bytes,
        position: Option<Position>,
    ) -> Result<(), UploadError> {
        let files = &self.blobs.files;
        let Some(position) = position else {
            return files.write(body.upload, index, bytes, None).await.map(drop);
        };
        if bytes.is_empty() {
            return Err(UploadError::Beyond(index));
        }
        let hash = ChunkHasher::new(index).update(&bytes).finish(body.shape().chunks() == 1);
        let is_written = files.write_piece(body.upload, Piece::encode(position, index, hash, &bytes)).await?;
        debug_assert!(is_written, "a seal removes the shard of another position");
        Ok(())
    }

    /// Waits until a background copy may fetch this chunk.
    pub(crate) async fn pace_copy(&self, body: &LargeBody, index: u64) {
        let bytes = body.shape().bytes_of(index);
        let purpose = if self.blobs.is_awaited(body.upload) {
            Purpose::Awaited
        } else {
            self.pacer.purpose_of(body.name.partition())
        };
        self.pacer.pace_copy(Amount::chunk(bytes.end - bytes.start), purpose).await;
    }

    /// A chunk that has just been written stays in memory where readers ask for it first. So the replicas' memory holds
    /// as many different chunks as it can.
    pub(crate) fn uncache_unless_home(&self, name: &ObjectName, id: UploadId, index: u64) {
        if self
            .cluster
            .view()
            .is_some_and(|view| view.quorum(name.partition()).home_of(index) != Some(self.cluster.me))
        {
            self.blobs.files.uncache(id, index);
        }
    }
}
