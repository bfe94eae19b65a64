//! Turns erasure coding on and off, in waves that fit the disks' free space.
//!
//! To turn it on, a partition moves to one replica for each shard, converts, gets its slots and is shrunk. To turn it off, it converts
//! while it moves to fewer replicas. In between, each of its replicas has full copies.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::zones::stays;
use super::{Crowding, Layout, Member, PartitionLayout, PlanError, first_layout};
use crate::background::Amount;
use crate::coding::{Code, Coding, Slots};
use crate::ids::{NodeId, Partition};
use crate::partition_set::PartitionSet;
use crate::sometimes;

/// An allowance for a record's key and head, and for a body that is short enough to be in it.
const HEAD_BYTES: u64 = 512;

/// The size of one partition's contents.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PartitionBytes {
    /// Keys, heads and bodies of up to 1 MiB, which every replica has in full.
    pub small: u64,
    /// The bodies that can be coded.
    pub large: u64,
}

/// What the planner knows about a conversion in progress.
#[derive(Clone, Debug, Default)]
pub struct Conversion<'a> {
    /// The converting partitions whose replicas have all caught up.
    pub caught_up: PartitionSet,
    /// The coded partitions of which some replica may still have full copies.
    pub unshrunk: PartitionSet,
    /// By partition. Empty: no partition begins.
    pub sizes: &'a [PartitionBytes],
    /// What each node that has reported can still receive.
    pub usable_bytes: BTreeMap<NodeId, u64>,
    /// The nodes that do not answer.
    pub silent: BTreeSet<NodeId>,
    /// The most partitions that convert at a time.
    pub wave: u16,
}

/// The disk space of a change of coding, summed over all nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SpacePlan {
    /// Now.
    pub before_bytes: u64,
    /// With one whole wave as full copies. Waves are smaller where space is short.
    pub peak_bytes: u64,
    /// In the end.
    pub after_bytes: u64,
    /// The free space that each node needs, with waves of one partition.
    pub needed_bytes: BTreeMap<NodeId, u64>,
}

/// The first layout of a coded cluster.
pub fn first_coded_layout(nodes: &BTreeMap<NodeId, Member>, code: Code) -> Result<Layout, PlanError> {
    check_code(nodes, code)?;
    let mut layout = Layout { code: Some(code), ..first_layout(nodes, code.replication())? };
    for place in &mut layout.partitions {
        place.coding = Coding::On(Slots::first(code, place).expect("it has a replica for each shard"));
    }
    Ok(layout)
}

/// Errors unless the staying nodes can hold this code, and survive the loss of any zone.
pub fn check_code(nodes: &BTreeMap<NodeId, Member>, code: Code) -> Result<(), PlanError> {
    let have = nodes.values().filter(|member| stays(member)).count();
    if have < code.shards() {
        return Err(PlanError::TooFewForCode { code, have });
    }
    let Crowding { most_in_a_zone, .. } = Crowding::among(nodes, code.replication(), stays);
    if most_in_a_zone > code.parity_shards() {
        return Err(PlanError::CrowdedCode { code, most_in_a_zone });
    }
    Ok(())
}

impl PartitionBytes {
    /// Splits the amounts of one node, whose small bodies have `inline_bytes` together.
    pub fn estimate(amounts: &[Amount], inline_bytes: u64) -> Vec<Self> {
        let all: Amount = amounts.iter().copied().sum();
        let large_bytes =
            all.bytes.saturating_sub(inline_bytes).saturating_sub(all.records.saturating_mul(HEAD_BYTES));
        let split = |amount: &Amount| {
            let large =
                (u128::from(amount.bytes) * u128::from(large_bytes) / u128::from(all.bytes.max(1))) as u64;
            Self { small: amount.bytes - large, large }
        };
        amounts.iter().map(split).collect()
    }

    /// What one replica stores.
    pub fn on_replica(self, code: Option<Code>) -> u64 {
        self.small.saturating_add(self.large / code.map_or(1, |code| code.data_shards() as u64))
    }

