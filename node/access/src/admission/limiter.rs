//! Limits each user's request rate and requests in flight, so that one cannot starve the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::access::TokenBucket;
use holdfast_core::error::{Code, Error};
use holdfast_core::limit::Limit;
use node_env::trail::{Stage, timed};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::Budget;
use crate::UserLimits;
use crate::principal::Principal;

/// Idle entries are dropped when there are this many, or twice as many as after the last sweep.
const SWEEP_AT_MIN: Limit = Limit::new("idle accounts", 1024, 1);
/// A request that hangs up leaves its debt, so the rate is not booked further ahead.
const RATE_WAIT_MAX: Duration = Duration::from_secs(10);
/// At the default rate, that is a full page.
const PAGE_DEBT_S_MAX: u32 = 2;

/// The usage of all callers of one node.
pub struct Limiter {
    limits: UserLimits,
    queue: Budget,
    started: Instant,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    by_account: BTreeMap<u128, (TokenBucket, Arc<Semaphore>)>,
    sweep_at: usize,
}

/// A request's share of its caller's limit, until it is dropped.
pub type Admission = Option<tokio::sync::OwnedSemaphorePermit>;

impl Limiter {
    pub fn new(limits: UserLimits, queue: Budget) -> Self {
        Self { limits, queue, started: Instant::now(), table: Mutex::default() }
    }

    /// Charges one operation to the account's rate, and takes `slots` of its requests in flight. Waits for both as long
    /// as the principal's transit allows.
    pub(crate) async fn admit(
        &self,
        principal: &Principal,
        account: u128,
        slots: u32,
    ) -> Result<Admission, Error> {
        let (wait_max, requests) = (principal.transit.wait(), self.limits.requests);
        let (delay, in_flight) = self.book(account, 1, wait_max.min(RATE_WAIT_MAX))?;
        let slots = slots.min(requests);
        if delay.is_zero()
            && let Ok(permit) = in_flight.clone().try_acquire_many_owned(slots)
        {
            return Ok(Some(permit));
        }
        let place = self.queue.charge(principal);
        place.add(principal.transit.queued_bytes)?;
        let turn = async {
            sleep(delay).await;
            timeout(wait_max, in_flight.acquire_many_owned(slots)).await
        };
        match timed(Stage::Queue, "rate limit", Box::pin(turn)).await {
            Ok(permit) => Ok(Some(permit.expect("nobody closes it"))),
            Err(_) => Err(overloaded(&format!("{requests} requests in flight"))),
        }
    }

    /// Charges further operations of an admitted request to the account's rate. Later requests wait for them.
    pub fn charge(&self, principal: &Principal, account: u128, operations: u32) -> Result<(), Error> {
        self.book(account, operations, principal.transit.wait_max.min(RATE_WAIT_MAX)).map(drop)
    }

    /// The most items of a page that an account pays for soon enough for its next request not to time out.
    pub fn page_items_max(&self) -> u32 {
        self.limits.rate.saturating_mul(PAGE_DEBT_S_MAX).max(1)
    }

    /// Charges work that is under way, however far the account is in debt.
    pub fn owe(&self, account: u128, operations: u32) {
        drop(self.book(account, operations, Duration::from_secs(86_400)));
    }

    /// Charges work that an admitted request is about to cause, at most a second's worth, and waits until it is due.
    pub async fn pace(&self, principal: &Principal, account: u128, operations: u32) -> Result<(), Error> {
        let wait_max = principal.transit.wait_max.min(RATE_WAIT_MAX);
        let (delay, _) = self.book(account, operations.min(self.limits.rate), wait_max)?;
        if !delay.is_zero() {
            timed(Stage::Queue, "rate limit", sleep(delay)).await;
        }
        Ok(())
    }

    /// How long until the operations are due, and the account's requests in flight.
    fn book(
        &self,
        account: u128,
        operations: u32,
        wait_max: Duration,
    ) -> Result<(Duration, Arc<Semaphore>), Error> {
        let UserLimits { rate, requests, .. } = self.limits;
        let (now_us, mut table) = (self.started.elapsed().as_micros() as u64, self.table.lock());
        if table.by_account.len() >= table.sweep_at.max(SWEEP_AT_MIN.get()) {
            table
                .by_account
                .retain(|_, (bucket, in_flight)| !bucket.is_full(now_us) || Arc::strong_count(in_flight) > 1);
            table.sweep_at = 2 * table.by_account.len();
        }
        let (bucket, in_flight) = table
            .by_account
            .entry(account)
            .or_insert_with(|| (TokenBucket::default(), Arc::new(Semaphore::new(requests as usize))));
        match bucket.book(operations, rate, now_us, wait_max.as_micros() as u64) {
            Some(delay_us) => Ok((Duration::from_micros(delay_us), in_flight.clone())),
            None => Err(overloaded(&format!("{rate} operations per second"))),
        }
    }
}

fn overloaded(limit: &str) -> Error {
    Error::owned(Code::Overloaded, format!("this caller is over its limit of {limit}: slow down"))
}
