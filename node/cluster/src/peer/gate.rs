//! Which processes may be peers: one for each node id, and only those that support the cluster's feature level.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::NodeId;
use holdfast_core::incarnation::{Incarnation, TOKENS_MAX};
use holdfast_proto::v1;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, SetOnce};

use crate::registry::NODES_MAX;

/// The error code of a greeting that is refused for good: its sender must stop.
pub(super) const REFUSED: &str = "fenced";
/// An operator creates this file in a data folder to have it accepted though it is not the node's latest.
pub const ACCEPT_STALE_FILE: &str = "accept-stale";
/// As in a registration.
const ADDRESS_CHARS_MAX: usize = 512;

/// A process that holds a node id, as the data folder, the registry and the peers record it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Holder {
    /// Without tokens: it could not be stored, or its version has none. Such a process cannot be checked.
    #[serde(with = "IncarnationJson")]
    pub incarnation: Incarnation,
    /// Where peers reach it.
    pub peer_address: String,
    /// Where clients reach it.
    pub client_url: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Incarnation")]
struct IncarnationJson {
    epoch: u64,
    number: u64,
    tokens: Vec<u64>,
}

impl Holder {
    /// Whether its incarnation can be compared with another.
    pub fn is_checkable(&self) -> bool {
        !self.incarnation.tokens.is_empty()
    }

    /// Why another process may not use this holder's id, and what to do.
    pub fn refusal(&self, node: NodeId) -> String {
        format!(
            "node id {node} is held by the node at {} (peer address {}): this data directory is a clone or an older copy of \
             that node's, and voting with it would lose acknowledged writes. Start with an empty --data-dir to join as a \
             new node. To restore the whole cluster from copies of all directories, with the file {ACCEPT_STALE_FILE}, follow \
             docs/backup.md",
            self.client_url.escape_debug(),
            self.peer_address.escape_debug(),
        )
    }
}

impl From<v1::Standing> for Holder {
    fn from(v1::Standing { epoch, number, mut tokens, address, client_url, .. }: v1::Standing) -> Self {
        tokens.truncate(TOKENS_MAX);
        let bounded = |text: String| text.chars().take(ADDRESS_CHARS_MAX).collect();
        Self {
            incarnation: Incarnation { epoch, number, tokens },
            peer_address: bounded(address),
            client_url: bounded(client_url),
        }
    }
}

/// Judges the greetings of one process's peers, in both directions.
#[derive(Debug, Default)]
pub struct Gate {
    own: Holder,
    /// The latest holder of each node id; at most [`NODES_MAX`].
    holders: RwLock<BTreeMap<NodeId, Holder>>,
    level: AtomicU32,
    /// The holders or the level have changed, and are to be stored.
    pub changed: Notify,
    /// Why this process must stop: a peer has refused it, or its folder is older than the layout.
    pub refused: SetOnce<String>,
}

/// What a connection was admitted with. It lapses when the level rises or another process takes the node id.
pub(super) struct Pass {
    pub(super) node: NodeId,
    supported: FeatureLevel,
    token: Option<u64>,
}

impl Gate {
    /// For the process `own`, with the holders and the level from its data folder.
    pub fn new(own: Holder, holders: BTreeMap<NodeId, Holder>, level: FeatureLevel) -> Self {
        Self { own, holders: RwLock::new(holders), level: level.number().into(), ..Self::default() }
    }

    /// The cluster's feature level, as far as this node knows.
    pub fn level(&self) -> FeatureLevel {
        FeatureLevel::new(self.level.load(Ordering::Acquire))
    }

    /// Raises the level; it never falls.
    pub fn raise(&self, level: FeatureLevel) {
        if FeatureLevel::new(self.level.fetch_max(level.number(), Ordering::AcqRel)) < level {
            tracing::info!(%level, "cluster feature level raised");
            self.changed.notify_one();
        }
    }

    /// The latest holder of each node id.
    pub fn holders(&self) -> BTreeMap<NodeId, Holder> {
        self.holders.read().clone()
    }

    /// What this process says in its greetings.
    pub(super) fn standing(&self) -> v1::Standing {
        let Holder { incarnation: Incarnation { epoch, number, tokens }, peer_address: address, client_url } =
            self.own.clone();
        let (level_supported, level) = (FeatureLevel::SUPPORTED.number(), self.level().number());
        v1::Standing { level_supported, level, epoch, number, tokens, address, client_url }
    }

    /// Judges a peer's greeting. The error is the reason, for that peer's operator.
    pub(super) fn admit(&self, node: NodeId, standing: Option<v1::Standing>) -> Result<Pass, String> {
        let standing = standing.unwrap_or_default();
        let (supported, level) =
            (FeatureLevel::new(standing.level_supported), FeatureLevel::new(standing.level));
        if supported < self.level() {
            return Err(format!(
                "the cluster is at feature level {}, and the software of node {node} supports only {supported}: upgrade it",
                self.level()
            ));
        }
        let holder = Holder::from(standing);
        let token = holder.incarnation.tokens.first().copied();
        if holder.is_checkable() {
            let mut holders = self.holders.write();
            match holders.get(&node) {
                Some(known) if !holder.incarnation.descends_from(&known.incarnation) => {
                    return Err(known.refusal(node));
                }
                Some(known) if *known == holder => {}
                known => {
                    if known.is_none() && holders.len() >= NODES_MAX {
                        holders.pop_first();
                    }
                    holders.insert(node, holder);
                    self.changed.notify_one();
                }
            }
        }
        self.raise(level.min(FeatureLevel::SUPPORTED));
        Ok(Pass { node, supported, token })
    }

    pub(super) fn is_valid(&self, pass: &Pass) -> bool {
        let is_latest = |token| {
            self.holders
                .read()
                .get(&pass.node)
                .is_none_or(|known| known.incarnation.tokens.first() == Some(&token))
        };
        pass.supported >= self.level() && pass.token.is_none_or(is_latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(7);

    fn greeting(incarnation: Incarnation, address: &str) -> Option<v1::Standing> {
        let own = Holder { incarnation, peer_address: address.to_owned(), client_url: String::new() };
        Some(Gate::new(own, BTreeMap::new(), FeatureLevel::FIRST).standing())
    }

    #[test]
    fn one_process_holds_an_id_at_a_time() {
        let (gate, first) = (Gate::default(), Incarnation::default().next(1));
        let before = gate.admit(NODE, greeting(first.clone(), "a:1")).unwrap();
        let moved = gate.admit(NODE, greeting(first.next(2), "b:1")).unwrap();
        assert!(gate.admit(NODE, greeting(first.next(3), "c:1")).err().unwrap().contains("b:1"));
        assert!(gate.is_valid(&moved) && !gate.is_valid(&before));
    }

    #[test]
    fn the_first_release_is_refused_once_a_peer_reports_a_higher_level() {
        let gate = Gate::default();
        let released = gate.admit(NODE, None).unwrap();
        assert!(gate.is_valid(&released));
        let upgraded = Gate::new(Holder::default(), BTreeMap::new(), FeatureLevel::HEADERS);
        gate.admit(NodeId(8), Some(upgraded.standing())).unwrap();
        gate.raise(FeatureLevel::FIRST);
        assert!(!gate.is_valid(&released));
        assert!(gate.admit(NODE, None).err().unwrap().contains("feature level 2"));
    }
}
