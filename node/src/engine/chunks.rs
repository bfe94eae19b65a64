//! Chunks of large objects, asked of any node: it has the key's replicas write, seal and read them.

mod asking;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash};
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::register::Quorum;
use holdfast_core::sometimes;
use holdfast_core::upload::held_by_majority;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use asking::ask_majority;

use super::uploads::{Asker, gone, proof_from_wire};
use super::view::ClusterView;
use super::write::no_layout;
use super::{Engine, Inner};
use crate::peer::LinkError;
use crate::uploads::{LargeBody, Proved};

/// A replica that takes longer to read a chunk is not waited for alone.
const READ_PATIENCE: Duration = Duration::from_millis(500);
/// A chunk that this node lacks has so long to come.
const FETCH_TIME: Duration = Duration::from_secs(10);
/// Once a majority has told what it has, the others are waited for so long.
const LIST_PATIENCE: Duration = Duration::from_millis(500);
/// Pause before replicas are asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// It doubles each time, up to this.
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(320);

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

/// Who has no such bytes, when nobody has given them.
#[derive(Default)]
struct Lacks {
    nodes: BTreeSet<NodeId>,
    /// Somebody did not answer: ask again.
    is_any_silent: bool,
}

impl Engine {
    /// Takes in one chunk of an upload: a majority of the key's replicas has it then, not yet durably. Its hash.
    pub async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> Result<Hash, Error> {
        let _admitted = self.admit()?;
        let NewChunk { index, bytes, hash } = chunk;
        let hash = hash.unwrap_or_else(|| ChunkHasher::new(index).update(&bytes).finish(false));
        let ask = Ask::WriteChunk(v1::WriteChunkRequest {
            bucket: name.bucket.as_str().to_owned(),
            key: name.key.as_str().to_owned(),
            upload: upload.to_bytes().to_vec().into(),
            index,
            hash: hash.to_vec().into(),
            body: bytes,
        });
        self.inner.ask_majority(&name, &ask, deadline).await?;
        Ok(hash)
    }

    /// The chunks of an upload that a majority has.
    pub async fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error> {
        let _admitted = self.admit()?;
        let upload = upload.to_bytes().to_vec().into();
        let ask = Ask::ListChunks(v1::ListChunksRequest { upload, ..v1::ListChunksRequest::default() });
        // What two of three have, no two of them need show: all are heard, if they answer soon.
        let replies = self.inner.ask_replicas(&name, &ask, LIST_PATIENCE, deadline).await?;
        let held = replies.into_iter().filter_map(|(node, reply)| {
            let Reply::ListChunks(list) = reply else { return None };
            let ranges = list.chunks.iter().map(|range| range.first..range.first.saturating_add(range.count));
            Some((node, ranges.collect()))
        });
        let view = self.inner.view().ok_or_else(no_layout)?;
        Ok(held_by_majority(view.quorum(name.partition()), &held.collect()))
    }

    /// Gives an upload's space back, unless it has become an object.
    pub async fn abort(&self, name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error> {
        let _admitted = self.admit()?;
        let upload = upload.to_bytes().to_vec().into();
        let ask = Ask::Abort(v1::AbortRequest { upload, ..v1::AbortRequest::default() });
        self.inner.ask_majority(&name, &ask, deadline).await.map(drop)
    }

    /// One chunk of a large object, verified, from whichever replica has it.
    pub async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error> {
        let _admitted = self.admit()?;
        self.inner.read_chunk(body, index, deadline).await
    }

    /// Counts the chunks that came over the network without their hash, from clients and from other nodes.
    pub fn wrong_chunks(&self) -> Counter {
        self.inner.bodies.wrong_chunks.clone()
    }
}

impl Inner {
    /// Makes a body durable on a majority of its key's replicas: before any record names it.
    pub(super) async fn seal_everywhere(
        self: &Arc<Self>,
        body: &LargeBody,
        deadline: Instant,
    ) -> Result<(), Error> {
        let ask = Ask::Seal(v1::Seal {
            bucket: body.name.bucket.as_str().to_owned(),
            key: body.name.key.as_str().to_owned(),
            upload: body.upload.to_bytes().to_vec().into(),
            size: body.size,
            hash: body.hash.to_vec().into(),
        });
        self.ask_majority(&body.name, &ask, deadline).await.map(drop)
    }

