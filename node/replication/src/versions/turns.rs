//! Lets the changes of one key's versions take their steps one after the other.
//!
//! Each step holds for one revision, so concurrent changes would undo each other's. They go in the order of their op ids, as in
//! the leader's own queue: the key's history forgets the smallest first.

use std::collections::BTreeMap;

use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::register::leader::QUEUE_MAX;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

/// Those who wait for each key on which a change is under way, in the order of their arrival.
#[derive(Default)]
pub(super) struct Turns(Mutex<BTreeMap<ObjectName, Vec<Waiter>>>);

struct Waiter {
    op: OpId,
    overtaken: usize,
    wake: oneshot::Sender<()>,
}

/// A place in a key's queue, or its turn. Dropping it passes the turn on.
pub(super) struct Turn<'a> {
    turns: &'a Turns,
    name: &'a ObjectName,
    /// Until it has the turn.
    waiting: Option<oneshot::Receiver<()>>,
}

impl Turns {
    /// `None`: the queue is full, or the deadline came first.
    pub(super) async fn take<'a>(
        &'a self,
        name: &'a ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> Option<Turn<'a>> {
        let mut turn = self.enqueue(name, op)?;
        if let Some(waiting) = &mut turn.waiting {
            timeout_at(deadline, waiting).await.ok()?.ok()?;
            turn.waiting = None;
        }
        Some(turn)
    }

    fn enqueue<'a>(&'a self, name: &'a ObjectName, op: OpId) -> Option<Turn<'a>> {
        let mut keys = self.0.lock();
        let Some(queue) = keys.get_mut(name) else {
            keys.insert(name.clone(), Vec::new());
            return Some(Turn { turns: self, name, waiting: None });
        };
        queue.retain(|waiter| !waiter.wake.is_closed());
        (queue.len() < QUEUE_MAX).then(|| {
            let (wake, waiting) = oneshot::channel();
            queue.push(Waiter { op, overtaken: 0, wake });
            Turn { turns: self, name, waiting: Some(waiting) }
        })
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut keys = self.turns.0.lock();
        // Under the lock: it may have been woken a moment ago.
        if self.waiting.take().is_some_and(|mut waiting| waiting.try_recv().is_err()) {
            return;
        }
        let queue = keys.get_mut(self.name).expect("a key with a turn has a queue");
        while let Some((smallest, _)) = queue.iter().enumerate().min_by_key(|(_, waiter)| waiter.op) {
            // A client whose clock is ahead would wait for ever.
            let next = if queue[0].overtaken >= QUEUE_MAX { 0 } else { smallest };
            queue[..next].iter_mut().for_each(|waiter| waiter.overtaken += 1);
            if queue.remove(next).wake.send(()).is_ok() {
                return;
            }
        }
        keys.remove(self.name);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn smaller_ids_go_first_and_whoever_gives_up_holds_up_nobody() {
        let (turns, name, order) =
            (Turns::default(), ObjectName::new("b", "k").unwrap(), Mutex::new(Vec::new()));
        let change = async |(op, timeout_ms)| {
            if let Some(_turn) =
                turns.take(&name, OpId(op), Instant::now() + Duration::from_millis(timeout_ms)).await
            {
                order.lock().push(op);
                sleep(Duration::from_millis(10)).await;
            }
        };
        join_all([(5, 100), (9, 100), (2, 5), (7, 100), (3, 100)].map(change)).await;
        assert_eq!(*order.lock(), [5, 3, 7, 9]);
        assert!(turns.0.lock().is_empty());
    }
}
