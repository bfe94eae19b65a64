//! What nodes say to each other: one long-lived stream for each ordered pair of nodes, many small messages a frame.
//!
//! * `link`: the asking end: connects, matches replies, notices a peer that is gone or hangs.
//! * `dial`: opens its connections. `gate`: judges the greetings.
//! * `links`: those to all peers.
//! * `exchange`: the answering end.
//! * `relay`: sends the requests for one machine's disks as one. `siblings`: answers them.
//! * `port`: the listener.
//! * `outbox`: the queue that turns messages into frames, and writes them.
//! * `frames`: the frames that arrive.
//!
//! Not gRPC: `docs/decisions/peer-transport.md` has the figures.

mod dial;
mod exchange;
mod frames;
mod gate;
pub mod link;
mod links;
mod outbox;
mod port;
mod relay;
mod siblings;

pub use dial::running_at;
pub use exchange::PeerHandler;
pub use gate::Gate;
pub use gate::{ACCEPT_STALE_FILE, Holder};
pub use link::{LinkError, LinkSignals, PeerLink};
pub use links::{Links, Opened};
pub use port::serve_peers;
pub(crate) use relay::Relay;
pub use siblings::Siblings;

use std::sync::Arc;

use holdfast_core::ids::NodeId;
use holdfast_core::limit::Limit;
use holdfast_proto::v1;

/// Who a node is to its peers.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The cluster's name.
    pub cluster: String,
    /// The node.
    pub node: NodeId,
    /// Another for each time that it starts.
    pub life: u64,
    /// Judges its peers' greetings.
    pub gate: Arc<Gate>,
}

impl Identity {
    fn greeting(&self) -> v1::Ping {
        v1::Ping {
            cluster: self.cluster.clone(),
            standing: Some(self.gate.standing()),
            node: self.node.to_bytes().to_vec().into(),
        }
    }

    /// The answer to a ping.
    pub fn pong(&self) -> v1::Pong {
        v1::Pong { node: self.node.to_bytes().to_vec().into(), life: self.life, ..v1::Pong::default() }
    }
}

/// What a request is called in traces.
fn span_name(request: &v1::peer_request::Body) -> &'static str {
    use v1::peer_request::Body;
    match request {
        Body::Prepare(_) => "peer/Prepare",
        Body::Read(_) => "peer/Read",
        Body::Accept(_) => "peer/Accept",
        Body::Install(_) => "peer/Install",
        Body::Forward(_) => "peer/Forward",
        Body::ListLocal(_) => "peer/List",
        Body::WriteChunk(_) => "peer/WriteChunk",
        Body::WritePiece(_) => "peer/WritePiece",
        Body::CopyChunk(_) => "peer/CopyChunk",
        Body::Join(_) => "peer/Join",
        Body::ReadChunk(_) => "peer/ReadChunk",
        Body::Seal(_) => "peer/Seal",
        _ => "peer/Other",
    }
}

/// Messages in one frame at most. Enough to fill the pipe, few enough that a frame never starves the others.
const FRAME_MESSAGES_MAX: Limit = Limit::new("messages per frame", 256, 4);
/// A frame is closed before its messages are longer than this together, but one of them always goes in. What overtakes
/// the others waits for one frame all the same.
const FRAME_BYTES_SOFT_MAX: usize = 128 << 10;
/// Largest frame: that of the largest message (a listing page, some 5 MiB), with room to spare.
const FRAME_BYTES_MAX: usize = 16 << 20;
