//! Holdfast's node as a library: everything that the `node` binary does, with connector, listener, clock, randomness
//! and disk as parameters, so that the simulator runs the same code.
//!
//! The parts are the crates beside this one (`ARCHITECTURE.md`). This crate wires them together and re-exports them.

mod claim;
pub mod cli;
pub mod config;
pub mod engine;
pub mod init;
pub mod launch;
pub mod logging;
mod otlp;
pub mod program;
mod secured;
pub mod serve;

pub use node_cluster::{peer, registry, stored_layout};
pub use node_env::{self as env, pace, pulse};
pub use node_frontend::{http, metrics, page, service};
pub use node_objects as objects;
pub use node_storage::{store, uploads};
