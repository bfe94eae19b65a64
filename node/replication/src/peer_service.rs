//! Hands each replication request of a peer to the type that answers it.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::NodeId;
use holdfast_core::sometimes;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_blobs::Blobs;
use node_cluster::Cluster;
use node_env::{tasks, trail};
use node_storage::store::Store;
use tokio::time::Instant;

use crate::acceptor::{Acceptor, Respond};
use crate::forward;
use crate::forward::Arrived;
use crate::inventory::{list_ballots, list_ranges};
use crate::lister::Lister;
use crate::proposer::Proposer;
use crate::quorum_reader::QuorumReader;
use crate::router::{Done, Operation, Router};
use crate::usage::UsageReader;

/// Longest time a passed-on operation may take, whatever its asker says.
const FORWARD_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Answers peers.
pub struct PeerService {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) acceptor: Arc<Acceptor>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) router: Arc<Router>,
    pub(crate) reader: Arc<QuorumReader>,
    pub(crate) lister: Arc<Lister>,
    pub(crate) usage: Arc<UsageReader>,
    pub(crate) blobs: Arc<Blobs>,
}

impl PeerService {
    /// One request. `reply` is called exactly once.
    pub fn handle(self: &Arc<Self>, request: Ask, reply: Respond) {
        let or_error =
            |result: Result<Reply, Error>| result.unwrap_or_else(|error| Reply::Error((&error).into()));
        match request {
            Ask::Prepare(prepare) => {
                let proposer = self.proposer.clone();
                self.acceptor.on_prepare(
                    prepare,
                    move |partition, term| proposer.note_promised(partition, term),
                    reply,
                );
            }
            Ask::PollHints(poll) => reply(Reply::Hints(self.acceptor.hints.answer(&poll))),
            Ask::WakePoller(wake) => {
                if let Ok(node) = NodeId::from_slice(&wake.node) {
                    self.acceptor.hints.on_woken(node);
                }
                reply(self.pong());
            }
            Ask::ListQueue(asked) => reply(Reply::ListQueue(self.acceptor.backlog.list(&asked))),
            Ask::Read(read) => self.acceptor.on_read(read, reply),
            Ask::Accept(accept) => self.acceptor.on_accept(accept, reply),
            Ask::Install(install) => self.acceptor.on_install(install, reply),
            Ask::Purge(purge) => self.acceptor.on_purge(purge, reply),
            Ask::Forward(asked) => {
                let this = self.clone();
                tasks::spawn(trail::carried(
                    async move { reply(Reply::Forward(this.on_forward(asked).await)) },
                ));
            }
            Ask::ListLocal(list) if !self.lister.is_placed(list.placement_id) => {
                sometimes!("a listing meets a node that knows another layout");
                reply(Reply::ConfigUnknown(v1::ConfigUnknown {}));
            }
            Ask::ListLocal(list) => {
                let lister = self.lister.clone();
                self.store.aside(move |_| reply(or_error(lister.on_list(&list).map(Reply::ListLocal))));
            }
            Ask::ListBallots(list) => self.store.aside(move |store| {
                reply(or_error(list_ballots(store, &list).map(Reply::ListBallots)));
            }),
            Ask::ListRanges(list) => self.store.aside_for_long(move |store| {
                reply(or_error(list_ranges(store, &list).map(Reply::ListRanges)));
            }),
            Ask::CountUsage(_) | Ask::ListUploads(_) => {
                let usage = self.usage.clone();
                tasks::spawn(async move { reply(usage.answer(&request).await) });
            }
            Ask::Layout(theirs) => {
                let cluster = self.cluster.clone();
                tasks::spawn(async move { reply(Reply::Layout(cluster.on_layout_told(theirs).await)) });
            }
            Ask::WriteChunk(_)
            | Ask::WritePiece(_)
            | Ask::Holds(_)
            | Ask::Names(_)
            | Ask::CopyChunk(_)
            | Ask::Join(_)
            | Ask::KeepPartHashes(_)
            | Ask::ListChunks(_)
            | Ask::ReadChunk(_)
            | Ask::Abort(_)
            | Ask::Seal(_) => {
                self.blobs.answer(request, reply);
            }
            // The transport and the maintenance workers answer these before they come here.
            Ask::Ping(_) | Ask::Leaving(_) | Ask::Census(_) | Ask::Report(_) | Ask::Relay(_) => {
                reply(self.pong());
            }
        }
    }

    /// With the time: after a pong without it, the asker takes this node's clock for untrusted.
    fn pong(&self) -> Reply {
        let unix_ms = self.cluster.own_clock.read().unwrap_or(0);
        Reply::Pong(v1::Pong { unix_ms, ..self.cluster.peers.identity.pong() })
    }

    async fn on_forward(self: &Arc<Self>, asked: v1::Forward) -> v1::ForwardReply {
        let hops = asked.hops;
        let patience = Duration::from_millis(u64::from(asked.timeout_ms)).min(FORWARD_TIMEOUT_MAX);
        let deadline = Instant::now() + patience;
        let (name, arrived) = match forward::arrived(asked) {
            Ok(arrived) => arrived,
            Err(invalid) => {
                let error = v1::forward_reply::Result::Error((&Error::from(invalid)).into());
                return v1::ForwardReply { result: Some(error) };
            }
        };
        sometimes!(hops > 1, "a request is passed on a second time");
        if self.cluster.peers.is_leaving() {
            sometimes!("a request is passed on to a node that is stopping");
            let error = Error::new(Code::Unavailable, "this node is stopping");
            return forward::reply(&name, Err(error));
        }
        match arrived {
            Arrived::Operation(operation) => {
                forward::reply(&name, self.router.route(&name, &operation, hops, deadline).await)
            }
            Arrived::Plain(write) => {
                let object = write.object().cloned();
                let done = self.router.route(&name, &Operation::Write(write), hops, deadline).await;
                let now_unix_ms = || self.cluster.clock(name.partition()).stamp_unix_ms;
                forward::plain_reply(&name, object.as_deref(), done, now_unix_ms)
            }
            Arrived::Get { head_only } => {
                let record = self.reader.read(&name, head_only, hops, deadline).await;
                forward::reply(&name, record.map(Done::Record))
            }
        }
    }
}
