//! Tombstones go, and records that are known to be chosen reach replicas, sometimes long after somebody looked for
//! them.

use holdfast_core::ids::ObjectName;
use holdfast_core::register::Purge;
use holdfast_core::term::Ballot;

use super::{KEYS, World};
use crate::register::world::{Message, node};

/// A leader on its way to have tombstones go.
pub(super) struct Purging {
    at: usize,
    purge: Purge,
    /// Those that all who were asked hold.
    tombstones: Vec<(ObjectName, Ballot)>,
    asked: Vec<usize>,
}

impl World {
    /// Now and then one of those messages comes of which nobody would expect it any more.
    pub(super) fn let_one_come_late(&mut self) {
        if !self.stalled.is_empty() && self.random.percent(2) {
            let late = self.random.below(self.stalled.len());
            self.network.push(self.stalled.swap_remove(late));
        }
    }

    /// A record that is known to be chosen reaches a replica that may lag behind.
    pub(super) fn install(&mut self) {
        let (key, at) = (self.random.below(KEYS), self.random.below(self.nodes));
        let chosen = self.proposals[key].chosen(&self.quorums[..=self.newest()]).pop();
        // Nor does anybody find what came before.
        if let Some((ballot, record)) = chosen.filter(|(ballot, _)| *ballot >= self.purged[key]) {
            let known = self.disks[self.random.below(self.nodes)].purged.term;
            let message =
                Message::Install { to: node(at), name: self.names[key].clone(), ballot, record, known };
            if self.random.percent(50) {
                self.stalled.push(message);
            } else {
                self.send(message);
            }
        }
    }

    /// A replica compares itself with the others, and has what is chosen.
    pub(super) fn compare(&mut self, at: usize) {
        for key in 0..KEYS {
            let chosen = self.proposals[key].chosen(&self.quorums[..=self.newest()]).pop();
            let (name, known) = (self.names[key].clone(), self.disks[at].purged.term);
            if let Some((ballot, record)) = chosen.filter(|(ballot, _)| *ballot > self.purged[key]) {
                self.disks[at].handle(&Message::Install { to: node(at), name, ballot, record, known });
            }
        }
    }

    /// A leader that finds tombstones of earlier terms has them go: one voter after the other is asked whether it has
    /// them.
    pub(super) fn purge(&mut self, at: usize) {
        let Some(Purging { at, purge, mut tombstones, mut asked }) = self.purging.take() else {
            let Some(term) = self.leaders[at].leading() else { return };
            let held = self.disks[at].accepted.iter();
            let old = held.filter(|(_, (ballot, record))| ballot.term < term && record.object().is_none());
            let forgotten = old.clone().map(|(_, (_, record))| record.history.newest()).max();
            if let Some(forgotten) = forgotten.filter(|_| !self.leaders[at].quorum().is_moving()) {
                let tombstones = old.map(|(name, (ballot, _))| (name.clone(), *ballot)).collect();
                let purge = Purge { term, forgotten };
                self.purging = Some(Purging { at, purge, tombstones, asked: Vec::new() });
            }
            return;
        };
        let quorum = self.leaders[at].quorum().clone();
        let unasked = (0..self.nodes).find(|of| quorum.contains(node(*of)) && !asked.contains(of));
        if let Some(of) = unasked {
            let disk = &mut self.disks[of];
            disk.promised = disk.promised.max(purge.term);
            tombstones
                .retain(|(name, ballot)| disk.accepted.get(name).is_some_and(|(held, _)| held == ballot));
            asked.push(of);
            if purge.is_due(disk.promised) && !tombstones.is_empty() {
                self.purging = Some(Purging { at, purge, tombstones, asked });
            }
        } else if self.leaders[at].purge(purge, &mut tombstones) {
            self.purges += 1;
            for (name, tombstone) in &tombstones {
                let key = self.key_of(name);
                self.purged[key] = self.purged[key].max(*tombstone);
            }
            for to in quorum.voters() {
                self.send(Message::Purge { to: *to, purge, tombstones: tombstones.clone() });
            }
        }
    }
}
