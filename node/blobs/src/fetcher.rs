//! Reads a chunk from whichever replica has it, hedging slow ones. A coded chunk is rebuilt from several replicas' pieces.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash};
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::register::Quorum;
use holdfast_core::sometimes;
use holdfast_core::term::ConfigVersion;
use holdfast_proto::convert::hash_from_slice;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::peer::LinkError;
use node_cluster::{Cluster, ClusterView};
use node_env::tasks;
use node_storage::uploads::{ProvedPiece, UploadError, Uploads};
use node_storage::{LargeBody, Proved};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::coding::stripe::{Rebuilt, Stripes, piece_from_wire, piece_to_wire};
use crate::{Asked, RETRY_PAUSE};

/// A replica that takes longer to read a chunk is not waited for alone.
const READ_PATIENCE: Duration = Duration::from_millis(500);
/// A chunk that this node lacks has so long to come.
const FETCH_TIME: Duration = Duration::from_secs(10);

/// Sends a request to a replica.
pub(crate) type AskReplica<'a> = dyn Fn(NodeId, Ask) -> Asked + Sync + 'a;

/// Who has no such bytes, when nobody has given them.
#[derive(Default)]
pub(crate) struct Lacks {
    pub(crate) nodes: BTreeSet<NodeId>,
    /// Replicas that have the object's record, and a corrupt or missing file.
    pub(crate) corrupt: BTreeSet<NodeId>,
    /// Replicas that have sent only their piece.
    pub(crate) pieces: BTreeSet<NodeId>,
    /// Somebody did not answer: ask again.
    is_any_silent: bool,
}

impl Lacks {
    /// Whether this replica has answered, and without the chunk.
    pub(crate) fn has_answered(&self, node: NodeId) -> bool {
        [&self.nodes, &self.corrupt, &self.pieces].iter().any(|nodes| nodes.contains(&node))
    }
}

/// What a replica sends of a chunk.
enum Sent {
    Chunk(Proved),
    Piece(ProvedPiece),
}

/// Why no other replica has sent a body or a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NotFetched {
    /// Another attempt may succeed.
    ForNow,
    /// A voter of this config has a corrupt copy or a shard, and together they cannot rebuild it.
    Unrecoverable(ConfigVersion),
}

/// Fetches and verifies chunks.
pub(crate) struct ChunkFetcher {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) files: Uploads,
    pub(crate) wrong_chunks: Counter,
}

impl ChunkFetcher {
    /// Asks a peer about bytes. The request goes on if the future is dropped.
    pub(crate) fn ask_peer(&self, node: NodeId, ask: Ask) -> Asked {
        let (sender, receiver) = oneshot::channel();
        if let Some(link) = self.cluster.peers.byte_links.get(node) {
            link.send(ask, move |reply| drop(sender.send(reply)));
        }
        receiver
    }

