//! One log line and one span for a request, from the [`Trail`] that the layers beneath have filled.
//!
//! Neither holds a header's value or the URL's query, where tokens and signatures travel. Each class of request has its
//! own rate limit and each caller a share of it, so that one user's refusals crowd out neither faults nor other users.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::access::TokenBucket;
use http::{HeaderName, HeaderValue, Method, Request, Response, Uri};
use http_body::{Frame, SizeHint};
use node_env::Ambient;
use node_env::trace::{OpenSpan, Tracer};
use node_env::trail::{self, Notes, Stage, Trail};
use node_http::code_label::code_label;
use node_http::reply::ascii;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

pub(super) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Longest request id that is taken over from a client.
const REQUEST_ID_BYTES_MAX: usize = 64;
const TARGET: &str = "node::requests";
/// Lines per second of each class, with a burst of twice as many.
const LINES_PER_S: u32 = 50;
const CALLER_LINES_PER_S: u32 = 10;
/// Callers are told apart by a hash, so that memory is fixed.
const CALLERS: usize = 1024;
/// Of a key, a path or a cause. The longest key and its bucket fit.
const TEXT_BYTES_MAX: usize = 1100;
/// A transfer waits once for each chunk. It is slow if this many waits take as long as a slow request.
const WAITS_PER_REQUEST: u32 = 8;

/// Which requests are logged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RequestLogOptions {
    /// All of them, without a rate limit.
    pub logs_all: bool,
    /// A request is slow once it has waited this long for anything but its client.
    pub slow: Duration,
}

impl Default for RequestLogOptions {
    fn default() -> Self {
        Self { logs_all: false, slow: Duration::from_secs(1) }
    }
}

/// Why a request is logged, the most severe first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Fault,
    Slow,
    Refused,
    /// Not found, or a failed condition: ordinary answers for many programs.
    Missed,
    Deleted,
}

/// The client port's log of requests.
pub(super) struct RequestLog {
    pub(super) options: OnceLock<(RequestLogOptions, Option<Tracer>)>,
    ambient: Arc<dyn Ambient>,
    started: Instant,
    limits: Mutex<[ClassLimit; Class::Deleted as usize + 1]>,
}

struct ClassLimit {
    all: TokenBucket,
    callers: Vec<TokenBucket>,
    /// Since the last line.
    suppressed: u64,
}

impl Default for ClassLimit {
    fn default() -> Self {
        Self { all: TokenBucket::default(), callers: vec![TokenBucket::default(); CALLERS], suppressed: 0 }
    }
}

/// A request under way. It is logged when this is dropped, also if its client has gone.
pub(super) struct Observed {
    pub(super) trail: Arc<Trail>,
    log: Arc<RequestLog>,
    span: Option<OpenSpan>,
    began: Instant,
    method: Method,
    uri: Uri,
    address: Option<IpAddr>,
    id: Option<HeaderValue>,
    /// The response's label in the metrics; `None` until there is one.
    answered: Option<&'static str>,
    is_logged: bool,
}

impl RequestLog {
    pub(super) fn new(ambient: Arc<dyn Ambient>) -> Arc<Self> {
        Arc::new(Self {
            options: OnceLock::new(),
            ambient,
            started: Instant::now(),
            limits: Mutex::default(),
        })
    }

    pub(super) fn begin(self: &Arc<Self>, request: &Request<Body>, address: Option<IpAddr>) -> Observed {
        let headers = request.headers();
        let span = self.options.get().and_then(|(_, tracer)| {
            tracer.as_ref()?.begin_request(headers.get("traceparent").and_then(|header| header.to_str().ok()))
        });
        let is_plain =
            |id: &&HeaderValue| (1..=REQUEST_ID_BYTES_MAX).contains(&id.len()) && id.to_str().is_ok();
        Observed {
            trail: Trail::new(span.as_ref()),
            log: self.clone(),
            span,
            began: Instant::now(),
            method: request.method().clone(),
            uri: request.uri().clone(),
            address,
            id: headers.get(REQUEST_ID).filter(is_plain).cloned(),
            answered: None,
            is_logged: true,
        }
    }

