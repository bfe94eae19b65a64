//! Opens a connection to a peer, and exchanges greetings on it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::NodeId;
use holdfast_core::sometimes;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Request;
use holdfast_proto::v1::{self, PeerReplies, PeerRequest};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Identity;
use super::frames::Frames;
use super::gate::{Holder, REFUSED};
use super::outbox::{Outbox, OutboxWriter, outbox};
use node_env::counted::{Counted, Moved};
use node_env::{BoxIo, Env};

/// How long a TCP connection may take to come up. It is short, so that the end of a network partition is noticed soon.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long TLS and the greetings may take at a first attempt.
const HANDSHAKE_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// How long they may take at most, at either end.
pub(super) const HANDSHAKE_TIMEOUT_MAX: Duration = Duration::from_secs(10);

/// Dials one peer, again and again, without overloading either end.
///
/// When many nodes start together, their handshakes compete for the CPU. If all began at once with a fixed timeout, each
/// would be abandoned half done and retried for ever. So dials take turns, and the timeout doubles while it expires.
pub(super) struct Dialer {
    /// Shared by a node's links.
    turns: Arc<Semaphore>,
    handshake_timeout: Duration,
    /// The peer may be dead or hung, so it takes no turn from the others.
    has_timed_out: bool,
}

/// Why a dial has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    #[error("connection timed out")]
    ConnectTimeout,
    #[error("handshake timed out")]
    HandshakeTimeout,
    #[error("{0}")]
    Failed(String),
}

impl Dialer {
    pub(super) fn new(turns: Arc<Semaphore>) -> Self {
        Self { turns, handshake_timeout: HANDSHAKE_TIMEOUT_MIN, has_timed_out: false }
    }

    pub(super) async fn dial(
        &mut self,
        env: &Env,
        me: &Identity,
        node: NodeId,
        address: &str,
    ) -> Result<Connection, DialError> {
        let _turn = if self.has_timed_out { None } else { self.turns.acquire().await.ok() };
        let dialed = dial(env, me, node, address, self.handshake_timeout).await;
        self.has_timed_out = matches!(dialed, Err(DialError::ConnectTimeout | DialError::HandshakeTimeout));
        self.handshake_timeout = match dialed {
            Err(DialError::HandshakeTimeout) => (self.handshake_timeout * 2).min(HANDSHAKE_TIMEOUT_MAX),
            _ => HANDSHAKE_TIMEOUT_MIN,
        };
        dialed
    }
}

/// A greeted connection.
pub(super) struct Connection {
    pub(super) outbox: Outbox<PeerRequest>,
    pub(super) writer: OutboxWriter<PeerRequest>,
    pub(super) frames: Frames,
    pub(super) pong: v1::Pong,
    pub(super) moved: Arc<Moved>,
}

/// The process that answers at `address` as `node`, if one does.
pub async fn running_at(env: &Env, cluster: &str, node: NodeId, address: &str) -> Option<Holder> {
    let me = Identity { cluster: cluster.to_owned(), node, life: 0, gate: Arc::default() };
    let pong = dial(env, &me, node, address, HANDSHAKE_TIMEOUT_MIN).await.ok()?.pong;
    Some(Holder { peer_address: address.to_owned(), ..pong.standing.unwrap_or_default().into() })
}

/// Connects and checks that the right node of the right cluster answers.
async fn dial(
    env: &Env,
    me: &Identity,
    node: NodeId,
    address: &str,
    handshake_timeout: Duration,
) -> Result<Connection, DialError> {
    let io = timeout(CONNECT_TIMEOUT, env.net.connect(address.to_owned()))
        .await
        .inspect_err(|_| sometimes!("a peer cannot be connected to in time"))
        .map_err(|_| DialError::ConnectTimeout)?
        .inspect_err(|_| sometimes!("a peer refuses to be connected to"))
        .map_err(|error| DialError::Failed(format!("cannot connect: {error}")))?;
    let moved = Arc::new(Moved::default());
    let io: BoxIo = Box::new(Counted { inner: io, moved: moved.clone() });
    let (reads, writes) = tokio::io::split(io);
    let mut frames = Frames::new(reads);
    let (outbox, mut writer) = outbox(writes);
    outbox.push(PeerRequest { id: 0, body: Some(Request::Ping(me.greeting())), ..PeerRequest::default() });
    let greeting = async {
        tokio::select! {
            broken = writer.write() => Err(broken.err().unwrap_or_else(|| io::ErrorKind::BrokenPipe.into())),
            first = frames.next::<PeerReplies>() => first,
        }
    };
    let first = timeout(handshake_timeout, greeting)
        .await
        .inspect_err(|_| sometimes!("a peer takes a connection and says nothing"))
        .map_err(|_| DialError::HandshakeTimeout)?
        .map_err(|error| DialError::Failed(format!("handshake failed: {error}")))?;
    match first.and_then(|frame| frame.replies.into_iter().next()).and_then(|reply| reply.body) {
        Some(Reply::Pong(pong)) if NodeId::from_slice(&pong.node) == Ok(node) => {
            Ok(Connection { outbox, writer, frames, pong, moved })
        }
        Some(Reply::Pong(_)) => Err(DialError::Failed("another node answers at this address".to_owned())),
        Some(Reply::Error(error)) => {
            if error.code == REFUSED {
                // The first reason is enough.
                let _ = me.gate.refused.set(error.message.replace(char::is_control, " "));
            }
            Err(DialError::Failed(error.message))
        }
        _ => Err(DialError::Failed("unexpected handshake message".to_owned())),
    }
}
