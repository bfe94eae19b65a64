//! Chooses the steps of a random walk. Uniform choices would heal every replica long before a fault shows, so each walk has its own
//! weights for the kinds of step, and some of its nodes are slow at some of their work.

use std::collections::BTreeMap;

use super::layouts::NODES_MAX;
use super::model::{Step, Write};
use super::state::{Purpose, Register, State};

/// The chance of a slow step is divided by this.
const SLOWNESS: u64 = 300;

pub(super) struct Walker {
    random: blake3::OutputReader,
    weights: BTreeMap<&'static str, u64>,
    /// For each node and [`Work`].
    is_slow: [[bool; 3]; NODES_MAX],
}

#[derive(Clone, Copy)]
enum Work {
    Key,
    Side,
    Other,
}

/// A kind of step, and the weights that a walk may give it.
type Kind = (&'static str, [u64; 3]);

const RARE: [u64; 3] = [1, 1, 20];
const ANY: [u64; 3] = [2, 20, 100];
const FREQUENT: [u64; 3] = [20, 100, 400];

impl Walker {
    pub(super) fn new(seed: u64) -> Self {
        let random = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
        Self { random, weights: BTreeMap::new(), is_slow: Default::default() }
    }

    /// `None`: there is no step.
    pub(super) fn choose(&mut self, state: &State, successors: &[(Step, State)]) -> Option<(Step, State)> {
        let node = self.below(NODES_MAX as u64) as usize;
        let work = self.below(3) as usize;
        self.is_slow[node][work] = self.below(3) == 0;

        let mut counts = BTreeMap::new();
        for (step, _) in successors {
            *counts.entry(kind_of(step).0).or_insert(0) += 1;
        }
        let mut total = 0;
        let mut ends = Vec::new();
        for (step, _) in successors {
            let (name, choices) = kind_of(step);
            if !self.weights.contains_key(name) {
                let weight = choices[self.below(3) as usize];
                self.weights.insert(name, weight);
            }
            let slowness = if self.is_slow(state, step) { SLOWNESS } else { 1 };
            total += 1 + 100 * SLOWNESS * self.weights[name] / slowness / counts[name];
            ends.push(total);
        }
        let drawn = self.below(total.max(1));
        ends.iter().position(|end| drawn < *end).map(|at| successors[at])
    }

    fn is_slow(&self, state: &State, step: &Step) -> bool {
        let work_on = |register| if register == Register::Key { Work::Key } else { Work::Side };
        let (node, work) = match *step {
            // Proposals are scarce, and most faults need some that are chosen.
            Step::Propose(..) => return !state.proposals[usize::from(state.last)].is_chosen,
            Step::NextConfig => return false,
            Step::Accept(node, number) | Step::AcceptWithCopy(node, number) | Step::Install(node, number) => {
                (node, work_on(state.proposals[usize::from(number)].register))
            }
            Step::Compare(node, register, _) => (node, work_on(register)),
            Step::LearnConfig(node)
            | Step::Seal(node)
            | Step::Poll(node, _)
            | Step::Answer(node, _)
            | Step::Decide(node)
            | Step::GiveUp(node)
            | Step::DeleteUnasked(node)
            | Step::Forget(node)
            | Step::Report(node) => (node, Work::Other),
        };
        self.is_slow[node][work as usize]
    }

    fn below(&mut self, end: u64) -> u64 {
        let mut bytes = [0; 8];
        self.random.fill(&mut bytes);
        u64::from_le_bytes(bytes) % end
    }
}

/// A full copy or a new shard hides most faults.
fn kind_of(step: &Step) -> Kind {
    match step {
        Step::Propose(Write::Rewrite(_), _) => ("rewrite", RARE),
        Step::Propose(Write::Put, _) => ("put", RARE),
        Step::Propose(Write::Purge, _) => ("purge", RARE),
        Step::Propose(Write::Save(_), _) => ("save", ANY),
        Step::Propose(Write::Overwrite, _) => ("overwrite", ANY),
        Step::Propose(Write::Undelete, _) => ("undelete", ANY),
        Step::Propose(Write::Collect, _) => ("collect", ANY),
        Step::NextConfig => ("next config", ANY),
        Step::LearnConfig(_) => ("learn config", ANY),
        Step::Accept(..) => ("accept", FREQUENT),
        Step::AcceptWithCopy(..) => ("accept with a copy", RARE),
        Step::Install(..) => ("install", ANY),
        Step::Seal(_) => ("seal", RARE),
        Step::Poll(_, Purpose::Accept(_)) => ("poll to accept", FREQUENT),
        Step::Poll(_, Purpose::Shrink) => ("poll to shrink", ANY),
        Step::Poll(_, Purpose::Delete(_)) => ("poll to delete", ANY),
        Step::Answer(..) => ("answer", FREQUENT),
        Step::Decide(_) => ("decide", FREQUENT),
        Step::GiveUp(_) => ("give up", RARE),
        Step::DeleteUnasked(_) => ("delete", ANY),
        Step::Forget(_) => ("forget", RARE),
        Step::Compare(..) => ("compare", FREQUENT),
        Step::Report(_) => ("report", FREQUENT),
    }
}
