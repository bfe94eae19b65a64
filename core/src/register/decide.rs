//! What a request does to a key's current record: a pure function, the heart of every verb.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::condition::Condition;
use crate::error::Code;
use crate::events::{Event, Notice, OUTBOX_EVENTS_MAX};
use crate::feature_level::FeatureLevel;
use crate::history::{Effect as OpEffect, History, Seen};
use crate::ids::OpId;
use crate::record::{Object, Record, State};
use crate::sometimes;
use crate::term::{Ballot, Term, Version};
use crate::versions::{
    Change, Changed, Clock, Decider, Needs, Next, Prepared, Refusal, Verdict, VersionId, stamp_of, version_of,
};

/// Whether other attempts of the same operation may be about: one that is half written at a minority can be completed
/// by any later leader, one that is still on its way can arrive at any time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Attempt {
    /// No other attempt was ever sent, or could take effect after this one was refused: a refusal leaves no trace.
    Only,
    /// There was, or may have been, another one: sent by the client again, or passed on by a node that had proposed it
    /// (or cannot tell). A refusal fences the operation, or it could take effect after it was refused. The safe choice.
    Again,
}

/// What is asked of a key's leader.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Request {
    /// Write an object (whole, with its body).
    Put {
        /// The operation.
        op: OpId,
        /// Whether it is the only one of the operation.
        attempt: Attempt,
        /// What must hold.
        condition: Condition,
        /// What to write.
        object: Arc<Object>,
    },
    /// Delete the object.
    Delete {
        /// The operation.
        op: OpId,
        /// Whether it is the only one of the operation.
        attempt: Attempt,
        /// What must hold.
        condition: Condition,
        /// The leader's wall clock, for people only.
        unix_ms: u64,
    },
    /// Change the key's [versions](crate::versions).
    Change(Box<ChangeRequest>),
    /// Write a copy (whole) to a side register, unless that has one with the same stamp or a higher one. So it needs no op id.
    Save(Arc<Object>),
    /// Remove events from the outbox, which are queued now. It changes nothing else, so it needs no op id.
    Ack {
        /// The ballot of the last one, as a chosen record had it.
        through: Ballot,
        /// The body of this version, which spares the leader fetching it.
        body: Option<Box<(Version, Bytes)>>,
    },
    /// Settle what became of an operation; fence it if it has not taken effect.
    Outcome {
        /// The operation that is asked about.
        op: OpId,
        /// The leader's wall clock, for people only.
        unix_ms: u64,
    },
    /// A linearizable look at the key, completing what is half written.
    Resolve,
    /// Write the current record again (a tombstone where there is none), under a ballot above all that was ever half
    /// written: it goes to every replica.
    Renew {
        /// The leader's wall clock, for people only.
        unix_ms: u64,
    },
}

/// See [`Request::Change`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ChangeRequest {
    /// The operation.
    pub op: OpId,
    /// Whether it is the only one of the operation.
    pub attempt: Attempt,
    /// What must hold of the current object.
    pub condition: Condition,
    /// What to do.
    pub change: Change,
    /// The replicas' time.
    pub clock: Clock,
    /// The cluster's.
    pub level: FeatureLevel,
    /// What was done after an [`Answer::Needs`].
    pub prepared: Option<Prepared>,
    /// The hooks that want its event.
    pub notice: Option<Arc<Notice>>,
}

impl Request {
    /// The operation that it changes the key by, or asks about.
    pub(super) fn op(&self) -> Option<OpId> {
        match self {
            Self::Put { op, .. } | Self::Delete { op, .. } | Self::Outcome { op, .. } => Some(*op),
            Self::Change(request) => Some(request.op),
            Self::Resolve | Self::Renew { .. } | Self::Save(_) | Self::Ack { .. } => None,
        }
    }
}

