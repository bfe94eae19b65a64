//! Reads a file for `node put`, and fails if it is written to meanwhile: a mix of two states must not become an object.

use std::fs::{self, Metadata};
use std::io::{self, Seek as _};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

/// An open file, and its size and modification time when it was opened. Pipes and devices pass unchecked.
pub(super) struct Unchanged {
    reader: tokio::fs::File,
    /// The same open file, for its metadata.
    file: fs::File,
    pub(super) opened: Metadata,
    /// A read has failed because the file changed.
    pub(super) has_changed: bool,
}

impl Unchanged {
    pub(super) fn new(file: fs::File) -> io::Result<Self> {
        Ok(Self { reader: file.try_clone()?.into(), opened: file.metadata()?, file, has_changed: false })
    }

    /// Starts over; returns how many bytes had been read.
    pub(super) async fn rewind(&mut self) -> io::Result<u64> {
        let read = self.file.stream_position()?;
        tokio::io::AsyncSeekExt::rewind(&mut self.reader).await?;
        Ok(read)
    }
}

impl AsyncRead for Unchanged {
    /// Checks after each read, so also after the one that finds the end, which comes before the object is committed.
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.reader).poll_read(cx, to))?;
        let state = |meta: &Metadata| (meta.len(), meta.modified().ok());
        if self.opened.is_file() && state(&self.file.metadata()?) != state(&self.opened) {
            self.has_changed = true;
            return Poll::Ready(Err(io::Error::other("the file changed")));
        }
        Poll::Ready(Ok(()))
    }
}
