//! The large bodies that each quorum's newest records need, for the oracle `decodable`.

use holdfast_core::placement::PartitionLayout;

use super::*;

/// A body that these nodes must be able to rebuild from their own files.
pub(crate) struct Needed {
    pub(crate) body: LargeBody,
    pub(crate) hosts: Vec<String>,
}

impl Oracles {
    /// The needs of every smallest quorum of `layout` whose nodes are `sound`.
    pub(crate) fn needed_bodies(&self, layout: &Layout, sound: &[String]) -> Vec<Needed> {
        let state = &*self.0.lock();
        let host_of = |node: NodeId| {
            let is_whole =
                |host: &Host| host.node == Some(node) && !host.has_forgotten && host.refilling.is_empty();
            let is_known =
                state.replicas.get(&node).is_some_and(|replica| replica.known && replica.lost.is_empty());
            sound.iter().find(|name| is_known && state.hosts.get(*name).is_some_and(is_whole)).cloned()
        };
        let mut needed = Vec::new();
        let large = state.keys.iter().filter(|(_, key)| key.has_had_large_body() && !state.accepts_loss);
        for (name, key) in large {
            let place = layout.partition(key.partition());
            for nodes in smallest_quorums(place) {
                let Some(hosts) = nodes.iter().copied().map(host_of).collect() else { continue };
                let newest = |name| state.newest_record(name, place, &nodes);
                let Some(body) = newest(name).and_then(|record| LargeBody::of(name, record.object()?)) else {
                    continue;
                };
                let origin = name.origin();
                let is_kept = origin.as_ref().is_none_or(|(key, number)| {
                    let versions =
                        state.newest_record(key, place, &nodes).and_then(|record| record.versions.as_ref());
                    versions.is_some_and(|versions| versions.kept.contains(*number))
                });
                needed.extend(is_kept.then_some(Needed { body, hosts }));
            }
        }
        needed
    }
}

impl State {
    /// A next replica may hold records from an earlier stay, which no leader counts.
    fn newest_record(&self, name: &ObjectName, place: &PartitionLayout, nodes: &[NodeId]) -> Option<&Record> {
        let counted = |node: &NodeId| {
            let held = self.replicas.get(node)?.held(name);
            (place.replicas.contains(node) || held.term.config >= place.config).then_some(held)
        };
        self.keys.get(name)?.record_at(nodes.iter().filter_map(counted).max()?)
    }
}

fn smallest_quorums(place: &PartitionLayout) -> Vec<Vec<NodeId>> {
    let voters = Vec::from_iter(BTreeSet::from_iter(place.replicas.iter().chain(place.goal()).copied()));
    let members = |set: u32| {
        Vec::from_iter(voters.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1).map(|(_, node)| *node))
    };
    let is_quorum = |set: u32| {
        let members = members(set);
        let is_majority =
            |list: &[NodeId]| 2 * list.iter().filter(|node| members.contains(node)).count() > list.len();
        is_majority(&place.replicas) && is_majority(place.goal())
    };
    let is_smallest = |set: &u32| {
        is_quorum(*set) && (0..voters.len()).all(|at| set >> at & 1 == 0 || !is_quorum(set ^ 1 << at))
    };
    (0..1 << voters.len()).filter(is_smallest).map(members).collect()
}
