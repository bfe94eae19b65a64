//! A connection that can be ended from outside, once the secret that authenticated it is withdrawn.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use node_env::BoxIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// Reads from the connection fail once the sender has sent.
pub(crate) fn revocable(io: BoxIo) -> (BoxIo, oneshot::Sender<()>) {
    let (sender, signal) = oneshot::channel();
    (Box::new(Revocable { io, signal, is_revoked: false }), sender)
}

struct Revocable {
    io: BoxIo,
    signal: oneshot::Receiver<()>,
    is_revoked: bool,
}

impl AsyncRead for Revocable {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.signal.is_terminated() {
            self.is_revoked = Pin::new(&mut self.signal).poll(cx) == Poll::Ready(Ok(()));
        }
        if self.is_revoked {
            return Poll::Ready(Err(io::Error::other("the secret behind this connection was rotated out")));
        }
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl AsyncWrite for Revocable {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
