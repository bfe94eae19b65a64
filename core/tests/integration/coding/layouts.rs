//! The sequences of configs that a model goes through.

use holdfast_core::coding::{Code, Coding, Replica, Slots};
use holdfast_core::ids::NodeId;
use holdfast_core::placement::PartitionLayout;
use holdfast_core::register::Quorum;
use holdfast_core::term::ConfigVersion;

/// Six replicas and two newcomers.
pub(super) const NODES_MAX: usize = 8;

/// A set of nodes, one bit each.
pub(super) type Nodes = u8;

/// What a controller does next.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    /// Begins or redirects a move. Each pair is a leaver and its successor.
    Move(&'static [(u8, u8)]),
    /// Waits until all next replicas have caught up.
    EndMove,
    RollBack,
    Convert,
    /// Waits until all replicas have caught up.
    TurnOn,
    /// Waits until all replicas have caught up.
    TurnOff,
}

pub(super) struct Config {
    pub(super) place: PartitionLayout,
    pub(super) coding: Coding,
    pub(super) quorum: Quorum,
    /// The change that ends it.
    pub(super) next: Option<Change>,
    /// The rules of each node.
    pub(super) views: Vec<Replica>,
    /// The smallest quorums.
    pub(super) quorums: Vec<Nodes>,
    /// The smallest majorities of `place.replicas`.
    pub(super) majorities: Vec<Nodes>,
}

/// The first replicas are the nodes from 0 on. Coding starts off if the first changes turn it on.
pub(super) fn configs(code: Code, changes: &[Change]) -> Vec<Config> {
    let replicas = Vec::from_iter((0..code.shards() as u8).map(id));
    let mut place = PartitionLayout::new(version(0), replicas);
    let mut coding = match changes {
        [Change::TurnOn, ..] | [Change::Convert, Change::TurnOn, ..] => Coding::Off,
        _ => Coding::On(Slots::first(code, &place).unwrap()),
    };
    let mut configs = Vec::new();
    for &change in changes {
        configs.push(Config::new(&place, &coding, Some(change)));
        place.config = version(configs.len() as u8);
        match change {
            Change::Move(pairs) => {
                let successor = |node: &NodeId| {
                    pairs.iter().find(|(leaver, _)| id(*leaver) == *node).map_or(*node, |pair| id(pair.1))
                };
                place.next = Some(place.replicas.iter().map(successor).collect());
            }
            Change::EndMove => place.replicas = place.next.take().unwrap(),
            Change::RollBack => place.next = None,
            Change::TurnOn => coding = Coding::On(Slots::first(code, &place).unwrap()),
            Change::Convert => coding = Coding::Converting,
            Change::TurnOff => coding = Coding::Off,
        }
        if let Coding::On(slots) = &mut coding {
            *slots = slots.followed_by(&place).unwrap();
        }
    }
    configs.push(Config::new(&place, &coding, None));
    configs
}

impl Config {
    /// Whether it ends only when all next replicas have caught up.
    pub(super) fn awaits_reports(&self) -> bool {
        match self.next {
            Some(Change::EndMove) => true,
            Some(Change::TurnOn | Change::TurnOff) => self.coding == Coding::Converting,
            _ => false,
        }
    }

    fn new(place: &PartitionLayout, coding: &Coding, next: Option<Change>) -> Self {
        let quorum = Quorum::new(place);
        let coded = PartitionLayout { coding: coding.clone(), ..place.clone() };
        let replicas = Quorum::new(&PartitionLayout { next: None, ..place.clone() });
        Self {
            views: (0..NODES_MAX as u8).map(|node| Replica::new(id(node), &coded)).collect(),
            quorums: smallest(|nodes| quorum.is_majority(|node| has(nodes, node))),
            majorities: smallest(|nodes| replicas.is_majority(|node| has(nodes, node))),
            place: place.clone(),
            coding: coding.clone(),
            quorum,
            next,
        }
    }
}

/// The sets that satisfy `is_enough`, and no longer do without any one of their nodes.
pub(super) fn smallest(is_enough: impl Fn(Nodes) -> bool) -> Vec<Nodes> {
    let is_smallest = |nodes: &Nodes| members(*nodes).all(|node| !is_enough(nodes & !(1 << node)));
    (0..=Nodes::MAX).filter(|nodes| is_enough(*nodes)).filter(is_smallest).collect()
}

pub(super) fn members(nodes: Nodes) -> impl Iterator<Item = usize> {
    (0..NODES_MAX).filter(move |node| nodes >> node & 1 == 1)
}

pub(super) fn has(nodes: Nodes, node: NodeId) -> bool {
    nodes >> index(node) & 1 == 1
}

pub(super) fn id(node: u8) -> NodeId {
    NodeId(u128::from(node) + 1)
}

pub(super) fn index(node: NodeId) -> usize {
    node.0 as usize - 1
}

/// The version of the config at this position. [`ConfigVersion`] 0 is that of a key without a record.
pub(super) fn version(config: u8) -> ConfigVersion {
    ConfigVersion(u64::from(config) + 1)
}
