//! How connections are opened: over TCP, or by what the caller brings (the simulator's network).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
pub use holdfast_net::{BoxIo, Io};
use http::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::transport::Endpoint;
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

use crate::error::Error;
use crate::progress::{Noted, Progress};
use crate::tasks;
use crate::trust::Trust;

/// Carries calls to one node: what a gRPC client is made over. Where nothing was sent, the error's source is a
/// [`tonic::ConnectError`].
pub type NodeChannel = BoxCloneSyncService<Request<Body>, Response<Body>, Status>;

/// Opens connections.
pub trait Connect: Send + Sync + 'static {
    /// Opens a connection to `address` (`host:port`). May hang: the caller has a deadline. An error must mean that
    /// nothing was sent.
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>>;

    /// A channel to the node at `address` (`host:port`) that carries whole calls, in place of HTTP/2 over a connection.
    /// `None`, as for all real networks: there is no such thing.
    fn channel(&self, _address: &str) -> Option<NodeChannel> {
        None
    }
}

#[cfg(feature = "tcp")]
impl Connect for crate::Tcp {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        Box::pin(async move { Ok(Box::new(Self::open(&address).await?) as BoxIo) })
    }
}

/// How long a connection may take to come up. Operations have gone to another node long before.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A handshake takes two round trips, perhaps behind an upload.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// An HTTP/2 ping goes out this often while something is under way, so that a dead peer is noticed.
const KEEPALIVE_EVERY: Duration = Duration::from_secs(1);
/// A ping unanswered for this long ends the connection; a new one is made for the next request. Where a slow line is
/// full of a body, the ping waits behind it. Operations have gone to another node long before.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(300);
/// One whole body and more in flight without waiting for window updates.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// As much as there can be: streams bound what comes. With less, a few downloads that nobody goes on with would fill
/// it, and hold up every other call on the connection.
const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;
/// What a node hands to a connection at a time where the line is fast. Each frame is a system call at both ends.
const FRAME_BYTES: u32 = 1 << 20;

/// The channel to one node. Connects at its first request, and again whenever the connection is lost. `line` is told
/// when a connection takes bytes.
pub(crate) fn open(
    url: &str,
    connect: &Arc<dyn Connect>,
    trust: &Trust,
    line: Progress,
) -> Result<NodeChannel, Error> {
    let trust = url.starts_with("https://").then(|| trust.clone());
    let origin =
        url.parse().map_err(|error| Error::invalid(format!("{url} is not a valid node address: {error}")))?;
    // tonic would start TLS of its own for an https address.
    let endpoint = Endpoint::from_shared(url.replacen("https://", "http://", 1))
        .map_err(|error| Error::invalid(error.to_string()))?
        .origin(origin)
        .user_agent(concat!("holdfast/", env!("CARGO_PKG_VERSION")))
        .expect("name and version are plain ASCII")
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .http2_keep_alive_interval(KEEPALIVE_EVERY)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .executor(tasks::Executor);
    let uri = endpoint.uri();
    let host = uri.host().ok_or_else(|| Error::invalid(format!("{url} has no host")))?;
    let address = format!("{host}:{}", uri.port_u16().unwrap_or(if trust.is_some() { 443 } else { 80 }));
    if let Some(channel) = connect.channel(&address) {
        return Ok(channel);
    }
    let (connect, host) = (connect.clone(), host.to_owned());
    let connector = tower::service_fn(move |_| {
        let (connecting, line) = (connect.connect(address.clone()), line.clone());
        let (trust, host) = (trust.clone(), host.clone());
        async move {
            let io = timeout(CONNECT_TIMEOUT, connecting)
                .await
                .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "connection timed out"))??;
            let mut io: BoxIo = Box::new(Noted { io, line });
            if let Some(trust) = trust {
                io = timeout(HANDSHAKE_TIMEOUT, trust.handshake(io, &host, b"h2")).await??;
            }
            Ok::<_, io::Error>(TokioIo::new(io))
        }
    });
    let channel = endpoint.connect_with_connector_lazy(connector);
    Ok(BoxCloneSyncService::new(channel.map_err(|error| Status::from_error(Box::new(error)))))
}
