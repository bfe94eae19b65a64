//! The own replica's hint log, its answers to polls, and the wake-ups between replicas and idle pollers.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::watch::HintLog;
use holdfast_proto::v1;
use node_cluster::Cluster;
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(crate) struct Hints {
    cluster: Arc<Cluster>,
    state: Mutex<State>,
    /// The replicas that have woken this node's poller.
    wakers: Mutex<BTreeSet<NodeId>>,
    has_wakers: Notify,
}

#[derive(Default)]
struct State {
    log: HintLog,
    /// The pollers that were promised a wake-up.
    sleepers: BTreeSet<NodeId>,
}

impl Hints {
    pub(crate) fn new(cluster: Arc<Cluster>) -> Self {
        let (state, wakers, has_wakers) = Default::default();
        Self { cluster, state, wakers, has_wakers }
    }

    pub(crate) fn on_stored(&self, name: ObjectName) {
        let sleepers = {
            let mut state = self.state.lock();
            state.log.on_stored(name);
            std::mem::take(&mut state.sleepers)
        };
        for node in sleepers {
            if node == self.cluster.me {
                self.on_woken(node);
            } else {
                self.cluster.peers.wake_poller(node);
            }
        }
    }

    pub(crate) fn answer(&self, poll: &v1::PollHints) -> v1::Hints {
        let Cluster { me, peers, .. } = &*self.cluster;
        let (life, layout_version) =
            (peers.identity.life, self.cluster.view().map_or(0, |view| view.layout.version));
        let is_linked =
            |node: &NodeId| node == me || peers.links.get(*node).is_some_and(|link| !link.is_suspected());
        let asker = NodeId::from_slice(&poll.node).ok().filter(is_linked);
        let State { log, sleepers } = &mut *self.state.lock();
        let (position, hints) = log.on_poll((poll.life == life).then_some(poll.position));
        let is_continuous = hints.is_some();
        let names: String = hints
            .into_iter()
            .flatten()
            .flat_map(|name| [name.bucket.as_str(), "/", name.key.as_str(), "\n"])
            .collect();
        sleepers.retain(|sleeper| !(poll.stays_awake && Some(*sleeper) == asker));
        let sleeper = asker.filter(|_| is_continuous && names.is_empty() && !poll.stays_awake);
        sleepers.extend(sleeper);
        let next = Some(v1::PollHints { life, position, ..Default::default() });
        v1::Hints { next, is_continuous, names, layout_version, will_wake: sleeper.is_some() }
    }

    /// As [`HintLog::on_poll`], for a reader in this node.
    pub(crate) fn since(&self, position: Option<u64>) -> (u64, Option<Vec<ObjectName>>) {
        let log = &mut self.state.lock().log;
        let (next, names) = log.on_poll(position);
        (next, names.map(|names| names.cloned().collect()))
    }

    pub(crate) fn on_woken(&self, by: NodeId) {
        self.wakers.lock().insert(by);
        self.has_wakers.notify_one();
    }

    pub(super) async fn woken(&self) -> BTreeSet<NodeId> {
        self.has_wakers.notified().await;
        std::mem::take(&mut self.wakers.lock())
    }
}
