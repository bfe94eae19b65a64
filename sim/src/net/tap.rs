//! Records the requests that nodes send to their peers, and delivers them again later.
//!
//! A request can wait in a dead connection, a frozen process or a disk queue for any time, so replicas must tolerate
//! every old one. Faults alone rarely hold one back for a whole tombstone expiry or partition move.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use holdfast_proto::v1::peer_request::Body;
use holdfast_proto::v1::{PeerRequest, PeerRequests};
use node::env::{BoxIo, Listener, Net};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::io::AsyncWriteExt as _;
use tokio_util::codec::{Decoder as _, LengthDelimitedCodec};
use tokio_util::io::InspectWriter;

/// Long enough for the receiver to read the requests before their connection closes.
const LINGER: Duration = Duration::from_millis(100);

/// Everything written to one connection.
type Written = Arc<Mutex<BytesMut>>;

/// The recorded connections of one node, each with its address.
#[derive(Default)]
pub(crate) struct Tap {
    is_on: AtomicBool,
    connections: Mutex<Vec<(String, Written)>>,
}

impl Tap {
    /// Records the connections that are opened from now on.
    pub(crate) fn switch_on(&self) {
        self.is_on.store(true, Ordering::Relaxed);
    }

    /// Sends all recorded accepts, installs and purges again, over `net`.
    pub(crate) async fn redeliver(&self, net: &dyn Net) {
        let connections = self.connections.lock().clone();
        let each = connections.into_iter().map(async |(address, written)| {
            let requests = state_changes(written.lock().clone());
            if requests.len() > 1 {
                // The receiver may be down, or cut off.
                drop(tokio::time::timeout(2 * LINGER, send(net, address, requests)).await);
            }
        });
        futures_util::future::join_all(each).await;
    }
}

/// The connection's greeting, and its requests that change a replica.
fn state_changes(mut written: BytesMut) -> Vec<PeerRequest> {
    let (mut codec, mut kept) = (LengthDelimitedCodec::new(), Vec::new());
    while let Ok(Some(frame)) = codec.decode(&mut written) {
        for mut request in PeerRequests::decode(frame).map(|frame| frame.requests).unwrap_or_default() {
            match &mut request.body {
                // The sender was the current incarnation when it connected.
                Some(Body::Ping(ping)) if kept.is_empty() => {
                    ping.standing.iter_mut().for_each(|standing| standing.tokens.clear());
                }
                Some(Body::Accept(_) | Body::Install(_) | Body::Purge(_)) => {}
                _ => continue,
            }
            kept.push(request);
        }
    }
    kept
}

async fn send(net: &dyn Net, address: String, requests: Vec<PeerRequest>) -> io::Result<()> {
    let mut io = net.connect(address).await?;
    for request in requests {
        let frame = PeerRequests { requests: vec![request] }.encode_to_vec();
        io.write_all(&[&(frame.len() as u32).to_be_bytes(), &frame[..]].concat()).await?;
    }
    tokio::time::sleep(LINGER).await;
    Ok(())
}

/// A node's network, behind its tap.
pub(crate) struct Tapped(pub(crate) Arc<dyn Net>, pub(crate) Arc<Tap>);

impl Net for Tapped {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        let (connecting, tap) = (self.0.connect(address.clone()), self.1.clone());
        if !tap.is_on.load(Ordering::Relaxed) {
            return connecting;
        }
        Box::pin(async move {
            let (io, written) = (connecting.await?, Written::default());
            tap.connections.lock().push((address, written.clone()));
            Ok(Box::new(InspectWriter::new(io, move |bytes| written.lock().extend_from_slice(bytes)))
                as BoxIo)
        })
    }

    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        self.0.listen(address)
    }

    fn offer(&self, address: &str, service: node::env::Calls) {
        self.0.offer(address, service);
    }
}