/// What a request ends with.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// The put took effect (now, or at an earlier try) and wrote this version.
    Put {
        /// What it wrote.
        version: Version,
        /// When it was decided; `None` when the record was replaced since.
        modified_unix_ms: Option<u64>,
    },
    /// The delete took effect, or there was nothing to delete.
    Deleted {
        /// Whether there was something.
        found: bool,
        /// The tombstone: the one that it wrote, or the one that was there (`None`: there is none).
        version: Option<Version>,
    },
    /// The change took effect, now or at an earlier try.
    Changed(Box<Changed>),
    /// The change is refused. As with a failed condition, that also holds for other attempts.
    NotChanged(Refusal),
    /// Nothing is decided: take these steps, and ask again with the same op id.
    Needs(Box<Needs>),
    /// Nothing is decided: the key has versions, so ask again with a [`Request::Change`].
    HasVersions,
    /// Nothing is decided: the key's outbox has no room for the event.
    OutboxFull,
    /// The side register holds that copy, or a newer one.
    Saved,
    /// The operation committed and wrote this version.
    Committed(Version),
    /// The operation never took effect and never will.
    Fenced,
    /// The key's history has forgotten operations that old.
    Forgotten,
    /// What is chosen now: the ballot and the head (`None`: nothing).
    Chosen(Option<(Ballot, Arc<Record>)>),
    /// The current record was written again, or has none of the acknowledged events.
    Renewed,
    /// The condition does not hold. This attempt changed nothing; of an [`Attempt::Again`] it also says that no other
    /// attempt did or will.
    ConditionFailed {
        /// The object's version; `None`: there is no object.
        object: Option<Version>,
        /// The version of the tombstone that is there instead; `None`: there is an object, or no tombstone either.
        tombstone: Option<Version>,
    },
    /// Refused: [`Code::StaleOpId`], [`Code::Fenced`] or [`Code::Overloaded`]. This attempt changed nothing.
    Refused(Code),
    /// This leadership is over, or this node may not lead, and this attempt proposed nothing: ask the node of the given
    /// term, or take over again when it is this one or does not answer.
    NotLeader(Term),
    /// Too few replicas answered in time, and this attempt proposed nothing: it did not happen.
    Unavailable,
    /// Others on the key were carried out meanwhile, its turn did not come in time, and it proposed nothing: it did not
    /// happen.
    Crowded,
    /// It was proposed, and too few replicas acknowledged it in time or before the leadership was over: it may have
    /// happened, or happen yet. Passing on the same op id as [`Attempt::Again`] is safe.
    OutcomeUnknown,
}

/// What to do about a request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Decision {
    /// Propose this record; when it is chosen, answer.
    Apply(Arc<Record>, Answer),
    /// Answer so, but only once the current record is known to be chosen.
    WhenChosen(Answer),
    /// Answer so at once: it is true whatever becomes of the current record.
    Now(Answer),
}

/// What is known of a key.
#[derive(Clone, Copy, Debug)]
pub struct Current<'a> {
    /// `None`: never written, or deleted so long ago that its tombstone has gone.
    pub record: Option<&'a Record>,
    /// Where there is none: operations up to this id may have taken effect before.
    pub forgotten: OpId,
}

impl Current<'_> {
    fn history(self) -> History {
        self.record.map_or_else(|| History::from_parts([], self.forgotten), |record| record.history.clone())
    }

    fn outbox(self) -> Vec<Arc<Event>> {
        self.record.map(|record| record.outbox.clone()).unwrap_or_default()
    }

    /// A record that was built from scratch, with the events that the key still owes.
    fn followed_by(self, record: Record) -> Arc<Record> {
        Arc::new(Record { outbox: self.outbox(), ..record })
    }

    /// The version from which `object` takes over its upload: of the current object, or of the `copy` of a kept one.
    fn bequest(self, object: &Object, copy: Option<&Object>) -> Option<Version> {
        let upload = object.body().upload()?;
        let has_upload = |other: &Object| other.body().upload() == Some(upload);
        match self.record.filter(|record| record.object().is_some_and(has_upload)) {
            Some(record) => Some(record.history.inherited().unwrap_or(record.version)),
            None => version_of(copy.filter(|copy| has_upload(copy))?),
        }
    }

    fn has_versions(self) -> bool {
        self.record.is_some_and(|record| record.versions.is_some())
    }

    fn seen(self, op: OpId) -> Seen {
        match self.record {
            Some(record) => record.history.seen(op),
            None if op > self.forgotten => Seen::Never,
            None => {
                sometimes!(
                    "an operation comes to a key whose tombstone has gone, and may be from before that"
                );
                Seen::Forgotten(self.forgotten)
            }
        }
    }
}

