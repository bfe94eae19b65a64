//! Holdfast's decisions, and nothing else: no I/O, no clock, no randomness, no threads, no async.
//!
//! Whoever performs the effects (the node, the browser client, the simulator) drives these state machines: something
//! happened goes in (`on_*`), effects come out. That is what lets the simulator run the code that production runs.

#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod access;
pub mod admission;
pub mod attribute;
pub mod background;
pub mod body_prefix;
pub mod byte_range;
pub mod client;
pub mod coding;
pub mod compaction;
pub mod condition;
pub mod error;
pub mod events;
pub mod feature_level;
pub mod hash_tree;
pub mod head;
pub mod headers;
pub mod history;
pub mod ids;
pub mod image;
pub mod incarnation;
pub mod limit;
pub mod listing;
pub mod memory;
pub mod mirror;
pub mod part_hashes;
pub mod partition_set;
pub mod pem;
pub mod placement;
pub mod record;
pub mod register;
pub mod resumable;
pub mod retirements;
pub mod site;
pub mod sometimes;
pub mod system_table;
pub mod term;
pub mod upload;
pub mod usage;
pub mod versions;
pub mod watch;
