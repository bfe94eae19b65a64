//! The leader of one partition: it orders the writes of each key, different keys in parallel.
//!
//! Something happened goes in (`begin`, `on_*`), effects come out, to be performed in any order. Messages may be lost,
//! late, doubled and reordered. It keeps no clock: `on_tick` sends again what was not answered, `on_expired` ends a
//! request whose deadline passed.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::Code;
use crate::ids::{NodeId, ObjectName, OpId};
use crate::limit::Limit;
use crate::register::counted::{Counted, Counts};
use crate::register::decide::{Answer, Current, Decision, Request, decide};
use crate::register::digest::Digest;
use crate::register::phase::Phase;
use crate::register::quorum::Quorum;
use crate::register::slot::{Busy, Held, Known, Slot, resend};
use crate::sometimes;
use crate::term::{Ballot, Term};

mod tombstones;

pub use crate::register::message::{AcceptReply, Effect, LearnReply, Token};

/// Keys remembered per partition before the oldest idle ones are forgotten (and learnt again when needed). With 1024
/// partitions and about 1 kB a key this stays below 60 MB on a node that leads everything.
pub const SLOTS_REMEMBERED_MAX: usize = 48;
const SLOTS_REMEMBERED: Limit = Limit::new("remembered keys", SLOTS_REMEMBERED_MAX, 1);
/// Keys with unfinished business per partition; beyond it requests are refused as overload.
pub const SLOTS_MAX: usize = 4096;
/// Requests waiting on one key; beyond it they are refused as overload.
pub const QUEUE_MAX: usize = 1024;
/// Proposals that nobody waits for and too few replicas acknowledge. They keep their bodies, so they are bounded: a
/// leader with more of them has no majority and ends its term, which lets it drop them.
pub const ORPHANS_MAX: usize = 32;
/// Ticks after which a leader ends its term because of such proposals, of which none was chosen meanwhile: some five
/// seconds. They would be sent for as long as a majority is away, or has no room for them.
pub const ORPHAN_TICKS_MAX: u8 = 100;
/// Ticks without progress before messages are sent again.
const RESEND_TICKS: u8 = 2;
/// Ticks after which a candidate does not wait for its own disk any longer: some two seconds. A disk that takes longer
/// for a sync is no leader's; a shorter limit would leave a cluster of slow disks without any.
const OWN_PROMISE_TICKS: u8 = 40;

const _: () = assert!(ORPHANS_MAX < SLOTS_REMEMBERED_MAX && SLOTS_REMEMBERED_MAX < SLOTS_MAX);

/// One partition's leader, or the standby for it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Leader {
    me: NodeId,
    quorum: Arc<Quorum>,
    /// The highest term heard of. Invariant: >= every term this node ever prepared.
    highest: Term,
    phase: Phase,
    /// Counts proposals and questions in the current term: no number is given twice.
    counter: u64,
    slots: BTreeMap<ObjectName, Box<Slot>>,
    /// Keys in the order in which they came, for forgetting.
    arrival: VecDeque<ObjectName>,
    /// The key of each unanswered request.
    tokens: BTreeMap<Token, ObjectName>,
    /// Keys with a proposal under way and no request, or only such as wait for it: sent on every tick until it is
    /// chosen, so that a key is not left half written.
    orphans: BTreeSet<ObjectName>,
    /// Ticks since there are such keys, or since the last of them was chosen.
    orphan_ticks: u8,
    /// Operations up to this id may have taken effect on keys of which nothing is held any more.
    forgotten: OpId,
    /// What was counted, where somebody wants to know it.
    counts: Counts,
}

impl Leader {
    /// A standby. `promised` is this node's durable promise: every term it leads in will be above it.
    pub fn new(me: NodeId, quorum: Arc<Quorum>, promised: Term) -> Self {
        Self {
            me,
            quorum,
            highest: promised,
            phase: Phase::Standby,
            counter: 0,
            slots: BTreeMap::new(),
            arrival: VecDeque::new(),
            tokens: BTreeMap::new(),
            orphans: BTreeSet::new(),
            orphan_ticks: 0,
            forgotten: OpId::default(),
            counts: Counts::default(),
        }
    }

    /// From now on keeps what it counts, for [`Self::take_counts`].
    pub fn keep_counts(&mut self) {
        self.counts.keep();
    }

