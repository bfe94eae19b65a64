//! Events of writes, for webhooks. `docs/protocol.md` has the argument for the steps.
//!
//! A write and its event are one record: the event waits in the key's *outbox* until it is in the [`Queue`] of each of its
//! hooks, and there until the receiver has taken it.

mod event;
mod notice;
mod queue;
mod retry;
mod schedule;

pub use event::{Event, EventId, EventKind, HookId};
pub use notice::{Filter, Notice, OUTBOX_EVENTS_MAX};
pub use queue::{QUEUES, Queue, Wait};
pub use retry::{Attempted, Breaker, Verdict, backoff_ms};
pub use schedule::{Position, Schedule, Task};
