//! What requests need to pass a reverse proxy: its path prefix, its body limit, and errors that name its refusals.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use holdfast_core::body_prefix::{HEADER, PREFIX_BYTES_MAX, REQUEST_BYTES_MAX};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use tonic::Status;
use tonic::body::Body;

/// The message of the status that stands for a 413.
pub(crate) const TOO_LARGE: &str = "a proxy answered HTTP 413: allow request bodies of 1 MiB there";

/// Among the extensions of a request that may exceed 1 MiB, to a cluster that takes a body prefix.
#[derive(Clone, Copy)]
pub(crate) struct MayExceed;

/// The request under the endpoint's path `base`, and within 1 MiB.
pub(crate) async fn fitted(mut request: Request<Body>, base: &str) -> Result<Request<Body>, Status> {
    if !base.is_empty() {
        let path = format!("{base}{}", request.uri().path()).parse();
        *request.uri_mut() = path.map_err(|_| Status::invalid_argument(format!("{base} is not a path")))?;
    }
    if request.extensions().get::<MayExceed>().is_none() {
        return Ok(request);
    }
    let (mut parts, body) = request.into_parts();
    let mut body = body.collect().await?.to_bytes();
    if let excess @ 1..=PREFIX_BYTES_MAX = body.len().saturating_sub(REQUEST_BYTES_MAX) {
        let prefix = HeaderValue::try_from(BASE64_STANDARD.encode(body.split_to(excess)));
        parts.headers.insert(HEADER, prefix.expect("base64 is visible ASCII"));
    }
    Ok(Request::from_parts(parts, Body::new(Full::new(body))))
}

/// Errors for a refusal that a retry would meet again. Nodes answer gRPC with 200.
pub(crate) fn checked(response: Response<Body>) -> Result<Response<Body>, Status> {
    match response.status() {
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => Ok(response),
        StatusCode::PAYLOAD_TOO_LARGE => Err(Status::invalid_argument(TOO_LARGE)),
        status if status.is_client_error() => {
            Err(Status::invalid_argument(format!("a proxy answered HTTP {status}")))
        }
        _ => Ok(response),
    }
}
