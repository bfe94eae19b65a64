//! Signed requests to one S3 endpoint, repeated while it throttles or fails. Bodies are at most a part, and held whole.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{Bytes, BytesMut};
use holdfast::{BoxIo, Trust};
use holdfast_core::ids::ObjectKey;
use holdfast_net::Tcp;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use md5::{Digest as _, Md5};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rusty_s3::Method;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::admin::{is_from_minio, signed_headers};
use super::credentials::{Credentials, Renewal};
use super::fence::{Fence, LEASE};
use super::refusal::Refusal;
use super::region::Location;
use crate::error::{Kind, Result};
use crate::store::Name;

pub(super) const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const REQUESTS_MAX: usize = 32;
/// With pauses that double from 100 ms: 13 s in all.
const ATTEMPTS_MAX: u32 = 8;
/// For an object that the store calls unreadable, which a disk's short outage can cause too.
const UNREADABLE_ATTEMPTS_MAX: u32 = 3;
/// How often one request follows its bucket to another region or host.
const MOVES_MAX: u32 = 2;
const RETRY_AFTER_S_MAX: u64 = 60;
const STALL_MAX: Duration = Duration::from_secs(30);
const UPLOAD_BYTES_PER_S_MIN: usize = 8 << 10;
/// Servers close idle connections after 5 s or more.
const IDLE_MAX: Duration = Duration::from_secs(4);
const ANSWER_BYTES_MAX: usize = 32 << 20;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Endpoint {
    /// As the operator has given it.
    pub(super) home: Location,
    /// The buckets that are elsewhere.
    moved: Mutex<BTreeMap<String, Location>>,
    credentials: Mutex<Credentials>,
    renewal: Option<Renewal>,
    /// The `Server` header of the latest success.
    server: Mutex<String>,
    /// Some answer was MinIO's.
    is_minio: AtomicBool,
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
    signature: Signature,
}

/// Where a request has its signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Signature {
    InQuery,
    /// MinIO's admin API takes no other.
    InHeaders,
    None,
}

