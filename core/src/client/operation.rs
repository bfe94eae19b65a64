//! One operation of a client, from its first attempt to its one result.
//!
//! Invariants, checked by property tests:
//! * At most one [`Effect::Done`], and nothing after it.
//! * A mutation that may have happened never ends as if it had not, nor as if it had.
//! * A failed condition is reported only when no other attempt of the same operation can still take effect. One that
//!   is under way or was lost could arrive later, when the condition holds: so the refusal counts only from an
//!   attempt that was sent as a retry, since the node then fences the operation before it refuses.

mod timing;

use alloc::vec::Vec;

pub use timing::Admitted;

use super::attempt::{Attempt, State};
use super::effect::{Answer, Effect, Ending, Failure, Kind, Spec};
use super::policy::COPIES_MS_MAX;
use super::router::{Router, SILENCE_MS_MAX, Slot, Tried};
use crate::error::Code;
use crate::ids::OpId;
use crate::sometimes;

/// Nodes that are tried without a pause before the first wait. More than the replicas of a key, usually.
const EAGER_MAX: u32 = 4;
/// Fresh op ids taken without a pause between them.
const FRESH_EAGER_MAX: u32 = 1;

/// An operation under way. Feed it what happens, perform what it says.
#[derive(Clone, Debug)]
pub struct Operation {
    spec: Spec,
    /// `None`: it runs outside flow control.
    admitted: Option<Admitted>,
    random: u64,
    attempts: Vec<Attempt>,
    /// What was sent before this operation began may have taken effect, under the op id of now.
    doubtful_before: bool,
    /// A refusal that counts once no other attempt can take effect any more: its attempt.
    held: Option<u32>,
    /// An attempt was refused because its op id is too old.
    stale: Option<Stale>,
    /// Attempts that should be under way: 1, and 1 for each hedge.
    wanted: u32,
    failures: u32,
    waits: u32,
    fresh: u32,
    /// What the next attempt's op id must be above: a fresh one.
    above: Option<OpId>,
    /// Attempts that made room for others: see [`Self::is_crowded`].
    made_room: u32,
    retry_at: u64,
    /// The last refusal that another node might not have given.
    refusal: Option<u32>,
    damaged: bool,
    /// An attempt was denied access, as every further one would be. That fences nothing.
    denied: bool,
    /// Some node failed in a way that waiting does not mend: once all did, it is over.
    broken: bool,
    wake_at: Option<u64>,
    done: bool,
}

/// The op id is below its key's floor: whatever is still under way will be refused too, or has taken effect already.
#[derive(Clone, Copy, Debug)]
struct Stale {
    /// The highest that an attempt was refused with.
    floor: OpId,
    since_ms: u64,
}

impl Operation {
    /// Begins. `random` spreads reads and waits; any value is right.
    pub fn begin(
        spec: Spec,
        router: &mut Router,
        now_ms: u64,
        random: u64,
        effects: &mut Vec<Effect>,
    ) -> Self {
        Self::begin_admitted(spec, None, router, now_ms, random, effects)
    }

    /// The same under flow control. The edge must ask [`Router::refresh_due`] after each [`Self::on_time`].
    pub fn begin_admitted(
        mut spec: Spec,
        admitted: Option<Admitted>,
        router: &mut Router,
        now_ms: u64,
        random: u64,
        effects: &mut Vec<Effect>,
    ) -> Self {
        if let Some(deadline_ms) = admitted.and_then(|admitted| admitted.deadline_ms(router, now_ms)) {
            spec.deadline_ms = deadline_ms;
        }
        let mut operation = Self {
            spec,
            admitted,
            random,
            attempts: Vec::with_capacity(2),
            doubtful_before: spec.doubtful,
            held: None,
            stale: None,
            wanted: 1,
            failures: 0,
            waits: 0,
            fresh: 0,
            above: None,
            made_room: 0,
            retry_at: 0,
            refusal: None,
            damaged: false,
            denied: false,
            broken: false,
            wake_at: None,
            done: false,
        };
        router.on_begin();
        operation.advance(router, now_ms, effects);
        operation
    }

