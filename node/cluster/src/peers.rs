//! This node's connections to the others, and what they show of their health.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use holdfast_core::ids::NodeId;
use holdfast_core::placement::has_majority;
use holdfast_core::register::Quorum;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_env::Env;
use node_env::pulse::Pulse;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::peer::link::PROBE_EVERY;
use crate::peer::{Identity, LinkError, LinkSignals, Links, Opened, PeerHandler, Relay, Siblings};

/// A node that is not suspected and was heard within this time counts as reachable; others are asked first.
const REACHABLE_WITHIN: Duration = Duration::from_secs(1);
/// Timeout of [`Peers::census_of`].
const CENSUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The connections to all other nodes.
pub struct Peers {
    /// What this node tells them of itself.
    pub identity: Identity,
    /// For small messages.
    pub links: Links,
    /// For chunks and bulk transfers, so that nothing else queues behind them.
    pub byte_links: Links,
    /// Fired by the links.
    pub signals: LinkSignals,
    me: NodeId,
    relay: Arc<Relay>,
    /// Spreads reads over the replicas.
    turn: AtomicUsize,
    leaving: AtomicBool,
}

impl Peers {
    pub(crate) fn new(env: &Env, identity: Identity) -> Self {
        let signals =
            LinkSignals { unanswered: Arc::new(Pulse::new(PROBE_EVERY)), recovered: Arc::default() };
        let links = |opened| Links::new(env.clone(), identity.clone(), signals.clone(), opened);
        Self {
            links: links(Opened::AtOnce),
            byte_links: links(Opened::WhenNeeded),
            me: identity.node,
            relay: Arc::default(),
            identity,
            signals,
            turn: AtomicUsize::new(0),
            leaving: AtomicBool::new(false),
        }
    }

    /// Connects to these nodes, and disconnects from all others.
    pub fn set_addresses(&self, addresses: &BTreeMap<NodeId, String>) {
        self.links.set(addresses);
        self.byte_links.set(addresses);
    }

    /// Makes this node one of a process's several. It answers its siblings' requests while the returned future runs.
    pub fn join(
        &self,
        siblings: &Arc<Siblings>,
        handler: Arc<dyn PeerHandler>,
    ) -> impl Future<Output = ()> + use<> {
        let serving = siblings.join(&self.identity, handler);
        self.relay.siblings.get_or_init(|| siblings.clone());
        serving
    }

    /// The nodes of this process, if it has several.
    pub fn siblings(&self) -> Option<&Arc<Siblings>> {
        self.relay.siblings.get()
    }

    /// The process of a node that is known to share one with others.
    pub fn machine_of(&self, node: NodeId) -> Option<u64> {
        let machine = if node == self.me { self.siblings()?.id() } else { self.links.get(node)?.machine() };
        (machine != 0).then_some(machine)
    }

    /// How many processes these nodes are in, at most.
    pub fn machines_among(&self, nodes: impl IntoIterator<Item = NodeId>) -> usize {
        BTreeSet::from_iter(nodes.into_iter().map(|node| self.machine_of(node).ok_or(node))).len()
    }

    /// Sends a request that changes nothing, together with those for the other disks of the peer's machine. Only within a runtime.
    pub fn send_by_machine(
        &self,
        peer: NodeId,
        request: Ask,
        callback: impl FnOnce(Result<Reply, LinkError>) + Send + 'static,
    ) {
        match self.links.get(peer) {
            Some(link) => self.relay.send(link, request, Box::new(callback)),
            None => callback(Err(LinkError)),
        }
    }

    /// As [`Self::send_by_machine`], and waits for the reply.
    pub async fn ask_by_machine(&self, peer: NodeId, request: Ask) -> Result<Reply, LinkError> {
        let (sender, receiver) = oneshot::channel();
        self.send_by_machine(peer, request, move |reply| drop(sender.send(reply)));
        receiver.await.unwrap_or(Err(LinkError))
    }

    /// Wakes a peer's poller. A sibling's takes no packet.
    pub fn wake_poller(&self, peer: NodeId) {
        let Some(link) = self.links.get(peer) else { return };
        let wake = Ask::WakePoller(v1::WakePoller { node: self.me.to_bytes().to_vec().into() });
        match self.relay.own(link.machine()) {
            Some(siblings) => siblings.deliver(peer, link.life(), wake, Box::new(drop)),
            None => link.send(wake, drop),
        }
    }

    /// Tells the peers that this node is stopping.
    pub fn leave(&self) {
        self.leaving.store(true, Ordering::Relaxed);
        self.links.tell_leaving();
    }

    /// Whether [`Self::leave`] was called.
    pub fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Relaxed)
    }

    /// A peer's layout, free space and progress. `None`: it does not answer.
    pub async fn census_of(&self, peer: NodeId) -> Option<v1::CensusReply> {
        self.ask_census(peer, v1::Census::default()).await
    }

    /// As [`Self::census_of`], with further questions.
    pub async fn ask_census(&self, peer: NodeId, asked: v1::Census) -> Option<v1::CensusReply> {
        match timeout(CENSUS_TIMEOUT, self.links.get(peer)?.ask(Ask::Census(asked))).await {
            Ok(Ok(Reply::Census(reply))) => Some(reply),
            _ => None,
        }
    }

    /// Whom to ask for a copy: healthy replicas first, the burden spread over them; never this node.
    pub fn read_order(&self, quorum: &Quorum) -> Vec<NodeId> {
        let others = quorum.voters().iter().copied().filter(|node| *node != self.me);
        let (mut healthy, suspected): (Vec<_>, Vec<_>) =
            others.partition(|node| self.links.is_healthy(*node));
        if !healthy.is_empty() {
            let turn = self.turn.fetch_add(1, Ordering::Relaxed);
            let at = turn % healthy.len();
            healthy.rotate_left(at);
            quorum.fewest_first(self.me, &mut healthy);
        }
        healthy.extend(suspected);
        healthy
    }

    /// Whether most of these nodes answer this one.
    pub fn hears_most(&self, registered: &BTreeSet<NodeId>) -> bool {
        let registered: Vec<NodeId> = registered.iter().copied().collect();
        has_majority(&registered, |node| node == self.me || self.links.is_healthy(node))
    }

    /// Asks the peers of which nothing was heard of late. See [`Links::ask_silent`].
    pub fn ask_silent(&self) -> impl Future<Output = ()> + use<> {
        // Those that are heard now stay reachable while the answer is put together.
        self.links.ask_silent(REACHABLE_WITHIN / 2)
    }

    /// Which process is the node now, as far as is known; 0: not.
    pub fn life_of(&self, node: NodeId) -> u64 {
        if node == self.me {
            return self.identity.life;
        }
        self.links.get(node).map_or(0, |link| link.life())
    }

    /// Whether the node was heard from recently.
    pub fn is_reachable(&self, node: NodeId) -> bool {
        node == self.me
            || self.links.get(node).is_some_and(|link| {
                !link.is_suspected()
                    && link.last_heard().is_some_and(|at| Instant::now() - at <= REACHABLE_WITHIN)
            })
    }
}
