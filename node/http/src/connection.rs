//! One connection of the client port, from its first byte to its close.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast_core::sometimes;
use http::{Request, Response, Version};
use hyper::body::Incoming;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::Builder;
use node_env::counted::{Counted, Moved};
use node_env::{BoxIo, tasks};
use node_objects::Charge;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

use super::caller::Remote;
use super::connection_limit::Seat;
use super::leaving::{Leaving, Waiting};
use super::linger::{lend, linger};
use super::stall::{LOOK_EVERY, Look, Stalls, Verdict};

/// A connection that has not sent a request line's worth of bytes by then is closed.
const FIRST_BYTES_WITHIN: Duration = Duration::from_secs(10);
/// Shortest beginning that tells HTTP/1.1 from HTTP/2: the latter's preface.
const FIRST_BYTES: usize = 24;
/// How long a client may be silent while a closed connection waits for it. A stopping node has less time, and waits only
/// for one that has lately been sent more than the second figure.
const LINGER: Duration = Duration::from_secs(30);
const LINGER_AT_STOP: (Duration, usize) = (Duration::from_secs(1), 64 << 10);

/// What the requests of one connection share, among their extensions.
#[derive(Default)]
pub(crate) struct Line {
    pub(crate) moved: Arc<Moved>,
    /// Its place among the connections of its latest caller.
    pub(crate) seat: Mutex<Option<Seat>>,
    /// It is to take no more requests.
    pub(crate) refused: Notify,
    is_http1: AtomicBool,
}

/// Serves a connection to its end.
pub(crate) async fn serve_one<S>(
    builder: &Builder<tasks::Executor>,
    io: BoxIo,
    remote: Remote,
    service: S,
    stop: CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible> + Send + 'static,
    S::Future: Send + 'static,
{
    let (line, waiting, (io, returned)) = (Arc::new(Line::default()), Waiting::default(), lend(io));
    let io = TokioIo::new(Counted { inner: io, moved: line.moved.clone() });
    let (of_requests, answers) = (line.clone(), waiting.clone());
    let service = service_fn(move |mut request: Request<Incoming>| {
        of_requests.is_http1.store(request.version() < Version::HTTP_2, Ordering::Relaxed);
        request.extensions_mut().insert(remote);
        request.extensions_mut().insert(of_requests.clone());
        let (answering, waiting) = (service.call(request), answers.clone());
        async move {
            let mut response = answering.await?;
            let charge = response.extensions_mut().remove::<Arc<Charge>>();
            Ok::<_, Infallible>(response.map(|body| Body::new(Leaving::new(body, &waiting, charge))))
        }
    });
    let (mut connection, mut stalls) = (Box::pin(builder.serve_connection(io, service)), Stalls::default());
    let look = sleep(FIRST_BYTES_WITHIN);
    tokio::pin!(look);
    let mut is_stopping = false;
    loop {
        tokio::select! {
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    // Clients go away all the time: worth a line only to one who looks for it.
                    tracing::debug!(error, "a client connection ended with an error");
                }
                break;
            }
            () = &mut look => {
                let now = line.look(&waiting);
                match stalls.on_look(now) {
                    _ if now.received < FIRST_BYTES => return,
                    Verdict::Keep => {}
                    Verdict::Drain => connection.as_mut().graceful_shutdown(),
                    Verdict::Close => return tracing::debug!("closing a connection: the client has stalled"),
                }
                look.as_mut().reset(Instant::now() + LOOK_EVERY);
            }
            () = line.refused.notified() => connection.as_mut().graceful_shutdown(),
            () = stop.cancelled(), if !is_stopping => {
                sometimes!("a node stops while a client is connected");
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
    drop((connection, line.seat.lock().take()));
    let Some(mut io) = returned.take() else { return };
    let is_done = stop.run_until_cancelled(linger(&mut io, LINGER)).await.is_some();
    if !is_done && stalls.sent_since_look(line.moved.sent.load(Ordering::Relaxed)) > LINGER_AT_STOP.1 {
        linger(&mut io, LINGER_AT_STOP.0).await;
    }
}

impl Line {
    fn look(&self, waiting: &Waiting) -> Look {
        Look {
            sent: self.moved.sent.load(Ordering::Relaxed),
            received: self.moved.received.load(Ordering::Relaxed),
            is_blocked: self.moved.is_blocked.load(Ordering::Relaxed),
            has_old_response: waiting.look(),
            is_pinged: !self.is_http1.load(Ordering::Relaxed),
        }
    }
}