    /// An attempt ended. Reports of attempts that have ended or were given up are ignored.
    pub fn on_answer(
        &mut self,
        attempt: u32,
        answer: &Answer,
        router: &mut Router,
        now_ms: u64,
        effects: &mut Vec<Effect>,
    ) {
        let at = usize::try_from(attempt).unwrap_or(usize::MAX);
        let Some(&Attempt { slot, state: State::Pending, sent_ms, retry, .. }) = self.attempts.get(at) else {
            return;
        };
        if self.done {
            return;
        }
        let took = now_ms.saturating_sub(sent_ms);
        match answer {
            Answer::Ok | Answer::Unchanged => {
                router.on_success(slot, &self.spec, took, now_ms);
                if let Some(admitted) = self.admitted.filter(|_| attempt > 0) {
                    router.flow().on_retried(admitted.ticket, sent_ms);
                }
            }
            Answer::Refused(Code::Unavailable | Code::Timeout | Code::OutcomeUnknown) => {
                self.attempts[at].refused_ms = Some(now_ms);
                router.on_refused(slot, now_ms);
                if let Some(admitted) = self.admitted {
                    router.flow().park(admitted.ticket);
                }
                // It may have been meant for an earlier process of the node.
                if *answer == Answer::Refused(Code::OutcomeUnknown) && !retry && router.policy().is_doubled {
                    router.on_outdated(slot, now_ms);
                }
            }
            Answer::Refused(_) | Answer::Damaged => router.on_heard(slot, now_ms),
            Answer::NotSent | Answer::Foreign | Answer::Lost => router.suspect(slot, now_ms),
        }
        let leaves_open = match answer {
            Answer::Lost => true,
            Answer::Refused(code) => router.policy().leaves_open(code, retry, took),
            Answer::Unchanged | Answer::Foreign => router.policy().is_doubled && took > COPIES_MS_MAX,
            _ => false,
        };
        self.attempts[at].state = if leaves_open { State::Lost } else { State::Nothing };
        match self.spec.kind {
            Kind::Read => self.on_read_answer(attempt, answer, router, now_ms, effects),
            Kind::Mutation => self.on_mutation_answer(attempt, answer, router, now_ms, effects),
        }
        if self.done {
            // Who was silent until now would else keep the next operation waiting as long.
            for attempt in self.pending().copied().collect::<Vec<_>>() {
                let silent_ms = now_ms.saturating_sub(attempt.alive_ms + self.allowance(&attempt, router));
                if silent_ms >= SILENCE_MS_MAX {
                    sometimes!("an operation ends while a node has been silent for long");
                    self.tell_late(&attempt, router, now_ms);
                } else {
                    router.on_left(attempt.slot, attempt.alive_ms, silent_ms);
                }
            }
        }
        self.advance(router, now_ms, effects);
    }

    /// Bytes of this attempt's request or answer moved: it is alive.
    pub fn on_progress(&mut self, attempt: u32, now_ms: u64) {
        if let Some(attempt) = usize::try_from(attempt).ok().and_then(|at| self.attempts.get_mut(at)) {
            attempt.alive_ms = attempt.alive_ms.max(now_ms);
            if attempt.moved_ms == 0 {
                attempt.first_moved_ms = now_ms;
            }
            attempt.moved_ms = attempt.moved_ms.max(now_ms);
        }
    }

    /// The time of the last [`Effect::WakeAt`] came. Too early or too often is harmless.
    pub fn on_time(&mut self, router: &mut Router, now_ms: u64, effects: &mut Vec<Effect>) {
        self.wake_at = None;
        self.advance(router, now_ms, effects);
    }

    /// Whether it has ended.
    pub fn is_done(&self) -> bool {
        self.done
    }

