//! What one client knows of the nodes: where they are, what they hold, how they have answered it lately.
//!
//! Shared by all operations of a client. Health is this client's own experience; the registry's `live` flag only
//! breaks ties. Nothing here is ever a reason not to try a node at all, only to try it later.

mod link;
mod refresh;

use alloc::string::String;
use alloc::vec::Vec;

use super::effect::{Kind, Spec};
use super::flow::Flow;
use super::latency::{LARGE_BODY_BYTES, Latency, UploadRate};
use super::policy::Policy;
use super::topology::{NO_NODE, check_url};
use crate::error::Invalid;
use crate::feature_level::FeatureLevel;
use crate::ids::{NodeId, Partition};
use crate::sometimes;

/// Names a node to its router. Stable for the router's life, whatever the topology becomes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Slot(pub(super) u16);

impl Slot {
    /// From 0, without gaps: an index for what the edge keeps per node.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// Requests of one lane in flight at most: in a browser, which has six connections to a host, and elsewhere.
const RUNNING_MAX: (usize, usize) = (16, 256);
/// Addresses that a user may give.
const SEEDS_MAX: usize = 64;
/// Slots a router ever makes. More only when thousands of nodes came and went within one client's life: then it
/// keeps the topology it has.
const SLOTS_MAX: usize = 16_384;
/// Times in a row that a node may leave us waiting before it is suspected.
const STRIKES_MAX: u8 = 2;
/// A hedge costs ten of what each operation brings one of: in the long run a tenth of all operations may be hedged,
/// so that a cluster that is slow because it has too much to do is not sent twice as much.
const HEDGE_COST: u32 = 10;
/// Hedges that may come at once, when a node hangs under load.
const HEDGE_TOKENS_MAX: u32 = 64 * HEDGE_COST;
/// A hedge beyond that waits this many times longer. It still comes: a hung node must not fail operations.
const HEDGE_DEAR: u32 = 4;
/// A node that has answered a client nothing for so long is taken for one that hangs, whatever its hedges cost: three
/// in a row are found out within four seconds. Who is that slow, to one who asks it for one thing at a time, is sent
/// more.
pub(super) const SILENCE_MS_MAX: u64 = 2_000;
/// Attempts after which the wait for the next one does not become shorter any more.
const LATE_MAX: u32 = 2;
const _: () = assert!(Policy::NEAR.hedge_ms_max as u64 <= SILENCE_MS_MAX);
const _: () = assert!(Policy::FAR.hedge_ms_max as u64 <= SILENCE_MS_MAX);

/// The nodes as one client sees them. Starts from the addresses that the user gave; see the module's documentation.
#[derive(Clone, Debug)]
pub struct Router {
    policy: Policy,
    peers: Vec<Peer>,
    known: Option<Known>,
    reads: Latency,
    mutations: Latency,
    uploads: UploadRate,
    flow: Flow,
    /// Only the user's addresses are used.
    endpoints_only: bool,
    /// The highest that a node of this cluster has reported.
    feature_level: Option<FeatureLevel>,
    /// When a node last refused an operation for want of others.
    refused_ms: u64,
    hedge_tokens: u32,
    /// Given so far: see [`Peer::turn`].
    turns: u64,
    /// When the topology is to be asked for again, and when it came last.
    refresh_at: u64,
    refreshed_at: u64,
    /// Not before: a node did not tell it a moment ago.
    refresh_again_at: u64,
    /// A node that knows better, and answers.
    outdated_by: Option<Slot>,
    /// Whom it is being asked of now, and since when.
    refreshing: Vec<(Slot, u64)>,
}

/// One address.
#[derive(Clone, Debug)]
struct Peer {
    id: Option<NodeId>,
    url: String,
    /// The user gave this address: it stays of use when the addresses in the topology cannot be reached from here.
    seed: bool,
    /// In the topology now.
    member: bool,
    /// Registered, when the topology was made.
    live: bool,
    /// Its process's number then; 0: not known.
    life: u64,
    heard_ms: u64,
    reach: Reach,
    /// When bytes of a slow transfer last moved to or from it.
    slow_transfer_ms: u64,
    /// An operation wants to know whether it hangs.
    probe_wanted: bool,
    /// No operation may ask for that again before this time.
    probe_wanted_again_ms: u64,
    /// When a probe last failed.
    probe_failed_ms: u64,
    /// The longest that an operation waited for it, which another node has answered; since it was heard.
    waited_ms: u64,
    strikes: u8,
    suspected: bool,
    /// Suspected though it answers.
    refuses: bool,
    /// When an operation, or a question for the topology, went to it first: larger is later.
    turn: u64,
    /// While suspected: when to probe it.
    probe_at: u64,
    /// Times it became suspected, or a probe failed, since it last carried out an operation.
    level: u8,
}

/// Whether an address works from where this client runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Reach {
    /// The user has ruled it out.
    Excluded,
    /// It was learnt through a proxy and may be private: only probes go there.
    Unverified,
    Assumed,
    Answered,
}

