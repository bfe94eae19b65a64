//! The steps of the model: competing leaders, replicas that follow the rules, and a controller.
//!
//! A prepare and a comparison are one step each, and leaders propose under the newest config. A replica may always get a shard or
//! a full copy, since the client may send the bytes again. Bytes, lost nodes and forks of the layout are left out.

use holdfast_core::coding::{Code, Form, Need};

use super::layouts::{Change, Config, NODES_MAX, Nodes, configs, has, id, index, members, smallest};
use super::mutants::{Mutant, Rules};
use super::state::{Node, Number, Poll, Proposal, Purpose, Register, State, Value};

/// A step of a replica names that node first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Propose(Write, Nodes),
    NextConfig,
    LearnConfig(usize),
    /// Without a poll, and without fetching more than its shard.
    Accept(usize, Number),
    AcceptWithCopy(usize, Number),
    Install(usize, Number),
    /// Gets the file that its config asks for.
    Seal(usize),
    Poll(usize, Purpose),
    /// The second node has asked.
    Answer(usize, usize),
    /// Carries out its poll's purpose.
    Decide(usize),
    /// Also by a restart.
    GiveUp(usize),
    DeleteUnasked(usize),
    /// Drops its records, as it is no voter.
    Forget(usize),
    Compare(usize, Register, Nodes),
    Report(usize),
}

/// What a leader makes of the value that it has learned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Write {
    /// Completes or renews the register's value.
    Rewrite(Register),
    /// Completes the upload, perhaps not for the first time.
    Put,
    /// Removes every version.
    Purge,
    /// Copies a current version to the side register. The leader may be outdated by now.
    Save(Number),
    /// Makes the saved version noncurrent.
    Overwrite,
    Undelete,
    /// Deletes a copy that the key no longer keeps.
    Collect,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) code: &'static str,
    pub(super) changes: &'static [Change],
    /// The key's first record names the body, and every replica has it. Otherwise the upload is only sealed.
    pub(super) is_stored: bool,
    /// Besides that record.
    pub(super) proposals: u8,
    /// At a time.
    pub(super) polls: usize,
    pub(super) has_versions: bool,
    /// Nodes learn of a config at different times, and may install records before they vote.
    pub(super) has_lag: bool,
}

pub(super) struct Model {
    bounds: Bounds,
    code: Code,
    configs: Vec<Config>,
    /// All that vote in some config.
    nodes: Vec<usize>,
    mutant: Option<Mutant>,
    /// For each config and node, the smallest sets that it may compare its keys with.
    sources: Vec<Vec<Vec<Nodes>>>,
}

type Successors = Vec<(Step, State)>;

impl Model {
    pub(super) fn new(bounds: Bounds, mutant: Option<Mutant>) -> Self {
        let code = bounds.code.parse().unwrap();
        let configs = configs(code, bounds.changes);
        let votes = |node: &usize| configs.iter().any(|config| config.quorum.contains(id(*node as u8)));
        let nodes = Vec::from_iter((0..NODES_MAX).filter(votes));
        let sources_in = |config: usize| {
            let state =
                &State { nodes: [Node { config: config as u8, ..Node::default() }; _], ..State::default() };
            let of_node = |node| {
                let rules = Rules { mutant, configs: &configs, state, node };
                smallest(|sources| rules.has_compared_enough(sources))
            };
            Vec::from_iter((0..NODES_MAX).map(of_node))
        };
        let sources = Vec::from_iter((0..configs.len()).map(sources_in));
        Self { bounds, code, configs, nodes, mutant, sources }
    }

    pub(super) fn first(&self) -> State {
        let mut state = State::default();
        state.proposals[0].is_chosen = true;
        if self.bounds.is_stored {
            let value = Value::Current { seal: 1, revision: 1 };
            state.proposals[1] = Proposal { register: Register::Key, value, config: 0, is_chosen: true };
            state.last = 1;
        }
        for node in 0..self.code.shards() {
            state.nodes[node].file = Some(self.rules(&state, node).form());
            state.nodes[node].held[Register::Key as usize] = state.last;
        }
        state
    }

    pub(super) fn is_decodable(&self, state: &State) -> bool {
        state.is_decodable(self.newest_config(state), self.code.data_shards())
    }

    pub(super) fn is_in_last_config(&self, state: &State) -> bool {
        self.newest_config(state).next.is_none()
    }

