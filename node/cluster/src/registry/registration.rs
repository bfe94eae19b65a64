//! Keeps one node registered: a lease, the key under it, and both again whenever they are lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use holdfast_core::error::Invalid;
use holdfast_core::ids::NodeId;
use holdfast_core::sometimes;
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};
use tracing::{info, warn};

use super::node_json::NodeEntry;
use super::outage::Outage;
use super::store::{LeaseId, RegistryStore, StoreError};
use super::timing::{Backoff, RegistryTiming};
use super::{Inner, within};
use node_env::tasks;

/// A node's registration while it is held. Dropping it stops the keepalive: the lease then runs out by itself.
#[must_use = "dropping it ends the registration when its lease runs out"]
pub struct Registration {
    stop: Option<oneshot::Sender<()>>,
    value: watch::Sender<String>,
    task: JoinHandle<()>,
}

impl Registration {
    /// `value`: what `keeper` registers.
    pub(super) fn start(keeper: Keeper, value: watch::Sender<String>) -> Self {
        let (stop, stopped) = oneshot::channel();
        Self { stop: Some(stop), value, task: tasks::spawn(keeper.run(stopped)) }
    }

    /// Tells others something else from now on. Returns at once. Errors when the entry breaks a limit.
    pub fn update(&self, entry: &NodeEntry) -> Result<(), Invalid> {
        self.value.send_replace(entry.encode()?);
        Ok(())
    }

    /// Takes the node out of the registry (graceful stop). If the registry does not answer in time the lease
    /// runs out by itself.
    pub async fn deregister(mut self) {
        if let Some(stop) = self.stop.take() {
            let _ = stop.send(());
        }
        // The task has its own deadline. A panic in it was reported where it happened.
        let _ = (&mut self.task).await;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Keeps a node registered.
pub(super) struct Keeper {
    store: Arc<dyn RegistryStore>,
    timing: RegistryTiming,
    /// Told when the registry does not answer, so that the view is listed again.
    doubts: Arc<Notify>,
    id: NodeId,
    key: String,
    value: watch::Receiver<String>,
    layout_key: String,
    /// See [`super::Registry::on_layout_known`].
    layout_known: Arc<AtomicBool>,
    lease: Option<LeaseId>,
    /// It was found not to be registered under its lease as it should be, and could not be since.
    was_lost: bool,
    /// What it has registered last.
    told: String,
    outage: Outage,
    alarm: watch::Sender<Option<String>>,
}

impl Keeper {
    pub(super) fn new(registry: &Inner, id: NodeId, value: watch::Receiver<String>) -> Self {
        let Inner { store, keys, timing, layout_known, doubts, alarm, .. } = registry;
        Self {
            outage: Outage::new("register", store.describe()),
            alarm: alarm.clone(),
            store: store.clone(),
            timing: *timing,
            id,
            key: keys.node(id),
            value,
            layout_key: keys.layout(),
            layout_known: layout_known.clone(),
            doubts: doubts.clone(),
            lease: None,
            was_lost: false,
            told: String::new(),
        }
    }

    async fn run(mut self, stopped: oneshot::Receiver<()>) {
        tokio::select! {
            biased;
            // An error means that the handle was dropped: this task is being aborted.
            _ = stopped => {}
            () = self.keep() => {}
        }
        // A put that was under way names this lease: after the revocation it is refused or its key is gone.
        if let Some(lease) = self.lease {
            let revoked = async {
                match self.store.revoke_lease(lease).await {
                    // Most likely the connection was from before the registry's last restart: the next is a new one.
                    Err(StoreError::Unreachable(_)) => self.store.revoke_lease(lease).await,
                    answer => answer,
                }
            };
            match within(self.timing.call_timeout, revoked).await {
                Ok(()) | Err(StoreError::LeaseGone) => info!(node = %self.id, "deregistered"),
                Err(error) => {
                    sometimes!("a node stops and cannot take itself out of the registry");
                    warn!(node = %self.id, error = %error, "deregistration failed: the lease will expire");
                }
            }
        }
    }

    /// Never returns.
    async fn keep(&mut self) {
        let mut backoff = Backoff::new();
        loop {
            let began = Instant::now();
            let refreshed = self.refresh().await;
            if !matches!(refreshed, Err(StoreError::Unreachable(_))) {
                self.check_alarm().await;
            }
            match refreshed {
                Ok(()) => {
                    self.outage.on_success();
                    backoff.reset();
                    // A third, so that two keepalives may be lost.
                    let _ = timeout_at(began + self.timing.lease_ttl / 3, self.value.changed()).await;
                }
                Err(StoreError::LeaseGone) => {
                    sometimes!("a node has lost its lease and registers again");
                    warn!(node = %self.id, "the lease was lost: registering again");
                    self.lease = None;
                    backoff.pause().await;
                }
                Err(error) => {
                    self.outage.on_failure(&error);
                    if matches!(error, StoreError::Unreachable(_)) {
                        self.doubts.notify_one();
                    }
                    backoff.pause().await;
                }
            }
        }
    }

    /// Keepalives succeed on a registry that takes no writes, so it has to be asked.
    async fn check_alarm(&self) {
        let Ok(alarm) = within(self.timing.lease_ttl / 6, self.store.alarm()).await else { return };
        if let (None, Some(alarm)) = (self.alarm.send_replace(alarm.clone()), alarm) {
            warn!(alarm, "the registry refuses writes: nodes cannot register, and the layout cannot change");
        }
    }

    /// Makes sure that the lease lives and that the key is there under it.
    async fn refresh(&mut self) -> Result<(), StoreError> {
        let patience = self.timing.call_timeout;
        let value = self.value.borrow_and_update().clone();
        let lease = match self.lease {
            Some(lease) => {
                within(patience, self.store.keep_alive(lease)).await?;
                // An old etcd leader may still acknowledge keepalives, and a key can be deleted under a living lease,
                // or its put have failed: only a linearizable read tells that others see it.
                let found = within(patience, self.store.get(&self.key)).await?;
                if found.is_some_and(|entry| entry.lease == Some(lease) && entry.value == value) {
                    return Ok(());
                }
                let is_news = value != self.told;
                sometimes!(!is_news, "a node has a lease and is not registered under it");
                sometimes!(is_news, "a node tells the registry something new of itself");
                self.was_lost |= !is_news;
                lease
            }
            None => within(patience, self.store.grant_lease(self.timing.lease_ttl)).await?,
        };
        // Before the put: whatever becomes of it, this lease is the one to revoke.
        self.lease = Some(lease);
        // If the registry is emptied after this look, the lease is gone with the rest and the put is refused.
        if self.layout_known.load(Ordering::Relaxed)
            && within(patience, self.store.get(&self.layout_key)).await?.is_none()
        {
            return Err(StoreError::Refused(
                "the registry has no layout: this node restores it first".to_owned(),
            ));
        }
        within(patience, self.store.put(&self.key, &value, Some(lease))).await?;
        self.told = value;
        if std::mem::take(&mut self.was_lost) {
            warn!(node = %self.id, key = self.key, "registered: the entry was missing from its lease, or had changed");
        } else {
            info!(node = %self.id, key = self.key, "registered");
        }
        Ok(())
    }
}
