//! The cluster as this node knows it: layout, voters, addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::listing::QuorumMap;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::{Layout, Leaving, Occupant};
use holdfast_core::register::Quorum;
use holdfast_core::term::ConfigVersion;

use crate::registry::NodeEntry;

/// One consistent picture. Replaced as a whole.
#[derive(Clone, Debug)]
pub struct ClusterView {
    /// Who holds what.
    pub layout: Arc<Layout>,
    /// Every node whose registration is known, also when it is not registered now.
    pub nodes: BTreeMap<NodeId, NodeEntry>,
    /// Those registered now, as far as the registry could be asked.
    pub registered: BTreeSet<NodeId>,
    /// Whether the registry answers.
    pub registry_connected: bool,
    /// By partition, the config that was known here before the present one. Empty after a start.
    earlier: Arc<[ConfigVersion]>,
    /// Shared by the views of one layout.
    derived: Arc<Derived>,
    /// What clients are told of the layout, once one has asked. It depends on `nodes` too, which nobody changes then.
    pub placement: OnceLock<Bytes>,
}

/// What follows from a layout.
#[derive(Debug)]
struct Derived {
    /// By partition.
    quorums: Vec<Arc<Quorum>>,
    held: BTreeMap<NodeId, PartitionSet>,
    placement_id: u64,
    quorum_map: OnceLock<Arc<QuorumMap>>,
}

impl ClusterView {
    /// A view of a layout.
    pub fn new(layout: Arc<Layout>, nodes: BTreeMap<NodeId, NodeEntry>) -> Self {
        // In all but large clusters there are far fewer of them than partitions.
        let mut distinct = BTreeMap::new();
        let quorums = layout.partitions.iter().map(|place| {
            let known = distinct.entry((place.config, &place.replicas, &place.next));
            known.or_insert_with(|| Arc::new(Quorum::new(place))).clone()
        });
        let quorums = quorums.collect();
        let derived = Arc::new(Derived {
            quorums,
            held: layout.held(),
            placement_id: layout.placement_id(),
            quorum_map: OnceLock::new(),
        });
        Self::assemble(layout, nodes, derived)
    }

    fn assemble(layout: Arc<Layout>, nodes: BTreeMap<NodeId, NodeEntry>, derived: Arc<Derived>) -> Self {
        let (registered, placement) = (BTreeSet::new(), OnceLock::new());
        Self { layout, nodes, registered, registry_connected: false, earlier: [].into(), derived, placement }
    }

    /// It comes into force after `before`.
    pub(crate) fn follow(&mut self, before: &Self) {
        if self.is_layout_of(before) {
            self.earlier = before.earlier.clone();
            return;
        }
        let earlier = Partition::all().map(|partition| {
            let config = before.quorum(partition).config();
            let is_same = config == self.quorum(partition).config();
            if is_same { before.earlier_config(partition) } else { config }
        });
        self.earlier = earlier.collect();
    }

    fn earlier_config(&self, partition: Partition) -> ConfigVersion {
        self.earlier.get(partition.index()).copied().unwrap_or_default()
    }

    /// Whether the partition has this config, or had it until the last change.
    pub fn knows(&self, partition: Partition, config: ConfigVersion) -> bool {
        config == self.quorum(partition).config() || config == self.earlier_config(partition)
    }

    /// The same layout with other nodes.
    pub(crate) fn with_nodes(&self, nodes: BTreeMap<NodeId, NodeEntry>) -> Self {
        Self::assemble(self.layout.clone(), nodes, self.derived.clone())
    }

    /// Whether `other` has this view's layout, and was made from it.
    pub(crate) fn is_layout_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.derived, &other.derived)
    }

    /// The quorums as listings need them.
    pub fn quorum_map(&self) -> Arc<QuorumMap> {
        self.derived.quorum_map.get_or_init(|| Arc::new(QuorumMap::new(&self.layout))).clone()
    }

    /// What nodes tell each other where they must count by the same layout.
    pub fn placement_id(&self) -> u64 {
        self.derived.placement_id
    }

    /// The highest feature level that all members and all other known nodes support.
    pub(crate) fn common_level(&self) -> FeatureLevel {
        let supported = |id| self.nodes.get(id).map_or(FeatureLevel::FIRST, |entry| entry.features);
        FeatureLevel::common(
            self.layout
                .nodes
                .keys()
                .chain(self.nodes.keys())
                .filter(|id| !self.is_given_up(**id))
                .map(supported),
        )
    }

    /// Whether a node is absent and holds nothing any more. It stays a member only so that operators see it.
    pub fn is_given_up(&self, node: NodeId) -> bool {
        self.layout.nodes.get(&node).is_some_and(|member| member.leaving == Some(Leaving::Away))
            && !self.registered.contains(&node)
            && !self.layout.partitions.iter().any(|place| place.counts_on(node))
    }

    /// The host of a node's peer address, which names its machine.
    pub fn host_of(&self, node: NodeId) -> Option<&str> {
        Some(host_of(&self.nodes.get(&node)?.peer_address))
    }

    /// The node that registered last at a peer address. A clock may have been set back, so a present registration goes first.
    pub fn occupant_of(&self, peer_address: &str) -> Option<Occupant> {
        let there = self.nodes.iter().filter(|(_, entry)| entry.peer_address == peer_address);
        let (node, entry) =
            there.max_by_key(|(node, entry)| (self.registered.contains(node), entry.started_unix_ms))?;
        Some(Occupant { node: *node, process_started_unix_ms: entry.process_started_unix_ms })
    }

    /// Nodes that a view should show: members and registered ones.
    pub fn known_nodes(&self) -> BTreeSet<NodeId> {
        self.layout.nodes.keys().chain(self.nodes.keys()).copied().collect()
    }

    /// A partition's voters.
    pub fn quorum(&self, partition: Partition) -> &Arc<Quorum> {
        &self.derived.quorums[partition.index()]
    }

    /// The partitions that a node holds now.
    pub fn held_by(&self, node: NodeId) -> PartitionSet {
        self.derived.held.get(&node).cloned().unwrap_or_default()
    }
}

/// The host of a URL or of `host:port`. An IPv6 address keeps its brackets.
pub fn host_of(address: &str) -> &str {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority = rest.split('/').next().unwrap_or(rest);
    authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(authority, |(host, _)| host)
}
