//! Opens a connection to a peer, and exchanges greetings on it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::NodeId;
use holdfast_core::sometimes;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Request;
use holdfast_proto::v1::{self, PeerReplies, PeerRequest};
use tokio::time::timeout;

use super::Identity;
use super::frames::Frames;
use super::gate::{Holder, REFUSED};
use super::outbox::{Outbox, OutboxWriter, outbox};
use node_env::counted::{Counted, Moved};
use node_env::{BoxIo, Env};

/// How long a connection may take to come up.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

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
    let pong = dial(env, &me, node, address).await.ok()?.pong;
    Some(Holder { peer_address: address.to_owned(), ..pong.standing.unwrap_or_default().into() })
}

/// Connects and checks that the right node of the right cluster answers.
pub(super) async fn dial(
    env: &Env,
    me: &Identity,
    node: NodeId,
    address: &str,
) -> Result<Connection, String> {
    let io = timeout(CONNECT_TIMEOUT, env.net.connect(address.to_owned()))
        .await
        .inspect_err(|_| sometimes!("a peer cannot be connected to in time"))
        .map_err(|_| "connection timed out".to_owned())?
        .inspect_err(|_| sometimes!("a peer refuses to be connected to"))
        .map_err(|error| format!("cannot connect: {error}"))?;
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
    let first = timeout(CONNECT_TIMEOUT, greeting)
        .await
        .inspect_err(|_| sometimes!("a peer takes a connection and says nothing"))
        .map_err(|_| "handshake timed out".to_owned())?
        .map_err(|error| format!("handshake failed: {error}"))?;
    match first.and_then(|frame| frame.replies.into_iter().next()).and_then(|reply| reply.body) {
        Some(Reply::Pong(pong)) if NodeId::from_slice(&pong.node) == Ok(node) => {
            Ok(Connection { outbox, writer, frames, pong, moved })
        }
        Some(Reply::Pong(_)) => Err("another node answers at this address".to_owned()),
        Some(Reply::Error(error)) => {
            if error.code == REFUSED {
                // The first reason is enough.
                let _ = me.gate.refused.set(error.message.replace(char::is_control, " "));
            }
            Err(error.message)
        }
        _ => Err("unexpected handshake message".to_owned()),
    }
}