    /// A chunk of a body from another replica: proved, or, unless it `needs_proof`, of an upload that is no object yet,
    /// and then only with its own hash. Where nobody has it, those who do not answer are asked again for so long as
    /// `patience` says.
    pub(crate) async fn fetch_chunk(
        &self,
        body: &LargeBody,
        index: u64,
        needs_proof: bool,
        patience: Duration,
    ) -> Result<Proved, NotFetched> {
        let begun = Instant::now();
        let is_good = |chunk: &Proved| !needs_proof && chunk.proof.is_empty() || body.is_proved(index, chunk);
        loop {
            let view = self.cluster.view().ok_or(NotFetched::ForNow)?;
            let partition = body.name.partition();
            let quorum = view.quorum(partition);
            let mut order = self.chunk_order(&view, quorum);
            order.retain(|node| !view.layout.is_lost(*node) || self.cluster.peers.links.is_healthy(*node));
            if self.files.has_shards() {
                order.insert(0, self.cluster.me);
                self.data_shards_first(&view, partition, &mut order);
            }
            let ask = |node, ask| {
                if node == self.cluster.me { self.own_piece(body, index) } else { self.ask_peer(node, ask) }
            };
            let lacks = match self.chunk_from(&ask, order, body, index, is_good, begun + FETCH_TIME).await {
                Ok(chunk) => return Ok(chunk),
                Err(lacks) => lacks,
            };
            let has_none = |node| node == self.cluster.me || lacks.has_answered(node);
            let has_remains = !lacks.corrupt.is_empty() || !lacks.pieces.is_empty();
            if has_remains && view.layout.is_unrecoverable(partition, has_none) {
                return Err(NotFetched::Unrecoverable(quorum.config()));
            }
            if !lacks.is_any_silent || begun.elapsed() >= patience {
                return Err(NotFetched::ForNow);
            }
            // A connection may only be coming up.
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Answers as a replica with only its shard would. A full copy may be restored from exactly enough shards, this one among them.
    fn own_piece(&self, body: &LargeBody, index: u64) -> Asked {
        let (sender, receiver) = oneshot::channel();
        let files = self.files.clone();
        let body = body.clone();
        tasks::spawn(async move {
            let read = match files.read_piece(&body, index).await {
                Err(UploadError::Absent) => files.read_coming_piece(body.upload, index).await,
                read => read,
            };
            let reply = match read {
                Ok(ProvedPiece { piece, proof }) => Reply::Piece(piece_to_wire(&piece, &proof)),
                Err(error) => Reply::Error((&Error::from(error)).into()),
            };
            drop(sender.send(Ok(reply)));
        });
        receiver
    }

    /// Data pieces need no decoding. A next replica may not have its shard yet.
    pub(crate) fn data_shards_first(&self, view: &ClusterView, partition: Partition, order: &mut [NodeId]) {
        let place = view.layout.partition(partition);
        let Some(code) = place.coding.code() else { return };
        order.sort_by_cached_key(|node| {
            let slot = place.coding.position_of(*node).map(|position| usize::from(position.slot.0));
            let is_parity = slot.is_none_or(|slot| slot >= code.data_shards());
            (!self.cluster.peers.links.is_healthy(*node), !place.replicas.contains(node), is_parity)
        });
    }

    /// The other replicas, in turn.
    pub(crate) fn chunk_order(&self, view: &ClusterView, quorum: &Quorum) -> Vec<NodeId> {
        let zone_of = |node| view.nodes.get(&node).map(|entry| &entry.zone);
        let is_near = |node| zone_of(node) == zone_of(self.cluster.me);
        nearest_first(
            self.cluster.peers.read_order(quorum),
            |node| self.cluster.peers.links.is_healthy(node),
            is_near,
        )
    }

    /// Asks one replica after the other. When one takes long the next is asked beside it: the line may only be slow.
    /// In a coded partition, it asks as many at a time as pieces are missing.
    pub(crate) async fn chunk_from(
        &self,
        ask: &AskReplica<'_>,
        order: Vec<NodeId>,
        body: &LargeBody,
        index: u64,
        is_good: impl Fn(&Proved) -> bool,
        until: Instant,
    ) -> Result<Proved, Lacks> {
        let mut lacks = Lacks::default();
        let mut asked = FuturesUnordered::new();
        let mut order = order.into_iter();
        let mut stripes = Stripes::default();
        let code =
            self.cluster.view().and_then(|view| view.layout.partition(body.name.partition()).coding.code());
        let mut was_piece = false;
        loop {
            let missing = stripes.missing().or(code.map(|code| code.data_shards())).unwrap_or(1).max(1);
            let more = missing.saturating_sub(asked.len()).max(usize::from(!std::mem::take(&mut was_piece)));
            let patience = if order.len() > 0 { Instant::now() + READ_PATIENCE } else { until };
            let next = order.by_ref().take(more);
            asked.extend(next.map(|node| async move { (node, self.chunk_of(ask, node, body, index).await) }));
            // What comes with a proof from this node's own disk was compared with it as it was read.
            let is_good =
                |node, chunk: &Proved| node == self.cluster.me && !chunk.proof.is_empty() || is_good(chunk);
            match timeout_at(patience.min(until), asked.next()).await {
                Ok(Some((node, Ok(Sent::Piece(piece))))) => {
                    match stripes.add(body, piece) {
                        Some(Rebuilt::Proved(chunk)) => return Ok(chunk),
                        Some(Rebuilt::Unproved(chunk)) if is_good(node, &chunk) => return Ok(chunk),
                        _ => {}
                    }
                    lacks.pieces.insert(node);
                    was_piece = true;
                }
                Ok(Some((node, Ok(Sent::Chunk(chunk))))) if is_good(node, &chunk) => return Ok(chunk),
                // That replica has not sealed it, and has not said that it is the object's.
                Ok(Some((_, Ok(Sent::Chunk(chunk)))))
                    if chunk.proof.is_empty() && body.shape().chunks() > 1 => {}
                Ok(Some((node, Ok(_)))) => self.on_wrong_chunk(node, body, index),
                Ok(Some((node, Err(Some(Code::NotFound))))) => drop(lacks.nodes.insert(node)),
                Ok(Some((node, Err(Some(Code::Integrity))))) => drop(lacks.corrupt.insert(node)),
                Ok(Some((_, Err(None)))) => lacks.is_any_silent = true,
                Ok(Some(_)) => {}
                Ok(None) => return Err(lacks),
                Err(_) if Instant::now() >= until => return Err(Lacks { is_any_silent: true, ..lacks }),
                Err(_) => sometimes!("a replica takes long to give a chunk, and another one is asked too"),
            }
        }
    }

    fn on_wrong_chunk(&self, from: NodeId, body: &LargeBody, index: u64) {
        self.wrong_chunks.inc();
        tracing::warn!(%from, name = %body.name, chunk = index, "a received chunk does not match the object's hash");
    }

    /// One peer's chunk, not verified yet. Errors with the peer's code, if it gives one in time.
    pub(crate) async fn chunk_of_peer(
        &self,
        node: NodeId,
        body: &LargeBody,
        index: u64,
    ) -> Result<Proved, Option<Code>> {
        let ask = |node, ask| self.ask_peer(node, ask);
        match timeout(FETCH_TIME, self.chunk_of(&ask, node, body, index)).await.unwrap_or(Err(None))? {
            Sent::Chunk(chunk) => Ok(chunk),
            Sent::Piece(_) => Err(Some(Code::NotFound)),
        }
    }

    /// What a replica has of a chunk. Errors with the code that it gives, if it gives one.
    async fn chunk_of(
        &self,
        ask_replica: &AskReplica<'_>,
        node: NodeId,
        body: &LargeBody,
        index: u64,
    ) -> Result<Sent, Option<Code>> {
        let ask = Ask::ReadChunk(read_request(body, index));
        match ask_replica(node, ask).await.unwrap_or(Err(LinkError)) {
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
                Ok(Sent::Chunk(Proved { bytes: chunk.body, proof }))
            }
            Ok(Reply::Piece(piece)) => {
                let piece = piece_from_wire(piece).filter(|sent| sent.piece.index == index);
                piece.map(Sent::Piece).ok_or_else(|| {
                    self.on_wrong_chunk(node, body, index);
                    None
                })
            }
            Ok(Reply::Error(detail)) => Err(Error::try_from(detail).ok().map(|error| error.code)),
            _ => Err(None),
        }
    }
}

/// The hashes of a proof on the wire.
pub(crate) fn proof_from_wire(bytes: &[u8]) -> Result<Vec<Hash>, Invalid> {
    bytes.chunks(32).map(hash_from_slice).collect()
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

pub(crate) fn read_request(body: &LargeBody, index: u64) -> v1::ReadChunkRequest {
    v1::ReadChunkRequest {
        bucket: body.name.bucket.as_str().to_owned(),
        key: body.name.key.as_str().to_owned(),
        upload: body.upload.to_bytes().to_vec().into(),
        size: body.size,
        hash: body.hash.to_vec().into(),
        index,
        ..v1::ReadChunkRequest::default()
    }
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
