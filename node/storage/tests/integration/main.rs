//! The store and the upload files on simulated and real disks, in one binary so that they link once.

#![allow(clippy::disallowed_fields, reason = "they use the released fields, as programs do")]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod binned_uploads;
mod coded_uploads;
mod crash_disk;
mod index_elsewhere;
mod joined_shards;
mod joined_uploads;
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
mod tombstone_search;
mod uploads;

/// `full` in `cargo xtask soak models`, and `short` in the gate.
fn sized(short: usize, full: usize) -> usize {
    if std::env::var_os("HOLDFAST_FULL").is_some_and(|value| value != "0") { full } else { short }
}
