//! What clients saw: every operation with its times and its answer.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use holdfast::{Code, Condition, Error, Version};
use parking_lot::Mutex;

use crate::hooks;
use crate::trace::Trace;

thread_local! {
    static ASKED: Cell<usize> = const { Cell::new(0) };
}

/// How many operations began on this thread: a panic cannot get at its run's history.
pub(crate) fn asked() -> usize {
    ASKED.get()
}

/// What a client asked for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Write a body that begins with this text, which no other operation writes.
    Put(String, Condition),
    /// Delete.
    Delete(Condition),
    /// Read, or see in a listing.
    Read,
}

/// What it was told.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Seen {
    /// Nothing yet.
    Pending,
    /// It may have happened or not, or may happen yet.
    Unknown,
    /// It did not happen, and never will.
    Nothing,
    /// The put wrote this version.
    Wrote(Version),
    /// The delete found something; the tombstone that it wrote.
    Deleted(Version),
    /// There was nothing to delete: the tombstone that was there (`None`: nothing was ever written).
    NothingToDelete(Option<Version>),
    /// The condition did not hold, as the key held this.
    ConditionFailed(Held),
    /// The read found this version, and the text of the put that wrote it (`None`: the answer had no such text).
    Found(Version, Option<String>),
    /// The read found no object, but this tombstone (`None`: nothing was ever written).
    Absent(Option<Version>),
    /// The listing did not show the key. It says nothing of tombstones.
    Unlisted,
}

impl Seen {
    /// What the error of a put or delete says about its effect.
    pub(crate) fn of_refusal(error: &Error) -> Self {
        match error.code() {
            Code::ConditionFailed(Some(version)) => Self::ConditionFailed(Held::Object(*version)),
            Code::ConditionFailed(None) => Self::ConditionFailed(Held::Absent(error.version())),
            Code::OutcomeUnknown => Self::Unknown,
            Code::NotFound => panic!("a mutation is told that there is no such object: {error}"),
            _ => Self::Nothing,
        }
    }
}

/// What a key held.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Held {
    /// An object of this version.
    Object(Version),
    /// No object, but this tombstone (`None`: nothing was ever written).
    Absent(Option<Version>),
}

/// One operation on one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Op {
    /// Who asked.
    pub client: String,
    /// Of which key.
    pub key: String,
    /// For what.
    pub action: Action,
    /// When it asked.
    pub began: Duration,
    /// When it was told.
    pub ended: Option<Duration>,
    /// What.
    pub seen: Seen,
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |at: Duration| at.as_secs_f64() * 1e3;
        write!(f, "{} [{:.3}, ", self.client, ms(self.began))?;
        match self.ended {
            Some(ended) => write!(f, "{:.3}] ", ms(ended))?,
            None => write!(f, "...] ")?,
        }
        write!(f, "{} {:?} -> {:?}", self.key, self.action, self.seen)
    }
}

/// An operation of a workload that has an oracle of its own. It is only for the trace and the report.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) client: String,
    pub(crate) key: String,
    pub(crate) action: String,
    pub(crate) began: Duration,
    pub(crate) ended: Option<Duration>,
    /// What it saw, or what is wrong with that.
    pub(crate) seen: Result<String, String>,
}

/// All operations of a run, in the order in which they began. Clones are the same history.
#[derive(Clone, Debug)]
pub struct History {
    seen: Arc<Mutex<SoFar>>,
    trace: Trace,
}

#[derive(Debug, Default)]
struct SoFar {
    ops: Vec<Op>,
    calls: Vec<Call>,
    last: Duration,
}

impl SoFar {
    fn add(&mut self, op: Op) -> OpNumber {
        ASKED.set(asked() + 1);
        self.ops.push(op);
        OpNumber(self.ops.len() - 1)
    }

    /// Now, but later than all before. Simulated time moves in whole milliseconds: a client that reads as soon as its
    /// write has ended would seem to read beside it, and might see what was there before.
    fn moment(&mut self) -> Duration {
        self.last = hooks::now().max(self.last + Duration::from_nanos(1));
        self.last
    }
}

/// Names an operation of a history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OpNumber(usize);

impl History {
    /// An empty one, whose operations also go into the trace.
    pub fn new(trace: Trace) -> Self {
        Self { seen: Arc::default(), trace }
    }