    /// Has the replicas of a key do something about its bytes: at least a majority has when this ends well. The others
    /// are asked too, and not waited for.
    async fn ask_majority(
        self: &Arc<Self>,
        name: &ObjectName,
        ask: &Ask,
        deadline: Instant,
    ) -> Result<Vec<(NodeId, Reply)>, Error> {
        self.ask_replicas(name, ask, Duration::ZERO, deadline).await
    }

    /// The same, waiting so long for the others.
    async fn ask_replicas(
        self: &Arc<Self>,
        name: &ObjectName,
        ask: &Ask,
        patience: Duration,
        deadline: Instant,
    ) -> Result<Vec<(NodeId, Reply)>, Error> {
        let quorum = || Ok(self.view().ok_or_else(no_layout)?.quorum(name.partition()).clone());
        ask_majority(quorum, |node| self.ask_replica(node, ask.clone()), patience, deadline).await
    }

    /// Asks a replica, perhaps the own one, about bytes. It carries on when nobody waits for its answer any more.
    fn ask_replica(
        self: &Arc<Self>,
        node: NodeId,
        ask: Ask,
    ) -> impl Future<Output = Result<Reply, LinkError>> + use<> {
        let (sender, receiver) = oneshot::channel();
        if node == self.me {
            let is_chunk = matches!(ask, Ask::WriteChunk(_));
            let turn = is_chunk.then(|| self.bodies.own_writes.clone().try_acquire_owned());
            if !matches!(turn, Some(Err(_))) {
                self.on_bytes(Asker::Me, ask, move |reply| {
                    drop(turn);
                    drop(sender.send(Ok(reply)));
                });
            }
        } else if let Some(link) = self.byte_links.get(node) {
            link.send(ask, move |reply| drop(sender.send(reply)));
        }
        async move { receiver.await.unwrap_or(Err(LinkError)) }
    }

    async fn read_chunk(
        self: &Arc<Self>,
        body: &LargeBody,
        index: u64,
        deadline: Instant,
    ) -> Result<Proved, Error> {
        if index >= body.shape().chunks() {
            return Err(Error::new(Code::Range(body.size), "the object has no such chunk"));
        }
        let mut pause = RETRY_PAUSE;
        loop {
            let view = self.view().ok_or_else(no_layout)?;
            let quorum = view.quorum(body.name.partition());
            let here = Some(self.me).filter(|me| quorum.contains(*me));
            let order = here.into_iter().chain(self.chunk_order(&view, quorum)).collect();
            let is_good = |chunk: &Proved| {
                let is_proved = body.is_proved(index, chunk);
                sometimes!(!is_proved, "a node is sent a chunk that is not the object's");
                is_proved
            };
            let lacks = match self.chunk_from(order, body, index, is_good, deadline).await {
                Ok(chunk) => return Ok(chunk),
                Err(Lacks { nodes, .. }) => nodes,
            };
            if quorum.is_majority(|node| lacks.contains(&node)) {
                return Err(gone());
            }
            if Instant::now() + pause >= deadline {
                return Err(Error::new(
                    Code::Unavailable,
                    "no replica has good bytes of this chunk, or answers",
                ));
            }
            sleep(pause).await;
            pause = (2 * pause).min(RETRY_PAUSE_MAX);
        }
    }

    /// A chunk of a body from another replica: proved, or, unless it `needs_proof`, of an upload that is no object yet,
    /// and then only with its own hash. Where nobody has it, those who do not answer are asked again for so long as
    /// `patience` says.
    pub(super) async fn fetch_chunk(
        self: &Arc<Self>,
        body: &LargeBody,
        index: u64,
        needs_proof: bool,
        patience: Duration,
    ) -> Option<Proved> {
        let begun = Instant::now();
        let is_good = |chunk: &Proved| !needs_proof && chunk.proof.is_empty() || body.is_proved(index, chunk);
        loop {
            let view = self.view()?;
            let order = self.chunk_order(&view, view.quorum(body.name.partition()));
            match self.chunk_from(order, body, index, is_good, begun + FETCH_TIME).await {
                Ok(chunk) => return Some(chunk),
                Err(Lacks { is_any_silent: true, .. }) if begun.elapsed() < patience => {}
                Err(_) => return None,
            }
            // A connection may only be coming up.
            sleep(RETRY_PAUSE).await;
        }
    }

    /// The other replicas, in turn.
    fn chunk_order(&self, view: &ClusterView, quorum: &Quorum) -> Vec<NodeId> {
        let zone_of = |node| view.nodes.get(&node).map(|entry| &entry.zone);
        let is_near = |node| zone_of(node) == zone_of(self.me);
        nearest_first(self.read_order(quorum), |node| self.links.is_healthy(node), is_near)
    }

