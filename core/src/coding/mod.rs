//! Erasure coding of large bodies within a partition's replicas. `docs/decisions/erasure-coding.md` has the argument.
//!
//! A code's data shards equal a majority of its replicas, and the rules keep one invariant: every majority can rebuild, from its
//! own files, each body that its newest records name or keep. The register protocol does not know of them.

mod code;
mod rules;
mod slots;

pub use code::{Code, check_one_disk, parse_setting};
pub use rules::{Arrival, Claim, Form, LocalBody, Need, Replica, Seal};
pub use slots::{Coding, Position, Slot, Slots};
