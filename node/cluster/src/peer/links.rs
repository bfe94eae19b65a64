//! The links to all peers.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::ids::NodeId;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_request::Body as Request;
use parking_lot::RwLock;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

use super::Identity;
use super::dial::Dialer;
use super::link::{LinkSignals, PeerLink, sign_of_life};
use node_env::Env;

/// When links are opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Opened {
    /// As soon as the address is known.
    AtOnce,
    /// When they are first asked for.
    WhenNeeded,
}

/// The links to all peers that are known, by node.
pub struct Links {
    env: Env,
    me: Identity,
    signals: LinkSignals,
    opened: Opened,
    dial_turns: Arc<Semaphore>,
    links: RwLock<BTreeMap<NodeId, Entry>>,
}

struct Entry {
    address: String,
    link: OnceLock<Arc<PeerLink>>,
}

impl Links {
    /// No links yet.
    pub fn new(env: Env, me: Identity, signals: LinkSignals, opened: Opened) -> Self {
        let dial_turns = Arc::new(Semaphore::new(env.net.dials_max().unwrap_or(Semaphore::MAX_PERMITS)));
        Self { env, me, signals, opened, dial_turns, links: RwLock::default() }
    }

    /// Opens links to the nodes of `addresses` (node, `host:port`), closes those to nodes that are gone or moved.
    pub fn set(&self, addresses: &BTreeMap<NodeId, String>) {
        let mut links = self.links.write();
        links.retain(|node, entry| addresses.get(node) == Some(&entry.address));
        for (node, address) in addresses {
            if *node != self.me.node && !links.contains_key(node) {
                let entry = Entry { address: address.clone(), link: OnceLock::new() };
                if self.opened == Opened::AtOnce {
                    self.link(*node, &entry);
                }
                links.insert(*node, entry);
            }
        }
    }

    /// The link to a node, if its address is known.
    pub fn get(&self, node: NodeId) -> Option<Arc<PeerLink>> {
        self.links.read().get(&node).map(|entry| self.link(node, entry))
    }

    fn link(&self, node: NodeId, entry: &Entry) -> Arc<PeerLink> {
        let open = || {
            let (env, me) = (self.env.clone(), self.me.clone());
            let dialer = Dialer::new(self.dial_turns.clone());
            Arc::new(PeerLink::open(env, me, node, entry.address.clone(), self.signals.clone(), dialer))
        };
        entry.link.get_or_init(open).clone()
    }

    /// Tells all peers that this node is stopping.
    pub fn tell_leaving(&self) {
        for link in self.all() {
            // It is a courtesy: without it they notice when their connections end.
            link.send(Request::Leaving(v1::Leaving { life: self.me.life }), |_| {});
        }
    }

    /// A look at the clock, for all links: silence is noticed, and signs of life are asked for.
    pub fn look(&self) {
        let now = Instant::now();
        for link in self.all() {
            link.look(now);
        }
    }

    /// Asks the peers that were not heard for so long for a sign of life: what [`Self::is_healthy`] says may be as old.
    /// What is returned ends, soon after [`SUSPECT_AFTER`](super::link::SUSPECT_AFTER) at the latest, when each has
    /// answered or is suspected.
    pub fn ask_silent(&self, silent: Duration) -> impl Future<Output = ()> + use<> {
        let now = Instant::now();
        let is_silent = |link: &PeerLink| link.last_heard().is_none_or(|at| now - at > silent);
        let answers =
            self.all().into_iter().filter(|link| !link.is_suspected() && is_silent(link)).map(|link| {
                let (sender, receiver) = oneshot::channel();
                link.send(sign_of_life(), move |reply| drop(sender.send(reply)));
                receiver
            });
        let answers: Vec<_> = answers.collect();
        async { drop(join_all(answers).await) }
    }

    fn all(&self) -> Vec<Arc<PeerLink>> {
        // Not under the lock: what callbacks do takes it too.
        self.links.read().values().filter_map(|entry| entry.link.get().cloned()).collect()
    }

    /// Whether a node can be expected to answer.
    pub fn is_healthy(&self, node: NodeId) -> bool {
        node == self.me.node
            || self
                .links
                .read()
                .get(&node)
                .and_then(|entry| entry.link.get())
                .is_some_and(|link| !link.is_suspected())
    }
}
