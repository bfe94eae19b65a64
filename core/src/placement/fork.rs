//! Two layouts that follow the same one, neither the other: the registry had held one, was set back to an older copy,
//! and was given the other. Who knows the one cannot take the other, until there is a layout that follows both.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use super::change::{has_majority, is_same};
use super::layout::{Layout, PartitionLayout};
use crate::coding::Coding;
use crate::ids::{NodeId, Partition};
use crate::term::ConfigVersion;

impl Layout {
    /// The layout that follows `self`, which the registry holds, and those that the nodes know.
    ///
    /// A partition that only a lost layout has changed is where that has it. Of one that was changed on both sides the
    /// registry's place counts if the replicas are the same, so that all majorities meet, or if majorities of them, and
    /// of the next ones, know just that. The lost one counts if so many know it that there are no such majorities, nor
    /// will be: nothing was decided where the registry has it. While too few have told, it is left as it is, for a
    /// later try.
    ///
    /// What was decided under a lost layout that few knew is given up: a registry that forgets can cost that.
    pub fn rejoined(&self, known: &BTreeMap<NodeId, Arc<Layout>>) -> Self {
        let mut next = self.clone();
        next.version += 1;
        // It is planned again from where everything turns out to be.
        next.queued.clear();
        for layout in known.values() {
            next.version = next.version.max(layout.version + 1);
        }
        for (partition, place) in Partition::all().zip(&mut next.partitions) {
            let config = place.config;
            let is_lost = |other: ConfigVersion| other != config && other.changes() >= config.changes();
            let others = known.values().map(|layout| layout.partition(partition));
            let Some(lost) = others.filter(|other| is_lost(other.config)).max_by_key(|other| other.config)
            else {
                continue;
            };
            let has_it = |node| {
                known.get(&node).is_some_and(|layout| {
                    layout.version >= self.version && layout.partition(partition).config == config
                })
            };
            let has_lost =
                |node| known.get(&node).is_some_and(|layout| is_lost(layout.partition(partition).config));
            let is_held = has_majority(&place.replicas, has_it) && has_majority(place.goal(), has_it);
            let is_held_no_more = || {
                [&place.replicas[..], place.goal()]
                    .iter()
                    .any(|nodes| !has_majority(nodes, |node| !has_lost(node)))
            };
            let is_only = known.values().map(|layout| layout.partition(partition).config);
            let is_only = is_only.filter(|other| is_lost(*other)).all(|other| other == lost.config);
            let wins = match () {
                () if is_only && place.leads_to(lost) => lost,
                () if is_held || is_same(&place.replicas, &lost.replicas) => &*place,
                () if is_held_no_more() => lost,
                () => continue,
            };
            let (replicas, bound_for) = (wins.replicas.clone(), wins.next.clone());
            let mut highest = PartitionLayout { config: config.max(lost.config), ..wins.clone() };
            if place.coding != lost.coding && !place.leads_to(lost) {
                // Replicas may have the shards of either side.
                highest.coding = Coding::Converting;
            }
            *place = highest.followed_by(replicas, bound_for);
        }
        known.values().for_each(|layout| next.keep_holders_of(layout));
        next
    }
}

