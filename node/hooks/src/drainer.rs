//! Moves events from their key's outbox into the queues of their hooks. It never waits for a receiver.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::error::Error;
use holdfast_core::events::{Task, backoff_ms};
use holdfast_core::ids::ObjectName;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use node_backend::deadline::soon;
use node_replication::TAKEOVER_MS;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::queues::Queues;

/// Each acknowledgement may hold a body of 1 MiB.
const KEYS_AT_ONCE: usize = 128;
/// Entries that are written at a time, for one key and for all. Clients share the node's limit on operations.
const PUTS_AT_ONCE: (usize, usize) = (32, 512);
const RETRY_MS: (u64, u64) = (250, 10_000);
/// The turns that other replicas leave to those that lead or tend the partition: each drainer makes duplicates.
const YIELDED_TURNS: u32 = 3;
/// An event that is still stuck has failed again within this time.
const STUCK_FOR: Duration = Duration::from_secs(60);

pub(crate) struct Drainer {
    queues: Queues,
    puts: Semaphore,
    /// The time of the oldest event that could not be queued, and when that was tried.
    stuck: Mutex<Option<(u64, Instant)>>,
}

impl Drainer {
    pub(crate) fn new(queues: Queues) -> Self {
        Self { queues, puts: Semaphore::new(PUTS_AT_ONCE.1), stuck: Mutex::default() }
    }

    pub(crate) async fn run(&self) {
        self.queues.events.backlog.outboxes.run(KEYS_AT_ONCE, |task| self.turn(task)).await;
    }

    pub(crate) fn stuck_since_unix_ms(&self) -> Option<u64> {
        self.stuck.lock().filter(|(_, at)| at.elapsed() < STUCK_FOR).map(|(unix_ms, _)| unix_ms)
    }

    /// A key stays scheduled until the own replica has no event of it: a record that is not chosen now may be chosen later.
    async fn turn(&self, Task { key: name, tries, .. }: Task<ObjectName>) -> Option<u64> {
        let events = &self.queues.events;
        if !events.leads(name.partition()) && !events.backlog.tends(name.partition()) && tries < YIELDED_TURNS
        {
            return Some(TAKEOVER_MS);
        }
        let drained = self.drain(&name).await;
        let oldest = events.local_head(&name).await.map(|own| Some(own?.outbox.first()?.unix_ms));
        match (drained, oldest) {
            (_, Ok(None)) => return None,
            (Err(error), Ok(Some(unix_ms))) => self.on_stuck(unix_ms, &error),
            _ => {}
        }
        Some(backoff_ms(RETRY_MS, tries))
    }

    async fn drain(&self, name: &ObjectName) -> Result<(), Error> {
        let events = &self.queues.events;
        let Some(record) = events.chosen_head(name, soon()).await? else { return Ok(()) };
        let Some(through) = record.outbox.last().map(|event| event.ballot) else { return Ok(()) };
        sometimes!("events are found in an outbox");
        self.enqueue(name, &record).await?;
        sometimes!("events are queued, and not acknowledged yet");
        events.acknowledge(name, through, soon()).await
    }

    async fn enqueue(&self, name: &ObjectName, record: &Record) -> Result<(), Error> {
        let entries = Vec::from_iter(
            record.outbox.iter().flat_map(|event| event.hooks.iter().map(|hook| (*hook, event.clone()))),
        );
        let added = stream::iter(entries).map(|(hook, event)| async move {
            let _turn = self.puts.acquire().await;
            self.queues.add(hook, name, &event, soon()).await
        });
        added.buffer_unordered(PUTS_AT_ONCE.0).try_collect().await
    }

    fn on_stuck(&self, unix_ms: u64, error: &Error) {
        let known = self.stuck_since_unix_ms();
        if known.is_none() {
            tracing::warn!(%error, "webhook events cannot be queued; they stay with their objects and are retried");
        }
        if known.is_none_or(|known| unix_ms <= known) {
            *self.stuck.lock() = Some((unix_ms, Instant::now()));
        }
    }
}
