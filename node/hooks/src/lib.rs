//! Webhooks: their settings, and the workers that take each [event](holdfast_core::events) from its key's outbox through a queue
//! to the receiver. `docs/webhooks.md` describes the behaviour.

mod api;
mod courier;
mod drainer;
mod payload;
mod queues;
mod sender;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::events::Queue;
use node_access::AccessOptions;
use node_backend::backend::Backend;
use node_env::Workers;
use node_settings::store::SettingsStore;
use tokio::time::{sleep, timeout};

use courier::Courier;
use drainer::Drainer;
use queues::Queues;
use sender::Sender;

pub use api::HookApi;

/// How often a node with hooks looks whether it must take over another one's deliveries.
const FOLLOW_EVERY: Duration = Duration::from_secs(1);

/// One node's part of all hooks.
pub struct Hooks {
    settings: Arc<SettingsStore>,
    queues: Queues,
    sender: Arc<Sender>,
    drainer: Drainer,
}

/// For the metrics, of the events that this node is to deliver.
#[derive(Clone, Debug, Default)]
pub struct HookStats {
    /// The age of the oldest event that it has failed to queue, or 0.
    pub unqueued_ms: u64,
    /// By the hook's name: the ages of its oldest pending and failed events, or 0.
    pub oldest_ms: BTreeMap<String, [u64; 2]>,
    /// By the hook's name: its successful and its failed attempts.
    pub attempts: BTreeMap<String, [u64; 2]>,
}

impl Hooks {
    /// `None`: the backend records no events.
    pub fn new(
        backend: &Arc<dyn Backend>,
        settings: Arc<SettingsStore>,
        access: &AccessOptions,
    ) -> Option<Self> {
        let queues = Queues { backend: backend.clone(), events: backend.events()? };
        let sender = Arc::new(Sender::new(access, settings.clone(), backend.ambient().clone()));
        Some(Self { settings, drainer: Drainer::new(queues.clone()), queues, sender })
    }

    /// The worker.
    pub async fn run(self: Arc<Self>) {
        tokio::join!(self.drainer.run(), self.queues.events.scan_outboxes(), self.supervise());
    }

    /// For the metrics.
    pub fn stats(&self) -> HookStats {
        let (lanes, now_unix_ms) =
            (self.queues.events.backlog.queues(), self.queues.backend.ambient().unix_ms());
        let age_ms =
            |since: Option<u64>| since.map_or(0, |unix_ms| now_unix_ms.saturating_sub(unix_ms).max(1));
        let mut stats =
            HookStats { unqueued_ms: age_ms(self.drainer.stuck_since_unix_ms()), ..HookStats::default() };
        for (name, hook) in &self.settings.last_known().document.hooks {
            let oldest = [Queue::pending(hook.id), Queue::failed(hook.id)]
                .map(|queue| Some(lanes.get(&queue)?.first()?.unix_ms()));
            stats.oldest_ms.insert(name.clone(), oldest.map(age_ms));
            stats.attempts.insert(name.clone(), self.sender.attempts(hook.id));
        }
        stats
    }

    /// Keeps a courier running for each queue.
    async fn supervise(&self) {
        let (backlog, mut couriers) = (&self.queues.events.backlog, BTreeMap::new());
        tokio::select! {
            biased;
            () = backlog.has_queue.notified() => {}
            () = self.until_used() => {}
        }
        backlog.outboxes.rescan();
        loop {
            if let Err(error) = self.queues.events.follow_cluster().await {
                tracing::debug!(%error, "cannot look for webhook queues; retrying");
            }
            for (queue, lane) in backlog.queues() {
                if self.settings.last_known().document.hook_with(queue.hook).is_none()
                    && backlog.forget_if_empty(queue)
                {
                    couriers.remove(&queue);
                    continue;
                }
                couriers.entry(queue).or_insert_with(|| {
                    let mut worker = Workers::default();
                    worker.spawn(
                        Courier::new(queue, self.queues.clone(), self.settings.clone(), self.sender.clone())
                            .run(lane),
                    );
                    worker
                });
            }
            Workers::did("checked the queues");
            drop(timeout(FOLLOW_EVERY, backlog.has_queue.notified()).await);
        }
    }

    /// A cluster that never had a hook is spared the scan at startup. Requests and the expiry worker refresh the settings.
    async fn until_used(&self) {
        let mut changes = self.settings.changes();
        while self.sender.can_send() && !self.settings.was_read() {
            sleep(FOLLOW_EVERY).await;
            drop(self.settings.current().await);
        }
        while !self.settings.last_known().document.has_had_hooks() {
            changes.changed().await.expect("the settings are held here");
        }
    }
}