    /// A shard is written before its full copy is removed.
    fn shard_bytes(self, code: Option<Code>) -> u64 {
        code.map_or(0, |code| self.large / code.data_shards() as u64)
    }

    /// What `node` gains while a partition that is `place` now has full copies on its new replicas.
    fn gained_by(self, node: NodeId, place: &PartitionLayout) -> u64 {
        match place.coding {
            _ if !place.replicas.contains(&node) => self.on_replica(None),
            Coding::Off => 0,
            Coding::On(_) | Coding::Converting => self.large,
        }
    }
}

impl PartitionLayout {
    /// The replicas that must report having caught up before this config can end.
    pub fn must_catch_up(&self) -> &[NodeId] {
        if self.next.is_some() || self.coding == Coding::Converting { self.goal() } else { &[] }
    }

    fn has_code(&self, code: Option<Code>) -> bool {
        self.coding != Coding::Converting && self.coding.code() == code
    }

    /// Whether it has taken the first step to or from `code`.
    fn is_converting_to(&self, code: Option<Code>) -> bool {
        let is_widening = !self.has_code(code) && self.goal().len() != self.replicas.len();
        self.coding == Coding::Converting || is_widening
    }
}

impl Layout {
    /// Whether coding is wanted, or some partition may have shards.
    pub fn uses_coding(&self) -> bool {
        self.code.is_some() || self.partitions.iter().any(|place| place.coding != Coding::Off)
    }

    /// Whether a partition does not have the wanted coding yet.
    pub fn is_to_convert(&self, partition: Partition) -> bool {
        !self.partition(partition).has_code(self.code)
    }

    /// The number of such partitions.
    pub fn unconverted(&self) -> usize {
        Partition::all().filter(|partition| self.is_to_convert(*partition)).count()
    }

    /// This layout, which is to follow `last`, with the next steps of its conversion. Moves that would begin to convert more than
    /// fits are queued again. It equals `last` if nothing is to change.
    pub fn converted(mut self, last: &Self, conversion: &Conversion<'_>) -> Self {
        let code = self.code;
        let mut wave = Wave::after(last, code, conversion);
        for (partition, place) in Partition::all().zip(&mut self.partitions) {
            let was = last.partition(partition);
            if was.has_code(code) || was.next.is_some() {
                continue;
            }
            if was.coding == Coding::Converting {
                if place == was && conversion.caught_up.contains(partition) {
                    end_conversion(place, code);
                }
            } else if place.is_converting_to(code) {
                if !wave.admits(partition, was, place.goal()) {
                    self.queued.insert(partition, place.goal().into());
                    place.clone_from(was);
                }
            } else if place == was
                && was.replicas.len() == usize::from(self.replication)
                && wave.admits(partition, was, &was.replicas)
            {
                *place = was.followed_with(Coding::Converting);
            }
        }
        self.version = last.version;
        self.version += u64::from(self != *last);
        self
    }

    /// The space that going from this layout to the end of `next` takes.
    pub fn space_plan(&self, next: &Self, sizes: &[PartitionBytes], wave: u16) -> SpacePlan {
        let mut before = BTreeMap::<NodeId, u64>::new();
        let mut after = BTreeMap::<NodeId, u64>::new();
        let mut largest = BTreeMap::<NodeId, u64>::new();
        let mut expansion_bytes = 0u64;
        for (partition, size) in Partition::all().zip(sizes) {
            let place = self.partition(partition);
            for node in &place.replicas {
                add(&mut before, *node, size.on_replica(place.coding.code()));
            }
            for node in next.goal_of(partition) {
                add(&mut after, *node, size.on_replica(next.code));
                if !place.has_code(next.code) {
                    expansion_bytes = expansion_bytes.saturating_add(size.gained_by(*node, place));
                    let largest = largest.entry(*node).or_default();
                    *largest =
                        size.on_replica(None).saturating_add(size.shard_bytes(next.code)).max(*largest);
                }
            }
        }
        let sum = |bytes: &BTreeMap<NodeId, u64>| bytes.values().copied().fold(0, u64::saturating_add);
        let wave_bytes = expansion_bytes / u64::from(Partition::COUNT) * u64::from(wave);
        let needed = |(node, after_bytes): (&NodeId, &u64)| {
            let growth_bytes = after_bytes.saturating_sub(before.get(node).copied().unwrap_or(0));
            (*node, growth_bytes.saturating_add(largest.get(node).copied().unwrap_or(0)))
        };
        SpacePlan {
            before_bytes: sum(&before),
            peak_bytes: sum(&before).max(sum(&after)).saturating_add(wave_bytes),
            after_bytes: sum(&after),
            needed_bytes: after.iter().map(needed).collect(),
        }
    }
}