    /// What was counted since the last call, in order. Nothing without [`Self::keep_counts`].
    pub fn take_counts(&mut self) -> Vec<Counted> {
        self.counts.take()
    }

    /// The term it leads in.
    pub fn leading(&self) -> Option<Term> {
        match self.phase {
            Phase::Leading { term, .. } => Some(term),
            Phase::Standby | Phase::Preparing { .. } => None,
        }
    }

    /// Whether it leads or is about to.
    pub fn is_active(&self) -> bool {
        self.phase != Phase::Standby
    }

    /// The highest term heard of; its node is the likely leader.
    pub fn highest(&self) -> Term {
        self.highest
    }

    /// The voters.
    pub fn quorum(&self) -> &Arc<Quorum> {
        &self.quorum
    }

    /// Whether `on_tick` may have something to send.
    pub fn is_waiting(&self) -> bool {
        matches!(self.phase, Phase::Preparing { .. }) || !self.tokens.is_empty() || !self.orphans.is_empty()
    }

    /// Takes over: asks for promises of a term above all it has heard of. Nothing when it leads already, is no voter,
    /// or has heard of a newer config: a term counts the majorities of its own config's voters, and these are not
    /// known.
    pub fn campaign(&mut self, effects: &mut Vec<Effect>) {
        let may_lead = self.quorum.contains(self.me) && self.highest.config <= self.quorum.config();
        if self.is_active() || !may_lead {
            sometimes!(!may_lead, "a node that has heard of a newer config than it knows does not campaign");
            return;
        }
        let predecessor = self.highest.node;
        sometimes!(
            predecessor != self.me && self.highest != Term::ZERO,
            "a node takes over from another leader"
        );
        sometimes!(predecessor == self.me, "a node leads again after a term of its own");
        let term = self.highest.next(self.quorum.config(), self.me);
        self.highest = term;
        self.counter = 0;
        self.phase = Phase::Preparing { term, promised_by: BTreeMap::new(), ticks: 0 };
        effects.push(Effect::Prepare { to: self.me, term });
    }

    /// The own replica cannot promise `term`, for want of room or of its memory: somebody else must lead.
    pub fn on_unable(&mut self, term: Term, effects: &mut Vec<Effect>) {
        if matches!(self.phase, Phase::Preparing { term: preparing, .. } if preparing == term) {
            sometimes!("a candidate finds no room for its own promise");
            self.step_down(term, effects);
        }
    }

    /// This node's durable promise is at least `promised`: it may have been given to another candidate.
    pub fn on_heard(&mut self, promised: Term) {
        self.highest = self.highest.max(promised);
    }

    /// The own replica has promised `term` to another candidate: who does not lead yet leaves it the lead. Its own term
    /// can come to nothing any more, and who waits for it would wait until a peer says so.
    pub fn on_outbid(&mut self, term: Term, effects: &mut Vec<Effect>) {
        if self.leading().is_none() {
            self.on_term(term, effects);
        }
        self.on_heard(term);
    }

    /// A request for this partition's leader. Takes over when it does not lead.
    pub fn begin(&mut self, token: Token, name: &ObjectName, request: Request, effects: &mut Vec<Effect>) {
        self.campaign(effects);
        if !self.is_active() {
            effects.push(Effect::Answer { token, answer: Answer::NotLeader(self.highest) });
            return;
        }
        if !self.slots.contains_key(name) {
            self.forget_some();
            if self.slots.len() >= SLOTS_MAX {
                effects.push(Effect::Answer { token, answer: Answer::Refused(Code::Overloaded) });
                return;
            }
            self.slots.insert(name.clone(), Box::new(Slot::new()));
            self.arrival.push_back(name.clone());
        }
        let slot = self.slots.get_mut(name).expect("it was there or just inserted");
        if slot.waiting() >= QUEUE_MAX {
            effects.push(Effect::Answer { token, answer: Answer::Refused(Code::Overloaded) });
            return;
        }
        sometimes!(slot.busy != Busy::Idle, "a request comes while another one is under way on its key");
        // Who only wants to know waits for it: proposed anew, it would begin from nothing each time that somebody asks.
        if request != Request::Resolve && slot.queue.is_empty() && slot.build_on_proposal() {
            let orphan = self.orphans.remove(name);
            sometimes!(orphan, "a request builds on a proposal that nobody waits for any more");
            sometimes!(!orphan, "a request builds on a proposal that only readers wait for");
        }
        slot.enqueue(token, request, self.counter);
        self.tokens.insert(token, name.clone());
        self.drive(name, effects);
    }