impl PartitionLayout {
    /// Whether `other` has come of this one, by one change or by a move from its beginning to its end.
    fn leads_to(&self, other: &Self) -> bool {
        let moved = self.followed_by(self.replicas.clone(), Some(other.replicas.clone()));
        [self, &moved]
            .iter()
            .any(|last| last.followed_by(other.replicas.clone(), other.next.clone()) == *other)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec;
    use alloc::vec::Vec;

    use super::*;
    use crate::placement::{Member, first_layout};

    fn partition() -> Partition {
        Partition::new(7).unwrap()
    }

    fn at_first() -> Layout {
        let member = Member { zone: String::new(), capacity: 1, leaving: None };
        first_layout(&(1..=5).map(|id| (NodeId(id), member.clone())).collect(), 3).unwrap()
    }

    /// `layout`, with one partition on its way to others, and then there.
    fn moved(layout: &Layout, steps: usize) -> (Layout, Vec<NodeId>) {
        let mut next = layout.clone();
        let place = &layout.partitions[7];
        let mut others: Vec<_> =
            layout.nodes.keys().copied().filter(|id| !place.replicas.contains(id)).collect();
        others.push(place.replicas[0]);
        next.version += 1;
        next.partitions[7] = place.followed_by(place.replicas.clone(), Some(others.clone()));
        if steps > 1 {
            next = next.arrived(|moving| moving == partition());
        }
        (next, others)
    }

    fn told(by: &[(u128, &Layout)]) -> BTreeMap<NodeId, Arc<Layout>> {
        by.iter().map(|(node, layout)| (NodeId(*node), Arc::new((*layout).clone()))).collect()
    }

    #[test]
    fn what_few_know_is_overtaken_and_what_is_in_force_stays() {
        let first = at_first();
        let (lost, others) = moved(&first, 2);
        let mut held = first.clone();
        held.version += 1;
        held.paused = true;
        let all: Vec<_> = first.nodes.keys().map(|id| (id.0, &held)).take(4).chain([(5, &lost)]).collect();
        let next = held.rejoined(&told(&all));
        assert_eq!(next.partition(partition()).replicas, others, "only the lost layout has changed it");

        let mut turned = first.partition(partition()).replicas.clone();
        turned.rotate_left(1);
        held.partitions[7] = first.partition(partition()).followed_by(turned, None);
        let of = |id: &NodeId| if *id == others[0] { &lost } else { &held };
        let all: Vec<_> = first.nodes.keys().map(|id| (id.0, of(id))).collect();
        let next = held.rejoined(&told(&all));
        assert_eq!(next.version, lost.version + 1);
        assert!(next.paused);
        assert_eq!(next.partition(partition()).replicas, held.partition(partition()).replicas);
        assert!(next.partition(partition()).config > lost.partition(partition()).config);

        // A move ends only once most of the old replicas have promised its config.
        let behind = *first.partition(partition()).replicas.last().unwrap();
        let in_force: Vec<_> =
            first.nodes.keys().map(|id| (id.0, if *id == behind { &held } else { &lost })).collect();
        let next = held.rejoined(&told(&in_force));
        assert_eq!(next.partition(partition()).replicas, others);

        let few = held.rejoined(&told(&[(others[0].0, &lost)]));
        assert_eq!(few.partition(partition()), held.partition(partition()), "two of three have told nothing");
    }

    #[test]
    fn a_lost_layout_does_not_win_while_silent_nodes_may_have_decided_elsewhere() {
        let first = at_first();
        let place = first.partition(partition());
        let now = &place.replicas;
        let mut others = first.nodes.keys().copied().filter(|id| !now.contains(id));
        let (lone, heard) = (others.next().unwrap(), others.next().unwrap());
        let silent = [NodeId(6), NodeId(7)];
        let to = |place: PartitionLayout| {
            let mut next = first.clone();
            next.version += 2;
            next.partitions[7] = place;
            next
        };
        let lost_to = vec![lone, heard, silent[0]];
        let lost = to(place.followed_by(now.clone(), Some(lost_to.clone())).followed_by(lost_to, None));
        let held = to(place.followed_by(now.clone(), Some(vec![heard, silent[0], silent[1]])));
        let mut by: Vec<_> = now.iter().map(|id| (id.0, &held)).collect();
        by.extend([(lone.0, &lost), (heard.0, &held)]);
        assert_eq!(held.rejoined(&told(&by)).partition(partition()), held.partition(partition()));
        by.push((silent[0].0, &held));
        let next = held.rejoined(&told(&by));
        assert_eq!(next.partition(partition()).next, held.partition(partition()).next);
        assert!(next.partition(partition()).config > lost.partition(partition()).config);
    }

    #[test]
    fn two_changes_of_a_place_never_have_the_same_config() {
        let place = &at_first().partitions[7];
        let one = place.followed_by(place.replicas.clone(), None);
        let mut turned = place.replicas.clone();
        turned.rotate_left(1);
        let other = place.followed_by(turned, None);
        assert!(one.config > place.config && other.config > place.config && one.config != other.config);
        assert!(
            one.followed_by(place.replicas.clone(), None).config > other.config,
            "a later one is above both"
        );
    }
}
