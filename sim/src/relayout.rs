//! Layouts that may follow one another: what an operator, or a planner, could write into the registry at any moment.
//!
//! Some come from the nodes' own planner, as when an operator drains a node, wants more copies or has everything wait.
//! Others no planner would make: a partition's replicas change their order (another node should lead it), a move begins
//! to whichever nodes, or is given up. Each has a higher config, so that requests, promises and proposals of the old
//! one are overtaken on their way. The nodes end moves, and bring everything to where it should be.

use holdfast_core::coding::Code;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{self, Layout, Leaving};

use crate::random::Random;

/// Of the other partitions, one in so many changes.
const OTHERS_ONE_IN: u64 = 16;

/// What an operator may ask for.
#[derive(Clone, Copy, Debug)]
pub struct Redundancy {
    /// Fewer copies may not be wanted.
    pub copies_min: u8,
    /// If there is one, the operator turns it off and on again.
    pub code: Option<Code>,
}

/// A layout to follow `layout`. `is_there`: whether a node runs.
pub fn any_layout(
    layout: &Layout,
    hot: &[Partition],
    Redundancy { copies_min, code }: Redundancy,
    is_there: impl Fn(NodeId) -> bool,
    random: &mut Random,
) -> Layout {
    let nodes: Vec<NodeId> = layout.nodes.keys().copied().collect();
    let (mut members, mut replication) = (layout.nodes.clone(), layout.replication);
    let mut wanted = layout.code;
    match random.below(8) {
        2 | 7 if code.is_some() => {
            wanted = code.xor(layout.code);
            replication = wanted.map_or(3, Code::replication);
        }
        0 | 1 => {
            let id = random.pick(&nodes);
            let member = members.get_mut(&id).expect("it is one of them");
            member.leaving = match member.leaving {
                // Nobody calls back a node that is gone: the others would wait for it for as long as for any.
                Some(Leaving::Away) if !is_there(id) => return next_layout(layout, hot, random),
                Some(_) => None,
                None => Some(Leaving::Drained),
            };
        }
        2 => {
            let most = u8::try_from(nodes.len()).unwrap_or(u8::MAX).max(copies_min);
            replication =
                copies_min + u8::try_from(random.below(u64::from(most - copies_min) + 1)).unwrap_or(0);
        }
        3 => return Layout { version: layout.version + 1, paused: !layout.paused, ..layout.clone() },
        _ => return next_layout(layout, hot, random),
    }
    match placement::next_layout(&Layout { code: wanted, ..layout.clone() }, &members, replication, is_there)
    {
        Ok(next) if next != *layout => Layout { version: layout.version + 1, ..next },
        _ => next_layout(layout, hot, random),
    }
}

/// One that no planner would make: about two thirds of `hot` change, and some of the other partitions.
pub fn next_layout(layout: &Layout, hot: &[Partition], random: &mut Random) -> Layout {
    let mut next = layout.clone();
    next.version += 1;
    next.queued.clear();
    let nodes: Vec<_> = layout.nodes.keys().copied().collect();
    for (partition, place) in Partition::all().zip(&mut next.partitions) {
        if !hot.contains(&partition) && !random.one_in(OTHERS_ONE_IN) {
            continue;
        }
        let (mut replicas, mut next) = (place.replicas.clone(), place.next.clone());
        match random.below(6) {
            0 | 1 => continue,
            2 | 3 => replicas.rotate_left(1),
            4 if next.is_none() => {
                let from = random.index(nodes.len());
                let nodes = nodes.iter().cycle().skip(from);
                next = Some(nodes.take(replicas.len()).copied().collect());
            }
            _ => next = None,
        }
        *place = place.followed_by(replicas, next);
    }
    next
}

#[cfg(test)]
mod tests {
    use holdfast_core::ids::NodeId;
    use holdfast_core::placement::{Member, PartitionLayout, first_layout};
    use node::registry::{check_layout, check_successor};

    use super::*;

    #[test]
    fn each_layout_follows_the_one_before_and_their_majorities_meet() {
        let members = (1..=5)
            .map(|node| (NodeId(node), Member { zone: String::new(), capacity: 1, leaving: None }))
            .collect();
        let mut layout = first_layout(&members, 3).unwrap();
        let mut random = Random::new(1, "layouts");
        let (mut moving, mut reordered) = (0, 0);
        let hot: Vec<_> = Partition::all().take(100).collect();
        for _ in 0..50 {
            let next = next_layout(&layout, &hot, &mut random);
            check_layout(&next).unwrap();
            check_successor(&layout, &next).unwrap();
            for (old, new) in layout.partitions.iter().zip(&next.partitions) {
                let sorted = |place: &PartitionLayout| {
                    let mut replicas = place.replicas.clone();
                    replicas.sort_unstable();
                    replicas
                };
                assert_eq!(
                    sorted(old),
                    sorted(new),
                    "both majorities are of these, whatever else they are of"
                );
                assert!(old == new || new.config > old.config);
                moving += usize::from(new.next.is_some());
                reordered += usize::from(old.replicas != new.replicas);
            }
            layout = next;
        }
        assert!(moving > 1000 && reordered > 1000);
    }
}
