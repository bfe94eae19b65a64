//! The integration tests of the node and its parts, in one binary so that they link once.

#![allow(clippy::disallowed_fields, reason = "they use the released fields, as programs do")]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod engine_cluster;
mod engines;
mod large_objects;
mod own_op_ids;
mod peer_tls;
mod registry_contract;
mod released_paths;
mod service_port;
mod service_process;
#[path = "../../storage/tests/integration/slow_disk/mod.rs"]
mod slow_disk;
