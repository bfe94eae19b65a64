//! One HTTP/1.1 connection of the load generator, and the bodies that it sends.

use std::convert::Infallible;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::stream;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, ETAG, HOST};
use http::{HeaderMap, HeaderValue, Method, Request, Uri};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use crate::Failure;

pub(super) const MIB: usize = 1 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// The different pieces that [`noise`] can give.
const OFFSETS: usize = 8 * MIB;
/// Of a response's body, enough for an error or an upload id.
const KEPT_BYTES: usize = 4096;

pub(super) struct Connection {
    sender: SendRequest<BoxBody<Bytes, Infallible>>,
    headers: HeaderMap,
}

/// A successful response.
pub(super) struct Answer {
    pub(super) etag: Option<HeaderValue>,
    pub(super) body_bytes: usize,
    /// Its first [`KEPT_BYTES`].
    pub(super) start: Vec<u8>,
}

impl Connection {
    pub(super) async fn open(url: &Uri, token: Option<&str>) -> Result<Self, Failure> {
        let authority = url.authority().ok_or("a URL has no host")?;
        let address = format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(80));
        let stream = TcpStream::connect(&address).await.map_err(|error| format!("{address}: {error}"))?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let mut headers = HeaderMap::from_iter([(HOST, authority.as_str().parse()?)]);
        if let Some(token) = token {
            headers.insert(AUTHORIZATION, format!("Bearer {token}").parse()?);
        }
        Ok(Self { sender, headers })
    }

    /// Errors unless the status is a success.
    pub(super) async fn send(
        &mut self,
        method: Method,
        url: &Uri,
        body: Vec<Bytes>,
    ) -> Result<Answer, Failure> {
        let target = url.path_and_query().ok_or("a URL has no path")?.clone();
        let mut request = Request::builder().method(method).uri(target).body(BoxBody::default())?;
        *request.headers_mut() = self.headers.clone();
        if request.method() != Method::GET {
            request.headers_mut().insert(CONTENT_LENGTH, body.iter().map(Bytes::len).sum::<usize>().into());
            *request.body_mut() =
                StreamBody::new(stream::iter(body.into_iter().map(Frame::data).map(Ok))).boxed();
        }
        tokio::time::timeout(REQUEST_TIMEOUT, self.exchange(request)).await?
    }

    async fn exchange(&mut self, request: Request<BoxBody<Bytes, Infallible>>) -> Result<Answer, Failure> {
        self.sender.ready().await?;
        let (mut head, mut body) = self.sender.send_request(request).await?.into_parts();
        let mut answer = Answer { etag: head.headers.remove(ETAG), body_bytes: 0, start: Vec::new() };
        while let Some(frame) = body.frame().await {
            let data = frame?.into_data().unwrap_or_default();
            answer.body_bytes += data.len();
            answer.start.extend_from_slice(&data[..data.len().min(KEPT_BYTES - answer.start.len())]);
        }
        if !head.status.is_success() {
            return Err(format!("{}: {}", head.status, String::from_utf8_lossy(&answer.start)).into());
        }
        Ok(answer)
    }
}

/// Bytes that cost nothing to make, and that a store cannot compress or deduplicate by blocks: each MiB starts at another
/// offset of one random buffer.
pub(super) fn noise(size: usize) -> Vec<Bytes> {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    static POOL: LazyLock<Bytes> = LazyLock::new(|| {
        let mut bytes = vec![0; OFFSETS + MIB];
        blake3::Hasher::new()
            .update(format!("{:?}", SystemTime::now()).as_bytes())
            .finalize_xof()
            .fill(&mut bytes);
        bytes.into()
    });
    let piece = |at| {
        // An odd step visits every offset.
        let offset = NEXT.fetch_add(MIB + 1025, Relaxed) % OFFSETS;
        POOL.slice(offset..offset + MIB.min(size - at))
    };
    (0..size).step_by(MIB).map(piece).collect()
}