    fn on_read_answer(
        &mut self,
        attempt: u32,
        answer: &Answer,
        router: &Router,
        now_ms: u64,
        effects: &mut Vec<Effect>,
    ) {
        match answer {
            Answer::Ok | Answer::Unchanged => {
                return self.finish(Ending::Answer { attempt }, effects);
            }
            Answer::Refused(code) => match code {
                Code::NotFound
                | Code::ConditionFailed(_)
                | Code::Invalid
                | Code::TooLarge(_)
                | Code::Range(_)
                | Code::StaleOpId(_)
                | Code::Unauthenticated
                | Code::Forbidden
                | Code::QuotaExceeded
                | Code::Fenced => return self.finish(Ending::Answer { attempt }, effects),
                Code::Integrity | Code::Internal | Code::ChecksumMismatch | Code::DiskFull => {
                    self.broken = true;
                    self.refusal = Some(attempt);
                }
                Code::Unavailable | Code::Timeout | Code::OutcomeUnknown | Code::Overloaded => {
                    self.refusal = Some(attempt);
                }
            },
            Answer::Damaged => {
                self.broken = true;
                self.damaged = true;
            }
            Answer::Foreign => self.on_foreign(attempt),
            Answer::NotSent | Answer::Lost => {}
        }
        self.on_failed(*answer == Answer::Refused(Code::Overloaded), router, now_ms);
    }

    /// Whoever answered is no node. Where all are such, waiting does not help.
    fn on_foreign(&mut self, attempt: u32) {
        self.broken = true;
        self.refusal = Some(attempt);
    }

    fn on_mutation_answer(
        &mut self,
        attempt: u32,
        answer: &Answer,
        router: &Router,
        now_ms: u64,
        effects: &mut Vec<Effect>,
    ) {
        match answer {
            Answer::Ok => return self.finish(Ending::Answer { attempt }, effects),
            Answer::Unchanged => return self.on_refusal(attempt, effects),
            Answer::Refused(code) => match code {
                // Of full disks: the key's replicas have no room, whoever is asked.
                Code::ConditionFailed(_) | Code::NotFound | Code::DiskFull | Code::QuotaExceeded => {
                    return self.on_refusal(attempt, effects);
                }
                // Every node refuses such a request, so the other attempts come to nothing too.
                Code::Invalid | Code::TooLarge(_) | Code::Range(_) => {
                    return self.finish(Ending::Answer { attempt }, effects);
                }
                Code::StaleOpId(floor) => {
                    self.refusal = Some(attempt);
                    let Stale { floor: known, since_ms } =
                        self.stale.unwrap_or(Stale { floor: *floor, since_ms: now_ms });
                    self.stale = Some(Stale { floor: known.max(*floor), since_ms });
                    return;
                }
                Code::Unauthenticated | Code::Forbidden => {
                    return (self.denied, self.refusal) = (true, Some(attempt));
                }
                Code::Fenced => return self.on_fenced(attempt, router, now_ms, effects),
                Code::ChecksumMismatch | Code::Integrity => {
                    self.broken = true;
                    self.refusal = Some(attempt);
                }
                Code::Internal => self.broken = true,
                Code::Unavailable | Code::Overloaded => self.refusal = Some(attempt),
                Code::Timeout | Code::OutcomeUnknown => {}
            },
            // That is no answer to a mutation: as good as none.
            Answer::Damaged => {
                self.attempts[attempt as usize].state = State::Lost;
            }
            Answer::Foreign => self.on_foreign(attempt),
            Answer::NotSent | Answer::Lost => {}
        }
        self.on_failed(*answer == Answer::Refused(Code::Overloaded), router, now_ms);
    }

