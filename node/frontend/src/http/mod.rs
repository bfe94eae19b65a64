//! The client port: HTTP/1.1 and HTTP/2, gRPC, grpc-web and plain HTTP together.
//!
//! [`ClientPort`] sorts requests by path and content type. gRPC goes straight to the services, grpc-web through
//! tonic-web, everything else to the plain HTTP side. Limits, errors and CORS are the same for all.

mod accept;
mod body;
mod caching;
mod caller;
mod code_label;
mod conditional;
mod connection;
mod connection_limit;
mod content_md5;
mod error_page;
mod framing;
#[cfg(fuzzing)]
pub mod fuzz;
mod grpc;
mod leaving;
mod line_speed;
mod linger;
mod listing;
pub(crate) mod negotiation;
mod object_path;
mod picture;
mod pieces;
mod port;
mod probes;
mod range;
mod read;
mod reply;
mod request_log;
mod route;
mod s3;
mod stall;
mod streamed_put;
mod streams;
mod transit;
mod view;
mod write;

pub use accept::CONNECTIONS_MAX;
pub use accept::serve_connections;
pub use body::{DRAIN_BYTES_MAX, MANY_MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX};
pub use caller::TrustedProxies;
pub use port::{ClientPort, StoreCheck};
pub use request_log::RequestLogOptions;
pub use s3::S3Options;
