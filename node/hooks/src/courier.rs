//! Delivers this node's share of one queue. Each queue has its own, so no receiver delays another.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::events::{Attempted, Breaker, Event, EventId, Queue, Task, Verdict, Wait, backoff_ms};
use holdfast_core::ids::ObjectName;
use holdfast_core::limit::Period;
use holdfast_core::sometimes;
use holdfast_proto::v1;
use node_backend::deadline::soon;
use node_replication::Lane;
use node_settings::hook::StoredHook;
use node_settings::store::SettingsStore;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use super::payload;
use super::queues::{Entry, Queues};
use super::sender::Sender;

const REQUESTS_AT_ONCE: usize = 16;
/// After a failure of the cluster, not of the receiver.
const RETRY_MS: (u64, u64) = (250, 10_000);
/// An event that the breaker holds back keeps its slot for this long, so that the queue is not read in a loop.
const HELD_FOR: Duration = Duration::from_secs(1);
const LOG_EVERY: Duration = Duration::from_secs(60);
/// How often a failed entry is checked: its hook may be gone, or its partition.
const FAILED_POLL: Period = Period::of_seconds("poll of failed events", 60, 2);
/// Between the attempts of an event that full disks keep from the failed ones.
const UNMOVED_WAIT: Period = Period::of_seconds("retry of an unmoved event", 60, 2);

pub(crate) struct Courier {
    queue: Queue,
    queues: Queues,
    settings: Arc<SettingsStore>,
    sender: Arc<Sender>,
    /// Final, since no hook gets its id again.
    is_deleted: AtomicBool,
    paused_until: Mutex<Instant>,
    breaker: Mutex<Breaker>,
    started: Instant,
    logged_at: Mutex<Option<Instant>>,
}

impl Courier {
    pub(crate) fn new(
        queue: Queue,
        queues: Queues,
        settings: Arc<SettingsStore>,
        sender: Arc<Sender>,
    ) -> Self {
        let (is_deleted, logged_at) = Default::default();
        Self {
            queue,
            queues,
            settings,
            sender,
            is_deleted,
            paused_until: Mutex::new(Instant::now()),
            breaker: Mutex::default(),
            started: Instant::now(),
            logged_at,
        }
    }

    pub(crate) async fn run(self, lane: Arc<Lane<EventId>>) {
        let deliver = lane.run(REQUESTS_AT_ONCE, |task| self.turn(task));
        tokio::join!(deliver, self.queues.events.scan_queue(self.queue, &lane));
    }

    /// An entry stays scheduled until the own replica's record of it changes.
    async fn turn(&self, Task { key: id, tries, .. }: Task<EventId>) -> Option<u64> {
        while let Some(until) = { Some(*self.paused_until.lock()).filter(|until| *until > Instant::now()) } {
            sleep_until(until).await;
        }
        let wait_ms = self.try_turn(id).await.unwrap_or_else(|error| {
            tracing::debug!(%id, %error, "a webhook's queue is unavailable; retrying");
            Some(0)
        });
        wait_ms.map(|wait_ms| wait_ms.max(backoff_ms(RETRY_MS, tries)))
    }

    async fn try_turn(&self, id: EventId) -> Result<Option<u64>, Error> {
        let (events, register) = (&self.queues.events, self.queue.entry(id));
        let own = events.local_head(&register).await?.and_then(|own| own.object_version());
        let Some(own) = own.filter(|_| events.backlog.tends(register.partition())) else { return Ok(None) };
        let Some((name, hook)) = self.hook().await? else {
            sometimes!("an event of a deleted hook is discarded");
            return self.queues.remove(self.queue, id, soon()).await.map(|_| Some(0));
        };
        if self.queue.is_failed {
            return Ok(Some(FAILED_POLL.get().as_millis() as u64));
        }
        // The own copy said that it is due. If that is outdated, repair brings the one that counts.
        match self.queues.read(self.queue, id, soon()).await?.filter(|entry| entry.version == own) {
            Some(entry) => self.attempt(&name, &hook, entry).await.map(Some),
            None => Ok(Some(0)),
        }
    }

