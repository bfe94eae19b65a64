//! A partition that moves: next replicas copy everything, and then it has arrived.

use holdfast_core::register::{Purge, QuorumRead, ReadStep, Request};
use holdfast_core::term::{Ballot, ConfigVersion, Term};

use super::{KEYS, World};
use crate::register::world::{Message, node};

/// A next replica on its way to hold everything.
pub(super) struct CatchUp {
    /// More than half of the old replicas: they have promised to follow no leader of before the move.
    asked: Vec<usize>,
    /// Keys that it has seen to.
    keys: usize,
}

impl World {
    /// The last config that there is: the move ends once every next replica holds everything.
    pub(super) fn newest(&self) -> usize {
        match &self.moves {
            Some((_, next)) if next.iter().all(|at| self.caught_up[*at]) => 2,
            Some(_) => 1,
            None => 0,
        }
    }

    /// A next replica that knows of the move goes on with copying: by one key.
    pub(super) fn catch_up(&mut self, at: usize) {
        let Some((replicas, next)) = self.moves.clone() else { return };
        if !next.contains(&at) || self.configs[at] == 0 || self.caught_up[at] {
            return;
        }
        let Some(under_way) = &mut self.catching_up[at] else {
            let mut asked = replicas.clone();
            while asked.len() * 2 > replicas.len() + 2 {
                asked.swap_remove(self.random.below(asked.len()));
            }
            for of in asked.iter().chain([&at]) {
                let disk = &mut self.disks[*of];
                disk.promised = disk.promised.max(Term::opening(ConfigVersion(2)));
            }
            let purged = asked.iter().map(|of| self.disks[*of].purged);
            self.disks[at].purged = purged.fold(self.disks[at].purged, Purge::and);
            self.catching_up[at] = Some(CatchUp { asked, keys: 0 });
            return;
        };
        let key = under_way.keys;
        let name = self.names[key].clone();
        if under_way.asked.iter().chain([&at]).any(|of| !self.disks[*of].lost.is_empty()) {
            return;
        }
        let held = |of: usize| self.disks[of].accepted.get(&name).map(|(ballot, _)| *ballot);
        let highest = under_way.asked.iter().filter_map(|of| held(*of)).max();
        if highest != held(at) {
            let quorum = self.quorums[1].clone();
            let mut read = QuorumRead::new(&quorum);
            let mut step = ReadStep::Wait;
            for of in 0..self.nodes {
                if quorum.contains(node(of)) && !matches!(step, ReadStep::Chosen(..)) {
                    step = read.on_reply(node(of), held(of).unwrap_or(Ballot::ZERO), quorum.voters());
                }
            }
            if let ReadStep::Chosen(ballot, holder) = step
                && Some(ballot) >= highest.max(held(at))
            {
                let record = self.disks[(holder.0 - 1) as usize].accepted[&name].1.clone();
                let known = self.disks[at].purged.term;
                self.disks[at].handle(&Message::Install { to: node(at), name, ballot, record, known });
                // The others it reaches in time, or has.
                self.catching_up[at].as_mut().expect("it is under way").keys += 1;
            } else {
                // Half written: a leader outbids it first.
                let leader = self.some_node();
                self.call(key, leader, Some(Request::Renew { unix_ms: 0 }));
            }
        } else {
            under_way.keys += 1;
        }
        self.caught_up[at] = self.catching_up[at].as_ref().is_some_and(|under_way| under_way.keys == KEYS);
    }
}
