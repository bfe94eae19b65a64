//! Signed requests to one S3 endpoint, repeated while it throttles or fails. Bodies are at most a part, and held whole.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{Bytes, BytesMut};
use holdfast::{BoxIo, Trust};
use holdfast_core::ids::ObjectKey;
use holdfast_net::Tcp;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use md5::{Digest as _, Md5};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rusty_s3::Method;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::fence::{Fence, LEASE};
use crate::error::{Kind, Result};
use crate::store::Name;

pub(super) const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const REQUESTS_MAX: usize = 32;
/// With pauses that double from 100 ms: 13 s in all.
const ATTEMPTS_MAX: u32 = 8;
const RETRY_AFTER_S_MAX: u64 = 60;
const STALL_MAX: Duration = Duration::from_secs(30);
const UPLOAD_BYTES_PER_S_MIN: usize = 8 << 10;
/// Servers close idle connections after 5 s or more.
const IDLE_MAX: Duration = Duration::from_secs(4);
const ANSWER_BYTES_MAX: usize = 32 << 20;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Endpoint {
    /// It may have `{bucket}` in its host.
    pub(super) url: String,
    pub(super) region: String,
    /// The id, the secret, and perhaps a session token.
    credentials: Vec<String>,
    trust: Trust,
    turns: Semaphore,
    idle: Mutex<Vec<Idle>>,
}

struct Idle {
    address: String,
    since: Instant,
    connection: Connection,
}

/// Dropping it resets the socket, so that the rest of an aborted write is never sent.
struct Connection {
    sender: SendRequest<Full<Bytes>>,
    _task: AbortOnDropHandle<hyper::Result<()>>,
}

#[derive(Clone)]
pub(super) struct Call {
    endpoint: Arc<Endpoint>,
    pub(super) method: Method,
    name: [String; 2],
    query: BTreeMap<&'static str, String>,
    pub(super) headers: BTreeMap<String, String>,
    body: Bytes,
    is_urgent: bool,
    fence: Option<Arc<Fence>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Refusal {
    code: String,
    message: String,
}

impl Endpoint {
    pub(super) fn new(url: &str, region: String, token: &str, trust: Trust) -> Result<Arc<Self>> {
        let credentials = Vec::from_iter(token.splitn(3, ':').map(str::to_owned));
        if credentials.len() < 2 {
            return Err(Kind::Invalid.because("an S3 store needs the token ACCESS_KEY_ID:SECRET, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"));
        }
        let url = url.trim_end_matches('/').to_owned();
        let is_origin = |uri: Uri| {
            matches!(uri.scheme_str(), Some("http" | "https"))
                && uri.path() == "/"
                && !url.contains(['@', '?', '#'])
        };
        if !url.replace("{bucket}.", "").parse().is_ok_and(is_origin) {
            return Err(Kind::Invalid.because("an S3 store is s3+https://HOST[:PORT], without credentials or a path: name the bucket with --bucket"));
        }
        Ok(Arc::new(Self {
            url,
            region,
            credentials,
            trust,
            turns: Semaphore::new(REQUESTS_MAX),
            idle: Mutex::default(),
        }))
    }

    /// Without a key it is about the bucket.
    pub(super) fn call(self: &Arc<Self>, method: Method, (bucket, key): Name<'_>) -> Call {
        let (query, headers, body) = Default::default();
        Call {
            endpoint: self.clone(),
            method,
            name: [bucket, key].map(str::to_owned),
            query,
            headers,
            body,
            is_urgent: false,
            fence: None,
        }
    }