    /// `attempt` changed nothing and says why. That is the result, unless another attempt can still take effect: then
    /// one more goes out, as a retry, and its answer tells.
    fn on_refusal(&mut self, attempt: u32, effects: &mut Vec<Effect>) {
        if self.attempts[attempt as usize].retry || !self.doubtful() {
            return self.finish(Ending::Answer { attempt }, effects);
        }
        sometimes!("a refusal does not count yet, because another attempt may still take effect");
        self.held = Some(attempt);
        self.wanted = number(self.pending().count()) + 1;
        self.retry_at = 0;
    }

    /// The operation never took effect and never will, under this op id: a retry of ours was refused, and its answer
    /// was lost.
    fn on_fenced(&mut self, attempt: u32, router: &Router, now_ms: u64, effects: &mut Vec<Effect>) {
        if let Some(attempt) = self.held {
            return self.finish(Ending::Answer { attempt }, effects);
        }
        if self.spec.pinned {
            return self.finish(Ending::Answer { attempt }, effects);
        }
        sometimes!("an operation was fenced by a retry of its own and starts over");
        self.refusal = Some(attempt);
        self.doubtful_before = false;
        for at in 0..self.attempts.len() {
            if self.attempts[at].state == State::Pending {
                effects.push(Effect::Cancel { attempt: number(at) });
            }
            self.attempts[at].state = State::Nothing;
        }
        self.restart(OpId::default(), router, now_ms);
    }

    /// An attempt failed: when may the next one go?
    fn on_failed(&mut self, gently: bool, router: &Router, now_ms: u64) {
        self.failures += 1;
        let fresh_node = matches!(self.choose(router), Some((_, 0)));
        if !gently && fresh_node && self.failures < EAGER_MAX {
            self.retry_at = self.retry_at.min(now_ms);
        } else {
            self.retry_at = now_ms + self.backoff(router);
        }
    }

    /// Whether the op id may have taken effect, or still can, by an attempt without an answer.
    fn doubtful(&self) -> bool {
        self.doubtful_before || self.attempts.iter().any(|attempt| attempt.state != State::Nothing)
    }