/// Decides `request` on the `current` record. `ballot` is what a new record would get.
pub fn decide(current: Current<'_>, request: &Request, ballot: Ballot) -> Decision {
    match request {
        Request::Put { op, attempt, condition, object } => {
            if let Some(decision) = decided_before(current, *op) {
                return decision;
            }
            if let Some(refusal) = refusal(current.record, *condition) {
                return refuse(current, *op, *attempt, refusal, object.modified_unix_ms, ballot);
            }
            if current.has_versions() {
                return Decision::Now(Answer::HasVersions);
            }
            let version = Version(ballot);
            let history = remember(current, *op, OpEffect::Put(version));
            let history = history.with_inherited(current.bequest(object, None));
            let record = Record::new(version, State::Object(Object::clone(object)), history);
            let modified_unix_ms = Some(object.modified_unix_ms);
            Decision::Apply(current.followed_by(record), Answer::Put { version, modified_unix_ms })
        }
        Request::Delete { op, attempt, condition, unix_ms } => {
            if let Some(decision) = decided_before(current, *op) {
                return decision;
            }
            if let Some(refusal) =
                refusal(current.record, *condition).or_else(|| nothing_to_delete(current.record))
            {
                return refuse(current, *op, *attempt, refusal, *unix_ms, ballot);
            }
            if current.has_versions() {
                return Decision::Now(Answer::HasVersions);
            }
            let version = Version(ballot);
            let record = nothing(remember(current, *op, OpEffect::Deleted(version)), *unix_ms, ballot);
            Decision::Apply(
                current.followed_by(record),
                Answer::Deleted { found: true, version: Some(version) },
            )
        }
        Request::Change(request) => decide_change(current, request, ballot),
        Request::Save(copy) => {
            if current.record.and_then(Record::object).and_then(stamp_of) >= stamp_of(copy) {
                sometimes!("a side register has the copy that it is sent, or a newer one");
                return Decision::WhenChosen(Answer::Saved);
            }
            let record = Record::new(Version(ballot), State::Object(Object::clone(copy)), current.history());
            Decision::Apply(Arc::new(record), Answer::Saved)
        }
        Request::Ack { through, body } => decide_ack(current, *through, body.as_deref()),
        Request::Outcome { op, unix_ms } => decide_outcome(current, *op, *unix_ms, ballot),
        Request::Resolve => Decision::WhenChosen(Answer::Chosen(None)),
        Request::Renew { unix_ms } => {
            let record = current.record.cloned();
            let record = record.unwrap_or_else(|| nothing(current.history(), *unix_ms, ballot));
            Decision::Apply(Arc::new(record), Answer::Renewed)
        }
    }
}

