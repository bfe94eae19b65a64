//! The register protocol: per-key registers under per-partition terms (CASPaxos with ranged promises; no log).
//!
//! * [`replica`]: the rules of a replica that promises and accepts.
//! * [`leader`]: the one who orders a partition's writes: prepare, learn, decide, accept, complete.
//! * [`message`]: what it wants done, and what comes back.
//! * [`counted`]: what it found by counting, for whoever checks it.
//! * [`decide`]: what a request does to a record, as a pure function.
//! * [`read`]: a quorum read, which any replica may coordinate.
//! * [`digest`]: what a replica holds, so that a new leader knows whether it holds what a majority does.
//! * [`ranges`]: the same by ranges of keys, which tells where replicas differ.
//! * [`compare`]: which keys a replica lacks, by what others list.
//! * [`lost`]: what a replica with a damaged disk does not know any more.
//! * [`purge`]: when tombstones go.
//! * [`quorum`]: who counts as a majority, also while a partition moves.
//!
//! Terms, not clocks, keep all of it safe. Time appears only as "expired" and "tick" events.

pub mod compare;
pub mod counted;
pub mod decide;
pub mod digest;
pub mod leader;
pub mod lost;
pub mod message;
mod phase;
pub mod purge;
pub mod quorum;
pub mod ranges;
pub mod read;
pub mod replica;
mod slot;

pub use counted::Counted;
pub use decide::{Answer, Attempt, ChangeRequest, Request};
pub use digest::{Digest, DigestKey};
pub use leader::{Effect, Leader, Token};
pub use lost::Lost;
pub use purge::Purge;
pub use quorum::Quorum;
pub use read::{QuorumRead, ReadStep};
