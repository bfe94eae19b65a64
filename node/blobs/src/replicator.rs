//! Chunks of large objects, asked of any node: it has the key's replicas write, seal and read them.

mod joins;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use holdfast_core::coding::Coding;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash};
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::placement::Layout;
use holdfast_core::register::Quorum;
use holdfast_core::sometimes;
use holdfast_core::upload::{OBJECT_BYTES_MAX, held_by_majority};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::peer::LinkError;
use node_cluster::{Cluster, no_layout};
use node_storage::{LargeBody, Proved};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::asking::{agreed_hash, ask_majority};
use crate::coding::writer::{HashedChunk, ShardWriter};
use crate::fetcher::{ChunkFetcher, Lacks, read_request};
use crate::server::{Asker, BlobServer};
use crate::{Asked, COPY_TIMEOUT, RETRY_PAUSE, RETRY_PAUSE_MAX};

/// Once a majority has told what it has, the others are waited for so long.
const LIST_PATIENCE: Duration = Duration::from_millis(500);

/// A chunk that comes in.
#[derive(Clone, Debug)]
pub struct NewChunk {
    /// Its place in the object, in MiB.
    pub index: u64,
    /// 1 MiB at most, which was checked.
    pub bytes: bytes::Bytes,
    /// The value of its subtree, which came with it. `None`: made here.
    pub hash: Option<Hash>,
}

/// Chunks that this node's clients have sent and its own disk has not taken yet: as many as for another node.
const OWN_WRITES_MAX: usize = 64;

/// Writes, seals and reads chunks on a quorum of their key's replicas.
pub struct BlobReplicator {
    cluster: Arc<Cluster>,
    server: Arc<BlobServer>,
    fetcher: Arc<ChunkFetcher>,
    /// Bounds the memory of chunks that wait for the own disk.
    own_writes: Arc<Semaphore>,
}

impl BlobReplicator {
    pub(crate) fn new(cluster: Arc<Cluster>, server: Arc<BlobServer>, fetcher: Arc<ChunkFetcher>) -> Self {
        Self { own_writes: Arc::new(Semaphore::new(OWN_WRITES_MAX)), cluster, server, fetcher }
    }

    /// Takes in one chunk of an upload: a majority of the key's replicas has it then, not yet durably. Its hash.
    pub async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> Result<Hash, Error> {
        let NewChunk { index, bytes, hash } = chunk;
        let asker = if hash.is_some() { Asker::Me } else { Asker::MeWithOwnHash };
        let hash = hash.unwrap_or_else(|| ChunkHasher::new(index).update(&bytes).finish(false));
        let ask = |node, ask| self.ask_replica(Asker::Me, node, ask);
        // The replicas report a chunk that is out of bounds or does not have its hash.
        if let Some(writer) = ShardWriter::of(&self.cluster, &name, &ask)
            && !bytes.is_empty()
            && index < OBJECT_BYTES_MAX / CHUNK_BYTES
            && (asker == Asker::MeWithOwnHash || ChunkHasher::new(index).update(&bytes).finish(false) == hash)
            && Box::pin(writer.write(&name, upload, HashedChunk { index, hash, bytes: &bytes }, deadline))
                .await?
        {
            return Ok(hash);
        }
        let ask = Ask::WriteChunk(v1::WriteChunkRequest {
            hash: hash.to_vec().into(),
            body: bytes,
            ..write_request(&name, upload, index)
        });
        self.ask_replicas(asker, &name, &ask, Duration::ZERO, deadline).await?;
        Ok(hash)
    }

    /// Has each replica of `name` write chunk `index` of an upload from its own copy of a stored chunk. Answers the hash that
    /// a majority agrees on. `None`: the caller must send the bytes, which also reports any error.
    pub async fn copy_chunk(
        &self,
        (from, from_index): (&LargeBody, u64),
        name: &ObjectName,
        upload: UploadId,
        index: u64,
    ) -> Option<Hash> {
        let view = self.cluster.view()?;
        if [&from.name, name].iter().any(|name| view.layout.partition(name.partition()).coding != Coding::Off)
        {
            return None;
        }
        let (holders, quorum) = (view.quorum(from.name.partition()), view.quorum(name.partition()));
        quorum.voters().iter().all(|node| holders.contains(*node)).then_some(())?;
        let ask = Ask::CopyChunk(v1::CopyChunk {
            from: Some(read_request(from, from_index)),
            to: Some(write_request(name, upload, index)),
        });
        let ask = |node| {
            self.ask_replica(Asker::Me, node, ask.clone()).map(|reply| reply.unwrap_or(Err(LinkError)))
        };
        let hash = timeout(COPY_TIMEOUT, agreed_hash(quorum, ask)).await.ok().flatten();
        sometimes!(hash.is_some(), "replicas copy a chunk on their own disks");
        hash
    }

