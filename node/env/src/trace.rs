//! Spans of distributed traces, with the ids of W3C Trace Context. Finished spans go into a bounded queue, which the node's
//! exporter drains; a full queue drops them.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::Ambient;

/// A few megabytes.
const QUEUED_SPANS_MAX: usize = 8192;
/// The sampling ratio that takes every request.
pub const ALL_PER_MILLION: u32 = 1_000_000;

/// Names one span.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpanId {
    /// Shared by all spans of a request.
    pub trace: [u8; 16],
    /// Unique within the trace.
    pub span: [u8; 8],
}

/// A span's side of a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpanKind {
    /// This node answers.
    Server,
    /// This node asks a peer.
    Client,
    /// Within this node.
    Internal,
}

/// One timed step.
#[derive(Debug)]
#[allow(missing_docs, reason = "the fields are those of an OpenTelemetry span")]
pub struct Span {
    pub id: SpanId,
    pub parent: Option<[u8; 8]>,
    pub name: Cow<'static, str>,
    pub kind: SpanKind,
    pub began: Instant,
    pub ended: Instant,
    pub attributes: Vec<(&'static str, String)>,
    pub error: Option<String>,
}

/// Begins spans. Cheap to clone.
#[derive(Clone)]
pub struct Tracer(Arc<Sink>);

struct Sink {
    spans: mpsc::Sender<Span>,
    ambient: Arc<dyn Ambient>,
    sampled_per_million: u32,
    dropped: Arc<AtomicU64>,
}

/// A span that ends when it is dropped.
pub struct OpenSpan {
    tracer: Tracer,
    /// Taken at its end. Boxed, so that the requests which are not traced stay small.
    span: Option<Box<Span>>,
}

impl SpanId {
    /// The form in which peers are told.
    pub fn to_bytes(self) -> Vec<u8> {
        [&self.trace[..], &self.span].concat()
    }

    /// `None` unless it has 24 bytes.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (trace, span) = bytes.split_first_chunk()?;
        Some(Self { trace: *trace, span: span.try_into().ok()? })
    }

    /// The caller's span in a `traceparent` header, and whether it is sampled. `None`: the header is malformed.
    fn from_traceparent(header: &str) -> Option<(Self, bool)> {
        let mut fields = header.trim().split('-');
        let (mut version, mut id, mut flags) = ([0], Self { trace: [0; 16], span: [0; 8] }, [0]);
        for bytes in [&mut version[..], &mut id.trace, &mut id.span, &mut flags] {
            hex::decode_to_slice(fields.next()?, bytes).ok()?;
        }
        // Later versions may append fields.
        let is_valid = version != [0xff] && (version != [0] || fields.next().is_none());
        (is_valid && id.trace != [0; 16] && id.span != [0; 8]).then_some((id, flags[0] & 1 == 1))
    }
}

impl Tracer {
    /// With the queue of its finished spans. `dropped` counts those that found it full.
    pub fn new(
        ambient: Arc<dyn Ambient>,
        sampled_per_million: u32,
        dropped: Arc<AtomicU64>,
    ) -> (Self, mpsc::Receiver<Span>) {
        let (spans, finished) = mpsc::channel(QUEUED_SPANS_MAX);
        (Self(Arc::new(Sink { spans, ambient, sampled_per_million, dropped })), finished)
    }

    /// The span of a client's request, if it is sampled. A valid `traceparent` decides that, and gives its parent.
    pub fn begin_request(&self, traceparent: Option<&str>) -> Option<OpenSpan> {
        if let Some((parent, is_sampled)) = traceparent.and_then(SpanId::from_traceparent) {
            return is_sampled.then(|| self.begin(parent, "", SpanKind::Server));
        }
        let trace = self.random();
        let is_sampled =
            u128::from_be_bytes(trace) % u128::from(ALL_PER_MILLION) < self.0.sampled_per_million.into();
        is_sampled.then(|| self.open(trace, None, "", SpanKind::Server))
    }

    /// A child of `parent`.
    pub fn begin(&self, parent: SpanId, name: &'static str, kind: SpanKind) -> OpenSpan {
        self.open(parent.trace, Some(parent.span), name, kind)
    }

    fn open(&self, trace: [u8; 16], parent: Option<[u8; 8]>, name: &'static str, kind: SpanKind) -> OpenSpan {
        let (id, now) = (SpanId { trace, span: self.random() }, Instant::now());
        let span = Span {
            id,
            parent,
            name: name.into(),
            kind,
            began: now,
            ended: now,
            attributes: Vec::new(),
            error: None,
        };
        OpenSpan { tracer: self.clone(), span: Some(Box::new(span)) }
    }

    fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.0.ambient.random(&mut bytes);
        bytes
    }
}

impl OpenSpan {
    /// Ends it unseen.
    pub fn discard(mut self) {
        self.span = None;
    }

    /// What its children are begun with.
    pub(crate) fn tracer(&self) -> &Tracer {
        &self.tracer
    }
}

impl std::ops::Deref for OpenSpan {
    type Target = Span;

    fn deref(&self) -> &Span {
        self.span.as_ref().expect("only its end takes it")
    }
}

impl std::ops::DerefMut for OpenSpan {
    fn deref_mut(&mut self) -> &mut Span {
        self.span.as_mut().expect("only its end takes it")
    }
}

impl Drop for OpenSpan {
    fn drop(&mut self) {
        let Some(mut span) = self.span.take() else { return };
        span.ended = Instant::now();
        if self.tracer.0.spans.try_send(*span).is_err() {
            self.tracer.0.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_well_formed_traceparent_is_continued() {
        let (trace, span) = ("ab".repeat(16), "cd".repeat(8));
        let sampled = |header: String| SpanId::from_traceparent(&header).map(|(_, is_sampled)| is_sampled);
        assert_eq!(sampled(format!("00-{trace}-{span}-01")), Some(true));
        assert_eq!(sampled(format!("00-{trace}-{span}-02")), Some(false));
        assert_eq!(sampled(format!("01-{trace}-{span}-01-more")), Some(true));
        for bad in [
            format!("00-{trace}-{span}-01-more"),
            format!("ff-{trace}-{span}-01"),
            format!("00-{}-{span}-01", "0".repeat(32)),
            format!("00-{trace}-{span}"),
            format!("00-{span}-{trace}-01"),
            "é".repeat(30),
        ] {
            assert_eq!(sampled(bad.clone()), None, "{bad}");
        }
    }
}
