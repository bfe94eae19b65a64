//! Limits each user's request rate and requests in flight, so that one cannot starve the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::access::TokenBucket;
use holdfast_core::error::{Code, Error};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::access::UserLimits;

/// Idle entries are dropped when there are this many, or twice as many as after the last sweep.
const SWEEP_AT_MIN: usize = 1024;

/// The usage of all callers of one node.
pub(crate) struct Limiter {
    limits: UserLimits,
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
    pub(crate) fn new(limits: UserLimits) -> Self {
        Self { limits, started: Instant::now(), table: Mutex::default() }
    }

    /// Charges `operations` to the account's rate, and takes `slots` of its requests in flight.
    pub(crate) fn admit(&self, account: u128, operations: u32, slots: u32) -> Result<Admission, Error> {
        let UserLimits { rate, requests, .. } = self.limits;
        let (now_us, mut table) = (self.started.elapsed().as_micros() as u64, self.table.lock());
        if table.by_account.len() >= table.sweep_at.max(SWEEP_AT_MIN) {
            table
                .by_account
                .retain(|_, (bucket, in_flight)| !bucket.is_full(now_us) || Arc::strong_count(in_flight) > 1);
            table.sweep_at = 2 * table.by_account.len();
        }
        let (bucket, in_flight) = table
            .by_account
            .entry(account)
            .or_insert_with(|| (TokenBucket::default(), Arc::new(Semaphore::new(requests as usize))));
        let overloaded = |what: String| {
            Error::owned(Code::Overloaded, format!("this caller is over its limit of {what}: slow down"))
        };
        let permit = in_flight
            .clone()
            .try_acquire_many_owned(slots.min(requests))
            .map_err(|_| overloaded(format!("{requests} requests in flight")))?;
        if bucket.take(operations, rate, now_us) {
            Ok(Some(permit))
        } else {
            Err(overloaded(format!("{rate} operations per second")))
        }
    }
}
