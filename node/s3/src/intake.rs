//! A request's body on its way into s3s: decoded, verified against its signature, bounded and counted.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use holdfast_core::error::{Code, Error};
use http::{Extensions, HeaderMap};
use http_body::{Frame, SizeHint};
use node_http::body::{Guarded, PIECE_BYTES, broken};
use node_http::framing::expects_continue;
use node_objects::Charge;
use parking_lot::Mutex;
use ring::digest;
use s3s::{S3Error, S3Result, s3_error};
use tonic::body::Body;

use super::checksum::{Digests, payload_mismatch};
use super::chunked::Chunked;
use super::error::OrS3 as _;
use super::form::FileReader;
use super::signature::Chain;
use super::skipped_xml::SkippedXml;
use super::text;

/// An XML body. 10,000 parts with checksums take about half of it.
pub(crate) const DOCUMENT_BYTES_MAX: usize = 4 << 20;
/// Its tags. Parsed, an empty element takes twenty times its bytes.
const DOCUMENT_TAGS_MAX: usize = 150_000;
/// What s3s may hold of a document that arrives in tiny pieces.
const HELD_BYTES_MAX: usize = 68 << 20;

/// What the handlers of a request share with its body.
#[derive(Clone, Default)]
pub(crate) struct Intake(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    awaits_continue: bool,
    is_slow: bool,
    document: Option<Document>,
    trailers: HeaderMap,
    failure: Option<S3Error>,
}

struct Document {
    digests: Digests,
    bytes: usize,
    tags: usize,
    skipped: SkippedXml,
}

/// The body. It ends without an error only if it is as it was signed.
pub(crate) struct Incoming {
    body: Guarded<Body>,
    /// `None` after the end.
    decoder: Option<Decoder>,
    undecoded: Bytes,
    /// For what is buffered of it.
    pub(crate) charge: Arc<Charge>,
    intake: Intake,
}

/// How the payload is found in a body.
pub(crate) enum Decoder {
    Plain,
    /// With the SHA-256 that it must have.
    Hashed(Box<digest::Context>, [u8; 32]),
    Chunked(Box<Chunked>),
    File(FileReader),
}

impl Decoder {
    /// By `x-amz-content-sha256`. Makes `Content-Length` that of the payload.
    pub(crate) fn of(headers: &mut HeaderMap, chain: Option<Box<Chain>>) -> S3Result<Self> {
        let mut hash = [0; 32];
        let chain = match text(headers, "x-amz-content-sha256") {
            None | Some("UNSIGNED-PAYLOAD") => return Ok(Self::Plain),
            Some("STREAMING-UNSIGNED-PAYLOAD-TRAILER") => None,
            Some("STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER") => {
                Some(chain.ok_or_else(|| {
                    s3_error!(NotImplemented, "signed chunks need a SigV4 Authorization header")
                })?)
            }
            Some(digits) if hex::decode_to_slice(digits, &mut hash).is_ok() => {
                return Ok(Self::Hashed(Box::new(digest::Context::new(&digest::SHA256)), hash));
            }
            Some(_) => {
                return Err(s3_error!(
                    InvalidArgument,
                    "x-amz-content-sha256 is not a SHA-256 in hex, nor a known keyword"
                ));
            }
        };
        let length =
            text(headers, "x-amz-decoded-content-length").and_then(|length| length.parse::<u64>().ok());
        let length = length.ok_or_else(|| {
            s3_error!(MissingContentLength, "an aws-chunked body needs x-amz-decoded-content-length")
        })?;
        headers.insert(http::header::CONTENT_LENGTH, length.into());
        Ok(Self::Chunked(Box::new(Chunked::new(chain, length))))
    }

    /// Takes some of `input`, and answers the payload in that.
    fn decode(&mut self, input: &mut Bytes) -> S3Result<Bytes> {
        match self {
            Self::Plain => {}
            Self::Hashed(hash, _) => hash.update(input),
            Self::Chunked(chunked) => return chunked.decode(input),
            Self::File(file) => return file.decode(&std::mem::take(input)),
        }
        Ok(std::mem::take(input))
    }

    /// Answers the trailers.
    fn finish(self) -> S3Result<HeaderMap> {
        match self {
            Self::Plain => {}
            Self::Hashed(hash, expected) => {
                (hash.finish().as_ref() == expected).then_some(()).ok_or_else(payload_mismatch)?;
            }
            Self::Chunked(chunked) => return chunked.finish(),
            Self::File(file) => file.finish()?,
        }
        Ok(HeaderMap::new())
    }
}

impl Intake {
    pub(crate) fn new(headers: &HeaderMap, body: Guarded<Body>, charge: Arc<Charge>) -> (Self, Incoming) {
        let intake = Self(Arc::new(Mutex::new(State {
            awaits_continue: expects_continue(headers),
            ..State::default()
        })));
        (
            intake.clone(),
            Incoming { body, decoder: Some(Decoder::Plain), undecoded: Bytes::new(), charge, intake },
        )
    }