impl Endpoint {
    pub(super) fn new(
        Location { url, region }: Location,
        credentials: Credentials,
        renewal: Option<Renewal>,
        trust: Trust,
    ) -> Result<Arc<Self>> {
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
            home: Location { url, region },
            moved: Mutex::default(),
            credentials: credentials.into(),
            renewal,
            server: Mutex::default(),
            is_minio: AtomicBool::new(false),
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
            signature: Signature::InQuery,
        }
    }

    /// A GET of a path that belongs to no bucket.
    pub(super) fn call_path(self: &Arc<Self>, path: &str, signature: Signature) -> Call {
        Call { signature, ..self.call(Method::Get, ("", path)) }
    }

    /// Whether the store has called itself so in its latest answer.
    pub(super) fn is_served_by(&self, server: &str) -> bool {
        *self.server.lock() == server
    }

    pub(super) fn is_minio(&self) -> bool {
        self.is_minio.load(Ordering::Relaxed)
    }

    fn location_of(&self, bucket: &str) -> Location {
        self.moved.lock().get(bucket).unwrap_or(&self.home).clone()
    }

    /// Whether there are other credentials by now than those that were `refused`.
    fn renew(&self, refused: &Credentials) -> bool {
        if let Some(new) = self.renewal.as_ref().and_then(|read| read()) {
            *self.credentials.lock() = new;
        }
        *self.credentials.lock() != *refused
    }

    async fn exchange(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, BoxError> {
        let uri = request.uri().clone();
        let (host, is_tls) = (uri.authority().ok_or("no host")?, uri.scheme_str() == Some("https"));
        // As in browsers and curl. Not every resolver knows these names.
        let name = if host.host().ends_with(".localhost") { "localhost" } else { host.host() };
        let port = host.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let address = format!("{}:{port}", host.host());
        self.idle
            .lock()
            .retain(|idle| idle.since.elapsed() < IDLE_MAX && !idle.connection.sender.is_closed());
        let idle = self.idle.lock().extract_if(.., |idle| idle.address == address).next();
        let mut connection = match idle {
            Some(idle) => idle.connection,
            None => {
                let socket = timeout(STALL_MAX, Tcp::open(&format!("{name}:{port}"))).await??;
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
        Ok(self.attempt().await??)
    }

    /// The store's last word. It errors only if there is none.
    pub(super) async fn attempt(self) -> Result<Result<Response<Bytes>, Refusal>> {
        // As a task: a stream that reads ahead and is not polled would keep its turn.
        AbortOnDropHandle::new(tokio::spawn(self.repeat()))
            .await
            .map_err(|error| Kind::Unavailable.because(error))?
    }

    pub(super) async fn parsed<T: for<'de> Deserialize<'de>>(self) -> Result<T> {
        parse(self.send().await?.body())
    }

    /// The document of a subresource. `None`: it is not set, or the store lacks it or the bucket.
    pub(super) async fn document(self) -> Result<Option<Bytes>> {
        match self.attempt().await? {
            Ok(answer) => Ok(Some(answer.into_body())),
            Err(refusal) if refusal.means_unset() || refusal.lacks_bucket() => Ok(None),
            Err(refusal) => Err(refusal.into()),
        }
    }

    async fn repeat(self) -> Result<Result<Response<Bytes>, Refusal>> {
        let endpoint = &*self.endpoint;
        // It is held during the pauses, so a store that throttles gets fewer requests.
        let _turn = if self.is_urgent { None } else { Some(endpoint.turns.acquire().await) };
        let bucket = &self.name[0];
        let mut attempts = 0;
        let mut moves = 0;
        loop {
            let mut pause = Duration::from_millis(100 << attempts);
            attempts += 1;
            let is_last = attempts == ATTEMPTS_MAX;
            let location = endpoint.location_of(bucket);
            let credentials = endpoint.credentials.lock().clone();
            let request =
                self.signed(&location, &credentials).map_err(|error| Kind::Invalid.because(error))?;
            let answer = match endpoint.exchange(request).await {
                Ok(answer) => answer,
                Err(error) if error.to_string().contains(holdfast_net::TLS_REFUSED) => {
                    return Err(Kind::Invalid.because(error));
                }
                Err(error) if error.is::<LengthLimitError>() => {
                    return Err(
                        Kind::Changed.because("the answer is longer than anything that was asked for")
                    );
                }
                Err(error) if is_last => {
                    return Err(Kind::Unavailable.because(format!("{}: {error}", location.url)));
                }
                Err(_) => {
                    sleep(pause).await;
                    continue;
                }
            };
            endpoint.is_minio.fetch_or(is_from_minio(&answer), Ordering::Relaxed);
            let is_success = answer.status().is_success();
            if is_success && (self.method != Method::Post || Refusal::of(&answer).code.is_empty()) {
                header(&answer, "server").clone_into(&mut endpoint.server.lock());
                return Ok(Ok(answer));
            }
            let refusal = Refusal::of(&answer);
            let may_move =
                !bucket.is_empty() && moves < MOVES_MAX && matches!(refusal.status, 301 | 307 | 400);
            let moved = location.moved_to(&refusal.region, refusal.status != 400).filter(|_| may_move);
            match moved {
                _ if is_last => return Ok(Err(refusal)),
                Some(moved) => {
                    endpoint.moved.lock().insert(bucket.clone(), moved);
                    moves += 1;
                    continue;
                }
                None if matches!(refusal.status, 400 | 401 | 403) && endpoint.renew(&credentials) => continue,
                None if refusal.kind() != Kind::Unavailable || refusal.is_proxy_404() => {
                    return Ok(Err(refusal));
                }
                None if refusal.is_unreadable() && attempts >= UNREADABLE_ATTEMPTS_MAX => {
                    return Ok(Err(refusal));
                }
                None if refusal.is_unreadable() => {}
                None => {
                    let asked_s = header(&answer, "retry-after").parse().unwrap_or(0);
                    pause = pause.max(Duration::from_secs(RETRY_AFTER_S_MAX.min(asked_s)));
                }
            }
            sleep(pause).await;
        }
    }

    fn signed(&self, location: &Location, credentials: &Credentials) -> Result<Request<Bytes>, BoxError> {
        let url = self.url_at(location)?;
        let mut headers = self.headers.clone();
        let url = match self.signature {
            Signature::InQuery => self.presigned(&url, &location.region, credentials)?,
            Signature::InHeaders => {
                let encoded = |(name, value): (&&str, &String)| {
                    format!("{name}={}", utf8_percent_encode(value, ESCAPED))
                };
                let url = format!("{url}?{}", Vec::from_iter(self.query.iter().map(encoded)).join("&"));
                headers.extend(signed_headers(&url.parse()?, &location.region, credentials));
                url
            }
            Signature::None => url,
        };
        let mut request = Request::builder().method(self.method.to_str()).uri(url);
        if matches!(self.method, Method::Put | Method::Post) {
            request = request.header("content-length", self.body.len());
        }
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(name, value.as_bytes()));
        Ok(request.body(self.body.clone())?)
    }

    /// Without the query.
    fn url_at(&self, Location { url, .. }: &Location) -> Result<String, BoxError> {
        let [bucket, key] = &self.name;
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
        Ok(url)
    }

    /// It signs the headers that AWS demands. Proxies may change the others, such as `Accept-Encoding` and `Range`.
    fn presigned(&self, url: &str, region: &str, credentials: &Credentials) -> Result<String, BoxError> {
        let canonical = |value: &String| Vec::from_iter(value.split_ascii_whitespace()).join(" ");
        let is_signed =
            |name: &str| name.starts_with("x-amz-") || ["content-md5", "content-type"].contains(&name);
        let signed = self.headers.iter().filter(|(name, _)| is_signed(name));
        let signed = Vec::from_iter(signed.map(|(name, value)| (name, canonical(value))));
        let leased_date = self.fence.as_ref().and_then(|fence| fence.leased_date());
        let url = rusty_s3::signing::sign(
            &leased_date.unwrap_or_else(SystemTime::now).try_into()?,
            self.method,
            url.parse()?,
            &credentials.id,
            &credentials.secret,
            credentials.session.as_deref(),
            region,
            leased_date.map_or(900, |_| LEASE.as_secs()),
            self.query.iter().map(|(name, value)| (*name, &**value)),
            signed.iter().map(|(name, value)| (&***name, &**value)),
        );
        Ok(url.as_str().replace('+', "%20"))
    }
}

pub(super) fn parse<T: for<'de> Deserialize<'de>>(xml: &[u8]) -> Result<T> {
    quick_xml::de::from_reader(xml)
        .map_err(|error| Kind::Unavailable.because(format!("the answer is not S3's XML: {error}")))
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
