//! Cuts a request's body into the parts of an upload.
//!
//! When the connection closes midway, the bytes that have arrived become a part, so the sender need not repeat them. After a
//! stall the unfinished part is dropped: the sender may have resumed elsewhere.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, future, stream};
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_core::resumable::Progress;
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::{BodyStream, StreamBody};
use node_env::{tasks, trail};
use node_http::body::{BEHIND_MAX, broken, stalled};
use node_http::metrics::Metrics;
use node_http::pieces::{Piece, Room, in_pieces};
use node_http::streamed_put::new_body;
use node_objects::{Charge, NextPart, ObjectApi, RequestContext, ResumableUpload};
use tokio::time::timeout;
use tonic::body::Body;

/// Appends the body of one request.
pub(super) struct Appender {
    pub(super) api: Arc<ObjectApi>,
    pub(super) context: RequestContext,
    /// Held until the work has ended, which may be after the request has.
    pub(super) charge: Arc<Charge>,
    pub(super) metrics: Metrics,
    pub(super) if_broken: IfBroken,
}

/// What becomes of an upload whose request fails midway.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IfBroken {
    /// The sender can resume it.
    KeepBytes,
    /// The sender has not learnt its URL, so it would only take up the quota.
    Abort,
}

/// A body whose failure is its end. Each byte before that is in its right place.
struct EndsAtBreak(Body);

impl Appender {
    /// Answers the upload after the body's last byte.
    pub(super) async fn run(self, upload: ResumableUpload, body: Body) -> Result<ResumableUpload, Error> {
        // A closed connection drops its request's future.
        let appended = tasks::spawn(trail::carried(async move {
            let _held = &self.charge;
            let name = upload.name().clone();
            let id = upload.id();
            let appended = self.append_all(upload, body).await;
            if appended.is_err() && self.if_broken == IfBroken::Abort {
                // If this fails too, the upload expires.
                drop(self.api.multipart().resumable().abort(&self.context.renewed(), &name, id).await);
            }
            appended
        }));
        appended.await.unwrap_or(Err(Error::new(Code::OutcomeUnknown, "the node is stopping")))
    }

    async fn append_all(&self, mut upload: ResumableUpload, body: Body) -> Result<ResumableUpload, Error> {
        let start = upload.progress();
        let announced_end = body.size_hint().exact().map(|bytes| start.offset + bytes);
        let room = Room::of(&self.api, &self.context.principal);
        let mut received = 0;
        let body = if self.if_broken == IfBroken::KeepBytes { Body::new(EndsAtBreak(body)) } else { body };
        let pieces = in_pieces(body, BODY_BYTES_MAX, &room).map(move |piece| {
            let piece = piece?;
            self.metrics.count_bytes_in(piece.bytes.len());
            received += piece.bytes.len() as u64;
            within_length(start, received, piece)
        });
        let mut pieces = Box::pin(pieces.fuse());
        while let Some(first) = pieces.try_next().await? {
            let progress = upload.progress();
            let left = announced_end.unwrap_or(progress.length).saturating_sub(progress.offset);
            let further_pieces = (progress.part_bytes() / CHUNK_BYTES - 1) as usize;
            let mut first = Some(first);
            let part = NextPart {
                likely_size: Some(left.min(progress.part_bytes())),
                body: new_body(&mut first, pieces.by_ref().take(further_pieces).boxed()),
            };
            upload = self.api.multipart().resumable().append(&self.context.renewed(), upload, part).await?;
        }
        Ok(upload)
    }
}

/// Reads a body of unannounced size up to its first byte, so that an empty one is known to be empty.
pub(super) async fn empty_or_begun(body: Body) -> Result<Body, Error> {
    let mut frames = BodyStream::new(body)
        .try_skip_while(|frame| future::ok(frame.data_ref().is_none_or(Bytes::is_empty)));
    let first = timeout(BEHIND_MAX, frames.try_next()).await.map_err(|_| stalled())?;
    Ok(match first.map_err(|error| broken(&error.into()))? {
        None => Body::empty(),
        Some(first) => Body::new(StreamBody::new(stream::iter([Ok(first)]).chain(frames))),
    })
}

/// Refuses the piece that ends the file if more follows it, so that a body that is too long makes no object.
fn within_length(start: Progress, received: u64, piece: Piece) -> Result<Piece, Error> {
    start.check_fits(received + u64::from(!piece.is_last)).map(|()| piece)
}

impl http_body::Body for EndsAtBreak {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Poll::Ready(ready!(Pin::new(&mut self.0).poll_frame(cx)).filter(Result::is_ok))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}
