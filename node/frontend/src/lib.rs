//! The client port: gRPC, grpc-web, plain HTTP, the page and the metrics. Reaches data only through
//! [`node_objects::ObjectApi`] and [`node_objects::AdminApi`].

pub mod health;
mod hook_metrics;
pub mod http;
mod image_metrics;
pub mod service;

pub use node_http::{metrics, page};
