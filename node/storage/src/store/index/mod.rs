//! The index of records: the memtable, redb with its checksums, the checkpoints between them, and scans of both.

pub(super) mod at_once;
pub(super) mod backend;
pub(super) mod base;
pub(super) mod base_files;
pub(super) mod block_sum;
pub(super) mod change;
pub(super) mod checkpoint;
pub(super) mod counter_scan;
pub(super) mod deleted_runs;
pub(super) mod in_order;
pub(super) mod legacy;
pub(super) mod memtable;
pub(super) mod parts;
pub(super) mod ranges;
pub(super) mod read_ahead;
pub(super) mod rebuild;
pub(super) mod record_cache;
pub(super) mod recount;
pub(super) mod released;
pub(super) mod scan;
pub(super) mod snapshot;
pub(super) mod sums;
pub(super) mod tally;
pub(super) mod usage;