    /// `from` answered a prepare: `promised` is what it has promised now, `holds` what it held of the partition then.
    pub fn on_promised(&mut self, from: NodeId, promised: Term, holds: Digest, effects: &mut Vec<Effect>) {
        let Phase::Preparing { term, promised_by, .. } = &mut self.phase else {
            return self.on_term(promised, effects);
        };
        if promised != *term {
            return self.on_term(promised, effects);
        }
        let is_new = promised_by.insert(from, holds).is_none();
        let term = *term;
        // Its own promise is what keeps it from using the term again after a restart.
        let Some(own) = promised_by.get(&self.me).copied() else { return };
        if self.quorum.is_majority(|node| promised_by.contains_key(&node)) {
            let caught_up = self.quorum.is_majority(|node| promised_by.get(&node) == Some(&own));
            sometimes!(!caught_up, "a new leader does not hold what a majority holds");
            self.counts.note(|| Counted::Led { term, promised_by: promised_by.keys().copied().collect() });
            self.phase = Phase::Leading { term, caught_up };
            let names: Vec<_> = self.slots.keys().cloned().collect();
            for name in names {
                self.drive(&name, effects);
            }
        } else if is_new && from == self.me {
            let others = self.quorum.voters().iter().filter(|to| **to != self.me);
            effects.extend(others.map(|to| Effect::Prepare { to: *to, term }));
        }
    }

    /// `from` answered the `question` about what it holds of `name`, in `term`.
    pub fn on_learned(
        &mut self,
        from: NodeId,
        name: &ObjectName,
        term: Term,
        question: u64,
        reply: LearnReply,
        effects: &mut Vec<Effect>,
    ) {
        let holds = match reply {
            LearnReply::Refused(higher) => return self.on_term(higher, effects),
            LearnReply::Holds(holds) => Some(holds.map(|(ballot, record)| Held { ballot, record })),
            LearnReply::Lost => None,
        };
        if self.leading() != Some(term) {
            return;
        }
        if let Some(Some(held)) = &holds
            && held.ballot.term > term
        {
            sometimes!("a leader is shown a record of a higher term than its own");
            return self.on_term(held.ballot.term, effects);
        }
        let Some(slot) = self.slots.get_mut(name) else { return };
        match (&mut slot.busy, holds) {
            (Busy::Learning { question: asked, own: true, .. }, Some(holds))
                if *asked == question && from == self.me =>
            {
                sometimes!("a caught up leader learns a key from its own replica alone");
                // Nobody else was asked, so it does not confirm the term.
                holds.iter().for_each(|held| self.counts.note(|| Counted::chosen(name, held, [])));
                slot.known = Known::Chosen(holds);
            }
            (Busy::Learning { question: asked, replies, lost, .. }, holds) if *asked == question => {
                sometimes!(holds.is_none(), "a leader is told that a replica has lost what it held of a key");
                match holds {
                    Some(holds) => drop(replies.insert(from, holds)),
                    None => drop(lost.insert(from)),
                }
                if !slot.has_learnt(&self.quorum, name, term, &mut self.counts) {
                    return;
                }
            }
            (Busy::Fetching { question: asked, ballot, replies }, Some(holds)) if *asked == question => {
                match holds {
                    Some(whole) if whole.ballot == *ballot && whole.record.is_whole() => {
                        sometimes!("the whole of a half written record is fetched, to be completed");
                        slot.known.complete(whole);
                    }
                    // A damaged copy: somebody else, or the next try, must help.
                    Some(head) if head.ballot == *ballot => return,
                    other => {
                        replies.insert(from, other);
                        let majority = self.quorum.is_majority(|node| replies.contains_key(&node));
                        if !majority || matches!(slot.known, Known::Chosen(_)) {
                            return;
                        }
                        // A majority has promised this term and does not hold it: it was not chosen and will not be.
                        self.counts.note(|| Counted::confirmed(name, term, question, replies.keys()));
                        slot.known = Known::assess(&self.quorum, replies, name, &mut self.counts);
                        slot.confirmed = question;
                    }
                }
            }
            (_, None) => return,
            _ => {
                sometimes!("an answer comes to a question that is not asked any more");
                return;
            }
        }
        slot.busy = Busy::Idle;
        self.drive(name, effects);
    }

