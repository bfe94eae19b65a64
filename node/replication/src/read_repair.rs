//! Gives replicas the chosen record that a read has found them to lack. Best effort, bounded: the census finds the rest.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::Cluster;
use node_env::tasks;
use node_storage::store::{ReplicaOp, Store};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout_at};

use crate::acceptor::Acceptor;
use crate::copies::CopyReader;

/// A write is answered when a majority has it, so a read just after it often finds a replica that is about to get it.
/// That one has had the time by then, and is not sent the body twice.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(100);
/// For that look, and for the whole record.
const PATIENCE: Duration = Duration::from_millis(400);

/// Repairs the lagging replicas that reads find.
pub(crate) struct ReadRepair {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) copies: Arc<CopyReader>,
    pub(crate) acceptor: Arc<Acceptor>,
    pub(crate) repairs: Arc<Semaphore>,
}

impl ReadRepair {
    /// These hold less than what was chosen under `ballot`. `known`: the last purge of tombstones that was known before
    /// the read.
    pub(crate) fn repair(
        self: &Arc<Self>,
        lagging: Vec<NodeId>,
        name: &ObjectName,
        ballot: Ballot,
        known: Term,
    ) {
        for node in lagging {
            sometimes!(node == self.cluster.me, "a read finds that the own replica lags behind");
            sometimes!(node != self.cluster.me, "a read finds that another replica lags behind");
            let Ok(permit) = self.repairs.clone().try_acquire_owned() else { return };
            let (this, name) = (Arc::downgrade(self), name.clone());
            tasks::spawn(async move {
                sleep(LOOK_AGAIN_AFTER).await;
                let Some(this) = this.upgrade() else { return };
                let deadline = Instant::now() + PATIENCE;
                let held = timeout_at(deadline, this.ballot_on(node, &name)).await.ok().flatten();
                sometimes!(held >= Some(ballot), "a replica that lagged behind has got the record by itself");
                if held.is_some_and(|held| held < ballot)
                    && let Some(record) = this.copies.fetch(&name, ballot, deadline).await
                {
                    sometimes!("a whole record is fetched for a replica that lags behind");
                    this.install_on(node, name, (ballot, record), known, permit);
                }
            });
        }
    }

    /// [`Ballot::ZERO`]: it holds nothing of the key. `None`: it does not tell, or is no replica any more.
    async fn ballot_on(self: &Arc<Self>, node: NodeId, name: &ObjectName) -> Option<Ballot> {
        let view = self.cluster.view()?;
        let quorum = Some(view.quorum(name.partition())).filter(|quorum| quorum.contains(node))?;
        let copy = if node == self.cluster.me {
            self.store.read_aside(name, false).await.ok()?
        } else {
            let (sender, mut receiver) = mpsc::channel(1);
            self.copies.ask_copy(node, quorum, name, false, sender);
            receiver.recv().await?.1.ok()?
        };
        Some(copy.map_or(Ballot::ZERO, |(ballot, _)| ballot))
    }

    fn install_on(
        self: &Arc<Self>,
        node: NodeId,
        name: ObjectName,
        (ballot, record): (Ballot, Record),
        known: Term,
        permit: OwnedSemaphorePermit,
    ) {
        if node == self.cluster.me {
            let op = ReplicaOp::Install { name, ballot, record: Arc::new(record), known };
            self.acceptor.submit_record(op, move |_| drop(permit));
        } else if let Some(link) = self.cluster.peers.links.get(node) {
            let install = v1::Install {
                bucket: name.bucket.as_str().to_owned(),
                key: name.key.as_str().to_owned(),
                ballot: Some(ballot.into()),
                record: Some((&record).into()),
                known: Some(known.into()),
            };
            link.send(Ask::Install(install), move |_| drop(permit));
        }
    }
}
