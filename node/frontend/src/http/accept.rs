//! The accept loop of the client port.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::sometimes;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use node_env::counted::{Counted, Moved};
use node_env::{BoxIo, Listener, tasks};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;

use super::body::{Charge, MESSAGE_BYTES_MAX};
use super::leaving::{Leaving, Waiting};
use crate::http::caller::Remote;
use crate::metrics::Metrics;

/// Connections at a time, where the network allows so many; more wait in the operating system's queue.
pub const CONNECTIONS_MAX: usize = 8192;
/// A connection that has not sent a request line's worth of bytes by then is closed.
const FIRST_BYTES_WITHIN: Duration = Duration::from_secs(10);
/// Shortest beginning that tells HTTP/1.1 from HTTP/2: the latter's preface.
const FIRST_BYTES: usize = 24;
/// A connection is looked at this often: of each answer the client must have taken something from one look to the next.
const LOOK_EVERY: Duration = Duration::from_secs(30);
/// Where so much has moved since the last look, others still use the connection: a proxy's carries many clients. Pings
/// are less.
const IN_USE_BYTES: usize = 16 << 10;
/// HTTP/1.1: time for a request's headers, which is also how long a connection may stay idle.
const HEADER_TIME_MAX: Duration = Duration::from_secs(75);
/// HTTP/1.1 headers in all. hyper's own bound is larger than any client needs.
const HEADER_BYTES_MAX: usize = 64 << 10;
/// HTTP/2: a peer that does not answer a ping within this time is gone.
const PING_EVERY: Duration = Duration::from_secs(20);
/// HTTP/2 requests at a time on one connection.
const STREAMS_MAX: u32 = 1024;
/// HTTP/2 flow control: one largest body in flight per request, some of them per connection. A put that waits
/// for its disks holds a whole window.
const STREAM_WINDOW_BYTES: u32 = MESSAGE_BYTES_MAX as u32;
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
        .keep_alive_timeout(PING_EVERY)
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES);
    builder
}

/// One connection, to its end.
async fn serve_one<S>(
    builder: &Builder<tasks::Executor>,
    io: BoxIo,
    remote: Remote,
    service: S,
    stop: CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible> + Send + 'static,
    S::Future: Send + 'static,
{
    let (moved, waiting) = (Arc::new(Moved::default()), Waiting::default());
    let io = TokioIo::new(Counted { inner: io, moved: moved.clone() });
    let answers = waiting.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(remote);
        let (answering, waiting) = (service.call(request), answers.clone());
        async move {
            let mut response = answering.await?;
            let charge = response.extensions_mut().remove::<Arc<Charge>>();
            Ok::<_, Infallible>(response.map(|body| Body::new(Leaving::new(body, &waiting, charge))))
        }
    });
    let connection = builder.serve_connection(io, service);
    tokio::pin!(connection);
    let look = sleep(FIRST_BYTES_WITHIN);
    tokio::pin!(look);
    let (mut stopping, mut silent, mut leaving, mut blocked_at, mut moved_before) =
        (false, true, false, None, 0);
    loop {
        tokio::select! {
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    // Clients go away all the time: worth a line only to one who looks for it.
                    tracing::debug!(error, "a client connection ended with an error");
                }
                return;
            }
            () = &mut look => {
                if silent && moved.received.load(Ordering::Relaxed) < FIRST_BYTES {
                    return;
                }
                silent = false;
                let sent = moved.sent.load(Ordering::Relaxed);
                let moved_now = sent.wrapping_add(moved.received.load(Ordering::Relaxed));
                let is_in_use = moved_now.wrapping_sub(moved_before) >= IN_USE_BYTES;
                moved_before = moved_now;
                let blocked = moved.is_blocked.load(Ordering::Relaxed).then_some(sent);
                let is_stuck = waiting.look() || (blocked.is_some() && blocked == blocked_at);
                blocked_at = blocked;
                if is_stuck && leaving && !is_in_use {
                    tracing::debug!("closing a connection: the client is not reading its response");
                    return;
                }
                if is_stuck {
                    // What else is under way on it may end, and nothing new begins.
                    leaving = true;
                    connection.as_mut().graceful_shutdown();
                }
                look.as_mut().reset(Instant::now() + LOOK_EVERY);
            }
            () = stop.cancelled(), if !stopping => {
                sometimes!("a node stops while a client is connected");
                stopping = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
}