    pub(super) fn successors(&self, state: &State) -> Successors {
        let mut all = Vec::new();
        self.lead(state, &mut all);
        self.control(state, &mut all);
        for &node in &self.nodes {
            self.store_records(state, node, &mut all);
            match state.nodes[node].poll {
                Some(poll) => self.continue_poll(state, node, &poll, &mut all),
                None => self.tend_file(state, node, &mut all),
            }
            self.follow_layout(state, node, &mut all);
        }
        all.iter_mut().for_each(|(_, after)| self.simplify(after));
        all
    }

    /// Forgets what can have no effect any more, so that equivalent states are equal.
    fn simplify(&self, state: &mut State) {
        for &node in &self.nodes {
            if let Some(Poll { purpose: Purpose::Accept(number), .. }) = state.nodes[node].poll
                && !self.is_acceptable(state, node, number)
            {
                state.nodes[node].poll = None;
            }
            let Node { promised, held, .. } = &mut state.nodes[node];
            for (promised, held) in promised.iter_mut().zip(held) {
                if *promised <= *held + 1 {
                    *promised = 0;
                }
            }
        }
    }

    fn lead(&self, state: &State, all: &mut Successors) {
        if state.last >= self.bounds.proposals + u8::from(self.bounds.is_stored) {
            return;
        }
        let config = self.newest_config(state);
        let number = state.last + 1;
        let registers = if self.bounds.has_versions { 2 } else { 1 };
        for register in [Register::Key, Register::Side].into_iter().take(registers) {
            for &quorum in &config.quorums {
                let learned = state.value(state.newest(config, register, quorum));
                for (write, value) in writes(state, register, learned) {
                    let mut after = *state;
                    after.last = number;
                    after.proposals[usize::from(number)] =
                        Proposal { register, value, config: state.config, is_chosen: false };
                    for node in members(quorum) {
                        after.nodes[node].promised[register as usize] = number;
                        after.nodes[node].config = state.config;
                    }
                    all.push((Step::Propose(write, quorum), after));
                }
            }
        }
    }

    fn control(&self, state: &State, all: &mut Successors) {
        let config = self.newest_config(state);
        if config.next.is_none() {
            return;
        }
        let has_reported = |node: &_| state.nodes[index(*node)].has_reported;
        if config.awaits_reports() && !config.place.goal().iter().all(has_reported) {
            return;
        }
        let mut nodes = state.nodes.map(|node| Node { compared: [false; 2], has_reported: false, ..node });
        if !self.bounds.has_lag {
            nodes = nodes.map(|node| Node { config: state.config + 1, poll: None, ..node });
        }
        all.push((Step::NextConfig, State { config: state.config + 1, nodes, ..*state }));
    }

    fn store_records(&self, state: &State, node: usize, all: &mut Successors) {
        if !self.bounds.has_lag && !self.is_voter(state, node) {
            return;
        }
        let own = state.nodes[node];
        let rules = self.rules(state, node);
        for (number, proposal) in state.proposed() {
            if number <= own.held[proposal.register as usize] {
                continue;
            }
            let is_acceptable = self.is_acceptable(state, node, number);
            let accepted = |file| self.accepted(state, node, number, file);
            let installed = |file| {
                changed(state, node, |own| {
                    own.held[proposal.register as usize] = number;
                    own.file = file;
                })
            };
            // A record without the body takes no claim.
            if proposal.value.seal().is_none() {
                all.extend(is_acceptable.then(|| (Step::Accept(node, number), accepted(own.file))));
                all.extend(proposal.is_chosen.then(|| (Step::Install(node, number), installed(own.file))));
                continue;
            }
            if own.poll.is_some() {
                continue;
            }
            let fetched = |need| if need == Need::FullCopy { Form::Full } else { rules.form() };
            if proposal.is_chosen {
                let file = own.file.filter(|_| rules.covers(own.file));
                all.push((
                    Step::Install(node, number),
                    installed(file.or(Some(fetched(rules.need_for_install())))),
                ));
            }
            if !is_acceptable {
                continue;
            }
            all.push((Step::AcceptWithCopy(node, number), accepted(Some(Form::Full))));
            match rules.need_for_accept(proposal) {
                _ if own.file == Some(Form::Full) => {}
                Need::FullCopy => {}
                Need::OwnShard => all.push((Step::Accept(node, number), accepted(Some(rules.form())))),
                Need::AllShards if rules.covers(own.file) => {
                    self.poll(state, node, Purpose::Accept(number), all);
                }
                Need::AllShards => {}
            }
        }
    }

