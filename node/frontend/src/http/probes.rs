//! `/healthz`, `/readyz` and `/metrics`, and MinIO's paths for the same.

use bytes::Bytes;
use holdfast_core::error::Error;
use holdfast_proto::v1;
use http::{Response, StatusCode, Uri};
use node_http::metrics::Metrics;
use node_http::reply;
use node_objects::AdminApi;
use tonic::body::Body;

/// `ok`, or 503 with the error.
pub(super) fn probe(result: Result<(), Error>) -> Response<Body> {
    match result {
        Ok(()) => reply::text(StatusCode::OK, "ok\n"),
        Err(error) => {
            let mut response = reply::error(&error);
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            response
        }
    }
}

/// MinIO's `cluster` probes also ask for quorums, and with `maintenance=true` whether they would outlast this node.
pub(super) async fn ready(admin: &AdminApi, uri: &Uri) -> Response<Body> {
    let is_of_cluster = uri.path().contains("/cluster");
    let is_leaving = uri.query().is_some_and(|query| query.contains("maintenance=true"));
    let needs_quorums = uri
        .query()
        .unwrap_or_default()
        .split('&')
        .any(|pair| pair.starts_with("quorum") && pair != "quorum=false");
    match admin.ready() {
        Ok(()) if needs_quorums && !Box::pin(admin.reaches_quorums()).await => {
            reply::text(StatusCode::SERVICE_UNAVAILABLE, "this node reaches too few peers for a quorum\n")
        }
        Ok(()) if is_of_cluster && is_leaving && !Box::pin(admin.may_stop()).await => reply::text(
            StatusCode::PRECONDITION_FAILED,
            "some partitions would have no quorum without this node\n",
        ),
        Ok(()) if is_of_cluster && !admin.has_quorums(false) => {
            reply::text(StatusCode::SERVICE_UNAVAILABLE, "some partitions have no quorum\n")
        }
        ready => probe(ready),
    }
}

/// What Prometheus reads.
pub(super) fn metrics(metrics: &Metrics, status: &v1::StatusResponse) -> Response<Body> {
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    reply::with_body(StatusCode::OK, content_type, Bytes::from(metrics.encode(status)))
}
