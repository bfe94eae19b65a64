//! A running node: wires the crates beside this one together (`ARCHITECTURE.md`) and re-exports them.
//!
//! The simulator depends on this crate. The `node` crate adds the command line and the console.

mod certificate_status;
mod claim;
pub mod config;
mod doctor;
pub mod engine;
pub mod host;
mod index_dir;

pub mod logging;
mod otlp;
mod rotation;
mod secured;
pub mod serve;
mod worker_status;

#[doc(hidden)]
pub use certificate_status::certificate_status;
#[doc(hidden)]
pub use claim::OWN_FILE;
#[doc(hidden)]
pub use node_cluster::host_of;
pub use node_cluster::{peer, registry, stored_layout};
pub use node_env::{self as env, pace, pulse};
pub use node_frontend::{http, metrics, page, service};
pub use node_objects as objects;
pub use node_storage::{store, uploads};
