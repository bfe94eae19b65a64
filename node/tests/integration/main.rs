//! The integration tests of the node and its parts, in one binary so that they link once.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod crash_disk;
mod engine_cluster;
mod engines;
mod large_objects;
mod registry_contract;
mod released_paths;
mod service_port;
mod service_process;
mod slow_disk;
mod store_compaction;
mod store_crash;
mod store_crash_states;
mod store_digest_key;
mod store_faults;
mod store_fixture;
mod store_lies;
mod store_mend;
mod store_migration;
mod store_model;
mod store_no_room;
mod store_ranges;
mod store_rules;
mod store_slow_disk;
mod store_usage;
mod store_without_new_files;
mod uploads;