/// What the last topology said, in slots.
#[derive(Clone, Debug)]
struct Known {
    cluster: String,
    layout_version: u64,
    replication: usize,
    placement: Vec<u16>,
}

/// What makes a node better than another, smallest first: times tried, rank, last turn, place.
type Key = (u32, u8, u64, usize);

/// How an operation stands with a slot: see [`Router::choose`].
pub(super) struct Tried {
    pub(super) busy: bool,
    pub(super) times: u32,
}

impl Router {
    /// From addresses such as `http://10.0.0.1:7070`: at least one, any nodes of one cluster.
    pub fn new<'a>(seeds: impl IntoIterator<Item = &'a str>, policy: Policy) -> Result<Self, Invalid> {
        let mut peers: Vec<Peer> = Vec::new();
        for seed in seeds {
            let url = check_url(seed)?;
            if peers.iter().all(|peer| peer.url != url) {
                peers.push(Peer::new(url, true));
            }
        }
        if peers.is_empty() || peers.len() > SEEDS_MAX {
            return Err(Invalid::new("give 1 to 64 node addresses, such as http://127.0.0.1:7070"));
        }
        Ok(Self {
            uploads: UploadRate::new(policy.upload_bytes_per_s_first),
            flow: Flow::new(if policy.is_doubled { RUNNING_MAX.0 } else { RUNNING_MAX.1 }),
            endpoints_only: false,
            feature_level: None,
            refused_ms: 0,
            policy,
            peers,
            known: None,
            reads: Latency::default(),
            mutations: Latency::default(),
            hedge_tokens: HEDGE_TOKENS_MAX,
            turns: 0,
            refresh_at: 0,
            refreshed_at: 0,
            refresh_again_at: 0,
            outdated_by: None,
            refreshing: Vec::new(),
        })
    }

    /// Where a slot's node is now. May change with a topology.
    pub fn url(&self, slot: Slot) -> &str {
        &self.peers[slot.index()].url
    }

    /// Which node it is; `None` for an address of the user's that no topology named.
    pub fn node(&self, slot: Slot) -> Option<NodeId> {
        self.peers[slot.index()].id
    }

    /// Which process is at this address, by the last topology; 0: not known.
    pub fn life(&self, url: &str) -> u64 {
        let mut there = self.peers.iter().filter(|peer| peer.member && peer.url == url);
        // Behind an address that several nodes advertise, any of them may get the request.
        there.next().filter(|_| there.next().is_none()).map_or(0, |peer| peer.life)
    }

    /// The slot of a node that a topology named.
    pub fn slot(&self, node: NodeId) -> Option<Slot> {
        self.slots().find(|slot| self.peers[slot.index()].id == Some(node))
    }

    /// Whether this client has given up on it for now.
    pub fn suspected(&self, slot: Slot) -> bool {
        self.peers[slot.index()].suspected
    }

    /// The cluster's name, once a topology came.
    pub fn cluster(&self) -> Option<&str> {
        self.known.as_ref().map(|known| known.cluster.as_str())
    }

    /// The last topology's version, once one came.
    pub fn layout_version(&self) -> Option<u64> {
        self.known.as_ref().map(|known| known.layout_version)
    }

    /// The first replica of a partition that this client would write to: whom to send a batch to.
    pub fn leader(&self, partition: Partition) -> Option<Slot> {
        self.replicas(partition)
            .find(|slot| self.peers[slot.index()].rank() == 0 && self.peers[slot.index()].takes_calls())
    }

    /// The best address for a link to an object, among those that have answered this client.
    pub fn answered(&self, partition: Partition) -> Option<Slot> {
        let peer = |slot: &Slot| &self.peers[slot.index()];
        let candidates = self.replicas(partition).chain(self.slots());
        candidates
            .filter(|slot| peer(slot).reach == Reach::Answered && peer(slot).of_use())
            .min_by_key(|slot| peer(slot).rank())
    }

    /// From now on only the user's addresses are contacted, whatever the nodes advertise.
    pub fn use_endpoints_only(&mut self) {
        self.endpoints_only = true;
        self.peers.iter_mut().filter(|peer| !peer.seed).for_each(|peer| peer.reach = Reach::Excluded);
    }

    /// The cluster's feature level, once a topology came.
    pub fn feature_level(&self) -> Option<FeatureLevel> {
        self.feature_level
    }

    /// The numbers it was made with.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    fn slots(&self) -> impl Iterator<Item = Slot> + use<> {
        (0..self.peers.len()).map(|index| Slot(u16::try_from(index).expect("SLOTS_MAX is below 2^16")))
    }

    /// Replicas in list order; none before a topology is known.
    fn replicas(&self, partition: Partition) -> impl Iterator<Item = Slot> + '_ {
        let slots = self.known.as_ref().map_or(&[][..], |known| {
            let start = partition.index() * known.replication;
            &known.placement[start..start + known.replication]
        });
        slots.iter().filter(|&&slot| slot != NO_NODE).map(|&slot| Slot(slot))
    }

    /// The best node for the next attempt, and how often this operation tried it already: never one that is busy with
    /// it now; the least tried; then replicas before others, trusted before suspected, of these the one that was first
    /// longest ago: who comes first has the most of a short deadline, so each gets its turn; the usual leader first for
    /// mutations, any for reads (by `spread`).
    pub(super) fn choose(
        &self,
        kind: Kind,
        partition: Option<Partition>,
        spread: u64,
        tried: impl Fn(Slot) -> Tried,
    ) -> Option<(Slot, u32)> {
        let replicas = partition.map_or(0, |partition| self.replicas(partition).count());
        let place = |position: usize, of: usize| match kind {
            Kind::Mutation => position,
            Kind::Read => {
                (position + usize::try_from(spread % of.max(1) as u64).expect("below of")) % of.max(1)
            }
        };
        let mut best: Option<(Key, Slot)> = None;
        let key = |slot: Slot, rank: u8, place: usize| {
            let Tried { busy, times } = tried(slot);
            let peer = &self.peers[slot.index()];
            let is_free = !busy || self.is_proxy(slot);
            (is_free && peer.takes_calls()).then_some((times, rank, peer.turn(), place))
        };
        for (position, slot) in partition.into_iter().flat_map(|p| self.replicas(p)).enumerate() {
            let rank = self.peers[slot.index()].rank() * 3;
            let Some(key) = key(slot, rank, place(position, replicas)) else {
                continue;
            };
            if key == (0, 0, 0, 0) {
                return Some((slot, 0));
            }
            if best.is_none_or(|(least, _)| key < least) {
                best = Some((key, slot));
            }
        }
        if best.is_none_or(|((times, rank, ..), _)| times > 0 || rank > 0) {
            let members = self.peers.iter().filter(|peer| peer.member).count();
            // Each among its like: whoever follows those of no use would else come first for all of them.
            let (mut member, mut other) = (0, 0);
            for slot in self.slots() {
                let peer = &self.peers[slot.index()];
                let (position, of) = if peer.member {
                    (&mut member, members)
                } else {
                    (&mut other, self.peers.len() - members)
                };
                let rank = peer.rank() * 3 + if peer.member { 1 } else { 2 };
                let key = key(slot, rank, place(*position, of));
                *position += 1;
                if let Some(key) = key.filter(|_| peer.of_use())
                    && best.is_none_or(|(least, _)| key < least)
                {
                    best = Some((key, slot));
                }
            }
        }
        best.map(|((times, ..), slot)| (slot, times))
    }

    /// `slot` is the first that is asked.
    pub(super) fn on_first(&mut self, slot: Slot) {
        self.turns += 1;
        self.peers[slot.index()].turn = self.turns;
    }

    /// An operation begins: part of a hedge is earned.
    pub(super) fn on_begin(&mut self) {
        self.hedge_tokens = (self.hedge_tokens + 1).min(HEDGE_TOKENS_MAX);
    }

    /// A hedge is sent.
    pub(super) fn on_hedge(&mut self) {
        self.hedge_tokens = self.hedge_tokens.saturating_sub(HEDGE_COST);
    }

    /// How long an answer may usually take before another node is asked too, by what is known of all nodes.
    pub(super) fn hedge_ms(&self, kind: Kind) -> u64 {
        let policy = &self.policy;
        let usual = match kind {
            Kind::Read => (&self.reads, policy.read_hedge_ms_first, policy.read_hedge_ms_min),
            Kind::Mutation => (&self.mutations, policy.mutation_hedge_ms_first, policy.mutation_hedge_ms_min),
        };
        let wait = usual.0.unusual_ms(usual.1, usual.2, policy.hedge_ms_max);
        u64::from(if self.hedge_tokens < HEDGE_COST { wait * HEDGE_DEAR } else { wait })
    }

    /// The same for an attempt at `slot` that was sent, or moved, at `since_ms`: until the node has answered this
    /// client nothing for [`SILENCE_MS_MAX`], at the latest. Half as long for each attempt that was late before: many
    /// nodes may be gone at once.
    pub(super) fn hedge_ms_of(&self, kind: Kind, slot: Slot, since_ms: u64, late: u32) -> u64 {
        self.hedge_ms(kind).min((self.silent_at_ms(slot, since_ms) - since_ms) >> late.min(LATE_MAX))
    }

    /// When a node that was asked something at `since_ms` counts as silent, unless it answers this client anything
    /// before: sooner where another operation has waited for it in vain.
    pub(super) fn silent_at_ms(&self, slot: Slot, since_ms: u64) -> u64 {
        let peer = &self.peers[slot.index()];
        peer.heard_ms.max(since_ms) + SILENCE_MS_MAX - peer.waited_ms.min(SILENCE_MS_MAX / 2)
    }

    /// An operation has ended, and its attempt at `slot`, sent or moved at `since_ms`, was silent for so long.
    pub(super) fn on_left(&mut self, slot: Slot, since_ms: u64, silent_ms: u64) {
        let peer = &mut self.peers[slot.index()];
        if peer.heard_ms <= since_ms {
            peer.waited_ms = peer.waited_ms.max(silent_ms);
        }
    }

    /// How much longer an answer may take because of the request's body.
    pub(super) fn upload_ms(&self, body_bytes: u64) -> u64 {
        self.uploads.ms_of(body_bytes)
    }

    /// `slot` carried out an attempt at `spec` in `took_ms`.
    pub(super) fn on_success(&mut self, slot: Slot, spec: &Spec, took_ms: u64, now_ms: u64) {
        match spec.kind {
            _ if spec.work_ms > 0 => {}
            _ if spec.body_bytes >= LARGE_BODY_BYTES => self.uploads.on_sample(spec.body_bytes, took_ms),
            Kind::Read => self.reads.on_sample(took_ms),
            Kind::Mutation => self.mutations.on_sample(took_ms),
        }
        self.on_heard(slot, now_ms);
        self.peers[slot.index()].level = 0;
    }

    /// `slot` answered something.
    pub(super) fn on_heard(&mut self, slot: Slot, now_ms: u64) {
        let peer = &mut self.peers[slot.index()];
        sometimes!(peer.suspected, "a node that a client suspected answers it again");
        peer.heard_ms = now_ms;
        if peer.reach != Reach::Excluded {
            peer.reach = Reach::Answered;
        }
        peer.waited_ms = 0;
        peer.strikes = 0;
        peer.suspected = false;
    }

    /// `slot` answered that it cannot: suspected when that goes on.
    pub(super) fn on_refused(&mut self, slot: Slot, now_ms: u64) {
        self.on_strike(slot, now_ms);
        self.peers[slot.index()].refuses = true;
        self.refused_ms = now_ms;
    }

    /// `slot` carried nothing out, or let an attempt wait: suspected when that goes on.
    fn on_strike(&mut self, slot: Slot, now_ms: u64) {
        let peer = &mut self.peers[slot.index()];
        peer.strikes = peer.strikes.saturating_add(1);
        if peer.strikes >= STRIKES_MAX {
            sometimes!("a client suspects a node that answers, but carries nothing out");
            self.suspect(slot, now_ms);
        }
    }

    /// An attempt that was sent, or moved, at `since_ms` is unusually late, and should have been answered `silent_ms`
    /// ago at the latest if all were well. Only if the node answered nobody else since, it says something about the
    /// node.
    pub(super) fn on_late(&mut self, slot: Slot, since_ms: u64, silent_ms: u64, now_ms: u64) {
        if self.peers[slot.index()].heard_ms > since_ms {
            return;
        }
        if silent_ms >= SILENCE_MS_MAX {
            self.suspect(slot, now_ms);
        } else {
            self.on_strike(slot, now_ms);
        }
    }

    /// `slot` could not be reached, or broke off, or kept silent: it is tried last until it answers a probe.
    pub(super) fn suspect(&mut self, slot: Slot, now_ms: u64) {
        let policy = &self.policy;
        let peer = &mut self.peers[slot.index()];
        // Also of one that had refused something before: now it is silent.
        peer.refuses = false;
        if peer.suspected && now_ms < peer.probe_at {
            return;
        }
        let wait = policy.probe_ms_min.checked_shl(u32::from(peer.level)).unwrap_or(u32::MAX);
        peer.suspected = true;
        peer.strikes = 0;
        peer.probe_at = now_ms + u64::from(wait.min(policy.probe_ms_max));
        peer.level = (peer.level + 1).min(16);
    }
}

