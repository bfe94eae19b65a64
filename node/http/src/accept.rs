//! The accept loop of the client port.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::sometimes;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::Service;
use hyper_util::rt::TokioTimer;
use hyper_util::server::conn::auto::Builder;
use node_env::{Listener, tasks};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;

use super::body::MESSAGE_BYTES_MAX;
use super::connection::serve_one;
use crate::caller::Remote;
use crate::metrics::Metrics;

/// Connections at a time, where the network allows so many; more wait in the operating system's queue.
pub const CONNECTIONS_MAX: usize = 8192;
/// HTTP/1.1: time for a request's headers, which is also how long a connection may stay idle.
const HEADER_TIME_MAX: Duration = Duration::from_secs(75);
/// HTTP/1.1 headers in all. hyper's own bound is larger than any client needs.
pub(crate) const HEADER_BYTES_MAX: usize = 64 << 10;
/// HTTP/2: a silent peer is pinged this often, so that one which is gone [shows](super::stall).
const PING_EVERY: Duration = Duration::from_secs(20);
/// hyper must not judge that: on a slow link a ping waits behind megabytes of responses.
const PING_TIMEOUT: Duration = Duration::from_secs(86_400);
/// HTTP/2 requests at a time on one connection.
const STREAMS_MAX: u32 = 1024;
/// HTTP/2 flow control: one largest body in flight per request, some of them per connection. A put that waits
/// for its disks holds a whole window.
pub(crate) const STREAM_WINDOW_BYTES: u32 = MESSAGE_BYTES_MAX as u32;
/// Twice the default: half the work for a large body.
const FRAME_BYTES: u32 = 32 << 10;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// After an accept that failed (out of file descriptors, for one), wait before the next: it would fail at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Serves `listener`, to `connections_max` clients at a time, until `stop`, then lets requests in flight finish, for at
/// most `grace`.
pub async fn serve_connections<S>(
    mut listener: Box<dyn Listener>,
    service: S,
    metrics: Metrics,
    connections_max: usize,
    stop: CancellationToken,
    grace: Duration,
) where
    S: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    let builder = Arc::new(builder());
    let connections = TaskTracker::new();
    let room = Arc::new(Semaphore::new(connections_max.min(CONNECTIONS_MAX)));
    // They end with this, also when it is dropped in the middle.
    let cut = CancellationToken::new();
    let _cut = cut.clone().drop_guard();
    loop {
        let permit = tokio::select! {
            permit = room.clone().acquire_owned() => permit.expect("the semaphore is never closed"),
            () = stop.cancelled() => break,
        };
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = stop.cancelled() => break,
        };
        let (io, remote) = match accepted {
            Ok((io, from)) => (io, Remote::parse(&from)),
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let guard = metrics.begin_connection();
        let (builder, service, stop, cut) = (builder.clone(), service.clone(), stop.clone(), cut.clone());
        tasks::spawn(connections.track_future(async move {
            tokio::select! {
                () = serve_one(&builder, io, remote, service, stop) => {}
                () = cut.cancelled() => {}
            }
            drop((guard, permit));
        }));
    }
    drop(listener);
    connections.close();
    if timeout(grace, connections.wait()).await.is_err() {
        sometimes!("a node stops while requests are under way, and cuts them off");
        tracing::warn!(
            connections = connections.len(),
            "shutdown timeout: aborting requests still in flight"
        );
        cut.cancel();
        connections.wait().await;
    }
}

fn builder() -> Builder<tasks::Executor> {
    let mut builder = Builder::new(tasks::Executor);
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIME_MAX)
        .max_buf_size(HEADER_BYTES_MAX)
        .half_close(false);
    builder
        .http2()
        .max_header_list_size(HEADER_BYTES_MAX as u32)
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_TIMEOUT)
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES);
    builder
}
