//! The decisions behind live listings. `docs/protocol.md` says why they converge.
//!
//! Each replica notes the keys that it stores in a [`HintLog`]. A node with watchers polls all logs, judges by
//! [`Coverage`] whether it can have missed a change, and collects the hints for each watcher in a [`Backlog`].

mod backlog;
mod coverage;
mod hint_log;
mod pace;

pub use backlog::{Backlog, Due, Entry};
pub use coverage::{Coverage, Verdict};
pub use hint_log::HintLog;
pub use pace::{POLL_MS_MAX, POLL_MS_MIN, Pace};
