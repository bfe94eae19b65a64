//! Stores a decoded body as an object or a part. A wrong length or digest fails the body before anything is committed.

use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _, future, stream};
use holdfast_core::error::{Code, Error};
use holdfast_core::record::{BODY_BYTES_MAX, Object};
use holdfast_core::upload::OBJECT_BYTES_MAX;
use http_body::{Frame, SizeHint};
use node_env::Blocking;
use node_http::body::Guarded;
use node_http::pieces::{Piece, Room, pieces_of};
use node_http::streamed_put::new_body;
use node_objects::{MultipartUpload, NewPart, StreamedPut, Trailer, object_of, object_too_large};
use s3s::dto::StreamingBlob;
use s3s::stream::ByteStream as _;
use s3s::{S3ErrorCode, S3Result, s3_error};

use super::attributes::{self, Attributes};
use super::calls::Call;
use super::checksum::Digests;
use super::error::OrS3 as _;
use super::intake::Intake;

type Pieces<'a> = BoxStream<'a, Result<Piece, Error>>;

/// What a payload becomes.
pub(crate) enum Target<'a> {
    Object(StreamedPut),
    Part(&'a MultipartUpload, u32),
}

/// A body that is verified as it is read.
pub(crate) struct Payload {
    body: Measured,
    digests: Digests,
}

/// Fails unless it has its announced length.
struct Measured {
    source: BoxStream<'static, S3Result<Bytes>>,
    /// The announced bytes that have not arrived.
    remaining: Option<u64>,

    intake: Intake,
}

impl Payload {
    pub(crate) fn new(
        call: &Call,
        source: BoxStream<'static, S3Result<Bytes>>,
        size: Option<u64>,
        digests: Digests,
    ) -> Self {
        Self { body: Measured { source, remaining: size, intake: call.intake.clone() }, digests }
    }

    /// The body of the request.
    pub(crate) fn sent(call: &Call, body: Option<StreamingBlob>, digests: Digests) -> Self {
        let size = body.as_ref().map_or(Some(0), |body| body.remaining_length().exact());
        let metrics = call.backend.metrics.clone();
        let source = stream::iter(body)
            .flatten()
            // The intake has the cause.
            .map_err(|_| s3_error!(IncompleteBody))
            .inspect_ok(move |data| metrics.count_bytes_in(data.len()));
        Self::new(call, source.boxed(), size.map(|size| size as u64), digests)
    }

    /// Returns the head of what was stored.
    pub(crate) async fn store(self, call: &Call, target: Target<'_>) -> S3Result<Object> {
        let api = call.api();
        let announced = self.body.remaining;
        let size = announced.unwrap_or(0);
        let verified = OnceLock::new();
        if size > OBJECT_BYTES_MAX {
            return Err(object_too_large()).or_s3();
        }
        if let Target::Object(put) = &target {
            api.check_put(&call.context, put, size).await.or_s3()?;
            if size > BODY_BYTES_MAX as u64 {
                api.check_headers(&attributes::of_digests(String::new(), None)).or_s3()?;
                api.check_condition(&call.context, &put.name, put.condition).await.or_s3()?;
            }
        }
        // The intake times the client.
        let pieces =
            pieces_of(Guarded::untimed(self.body), BODY_BYTES_MAX, &Room::of(api, &call.context.principal));
        let mut pieces = digested(call, pieces.boxed(), self.digests, &verified);
        let mut first = pieces.try_next().await.or_s3()?;
        let body = new_body(&mut first, pieces);
        let trailer = || Trailer {
            hash: None,
            attributes: verified.get().cloned().expect("the body has ended without an error"),
        };
        let record = match target {
            Target::Object(put) => api.put_body(&call.context, put, body, &trailer).await.or_s3()?,
            Target::Part(upload, number) => {
                let part = NewPart { number, size: announced, body };
                Box::pin(api.multipart().put_new_part(&call.context, upload, part, &trailer))
                    .await
                    .or_absent(S3ErrorCode::NoSuchUpload)?
            }
        };
        object_of(&record).cloned().or_s3()
    }
}

/// Passes the pieces on, the last only if the digests match. MD5 is serial and the slowest step of a put, so another thread
/// hashes each piece while it is replicated and the next one arrives.
fn digested<'a>(
    call: &'a Call,
    pieces: Pieces<'a>,
    digests: Digests,
    verified: &'a OnceLock<Attributes>,
) -> Pieces<'a> {
    let state = (pieces, future::ok(Box::new(digests)).boxed());
    stream::try_unfold(Some(state), move |state| async move {
        let Some((mut pieces, digests)) = state else { return Ok(None) };
        let (mut next, mut digests) = (pieces.try_next().await?, digests.await?);
        if let Some(piece) = next.take_if(|piece| !piece.is_last) {
            // The whole piece, so that its memory stays charged.
            let held = piece.clone();
            let update = move || {
                digests.update(held.as_ref());
                digests
            };
            let digests = match call.api().blocking() {
                Blocking::InPlace => future::ok(update()).boxed(),
                Blocking::Threads => tokio::task::spawn_blocking(update)
                    .map_err(|_| Error::new(Code::Unavailable, "the node is stopping"))
                    .boxed(),
            };
            return Ok(Some((piece, Some((pieces, digests)))));
        }
        next.iter().for_each(|last| digests.update(&last.bytes));
        let finished = digests.finish(Some(&call.intake.take_trailers()));
        let (etag, checksum) = finished.map_err(|failure| call.intake.fail(failure))?;
        verified.get_or_init(|| attributes::of_digests(etag, checksum));
        Ok(next.map(|last| (last, None)))
    })
    .boxed()
}

impl Measured {
    fn on_next(&mut self, next: Option<Bytes>) -> S3Result<Option<Frame<Bytes>>> {
        let wrong_length = || s3_error!(IncompleteBody, "the body does not have its announced length");
        if let Some(data) = next {
            self.remaining = self
                .remaining
                .map(|bytes| bytes.checked_sub(data.len() as u64).ok_or_else(wrong_length))
                .transpose()?;

            return Ok(Some(Frame::data(data)));
        }
        if self.remaining.is_some_and(|bytes| bytes > 0) {
            return Err(wrong_length());
        }

        Ok(None)
    }
}

impl http_body::Body for Measured {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let frame = ready!(self.source.poll_next_unpin(cx)).transpose().and_then(|next| self.on_next(next));
        Poll::Ready(frame.map_err(|failure| self.intake.fail(failure)).transpose())
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining.map(SizeHint::with_exact).unwrap_or_default()
    }
}
