//! Keeps buckets equal to those of another cluster or S3 store; `docs/disaster-recovery.md` has the behaviour.
//!
//! A watch or a merge of both listings names the keys that may differ, and each is then read on both sides and made equal as
//! `holdfast_core::mirror` decides. All state is at the target (`ledger`), so the process can be killed at any point.

#![allow(missing_docs, reason = "the items are public only for the CLI, the restore and the simulator")]

mod adoption;
mod batch;
mod bucket;
mod cluster;
mod epochs;
mod error;
mod guard;
mod held;
mod item;
mod key;
mod late_writes;
mod ledger;
mod mark;
mod migration;
mod mirror;
mod missing;
mod progress;
mod promotion;
mod readable;
mod rebuild;
mod repair;
mod report;
mod rotation;
mod run;
mod s3;
mod scope;
mod settings;
mod sharing;
mod sides;
mod spool;
mod store;
mod takeover;
mod tally;
mod watch;
mod writer;

pub use cluster::Cluster;
pub use error::{Error, Kind};
pub use holdfast_proto::v1::mirror_change::Prefer;
pub use item::Item;
pub use mirror::{Mirror, Status};
pub use promotion::{HeldDeletes, Promoted, Promotion};
pub use readable::{Suspects, is_readable};
pub use report::{Action, Change, Counts, LeftBehind, Observer};
pub use run::{Options, Pair, Skip};
pub use s3::{Credentials, Renewal, S3};
pub use store::{Place, Store};
pub use writer::write_version;
