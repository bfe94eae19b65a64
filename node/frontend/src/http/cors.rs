//! CORS on the native routes.

use std::time::Duration;

use http::Method;
use http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, ETAG, HeaderName, ORIGIN};
use node_http::read;
use tonic::Status;
use tower_http::cors::{AllowHeaders, AllowMethods, Any, CorsLayer, ExposeHeaders};

use super::request_log::REQUEST_ID;

/// Browsers ask again after this time whether they may call (Chromium's own bound).
const PREFLIGHT_MAX_AGE: Duration = Duration::from_secs(7200);

/// CORS allows any origin: there are no cookies that a foreign page could borrow, and a preflight does not name a gRPC
/// call's bucket. A bucket's `cors_origins` are checked with the call itself.
pub(super) fn cors_layer() -> CorsLayer {
    let exposed = [
        Status::GRPC_STATUS,
        Status::GRPC_MESSAGE,
        Status::GRPC_STATUS_DETAILS,
        ETAG,
        CONTENT_RANGE,
        CONTENT_LENGTH,
        ACCEPT_RANGES,
        read::HASH,
        REQUEST_ID,
        HeaderName::from_static("retry-after"),
        // The names of metadata are not known in advance.
        HeaderName::from_static("*"),
    ];
    CorsLayer::new()
        .allow_origin(Any)
        .allow_methods(AllowMethods::list([
            Method::GET,
            Method::HEAD,
            Method::POST,
            Method::PUT,
            Method::PATCH,
            Method::DELETE,
        ]))
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers(ExposeHeaders::list(super::tus::EXPOSED.into_iter().chain(exposed)))
        .max_age(PREFLIGHT_MAX_AGE)
        .vary([ORIGIN])
}