    /// The chunks of an upload that a majority has.
    pub async fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error> {
        let upload = upload.to_bytes().to_vec().into();
        let (bucket, key) = (name.bucket.to_string(), name.key.to_string());
        let ask = Ask::ListChunks(v1::ListChunksRequest { bucket, key, upload });
        // What two of three have, no two of them need show: all are heard, if they answer soon.
        let replies = self.ask_replicas(Asker::Me, &name, &ask, LIST_PATIENCE, deadline).await?;
        let held = replies.into_iter().filter_map(|(node, reply)| {
            let Reply::ListChunks(list) = reply else { return None };
            let ranges = list.chunks.iter().map(|range| range.first..range.first.saturating_add(range.count));
            Some((node, ranges.collect()))
        });
        let view = self.cluster.view().ok_or_else(no_layout)?;
        Ok(held_by_majority(view.quorum(name.partition()), &held.collect()))
    }

    /// Gives an upload's space back, unless it has become an object.
    pub async fn abort(&self, name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error> {
        let upload = upload.to_bytes().to_vec().into();
        let ask = Ask::Abort(v1::AbortRequest { upload, ..v1::AbortRequest::default() });
        self.ask_majority(&name, &ask, deadline).await.map(drop)
    }

    /// Makes a body durable on a majority of its key's replicas, or as shards on all of them: before any record names it.
    pub async fn seal_everywhere(&self, body: &LargeBody, deadline: Instant) -> Result<(), Error> {
        let ask = |node, ask| self.ask_replica(Asker::Me, node, ask);
        if let Some(writer) = ShardWriter::of(&self.cluster, &body.name, &ask)
            && Box::pin(writer.seal(body, deadline)).await?
        {
            return Ok(());
        }
        let ask = Ask::Seal(seal_request(body));
        self.ask_majority(&body.name, &ask, deadline).await.map(drop)
    }

    /// Has the replicas of a key do something about its bytes: at least a majority has when this ends well. The others
    /// are asked too, and not waited for.
    async fn ask_majority(
        &self,
        name: &ObjectName,
        ask: &Ask,
        deadline: Instant,
    ) -> Result<Vec<(NodeId, Reply)>, Error> {
        self.ask_replicas(Asker::Me, name, ask, Duration::ZERO, deadline).await
    }

    /// The same, waiting so long for the others.
    async fn ask_replicas(
        &self,
        asker: Asker,
        name: &ObjectName,
        ask: &Ask,
        patience: Duration,
        deadline: Instant,
    ) -> Result<Vec<(NodeId, Reply)>, Error> {
        let quorum = || Ok(self.cluster.view().ok_or_else(no_layout)?.quorum(name.partition()).clone());
        let ask = |node| {
            let asked = self.ask_replica(asker, node, ask.clone());
            async move { asked.await.unwrap_or(Err(LinkError)) }
        };
        ask_majority(quorum, ask, patience, deadline).await
    }

    /// Asks a replica, perhaps the own one, about bytes. It carries on when nobody waits for its answer any more.
    fn ask_replica(&self, asker: Asker, node: NodeId, ask: Ask) -> Asked {
        if node != self.cluster.me {
            return self.fetcher.ask_peer(node, ask);
        }
        let (sender, receiver) = oneshot::channel();
        let is_chunk = matches!(ask, Ask::WriteChunk(_) | Ask::WritePiece(_));
        let turn = is_chunk.then(|| self.own_writes.clone().try_acquire_owned());
        if !matches!(turn, Some(Err(_))) {
            self.server.on_bytes(asker, ask, move |reply| {
                drop(turn);
                drop(sender.send(Ok(reply)));
            });
        }
        receiver
    }

    /// Has the replicas keep a body a little longer if its object is replaced. An older one sends its last chunk, to the same end.
    pub fn hold(&self, body: &LargeBody) {
        self.renew(body, body.shape().chunks() - 1);
    }

    fn renew(&self, body: &LargeBody, index: u64) {
        let Some(view) = self.cluster.view() else { return };
        let request = v1::ReadChunkRequest { hold: true, ..read_request(body, index) };
        for node in view.quorum(body.name.partition()).voters() {
            node_env::tasks::spawn(self.ask_replica(Asker::Me, *node, Ask::ReadChunk(request.clone())));
        }
    }

    /// One chunk, verified, from whichever replica has it.
    pub async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error> {
        if index >= body.shape().chunks() {
            // A client on a slow link says so that it is still reading.
            self.renew(body, index);
            return Err(Error::new(Code::Range(body.size), "the object has no such chunk"));
        }
        let mut pause = RETRY_PAUSE;
        let mut earlier_verdict = None;
        loop {
            let view = self.cluster.view().ok_or_else(no_layout)?;
            let quorum = view.quorum(body.name.partition());
            let here = Some(self.cluster.me).filter(|me| quorum.contains(*me));
            let mut order = Vec::from_iter(here.into_iter().chain(self.fetcher.chunk_order(&view, quorum)));
            self.fetcher.data_shards_first(&view, body.name.partition(), &mut order);
            let is_good = |chunk: &Proved| {
                let is_proved = body.is_proved(index, chunk);
                sometimes!(!is_proved, "a node is sent a chunk that is not the object's");
                is_proved
            };
            let lacks = match self
                .fetcher
                .chunk_from(
                    &|node, ask| self.ask_replica(Asker::Me, node, ask),
                    order,
                    body,
                    index,
                    is_good,
                    deadline,
                )
                .await
            {
                Ok(chunk) => return Ok(chunk),
                Err(lacks) => lacks,
            };
            if quorum.is_majority(|node| lacks.nodes.contains(&node)) {
                return Err(gone());
            }
            if quorum.voters().iter().all(|node| lacks.corrupt.contains(node)) {
                let message = format!("chunk {index} of {} is corrupt on every replica", body.name);
                return Err(Error::owned(Code::Integrity, message));
            }
            // The answers are of different moments, and a full copy may have been shrunk between them.
            match too_few_pieces(&view.layout, quorum, body, &lacks) {
                Some(verdict) if earlier_verdict.as_ref() == Some(&verdict) => return Err(verdict),
                verdict => earlier_verdict = verdict,
            }
            if Instant::now() + pause >= deadline {
                return Err(Error::new(
                    Code::Unavailable,
                    "no reachable replica has an intact copy of this chunk",
                ));
            }
            sleep(pause).await;
            pause = (2 * pause).min(RETRY_PAUSE_MAX);
        }
    }
}

/// Why the pieces that have come do not rebuild a chunk. `None`: a replica that has not answered may still help.
fn too_few_pieces(layout: &Layout, quorum: &Quorum, body: &LargeBody, lacks: &Lacks) -> Option<Error> {
    let partition = body.name.partition();
    if lacks.pieces.is_empty() {
        return None;
    }
    // A quorum without corruption can rebuild every body that is still needed.
    let is_intact = |node| lacks.nodes.contains(&node) || lacks.pieces.contains(&node);
    let is_any_deleted = layout.partition(partition).replicas.iter().any(|node| lacks.nodes.contains(node));
    if is_any_deleted && quorum.is_majority(is_intact) {
        return Some(gone());
    }
    layout.is_unrecoverable(partition, |node| lacks.has_answered(node)).then(|| {
        Error::owned(Code::Integrity, format!("too few shards of {} are intact to rebuild it", body.name))
    })
}

pub(crate) fn seal_request(body: &LargeBody) -> v1::Seal {
    v1::Seal {
        as_shard: false,
        bucket: body.name.bucket.as_str().to_owned(),
        key: body.name.key.as_str().to_owned(),
        upload: body.upload.to_bytes().to_vec().into(),
        size: body.size,
        hash: body.hash.to_vec().into(),
    }
}

/// Without hash and body.
fn write_request(name: &ObjectName, upload: UploadId, index: u64) -> v1::WriteChunkRequest {
    v1::WriteChunkRequest {
        bucket: name.bucket.as_str().to_owned(),
        key: name.key.as_str().to_owned(),
        upload: upload.to_bytes().to_vec().into(),
        index,
        ..v1::WriteChunkRequest::default()
    }
}

/// The refusal of bytes that nobody has any more.
fn gone() -> Error {
    Error::new(
        Code::NotFound,
        "this version's data is gone: the object was replaced or deleted, get it again",
    )
}
