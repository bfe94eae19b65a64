//! What a leader knows and does about one key.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{NodeId, ObjectName};
use crate::record::Record;
use crate::register::counted::{Counted, Counts};
use crate::register::decide::{Answer, Request};
use crate::register::leader::QUEUE_MAX;
use crate::register::message::{Effect, Token};
use crate::register::quorum::Quorum;
use crate::sometimes;
use crate::term::{Ballot, Term};

/// Questions and proposals on a key after which a request that waits there is not overtaken any more: as many as a full
/// queue takes. With fewer, small ids would be held up by those who have merely waited for their turn in it.
const OVERTAKEN_MAX: u64 = QUEUE_MAX as u64;

/// A record and the ballot it was accepted under.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Held {
    pub(super) ballot: Ballot,
    pub(super) record: Arc<Record>,
}

/// The key's current record, as far as this leader knows.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Known {
    /// Must be learnt first.
    Unknown,
    /// Chosen (`None`: nothing is). Kept as a head: no body.
    Chosen(Option<Held>),
    /// The highest proposal that may be chosen: the next record builds on it, and nobody sees it before it is.
    Proposed(Held),
}

impl Known {
    pub(super) fn record(&self) -> Option<&Record> {
        match self {
            Self::Unknown | Self::Chosen(None) => None,
            Self::Chosen(Some(held)) | Self::Proposed(held) => Some(&held.record),
        }
    }

    /// A majority answered a question: `assessed`. What is known to be chosen stays so when fewer were seen to hold it.
    pub(super) fn learn(&mut self, assessed: Self) {
        let stays = match (&*self, &assessed) {
            (Self::Chosen(Some(known)), Self::Chosen(Some(held)) | Self::Proposed(held)) => {
                known.ballot >= held.ballot
            }
            _ => false,
        };
        sometimes!(stays, "a leader is shown less than what it knows to be chosen");
        if !stays {
            *self = assessed;
        }
    }

    /// The whole of the record whose head is known has come.
    pub(super) fn complete(&mut self, whole: Held) {
        match self {
            Self::Chosen(Some(held)) | Self::Proposed(held) if held.ballot == whole.ballot => *held = whole,
            _ => unreachable!("only a known record's body is fetched, and it stays known meanwhile"),
        }
    }

    /// Judges what a majority holds.
    pub(super) fn assess(
        quorum: &Quorum,
        replies: &BTreeMap<NodeId, Option<Held>>,
        name: &ObjectName,
        counts: &mut Counts,
    ) -> Self {
        let counts_of = |(node, held): (&NodeId, &Held)| quorum.counted(*node, held.ballot) == held.ballot;
        let held = replies.iter().filter_map(|(node, held)| Some((node, held.as_ref()?)));
        let Some((_, highest)) = held.filter(|of| counts_of(*of)).max_by_key(|(_, held)| held.ballot) else {
            return Self::Chosen(None);
        };
        let agrees = |node| {
            let held = replies.get(&node).and_then(Option::as_ref);
            held.is_some_and(|held| held.ballot == highest.ballot)
        };
        if quorum.is_chosen(highest.ballot, agrees) {
            let holders = replies.keys().copied().filter(|node| agrees(*node));
            counts.note(|| Counted::chosen(name, highest, holders));
            Self::Chosen(Some(highest.clone()))
        } else {
            sometimes!("a leader learns of a record that may be on a minority only");
            Self::Proposed(highest.clone())
        }
    }
}

/// What is under way for a key: one thing at a time.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Busy {
    /// Nothing.
    Idle,
    /// Asking a majority what they hold. Only replies to this very question count: an older one may have been answered
    /// before this leader's own accepts. `lost`: who answers and has lost what it held. `own`: only the own replica is
    /// asked, which holds what a majority does.
    Learning { question: u64, replies: BTreeMap<NodeId, Option<Held>>, lost: BTreeSet<NodeId>, own: bool },
    /// The record under `ballot` must be accepted again, and only its head is known: asking for the whole. `replies`
    /// are of those who do not hold it (any more).
    Fetching { question: u64, ballot: Ballot, replies: BTreeMap<NodeId, Option<Held>> },
    /// Waiting for a majority of acknowledgements. Without `answer` it completes what another proposed, or what nobody
    /// waits for any more.
    Accepting { held: Held, votes: BTreeSet<NodeId>, answer: Option<(Token, Answer)> },
}

