//! Which of a process's nodes polls for the shared [`ChangeFeed`]. The turn is a lease, so a node whose disk hangs cannot keep it.

use std::time::Duration;

use holdfast_core::sometimes;
use holdfast_core::watch::{POLL_MS_MAX, Verdict};
use tokio::time::Instant;

use super::ChangeFeed;

/// A poller renews its lease in every round, which is at least once per [`POLL_MS_MAX`].
const LEASE: Duration = Duration::from_millis(2 * POLL_MS_MAX);

#[derive(Default)]
pub(super) struct Lease {
    /// Counts the turns.
    number: u64,
    /// `None`: nobody polls.
    renewed_at: Option<Instant>,
}

/// The right to poll, until it is dropped or taken over.
pub(super) struct Turn<'a> {
    feed: &'a ChangeFeed,
    number: u64,
}

impl<'a> Turn<'a> {
    pub(super) fn take(feed: &'a ChangeFeed) -> Option<Self> {
        let mut lease = feed.lease.lock();
        if lease.renewed_at.is_some_and(|at| at.elapsed() < LEASE) {
            return None;
        }
        sometimes!(lease.renewed_at.is_some(), "a node takes over the polling of a sibling");
        *lease = Lease { number: lease.number + 1, renewed_at: Some(Instant::now()) };
        Some(Self { feed, number: lease.number })
    }

    /// Returns whether the turn is still this node's. A poller that hears no quorum does not renew it, so that a sibling may try.
    pub(super) fn keep(&self) -> bool {
        let mut lease = self.feed.lease.lock();
        let is_own = lease.number == self.number;
        if is_own && *self.feed.is_covered.borrow() {
            lease.renewed_at = Some(Instant::now());
        }
        is_own
    }

    pub(super) fn on_verdict(&self, verdict: Verdict) {
        let lease = self.feed.lease.lock();
        if lease.number == self.number {
            self.feed.on_verdict(verdict);
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut lease = self.feed.lease.lock();
        if lease.number == self.number {
            lease.renewed_at = None;
            self.feed.wants_poller.send_replace(());
        }
    }
}
