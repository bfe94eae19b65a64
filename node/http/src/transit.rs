//! How long a request may wait for its shares, and what it costs meanwhile.

use std::sync::Arc;
use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::{Method, Request, Version};
use http_body::Body;
use node_objects::Transit;

use super::accept::{HEADER_BYTES_MAX, STREAM_WINDOW_BYTES};
use super::connection::Line;
use super::grpc::Dialect;

/// Our clients retry, and take a node for hung after three seconds.
const CALL_WAIT_MAX: Duration = Duration::from_secs(1);
/// An `<img>` does not retry, and on a slow link the pictures before it take as long as they take.
const READ_WAIT_MAX: Duration = Duration::from_secs(3600);
/// A waiting body takes up its connection's window, and must leave before the others there time out.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(10);
/// A request's task and its stream, beside its headers.
const STATE_BYTES: usize = 8 << 10;

pub(crate) fn transit_of<B: Body>(request: &Request<B>) -> Transit {
    let (headers, body, is_http2) = (request.headers(), request.body(), request.version() >= Version::HTTP_2);
    let window = if is_http2 { STREAM_WINDOW_BYTES.into() } else { HEADER_BYTES_MAX as u64 };
    let buffered =
        if body.is_end_stream() { 0 } else { body.size_hint().upper().unwrap_or(window).min(window) };
    let head = headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum::<usize>()
        + request.uri().path_and_query().map_or(0, |path| path.as_str().len());
    Transit {
        wait_max: match *request.method() {
            Method::GET | Method::HEAD if buffered == 0 => READ_WAIT_MAX,
            Method::POST if Dialect::of(headers.get(CONTENT_TYPE)).is_some() => CALL_WAIT_MAX,
            _ => WRITE_WAIT_MAX,
        },
        queued_bytes: STATE_BYTES + head + buffered as usize,
        line: request.extensions().get::<Arc<Line>>().filter(|_| is_http2).map(|line| line.moved.clone()),
        expires_at: None,
    }
}
