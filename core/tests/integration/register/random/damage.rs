//! Damage takes what one replica at a time has accepted, until the others have brought it back.

use std::collections::BTreeSet;

use holdfast_core::ids::ObjectName;
use holdfast_core::register::lost::enough;
use holdfast_core::register::{Purge, Request};
use holdfast_core::term::Term;

use super::{KEYS, Kind, World, run};
use crate::register::world::node;

/// The replica that has lost something.
#[derive(Debug)]
pub(super) struct Damaged {
    at: usize,
    /// Who has promised a term above all that it can have forgotten, and in which config.
    fenced: Option<(usize, Vec<usize>)>,
}

impl World {
    fn step_or_damage(&mut self) {
        if self.random.percent(3) {
            self.damage_or_mend();
        } else {
            self.step();
        }
    }

    /// Records go, or the replica that has lost some comes a step further.
    pub(super) fn damage_or_mend(&mut self) {
        let Some(Damaged { at, fenced }) = self.damaged.take() else {
            let at = self.random.below(self.nodes);
            // One that has arrived, while others have not, would have to copy everything again.
            let counts_on_it = self.newest() == 1 && self.caught_up[at];
            let votes = self.quorums[self.configs[at]].contains(node(at));
            let is_only_one = self.quorums[self.newest()].voters() == [node(at)];
            if self.random.percent(20) && votes && !is_only_one && !counts_on_it {
                let names: Vec<ObjectName> = self.names.clone();
                let gone: BTreeSet<_> = names.into_iter().filter(|_| self.random.percent(60)).collect();
                for name in &gone {
                    let (key, newest) = (self.key_of(name), self.newest());
                    self.proposals[key].on_lost(node(at), &self.quorums[..=newest]);
                }
                let disk = &mut self.disks[at];
                disk.accepted.retain(|name, _| !gone.contains(name));
                disk.lost = gone;
                self.damaged = Some(Damaged { at, fenced: None });
                self.catching_up[at] = None;
                self.restart(at);
            }
            return;
        };
        let config = self.configs[at];
        if !self.quorums[config].contains(node(at)) {
            // It is elsewhere now.
            let opening = Term::opening(self.quorums[config].config());
            let disk = &mut self.disks[at];
            disk.promised = disk.promised.max(opening);
            disk.lost.clear();
            return;
        }
        let fenced = fenced.filter(|(of, _)| *of == config);
        let is_back = match &fenced {
            None => return self.damaged = Some(Damaged { at, fenced: self.fence(at) }),
            Some((_, sources)) => self.bring_back(at, sources),
        };
        if is_back {
            self.disks[at].lost.clear();
            self.disks[at].takes_lost = false;
        } else {
            self.damaged = Some(Damaged { at, fenced });
        }
    }

    /// So many others promise a new term that no majority is without one of them.
    fn fence(&mut self, at: usize) -> Option<(usize, Vec<usize>)> {
        let config = self.configs[at];
        let quorum = self.quorums[config].clone();
        let replicas = match &self.moves {
            Some((_, next)) if config == 2 => next.clone(),
            Some((replicas, _)) => replicas.clone(),
            None => (0..self.nodes).collect(),
        };
        let mut others: Vec<usize> = replicas.iter().copied().filter(|of| *of != at).collect();
        while !others.is_empty() && enough(others.len() - 1, replicas.len()) && self.random.percent(50) {
            others.swap_remove(self.random.below(others.len()));
        }
        if !enough(others.len(), replicas.len()) {
            return None;
        }
        let known = others.iter().chain([&at]).map(|of| self.disks[*of].promised).max()?;
        if known.config > quorum.config() {
            return None;
        }
        let term = known.max(Term::opening(quorum.config())).next(quorum.config(), node(at));
        for of in others.iter().chain([&at]) {
            self.disks[*of].promised = term;
        }
        // One may have gone whose tombstone is lost here.
        let purged = others.iter().map(|of| self.disks[*of].purged);
        self.disks[at].purged = purged.fold(self.disks[at].purged, Purge::and);
        self.disks[at].takes_lost = true;
        Some((config, others))
    }

    /// What any of the sources holds is written again. Whether nothing is missing.
    fn bring_back(&mut self, at: usize, sources: &[usize]) -> bool {
        let here = |name: &ObjectName| self.disks[at].accepted.contains_key(name);
        let missing: Vec<usize> = (0..KEYS)
            .filter(|key| {
                let name = &self.names[*key];
                self.disks[at].lost.contains(name)
                    && !here(name)
                    && sources.iter().any(|of| self.disks[*of].accepted.contains_key(name))
            })
            .collect();
        for key in &missing {
            let leader = self.some_node();
            self.call(*key, leader, Some(Request::Renew { unix_ms: 0 }));
        }
        // Who has promised a later config may have given up what it held.
        let config = self.quorums[self.configs[at]].config();
        missing.is_empty() && sources.iter().all(|of| self.disks[*of].promised.config == config)
    }
}

#[test]
fn two_replicas_of_which_one_loses_records() {
    let kind = Kind { nodes: 2, replicas: &[0, 1], next: None };
    run("two replicas and damage", &kind, World::step_or_damage);
}

#[test]
fn three_replicas_of_which_one_loses_records() {
    let kind = Kind { nodes: 3, replicas: &[0, 1, 2], next: None };
    run("three replicas and damage", &kind, World::step_or_damage);
}

#[test]
fn four_replicas_of_which_one_loses_records() {
    let kind = Kind { nodes: 4, replicas: &[0, 1, 2, 3], next: None };
    run("four replicas and damage", &kind, World::step_or_damage);
}

#[test]
fn a_partition_that_moves_while_a_replica_loses_records() {
    let kind = Kind { nodes: 5, replicas: &[0, 1, 2], next: Some(&[2, 3, 4]) };
    run("moving and damage", &kind, World::step_or_damage);
}

#[test]
fn a_partition_that_gets_fewer_replicas_while_one_loses_records() {
    let kind = Kind { nodes: 3, replicas: &[0, 1, 2], next: Some(&[0]) };
    run("shrinking and damage", &kind, World::step_or_damage);
}