impl Peer {
    fn new(url: String, seed: bool) -> Self {
        Self {
            id: None,
            url,
            seed,
            member: false,
            live: true,
            life: 0,
            heard_ms: 0,
            reach: Reach::Assumed,
            slow_transfer_ms: 0,
            probe_wanted: false,
            probe_wanted_again_ms: 0,
            probe_failed_ms: 0,
            waited_ms: 0,
            strikes: 0,
            suspected: false,
            refuses: false,
            turn: 0,
            probe_at: 0,
            level: 0,
        }
    }

    fn of_use(&self) -> bool {
        (self.member || self.seed) && self.reach != Reach::Excluded
    }

    fn takes_calls(&self) -> bool {
        matches!(self.reach, Reach::Assumed | Reach::Answered)
    }

    /// When it had its last turn, if it is suspected.
    fn turn(&self) -> u64 {
        if self.suspected { self.turn } else { 0 }
    }

    /// 0 is best. A suspected node comes after one that only the registry misses: what this client saw is newer. One
    /// that answers comes before those that are silent, each of which takes much of a short deadline; of these, one that
    /// has ever answered before those whose addresses may be of no use here, as behind a proxy.
    fn rank(&self) -> u8 {
        match (self.suspected, self.live) {
            (false, true) => 0,
            (false, false) => 1,
            (true, _) if self.refuses => 2,
            (true, _) if self.heard_ms > 0 => 3,
            (true, _) => 4,
        }
    }
}

impl Tried {
    pub(super) const NOT: Self = Self { busy: false, times: 0 };
}
