//! A leader's change of a key's versions: it asks the register, takes the steps that are needed in side registers, and asks
//! again. A crash between them leaves only a copy that nobody sees.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::error::{Code, Error};
use holdfast_core::events::Notice;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::{Object, Record, State};
use holdfast_core::register::{Answer, ChangeRequest, Request};
use holdfast_core::sometimes;
use holdfast_core::versions::Versioning;
use holdfast_core::versions::{
    Change, Changed, Entry, Lock, Needs, Prepared, RANGES_MAX, Refusal, RetentionMode, Save, VersionId,
};
use node_storage::LargeBody;
use node_storage::store::StoreError;
use tokio::time::{Instant, sleep};

use super::turns::Turns;
use crate::blobs::replicator::BlobReplicator;
use crate::events::backlog::Backlog;
use crate::mutation::Mutation;
use crate::router::{CROWDED, Done, Operation, Router, attempt, refused};

/// A write waits this long for room in the key's outbox, and looks this often. Draining takes three quorum rounds.
const OUTBOX_WAIT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(10));
const OUTBOX_FULL: &str =
    "too many webhook events of this key wait to be queued: retry later, and check `holdfast cluster status`";

/// Carries out changes of the keys that this node leads.
pub(crate) struct Reviser {
    replicator: Arc<BlobReplicator>,
    turns: Turns,
    backlog: Arc<Backlog>,
}

/// One attempt at one change.
struct Steps<'a> {
    router: &'a Router,
    replicator: &'a BlobReplicator,
    name: &'a ObjectName,
    deadline: Instant,
}

impl Reviser {
    pub(crate) fn new(replicator: Arc<BlobReplicator>, backlog: Arc<Backlog>) -> Self {
        Self { replicator, turns: Turns::default(), backlog }
    }

    /// A delete of nothing errors with `NotFound`, and an outdated change with `ConditionFailed`.
    pub(crate) async fn carry_out(
        &self,
        router: &Router,
        name: &ObjectName,
        (mutation, change, notice): (Mutation, &Change, Option<&Arc<Notice>>),
        deadline: Instant,
    ) -> Result<Changed, Error> {
        let Mutation { op, condition, retry } = mutation;
        let take_turn =
            || async { self.turns.take(name, op, deadline).await.ok_or(Error::new(Code::Timeout, CROWDED)) };
        // A write that only has hooks takes no steps. In the leader's own queue, refusals share a quorum round.
        let is_plain = matches!(change, Change::Write { keep, .. } | Change::Delete(keep) if keep.versioning == Versioning::Off);
        let mut turn = if is_plain { None } else { Some(take_turn().await?) };
        let steps = Steps { router, replicator: &self.replicator, name, deadline };
        let (mut prepared, mut began) = (None, Instant::now());
        let is_new_body =
            matches!(change, Change::Write { object, .. } if object.upload.is_none() && !object.is_marker());
        if is_new_body && router.is_full(name.partition()).await {
            return steps.refuse_for_room(mutation, change).await;
        }
        while Instant::now() < deadline {
            let clock = router.cluster.clock(name.partition());
            match change {
                Change::Write { keep, .. } => router.cluster.check_clock(clock, *keep)?,
                Change::Delete(_) => router.cluster.check_clock(clock, Default::default())?,
                _ => {}
            }
            let request = ChangeRequest {
                op,
                attempt: attempt(retry),
                condition,
                change: change.clone(),
                clock,
                level: router.cluster.peers.identity.gate.level(),
                prepared: prepared.clone(),
                notice: notice.cloned(),
            };
            prepared = match router.proposer.lead(name, Request::Change(Box::new(request)), deadline).await {
                Answer::Needs(_) | Answer::OutboxFull if turn.is_none() => {
                    (turn, began) = (Some(take_turn().await?), Instant::now());
                    None
                }
                Answer::Needs(needs)
                    if needs.save.is_some() && router.is_out_of_room(name.partition()).await =>
                {
                    return steps.refuse_for_room(mutation, change).await;
                }
                Answer::Needs(needs) => Some(steps.prepare(*needs).await.map_err(not_done)?),
                Answer::Changed(changed) => {
                    debug_assert!(
                        changed.removed <= changed.unneeded.len() + 1,
                        "each removed version but the current one had a copy"
                    );
                    router.audit.tell_acknowledged(name, changed.version);
                    if notice.is_some() {
                        // The own disk may be slower than the quorum.
                        self.backlog.on_stored(name, changed.version.0, Some(0));
                    }
                    return Ok(*changed);
                }
                Answer::OutboxFull if began.elapsed() < OUTBOX_WAIT.0 => {
                    self.backlog.outboxes.hurry(name);
                    sleep(OUTBOX_WAIT.1).await;
                    prepared
                }
                Answer::OutboxFull => return Err(Error::new(Code::Overloaded, OUTBOX_FULL)),
                Answer::Deleted { version, .. } => return Err(Error::not_found(version)),
                Answer::NotChanged(refusal) => return Err(error_of(refusal)),
                other => return Err(router.failure(name, other)),
            };
            sometimes!("a change of versions has taken its steps, and is not decided yet");
        }
        Err(Error::new(Code::Unavailable, "the key kept changing while its versions were prepared"))
    }
}

