//! The layout that goes on without nodes whose disks are gone for good, where no majority is left of what they held.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use super::change::has_majority;
use super::layout::{Layout, Leaving, PartitionLayout};
use crate::coding::Coding;
use crate::ids::{NodeId, Partition};
use crate::partition_set::PartitionSet;

/// What nodes have taken with them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Loss {
    /// Partitions of which copies are left, and no majority: the last writes may be missing.
    pub outdated: u32,
    /// Partitions of which no copy is left, or only some that were still being made.
    pub gone: u32,
}

impl Layout {
    /// The layout that follows this one when `lost` nodes will never be back, and what they have taken with them. Only
    /// an operator can know that: were they only cut off, they would go on deciding.
    ///
    /// Partitions of which a majority is left stay as they are, and are copied like those of any node that is away.
    /// Where a partition has moved, but for the last step, the next replicas have everything: `has_all` tells. Else the
    /// copies that are left count. What nobody has any more begins anew, without objects, on one of the `heirs` each.
    /// The caller gives it a version of its own.
    pub fn without(
        &self,
        lost: &BTreeSet<NodeId>,
        heirs: &[NodeId],
        has_all: impl Fn(NodeId, Partition) -> bool,
    ) -> (Self, Loss) {
        let (mut next, mut loss) = (self.clone(), Loss::default());
        for (_, member) in next.nodes.iter_mut().filter(|(id, _)| lost.contains(id)) {
            member.leaving = member.leaving.or(Some(Leaving::Away));
        }
        let is_left = |node: NodeId| !lost.contains(&node);
        for (partition, place) in Partition::all().zip(&mut next.partitions) {
            if has_majority(&place.replicas, is_left) {
                continue;
            }
            let has_arrived = |next: &&Vec<NodeId>| {
                has_majority(next, is_left)
                    && next.iter().all(|node| !is_left(*node) || has_all(*node, partition))
            };
            let replicas = match (place.next.as_ref().filter(has_arrived), place.left_without(lost)) {
                (Some(next), _) => next.clone(),
                (None, Some(left)) => {
                    let is_copy = |node: &NodeId| {
                        is_left(*node) && (place.replicas.contains(node) || has_all(*node, partition))
                    };
                    let is_any = left.iter().any(is_copy);
                    loss.outdated += u32::from(is_any);
                    loss.gone += u32::from(!is_any);
                    left
                }
                (None, None) => {
                    loss.gone += 1;
                    let Some(heir) = heirs.get(partition.index() % heirs.len().max(1)) else { continue };
                    vec![*heir]
                }
            };
            *place = place.followed_by(replicas, None);
            next.queued.remove(&partition);
        }
        (next, loss)
    }

    /// The partitions that have too few shards without the `lost` nodes. Only bodies with a full copy stay readable there.
    pub fn undecodable_without(&self, lost: &BTreeSet<NodeId>) -> PartitionSet {
        let is_undecodable = |partition: &Partition| {
            let place = self.partition(*partition);
            place.coding != Coding::Off && !has_majority(&place.replicas, |node| !lost.contains(&node))
        };
        Partition::all().filter(is_undecodable).collect()
    }

    /// Whether an operator has declared this node lost.
    pub fn is_lost(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|member| member.leaving == Some(Leaving::Lost))
    }

    /// Whether a body of this partition cannot be restored: each voter has said that it `lacks` an intact copy, or is lost.
    /// A voter that is merely absent may return with the last good copy.
    pub fn is_unrecoverable(&self, partition: Partition, lacks: impl Fn(NodeId) -> bool) -> bool {
        let place = self.partition(partition);
        place.replicas.iter().chain(place.goal()).all(|node| lacks(*node) || self.is_lost(*node))
    }

    /// Whether this partition's move may end without its unrecoverable bodies. A bad sector can be readable again later, so
    /// a leaving node keeps its copy unless the move must replace a lost replica, or add replicas.
    pub fn gives_up_unrecoverable(&self, partition: Partition) -> bool {
        let place = self.partition(partition);
        place.replicas.len() < place.goal().len() || place.replicas.iter().any(|node| self.is_lost(*node))
    }

    /// Whether a leader may write a record of this partition again without its unrecoverable body. A record that only some
    /// replicas hold can otherwise be neither completed nor dropped. A sole replica has no such records.
    pub fn completes_unrecoverable(&self, partition: Partition) -> bool {
        self.partition(partition).replicas.len() > 1 && self.gives_up_unrecoverable(partition)
    }
}

