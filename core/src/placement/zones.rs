//! How close together copies lie, and which changes would bring them closer. Such a change may be a slip of the pen, and
//! takes an operator's word.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Layout, Member};
use crate::ids::NodeId;

/// How close together a partition's copies lie, where they are spread as well as the nodes allow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Crowding {
    /// How many more zones it would take for each copy to have its own.
    pub zones_lacking: usize,
    /// The most copies that the loss of one zone takes.
    pub most_in_a_zone: usize,
}

impl Crowding {
    /// On the members that are to hold something.
    pub fn of(layout: &Layout) -> Self {
        Self::among(&layout.nodes, layout.replication, stays)
    }

    /// In either respect.
    pub fn is_worse_than(self, other: Self) -> bool {
        self.zones_lacking > other.zones_lacking || self.most_in_a_zone > other.most_in_a_zone
    }

    pub(super) fn among(
        nodes: &BTreeMap<NodeId, Member>,
        replication: u8,
        counts: fn(&Member) -> bool,
    ) -> Self {
        let copies = usize::from(replication);
        let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in nodes.values().filter(|member| counts(member)) {
            *sizes.entry(&member.zone).or_default() += 1;
        }
        let is_enough = |most: &usize| sizes.values().map(|size| size.min(most)).sum::<usize>() >= copies;
        Self {
            zones_lacking: copies.saturating_sub(sizes.len()),
            most_in_a_zone: (1..copies).find(is_enough).unwrap_or(copies),
        }
    }
}

pub(super) fn stays(member: &Member) -> bool {
    member.leaving.is_none()
}

/// Gives `nodes` the zones that they have in `layout` again, where their new ones would have more copies share a zone.
/// Answers those whose new zone it has refused, as they asked to be: all that have one, or none.
pub fn keep_zones_apart(
    layout: &Layout,
    nodes: &mut BTreeMap<NodeId, Member>,
    replication: u8,
) -> Vec<(NodeId, Member)> {
    let (mut kept, mut refused) = (nodes.clone(), Vec::new());
    for (id, member) in &mut kept {
        if let Some(old) = layout.nodes.get(id).filter(|old| old.zone != member.zone) {
            refused.push((*id, member.clone()));
            member.zone.clone_from(&old.zone);
        }
    }
    let is_worse = |counts| {
        let [new, old] = [&*nodes, &kept].map(|nodes| Crowding::among(nodes, replication, counts));
        new.is_worse_than(old)
    };
    // As it is now, and once those are back that are away.
    if !is_worse(stays) && !is_worse(|member| !member.is_removed()) {
        return Vec::new();
    }
    *nodes = kept;
    refused
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::Leaving;
    use crate::placement::first_layout;

    /// A letter for each node: its zone. A capital one is away.
    fn nodes(zones: &str) -> BTreeMap<NodeId, Member> {
        let member = |zone: char| Member {
            zone: zone.to_lowercase().collect(),
            capacity: 1,
            leaving: zone.is_uppercase().then_some(Leaving::Away),
        };
        (0..).map(NodeId).zip(zones.chars().map(member)).collect()
    }

    fn layout(zones: &str, copies: u8) -> Layout {
        first_layout(&nodes(zones), copies).expect("they are enough")
    }

    #[test]
    fn only_zones_are_refused_that_bring_copies_together() {
        for (copies, before, asked, after) in [
            (3, "abc", "abb", "abc"),
            (3, "abc", "bac", "bac"),
            (3, "abc", "abd", "abd"),
            (3, "abcd", "abcc", "abcc"),
            (3, "aab", "abb", "abb"),
            // With a new node.
            (3, "abc", "abbd", "abbd"),
            (3, "abc", "abbb", "abcb"),
            (3, "aabc", "aabB", "aabC"),
            (3, "aabc", "aaBb", "aaBc"),
            // As many zones, and most copies in one.
            (5, "aabbc", "aaabc", "aabbc"),
        ] {
            let mut members = nodes(asked);
            let refused = keep_zones_apart(&layout(before, copies), &mut members, copies);
            assert_eq!((members, refused.is_empty()), (nodes(after), asked == after), "{before} to {asked}");
        }
    }

    #[test]
    fn crowding_is_what_the_planner_makes() {
        for (copies, zones) in
            [(3, "abc"), (3, "aabb"), (3, "aaaa"), (5, "aaabbc"), (5, "aaabc"), (4, "aaabbb")]
        {
            let layout = layout(zones, copies);
            let in_zone = |replicas: &[NodeId], of: &NodeId| {
                replicas.iter().filter(|node| layout.nodes[*node].zone == layout.nodes[of].zone).count()
            };
            let most = |replicas: &[NodeId]| replicas.iter().map(|node| in_zone(replicas, node)).max();
            let most = layout.partitions.iter().filter_map(|place| most(&place.replicas)).max();
            assert_eq!(most, Some(Crowding::of(&layout).most_in_a_zone), "{copies} copies in {zones}");
        }
    }

    #[test]
    fn a_node_less_can_put_most_copies_into_one_of_as_many_zones() {
        let [before, after] = ["aaabbc", "aaabc"].map(|zones| Crowding::of(&layout(zones, 5)));
        assert_eq!(before.zones_lacking, after.zones_lacking);
        assert!(after.is_worse_than(before) && !before.is_worse_than(after));
    }
}