impl Steps<'_> {
    async fn prepare(&self, Needs { revision, save, read, promotes }: Needs) -> Result<Prepared, Error> {
        match save {
            Some(Save::Current(entry)) => {
                self.save(entry.number, self.whole(&entry).await?.into_copy(revision)).await?;
            }
            Some(Save::Edit(edit)) => {
                let copy = self.copy(edit.number, true).await?;
                if let Some((entry, stamp)) =
                    copy.and_then(|copy| Entry::edited(edit.number, copy, Some(&edit)))
                {
                    self.save(edit.number, entry.into_copy(stamp)).await?;
                }
            }
            None => {}
        }
        let Some(number) = read else { return Ok(Prepared { revision, copy: None }) };
        let copy = self.copy(number, promotes).await?;
        if let Some(copy) = copy.as_ref().filter(|_| promotes) {
            self.seal(copy).await?;
        }
        Ok(Prepared { revision, copy: copy.map(Arc::new) })
    }

    /// The leader remembers only heads.
    async fn whole(&self, entry: &Entry) -> Result<Entry, Error> {
        if entry.object.body.is_some() || entry.object.upload.is_some() {
            return Ok(entry.clone());
        }
        let own = self.router.copies.own_copy(self.name, true).await.ok().flatten().map(|(_, record)| record);
        let record = match own.filter(|own| own.version == entry.version && own.is_whole()) {
            Some(own) => own,
            None => match self.resolve(self.name, true).await? {
                Some(record) if record.version == entry.version => record,
                _ => return Err(Error::new(Code::Unavailable, "the object changed while it was saved")),
            },
        };
        Ok(Entry {
            object: Object { body: record.object().and_then(|it| it.body.clone()), ..entry.object.clone() },
            ..*entry
        })
    }

    async fn save(&self, number: u64, copy: Object) -> Result<(), Error> {
        self.seal(&copy).await?;
        let side = self.name.side(number);
        match self.router.proposer.lead(&side, Request::Save(Arc::new(copy)), self.deadline).await {
            Answer::Saved => Ok(()),
            other => Err(self.router.failure(&side, other)),
        }
    }

    /// A proposal whose bytes no majority holds is never chosen, and would end the term.
    async fn seal(&self, object: &Object) -> Result<(), Error> {
        match LargeBody::of(self.name, object) {
            Some(body) => self.replicator.seal_everywhere(&body, self.deadline).await,
            None => Ok(()),
        }
    }

    async fn copy(&self, number: u64, with_body: bool) -> Result<Option<Object>, Error> {
        Ok(self.resolve(&self.name.side(number), with_body).await?.and_then(|record| match record.state {
            State::Object(object) => Some(object),
            State::Tombstone { .. } => None,
        }))
    }

    async fn resolve(&self, name: &ObjectName, with_body: bool) -> Result<Option<Record>, Error> {
        match self
            .router
            .lead_here(name, &Operation::Resolve { head_only: !with_body }, false, self.deadline)
            .await
        {
            Ok(Done::Record(record)) => Ok(Some(record)),
            Err(error) if error.code != Code::NotFound => Err(error),
            _ => Ok(None),
        }
    }

    /// An earlier attempt may have taken effect. If it has not, it never will.
    async fn refuse_for_room(&self, mutation: Mutation, change: &Change) -> Result<Changed, Error> {
        sometimes!("a change of versions is refused for want of room");
        let refusal = match change {
            Change::Write { .. } => StoreError::DiskFull.into(),
            _ => Error::new(
                Code::DiskFull,
                "the disks are full, and this bucket keeps what it deletes: purge versions instead",
            ),
        };
        if !mutation.retry {
            return Err(refusal);
        }
        let (Mutation { op, condition, .. }, clock) =
            (mutation, self.router.cluster.clock(self.name.partition()));
        let settle = Request::Outcome { op, unix_ms: clock.stamp_unix_ms };
        let again = ChangeRequest {
            op,
            attempt: attempt(true),
            condition,
            change: change.clone(),
            clock,
            level: self.router.cluster.peers.identity.gate.level(),
            prepared: None,
            notice: None,
        };
        let answer = match self.router.proposer.lead(self.name, settle, self.deadline).await {
            // The history answers it, with the id that it got.
            Answer::Committed(_) => {
                self.router.proposer.lead(self.name, Request::Change(Box::new(again)), self.deadline).await
            }
            other => other,
        };
        match answer {
            Answer::Changed(changed) => Ok(*changed),
            Answer::Fenced => Err(refusal),
            Answer::Forgotten => Err(refused(Code::StaleOpId(op))),
            other => Err(self.router.failure(self.name, other)),
        }
    }
}