impl PartitionLayout {
    /// Who has copies still, or some of them: next replicas too. Any of these may be the only one that has the last
    /// write of something. So all of them have to be asked: as many of the lost stay in the list as make a majority of
    /// all that are left. Where too few were lost for that (in a move to more copies), somebody may be left out until
    /// the replicas compare what they hold.
    fn left_without(&self, lost: &BTreeSet<NodeId>) -> Option<Vec<NodeId>> {
        let mut all = self.replicas.clone();
        all.extend(self.next.iter().flatten().filter(|node| !self.replicas.contains(node)));
        let (gone, mut left): (Vec<NodeId>, Vec<NodeId>) =
            all.into_iter().partition(|node| lost.contains(node));
        let silent = left.len().saturating_sub(2);
        left.extend(gone.into_iter().take(silent));
        (!left.is_empty()).then_some(left)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;
    use crate::placement::{Member, first_layout};

    fn layout(nodes: u128, replication: u8) -> Layout {
        let member = Member { zone: String::new(), capacity: 1, leaving: None };
        first_layout(&(1..=nodes).map(|id| (NodeId(id), member.clone())).collect(), replication).unwrap()
    }

    fn none(_: NodeId, _: Partition) -> bool {
        false
    }

    /// Every partition as the first one is.
    fn alike(mut layout: Layout, replicas: &[u128], next: Option<&[u128]>) -> Layout {
        let ids = |ids: &[u128]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        for place in &mut layout.partitions {
            (place.replicas, place.next) = (ids(replicas), next.map(ids));
        }
        layout
    }

    fn lost<const N: usize>(ids: [u128; N]) -> BTreeSet<NodeId> {
        ids.map(NodeId).into()
    }

    #[test]
    fn what_has_a_majority_left_stays_as_it_is() {
        let layout = layout(5, 3);
        let (next, loss) = layout.without(&lost([2]), &[], none);
        assert_eq!(loss, Loss::default());
        assert_eq!(next.partitions, layout.partitions);
        assert_eq!(next.nodes[&NodeId(2)].leaving, Some(Leaving::Away), "it is not waited for");
    }

    #[test]
    fn only_a_lost_node_is_not_waited_for_with_a_corrupt_body() {
        let mut layout = alike(layout(4, 3), &[1, 2, 3], Some(&[1, 2, 4]));
        let partition = Partition::all().next().unwrap();
        let but_for = |silent: &'static [u128]| move |node: NodeId| !silent.contains(&node.0);
        for leaving in [None, Some(Leaving::Away), Some(Leaving::Drained), Some(Leaving::Lost)] {
            layout.nodes.get_mut(&NodeId(3)).unwrap().leaving = leaving;
            let is_lost = leaving == Some(Leaving::Lost);
            assert!(layout.is_unrecoverable(partition, but_for(&[])));
            assert_eq!(layout.is_unrecoverable(partition, but_for(&[3])), is_lost);
            assert!(!layout.is_unrecoverable(partition, but_for(&[3, 4])), "a next replica may have a copy");
            assert_eq!(layout.gives_up_unrecoverable(partition), is_lost);
            assert_eq!(layout.completes_unrecoverable(partition), is_lost);
        }
        let sole_survivor = alike(layout, &[1], Some(&[1, 2, 4]));
        assert!(sole_survivor.gives_up_unrecoverable(partition));
        assert!(!sole_survivor.completes_unrecoverable(partition));
    }

    #[test]
    fn all_that_are_left_are_needed_for_a_majority() {
        for copies in 1..=7_u8 {
            let all: Vec<u128> = (1..=u128::from(copies)).collect();
            let layout = alike(layout(8, copies), &all, None);
            for left in 1..=all.len() / 2 {
                let gone = all[left..].iter().copied().map(NodeId).collect();
                let (next, loss) = layout.without(&gone, &[], none);
                assert_eq!(loss, Loss { outdated: u32::from(Partition::COUNT), gone: 0 });
                let place = &next.partitions[0];
                assert!(place.config > layout.partitions[0].config);
                assert_eq!(place.replicas[..left], layout.partitions[0].replicas[..left]);
                let without = |silent: u128| move |node: NodeId| node.0 <= left as u128 && node.0 != silent;
                assert!(has_majority(&place.replicas, without(0)), "{copies} copies, {left} left");
                assert!(!has_majority(&place.replicas, without(1)), "{copies} copies, {left} left");
            }
        }
    }

    #[test]
    fn a_move_that_has_arrived_loses_nothing() {
        let layout = alike(layout(6, 3), &[1, 2, 3], Some(&[3, 4, 5]));
        let has = |have: &'static [u128]| move |node: NodeId, _| have.contains(&node.0);
        let replicas = |next: &Layout| next.partitions[0].replicas.iter().map(|id| id.0).collect::<Vec<_>>();
        let (next, loss) = layout.without(&lost([1, 2]), &[], has(&[3, 4, 5]));
        assert_eq!((replicas(&next), loss), (vec![3, 4, 5], Loss::default()));
        let (next, loss) = layout.without(&lost([1, 3]), &[], has(&[4, 5]));
        assert_eq!((replicas(&next), loss), (vec![3, 4, 5], Loss::default()));
        let (next, loss) = layout.without(&lost([1, 2]), &[], has(&[3, 4]));
        let all = (vec![3, 4, 5, 1], 1024);
        assert_eq!((replicas(&next), loss.outdated), all, "5 has not copied everything, and all are asked");
        let (next, loss) = layout.without(&lost([1, 2, 3]), &[], has(&[4]));
        assert_eq!((replicas(&next), loss.outdated), (vec![4, 5], 1024), "better than nothing");
        let layout = alike(layout, &[1], Some(&[1, 2, 3, 4, 5]));
        let (next, _) = layout.without(&lost([1]), &[], has(&[3]));
        assert_eq!(replicas(&next), [2, 3, 4, 5, 1], "each may have copied something that no other has");
        let (next, loss) = layout.without(&lost([1]), &[], none);
        assert_eq!((replicas(&next), loss), (vec![2, 3, 4, 5, 1], Loss { outdated: 0, gone: 1024 }));
    }

    #[test]
    fn what_nobody_has_any_more_begins_anew() {
        let first = alike(layout(6, 3), &[1, 2, 3], None);
        let heirs = [4, 5, 6].map(NodeId);
        let (next, loss) = first.without(&lost([1, 2, 3]), &heirs, none);
        assert_eq!(loss, Loss { outdated: 0, gone: 1024 });
        assert!(heirs.iter().all(|heir| next.held()[heir].iter().count() > 300));
        let (next, _) = first.without(&lost([1, 2, 3]), &[], none);
        assert_eq!(next.partitions, first.partitions, "nobody is there to go on");
    }
}
