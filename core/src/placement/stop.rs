//! The decisions behind an operator's upkeep: which nodes may stop, how long repair waits for them, and who may change the layout.

use alloc::string::String;

use super::{Layout, has_majority};
use crate::ids::{NodeId, Partition};
use crate::versions::SKEW_MS_MAX;

/// A node's announced absence. Repair waits for it, and checks count it as stopped already.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Window {
    /// When it ends at the latest.
    pub until_unix_ms: u64,
    /// When the process that ran at the announcement had started.
    pub process_started_unix_ms: u64,
    /// The node's address, at which a new disk's node takes its place.
    pub peer_address: String,
    /// Whether the announcement named every disk of that process.
    pub is_for_process: bool,
}

/// The node that registered last at an address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Occupant {
    /// After a disk's replacement, this is a new id.
    pub node: NodeId,
    /// When its process started.
    pub process_started_unix_ms: u64,
}

/// The clocks of the nodes that stay up. A window begins by the latest and ends by the earliest, so a check never counts it
/// as shorter than it was announced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockSpan {
    /// earliest ≤ latest.
    pub earliest_unix_ms: u64,
    /// The clock that is furthest ahead.
    pub latest_unix_ms: u64,
}

impl ClockSpan {
    /// Spans this node's clock and the others'.
    pub fn of(own_unix_ms: u64, others: impl Iterator<Item = u64>) -> Self {
        let own = Self { earliest_unix_ms: own_unix_ms, latest_unix_ms: own_unix_ms };
        others.fold(own, |span, unix_ms| Self {
            earliest_unix_ms: span.earliest_unix_ms.min(unix_ms),
            latest_unix_ms: span.latest_unix_ms.max(unix_ms),
        })
    }

    /// The distance between the earliest and the latest clock.
    pub fn spread_ms(self) -> u64 {
        self.latest_unix_ms - self.earliest_unix_ms
    }

    /// Whether a node may stop. Two replicas whose clocks disagree refuse puts, once no third outvotes one.
    pub fn agree(self) -> bool {
        self.spread_ms() < SKEW_MS_MAX
    }
}

impl Window {
    /// The node that the window announced for `node` covers now. `None`: it has ended.
    ///
    /// A node also restarts by itself inside its process, after a fault of its disk. The operator is still about to stop it
    /// then, so only a new process ends a window early, or a new disk if that disk alone was announced.
    pub fn holder(&self, node: NodeId, now_unix_ms: u64, occupant: Option<Occupant>) -> Option<NodeId> {
        if now_unix_ms >= self.until_unix_ms {
            return None;
        }
        let Some(occupant) = occupant else { return Some(node) };
        if occupant.process_started_unix_ms != self.process_started_unix_ms {
            return None;
        }
        (occupant.node == node || self.is_for_process).then_some(occupant.node)
    }
}

impl Layout {
    /// Counts the partitions without a quorum of replicas that stay up and hold everything. A moving partition also needs a
    /// quorum of its next replicas, which may still be copying.
    pub fn without_quorum(
        &self,
        stays_up: impl Fn(NodeId) -> bool,
        holds_all: impl Fn(NodeId, Partition) -> bool,
    ) -> usize {
        let has_quorum = |partition: Partition| {
            let place = self.partition(partition);
            has_majority(&place.replicas, |node| stays_up(node) && holds_all(node, partition))
                && has_majority(place.goal(), &stays_up)
        };
        Partition::all().filter(|partition| !has_quorum(*partition)).count()
    }

    /// Whether the nodes that answer hold most of the replicas on running nodes. A node with retired secrets still reaches the
    /// registry and the other disks of its machine, but fails this. `None`: no node with a replica runs.
    pub fn accepts(
        &self,
        answers: impl Fn(NodeId) -> bool,
        is_registered: impl Fn(NodeId) -> bool,
    ) -> Option<bool> {
        let replicas = || self.partitions.iter().flat_map(|place| &place.replicas).copied();
        let running = replicas().filter(|node| answers(*node) || is_registered(*node)).count();
        let answering = replicas().filter(|node| answers(*node)).count();
        (running > 0).then_some(2 * answering > running)
    }
}