    pub(crate) fn of(extensions: &Extensions) -> Self {
        extensions.get().cloned().expect("the port adds it to every request")
    }

    /// The body is XML, and must have these digests.
    pub(crate) fn expect_document(&self, digests: Digests) {
        self.0.lock().document =
            Some(Document { digests, bytes: 0, tags: 0, skipped: SkippedXml::default() });
    }

    /// After the body has ended.
    pub(crate) fn take_trailers(&self) -> HeaderMap {
        std::mem::take(&mut self.0.lock().trailers)
    }

    /// From here on the response may begin before the result is known. See [`super::keep_alive`].
    pub(crate) fn begin_slow_work(&self) {
        self.0.lock().is_slow = true;
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.0.lock().is_slow
    }

    /// Keeps the first failure for the response, and returns an error that stops the layers between.
    pub(crate) fn fail(&self, failure: S3Error) -> Error {
        self.0.lock().failure.get_or_insert(failure);
        Error::new(Code::Invalid, "the body was refused")
    }

    pub(crate) fn take_failure(&self) -> Option<S3Error> {
        self.0.lock().failure.take()
    }

    /// Whether the client got no `100 Continue` that it asked for. It may or may not send the body then.
    pub(crate) fn was_not_continued(&self) -> bool {
        self.0.lock().awaits_continue
    }
}

impl Document {
    fn update(&mut self, data: &[u8]) -> S3Result {
        self.digests.update(data);
        self.bytes += data.len();
        for &byte in data {
            self.skipped.check(byte)?;
            self.tags += usize::from(byte == b'<');
        }
        if self.bytes > DOCUMENT_BYTES_MAX || self.tags > DOCUMENT_TAGS_MAX {
            return Err(s3_error!(MaxMessageLengthExceeded, "an XML body has at most 4 MiB and 150000 tags"));
        }
        Ok(())
    }
}

impl Incoming {
    /// From now on. `unread` was taken from it already, and comes first.
    pub(crate) fn decode(&mut self, decoder: Decoder, unread: Bytes) {
        (self.decoder, self.undecoded) = (Some(decoder), unread);
    }

    /// Counts memory of its reader, until the charge is replaced or the body dropped.
    pub(crate) fn hold(&self, bytes: usize) -> S3Result {
        self.charge.add(bytes).or_s3()
    }

    /// `None`: it has ended.
    pub(crate) async fn next(&mut self) -> S3Result<Option<Bytes>> {
        poll_fn(|cx| self.poll_data(cx)).await
    }

    fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<S3Result<Option<Bytes>>> {
        while let Some(decoder) = &mut self.decoder {
            if matches!(decoder, Decoder::File(file) if file.has_ended) {
                break;
            }
            if !self.undecoded.is_empty() {
                match decoder.decode(&mut self.undecoded)? {
                    data if data.is_empty() => continue,
                    data => return Poll::Ready(self.on_data(data).map(Some)),
                }
            }
            let Some(frame) = ready!(http_body::Body::poll_frame(Pin::new(&mut self.body), cx)) else {
                break;
            };
            let frame = frame.map_err(|error| match broken(&error) {
                Error { code: Code::Timeout, message, .. } => s3_error!(RequestTimeout, "{message}"),
                Error { message, .. } => s3_error!(IncompleteBody, "{message}"),
            })?;
            self.intake.0.lock().awaits_continue = false;
            self.undecoded = frame.into_data().unwrap_or_default();
        }
        Poll::Ready(self.on_end().map(|()| None))
    }

    fn on_data(&self, data: Bytes) -> S3Result<Bytes> {
        self.intake.0.lock().document.as_mut().map_or(Ok(()), |document| document.update(&data))?;
        if self.charge.used_bytes() > HELD_BYTES_MAX {
            return Err(s3_error!(MaxMessageLengthExceeded, "the XML body arrives in too many pieces"));
        }
        self.charge.take_in(data, PIECE_BYTES).or_s3()
    }

    fn on_end(&mut self) -> S3Result {
        let (Some(decoder), state) = (self.decoder.take(), &mut *self.intake.0.lock()) else { return Ok(()) };
        state.trailers = decoder.finish()?;
        state
            .document
            .take()
            .map_or(Ok(()), |document| document.digests.finish(Some(&state.trailers)).map(drop))
    }
}

impl http_body::Body for Incoming {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let data = ready!(self.poll_data(cx)).map_err(|failure| self.intake.fail(failure));
        Poll::Ready(data.transpose()).map_ok(Frame::data)
    }

    fn size_hint(&self) -> SizeHint {
        match &self.decoder {
            Some(Decoder::Chunked(chunked)) => SizeHint::with_exact(chunked.remaining),
            Some(Decoder::File(_)) => SizeHint::default(),
            _ => self.body.size_hint(),
        }
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        // Draining the body would ask the client to send it.
        if self.intake.was_not_continued() {
            self.body.abandon();
        }
    }
}