/// A partition with another number of replicas than its code needs stays as it is, until it has moved.
fn end_conversion(place: &mut PartitionLayout, code: Option<Code>) {
    let coding = match code {
        Some(code) => Slots::first(code, place).map(Coding::On),
        None => Some(Coding::Off),
    };
    if let Some(coding) = coding {
        sometimes!(coding == Coding::Off, "a partition has restored its full copies");
        sometimes!(coding != Coding::Off, "a partition gets its slots");
        *place = place.followed_with(coding);
    }
}

fn add(bytes: &mut BTreeMap<NodeId, u64>, node: NodeId, more_bytes: u64) {
    let sum = bytes.entry(node).or_default();
    *sum = sum.saturating_add(more_bytes);
}

/// The partitions that convert at a time.
struct Wave<'a> {
    conversion: &'a Conversion<'a>,
    code: Option<Code>,
    /// How many are under way. Those that wait for a silent node are left out, since the others may be repairs.
    partitions: u16,
    /// No more begin until half of the previous wave has ended: each group costs a walk over all keys.
    is_open: bool,
    /// What those under way add to each node.
    promised_bytes: BTreeMap<NodeId, u64>,
}

impl<'a> Wave<'a> {
    fn after(last: &Layout, code: Option<Code>, conversion: &'a Conversion<'a>) -> Self {
        let mut wave =
            Self { conversion, code, partitions: 0, is_open: true, promised_bytes: BTreeMap::new() };
        for (partition, place) in Partition::all().zip(&last.partitions) {
            if place.is_converting_to(code) {
                wave.add(partition, place, place.goal());
            } else if place.has_code(code) && conversion.unshrunk.contains(partition) {
                // The free space shows its copies already.
                wave.count(place.goal());
            }
        }
        wave.is_open = wave.partitions <= conversion.wave / 2;
        wave
    }

    /// Adds the partition if it fits. A wave leaves half of the free space to clients, unless it has only one partition.
    fn admits(&mut self, partition: Partition, place: &PartitionLayout, goal: &[NodeId]) -> bool {
        let Some(size) = self.conversion.sizes.get(partition.index()) else { return false };
        let fits = |node: &NodeId| {
            let Some(&usable_bytes) = self.conversion.usable_bytes.get(node) else { return false };
            let budget_bytes = if self.partitions == 0 { usable_bytes } else { usable_bytes / 2 };
            let promised_bytes = self.promised_bytes.get(node).copied().unwrap_or(0);
            let needed_bytes = size.gained_by(*node, place).saturating_add(size.shard_bytes(self.code));
            promised_bytes.saturating_add(needed_bytes) <= budget_bytes
        };
        let is_admitted = self.is_open && self.partitions < self.conversion.wave && goal.iter().all(fits);
        if is_admitted {
            self.add(partition, place, goal);
        }
        is_admitted
    }

    fn add(&mut self, partition: Partition, place: &PartitionLayout, goal: &[NodeId]) {
        let size = self.conversion.sizes.get(partition.index()).copied().unwrap_or_default();
        self.count(goal);
        for node in goal {
            add(&mut self.promised_bytes, *node, size.gained_by(*node, place));
        }
    }

    fn count(&mut self, goal: &[NodeId]) {
        self.partitions += u16::from(!goal.iter().any(|node| self.conversion.silent.contains(node)));
    }
}
