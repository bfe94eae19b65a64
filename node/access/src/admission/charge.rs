//! What one request holds of a budget.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::admission::Account;
use holdfast_core::error::Error;
use node_env::trail::{Stage, timed};
use parking_lot::Mutex;

use super::{Budget, Transit};

/// The larger of what a request has reserved and what it uses. Given back when dropped.
pub struct Charge {
    budget: Budget,
    account: Account,
    transit: Transit,
    held: Mutex<Held>,
}

#[derive(Clone, Copy, Default)]
struct Held {
    reserved: usize,
    used: usize,
}

/// Bytes that count as long as anybody has them.
struct Counted {
    bytes: Bytes,
    counted: usize,
    charge: Arc<Charge>,
}

impl Charge {
    pub(super) fn new(budget: Budget, account: Account, transit: Transit) -> Self {
        Self { budget, account, transit, held: Mutex::default() }
    }

    /// The way that its request takes.
    pub fn transit(&self) -> &Transit {
        &self.transit
    }

    /// Sets `bytes` more aside, if the account has them now.
    pub fn try_reserve(&self, bytes: usize) -> bool {
        let is_taken = self.budget.with_shares(|shares| shares.take(self.account, bytes));
        if is_taken {
            self.on_reserved(bytes);
        }
        is_taken
    }

    /// Sets `bytes` more aside, in the account's turn. Errors with `Overloaded` if the queue is full or the wait too long.
    pub async fn reserve(&self, bytes: usize) -> Result<(), Error> {
        if self.try_reserve(bytes) {
            return Ok(());
        }
        let _place = self.place(self.transit.queued_bytes)?;
        self.reserve_within(bytes, self.transit.wait()).await
    }

    /// Leaves `bytes` reserved. If that is more than now, it waits with nothing, so that waiting requests cannot block each other.
    pub async fn reserve_exactly(&self, bytes: usize) -> Result<(), Error> {
        let has_enough = self.held.lock().reserved >= bytes;
        self.trim(if has_enough { bytes } else { 0 });
        if has_enough { Ok(()) } else { self.reserve(bytes).await }
    }

    /// As [`Self::reserve`], for a transfer that is under way, and so needs no place in the queue.
    pub async fn reserve_within(&self, bytes: usize, time: Duration) -> Result<(), Error> {
        if !self.try_reserve(bytes) {
            timed(Stage::Queue, "memory budget", Box::pin(self.budget.wait(self.account, bytes, time)))
                .await?;
            self.on_reserved(bytes);
        }
        Ok(())
    }

    /// A place of `bytes` in the queue, for the same account. Errors with `Overloaded` if its part of the queue is full.
    pub fn place(&self, bytes: usize) -> Result<Self, Error> {
        let queue = self.budget.queue().unwrap_or(&self.budget);
        let place = Self::new(queue.clone(), self.account, Transit::default());
        place.add(bytes).map(|()| place)
    }

    /// Keeps at most `bytes` reserved.
    pub fn trim(&self, bytes: usize) {
        self.change(|held| held.reserved = held.reserved.min(bytes));
    }

    /// As [`Self::trim`], for a response that is yet to be encoded. What it uses now stays reserved, since encoding frees its
    /// bodies before their copy is counted, and a waiting request would take their room.
    pub fn trim_for_response(&self, bytes: usize) {
        self.change(|held| held.reserved = held.reserved.min(bytes).max(held.used));
    }

    /// Counts `bytes` until the request ends. Errors with `Overloaded` beyond the reservation and the account's share.
    pub fn add(&self, bytes: usize) -> Result<(), Error> {
        let mut held = self.held.lock();
        let more = (held.used + bytes).saturating_sub(held.bytes());
        if more > 0 && !self.budget.with_shares(|shares| shares.grow(self.account, more)) {
            return Err(self.budget.exhausted());
        }
        held.used += bytes;
        Ok(())
    }

    /// Counts `bytes`, and `overhead` for their bookkeeping, as long as anybody has them. Errors as [`Self::add`].
    pub fn take_in(self: &Arc<Self>, bytes: Bytes, overhead: usize) -> Result<Bytes, Error> {
        let counted = bytes.len() + overhead;
        self.add(counted)?;
        Ok(Bytes::from_owner(Counted { bytes, counted, charge: self.clone() }))
    }

    /// Counts a part of a response that has begun, and can no longer be refused. The account's next request waits.
    pub fn hold(self: &Arc<Self>, bytes: Bytes) -> Bytes {
        self.change(|held| held.used += bytes.len());
        Bytes::from_owner(Counted { counted: bytes.len(), bytes, charge: self.clone() })
    }

