//! A request's body on its way into s3s, which buffers documents, forms and each aws-chunk. This bounds and counts that.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use holdfast_core::error::{Code, Error};
use http::{Extensions, request};
use http_body::{Frame, SizeHint};
use node_objects::Charge;
use parking_lot::Mutex;
use s3s::{S3Error, S3Result, s3_error};
use tonic::body::Body;

use super::checksum::Digests;
use super::error::OrS3 as _;
use super::form::Form;
use super::is_form;
use crate::http::body::{Guarded, PIECE_BYTES, broken};
use crate::http::framing::expects_continue;

/// An XML body. 10,000 parts with checksums take about half of it.
pub(super) const DOCUMENT_BYTES_MAX: usize = 4 << 20;
/// Its tags. Parsed, an empty element takes twenty times its bytes.
const DOCUMENT_TAGS_MAX: usize = 150_000;
/// What s3s may hold of one body: an aws-chunk of 64 MiB, in many pieces.
const HELD_BYTES_MAX: usize = 68 << 20;

/// What the handlers of a request share with its body.
#[derive(Clone, Default)]
pub(super) struct Intake(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    awaits_continue: bool,
    is_slow: bool,
    document: Option<Document>,
    form: Option<Form>,
    form_charge: Option<Arc<Charge>>,
    /// Takes the place of the body's own, once the caller is known.
    caller_charge: Option<Arc<Charge>>,
    failure: Option<S3Error>,
}

struct Document {
    digests: Digests,
    bytes: usize,
    tags: usize,
    last_two: [u8; 2],
}

struct Incoming {
    body: Guarded<Body>,
    charge: Arc<Charge>,
    intake: Intake,
}

impl Intake {
    /// What the parser buffers of `body` counts towards `charge`.
    pub(super) fn new(parts: &request::Parts, body: Guarded<Body>, charge: Arc<Charge>) -> (Self, s3s::Body) {
        let form = is_form(&parts.method, &parts.headers).then(Form::default);
        let intake = Self(Arc::new(Mutex::new(State {
            awaits_continue: expects_continue(&parts.headers),
            form,
            ..State::default()
        })));
        let body = Incoming { body, charge, intake: intake.clone() };
        (intake, s3s::Body::http_body_unsync(body))
    }

    pub(super) fn of(extensions: &Extensions) -> Self {
        extensions.get().cloned().expect("the port adds it to every request")
    }

    /// What is read of the body from now on counts towards `charge`.
    pub(super) fn charge_to(&self, charge: Arc<Charge>) {
        self.0.lock().caller_charge = Some(charge);
    }

    /// The body is XML, and must have these digests.
    pub(super) fn expect_document(&self, digests: Digests) {
        self.0.lock().document = Some(Document { digests, bytes: 0, tags: 0, last_two: [0; 2] });
    }

    /// See [`Form::fields`].
    pub(super) fn form_fields(&self) -> BTreeMap<String, String> {
        self.0.lock().form.as_ref().map(Form::fields).unwrap_or_default()
    }

    /// From here on the response may begin before the result is known. See [`super::keep_alive`].
    pub(super) fn begin_slow_work(&self) {
        self.0.lock().is_slow = true;
    }

    pub(super) fn is_slow(&self) -> bool {
        self.0.lock().is_slow
    }

    /// Keeps the first failure for the response, and returns an error that stops the layers between.
    pub(super) fn fail(&self, failure: S3Error) -> Error {
        self.0.lock().failure.get_or_insert(failure);
        Error::new(Code::Invalid, "the body was refused")
    }

    pub(super) fn take_failure(&self) -> Option<S3Error> {
        self.0.lock().failure.take()
    }

    /// Whether the client got no `100 Continue` that it asked for. It may or may not send the body then.
    pub(super) fn was_not_continued(&self) -> bool {
        self.0.lock().awaits_continue
    }
}

impl Document {
    fn update(&mut self, data: &[u8]) -> S3Result {
        self.digests.update(data);
        self.bytes += data.len();
        for &byte in data {
            // s3s skips such a section, and would delete another key than the one meant.
            if (&self.last_two, byte) == (b"<!", b'[') {
                return Err(s3_error!(MalformedXML, "CDATA is not supported: escape the text"));
            }
            self.tags += usize::from(byte == b'<');
            self.last_two = [self.last_two[1], byte];
        }
        if self.bytes > DOCUMENT_BYTES_MAX || self.tags > DOCUMENT_TAGS_MAX {
            return Err(s3_error!(MaxMessageLengthExceeded, "an XML body has at most 4 MiB and 150000 tags"));
        }
        Ok(())
    }
}

impl Incoming {
    fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<S3Result<Option<Bytes>>> {
        let of_form = |intake: &Intake, has_ended| intake.0.lock().form.as_mut()?.pop(has_ended);
        loop {
            if let Some(data) = of_form(&self.intake, false) {
                return Poll::Ready(Ok(Some(data)));
            }
            let Some(frame) = ready!(http_body::Body::poll_frame(Pin::new(&mut self.body), cx)) else {
                return Poll::Ready(Ok(of_form(&self.intake, true)));
            };
            let frame = frame.map_err(|error| match broken(&error) {
                Error { code: Code::Timeout, message, .. } => s3_error!(RequestTimeout, "{message}"),
                Error { message, .. } => s3_error!(IncompleteBody, "{message}"),
            })?;
            if let Ok(data) = frame.into_data()
                && let Some(data) = self.on_data(data)?
            {
                return Poll::Ready(Ok(Some(data)));
            }
        }
    }

    /// `None`: a form has taken it.
    fn on_data(&mut self, data: Bytes) -> S3Result<Option<Bytes>> {
        let state = &mut *self.intake.0.lock();
        state.awaits_continue = false;
        state.document.as_mut().map_or(Ok(()), |document| document.update(&data))?;
        // s3s refuses a document without a length, and does not wait for the end of one that has it.
        if let Some(document) =
            state.document.take_if(|_| http_body::Body::size_hint(&self.body).exact() == Some(0))
        {
            document.digests.finish(None)?;
        }
        if let Some(form) = &mut state.form {
            // Until the request ends: s3s copies some frames.
            state.form_charge.get_or_insert_with(|| self.charge.clone()).add(data.len()).or_s3()?;
            return form.push(&data).map(|()| None);
        }
        let charge = state.caller_charge.as_ref().unwrap_or(&self.charge);
        let data = charge.take_in(data, PIECE_BYTES).or_s3()?;
        if charge.used_bytes() > HELD_BYTES_MAX {
            return Err(s3_error!(EntityTooLarge, "one chunk of an aws-chunked body has at most 64 MiB"));
        }
        Ok(Some(data))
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
        self.body.size_hint()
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