    /// Answers the wait before the next one, which holds even if it cannot be recorded.
    async fn attempt(&self, name: &str, hook: &StoredHook, mut entry: Entry) -> Result<u64, Error> {
        let (stored, began) = (&mut entry.stored, Instant::now());
        let age_ms = self
            .queues
            .backend
            .clock(&self.queue.entry(entry.id))
            .past_unix_ms
            .saturating_sub(stored.since_unix_ms);
        let is_last = age_ms >= 1000 * hook.retry_for_s;
        if !is_last && !self.breaker.lock().admits(stored.attempts, self.started.elapsed().as_millis() as u64)
        {
            sleep(HELD_FOR).await;
            return Ok(0);
        }
        let event = Event::try_from(stored.event.clone().unwrap_or_default())?;
        let body =
            payload::of_event(name, hook.format, &ObjectName::new(&stored.bucket, &stored.key)?, &event);
        let (answer, retry_after) = self.sender.send(hook, entry.id, &body).await;
        let attempted = Attempted {
            status: answer.status,
            asked_ms: retry_after.as_millis().try_into().unwrap_or(u64::MAX),
            earlier: stored.attempts,
            age_ms,
        };
        let mut random = [0];
        self.queues.backend.ambient().random(&mut random);
        let verdict = attempted.verdict(1000 * hook.retry_for_s, random[0]);
        self.breaker.lock().on_attempted(attempted);
        self.sender.count(hook.id, verdict != Verdict::Delivered);
        let (to, mut wait_ms) = match verdict {
            Verdict::Delivered => {
                sometimes!("an event is delivered, and still queued");
                return self.queues.remove(self.queue, entry.id, soon()).await.map(|_| 0);
            }
            Verdict::Retry(wait_ms) => (self.queue, wait_ms),
            Verdict::Failed => (Queue::failed(hook.id), 0),
        };
        self.on_failure(name, &answer, Duration::from_millis(attempted.pause_ms()));
        entry.wait = Wait { since_unix_ms: answer.unix_ms, ms: wait_ms };
        (stored.attempts, stored.last_answer) = (stored.attempts.saturating_add(1), Some(answer));
        if let Err(error) = self.queues.save(&entry, to, soon()).await {
            tracing::debug!(id = %entry.id, %error, "a failed delivery cannot be recorded");
            if to.is_failed && error.code == Code::DiskFull {
                wait_ms = UNMOVED_WAIT.get().as_millis() as u64;
            }
        }
        sleep(Duration::from_millis(attempted.slot_ms()).saturating_sub(began.elapsed())).await;
        Ok(wait_ms)
    }

    fn on_failure(&self, hook: &str, answer: &v1::HookAnswer, pause: Duration) {
        let (mut paused_until, mut logged_at) = (self.paused_until.lock(), self.logged_at.lock());
        *paused_until = paused_until.max(Instant::now() + pause);
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
            *logged_at = Some(Instant::now());
            let cause = (answer.status == 0).then_some(&*answer.text);
            tracing::warn!(
                hook,
                status = answer.status,
                cause,
                "a webhook delivery failed: see `holdfast hook deliveries`"
            );
        }
    }

    /// `None`: it was deleted. The cached settings may be older than the hook, so only a linearizable read can say that.
    async fn hook(&self) -> Result<Option<(String, StoredHook)>, Error> {
        if self.is_deleted.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let mut settings = self.settings.current().await?;
        if settings.document.hook_with(self.queue.hook).is_none() {
            settings = self.settings.read(soon()).await?;
        }
        let found = settings.document.hook_with(self.queue.hook);
        self.is_deleted.fetch_or(found.is_none(), Ordering::Relaxed);
        Ok(found.map(|(name, hook)| (name.clone(), hook.clone())))
    }
}
