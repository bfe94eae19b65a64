//! Applies a changed secrets file to a running node. A file that would cut the node off from its peers, its settings or its own
//! folder is not applied, and the status says why.

use std::sync::Arc;
use std::time::Duration;

use holdfast_proto::v1;
use node_env::{Env, on_disk};
use node_objects::AdminApi;
use node_tls::PeerTls;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::config::Secrets;
use crate::engine::Engine;
use crate::store::{Store, end_rotation};

pub(crate) const LACKS_DATA_KEY: &str = "the secrets file lacks the data key in use";
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// Connections under a removed secret end one by one over about this time, so that each is back before a quorum is missed.
const RECONNECT_OVER: Duration = Duration::from_secs(3);

/// The secrets that a node uses, and how far it has followed them. It outlasts the node's restarts within its process.
#[derive(Clone)]
pub(crate) struct InUse {
    pub(crate) secrets: Secrets,
    is_settled: bool,
    obstacle: String,
}

/// One node's part in a rotation.
pub(crate) struct Rotation {
    pub(crate) in_use: watch::Sender<InUse>,
    pub(crate) file: watch::Receiver<Option<Secrets>>,
    pub(crate) peer_tls: Arc<PeerTls>,
    pub(crate) admin: Arc<AdminApi>,
    pub(crate) engine: Engine,
    pub(crate) store: Store,
    pub(crate) env: Env,
}

impl InUse {
    pub(crate) fn new(secrets: Secrets) -> Self {
        Self { secrets, is_settled: false, obstacle: String::new() }
    }

    pub(crate) fn status(&self) -> v1::SecretsStatus {
        v1::SecretsStatus { settled: self.is_settled, obstacle: self.obstacle.clone(), ..self.secrets.ids() }
    }
}

impl Rotation {
    pub(crate) async fn run(mut self) {
        loop {
            let Some(wanted) = self.file.borrow_and_update().clone() else { return };
            let obstacle = self.follow(wanted).await.err();
            self.in_use.send_modify(|in_use| in_use.obstacle = obstacle.clone().unwrap_or_default());
            if obstacle.is_some() {
                sleep(RETRY_EVERY).await;
            } else if self.file.changed().await.is_err() {
                return;
            }
        }
    }

    async fn follow(&self, wanted: Secrets) -> Result<(), String> {
        let current = self.in_use.borrow().secrets.clone();
        if wanted != current {
            let own = current.ids();
            let next = wanted.ids();
            check_step(&own, &next, &self.engine.status(false).await)?;
            if own.data_keys.iter().any(|key| !next.data_keys.contains(key)) {
                // A peer that switched later may have written the settings under the old key again.
                self.adopt(&current).await?;
            }
            self.peer_tls.replace(&wanted.peer_seeds()).map_err(|error| error.to_string())?;
            self.admin.replace_keys(wanted.data_key(), &wanted.admin_keys());
            self.in_use.send_replace(InUse::new(wanted.clone()));
            tracing::info!(id = next.id, "the secrets were reloaded");
        }
        let mut most = 0;
        while let outdated @ 1.. = self.peer_tls.end_one_outdated() {
            most = outdated.max(most);
            sleep(RECONNECT_OVER / most as u32).await;
        }
        self.adopt(&wanted).await?;
        self.in_use.send_modify(|in_use| in_use.is_settled = true);
        Ok(())
    }

    /// The settings come first: once the digests have the new key, the folder opens without the old one.
    async fn adopt(&self, secrets: &Secrets) -> Result<(), String> {
        if secrets.data_key().each().count() == 1 {
            return Ok(());
        }
        self.admin
            .adopt_first_key()
            .await
            .map_err(|error| format!("the settings cannot be re-encrypted yet: {error}"))?;
        on_disk(&self.env, end_rotation).await;
        let rekeyed = self.store.rekey(secrets.digest_key(0)).await;
        rekeyed.map_err(|error| format!("the digests cannot be recounted yet: {error}"))
    }
}

/// Errors unless a node can go from the secrets `own` to `next` now.
fn check_step(
    own: &v1::SecretsStatus,
    next: &v1::SecretsStatus,
    status: &v1::StatusResponse,
) -> Result<(), String> {
    if !next.data_keys.contains(&own.data_keys[0]) {
        return Err(LACKS_DATA_KEY.to_owned());
    }
    let only_adds =
        next.peer_keys[0] == own.peer_keys[0] && own.peer_keys.iter().all(|key| next.peer_keys.contains(key));
    if only_adds {
        return Ok(());
    }
    let accepts = |one: &v1::SecretsStatus, other: &v1::SecretsStatus| {
        other.peer_keys.first().is_some_and(|key| one.peer_keys.contains(key))
    };
    let peers = status.nodes.iter().filter(|node| node.node_id != status.node_id && node.replica_of > 0);
    for peer in peers.filter(|node| node.reachable || node.registered) {
        let theirs = peer.details.as_ref().and_then(|details| details.secrets.as_ref());
        if !theirs.is_some_and(|theirs| accepts(theirs, next) && accepts(next, theirs)) {
            return Err(format!("the node at {} has not reported the previous phase", peer.peer_address));
        }
    }
    Ok(())
}