    fn tend_file(&self, state: &State, node: usize, all: &mut Successors) {
        let rules = self.rules(state, node);
        let body = state.body_on(node);
        if !rules.covers(body.file) && self.is_voter(state, node) {
            all.push((Step::Seal(node), changed(state, node, |own| own.file = Some(rules.form()))));
        }
        if body.is_named && body.file == Some(Form::Full) && rules.form() != Form::Full {
            self.poll(state, node, Purpose::Shrink, all);
        }
        if body.is_named || body.file.is_none() {
            return;
        }
        if rules.is_relied_on() {
            self.poll(state, node, Purpose::Delete(state.last + 1), all);
        } else {
            all.push((Step::DeleteUnasked(node), changed(state, node, |own| own.file = None)));
        }
    }

    fn poll(&self, state: &State, node: usize, purpose: Purpose, all: &mut Successors) {
        if state.nodes.iter().filter(|node| node.poll.is_some()).count() < self.bounds.polls {
            let poll = Poll { purpose, config: state.nodes[node].config, answers: [None; _] };
            all.push((Step::Poll(node, purpose), changed(state, node, |own| own.poll = Some(poll))));
        }
    }

    fn continue_poll(&self, state: &State, node: usize, poll: &Poll, all: &mut Successors) {
        let ended = changed(state, node, |own| own.poll = None);
        all.push((Step::GiveUp(node), ended));
        let voters = self.configs[usize::from(poll.config)].quorum.voters().iter().copied().map(index);
        for voter in voters.filter(|voter| *voter != node && poll.answers[*voter].is_none()) {
            let rules = self.rules(state, voter);
            let answer = match poll.purpose {
                Purpose::Delete(_) => {
                    rules.denies(poll).then_some(state.nodes[voter].held[Register::Key as usize])
                }
                _ => rules.holds(poll).then_some(0),
            };
            if answer.is_some() {
                let mut poll = *poll;
                poll.answers[voter] = answer;
                all.push((Step::Answer(voter, node), changed(state, node, |own| own.poll = Some(poll))));
            }
        }
        let rules = self.rules(state, node);
        let decided = match poll.purpose {
            Purpose::Accept(number) => (self.is_acceptable(state, node, number) && rules.may_rely(poll))
                .then(|| self.accepted(&ended, node, number, ended.nodes[node].file)),
            Purpose::Shrink => {
                let shard = self.configs[usize::from(poll.config)].views[node].form();
                rules.may_shrink(poll).then(|| changed(&ended, node, |own| own.file = Some(shard)))
            }
            Purpose::Delete(fence) => {
                rules.may_delete(poll, fence).then(|| changed(&ended, node, |own| own.file = None))
            }
        };
        all.extend(decided.map(|after| (Step::Decide(node), after)));
    }

    fn follow_layout(&self, state: &State, node: usize, all: &mut Successors) {
        let own = state.nodes[node];
        if !self.is_voter(state, node) && own.held != [0; 2] {
            let forget = |own: &mut Node| {
                own.promised = [0, 1].map(|register| own.promised[register].max(own.held[register] + 1));
                own.held = [0; 2];
            };
            all.push((Step::Forget(node), changed(state, node, forget)));
        }
        if own.config < state.config {
            return all
                .push((Step::LearnConfig(node), changed(state, node, |own| own.config = state.config)));
        }
        let config = self.newest_config(state);
        let must_report = config.place.goal().contains(&id(node as u8)) && !own.has_reported;
        if !config.awaits_reports() || !must_report {
            return;
        }
        let registers =
            [Register::Key, Register::Side].into_iter().take(1 + usize::from(self.bounds.has_versions));
        let mut uncompared = registers.filter(|it| !own.compared[*it as usize]).peekable();
        if uncompared.peek().is_none() && self.rules(state, node).has_caught_up() {
            all.push((Step::Report(node), changed(state, node, |own| own.has_reported = true)));
        }
        for register in uncompared {
            for &sources in &self.sources[usize::from(state.config)][node] {
                let compared = compared(state, node, register, sources);
                all.extend(compared.map(|after| (Step::Compare(node, register, sources), after)));
            }
        }
    }

