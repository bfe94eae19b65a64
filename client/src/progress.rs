//! When the last piece of an answer came, or of a large request went out: over a slow line that is no silence.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use holdfast_core::client::LARGE_BODY_BYTES;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, timeout};
use tonic::body::Body;
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

use crate::connect::{BoxIo, NodeChannel};
use crate::proxy;

/// While a large request goes out, it is looked so often whether its connection takes bytes.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// What is written in smaller pieces is no body: a ping, or a word about the window.
const PIECE_BYTES_MIN: usize = 1 << 10;

/// Shared by whoever waits for an answer and the channel that brings it.
#[derive(Clone)]
pub(crate) struct Progress {
    start: Instant,
    shared: Arc<Shared>,
    /// Its request takes long to send.
    is_large: bool,
}

/// Times are in milliseconds since `start`; 0: never.
#[derive(Default)]
struct Shared {
    last_ms: AtomicU64,
    /// Bytes of its answer so far.
    received: AtomicU64,
    /// Of a connection: when it last read a piece of a body.
    read_ms: AtomicU64,
    /// The connection, once the answer has begun. A frame of 1 MiB is handed over only whole, which takes a slow link minutes.
    line: OnceLock<Arc<Self>>,
}

impl Progress {
    /// Of a request with so many bytes.
    pub(crate) fn new(start: Instant, bytes: usize) -> Self {
        Self { start, shared: Arc::default(), is_large: bytes as u64 >= LARGE_BODY_BYTES }
    }

    /// Waits for an answer. Until it comes, what goes out on the line is taken for a sign of life of a large request.
    async fn until<T>(&self, line: &Self, answer: impl Future<Output = T>) -> T {
        if !self.is_large {
            return answer.await;
        }
        let mut answer = pin!(answer);
        loop {
            if let Ok(answer) = timeout(LOOK_EVERY, &mut answer).await {
                return answer;
            }
            self.shared.last_ms.fetch_max(line.shared.last_ms.load(Ordering::Relaxed), Ordering::Relaxed);
        }
    }

    pub(crate) fn last_ms(&self) -> Option<u64> {
        let read_ms = self.shared.line.get().map_or(0, |line| line.read_ms.load(Ordering::Relaxed));
        Some(self.shared.last_ms.load(Ordering::Relaxed).max(read_ms)).filter(|ms| *ms > 0)
    }

    pub(crate) fn received_bytes(&self) -> u64 {
        self.shared.received.load(Ordering::Relaxed)
    }

    fn note(&self) {
        self.shared.last_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// The same channel, which notes what comes for requests that carry a [`Progress`]. `line`: what goes out on its
/// connection. `base`: the path of its endpoint.
pub(crate) fn watched(channel: NodeChannel, line: Progress, base: Arc<str>) -> NodeChannel {
    let call = move |request: Request<Body>| {
        let (channel, line, base) = (channel.clone(), line.clone(), base.clone());
        let progress = request.extensions().get::<Progress>().cloned();
        async move {
            let request = proxy::fitted(request, &base).await?;
            let Some(progress) = progress else { return channel.oneshot(request).await };
            let response: Response<Body> =
                proxy::checked(progress.until(&line, channel.oneshot(request)).await?)?;
            progress.note();
            progress.shared.line.get_or_init(|| line.shared);
            Ok(response.map(|body| {
                Body::new(body.map_frame(move |frame| {
                    progress
                        .shared
                        .received
                        .fetch_add(frame.data_ref().map_or(0, |data| data.len() as u64), Ordering::Relaxed);
                    progress.note();
                    frame
                }))
            }))
        }
    };
    BoxCloneSyncService::new(tower::service_fn(call))
}

/// A connection that notes when it moves a piece of a body.
pub(crate) struct Noted {
    pub(crate) io: BoxIo,
    pub(crate) line: Progress,
}

impl Noted {
    fn note(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if matches!(written, Poll::Ready(Ok(PIECE_BYTES_MIN..))) {
            self.line.note();
        }
        written
    }
}

impl AsyncRead for Noted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.io).poll_read(cx, buf);
        if buf.filled().len() >= before + PIECE_BYTES_MIN {
            self.line.shared.read_ms.store(self.line.now_ms(), Ordering::Relaxed);
        }
        read
    }
}

impl AsyncWrite for Noted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.io).poll_write(cx, buf);
        self.note(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.io).poll_write_vectored(cx, bufs);
        self.note(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}