fn decide_change(current: Current<'_>, request: &ChangeRequest, ballot: Ballot) -> Decision {
    let ChangeRequest { op, attempt, condition, ref change, clock, level, ref prepared, ref notice } =
        *request;
    if let Seen::Known(effect) = current.seen(op)
        && let Some(version) = effect.version()
    {
        sometimes!("a change of versions comes again and is answered with its first result");
        let id = if let OpEffect::Added { id, .. } = effect { id } else { VersionId::Null };
        let object = current.record.filter(|record| record.version == version).and_then(Record::object);
        let modified_unix_ms = object.map(|object| object.modified_unix_ms);
        return Decision::WhenChosen(Answer::Changed(Box::new(Changed {
            modified_unix_ms,
            ..Changed::new(version, id)
        })));
    }
    if let Some(decision) = decided_before(current, op) {
        return decision;
    }
    let refused = |answer| refuse(current, op, attempt, answer, clock.stamp_unix_ms, ballot);
    let is_in_vain = || nothing_to_delete(current.record).filter(|_| matches!(change, Change::Delete(_)));
    if let Some(answer) = refusal(current.record, condition).or_else(is_in_vain) {
        return refused(answer);
    }
    let decider = Decider { record: current.record, op, ballot, clock, level, prepared: prepared.as_ref() };
    let Next { state, versions, changed } = match decider.decide(change) {
        Ok(next) => next,
        Err(Verdict::Needs(needs)) => return Decision::WhenChosen(Answer::Needs(needs)),
        Err(Verdict::Refused(Refusal::Outdated)) => {
            return Decision::WhenChosen(Answer::NotChanged(Refusal::Outdated));
        }
        Err(Verdict::Refused(refusal)) => return refused(Answer::NotChanged(refusal)),
    };
    let inherited = match &state {
        Some(State::Object(object)) => {
            // Of any other change, the copy may be that of a version which is no longer kept.
            let promoted =
                prepared.as_ref().filter(|_| matches!(change, Change::Remove { .. } | Change::Revive { .. }));
            current.bequest(object, promoted.and_then(|prepared| prepared.copy.as_deref()))
        }
        Some(State::Tombstone { .. }) => None,
        None => current.record.and_then(|record| record.history.inherited()),
    };
    let (version, state) = match state {
        Some(state) => (Version(ballot), state),
        None => current.record.map(|record| (record.version, record.state.clone())).expect("it has versions"),
    };
    let effect = match change {
        Change::Write { .. } | Change::Delete(_) => {
            OpEffect::Added { version, id: changed.id, is_marker: matches!(state, State::Tombstone { .. }) }
        }
        _ => OpEffect::Revised(changed.version),
    };
    let history = remember(current, op, effect).with_inherited(inherited);
    let mut record = Record { version, state, history, versions, outbox: current.outbox() };
    // A receiver that tags what it has scanned must not trigger itself.
    let notice = notice.as_ref().filter(|_| !matches!(change, Change::Edit(..)));
    if let Some(event) =
        notice.and_then(|notice| notice.event(current.record, &record, ballot, clock.stamp_unix_ms))
    {
        if record.outbox.len() >= OUTBOX_EVENTS_MAX.get() {
            sometimes!("a write meets a full outbox");
            return Decision::WhenChosen(Answer::OutboxFull);
        }
        record.outbox.push(Arc::new(event));
    }
    Decision::Apply(Arc::new(record), Answer::Changed(Box::new(changed)))
}

fn decide_ack(current: Current<'_>, through: Ballot, body: Option<&(Version, Bytes)>) -> Decision {
    let is_owed = |event: &Arc<Event>| event.ballot > through;
    let Some(mut record) = current.record.filter(|record| !record.outbox.iter().all(is_owed)).cloned() else {
        return Decision::WhenChosen(Answer::Renewed);
    };
    record.outbox.retain(is_owed);
    if let (State::Object(object), Some((version, body))) = (&mut record.state, body)
        && *version == record.version
    {
        object.body = Some(body.clone());
    }
    Decision::Apply(Arc::new(record), Answer::Renewed)
}