    fn is_acceptable(&self, state: &State, node: usize, number: Number) -> bool {
        let Proposal { register, config, .. } = state.proposals[usize::from(number)];
        let own = &state.nodes[node];
        let is_newer = number > own.held[register as usize] && number >= own.promised[register as usize];
        is_newer && config <= own.config && self.configs[usize::from(config)].quorum.contains(id(node as u8))
    }

    fn accepted(&self, state: &State, node: usize, number: Number, file: Option<Form>) -> State {
        let Proposal { register, config, .. } = state.proposals[usize::from(number)];
        let mut after = changed(state, node, |own| {
            own.held[register as usize] = number;
            own.promised[register as usize] = number;
            own.file = file;
        });
        let holders = self.nodes.iter().filter(|node| after.nodes[**node].held[register as usize] == number);
        let holders = holders.fold(0, |nodes, node| nodes | 1 << node);
        after.proposals[usize::from(number)].is_chosen |=
            self.configs[usize::from(config)].quorum.is_majority(|node| has(holders, node));
        after
    }

    /// By the newest config that the node knows.
    fn is_voter(&self, state: &State, node: usize) -> bool {
        self.configs[usize::from(state.nodes[node].config)].quorum.contains(id(node as u8))
    }

    fn newest_config(&self, state: &State) -> &Config {
        &self.configs[usize::from(state.config)]
    }

    fn rules<'a>(&'a self, state: &'a State, node: usize) -> Rules<'a> {
        Rules { mutant: self.mutant, configs: &self.configs, state, node }
    }
}

/// What a leader may propose for a register, by the steps of `docs/protocol.md`, "Versions".
fn writes(state: &State, register: Register, learned: Value) -> Vec<(Write, Value)> {
    let number = state.last + 1;
    let chosen = || state.proposed().filter(|(_, proposal)| proposal.is_chosen);
    let mut writes = vec![(Write::Rewrite(register), learned)];
    if register == Register::Key {
        writes.extend((learned != Value::Other).then_some((Write::Purge, Value::Other)));
        let put = (Write::Put, Value::Current { seal: number, revision: number });
        writes.extend(match learned {
            Value::Keeps { seal } => vec![(Write::Undelete, Value::Current { seal, revision: number })],
            Value::Current { seal, revision }
                if chosen().any(|(_, it)| it.value == Value::Copy { seal, revision }) =>
            {
                vec![put, (Write::Overwrite, Value::Keeps { seal })]
            }
            _ => vec![put],
        });
        return writes;
    }
    let stamp = if let Value::Copy { revision, .. } = learned { revision } else { 0 };
    for (saved, proposal) in chosen() {
        if let Value::Current { seal, revision } = proposal.value
            && revision > stamp
        {
            writes.push((Write::Save(saved), Value::Copy { seal, revision }));
        }
    }
    let is_garbage = match chosen().rfind(|(_, it)| it.register == Register::Key).map(|(_, it)| it.value) {
        Some(Value::Keeps { .. }) => false,
        Some(Value::Current { revision, .. }) => revision > stamp,
        _ => true,
    };
    writes.extend((stamp > 0 && is_garbage).then_some((Write::Collect, Value::Other)));
    writes
}

/// A next replica closes the move on its `sources`, and finds that it has their newest record, which is chosen.
fn compared(state: &State, node: usize, register: Register, sources: Nodes) -> Option<State> {
    let held = state.nodes[node].held[register as usize];
    let is_newest = members(sources).all(|source| state.nodes[source].held[register as usize] <= held);
    if !is_newest || !state.proposals[usize::from(held)].is_chosen {
        return None;
    }
    let opening = 1 + state.proposed().filter(|(_, it)| it.config < state.config).count() as Number;
    let mut after = changed(state, node, |own| own.compared[register as usize] = true);
    for closed in members(sources | 1 << node) {
        let closed = &mut after.nodes[closed];
        closed.promised = closed.promised.map(|promised| promised.max(opening));
        closed.config = state.config;
    }
    Some(after)
}

fn changed(state: &State, node: usize, change: impl FnOnce(&mut Node)) -> State {
    let mut after = *state;
    change(&mut after.nodes[node]);
    after
}
