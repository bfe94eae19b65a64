//! Closes a connection without losing what was sent on it.
//!
//! A closed socket answers further input, such as HTTP/2's window updates, with a reset, and that discards the data which
//! the client has not read yet. So the port takes the socket back from hyper, and reads until the client closes too.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use node_env::BoxIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::time::timeout;

/// A client that only reads sends far less, for far less time.
const INPUT_BYTES_MAX: usize = 4 << 20;
const TIME_MAX: Duration = Duration::from_secs(600);

/// Has the connection once its borrower has dropped it.
#[derive(Clone, Default)]
pub(crate) struct Returned(Arc<Mutex<Option<BoxIo>>>);

struct Lent {
    /// `None` only while it is dropped.
    io: Option<BoxIo>,
    to: Returned,
}

/// The same connection, which comes back when it is dropped.
pub(crate) fn lend(io: BoxIo) -> (BoxIo, Returned) {
    let returned = Returned::default();
    (Box::new(Lent { io: Some(io), to: returned.clone() }), returned)
}

/// Ends the sending side, and discards input until the client closes or is silent for `silence`.
pub(crate) async fn linger(io: &mut BoxIo, silence: Duration) {
    let lingering = async {
        timeout(silence, io.shutdown()).await.ok()?.ok()?;
        let (mut buffer, mut left) = (vec![0; 4096], INPUT_BYTES_MAX);
        while let read @ 1.. = timeout(silence, io.read(&mut buffer)).await.ok()?.ok()? {
            left = left.checked_sub(read)?;
        }
        Some(())
    };
    drop(timeout(TIME_MAX, lingering).await);
}

impl Returned {
    pub(crate) fn take(&self) -> Option<BoxIo> {
        self.0.lock().take()
    }
}

impl Lent {
    fn io(self: Pin<&mut Self>) -> Pin<&mut BoxIo> {
        Pin::new(self.get_mut().io.as_mut().expect("it is there until the drop"))
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        *self.to.0.lock() = self.io.take();
    }
}

impl AsyncRead for Lent {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.io().poll_read(cx, buf)
    }
}

impl AsyncWrite for Lent {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.io().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.io().poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.as_ref().is_some_and(AsyncWrite::is_write_vectored)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.io().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.io().poll_shutdown(cx)
    }
}
