//! Partitions move in waves. While one moves, each of its writes goes to its old and its next replicas, and its reads need
//! majorities of both: were all to begin at once, clients would pay for all until the last has arrived.

use alloc::vec::Vec;

use super::change::has_majority;
use super::layout::Layout;
use crate::ids::{NodeId, Partition};
use crate::partition_set::PartitionSet;
use crate::sometimes;

/// How many partitions move at a time where nothing else is asked: an eighth of them.
pub const WAVE_DEFAULT: u16 = Partition::COUNT / 8;

impl Layout {
    /// Where a partition will be when all moves are over, also those that are queued.
    pub fn goal_of(&self, partition: Partition) -> &[NodeId] {
        self.queued.get(&partition).map_or_else(|| self.partition(partition).goal(), Vec::as_slice)
    }

    /// Whether a partition moves, or is queued to.
    pub fn is_to_move(&self, partition: Partition) -> bool {
        self.partition(partition).next.is_some() || self.queued.contains_key(&partition)
    }

    /// How many are.
    pub fn moves(&self) -> usize {
        Partition::all().filter(|partition| self.is_to_move(*partition)).count()
    }

    /// Those of them that can: most of their replicas are there, and most of those that they are to have.
    pub fn movable(&self, is_there: impl Fn(NodeId) -> bool) -> PartitionSet {
        let can = |partition: &Partition| {
            has_majority(&self.partition(*partition).replicas, &is_there)
                && has_majority(self.goal_of(*partition), &is_there)
        };
        Partition::all().filter(|partition| self.is_to_move(*partition)).filter(can).collect()
    }

    /// This layout, which is to follow `last`, but that at most `wave` partitions move: those that it has begin are
    /// queued behind those that are, and once half of a wave has arrived, the next ones begin. The very same as `last`
    /// where nothing is to change.
    ///
    /// Urgent moves do not wait: those away from a node that is in trouble, and those that at least double the copies.
    /// Any other begins when all of its next replicas answer. One with a node in trouble may not end, and is not counted.
    pub fn in_waves(
        self,
        last: &Self,
        wave: u16,
        answers: impl Fn(NodeId) -> bool,
        is_troubled: impl Fn(NodeId) -> bool,
    ) -> Self {
        self.in_waves_despite(&PartitionSet::default(), last, wave, answers, is_troubled)
    }

    /// As [`Self::in_waves`], without counting the `stuck` moves. Those wait for unreadable objects, perhaps for ever.
    pub fn in_waves_despite(
        mut self,
        stuck: &PartitionSet,
        last: &Self,
        wave: u16,
        answers: impl Fn(NodeId) -> bool,
        is_troubled: impl Fn(NodeId) -> bool,
    ) -> Self {
        let is_calm =
            |nodes: &[NodeId], others: &[NodeId]| !nodes.iter().chain(others).any(|id| is_troubled(*id));
        let mut moving = 0;
        for (partition, place) in Partition::all().zip(&mut self.partitions) {
            let (was, Some(goal)) = (last.partition(partition), &place.next) else { continue };
            if was.next.is_none() && was.replicas == place.replicas {
                self.queued.insert(partition, goal.clone());
                place.clone_from(was);
            } else {
                moving += u16::from(is_calm(&place.replicas, goal) && !stuck.contains(partition));
            }
        }
        // Not one by one: whoever copies walks over all keys for each group that begins.
        let mut room = if moving <= wave / 2 { wave - moving } else { 0 };
        self.queued.retain(|partition, goal| {
            let place = &mut self.partitions[partition.index()];
            let is_urgent = place.replicas.iter().any(|id| is_troubled(*id) && !goal.contains(id))
                || 2 * place.replicas.len() <= goal.len();
            let counts = !is_urgent && is_calm(&place.replicas, goal);
            let is_served = match is_urgent {
                true => has_majority(goal, &answers),
                false => goal.iter().all(|id| answers(*id)),
            };
            if counts && room == 0 || !is_served || !has_majority(&place.replicas, &answers) {
                return true;
            }
            sometimes!(last.queued.contains_key(partition), "a partition that was queued begins to move");
            room -= u16::from(counts);
            *place = place.followed_by(place.replicas.clone(), Some(goal.clone()));
            false
        });
        self.version = last.version;
        self.version += u64::from(self != *last);
        self
    }

    /// The same layout as if all that is queued had begun, but for the configs: only to plan on.
    pub(super) fn with_all_begun(&self) -> Self {
        let mut all = self.clone();
        for (partition, goal) in core::mem::take(&mut all.queued) {
            all.partitions[partition.index()].next = Some(goal);
        }
        all
    }
}
