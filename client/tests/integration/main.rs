//! The integration tests of the Rust client, in one binary so that they link once.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod etcd;
mod faults;
mod faulty;
mod lost_connections;
mod released_types;
mod verbs;