    /// Asks one replica after the other. When one takes long the next is asked beside it: the line may only be slow.
    async fn chunk_from(
        self: &Arc<Self>,
        order: Vec<NodeId>,
        body: &LargeBody,
        index: u64,
        is_good: impl Fn(&Proved) -> bool,
        until: Instant,
    ) -> Result<Proved, Lacks> {
        let mut lacks = Lacks::default();
        let mut asked = FuturesUnordered::new();
        let mut order = order.into_iter();
        loop {
            let next = order.next();
            let patience = if next.is_some() { Instant::now() + READ_PATIENCE } else { until };
            asked.extend(next.map(|node| async move { (node, self.chunk_of(node, body, index).await) }));
            // What comes with a proof from this node's own disk was compared with it as it was read.
            let is_good = |node, chunk: &Proved| node == self.me && !chunk.proof.is_empty() || is_good(chunk);
            match timeout_at(patience.min(until), asked.next()).await {
                Ok(Some((node, Ok(chunk)))) if is_good(node, &chunk) => return Ok(chunk),
                // That replica has not sealed it, and has not said that it is the object's.
                Ok(Some((_, Ok(chunk)))) if chunk.proof.is_empty() && body.shape().chunks() > 1 => {}
                Ok(Some((node, Ok(_)))) => self.on_wrong_chunk(node, body, index),
                Ok(Some((node, Err(Some(Code::NotFound))))) => drop(lacks.nodes.insert(node)),
                Ok(Some((_, Err(None)))) => lacks.is_any_silent = true,
                Ok(Some(_)) => {}
                Ok(None) => return Err(lacks),
                Err(_) if Instant::now() >= until => return Err(Lacks { is_any_silent: true, ..lacks }),
                Err(_) => sometimes!("a replica takes long to give a chunk, and another one is asked too"),
            }
        }
    }

    fn on_wrong_chunk(&self, from: NodeId, body: &LargeBody, index: u64) {
        self.bodies.wrong_chunks.inc();
        tracing::warn!(%from, name = %body.name, chunk = index, "a chunk that came is not the object's");
    }

    /// What a replica has of a chunk. Errors with the code that it gives, if it gives one.
    async fn chunk_of(
        self: &Arc<Self>,
        node: NodeId,
        body: &LargeBody,
        index: u64,
    ) -> Result<Proved, Option<Code>> {
        let ask = Ask::ReadChunk(v1::ReadChunkRequest {
            bucket: body.name.bucket.as_str().to_owned(),
            key: body.name.key.as_str().to_owned(),
            upload: body.upload.to_bytes().to_vec().into(),
            size: body.size,
            hash: body.hash.to_vec().into(),
            index,
        });
        match self.ask_replica(node, ask).await {
            Ok(Reply::ReadChunk(chunk)) => {
                let proof = proof_from_wire(&chunk.proof).map_err(|_| None)?;
                if chunk.body.len() as u64 > CHUNK_BYTES {
                    return Err(None);
                }
                let is_sound = chunk.hash.is_empty()
                    || ChunkHasher::new(index).update(&chunk.body).finish(false)[..] == chunk.hash[..];
                if !is_sound {
                    self.on_wrong_chunk(node, body, index);
                    return Err(None);
                }
                Ok(Proved { bytes: chunk.body, proof })
            }
            Ok(Reply::Error(detail)) => Err(Error::try_from(detail).ok().map(|error| error.code)),
            _ => Err(None),
        }
    }
}

/// Bytes that cross zones are slower, and often paid for. A node that is suspected comes last wherever it is.
fn nearest_first(
    mut nodes: Vec<NodeId>,
    is_healthy: impl Fn(NodeId) -> bool,
    is_near: impl Fn(NodeId) -> bool,
) -> Vec<NodeId> {
    nodes.sort_by_cached_key(|&node| (!is_healthy(node), !is_near(node)));
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_healthy_replica_of_the_own_zone_is_asked_first_and_the_others_keep_their_turn() {
        let order = nearest_first(
            [4, 1, 3, 2].map(NodeId).into(),
            |node| node.0 != 3,
            |node| node.0 == 2 || node.0 == 3,
        );
        assert_eq!(order, [2, 4, 1, 3].map(NodeId));
    }
}
