//! Tells this process's watchers which keys may have changed. The decisions are in [`holdfast_core::watch`].

pub(crate) mod hints;
pub(crate) mod poller;
mod turn;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use holdfast_core::ids::ObjectKey;
use holdfast_core::listing::Query;
use holdfast_core::watch::{Backlog, Due, Entry, Verdict};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

/// By subscription and scope.
type Inboxes = BTreeMap<(u64, usize), Arc<Inbox>>;

/// Hands the cluster's hints to the subscriptions that they concern. It never waits for one.
#[derive(Default)]
pub struct ChangeFeed {
    /// By `BUCKET/PREFIX` up to its last slash, so a hint costs one lookup for each slash in its name.
    by_folder: Mutex<HashMap<String, Inboxes>>,
    next_id: AtomicU64,
    /// Changes with each subscription, and when a poller leaves.
    wants_poller: watch::Sender<()>,
    lease: Mutex<turn::Lease>,
    is_covered: watch::Sender<bool>,
}

/// The scopes of one watcher, until it is dropped.
pub struct Subscription {
    feed: Arc<ChangeFeed>,
    id: u64,
    inbox: Arc<Inbox>,
}

struct Inbox {
    scopes: Vec<Query>,
    backlog: Mutex<Backlog>,
    changed: Notify,
}

impl ChangeFeed {
    /// Each scope starts with a listing due.
    pub fn subscribe(self: Arc<Self>, scopes: Vec<Query>) -> Subscription {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let inbox = Arc::new(Inbox {
            backlog: Mutex::new(Backlog::new(scopes.len())),
            scopes,
            changed: Notify::new(),
        });
        for (scope, query) in inbox.scopes.iter().enumerate() {
            self.by_folder.lock().entry(folder_of(query)).or_default().insert((id, scope), inbox.clone());
        }
        self.wants_poller.send_replace(());
        Subscription { feed: self, id, inbox }
    }

    fn has_subscribers(&self) -> bool {
        !self.by_folder.lock().is_empty()
    }

    fn on_hints(&self, names: &str) {
        let by_folder = self.by_folder.lock();
        for name in names.lines() {
            for inboxes in name.match_indices('/').filter_map(|(at, _)| by_folder.get(&name[..at])) {
                let Some(Ok(key)) = name.split_once('/').map(|(_, key)| ObjectKey::new(key)) else { break };
                for ((_, scope), inbox) in inboxes {
                    if inbox.backlog.lock().on_hint(*scope, &inbox.scopes[*scope], &key) {
                        inbox.changed.notify_one();
                    }
                }
            }
        }
    }

    fn on_verdict(&self, verdict: Verdict) {
        if verdict == Verdict::Relist {
            for ((_, scope), inbox) in self.by_folder.lock().values().flatten() {
                inbox.backlog.lock().on_gap(*scope);
                inbox.changed.notify_one();
            }
        }
        let is_covered = verdict != Verdict::Uncovered;
        self.is_covered.send_if_modified(|was| std::mem::replace(was, is_covered) != is_covered);
    }
}

impl Subscription {
    /// What it was made with.
    pub fn scopes(&self) -> &[Query] {
        &self.inbox.scopes
    }

    /// See [`Backlog::take`].
    pub fn take(&self, scope: usize, after: Option<&Entry>) -> Option<Due> {
        self.inbox.backlog.lock().take(scope, after)
    }

    /// Returns when there may be new work.
    pub async fn changed(&self) {
        self.inbox.changed.notified().await;
    }

    /// Returns once this node does, or does not, hear from a quorum of every partition.
    pub async fn until_covered(&self, is_covered: bool) {
        drop(self.feed.is_covered.subscribe().wait_for(|now| *now == is_covered).await);
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut by_folder = self.feed.by_folder.lock();
        for (scope, folder) in self.inbox.scopes.iter().map(folder_of).enumerate() {
            if by_folder
                .get_mut(&folder)
                .is_some_and(|inboxes| inboxes.remove(&(self.id, scope)).is_some() && inboxes.is_empty())
            {
                by_folder.remove(&folder);
            }
        }
    }
}

fn folder_of(query: &Query) -> String {
    let mut folder = format!("{}/{}", query.bucket(), query.prefix());
    folder.truncate(folder.rfind('/').expect("one follows the bucket"));
    folder
}