    /// Now, for [`Self::add_read`].
    pub fn moment(&self) -> Duration {
        self.seen.lock().moment()
    }

    /// Notes that an operation begins now.
    pub fn begin(&self, client: &str, key: &str, action: Action) -> OpNumber {
        let seen = &mut *self.seen.lock();
        let (client, key) = (client.to_owned(), key.to_owned());
        let op = Op { client, key, action, began: seen.moment(), ended: None, seen: Seen::Pending };
        self.note("asks", &op);
        seen.add(op)
    }

    /// Notes what an operation was told, now.
    pub fn end(&self, number: OpNumber, told: Seen) {
        let seen = &mut *self.seen.lock();
        let ended = seen.moment();
        let op = &mut seen.ops[number.0];
        op.ended = Some(ended);
        op.seen = told;
        self.note("is told", op);
    }

    /// Notes a read that began at `began` and ends now, such as that of a key by a listing.
    pub fn add_read(&self, client: &str, key: &str, began: Duration, told: Seen) {
        let seen = &mut *self.seen.lock();
        let (client, key) = (client.to_owned(), key.to_owned());
        let ended = Some(seen.moment());
        let op = Op { client, key, action: Action::Read, began, ended, seen: told };
        self.note("has read", &op);
        seen.add(op);
    }

    /// The store is as it was at `moment`, and no client's program runs. Later writes did not happen, and later answers
    /// say nothing.
    pub(crate) fn roll_back(&self, moment: Duration) {
        let seen = &mut *self.seen.lock();
        let now = seen.moment();
        for op in seen.ops.iter_mut().filter(|op| op.ended.is_none_or(|ended| ended > moment)) {
            op.seen =
                if op.began > moment && op.action != Action::Read { Seen::Nothing } else { Seen::Unknown };
            op.ended = op.ended.or(Some(now));
        }
    }

    fn note(&self, what: &str, op: &Op) {
        let text = op.to_string();
        self.trace.event("client", [0, 0], text.as_bytes());
        self.trace.line(format_args!("client: {what}: {text}"));
    }

    pub(crate) fn begin_call(&self, client: &str, action: String) -> usize {
        let (calls, seen) = (&mut self.seen.lock().calls, Ok("nothing yet".to_owned()));
        calls.push(Call {
            client: client.to_owned(),
            key: String::new(),
            action,
            began: hooks::now(),
            ended: None,
            seen,
        });
        calls.len() - 1
    }

    pub(crate) fn end_call(&self, number: usize, key: String, seen: Result<String, String>) {
        let (call, Ok(text) | Err(text)) = (&mut self.seen.lock().calls[number], &seen);
        self.trace.event("call", [number, 0], text.as_bytes());
        self.trace.line(format_args!("client: {} {} {key}: {text}", call.client, call.action));
        (call.key, call.ended, call.seen) = (key, Some(hooks::now()), seen);
    }

    pub(crate) fn calls(&self) -> Vec<Call> {
        self.seen.lock().calls.clone()
    }

    /// All operations so far.
    pub fn ops(&self) -> Vec<Op> {
        self.seen.lock().ops.clone()
    }

    /// The keys that anything was asked of.
    pub fn keys(&self) -> BTreeSet<String> {
        self.seen.lock().ops.iter().map(|op| op.key.clone()).collect()
    }

    /// How many operations ended with an answer that tells what became of them.
    pub fn settled(&self) -> usize {
        let settled = |op: &&Op| !matches!(op.seen, Seen::Pending | Seen::Unknown | Seen::Nothing);
        self.seen.lock().ops.iter().filter(settled).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks;
    use crate::trace::Detail;
    use holdfast_core::term::Ballot;

    #[test]
    fn a_read_that_begins_as_a_write_ends_comes_after_it() {
        let history = History::new(Trace::new(Detail::Hash));
        let version = |seq| Version(Ballot { seq, ..Ballot::ZERO });
        for seq in [1, 2] {
            let put = history.begin("c0", "k", Action::Put(seq.to_string(), Condition::Always));
            history.end(put, Seen::Wrote(version(seq)));
        }
        // No simulated time has passed, and the client has read what was there before its last write.
        let read = history.begin("c0", "k", Action::Read);
        history.end(read, Seen::Found(version(1), None));
        let violation = checks::check(&history.ops()).expect_err("a client must see what it wrote");
        assert_eq!(violation.kind, checks::Kind::WentBack);
    }
}