impl Busy {
    pub(super) fn learning(question: u64, own: bool) -> Self {
        Self::Learning { question, replies: BTreeMap::new(), lost: BTreeSet::new(), own }
    }

    pub(super) fn accepting(held: Held, answer: Option<(Token, Answer)>) -> Self {
        Self::Accepting { held, votes: BTreeSet::new(), answer }
    }

    /// Whether what is under way is the request's own record: it may have happened.
    pub(super) fn has_proposed(&self, token: Token) -> bool {
        matches!(self, Self::Accepting { answer: Some((of, _)), .. } if *of == token)
    }
}

/// A request that waits for its turn on the key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Waiting {
    pub(super) token: Token,
    pub(super) request: Request,
    /// The leader's counter when it came: what was begun under a higher number was begun later.
    pub(super) since: u64,
    /// The key's rounds when it came.
    since_round: u64,
    /// Another one was carried out since.
    pub(super) passed: bool,
}

/// One key's place in the leader's memory.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Slot {
    pub(super) known: Known,
    pub(super) busy: Busy,
    /// The number of the last question or proposal that a majority answered. All of them stood by the term then.
    pub(super) confirmed: u64,
    /// Questions and proposals on this key.
    pub(super) rounds: u64,
    /// Who waits for a turn.
    pub(super) queue: VecDeque<Waiting>,
    /// Who only wants to know, in the order of arrival: whatever is chosen next answers them all.
    pub(super) lookers: VecDeque<Waiting>,
    /// The last proposal that was chosen without the own replica, which has not acknowledged it yet.
    pub(super) missing_here: Option<Ballot>,
    /// Ticks since the last message of what is under way.
    pub(super) quiet_ticks: u8,
}

impl Slot {
    pub(super) fn new() -> Self {
        Self {
            known: Known::Unknown,
            busy: Busy::Idle,
            confirmed: 0,
            rounds: 0,
            queue: VecDeque::new(),
            lookers: VecDeque::new(),
            missing_here: None,
            quiet_ticks: 0,
        }
    }

    /// Whether enough have answered what is asked: a majority, so that the term still holds, and so many of them know
    /// what they hold that nothing chosen is missed. Then it is known.
    pub(super) fn has_learnt(
        &mut self,
        quorum: &Quorum,
        name: &ObjectName,
        term: Term,
        counts: &mut Counts,
    ) -> bool {
        let Busy::Learning { question, replies, lost, .. } = &self.busy else { return false };
        let has_answered = |node| replies.contains_key(&node) || lost.contains(&node);
        if !quorum.is_majority(has_answered) || !quorum.is_informed(|node| replies.contains_key(&node)) {
            return false;
        }
        counts.note(|| Counted::confirmed(name, term, *question, replies.keys().chain(lost)));
        self.known.learn(Known::assess(quorum, replies, name, counts));
        self.confirmed = *question;
        true
    }

    /// How many requests wait.
    pub(super) fn waiting(&self) -> usize {
        self.queue.len() + self.lookers.len()
    }

    /// Whether nothing is under way and nobody waits.
    pub(super) fn is_idle(&self) -> bool {
        self.busy == Busy::Idle && self.waiting() == 0
    }

    /// An empty queue's buffer is larger than all else that is remembered of a key.
    pub(super) fn release_queues(&mut self) {
        self.queue.shrink_to_fit();
        self.lookers.shrink_to_fit();
    }

    /// Whether a majority stood by the term after a request came. A deposed leader does not know that it is: what it
    /// remembers is true now only then.
    pub(super) fn is_confirmed(&self, since: u64) -> bool {
        self.confirmed > since
    }

