//! The port of `redirect-listen`, which sends browsers from plain HTTP to HTTPS and serves nothing.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use http::header::{CONNECTION, HOST, LOCATION};
use http::uri::Authority;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use hyper::service::service_fn;
use node_env::Listener;
use node_http::accept::serve_connections;
use node_http::caller::TrustedProxies;
use node_http::metrics::Metrics;
use node_http::reply;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

/// Each connection ends with its first answer. The limits keep idle ones from taking the client port's file descriptors.
const CONNECTIONS_MAX: usize = 256;
const ADDRESS_CONNECTIONS_MAX: u32 = 32;
const HTTPS_PORT: u16 = 443;

/// Redirects each request to the same host and path at `https_port`, until `stop`.
pub async fn serve_https_redirects(listener: Box<dyn Listener>, https_port: u16, stop: CancellationToken) {
    let listener = TrustedProxies::default().limit_connections(listener, ADDRESS_CONNECTIONS_MAX);
    let service = service_fn(move |request| {
        let mut response = answer(&request, https_port);
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        ready(Ok::<_, Infallible>(response))
    });
    serve_connections(listener, service, Metrics::new(), CONNECTIONS_MAX, stop, Duration::from_secs(1)).await;
}

fn answer<B>(request: &Request<B>, https_port: u16) -> Response<Body> {
    // A program that followed the redirect would send its token in the clear each time.
    let is_plain_read = matches!(*request.method(), Method::GET | Method::HEAD)
        && !request.headers().contains_key(http::header::AUTHORIZATION);
    let Some(location) = location(request, https_port).filter(|_| is_plain_read) else {
        return reply::text(StatusCode::BAD_REQUEST, "This port only redirects browsers. Use https.\n");
    };
    let mut response = reply::empty(StatusCode::MOVED_PERMANENTLY);
    response.headers_mut().insert(LOCATION, location);
    response
}

fn location<B>(request: &Request<B>, https_port: u16) -> Option<HeaderValue> {
    let from_header = || Authority::try_from(request.headers().get(HOST)?.as_bytes()).ok();
    let authority = request.uri().authority().cloned().or_else(from_header)?;
    let port = if https_port == HTTPS_PORT { String::new() } else { format!(":{https_port}") };
    let path =
        request.uri().path_and_query().map(|path| path.as_str()).filter(|path| path.starts_with('/'))?;
    reply::utf8(&format!("https://{}{port}{path}", authority.host()))
}