    /// What the request uses now.
    pub fn used_bytes(&self) -> usize {
        self.held.lock().used
    }

    fn on_reserved(&self, bytes: usize) {
        let mut held = self.held.lock();
        held.reserved = held.bytes() + bytes;
    }

    fn change(&self, change: impl FnOnce(&mut Held)) {
        let mut held = self.held.lock();
        let before = held.bytes();
        change(&mut held);
        let after = held.bytes();
        if after > before {
            self.budget.with_shares(|shares| shares.force(self.account, after - before));
        } else if after < before {
            self.budget.release(self.account, before - after);
        }
    }
}

impl Held {
    fn bytes(self) -> usize {
        self.reserved.max(self.used)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.change(|held| *held = Held::default());
    }
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.charge.change(|held| held.used -= self.counted);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use futures_util::future::join_all;
    use holdfast_core::error::Code;
    use tokio::time::sleep;

    use super::*;
    use crate::principal::Principal;

    const MINUTE: Duration = Duration::from_secs(60);

    fn budget(queue_bytes: usize) -> Budget {
        Budget::new("test", 1000, true).with_queue(&Budget::new("queue", queue_bytes, true))
    }

    fn caller(last: u8) -> Principal {
        let transit = Transit { wait_max: MINUTE, queued_bytes: 10, ..Transit::default() };
        Principal::anonymous(Some([192, 0, 2, last].into()), None).in_transit(transit)
    }

    #[tokio::test(start_paused = true)]
    async fn the_excess_waits_until_its_part_of_the_queue_is_full() {
        let budget = budget(500);
        let read = async |_| {
            let charge = budget.charge(&caller(1));
            charge.reserve(100).await.map_err(|error| error.code)?;
            assert!(budget.held_bytes() <= 200);
            assert!(budget.charge(&caller(2)).try_reserve(100), "another caller does not wait");
            sleep(Duration::from_secs(1)).await;
            Ok(())
        };
        let results = join_all((0..20).map(read)).await;
        assert_eq!(results, [vec![Ok(()); 12], vec![Err(Code::Overloaded); 8]].concat());
        assert_eq!((budget.held_bytes(), budget.queue().unwrap().held_bytes()), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_leaves_the_queue_holds_nothing() {
        let budget = budget(500);
        let [first, late, gone] = [(); 3].map(|()| budget.charge(&caller(1)));
        first.reserve(900).await.unwrap();
        assert_eq!(late.reserve(100).await.unwrap_err().code, Code::Overloaded);
        let mut waiting = Box::pin(gone.reserve(100));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(first);
        assert_eq!(budget.held_bytes(), 100);
        drop(waiting);
        assert_eq!(budget.held_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn no_request_waits_much_longer_than_its_credential_lasts() {
        let budget = budget(500);
        let transit = Transit { wait_max: 60 * MINUTE, ..Transit::default() };
        let principal = Principal::default().in_transit(transit).expiring_in(2 * MINUTE);
        let ([first, late], began) =
            ([(); 2].map(|()| budget.charge(&principal)), tokio::time::Instant::now());
        first.reserve(900).await.unwrap();
        assert_eq!(late.reserve(100).await.unwrap_err().code, Code::Overloaded);
        assert_eq!(began.elapsed(), 3 * MINUTE);
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_keeps_the_room_of_its_bodies_while_it_is_encoded() {
        let budget = budget(500);
        let [answering, next] = [(); 2].map(|()| budget.charge(&caller(1)));
        answering.reserve(100).await.unwrap();
        let body = answering.take_in(vec![0; 250].into(), 0).unwrap();
        let mut waiting = Box::pin(next.reserve(100));
        assert!(waiting.as_mut().now_or_never().is_none());
        answering.trim_for_response(0);
        drop(body);
        let frame = answering.hold(vec![0; 255].into());
        assert_eq!(budget.held_bytes(), 255);
        drop((answering, frame));
        waiting.await.unwrap();
        assert_eq!(budget.held_bytes(), 100);
    }

    #[tokio::test]
    async fn what_is_used_counts_within_the_reservation_and_outlives_it() {
        let budget = budget(500);
        let charge = budget.charge(&caller(1));
        charge.reserve(300).await.unwrap();
        let body = charge.take_in(vec![0; 250].into(), 0).unwrap();
        assert_eq!(budget.held_bytes(), 300);
        assert_eq!(charge.add(100).unwrap_err().code, Code::Overloaded);
        charge.trim(0);
        let more = charge.hold(vec![0; 100].into());
        drop(charge);
        assert_eq!(budget.held_bytes(), 350);
        drop((body, more));
        assert_eq!(budget.held_bytes(), 0);
    }
}
