//! One memory budget: performs the decisions of [`Shares`], and wakes the requests that it serves.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::admission::{Account, Shares, Ticket};
use holdfast_core::error::{Code, Error};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Charge;
use crate::principal::Principal;

/// Bytes that all requests of one kind share. Cheap to clone.
#[derive(Clone)]
pub struct Budget(Arc<Inner>);

struct Inner {
    name: &'static str,
    is_enforced: bool,
    /// Where its waiting requests count.
    queue: Option<Budget>,
    state: Mutex<State>,
}

struct State {
    shares: Shares,
    wakers: BTreeMap<Ticket, oneshot::Sender<()>>,
}

/// A request in the queue. If it is dropped after it was served, its bytes go back.
struct Waiter<'a> {
    budget: &'a Budget,
    account: Account,
    bytes: usize,
    /// `None`: the bytes are the caller's.
    ticket: Option<Ticket>,
}

impl Budget {
    /// Of `capacity` bytes. Unless `is_enforced`, every caller is trusted.
    pub fn new(name: &'static str, capacity: usize, is_enforced: bool) -> Self {
        let state = Mutex::new(State { shares: Shares::new(capacity), wakers: BTreeMap::new() });
        Self(Arc::new(Inner { name, is_enforced, queue: None, state }))
    }

    pub(super) fn with_queue(self, queue: &Self) -> Self {
        let inner = Arc::into_inner(self.0).expect("it is new");
        Self(Arc::new(Inner { queue: Some(queue.clone()), ..inner }))
    }

    /// Opens the account of one request.
    pub fn charge(&self, principal: &Principal) -> Arc<Charge> {
        Arc::new(Charge::new(self.clone(), principal.share(self.0.is_enforced), principal.transit.clone()))
    }

    /// Its name in metrics and errors.
    pub fn name(&self) -> &'static str {
        self.0.name
    }

    /// Its size.
    pub fn capacity_bytes(&self) -> usize {
        self.0.state.lock().shares.capacity()
    }

    /// What all requests hold now.
    pub fn held_bytes(&self) -> usize {
        self.0.state.lock().shares.held()
    }

    pub(super) fn queue(&self) -> Option<&Self> {
        self.0.queue.as_ref()
    }

    pub(super) fn with_shares<T>(&self, change: impl FnOnce(&mut Shares) -> T) -> T {
        change(&mut self.0.state.lock().shares)
    }

    pub(super) fn release(&self, account: Account, bytes: usize) {
        let mut state = self.0.state.lock();
        state.shares.release(account, bytes);
        state.serve();
    }

    /// Takes `bytes` in the account's turn.
    pub(super) async fn wait(&self, account: Account, bytes: usize, time: Duration) -> Result<(), Error> {
        let (waker, served) = oneshot::channel();
        let mut waiter = Waiter { budget: self, account, bytes, ticket: None };
        {
            let mut state = self.0.state.lock();
            let ticket = *waiter.ticket.insert(state.shares.enqueue(account, bytes));
            state.wakers.insert(ticket, waker);
            state.serve();
        }
        timeout(time, served).await.ok().and_then(Result::ok).ok_or_else(|| self.exhausted())?;
        waiter.ticket = None;
        Ok(())
    }

    pub(super) fn exhausted(&self) -> Error {
        let message = match self.0.queue {
            Some(_) => {
                format!(
                    "this caller's share of the node's memory budget for {} is in use: retry later",
                    self.0.name
                )
            }
            None => "too many of this caller's requests are waiting: retry later".to_owned(),
        };
        Error::owned(Code::Overloaded, message)
    }
}

impl State {
    fn serve(&mut self) {
        while let Some(ticket) = self.shares.serve() {
            // A waiter that has gone gives the bytes back by itself.
            let _ = self.wakers.remove(&ticket).expect("each ticket has a waker").send(());
        }
        debug_assert!(self.shares.held() > 0 || self.wakers.is_empty(), "nobody waits for an unused budget");
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let mut state = self.budget.0.state.lock();
        state.wakers.remove(&ticket);
        if !state.shares.cancel(self.account, ticket) {
            state.shares.release(self.account, self.bytes);
        }
        state.serve();
    }
}