    fn options(&self) -> RequestLogOptions {
        self.options.get().map(|(options, _)| *options).unwrap_or_default()
    }

    fn fresh_id(&self) -> String {
        let mut random = [0; 8];
        self.ambient.random(&mut random);
        hex::encode(random)
    }

    /// The lines of the class that were suppressed before this one; `None` if this one is too.
    fn admit(&self, class: Class, caller: &str, address: Option<IpAddr>) -> Option<u64> {
        let hash = BuildHasherDefault::<DefaultHasher>::new()
            .hash_one((caller, address.filter(|_| caller.is_empty())));
        let now_us = self.started.elapsed().as_micros() as u64;
        let ClassLimit { all, callers, suppressed } = &mut self.limits.lock()[class as usize];
        if callers[hash as usize % CALLERS].take(1, CALLER_LINES_PER_S, now_us)
            && all.take(1, LINES_PER_S, now_us)
        {
            return Some(std::mem::take(suppressed));
        }
        *suppressed += 1;
        None
    }
}

impl Observed {
    /// Names the request in S3's form, whatever its client calls it: the id goes into XML.
    pub(super) fn name_for_s3(&mut self) -> String {
        let id = self.log.fresh_id().to_ascii_uppercase();
        self.id = Some(ascii(id.clone()));
        id
    }

    /// Gives the response the request's id if that may be looked for. `is_streamed`: its body is read from storage as
    /// it leaves, so the request goes on.
    pub(super) fn answer(mut self, mut response: Response<Body>, is_streamed: bool) -> Response<Body> {
        self.answered = Some(code_label(&response));
        let is_recorded = is_streamed || self.span.is_some() || self.log.options().logs_all;
        if self.id.is_none() && (is_recorded || self.class(&self.trail.notes()).is_some()) {
            self.id = Some(ascii(self.log.fresh_id()));
        }
        response.headers_mut().extend(self.id.clone().map(|id| (REQUEST_ID, id)));
        if is_streamed { response.map(|body| Body::new(Streamed { body, request: self })) } else { response }
    }

    /// The same for a request that is neither logged nor traced.
    pub(super) fn answer_unlogged(mut self, response: Response<Body>) -> Response<Body> {
        self.is_logged = false;
        self.span.take().into_iter().for_each(OpenSpan::discard);
        self.answer(response, false)
    }

    fn class(&self, notes: &Notes) -> Option<Class> {
        let waited: Duration = Stage::ALL.into_iter().map(|stage| notes.waited(stage)).sum();
        let typical = waited / (notes.waits / WAITS_PER_REQUEST).max(1);
        match notes.failure.as_ref().map(|failure| failure.status) {
            // 501 is the answer to an unsupported call.
            Some(500 | 502..) => Some(Class::Fault),
            _ if notes.wait_max.max(typical) >= self.log.options().slow => Some(Class::Slow),
            Some(404 | 412 | 416) => Some(Class::Missed),
            Some(_) => Some(Class::Refused),
            None if self.answered.is_some_and(|label| label != "OK") => Some(Class::Refused),
            None => (notes.deletes > 0).then_some(Class::Deleted),
        }
    }

    fn describe<'a>(&'a self, notes: &'a Notes) -> Description<'a> {
        let path = self.uri.path();
        let rpc = path.strip_prefix("/holdfast.v1.");
        let key = match (&*notes.key, rpc) {
            // It was refused before anybody looked at its key.
            ("", None) => percent_decode_str(path.strip_prefix("/o/").or(path.get(1..)).unwrap_or_default())
                .decode_utf8_lossy(),
            (key, _) => key.into(),
        };
        let (code, cause) = match (&notes.failure, self.answered) {
            (Some(failure), _) => (&*failure.code, Some(shown(&failure.cause))),
            (None, Some("OK")) => ("ok", None),
            (None, label) => (label.unwrap_or("cancelled"), None),
        };
        Description {
            id: self.id.as_ref().and_then(|id| id.to_str().ok()),
            caller: if notes.caller.is_empty() { "anonymous" } else { bounded(&notes.caller) },
            method: bounded(
                Some(&*notes.operation)
                    .filter(|name| !name.is_empty())
                    .or(rpc)
                    .unwrap_or(self.method.as_str()),
            ),
            key: (!key.is_empty()).then(|| shown(&key)),
            code,
            cause,
        }
    }

