//! Request headers that change how a body is read.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use holdfast_core::body_prefix::{HEADER, PREFIX_BYTES_MAX};
use holdfast_core::error::{Error, Invalid};
use http::header::{EXPECT, TRANSFER_ENCODING};
use http::{HeaderMap, Request, Version, request};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use node_objects::Charge;
use tonic::body::Body;

use crate::body::{Guarded, read_pieces};

/// Whether the body has a transfer coding besides `chunked`. hyper would pass it on undecoded.
pub fn has_unknown_coding(headers: &HeaderMap) -> bool {
    headers.get_all(TRANSFER_ENCODING).iter().any(|line| !line.as_bytes().eq_ignore_ascii_case(b"chunked"))
}

/// Whether the client sends the body only after `100 Continue`, which hyper sends as soon as the body is read.
pub fn expects_continue(headers: &HeaderMap) -> bool {
    headers.get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

/// Puts a [body prefix](holdfast_core::body_prefix) back in front of the body.
pub(crate) fn with_body_prefix(request: Request<Body>) -> Result<Request<Body>, Error> {
    let Some(prefix) = request.headers().get(HEADER) else { return Ok(request) };
    let prefix = BASE64_STANDARD.decode(prefix).ok().filter(|prefix| prefix.len() <= PREFIX_BYTES_MAX);
    let prefix = prefix.ok_or(Invalid::new("x-holdfast-body-prefix must be at most 6000 bytes in base64"))?;
    let first = stream::iter([Ok(Frame::data(Bytes::from(prefix)))]);
    Ok(request.map(|body| Body::new(StreamBody::new(first.chain(BodyStream::new(body))))))
}

/// Reads what the client still sends, so that it gets to see the answer.
pub async fn discard(parts: &request::Parts, body: Body, charge: &Arc<Charge>) {
    if expects_continue(&parts.headers) {
        return;
    }
    if parts.version < Version::HTTP_2 {
        let _ = read_pieces(body, 0, charge).await;
    } else {
        drop(Guarded::uncounted(body, charge));
    }
}