    /// Has a request wait for its turn: operations in the order of their ids, since a key forgets small ones first. On
    /// a hot key, who waited long would else be told that the id is too old by then. Nobody overtakes a renewal,
    /// nor one that came long before: whose clock is ahead would wait for ever. Who only looks has no turn, and holds up
    /// nobody.
    pub(super) fn enqueue(&mut self, token: Token, request: Request, since: u64) {
        let (op, round) = (request.op(), self.rounds);
        let looks = request == Request::Resolve;
        let waiting = Waiting { token, request, since, since_round: round, passed: false };
        if looks {
            return self.lookers.push_back(waiting);
        }
        let comes_later = |other: &Waiting| {
            let has_larger_id = matches!((other.request.op(), op), (Some(other), Some(op)) if other > op);
            has_larger_id && round - other.since_round < OVERTAKEN_MAX
        };
        let before = self.queue.iter().rposition(|other| !comes_later(other));
        self.queue.insert(before.map_or(0, |at| at + 1), waiting);
    }

    /// Takes out a request whose asker has gone.
    pub(super) fn withdraw(&mut self, token: Token) -> Option<Waiting> {
        [&mut self.queue, &mut self.lookers].into_iter().find_map(|requests| {
            let at = requests.iter().position(|waiting| waiting.token == token)?;
            requests.remove(at)
        })
    }

    /// A request was carried out: the others wait for a leader that is busy, not gone.
    pub(super) fn note_passed(&mut self) {
        self.queue.iter_mut().chain(&mut self.lookers).for_each(|waiting| waiting.passed = true);
    }

    /// What is proposed, and no change waits for, need not be chosen first: the next record can be built on it.
    pub(super) fn build_on_proposal(&mut self) -> bool {
        let Busy::Accepting { held, answer: None, .. } = &self.busy else { return false };
        self.known = Known::Proposed(held.clone());
        self.busy = Busy::Idle;
        true
    }

    /// Tells those who only want to know what is chosen, if that is certain.
    pub(super) fn answer_lookers(
        &mut self,
        tokens: &mut BTreeMap<Token, ObjectName>,
        effects: &mut Vec<Effect>,
    ) {
        let Known::Chosen(held) = &self.known else { return };
        let chosen = held.as_ref().map(|held| (held.ballot, held.record.clone()));
        while let Some(looker) = self.lookers.front()
            && self.is_confirmed(looker.since)
        {
            sometimes!(!self.queue.is_empty(), "who only looks is answered while others wait to write");
            tokens.remove(&looker.token);
            effects.push(Effect::Answer { token: looker.token, answer: Answer::Chosen(chosen.clone()) });
            self.lookers.pop_front();
        }
    }

    /// Answers the request whose turn it is.
    pub(super) fn answer_front(
        &mut self,
        tokens: &mut BTreeMap<Token, ObjectName>,
        answer: Answer,
        effects: &mut Vec<Effect>,
    ) {
        let Some(front) = self.queue.pop_front() else { return };
        tokens.remove(&front.token);
        effects.push(Effect::Answer { token: front.token, answer });
    }
}

/// Sends what is under way to every voter that has not answered it.
pub(super) fn resend(
    me: NodeId,
    quorum: &Quorum,
    name: &ObjectName,
    term: Term,
    slot: &Slot,
    effects: &mut Vec<Effect>,
) {
    for to in quorum.voters() {
        let (to, name) = (*to, name.clone());
        match &slot.busy {
            Busy::Learning { question, replies, own, .. }
                if !replies.contains_key(&to) && (!own || to == me) =>
            {
                effects.push(Effect::Learn { to, name, term, question: *question, with_body: false });
            }
            Busy::Fetching { question, replies, .. } if !replies.contains_key(&to) => {
                effects.push(Effect::Learn { to, name, term, question: *question, with_body: true });
            }
            Busy::Accepting { held, votes, .. } if !votes.contains(&to) => {
                effects.push(Effect::Accept { to, name, ballot: held.ballot, record: held.record.clone() });
            }
            _ => {}
        }
    }
}
