//! The client port: HTTP/1.1 and HTTP/2, gRPC, grpc-web and plain HTTP together.
//!
//! [`ClientPort`] sorts requests by path and content type. gRPC goes straight to the services, grpc-web through
//! tonic-web, everything else to the plain HTTP side. Limits, errors and CORS are the same for all.

mod content_md5;
mod cors;
mod dispatcher;
mod error_page;
mod folder;
#[cfg(fuzzing)]
pub mod fuzz;
mod grpc_services;
mod https_redirect;
mod listing;
mod needs;
mod plain;
mod port;
mod probes;
mod request_log;
mod streams;
mod tus;
mod write;

pub use https_redirect::serve_https_redirects;
pub use node_http::accept::CONNECTIONS_MAX;
pub use node_http::accept::serve_connections;
pub use node_http::body::{DRAIN_BYTES_MAX, MANY_MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX};
pub use node_http::caller::TrustedProxies;
#[doc(hidden)]
pub use node_http::connection_limit::Seats;
pub use node_s3::S3Options;
pub use port::{ClientPort, StoreCheck};
pub use request_log::RequestLogOptions;
