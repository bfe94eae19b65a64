//! Connections that shake hands at their first use. A slow handshake then delays no other connection of a listener, and
//! does not count against a dialer's connect timeout.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use node_env::{BoxIo, Listener};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::time::timeout;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of a TLS connection. A peer's plaintext frame starts with 0 or 1, and HTTP with a letter.
const TLS_HANDSHAKE: u8 = 0x16;

type Handshake = BoxFuture<'static, io::Result<BoxIo>>;

/// The connection that `handshake` yields. Its first read or write drives the handshake, and fails if that fails.
pub(crate) fn after(handshake: impl Future<Output = io::Result<BoxIo>> + Send + 'static) -> BoxIo {
    Box::new(Connection::Shaking(Box::pin(handshake)))
}

/// Passes each connection through `shake`, with whether it starts as TLS.
pub(crate) fn with_handshake(
    inner: Box<dyn Listener>,
    shake: impl Fn(BoxIo, bool) -> Handshake + Clone + Send + 'static,
) -> Box<dyn Listener> {
    Box::new(Shaking { inner, shake })
}

struct Shaking<F> {
    inner: Box<dyn Listener>,
    shake: F,
}

impl<F: Fn(BoxIo, bool) -> Handshake + Clone + Send + 'static> Listener for Shaking<F> {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>> {
        Box::pin(async move {
            let ((mut io, from), shake) = (self.inner.accept().await?, self.shake.clone());
            let handshake = timeout(HANDSHAKE_TIMEOUT, async move {
                let first = io.read_u8().await?;
                shake(Box::new(Connection::Open(io, Some(first))), first == TLS_HANDSHAKE).await
            });
            Ok((after(async { handshake.await? }), from))
        })
    }

    fn local_address(&self) -> io::Result<String> {
        self.inner.local_address()
    }
}

enum Connection {
    Shaking(Handshake),
    /// With a byte that was read ahead.
    Open(BoxIo, Option<u8>),
    Failed,
}

impl Connection {
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut BoxIo>>> {
        if let Self::Shaking(handshake) = self {
            let shaken = ready!(handshake.as_mut().poll(cx));
            *self = Self::Failed;
            *self = Self::Open(shaken?, None);
        }
        Poll::Ready(match self {
            Self::Open(io, _) => Ok(Pin::new(io)),
            _ => Err(io::ErrorKind::NotConnected.into()),
        })
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Self::Open(_, first) = &mut *self
            && let Some(first) = first.take_if(|_| buf.remaining() > 0)
        {
            buf.put_slice(&[first]);
            return Poll::Ready(Ok(()));
        }
        match ready!(ready!(self.poll_open(cx))?.poll_read(cx, buf)) {
            // A close without TLS's goodbye. HTTP and the peer protocol notice truncation by their own framing.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            read => Poll::Ready(read),
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_shutdown(cx)
    }
}
