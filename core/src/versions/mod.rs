//! Old versions of objects, their locks, and their expiry. `docs/protocol.md` has the argument for the steps.
//!
//! A key's register decides which versions exist ([`Versions`]). A noncurrent one has its contents in a *side register*, an
//! ordinary register in the same partition, which only ever holds a copy of something that was chosen.

mod change;
mod clock;
mod decide;
mod displaced;
mod entry;
mod expiry;
mod id;
mod lock;
mod numbers;
mod policy;
mod relations;
mod rewind;
mod stack;

pub use change::{Change, Changed, Edit, Keep, Needs, Prepared, Refusal, Save};
pub use clock::{Clock, SKEW_MS_MAX, UNIX_MS_MIN, unexplained_ms};
pub(crate) use decide::{Decider, Next, Verdict};
pub use displaced::{Displacement, displaced_copy, displacements, may_displace, register_of};
pub use entry::{Entry, is_garbage, marker, stamp_of, version_of};
pub use expiry::{Due, ExpiryRule};
pub use id::VersionId;
pub use lock::{DefaultRetention, Lock, Retention, RetentionMode};
pub use numbers::Numbers;
pub use policy::{UndoPolicy, Versioning};
pub use relations::{Relations, SharedBody};
pub use rewind::Rewind;
pub use stack::{PendingEdit, RANGES_MAX, Versions};