    /// `from` answered the accept of `name` under `ballot`.
    pub fn on_accepted(
        &mut self,
        from: NodeId,
        name: &ObjectName,
        ballot: Ballot,
        reply: AcceptReply,
        effects: &mut Vec<Effect>,
    ) {
        match reply {
            AcceptReply::Refused(higher) => return self.on_term(higher, effects),
            // Within our own term it only says that this accept came late.
            AcceptReply::Superseded(higher) => {
                sometimes!("a proposal comes to a replica after a higher one");
                return self.on_term(higher.term, effects);
            }
            AcceptReply::Accepted => {}
        }
        let Some(slot) = self.slots.get_mut(name) else { return };
        if from == self.me && slot.missing_here == Some(ballot) {
            slot.missing_here = None;
        }
        let Busy::Accepting { held, votes, answer } = &mut slot.busy else { return };
        if held.ballot != ballot {
            sometimes!("an acknowledgement comes for an older proposal than the one under way");
            return;
        }
        votes.insert(from);
        if !self.quorum.is_majority(|node| votes.contains(&node)) {
            return;
        }
        let head = Held { ballot, record: Arc::new(held.record.head()) };
        slot.missing_here = (!votes.contains(&self.me)).then_some(ballot);
        let answer = answer.take();
        let others = answer.is_none() && head.record.version.0.term != ballot.term;
        sometimes!(others, "a leader completes a record that another leader proposed");
        self.counts.note(|| Counted::chosen(name, &head, votes.iter().copied()));
        slot.known = Known::Chosen(Some(head));
        slot.busy = Busy::Idle;
        slot.confirmed = ballot.seq;
        if self.orphans.remove(name) {
            sometimes!("a proposal that nobody waits for any more is chosen after all");
            self.orphan_ticks = 0;
        }
        if let Some((token, answer)) = answer {
            slot.note_passed();
            self.tokens.remove(&token);
            effects.push(Effect::Answer { token, answer });
        }
        self.drive(name, effects);
    }

    /// Time passed (some tens of milliseconds): sends again what was not answered.
    pub fn on_tick(&mut self, effects: &mut Vec<Effect>) {
        if let Phase::Preparing { term, promised_by, ticks } = &mut self.phase {
            *ticks = ticks.wrapping_add(1);
            let own = promised_by.contains_key(&self.me);
            if !own && *ticks >= OWN_PROMISE_TICKS {
                return self.step_down(self.highest, effects);
            }
            if ticks.is_multiple_of(RESEND_TICKS) {
                sometimes!("a candidate asks again for promises that were not given");
                let silent = self.quorum.voters().iter().filter(|node| !promised_by.contains_key(node));
                let asked = silent.filter(|node| own || **node == self.me);
                effects.extend(asked.map(|to| Effect::Prepare { to: *to, term: *term }));
            }
        }
        let Phase::Leading { term, .. } = self.phase else { return };
        self.orphan_ticks = if self.orphans.is_empty() { 0 } else { self.orphan_ticks + 1 };
        if self.orphan_ticks >= ORPHAN_TICKS_MAX {
            return self.step_down(self.highest, effects);
        }
        let names: BTreeSet<_> = self.tokens.values().chain(&self.orphans).cloned().collect();
        for name in names {
            let Some(slot) = self.slots.get_mut(&name) else { continue };
            slot.quiet_ticks += 1;
            if slot.quiet_ticks >= RESEND_TICKS {
                slot.quiet_ticks = 0;
                sometimes!(slot.busy != Busy::Idle, "a leader sends again what was not answered");
                // The own copy cannot be read, it seems: the others must do.
                if let Busy::Learning { own, .. } = &mut slot.busy {
                    *own = false;
                }
                resend(self.me, &self.quorum, &name, term, slot, effects);
            }
        }
    }

