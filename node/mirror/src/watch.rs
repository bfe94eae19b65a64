//! Hears of the changes to one bucket of the source, and knows how old the oldest unsynced one may be. It syncs nothing.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use holdfast_core::mirror::Pending;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::error::Error;
use crate::progress::Progress;
use crate::run::Run;
use crate::store::Changes;

/// A node notices within this time that it no longer hears of changes.
pub(crate) const UNNOTICED_MS_MAX: u64 = 3000;
/// A node sends a heartbeat every 10 s. After this silence it may hang, although the other nodes answer.
const OVERDUE_MS: u64 = 10_000 + UNNOTICED_MS_MAX;
/// After this silence the watch is opened again.
const SILENT_MAX: Duration = Duration::from_secs(25);
const REOPEN_AFTER: Duration = Duration::from_millis(500);

pub(crate) struct Watch {
    run: Arc<Run>,
    pub(crate) pending: Mutex<Pending>,
    /// A pending key may be free to begin.
    pub(crate) has_keys: Notify,
    /// For a source that cannot be watched: the interval between two listings has ended.
    pub(crate) interval_ended: Notify,
    /// While there is no stream: since when changes are missed.
    deaf_since_ms: Mutex<Option<u64>>,
    /// Since when the source was unreachable, until the stream is heard again. That may stall far longer than the outage.
    outage_since_ms: Mutex<Option<u64>>,
    /// When this run took the bucket on.
    began_ms: u64,
    /// When the last message came.
    heard_ms: Mutex<u64>,
}

impl Watch {
    pub(crate) fn new(run: Arc<Run>) -> Self {
        let now_ms = run.now_ms();
        Self {
            run,
            pending: Mutex::default(),
            has_keys: Notify::new(),
            interval_ended: Notify::new(),
            deaf_since_ms: Some(now_ms).into(),
            outage_since_ms: Mutex::default(),
            began_ms: now_ms,
            heard_ms: Mutex::default(),
        }
    }

    /// `unheard_ms`: since when the source has not answered.
    pub(crate) fn lag(&self, unheard_ms: Option<u64>, progress: &Progress) -> Duration {
        let mut pending_ms = self.pending.lock().oldest_ms();
        let deaf_since_ms = *self.deaf_since_ms.lock();
        let overdue_ms = self.overdue_since_ms().filter(|_| deaf_since_ms.is_none());
        let unheard_ms = [*self.outage_since_ms.lock(), overdue_ms, unheard_ms].into_iter().flatten().min();
        // A change is older than its report. That matters once the source may be lost.
        if deaf_since_ms.or(unheard_ms).is_some() {
            pending_ms = pending_ms.map(|at| at.saturating_sub(UNNOTICED_MS_MAX));
        }
        let oldest_ms = [pending_ms, deaf_since_ms, unheard_ms].into_iter().flatten().min();
        let mut lag_ms = oldest_ms.map_or(0, |at| self.run.now_ms() - at);
        // Until this run has caught up, the target may lack all that has changed since an earlier run did.
        if oldest_ms.is_some_and(|at| at <= self.began_ms) {
            lag_ms = lag_ms.max(progress.horizon_age_ms().unwrap_or(0));
        }
        Duration::from_millis(lag_ms)
    }

    /// Everything that the source had reported by this time has crossed. Silence proves nothing: the stream may be cut off.
    pub(crate) fn synced_ms(&self) -> u64 {
        let heard_ms = self.deaf_since_ms.lock().unwrap_or(*self.heard_ms.lock());
        self.pending.lock().oldest_ms().map_or(heard_ms, |oldest_ms| oldest_ms.min(heard_ms))
    }

    /// The source answers again, after it has not since `since_ms`.
    pub(crate) fn on_outage_ended(&self, since_ms: u64) {
        if self.deaf_since_ms.lock().is_none() {
            self.outage_since_ms.lock().get_or_insert(since_ms);
        }
    }

    /// Keeps a stream of the bucket's changes open. Without one, every interval counts as missed.
    pub(crate) async fn listen(&self, bucket: &str, on_failure: impl Fn(Error)) -> Infallible {
        loop {
            match self.run.source.watch(bucket).await {
                Ok(Some(changes)) => self.receive(changes).await,
                Ok(None) => {
                    let since_ms = self.deaf_since_ms.lock().replace(self.run.now_ms());
                    self.pending.lock().on_missed(since_ms.unwrap_or_default());
                    self.interval_ended.notify_one();
                    sleep(self.run.options.interval).await;
                }
                Err(error) => on_failure(error.about(format_args!("cannot watch bucket {bucket}"))),
            }
            sleep(REOPEN_AFTER).await;
        }
    }

    /// Queues the changed keys until the stream ends, fails or falls silent.
    async fn receive(&self, mut changes: Changes) {
        let mut heard_ms = self.deaf_since_ms.lock().take().unwrap_or_default();
        self.pending.lock().on_missed(heard_ms);
        // What an outage has held up arrives within this span, and is as old as its start.
        let mut backlog_ms = 0..0;
        while let Ok(Some(Ok(keys))) = timeout(SILENT_MAX, changes.next()).await {
            let mut pending = self.pending.lock();
            let now_ms = self.run.now_ms();
            let outage_since_ms = self.outage_since_ms.lock().take();
            if let Some(since_ms) = outage_since_ms.into_iter().chain(self.overdue_since_ms()).min() {
                backlog_ms = since_ms..now_ms + UNNOTICED_MS_MAX;
            }
            let at_ms = if backlog_ms.contains(&now_ms) { backlog_ms.start } else { now_ms };
            match keys {
                Some(keys) => keys.into_iter().for_each(|key| pending.on_changed(key, at_ms)),
                None => pending.on_missed(heard_ms),
            }
            heard_ms = now_ms.saturating_sub(UNNOTICED_MS_MAX);
            *self.heard_ms.lock() = now_ms;
            self.has_keys.notify_one();
        }
        *self.deaf_since_ms.lock() = Some(heard_ms);
        *self.outage_since_ms.lock() = None;
    }

    /// Since when changes may have been missed, if the stream's heartbeat is overdue.
    fn overdue_since_ms(&self) -> Option<u64> {
        let heard_ms = self.began_ms.max(*self.heard_ms.lock());
        (heard_ms + OVERDUE_MS < self.run.now_ms()).then(|| heard_ms.saturating_sub(UNNOTICED_MS_MAX))
    }
}
