//! A state of the model, and the invariant. There is one key with one side register, and one upload.

use std::collections::BTreeSet;

use holdfast_core::coding::{Claim, Coding, Form, LocalBody};
use holdfast_core::term::{Ballot, Term};

use super::layouts::{Config, NODES_MAX, Nodes, id, members, version};

pub(super) const PROPOSALS_MAX: usize = 16;

/// A proposal's position in [`State::proposals`], which is also the order of their ballots. 0 stands for no record.
pub(super) type Number = u8;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) enum Register {
    #[default]
    Key,
    Side,
}

/// A `seal` is the number of the put that brought the body, and a `revision` that of the key's last change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) enum Value {
    /// No record, a tombstone, or an object that has nothing to do with the body.
    #[default]
    Other,
    /// The key's current version names the body.
    Current { seal: Number, revision: Number },
    /// The key keeps the body's version, without naming the body.
    Keeps { seal: Number },
    /// The side register names the body.
    Copy { seal: Number, revision: Number },
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Proposal {
    pub(super) register: Register,
    pub(super) value: Value,
    pub(super) config: u8,
    /// A quorum has held it at some moment.
    pub(super) is_chosen: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Purpose {
    Accept(Number),
    Shrink,
    /// A proposal for the key from this number on counts as its rewrite.
    Delete(Number),
}

/// A poll of the voters, under the upload's claim.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Poll {
    pub(super) purpose: Purpose,
    pub(super) config: u8,
    /// A denial with its key's ballot, or a yes to *holds* as 0. Any other answer is like silence.
    pub(super) answers: [Option<Number>; NODES_MAX],
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Node {
    /// The newest config that it knows.
    pub(super) config: u8,
    /// For each register, the lowest number that it may accept.
    pub(super) promised: [Number; 2],
    pub(super) held: [Number; 2],
    pub(super) file: Option<Form>,
    pub(super) poll: Option<Poll>,
    /// For each register, whether it has compared that in the newest config.
    pub(super) compared: [bool; 2],
    /// It has reported that it has caught up in the newest config.
    pub(super) has_reported: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct State {
    /// The newest config.
    pub(super) config: u8,
    pub(super) proposals: [Proposal; PROPOSALS_MAX],
    /// The number of the last proposal.
    pub(super) last: Number,
    pub(super) nodes: [Node; NODES_MAX],
}

impl Value {
    /// The seal, if it names the body.
    pub(super) fn seal(self) -> Option<Number> {
        match self {
            Self::Current { seal, .. } | Self::Copy { seal, .. } => Some(seal),
            Self::Other | Self::Keeps { .. } => None,
        }
    }
}

impl State {
    /// The invariant: every majority of the replicas can rebuild the body, if its newest record of the key names or keeps it.
    /// So no acknowledged write is lost with a minority, and a leader can complete every half-written one.
    pub(super) fn is_decodable(&self, config: &Config, data_shards: usize) -> bool {
        let reads_shards = config.coding != Coding::Off;
        config.majorities.iter().all(|&majority| {
            let files = || members(majority).filter_map(|node| self.nodes[node].file);
            let slot = |file| if let Form::Shard(slot) = file { Some(slot) } else { None };
            self.value(self.newest(config, Register::Key, majority)) == Value::Other
                || files().any(|file| file == Form::Full)
                || reads_shards && BTreeSet::from_iter(files().filter_map(slot)).len() >= data_shards
        })
    }

    /// The newest record that counts among these nodes.
    pub(super) fn newest(&self, config: &Config, register: Register, nodes: Nodes) -> Number {
        let counted = |node: usize| {
            let held = self.nodes[node].held[register as usize];
            if config.quorum.counted(id(node as u8), self.ballot(held)) == Ballot::ZERO { 0 } else { held }
        };
        members(nodes).map(counted).max().unwrap_or(0)
    }

    pub(super) fn value(&self, number: Number) -> Value {
        self.proposals[usize::from(number)].value
    }

    pub(super) fn ballot(&self, number: Number) -> Ballot {
        if number == 0 {
            return Ballot::ZERO;
        }
        let config = version(self.proposals[usize::from(number)].config);
        Ballot { term: Term { round: u64::from(number), ..Term::opening(config) }, seq: 0 }
    }

    /// The proposals so far, with their numbers.
    pub(super) fn proposed(&self) -> impl DoubleEndedIterator<Item = (Number, Proposal)> {
        (1..=self.last).map(|number| (number, self.proposals[usize::from(number)]))
    }

    pub(super) fn body_on(&self, node: usize) -> LocalBody {
        let Node { held, file, poll, .. } = self.nodes[node];
        let [key, side] = held.map(|number| self.value(number));
        let claim = match poll.map(|poll| poll.purpose) {
            None => Claim::Free,
            Some(Purpose::Accept(_) | Purpose::Shrink) => Claim::Storing,
            Some(Purpose::Delete(_)) => Claim::Deleting,
        };
        LocalBody {
            file,
            claim,
            is_named: key.seal().or(side.seal()).is_some(),
            lacks_version: matches!(key, Value::Keeps { .. }) && side.seal().is_none(),
            key_ballot: self.ballot(held[Register::Key as usize]),
        }
    }
}