    /// The deadline of a request passed.
    pub fn on_expired(&mut self, token: Token, effects: &mut Vec<Effect>) {
        let Some(name) = self.tokens.remove(&token) else { return };
        let Some(slot) = self.slots.get_mut(&name) else { return };
        let has_proposed = slot.busy.has_proposed(token);
        let was_first = has_proposed || slot.queue.front().is_some_and(|first| first.token == token);
        if has_proposed {
            sometimes!("the deadline of a request passes after its proposal was sent");
            effects.push(Effect::Answer { token, answer: Answer::OutcomeUnknown });
            if let Busy::Accepting { answer, .. } = &mut slot.busy {
                *answer = None;
            }
        } else {
            sometimes!("the deadline of a request passes before anything was proposed for it");
            let crowded = slot.withdraw(token).is_some_and(|waited| waited.passed);
            sometimes!(crowded, "a request waits for others on its key until its deadline");
            let answer = if crowded { Answer::Crowded } else { Answer::Unavailable };
            effects.push(Effect::Answer { token, answer });
        }
        // What was proposed is neither success nor failure: what changes the key next builds on it.
        if was_first && !slot.queue.is_empty() && slot.build_on_proposal() {
            self.orphans.remove(&name);
        }
        if slot.waiting() == 0 {
            match &slot.busy {
                // Nobody sends the question again: the next request asks its own.
                Busy::Learning { .. } | Busy::Fetching { .. } => slot.busy = Busy::Idle,
                Busy::Accepting { answer: None, .. } => _ = self.orphans.insert(name.clone()),
                Busy::Accepting { .. } | Busy::Idle => {}
            }
        }
        self.drive(&name, effects);
        if self.orphans.len() > ORPHANS_MAX {
            self.step_down(self.highest, effects);
        }
    }

    /// Stops leading and hands every request back, towards the node of `higher` (its own term, perhaps: whoever begins
    /// again prepares a new one, which fences what this one left behind). What was proposed may yet be completed by
    /// whoever leads next.
    pub fn step_down(&mut self, higher: Term, effects: &mut Vec<Effect>) {
        self.highest = self.highest.max(higher);
        self.phase = Phase::Standby;
        let slots = core::mem::take(&mut self.slots);
        self.arrival.clear();
        self.orphans.clear();
        for (token, name) in core::mem::take(&mut self.tokens) {
            let proposed = slots.get(&name).is_some_and(|slot| slot.busy.has_proposed(token));
            sometimes!(proposed, "a leadership ends while a proposal of it is half written");
            sometimes!(!proposed, "a leadership ends while a request waits that proposed nothing yet");
            let answer = if proposed { Answer::OutcomeUnknown } else { Answer::NotLeader(higher) };
            effects.push(Effect::Answer { token, answer });
        }
    }

    /// The layout changed the partition's voters: whoever leads next does so in the new config.
    pub fn reconfigure(&mut self, quorum: Arc<Quorum>, effects: &mut Vec<Effect>) {
        sometimes!(self.is_active(), "the layout changes the voters of a partition under its leader");
        sometimes!(
            !self.tokens.is_empty(),
            "the config of a partition changes between a request and its answer"
        );
        self.quorum = quorum;
        self.step_down(self.highest, effects);
        if self.highest.config > self.quorum.config() {
            // It may never come, and would keep this node from leading for ever. Who has promised it says so again.
            self.highest = Term::opening(self.quorum.config());
        }
    }

    /// Somebody told of a term.
    fn on_term(&mut self, term: Term, effects: &mut Vec<Effect>) {
        let mine = match &self.phase {
            Phase::Standby => None,
            Phase::Preparing { term, .. } | Phase::Leading { term, .. } => Some(*term),
        };
        if mine.is_some_and(|mine| term > mine) {
            sometimes!(self.leading().is_some(), "a leader hears of a higher term");
            sometimes!(self.leading().is_none(), "a candidate hears of a higher term before it leads");
            self.step_down(term, effects);
        }
        self.highest = self.highest.max(term);
    }

