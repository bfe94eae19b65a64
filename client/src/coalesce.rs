//! Turns a burst of small puts or gets into batches. A few calls at a time go by themselves, without delay.

use std::collections::VecDeque;
use std::marker::PhantomData;

use futures_util::future::join_all;
use holdfast_core::client::{SMALL_BODY_BYTES, Transfer};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::time::Instant;

use crate::client::{Client, ClientOptions};
use crate::error::Error;
use crate::get::Object;
use crate::many::{GetItem, PutItem};
use crate::object::ObjectInfo;
use crate::tasks;

/// Calls of one verb that go by themselves at a time: what proxies allow on one HTTP/2 connection.
const SINGLES_MAX: usize = 128;
/// Calls that are taken from the backlog together.
const ROUND_ITEMS_MAX: usize = 100;
/// A larger body is fetched by itself, so that it does not hold up its batch.
const BATCHED_BODY_BYTES_MAX: u32 = 16 << 10;

/// A call that can travel in a batch.
pub(crate) trait Batched: Send + Sized + 'static {
    type Output: Send + 'static;
    /// The lane that its batches wait in.
    const LANE: Transfer;

    fn backlog(client: &Client) -> &Backlog<Self>;
    fn send(client: Client, items: Vec<Self>) -> impl Future<Output = Vec<Self::Output>> + Send;
}

impl Batched for PutItem {
    type Output = Result<ObjectInfo, Error>;
    const LANE: Transfer = Transfer::Up(SMALL_BODY_BYTES);

    fn backlog(client: &Client) -> &Backlog<Self> {
        &client.backlogs().0
    }

    async fn send(client: Client, items: Vec<Self>) -> Vec<Self::Output> {
        client.put_many(items).await
    }
}

impl Batched for GetItem {
    /// `None`: the batch did not settle it.
    type Output = Option<Result<Object, Error>>;
    const LANE: Transfer = Transfer::Down(0);

    fn backlog(client: &Client) -> &Backlog<Self> {
        &client.backlogs().1
    }

    async fn send(client: Client, items: Vec<Self>) -> Vec<Self::Output> {
        client.get_small(&items, BATCHED_BODY_BYTES_MAX).await
    }
}

type Waiting<I> = VecDeque<(I, oneshot::Sender<<I as Batched>::Output>)>;

/// The calls of one verb that wait for a batch.
pub(crate) struct Backlog<I: Batched> {
    singles: Semaphore,
    /// A task drains it whenever it is not empty.
    waiting: Mutex<Waiting<I>>,
}

impl<I: Batched> Default for Backlog<I> {
    fn default() -> Self {
        Self { singles: Semaphore::new(SINGLES_MAX), waiting: Mutex::default() }
    }
}

impl Client {
    /// Leave for a call to go by itself; `None` in a burst.
    pub(crate) fn single<I: Batched>(&self) -> Option<SemaphorePermit<'_>> {
        I::backlog(self).singles.try_acquire().ok()
    }

    /// Carries a call out as part of a batch.
    pub(crate) async fn coalesced<I: Batched>(&self, item: I) -> Result<I::Output, Error> {
        let (answer, answered) = oneshot::channel();
        let is_first = {
            let mut waiting = I::backlog(self).waiting.lock();
            waiting.push_back((item, answer));
            waiting.len() == 1
        };
        if is_first {
            tasks::spawn(drain(Draining::<I> { client: self.clone(), is_done: false, verb: PhantomData }));
        }
        answered.await.map_err(|_| Error::interrupted())
    }
}

/// Fails the waiting calls if a runtime that shuts down drops their task, so that the next call starts another.
struct Draining<I: Batched> {
    client: Client,
    is_done: bool,
    verb: PhantomData<I>,
}

impl<I: Batched> Drop for Draining<I> {
    fn drop(&mut self) {
        if !self.is_done {
            I::backlog(&self.client).waiting.lock().clear();
        }
    }
}

async fn drain<I: Batched>(mut draining: Draining<I>) {
    let (client, start) = (draining.client.clone(), Instant::now());
    while !draining.is_done {
        // The backlog grows while the link is full, and calls that are cancelled meanwhile are never sent.
        tokio::task::yield_now().await;
        drop(client.turn(I::LANE, client.timeout_or(Some(ClientOptions::WHEN_STALLED)), start).await);
        let mut waiting = I::backlog(&client).waiting.lock();
        let count = waiting.len().min(ROUND_ITEMS_MAX);
        let (items, mut answers): (_, Vec<_>) =
            waiting.drain(..count).filter(|(_, answer)| !answer.is_closed()).unzip();
        let sent = I::send(client.clone(), items);
        tasks::spawn(async move {
            let outputs = tokio::select! {
                biased;
                _ = join_all(answers.iter_mut().map(oneshot::Sender::closed)) => return,
                outputs = sent => outputs,
            };
            answers.into_iter().zip(outputs).for_each(|(answer, output)| drop(answer.send(output)));
        });
        draining.is_done = waiting.is_empty();
    }
}
