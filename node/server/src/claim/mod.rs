//! A process's claim to its node id, which keeps a cloned or restored data folder from voting.
//!
//! Three checks, each of which works without the others: the folder's previous process must not answer any more, the
//! registry must not know a later incarnation, and no peer may. `docs/operations.md` says what they cannot detect.

mod files;

pub use files::OWN_FILE;

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::NodeId;
use holdfast_core::limit::Period;
use node_cluster::is_foreign;
use tokio::time::{sleep, timeout};

use crate::peer::{Gate, Holder, running_at};
use crate::registry::{Registry, StoreError};
use crate::serve::ServeError;
use crate::store::{raise_level, stored_level};
use node_env::{Env, on_disk};

/// A start or a stop waits this long for the registry.
const REGISTRY_WAIT: Duration = Duration::from_secs(1);
/// The pause before a registry that did not answer is asked again.
const RETRY_EVERY: Duration = Duration::from_millis(200);
/// How often a registry that may have been emptied, or a disk that was full, is given the records again.
const RENEW_EVERY: Period = Period::of_seconds("renewal of the claim", 60, 5);

/// Errors if the process that last used this folder still runs, as after cloning a live machine. Call it before
/// listening, since the address may be this process's own.
pub(crate) async fn check_predecessor(env: &Env, cluster: &str) -> Result<(), String> {
    let Ok(Some((node, last))) = on_disk(env, files::read_own).await else { return Ok(()) };
    match running_at(env, cluster, node, &last.peer_address).await {
        Some(running) => Err(running.refusal(node)),
        None => Ok(()),
    }
}

/// See the module's documentation.
pub(crate) struct Claim {
    env: Env,
    registry: Registry,
    node: NodeId,
    own: Holder,
    /// What the folder held before this start.
    before: Holder,
    /// The registry has been checked.
    is_confirmed: bool,
    pub(crate) gate: Arc<Gate>,
}

impl Claim {
    /// Advances the incarnation of the folder, which must be locked, and checks it with the registry if that answers.
    pub(crate) async fn begin(
        env: &Env,
        registry: &Registry,
        (cluster, node): (&str, NodeId),
        mut own: Holder,
    ) -> Result<Self, String> {
        let (unix_ms, token) = (env.ambient.unix_ms(), random(env));
        let addresses = own.clone();
        let advanced = on_disk(env, move |disk| files::advance(disk, node, addresses, unix_ms, token)).await;
        let before = match advanced {
            Ok((before, now)) => {
                own.incarnation = now;
                before
            }
            Err(error) => {
                tracing::warn!(%error, "the incarnation cannot be stored: a copy of this data directory may go unnoticed");
                Holder::default()
            }
        };
        let (holders, level) = on_disk(env, |disk| (files::read_peers(disk), stored_level(disk))).await;
        let gate = Arc::new(Gate::new(own.clone(), holders, level));
        let mut claim = Self {
            env: env.clone(),
            registry: registry.clone(),
            node,
            own,
            before,
            is_confirmed: false,
            gate,
        };
        let asked = async {
            // First: a record there would later count against this folder's restore.
            match is_foreign(env, registry).await {
                true => Some(Err(ServeError::OtherCluster(cluster.to_owned()).to_string())),
                false => claim.ask_registry().await,
            }
        };
        if let Ok(Some(verdict)) = timeout(REGISTRY_WAIT, asked).await {
            if verdict.is_err() {
                claim.withdraw().await;
            }
            verdict?;
            claim.is_confirmed = true;
        }
        Ok(claim)
    }

    /// Waits for the registry's verdict. A clone that registered would divert the peers to its own address.
    pub(crate) async fn confirm(&mut self) -> Result<(), String> {
        while !self.is_confirmed {
            match self.ask_registry().await {
                Some(verdict) => verdict.map(|()| self.is_confirmed = true)?,
                None => sleep(RETRY_EVERY).await,
            }
        }
        Ok(())
    }

    /// `None`: it did not answer.
    async fn ask_registry(&self) -> Option<Result<(), String>> {
        if !self.own.is_checkable() {
            return Some(Ok(()));
        }
        match self
            .registry
            .record_holder(self.node, &self.own, |known| self.own.incarnation.descends_from(known))
            .await
        {
            Ok(Some(holder)) => Some(Err(holder.refusal(self.node))),
            // One that takes no writes takes no registration either, and the attempt to register reports why.
            Ok(None) | Err(StoreError::Refused(_)) => Some(Ok(())),
            Err(_) => None,
        }
    }

    /// Keeps the registry's record for as long as the process runs.
    pub(crate) async fn renew(&self) {
        while self.own.is_checkable() {
            sleep(RENEW_EVERY.get()).await;
            drop(self.registry.record_holder(self.node, &self.own, |_| true).await);
        }
    }

    /// Undoes this start after a refusal, so that restarts in a loop do not overtake the real incarnation.
    pub(crate) async fn withdraw(&self) {
        let (node, before) = (self.node, self.before.clone());
        // The registry first: its record would lock out the real folder, and this folder must not fall behind it.
        let undo = self.registry.record_holder(node, &self.before, |known| *known == self.own.incarnation);
        if self.own.is_checkable()
            && (!self.is_confirmed || matches!(timeout(REGISTRY_WAIT, undo).await, Ok(Ok(_))))
            && let Err(error) = on_disk(&self.env, move |disk| files::write_own(disk, node, &before)).await
        {
            tracing::warn!(%error, "the previous incarnation cannot be restored");
        }
    }

    /// Advances the incarnation at a clean stop, which outdates snapshots that were taken while this process ran.
    pub(crate) async fn end(&self) {
        if !self.is_confirmed || !self.own.is_checkable() {
            return;
        }
        let last = Holder { incarnation: self.own.incarnation.next(random(&self.env)), ..self.own.clone() };
        let (node, stored) = (self.node, last.clone());
        if on_disk(&self.env, move |disk| files::write_own(disk, node, &stored)).await.is_ok() {
            let recorded =
                self.registry.record_holder(node, &last, |known| last.incarnation.descends_from(known));
            drop(timeout(REGISTRY_WAIT, recorded).await);
        }
    }
}

/// Stores what the gate learns: the feature level, and the incarnations of the peers. Never returns.
pub(crate) async fn keep_gate(env: &Env, gate: &Gate) {
    loop {
        gate.changed.notified().await;
        let (level, holders) = (gate.level(), gate.holders());
        let stored = on_disk(env, move |disk| {
            raise_level(disk, level).and_then(|()| files::write_peers(disk, holders))
        });
        if let Err(error) = stored.await {
            tracing::warn!(%error, "the feature level and the peers' incarnations cannot be stored; trying again later");
            sleep(RENEW_EVERY.get()).await;
            gate.changed.notify_one();
        }
    }
}

fn random(env: &Env) -> u64 {
    let mut bytes = [0; 8];
    env.ambient.random(&mut bytes);
    u64::from_be_bytes(bytes)
}

/// Errors if a later version has raised the folder's feature level beyond this one's.
pub(crate) async fn check_level(env: &Env) -> Result<(), String> {
    let (level, supported) = (on_disk(env, stored_level).await, FeatureLevel::SUPPORTED);
    if level <= supported {
        return Ok(());
    }
    Err(format!(
        "the data directory is at feature level {level}, and this software supports only {supported}: upgrade it"
    ))
}
