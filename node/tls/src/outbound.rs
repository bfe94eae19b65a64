//! A node's own HTTP requests: to token issuers, an ACME directory and a trace collector. It follows no redirect.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use holdfast_net::Roots;
use http::header::{HOST, USER_AGENT};
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use node_env::{Ambient, Net, tasks};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::client_port::read_pem;

const ANSWER_BYTES_MAX: usize = 256 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// An HTTP/1.1 client with one connection per request.
#[derive(Clone)]
pub struct Outbound {
    net: Arc<dyn Net>,
    trust: Roots,
}

impl Outbound {
    /// Trusts the system's roots, and the certificates in the file `ca`.
    pub fn new(net: Arc<dyn Net>, ca: Option<&Path>) -> Result<Self, String> {
        let trust = match ca {
            Some(ca) => Roots::ca(&read_pem(ca)?)
                .map_err(|error| format!("outbound-ca {}: {error}", ca.display()))?
                .and_system(),
            None => Roots::system(),
        };
        Ok(Self { net, trust })
    }

    /// The body of a successful `GET`.
    pub async fn get(self, url: String) -> Result<Bytes, String> {
        let answer = async { self.send(Request::get(url).body(Bytes::new())?).await }
            .await
            .map_err(|error| error.to_string())?;
        if answer.status().is_success() {
            Ok(answer.into_body())
        } else {
            Err(format!("HTTP {}", answer.status()))
        }
    }

    /// The response to any request, whatever its status.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, BoxError> {
        timeout(REQUEST_TIMEOUT, self.exchange(request)).await?
    }

    async fn exchange(&self, request: Request<Bytes>) -> Result<Response<Bytes>, BoxError> {
        let mut connection = self.connect(request.uri()).await?;
        let (parts, body) = connection.send(request).await?.into_parts();
        Ok(Response::from_parts(parts, Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes()))
    }

    pub(crate) async fn connect(&self, uri: &Uri) -> Result<Connection, BoxError> {
        let (authority, is_tls) =
            (uri.authority().ok_or("the URL has no host")?, uri.scheme_str() != Some("http"));
        let port = authority.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let mut io = self.net.connect(format!("{}:{port}", authority.host())).await?;
        if is_tls {
            io = Box::new(self.trust.handshake(Box::new(io), authority.host(), b"http/1.1").await?);
        }
        let (sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(io)).await?;
        Ok(Connection {
            sender,
            host: authority.as_str().parse()?,
            _task: AbortOnDropHandle::new(tasks::spawn(connection)),
        })
    }
}

/// Dropping it closes it.
pub(crate) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    host: HeaderValue,
    _task: AbortOnDropHandle<hyper::Result<()>>,
}

impl Connection {
    pub(crate) async fn send(&mut self, mut request: Request<Bytes>) -> Result<Response<Incoming>, BoxError> {
        let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
        *request.uri_mut() = [request.uri().path(), &query].concat().parse()?;
        request.headers_mut().insert(HOST, self.host.clone());
        request
            .headers_mut()
            .insert(USER_AGENT, HeaderValue::from_static(concat!("holdfast/", env!("CARGO_PKG_VERSION"))));
        self.sender.ready().await?;
        Ok(self.sender.send_request(request.map(Full::new)).await?)
    }
}

/// From a `Retry-After` header: seconds, or a date.
pub fn pause_until(retry_after: &str, ambient: &dyn Ambient) -> Option<Duration> {
    let now = UNIX_EPOCH + Duration::from_millis(ambient.unix_ms());
    let seconds = retry_after.trim().parse().ok().map(Duration::from_secs);
    seconds.or_else(|| httpdate::parse_http_date(retry_after).ok()?.duration_since(now).ok())
}
