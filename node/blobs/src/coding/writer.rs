//! Writes and seals an upload as shards. That needs every voter: if one is away, full or late, the caller has a majority store full copies.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::coding::Replica;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::{CHUNK_BYTES, Hash};
use holdfast_core::ids::{NodeId, ObjectName, UploadId};
use holdfast_core::sometimes;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::Cluster;
use node_cluster::peer::LinkError;
use node_storage::LargeBody;
use node_storage::uploads::Piece;
use tokio::time::{Instant, sleep};

use super::stripe::piece_to_wire;
use super::{are_all_up, replica_of, unless_suspected};
use crate::RETRY_PAUSE;
use crate::asking::ask_majority;
use crate::fetcher::AskReplica;
use crate::replicator::seal_request;

/// Once a majority is done, a voter that is slow but not suspected has this long. Giving it up makes the others write full copies,
/// which a busy cluster can least afford.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(5);

/// One request to all voters of a coded partition.
pub(crate) struct ShardWriter<'a> {
    cluster: &'a Cluster,
    replica: Replica,
    ask: &'a AskReplica<'a>,
}

impl<'a> ShardWriter<'a> {
    /// `None`: the partition is not coded, or a voter is known to be away or full.
    pub(crate) fn of(cluster: &'a Cluster, name: &ObjectName, ask: &'a AskReplica<'a>) -> Option<Self> {
        let view = cluster.view()?;
        view.layout.partition(name.partition()).coding.code()?;
        let replica = replica_of(cluster, name.partition())?;
        let is_full = |node: &NodeId| view.nodes.get(node).is_some_and(|entry| entry.full);
        let is_ready = are_all_up(cluster, &replica) && !replica.quorum().voters().iter().any(is_full);
        sometimes!(!is_ready, "a coded partition takes full copies, since a voter is away or full");
        is_ready.then_some(Self { cluster, replica, ask })
    }

    /// Returns whether every voter has its piece. `hash` must be verified. Errors if a majority refuses, or does not answer.
    pub(crate) async fn write(
        &self,
        name: &ObjectName,
        upload: UploadId,
        chunk: HashedChunk<'_>,
        deadline: Instant,
    ) -> Result<bool, Error> {
        let coding = &self.replica.place().coding;
        // The hash of a body's only chunk is another one, which nobody could derive from a piece.
        let is_only = chunk.index == 0 && (chunk.bytes.len() as u64) < CHUNK_BYTES;
        let Some(code) = coding.code().filter(|_| !is_only) else { return Ok(false) };
        let pieces = Piece::encode_all(code, chunk.index, chunk.hash, chunk.bytes);
        let request = |node| {
            let position = coding.position_of(node).expect("every voter has a slot");
            Ask::WritePiece(v1::WritePiece {
                bucket: name.bucket.as_str().to_owned(),
                key: name.key.as_str().to_owned(),
                upload: upload.to_bytes().to_vec().into(),
                piece: Some(piece_to_wire(&pieces[usize::from(position.slot.0)], &[])),
            })
        };
        let is_written = self.ask_all(request, deadline).await?;
        sometimes!(!is_written, "a voter misses its piece, and the whole chunk is sent");
        Ok(is_written)
    }

    /// Returns whether every voter has sealed its shard, or a full copy. Errors as [`Self::write`] does.
    pub(crate) async fn seal(&self, body: &LargeBody, deadline: Instant) -> Result<bool, Error> {
        if body.shape().chunks() == 1 {
            return Ok(false);
        }
        let request = |_| Ask::Seal(v1::Seal { as_shard: true, ..seal_request(body) });
        let is_sealed = self.ask_all(request, deadline).await?;
        sometimes!(is_sealed, "every voter has sealed its shard");
        sometimes!(!is_sealed, "a voter misses the seal of its shard, and the others restore full copies");
        Ok(is_sealed)
    }

    async fn ask_all(&self, request: impl Fn(NodeId) -> Ask, deadline: Instant) -> Result<bool, Error> {
        let quorum = Arc::new(self.replica.quorum().clone());
        // The other half is for the full copies.
        let patience = STRAGGLER_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()) / 2);
        let ask = |node| self.ask_while_up(node, request(node));
        let replies = ask_majority(|| Ok(quorum.clone()), ask, patience, deadline).await?;
        let done = replies.iter().filter(|(_, reply)| !matches!(reply, Reply::ConfigUnknown(_)));
        Ok(done.count() == quorum.voters().len())
    }

    /// Asks again after a passing failure. A link for bytes refuses the request that opens it.
    async fn ask_while_up(&self, node: NodeId, request: Ask) -> Result<Reply, LinkError> {
        let answer = async {
            loop {
                match (self.ask)(node, request.clone()).await {
                    Ok(Ok(Reply::Error(detail))) if is_overload(&detail) => {}
                    Ok(Ok(reply)) => return reply,
                    _ => {}
                }
                sleep(RETRY_PAUSE).await;
            }
        };
        unless_suspected(self.cluster, node, answer).await.ok_or(LinkError)
    }
}

/// A chunk whose hash this node has computed.
pub(crate) struct HashedChunk<'a> {
    pub(crate) index: u64,
    pub(crate) hash: Hash,
    pub(crate) bytes: &'a Bytes,
}

fn is_overload(detail: &v1::ErrorDetail) -> bool {
    Error::try_from(detail.clone()).is_ok_and(|error| error.code == Code::Overloaded)
}
