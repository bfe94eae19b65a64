//! One attempt of an operation, at one node.

use super::router::Slot;

/// A node that has refused something is as good as one that was not asked yet after so long.
const ABLE_AGAIN_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) slot: Slot,
    /// The node was told to fence the operation if it refuses.
    pub(super) retry: bool,
    pub(super) state: State,
    pub(super) sent_ms: u64,
    /// The last sign of life: sending, or progress.
    pub(super) alive_ms: u64,
    /// When its own bytes moved first and last; 0: never.
    pub(super) first_moved_ms: u64,
    pub(super) moved_ms: u64,
    /// How long it was in transit, as far as that can be told.
    pub(super) moving_ms: u64,
    /// The most upload bytes that the client had in flight during it, its own included.
    pub(super) shared_bytes: u64,
    /// Another attempt was sent since because this one is late.
    pub(super) late: bool,
    /// When its node refused it.
    pub(super) refused_ms: Option<u64>,
}

impl Attempt {
    /// Whether it still speaks against its node. Who refused something for want of others a while ago may have them
    /// now, and it answers: the next one may be silent.
    pub(super) fn counts(&self, now_ms: u64) -> bool {
        self.refused_ms.is_none_or(|at| now_ms < at + ABLE_AGAIN_MS)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Pending,
    /// No answer: may have taken effect, may still.
    Lost,
    /// Did nothing, and will do nothing.
    Nothing,
}