/// Whatever became of a step, the change itself was not proposed.
fn not_done(error: Error) -> Error {
    if error.code == Code::Timeout {
        error
    } else {
        Error { code: Code::Unavailable, tombstone: None, ..error }
    }
}

fn error_of(refusal: Refusal) -> Error {
    match refusal {
        Refusal::NoSuchVersion => no_such_version(),
        Refusal::Locked(lock) => locked(lock),
        Refusal::Marker => {
            Error::new(Code::Invalid, "this version is a delete marker, which has no tags and no lock")
        }
        Refusal::TooManyGaps => Error::owned(
            Code::Invalid,
            format!(
                "removals have left {RANGES_MAX} gaps among this key's versions: purge its oldest ones first"
            ),
        ),
        Refusal::Lost(id) => lost_version(id),
        Refusal::Outdated => {
            Error::new(Code::ConditionFailed(None), "the key's versions have changed meanwhile")
        }
    }
}

/// The key has no version with that id.
pub fn no_such_version() -> Error {
    Error::new(
        Code::NotFound,
        "this key has no such version: it was purged or has expired, or the id is another key's",
    )
}

/// A kept version has no copy.
pub fn lost_version(id: VersionId) -> Error {
    Error::owned(
        Code::Integrity,
        format!("the contents of version {id} were given up with lost nodes: purge it"),
    )
}

/// A lock forbids it.
pub fn locked(Lock { retention, legal_hold }: Lock) -> Error {
    let until = |unix_ms: u64| {
        // The last second that can be written.
        let time = UNIX_EPOCH + Duration::from_millis(unix_ms.min(253_402_300_799_000));
        humantime::format_rfc3339_seconds(time)
    };
    let retention = retention.map(|it| match it.mode {
        RetentionMode::Governance => {
            format!("governance retention until {}, which an admin key can bypass", until(it.until_unix_ms))
        }
        mode => format!("{} retention until {}", mode.name(), until(it.until_unix_ms)),
    });
    let reasons = (legal_hold == Some(true)).then(|| "a legal hold".to_owned()).into_iter().chain(retention);
    Error::owned(
        Code::Forbidden,
        format!("the version is locked: it has {}", Vec::from_iter(reasons).join(" and ")),
    )
}
