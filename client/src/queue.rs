//! Waiting for a turn in the client's [`Flow`](holdfast_core::client::Flow).

use std::time::Duration;

use holdfast_core::client::{Ticket, Transfer};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::client::{Client, State};

/// When a call gives up.
#[derive(Clone, Copy)]
pub(crate) struct Timeout {
    pub(crate) time: Duration,
    /// Only time without progress counts. Otherwise all of it does, also in the queue.
    pub(crate) is_stall: bool,
}

impl Timeout {
    /// The same kind, and at least this long.
    pub(crate) fn max(self, time: Duration) -> Self {
        Self { time: self.time.max(time), ..self }
    }
}

/// A place in the queue, and then a share of the link, until it is dropped.
pub(crate) struct Turn {
    client: Client,
    pub(crate) ticket: Ticket,
    /// The payload that it has moved, once a node has answered.
    pub(crate) moved_bytes: Option<u64>,
}

impl Client {
    /// Waits until the link has room, for a call that was made at `start`. `None`: it has timed out. Cancel safe.
    pub(crate) async fn turn(
        &self,
        transfer: Transfer,
        timeout: Timeout,
        mut start: Instant,
    ) -> Option<Turn> {
        let (admit, mut admitted) = oneshot::channel();
        let turn = {
            let (now_ms, mut state) = (self.ms(Instant::now()), self.state());
            let ticket = state.router.flow().enqueue(transfer, now_ms);
            state.queued.insert(ticket, admit);
            state.admit(now_ms);
            Turn { client: self.clone(), ticket, moved_bytes: None }
        };
        while timeout_at(start + timeout.time, &mut admitted).await.is_err() {
            let alive = self.instant(self.state().router.flow().alive_ms());
            if !timeout.is_stall || alive <= start {
                return None;
            }
            start = alive;
        }
        Some(turn)
    }
}

impl State {
    /// Wakes the calls that may start.
    pub(crate) fn admit(&mut self, now_ms: u64) {
        while let Some(ticket) = self.router.flow().admit(now_ms) {
            // A call that has just been cancelled releases its ticket itself.
            let _ = self.queued.remove(&ticket).map(|admit| admit.send(()));
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let (now_ms, mut state) = (self.client.ms(Instant::now()), self.client.state());
        state.queued.remove(&self.ticket);
        state.router.flow().release(self.ticket, self.moved_bytes, now_ms);
        state.admit(now_ms);
    }
}