    /// Takes the key as far as it goes without another message.
    fn drive(&mut self, name: &ObjectName, effects: &mut Vec<Effect>) {
        let Phase::Leading { term, caught_up } = self.phase else { return };
        let Some(slot) = self.slots.get_mut(name) else { return };
        while slot.busy == Busy::Idle {
            slot.quiet_ticks = 0;
            slot.answer_lookers(&mut self.tokens, effects);
            // Who only looks needs a question, or a completion, where no write does the same.
            let Some(front) = slot.queue.front().or(slot.lookers.front()) else {
                slot.release_queues();
                // One of this term that is known by its head alone was forgotten, and so it was chosen.
                if let Known::Proposed(held) = &slot.known
                    && held.ballot.term == term
                    && held.record.is_whole()
                {
                    sometimes!("a proposal is sent again although nobody waits for it any more");
                    slot.busy = Busy::accepting(held.clone(), None);
                    self.orphans.insert(name.clone());
                }
                return;
            };
            if slot.known == Known::Unknown {
                self.counter += 1;
                slot.rounds += 1;
                slot.busy = Busy::learning(self.counter, caught_up);
                return resend(self.me, &self.quorum, name, term, slot, effects);
            }
            let ballot = Ballot { term, seq: self.counter + 1 };
            // What must be accepted by a majority before this request can go on, and whose answer that then is.
            let current = Current { record: slot.known.record(), forgotten: self.forgotten };
            let (record, answer) = match decide(current, &front.request, ballot) {
                Decision::Now(answer) => {
                    slot.answer_front(&mut self.tokens, answer, effects);
                    continue;
                }
                Decision::WhenChosen(answer) => match &slot.known {
                    Known::Proposed(held) => {
                        sometimes!(
                            "an answer waits until the half written record that it speaks of is completed"
                        );
                        if held.ballot.term == term && held.record.is_whole() {
                            // This term's own: whom it was sent to may be about to answer.
                            slot.busy = Busy::accepting(held.clone(), None);
                            return resend(self.me, &self.quorum, name, term, slot, effects);
                        }
                        (held.record.clone(), None)
                    }
                    // Steps for an outdated record only cost time: the change is decided anew after them.
                    Known::Chosen(_) if matches!(answer, Answer::Needs(_)) => {
                        slot.answer_front(&mut self.tokens, answer, effects);
                        continue;
                    }
                    Known::Chosen(_) if !slot.is_confirmed(front.since) => {
                        sometimes!(
                            "a leader asks a majority whether it still leads before it answers from memory"
                        );
                        self.counter += 1;
                        slot.rounds += 1;
                        slot.busy = Busy::learning(self.counter, false);
                        return resend(self.me, &self.quorum, name, term, slot, effects);
                    }
                    Known::Chosen(_) => {
                        slot.answer_front(&mut self.tokens, answer, effects);
                        continue;
                    }
                    Known::Unknown => unreachable!("an unknown record is learnt before anything is decided"),
                },
                Decision::Apply(record, answer) => {
                    let half_written = matches!(slot.known, Known::Proposed(_));
                    sometimes!(half_written, "a new record is built on one that may not be chosen");
                    (record, Some((front.token, answer)))
                }
            };
            self.counter += 1;
            slot.rounds += 1;
            slot.busy = match (&slot.known, record.is_whole()) {
                (Known::Chosen(Some(held)) | Known::Proposed(held), false) => {
                    sometimes!("only the head of a record is known that must be written again");
                    Busy::Fetching { question: self.counter, ballot: held.ballot, replies: BTreeMap::new() }
                }
                _ => {
                    if answer.is_some() {
                        slot.queue.pop_front();
                    }
                    Busy::accepting(Held { ballot, record }, answer)
                }
            };
            resend(self.me, &self.quorum, name, term, slot, effects);
        }
    }

    /// Makes room: idle keys go, oldest first. A proposal of this term is never idle, and must not be forgotten: a
    /// question would not fence it.
    fn forget_some(&mut self) {
        for _ in 0..self.arrival.len() {
            if self.slots.len() < SLOTS_REMEMBERED.get() {
                return;
            }
            let Some(name) = self.arrival.pop_front() else { return };
            let Some(slot) = self.slots.get(&name) else { continue };
            if slot.is_idle() {
                if slot.missing_here.is_some()
                    && let Phase::Leading { caught_up, .. } = &mut self.phase
                {
                    // The own replica's word would be out of date.
                    *caught_up = false;
                }
                self.slots.remove(&name);
            } else {
                self.arrival.push_back(name);
            }
        }
    }
}
