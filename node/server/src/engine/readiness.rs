//! Whether the node can serve.

use std::sync::Arc;

use holdfast_core::error::{Code, Error};
use node_cluster::{Cluster, no_layout};
use node_storage::store::Store;
use tokio::sync::watch;

/// Publishes changes of readiness.
pub(super) struct Readiness {
    cluster: Arc<Cluster>,
    store: Store,
    published: watch::Sender<bool>,
}

impl Readiness {
    pub(super) fn new(cluster: Arc<Cluster>, store: Store) -> Arc<Self> {
        let readiness = Arc::new(Self { cluster, store, published: watch::Sender::new(false) });
        readiness.cluster.observe(&readiness, |readiness, _| readiness.update());
        readiness
    }

    pub(super) async fn run(self: Arc<Self>) {
        self.store.until_failed().await;
        self.update();
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<bool> {
        self.published.subscribe()
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        if let Some(failure) = self.store.failed() {
            return Err(Error::owned(Code::Unavailable, format!("the store has failed: {failure}")));
        }
        if self.cluster.peers.is_leaving() {
            return Err(Error::new(Code::Unavailable, "this node is stopping"));
        }
        self.cluster.view().map(drop).ok_or_else(no_layout)
    }

    /// To be called whenever [`Self::check`] may have changed.
    pub(super) fn update(&self) {
        self.published.send_if_modified(|published| {
            // Under the channel's lock, so that the later of two callers publishes the later state.
            let ready = self.check().is_ok();
            std::mem::replace(published, ready) != ready
        });
    }
}