    fn write_line(&self, notes: &Notes, class: Option<Class>, suppressed: u64) {
        let Description { id, caller, method, key, code, cause } = self.describe(notes);
        let ms = |time: Duration| time.as_micros() as f64 / 1000.0;
        let [queue_ms, auth_ms, quota_ms, storage_ms] =
            Stage::ALL.map(|stage| Some(ms(notes.waited(stage))).filter(|ms| *ms > 0.0));
        let message = match class {
            Some(Class::Slow) if notes.failure.is_none() => "slow request",
            None | Some(Class::Deleted) => "request",
            Some(_) => "request failed",
        };
        macro_rules! line {
            ($level:ident) => {
                tracing::$level!(
                    target: TARGET,
                    request_id = id,
                    caller,
                    address = self.address.map(tracing::field::display),
                    method,
                    key,
                    code,
                    cause,
                    deletes = (notes.deletes > 0).then_some(notes.deletes),
                    total_ms = ms(self.began.elapsed()),
                    queue_ms,
                    auth_ms,
                    quota_ms,
                    storage_ms,
                    peer = notes.slowest_peer.map(|(peer, _)| tracing::field::display(peer)),
                    peer_ms = notes.slowest_peer.map(|(_, took)| ms(took)),
                    trace_id = self.span.as_ref().map(|span| hex::encode(span.id.trace)),
                    suppressed = (suppressed > 0).then_some(suppressed),
                    "{message}"
                )
            };
        }
        if matches!(class, Some(Class::Fault | Class::Slow)) { line!(warn) } else { line!(info) }
    }

    fn finish_span(&self, mut span: OpenSpan, notes: &Notes, class: Option<Class>) {
        let Description { id, caller, method, key, code, cause } = self.describe(notes);
        let attributes = [
            ("holdfast.request_id", id.map(str::to_owned)),
            ("holdfast.caller", Some(caller.to_owned())),
            ("holdfast.key", key),
            ("holdfast.code", Some(code.to_owned())),
            ("client.address", self.address.map(|address| address.to_string())),
        ];
        span.attributes.extend(attributes.into_iter().filter_map(|(name, value)| Some((name, value?))));
        span.error = cause.filter(|_| class == Some(Class::Fault));
        span.name = method.to_owned().into();
    }
}

impl Drop for Observed {
    fn drop(&mut self) {
        self.trail.end();
        if !self.is_logged {
            return;
        }
        let trail = self.trail.clone();
        let notes = trail.notes();
        let class = self.class(&notes);
        let suppressed = if self.log.options().logs_all {
            Some(0)
        } else {
            class.and_then(|class| self.log.admit(class, &notes.caller, self.address))
        };
        if let Some(suppressed) = suppressed {
            self.write_line(&notes, class, suppressed);
        }
        if let Some(span) = self.span.take() {
            self.finish_span(span, &notes, class);
        }
    }
}

/// What a line and a span both say.
struct Description<'a> {
    id: Option<&'a str>,
    caller: &'a str,
    method: &'a str,
    key: Option<String>,
    code: &'a str,
    cause: Option<String>,
}

fn shown(text: &str) -> String {
    trail::without_credentials(bounded(text)).into_owned()
}

fn bounded(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

/// A body that is still part of its request.
struct Streamed {
    body: Body,
    request: Observed,
}

impl http_body::Body for Streamed {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { body, request } = &mut *self;
        request.trail.within(|| {
            let frame = ready!(Pin::new(body).poll_frame(cx));
            if let Some(Err(status)) = &frame {
                trail::note_failure(500, || ("interrupted".into(), status.message().to_owned().into()));
            }
            Poll::Ready(frame)
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
