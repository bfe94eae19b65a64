//! The model asks the product's rules only through [`Rules`], which can get one of them wrong.

use holdfast_core::coding::{Arrival, Claim, Coding, Form, LocalBody, Need, Replica};
use holdfast_core::ids::NodeId;
use holdfast_core::term::Ballot;

use super::layouts::{Config, Nodes, has, id, index, version};
use super::state::{Number, Poll, Proposal, Register, State};

/// `counterexamples.rs` shows how each of them loses a body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mutant {
    RelyOnMajority,
    RelyOnAllButOne,
    RelyOnOldReplicas,
    CarryOnWithoutSeal,
    ShrinkWithoutPoll,
    DeleteWithoutPoll,
    DeleteWithoutRewrite,
    DeleteAtMixedBallots,
    HoldWhileDeleting,
    DenyWhileAccepting,
    CompareWithMajority,
    DenyWithoutVersion,
    CatchUpWithoutVersion,
    CatchUpWithAnySlot,
    HoldAnySlot,
    PollOutlivesConfig,
    DeleteWithoutPollWhileConverting,
    TurnOffWithShards,
}

/// The rules of one node, by the newest config that it knows.
pub(super) struct Rules<'a> {
    pub(super) mutant: Option<Mutant>,
    pub(super) configs: &'a [Config],
    pub(super) state: &'a State,
    pub(super) node: usize,
}

impl Rules<'_> {
    pub(super) fn form(&self) -> Form {
        self.replica().form()
    }

    pub(super) fn covers(&self, file: Option<Form>) -> bool {
        self.replica().covers(file)
    }

    pub(super) fn need_for_accept(&self, proposal: Proposal) -> Need {
        let has_seal = |held: &Number| {
            let seal = self.state.value(*held).seal();
            seal == proposal.value.seal() || seal.is_some() && self.is(Mutant::CarryOnWithoutSeal)
        };
        if self.state.nodes[self.node].held.iter().any(has_seal) {
            return self.replica().need(Arrival::CarriedOn);
        }
        self.replica().need(Arrival::Proposal(version(proposal.config)))
    }

    pub(super) fn need_for_install(&self) -> Need {
        self.replica().need(Arrival::Install)
    }

    pub(super) fn holds(&self, poll: &Poll) -> bool {
        let mut body = self.body();
        if self.is(Mutant::HoldWhileDeleting) {
            body.claim = Claim::Free;
        }
        if self.is(Mutant::HoldAnySlot) {
            body.file = body.file.and(Some(self.form()));
        }
        self.replica().holds(version(poll.config), &body)
    }

    pub(super) fn may_rely(&self, poll: &Poll) -> bool {
        let holds = |node: NodeId| index(node) == self.node || poll.answers[index(node)].is_some();
        let Config { place, quorum, .. } = self.config();
        let is_excused = |node| match self.mutant {
            Some(Mutant::RelyOnMajority) => quorum.is_majority(holds),
            Some(Mutant::RelyOnAllButOne) => quorum.voters().iter().filter(|it| !holds(**it)).count() == 1,
            Some(Mutant::RelyOnOldReplicas) => !place.replicas.contains(&node),
            _ => false,
        };
        self.replica_for(poll).may_rely(version(poll.config), |node| holds(node) || is_excused(node))
    }

    pub(super) fn may_shrink(&self, poll: &Poll) -> bool {
        self.may_rely(poll) || self.is(Mutant::ShrinkWithoutPoll)
    }

    pub(super) fn denies(&self, poll: &Poll) -> bool {
        self.denial_by(self.replica(), poll).is_some()
    }

    pub(super) fn is_relied_on(&self) -> bool {
        let is_converting = self.config().coding == Coding::Converting;
        let is_skipped = self.is(Mutant::DeleteWithoutPoll)
            || self.is(Mutant::DeleteWithoutPollWhileConverting) && is_converting;
        self.replica().is_relied_on() && !is_skipped
    }

    /// `fence`: the first number that was proposed after the claim was taken.
    pub(super) fn may_delete(&self, poll: &Poll, fence: Number) -> bool {
        let state = self.state;
        let is_rewrite = |(number, proposal): &(Number, Proposal)| {
            *number >= fence && proposal.register == Register::Key && proposal.is_chosen
        };
        let renewed = state.proposed().find(is_rewrite).map(|(number, _)| state.ballot(number));
        let own_denial = self.denial_by(self.replica_for(poll), poll);
        let denial = |node: NodeId| match index(node) {
            own if own == self.node => own_denial,
            other => poll.answers[other].map(|number| state.ballot(number)),
        };
        let decide = |renewed, denial: &dyn Fn(NodeId) -> Option<Ballot>| {
            self.replica_for(poll).may_delete(version(poll.config), renewed, denial)
        };
        let as_one_ballot = |node| denial(node).and(renewed);
        match self.mutant {
            Some(Mutant::DeleteWithoutRewrite) => decide(Some(Ballot::ZERO), &denial),
            Some(Mutant::DeleteAtMixedBallots) if renewed.is_some() => decide(renewed, &as_one_ballot),
            _ => decide(renewed, &denial),
        }
    }

    pub(super) fn has_compared_enough(&self, sources: Nodes) -> bool {
        if self.is(Mutant::CompareWithMajority) {
            let uncoded = Replica::new(id(self.node as u8), &self.config().place);
            return uncoded.has_compared_enough(|node| has(sources, node));
        }
        self.replica().has_compared_enough(|node| has(sources, node))
    }

    pub(super) fn has_caught_up(&self) -> bool {
        let mut body = self.body();
        body.lacks_version &= !self.is(Mutant::CatchUpWithoutVersion);
        let takes_any_file =
            if self.form() == Form::Full { Mutant::TurnOffWithShards } else { Mutant::CatchUpWithAnySlot };
        if self.is(takes_any_file) {
            body.file = body.file.and(Some(self.form()));
        }
        self.replica().has_caught_up(&body)
    }

    fn denial_by(&self, replica: &Replica, poll: &Poll) -> Option<Ballot> {
        let mut body = self.body();
        if self.is(Mutant::DenyWhileAccepting) {
            body.claim = Claim::Free;
        }
        body.lacks_version &= !self.is(Mutant::DenyWithoutVersion);
        replica.denial(version(poll.config), &body)
    }

    fn is(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }

    fn body(&self) -> LocalBody {
        self.state.body_on(self.node)
    }

    fn config(&self) -> &Config {
        &self.configs[usize::from(self.state.nodes[self.node].config)]
    }

    fn replica(&self) -> &Replica {
        &self.config().views[self.node]
    }

    fn replica_for(&self, poll: &Poll) -> &Replica {
        if self.is(Mutant::PollOutlivesConfig) {
            return &self.configs[usize::from(poll.config)].views[self.node];
        }
        self.replica()
    }
}
