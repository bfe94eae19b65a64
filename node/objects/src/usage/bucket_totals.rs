//! The usage of every bucket, for metrics. A scrape must be quick most of all during an outage, so a task does the work.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::ids::{BucketName, SYSTEM_BUCKET};
use holdfast_core::usage::Usage;
use node_backend::backend::Backend;
use node_env::tasks;
use node_settings::store::SettingsStore;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::meters::Scope;
use crate::permits::Permits;

/// Each is a set of time series. Created buckets come first.
const BUCKETS_MAX: usize = 1000;
/// Their requests travel together, as one for each machine.
const BUCKETS_AT_ONCE: usize = 64;
/// A scrape waits this long for the round that it starts, and else shows the one before.
const WAIT_MAX: Duration = Duration::from_millis(250);
const ROUND_EVERY_MIN: Duration = Duration::from_secs(1);
const ROUND_TIMEOUT: Duration = Duration::from_secs(10);
/// Finding the buckets that were never created reads a page of each on every node.
const NAMES_FRESH_FOR: Duration = Duration::from_secs(60);

/// One bucket's figures.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BucketUsage {
    /// Its name.
    pub bucket: BucketName,
    /// Of the whole cluster.
    pub usage: Usage,
    /// Its quota in bytes.
    pub quota: Option<u64>,
}

pub(crate) struct BucketTotals {
    backend: Arc<dyn Backend>,
    settings: Arc<SettingsStore>,
    permits: Arc<Permits>,
    state: Arc<Mutex<State>>,
}

/// Shared by the nodes of a process.
#[derive(Default)]
pub(crate) struct State {
    latest: Vec<BucketUsage>,
    /// The next round begins no sooner.
    next_at: Option<Instant>,
    names: Option<(Instant, BTreeSet<BucketName>)>,
}

impl BucketTotals {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        settings: Arc<SettingsStore>,
        permits: Arc<Permits>,
        state: Arc<Mutex<State>>,
    ) -> Self {
        Self { backend, settings, permits, state }
    }

    /// Without the buckets whose usage is not known now. Empty below feature level 3.
    pub(crate) async fn latest(self: &Arc<Self>) -> Vec<BucketUsage> {
        let (now, this) = (Instant::now(), self.clone());
        let is_due = {
            let mut state = self.state.lock();
            let is_due = state.next_at.is_none_or(|at| at <= now) && self.backend.usage().is_some();
            if is_due {
                state.next_at = Some(now + 2 * ROUND_TIMEOUT);
            }
            is_due
        };
        if is_due {
            let round = tasks::spawn(async move {
                let latest = this.round(now + ROUND_TIMEOUT).await;
                let mut state = this.state.lock();
                (state.latest, state.next_at) = (latest, Some(now + ROUND_EVERY_MIN));
            });
            drop(timeout(WAIT_MAX, round).await);
        }
        self.state.lock().latest.clone()
    }

    async fn round(&self, deadline: Instant) -> Vec<BucketUsage> {
        let store = &self.settings;
        let settings = &store.current().await.unwrap_or_else(|_| store.last_known());
        let is_created = |name: &BucketName| settings.document.buckets.contains_key(name.as_str());
        let mut names: Vec<_> =
            settings.document.buckets.keys().filter_map(|name| BucketName::new(name).ok()).collect();
        names.extend(
            self.names(deadline)
                .await
                .into_iter()
                .filter(|name| !is_created(name) && name.as_str() != SYSTEM_BUCKET),
        );
        names.truncate(BUCKETS_MAX);
        let read = |bucket: BucketName| async move {
            let usage = self.permits.quotas.meters.total(Scope::new(&bucket, ""), deadline).await.ok()?;
            let quota = settings.policy(bucket.as_str()).limits.quota;
            (is_created(&bucket) || usage != Usage::default()).then_some(BucketUsage { bucket, usage, quota })
        };
        let all: Vec<_> = stream::iter(names).map(read).buffered(BUCKETS_AT_ONCE).collect().await;
        all.into_iter().flatten().collect()
    }

    async fn names(&self, deadline: Instant) -> BTreeSet<BucketName> {
        let known = self.state.lock().names.clone();
        if known.as_ref().is_none_or(|(at, _)| at.elapsed() >= NAMES_FRESH_FOR)
            && let Ok(names) = self.backend.buckets(deadline).await
        {
            self.state.lock().names = Some((Instant::now(), names.clone()));
            return names;
        }
        known.map(|(_, names)| names).unwrap_or_default()
    }
}