    fn pending(&self) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(|attempt| attempt.state == State::Pending)
    }

    fn choose(&self, router: &Router) -> Option<(Slot, u32)> {
        self.choose_by(router, |_| true)
    }

    /// The best node by those attempts that `counts`.
    fn choose_by(&self, router: &Router, counts: impl Fn(&Attempt) -> bool) -> Option<(Slot, u32)> {
        router.choose(self.spec.kind, self.spec.partition, self.spec.chunk.unwrap_or(self.random), |slot| {
            let of = self
                .attempts
                .iter()
                .filter(|attempt| router.url(attempt.slot) == router.url(slot) && counts(attempt));
            of.fold(Tried::NOT, |tried, attempt| Tried {
                busy: tried.busy || attempt.state == State::Pending,
                times: tried.times + 1,
            })
        })
    }

    /// Everything that time and the events so far call for.
    fn advance(&mut self, router: &mut Router, now_ms: u64, effects: &mut Vec<Effect>) {
        if self.done {
            return;
        }
        self.observe_link(router, now_ms);
        if now_ms >= self.deadline_ms() {
            let doubtful = self.spec.kind == Kind::Mutation && self.doubtful();
            sometimes!(doubtful, "a client's deadline passes with a mutation that may have taken effect");
            sometimes!(self.spec.kind == Kind::Read, "a client's deadline passes with a read");
            // Deadlines may be shorter than the wait for a hedge: then only they show that a node hangs.
            for attempt in
                self.attempts.iter().filter(|attempt| attempt.state == State::Pending && !attempt.late)
            {
                self.tell_late(attempt, router, now_ms);
            }
            return self.finish(self.ending_at_deadline(), effects);
        }
        self.give_up_silent(router, now_ms, effects);
        self.cancel_second_download(now_ms, effects);
        self.park_silent_download(router, now_ms);
        if let Some(ending) = self.early_ending(router) {
            return self.finish(ending, effects);
        }
        let waiting = self.pending().next().is_some();
        if let (Some(Stale { floor, .. }), false) = (self.stale, waiting) {
            sometimes!("an op id is below its key's floor, so the client takes a fresh one");
            self.restart(floor, router, now_ms);
        }
        if self.stale.is_none() && !self.denied {
            self.note_late(router, now_ms);
            self.send_wanted(router, now_ms, effects);
        }
        self.wake(router, now_ms, effects);
    }

    fn give_up_silent(&mut self, router: &mut Router, now_ms: u64, effects: &mut Vec<Effect>) {
        for at in 0..self.attempts.len() {
            let Attempt { slot, state, .. } = self.attempts[at];
            if state == State::Pending && now_ms >= self.patience_ends(&self.attempts[at], router) {
                let makes_room = self.is_crowded(router);
                self.attempts[at].state = State::Lost;
                sometimes!("a client gives up an attempt at a node that keeps silent");
                if makes_room {
                    self.made_room += 1;
                    self.tell_late(&self.attempts[at], router, now_ms);
                } else {
                    router.suspect(slot, now_ms);
                }
                effects.push(Effect::Cancel { attempt: number(at) });
                self.on_failed(false, router, now_ms);
            }
        }
    }

    /// Every attempt that may be under way is late, and there are nodes that were not asked: the oldest makes room. As
    /// many nodes may have lost their power at once. One always stays: all may only be slow.
    fn is_crowded(&self, router: &Router) -> bool {
        let max = router.policy().attempts_parallel_max;
        let late = self.pending().filter(|attempt| attempt.late).count();
        self.made_room + 1 < max && number(late) >= max && matches!(self.choose(router), Some((_, 0)))
    }

    /// Ends that do not wait for the deadline, other than a good answer.
    fn early_ending(&self, router: &Router) -> Option<Ending> {
        if let Some(attempt) = self.held.filter(|_| !self.doubtful()) {
            return Some(Ending::Answer { attempt });
        }
        let waiting = self.pending().next().is_some();
        if self.denied {
            return (!waiting).then(|| self.ending_at_deadline());
        }
        if self.stale.is_some() {
            return match self.refusal {
                _ if waiting => None,
                _ if self.doubtful() => {
                    sometimes!(
                        "an op id is below its key's floor, and an attempt may have taken effect before"
                    );
                    Some(Ending::Failed(Failure::OutcomeUnknown))
                }
                Some(attempt) if self.spec.pinned => Some(Ending::Answer { attempt }),
                _ => None,
            };
        }
        // Every node was asked, and waiting does not mend what is wrong.
        let exhausted = self.broken && !waiting && !matches!(self.choose(router), Some((_, 0)));
        exhausted.then(|| self.ending_at_deadline())
    }

    fn ending_at_deadline(&self) -> Ending {
        match (self.spec.kind, self.refusal) {
            (Kind::Mutation, _) if self.doubtful() => Ending::Failed(Failure::OutcomeUnknown),
            (Kind::Read, _) if self.damaged => Ending::Failed(Failure::Integrity),
            (_, Some(attempt)) => Ending::Answer { attempt },
            (Kind::Read, None) if self.attempts.iter().any(|attempt| attempt.state != State::Nothing) => {
                Ending::Failed(Failure::Timeout)
            }
            (Kind::Read | Kind::Mutation, None) => Ending::Failed(Failure::Unavailable),
        }
    }

    /// No attempt took effect or can: start over with an op id that the key's history can still tell apart.
    fn restart(&mut self, floor: OpId, router: &Router, now_ms: u64) {
        self.stale = None;
        self.wanted = 1;
        self.fresh += 1;
        self.retry_at = if self.fresh > FRESH_EAGER_MAX { now_ms + self.backoff(router) } else { now_ms };
        self.above = Some(floor);
    }

    /// The newest attempt is late: one more should be under way.
    fn note_late(&mut self, router: &mut Router, now_ms: u64) {
        let max = router.policy().attempts_parallel_max;
        let newest = self.attempts.iter().rposition(|attempt| attempt.state == State::Pending);
        if let Some(newest) = newest
            && !self.attempts[newest].late
            && now_ms >= self.late_at(&self.attempts[newest], router)
        {
            self.attempts[newest].late = true;
            if let Some(admitted) = self.admitted.filter(|_| self.spec.kind == Kind::Read) {
                router.flow().on_overdue(admitted.ticket);
            }
            self.tell_late(&self.attempts[newest], router, now_ms);
            if self.wanted < max {
                sometimes!("an attempt is late, so the client asks another node too");
                self.wanted += 1;
                router.on_hedge();
            }
        }
    }

    fn send_wanted(&mut self, router: &mut Router, now_ms: u64, effects: &mut Vec<Effect>) {
        while number(self.pending().count()) < self.wanted && now_ms >= self.retry_at {
            let Some((slot, _)) = self.choose_by(router, |attempt| attempt.counts(now_ms)) else {
                return;
            };
            if self.attempts.is_empty() {
                router.on_first(slot);
            }
            // Not before: while it waits, the key forgets more.
            effects.extend(self.above.take().map(|floor| Effect::FreshOpId { floor }));
            let doubtful = self.spec.kind == Kind::Mutation && self.doubtful();
            sometimes!(doubtful, "a client sends a mutation again that may have taken effect");
            // A copy of it could not be told from it.
            let retry = doubtful
                || (router.policy().is_doubled
                    && (router.life(router.url(slot)) == 0 || self.may_arrive_late(router)));
            sometimes!(self.failures > 0 && !doubtful, "a client tries again what did not happen");
            effects.push(Effect::Send {
                attempt: number(self.attempts.len()),
                slot,
                retry,
                timeout_ms: self.request_timeout_ms(router, now_ms),
            });
            self.attempts.push(Attempt {
                slot,
                retry,
                state: State::Pending,
                sent_ms: now_ms,
                alive_ms: now_ms,
                first_moved_ms: 0,
                moved_ms: 0,
                moving_ms: 0,
                shared_bytes: self.admitted.map_or(0, |_| router.flow().upload_bytes()),
                late: false,
                refused_ms: None,
            });
        }
    }

    /// Says when something is due next, unless the edge knows.
    fn wake(&mut self, router: &Router, now_ms: u64, effects: &mut Vec<Effect>) {
        let mut at = self.deadline_ms();
        if self.admitted.is_some() {
            at = at.min(now_ms + timing::POLL_MS);
        }
        let mut newest = true;
        for attempt in self.attempts.iter().rev().filter(|attempt| attempt.state == State::Pending) {
            at = at.min(self.patience_ends(attempt, router));
            if newest {
                newest = false;
                if !attempt.late && self.stale.is_none() && !self.denied {
                    at = at.min(self.late_at(attempt, router));
                }
            }
        }
        if self.stale.is_none() && now_ms < self.retry_at && number(self.pending().count()) < self.wanted {
            at = at.min(self.retry_at);
        }
        // The hedge's time moves with every answer that the router hears of: a wake a little early is harmless.
        let at = at.max(now_ms + 1);
        if self.wake_at.is_none_or(|set| at < set || set <= now_ms) {
            self.wake_at = Some(at);
            effects.push(Effect::WakeAt(at));
        }
    }

    fn tell_late(&self, attempt: &Attempt, router: &mut Router, now_ms: u64) {
        let silent_ms = now_ms.saturating_sub(attempt.alive_ms + self.allowance(attempt, router));
        router.on_late(attempt.slot, attempt.alive_ms, silent_ms, now_ms);
    }

    fn finish(&mut self, ending: Ending, effects: &mut Vec<Effect>) {
        sometimes!(self.pending().next().is_some(), "an operation ends while another attempt is under way");
        self.done = true;
        effects.push(Effect::Done(ending));
    }
}

fn number(index: usize) -> u32 {
    u32::try_from(index).expect("an operation makes far fewer than 2^32 attempts")
}