/// The answer to a mutation that was decided before, or is too old to tell.
fn decided_before(current: Current<'_>, op: OpId) -> Option<Decision> {
    let object_version = current.record.and_then(Record::object_version);
    match current.seen(op) {
        Seen::Known(OpEffect::Put(version) | OpEffect::Added { version, is_marker: false, .. }) => {
            let object = current.record.and_then(Record::object).filter(|_| object_version == Some(version));
            let modified_unix_ms = object.map(|object| object.modified_unix_ms);
            sometimes!(object.is_some(), "a put comes again and is answered with its first result");
            sometimes!(object.is_none(), "a put comes again after its object was replaced");
            Some(Decision::WhenChosen(Answer::Put { version, modified_unix_ms }))
        }
        Seen::Known(
            OpEffect::Deleted(version) | OpEffect::Added { version, .. } | OpEffect::Revised(version),
        ) => {
            sometimes!("a delete comes again and is answered with its first result");
            Some(Decision::WhenChosen(Answer::Deleted { found: true, version: Some(version) }))
        }
        Seen::Known(OpEffect::Fenced) => {
            sometimes!("an operation comes after it was fenced");
            Some(Decision::WhenChosen(Answer::Refused(Code::Fenced)))
        }
        Seen::Forgotten(floor) => {
            sometimes!("an operation is older than what its key remembers");
            Some(Decision::Now(Answer::Refused(Code::StaleOpId(floor))))
        }
        Seen::Never => None,
    }
}

fn refusal(current: Option<&Record>, condition: Condition) -> Option<Answer> {
    let object = current.and_then(Record::object_version);
    let tombstone = current.and_then(Record::tombstone_version);
    (!condition.holds(object)).then_some(Answer::ConditionFailed { object, tombstone })
}

fn nothing_to_delete(current: Option<&Record>) -> Option<Answer> {
    let version = current.and_then(Record::tombstone_version);
    let nothing = current.is_none_or(|record| record.object().is_none());
    nothing.then_some(Answer::Deleted { found: false, version })
}

/// A refusal must stay true. The only attempt ends with its answer; of others nobody knows, so the operation is fenced.
fn refuse(
    current: Current<'_>,
    op: OpId,
    attempt: Attempt,
    answer: Answer,
    unix_ms: u64,
    ballot: Ballot,
) -> Decision {
    match attempt {
        Attempt::Only => Decision::WhenChosen(answer),
        Attempt::Again => {
            sometimes!("a refusal fences other attempts of the same operation");
            Decision::Apply(fence(current, op, unix_ms, ballot), answer)
        }
    }
}

fn decide_outcome(current: Current<'_>, op: OpId, unix_ms: u64, ballot: Ballot) -> Decision {
    match current.seen(op) {
        Seen::Known(
            OpEffect::Put(version)
            | OpEffect::Deleted(version)
            | OpEffect::Added { version, .. }
            | OpEffect::Revised(version),
        ) => {
            sometimes!("the outcome of an operation is asked, and it took effect");
            Decision::WhenChosen(Answer::Committed(version))
        }
        Seen::Known(OpEffect::Fenced) => {
            sometimes!("the outcome of an operation is asked, and it was fenced before");
            Decision::WhenChosen(Answer::Fenced)
        }
        Seen::Forgotten(_) => {
            sometimes!("the outcome of an operation is asked, and its key has forgotten it");
            Decision::Now(Answer::Forgotten)
        }
        Seen::Never => {
            sometimes!("the outcome of an operation is asked, and it is fenced so that it never happens");
            Decision::Apply(fence(current, op, unix_ms, ballot), Answer::Fenced)
        }
    }
}

/// The current record, with the mark that `op` will never take effect.
fn fence(current: Current<'_>, op: OpId, unix_ms: u64, ballot: Ballot) -> Arc<Record> {
    let history = remember(current, op, OpEffect::Fenced);
    sometimes!(current.record.is_none(), "an operation is fenced on a key of which nothing is held");
    Arc::new(match current.record {
        // The object stays what it was, and so does its version.
        Some(record) => Record { history, ..record.clone() },
        None => nothing(history, unix_ms, ballot),
    })
}

/// A new tombstone.
fn nothing(history: History, unix_ms: u64, ballot: Ballot) -> Record {
    Record::new(Version(ballot), State::Tombstone { deleted_unix_ms: unix_ms }, history.with_inherited(None))
}

fn remember(current: Current<'_>, op: OpId, effect: OpEffect) -> History {
    let mut history = current.history();
    history.push(op, effect);
    history
}