    async fn exchange(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, BoxError> {
        let uri = request.uri().clone();
        let (host, is_tls) = (uri.authority().ok_or("no host")?, uri.scheme_str() == Some("https"));
        let address = format!("{}:{}", host.host(), host.port_u16().unwrap_or(if is_tls { 443 } else { 80 }));
        self.idle
            .lock()
            .retain(|idle| idle.since.elapsed() < IDLE_MAX && !idle.connection.sender.is_closed());
        let idle = self.idle.lock().extract_if(.., |idle| idle.address == address).next();
        let mut connection = match idle {
            Some(idle) => idle.connection,
            None => {
                let socket = timeout(STALL_MAX, Tcp::open(&address)).await??;
                socket.set_zero_linger()?;
                let mut io: BoxIo = Box::new(socket);
                if is_tls {
                    io = timeout(STALL_MAX, self.trust.handshake(io, host.host(), b"http/1.1")).await??;
                }
                let (sender, connection) = handshake(hyper_util::rt::TokioIo::new(io)).await?;
                Connection { sender, _task: AbortOnDropHandle::new(tokio::spawn(connection)) }
            }
        };
        let sender = &mut connection.sender;
        request.headers_mut().insert("host", host.as_str().parse()?);
        *request.uri_mut() = uri.path_and_query().ok_or("no path")?.clone().into();
        let limit = STALL_MAX + Duration::from_secs((request.body().len() / UPLOAD_BYTES_PER_S_MIN) as u64);
        timeout(STALL_MAX, sender.ready()).await??;
        let (parts, body) = timeout(limit, sender.send_request(request.map(Full::new))).await??.into_parts();
        let (mut body, mut all) = (Limited::new(body, ANSWER_BYTES_MAX), BytesMut::new());
        while let Some(frame) = timeout(STALL_MAX, body.frame()).await? {
            all.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        self.idle.lock().push(Idle { address, since: Instant::now(), connection });
        Ok(Response::from_parts(parts, all.freeze()))
    }
}

impl Call {
    pub(super) fn query(mut self, name: &'static str, value: impl std::fmt::Display) -> Self {
        self.query.insert(name, value.to_string());
        self
    }

    /// The same unless the value is empty.
    pub(super) fn optional(self, name: &'static str, value: &str) -> Self {
        if value.is_empty() { self } else { self.query(name, value) }
    }

    pub(super) fn header(mut self, name: &str, value: String) -> Self {
        self.headers.insert(name.to_owned(), value);
        self
    }

    /// Lets the request pass the limit on concurrent ones, which slow uploads may have reached.
    pub(super) fn urgent(self) -> Self {
        Self { is_urgent: true, ..self }
    }

    /// Lets the signature expire with the lease, so that the store refuses the request if it arrives late.
    pub(super) fn expiring_with(self, fence: Arc<Fence>) -> Self {
        Self { fence: Some(fence), ..self }
    }

    /// The store checks it against its MD5.
    pub(super) fn body(self, body: impl Into<Bytes>) -> Self {
        let body = body.into();
        let call = self.header("content-md5", BASE64_STANDARD.encode(Md5::digest(&body)));
        Self { body, ..call }
    }

    /// Errors with `Changed` if something is not there.
    pub(super) async fn send(self) -> Result<Response<Bytes>> {
        // As a task: a stream that reads ahead and is not polled would keep its turn.
        AbortOnDropHandle::new(tokio::spawn(self.repeat()))
            .await
            .map_err(|error| Kind::Unavailable.because(error))?
    }

    pub(super) async fn parsed<T: for<'de> Deserialize<'de>>(self) -> Result<T> {
        let body = self.send().await?.into_body();
        quick_xml::de::from_reader(&*body)
            .map_err(|error| Kind::Unavailable.because(format!("the answer is not S3's XML: {error}")))
    }

    async fn repeat(self) -> Result<Response<Bytes>> {
        // It is held during the pauses, so a store that throttles gets fewer requests.
        let _turn = if self.is_urgent { None } else { Some(self.endpoint.turns.acquire().await) };
        let mut attempt = 0;
        loop {
            let mut pause = Duration::from_millis(100 << attempt);
            let request = self.signed().map_err(|error| Kind::Invalid.because(error))?;
            let error = match self.endpoint.exchange(request).await {
                Err(error) if error.to_string().contains(holdfast_net::TLS_REFUSED) => {
                    Kind::Invalid.because(error)
                }
                Err(error) => Kind::Unavailable.because(format!("{}: {error}", self.endpoint.url)),
                Ok(answer) if answer.status().is_success() && self.method != Method::Post => {
                    return Ok(answer);
                }
                Ok(answer) => {
                    let Refusal { code, message } =
                        quick_xml::de::from_reader(&**answer.body()).unwrap_or_default();
                    let asked_s = header(&answer, "retry-after").parse().unwrap_or(0);
                    pause = pause.max(Duration::from_secs(RETRY_AFTER_S_MAX.min(asked_s)));
                    let kind = match (answer.status().as_u16(), &*code) {
                        (200, "") => return Ok(answer),
                        (404 | 412 | 416, _) => Kind::Changed,
                        (401 | 403, _) => Kind::Denied,
                        // A completion reports its failure with 200.
                        (200 | 408 | 429 | 500 | 502.., _)
                        | (
                            _,
                            "BadDigest" | "InvalidDigest" | "RequestTimeout" | "ConditionalRequestConflict",
                        ) => Kind::Unavailable,
                        _ => Kind::Invalid,
                    };
                    kind.because(
                        format!("HTTP {} {code:.100} {message:.500}", answer.status().as_u16()).trim_end(),
                    )
                }
            };
            attempt += 1;
            if error.kind != Kind::Unavailable || attempt == ATTEMPTS_MAX {
                return Err(error);
            }
            sleep(pause).await;
        }
    }

    fn signed(&self) -> Result<Request<Bytes>, BoxError> {
        let (Endpoint { url, region, credentials, .. }, [bucket, key]) = (&*self.endpoint, &self.name);
        let mut url = match bucket.is_empty() {
            true => url.replace("{bucket}.", ""),
            false if url.contains("{bucket}") => url.replace("{bucket}", bucket),
            false => format!("{url}/{bucket}"),
        };
        if !key.is_empty() {
            // With a segment `..`, the URL would name another key.
            ObjectKey::new(key)?;
            url.extend(key.split('/').map(|segment| format!("/{}", utf8_percent_encode(segment, ESCAPED))));
        }
        let canonical = |value: &String| Vec::from_iter(value.split_ascii_whitespace()).join(" ");
        let signed = Vec::from_iter(
            self.headers
                .iter()
                .filter(|(name, _)| name.starts_with("x-amz-") || *name == "content-type")
                .map(|(name, value)| (name, canonical(value))),
        );
        let leased_date = self.fence.as_ref().and_then(|fence| fence.leased_date());
        let url = rusty_s3::signing::sign(
            &leased_date.unwrap_or_else(SystemTime::now).try_into()?,
            self.method,
            url.parse()?,
            &credentials[0],
            &credentials[1],
            credentials.get(2).map(|token| &**token),
            region,
            leased_date.map_or(900, |_| LEASE.as_secs()),
            self.query.iter().map(|(name, value)| (*name, &**value)),
            signed.iter().map(|(name, value)| (&***name, &**value)),
        );
        let mut request =
            Request::builder().method(self.method.to_str()).uri(url.as_str().replace('+', "%20"));
        if matches!(self.method, Method::Put | Method::Post) {
            request = request.header("content-length", self.body.len());
        }
        Ok(self
            .headers
            .iter()
            .fold(request, |request, (name, value)| request.header(name, value.as_bytes()))
            .body(self.body.clone())?)
    }
}

/// Empty if there is none.
pub(super) fn header<'a>(answer: &'a Response<Bytes>, name: &str) -> &'a str {
    answer.headers().get(name).and_then(|value| str::from_utf8(value.as_bytes()).ok()).unwrap_or_default()
}

/// `None` if it is not there.
pub(super) fn if_there<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind == Kind::Changed => Ok(None),
        result => result.map(Some),
    }
}

/// The default if it is not there, or the store lacks the call.
pub(super) fn if_supported<T: Default>(result: Result<T>) -> Result<T> {
    match result {
        Err(error) if error.message.starts_with("HTTP 501") => Ok(T::default()),
        result => if_there(result).map(Option::unwrap_or_default),
    }
}
