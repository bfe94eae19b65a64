//! A leader's write. A plain one is a single request to the register. Where versions are kept it takes the steps that are needed
//! in side registers, and asks again. A crash between them leaves only a copy that nobody sees.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::record::{Body, Object, Record, State};
use holdfast_core::register::{Answer, Attempt, ChangeRequest, Request};
use holdfast_core::sometimes;
use holdfast_core::system_table::Reserve;
use holdfast_core::versions::{
    Change, Changed, Clock, Entry, Lock, Needs, Prepared, RANGES_MAX, Refusal, RetentionMode, Save,
    VersionId, Versioning,
};
use node_blobs::{BlobRepair, BlobReplicator, Blobs};
use node_storage::LargeBody;
use node_storage::store::StoreError;
use tokio::time::{Instant, sleep};

use super::turns::Turns;
use crate::events::backlog::Backlog;
use crate::mutation::{Deleted, Mutation, Write};
use crate::router::{CROWDED, Done, Operation, Router, refused};

/// A write waits this long for room in the key's outbox, and looks this often. Draining takes three quorum rounds.
const OUTBOX_WAIT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(10));
const OUTBOX_FULL: &str =
    "too many webhook events of this key wait to be queued: retry later, and check `holdfast cluster status`";
const CURRENT_IS_CORRUPT: Error = Error::new(
    Code::Integrity,
    "this bucket keeps replaced objects, and this one is corrupt on every replica: first remove it with `holdfast \
     versions purge`",
);
const BODY_IS_CORRUPT: Error =
    Error::new(Code::Integrity, "this object is corrupt on every replica: overwrite, delete or purge it");

/// Carries out changes of the keys that this node leads.
pub(crate) struct Reviser {
    replicator: Arc<BlobReplicator>,
    repair: Arc<BlobRepair>,
    turns: Turns,
    backlog: Arc<Backlog>,
}

/// One attempt at one change.
struct Steps<'a> {
    router: &'a Router,
    replicator: &'a BlobReplicator,
    name: &'a ObjectName,
    write: &'a Write,
    attempt: Attempt,
    /// It goes to the register as a put or a delete.
    is_plain: bool,
    deadline: Instant,
}

impl Reviser {
    pub(crate) fn new(blobs: &Blobs, backlog: Arc<Backlog>) -> Self {
        Self {
            replicator: blobs.replicator.clone(),
            repair: blobs.repair.clone(),
            turns: Turns::default(),
            backlog,
        }
    }

    /// A delete of nothing errors with `NotFound`, and an outdated change with `ConditionFailed`.
    pub(crate) async fn carry_out(
        &self,
        router: &Router,
        name: &ObjectName,
        write: &Write,
        astray: bool,
        deadline: Instant,
    ) -> Result<Changed, Error> {
        let (Write { mutation: Mutation { op, retry, .. }, change, notice }, partition) =
            (write, name.partition());
        let take_turn =
            || async { self.turns.take(name, *op, deadline).await.ok_or(Error::new(Code::Timeout, CROWDED)) };
        // A write that keeps nothing takes no steps. In the leader's own queue, refusals share a quorum round.
        let keeps_nothing = matches!(change, Change::Write { keep, .. } | Change::Delete(keep) if keep.versioning == Versioning::Off);
        let mut turn = if keeps_nothing { None } else { Some(Box::pin(take_turn()).await?) };
        let attempt = if *retry || astray { Attempt::Again } else { Attempt::Only };
        // An earlier attempt may have taken effect, so only a first one can be refused here.
        if attempt == Attempt::Only && self.needs_unrecoverable_body(router, name, change) {
            return Err(BODY_IS_CORRUPT);
        }
        let mut steps = Steps {
            router,
            replicator: &self.replicator,
            name,
            write,
            attempt,
            is_plain: write.is_plain(),
            deadline,
        };
        let (mut prepared, mut began) = (None, Instant::now());
        // The bytes of a large object are there already.
        let is_new_body =
            write.object().is_some_and(|object| object.body().upload().is_none() && !object.is_marker());
        if is_new_body && router.lacks_room(partition, Reserve::of(name)).await {
            return Box::pin(steps.refuse_for_room()).await;
        }
        while Instant::now() < deadline {
            let clock = router.check_clock(name, change, steps.is_plain)?;
            prepared =
                match router.proposer.lead(name, steps.request(clock, prepared.clone()), deadline).await {
                    Answer::Put { version, modified_unix_ms } if write.object().is_some() => {
                        router.audit.tell_acknowledged(name, version);
                        return Ok(Changed { modified_unix_ms, ..Changed::new(version, VersionId::Null) });
                    }
                    Answer::Deleted { found, version } if write.object().is_none() => {
                        return Deleted { found, version }.into_written();
                    }
                    // The key has versions from earlier settings.
                    Answer::HasVersions => {
                        steps.is_plain = false;
                        None
                    }
                    Answer::Needs(_) | Answer::OutboxFull if turn.is_none() => {
                        (turn, began) = (Some(Box::pin(take_turn()).await?), Instant::now());
                        None
                    }
                    Answer::Needs(needs)
                        if needs.save.is_some() && router.lacks_room(partition, Reserve::Half).await =>
                    {
                        return Box::pin(steps.refuse_for_room()).await;
                    }
                    Answer::Needs(needs) => Some(Box::pin(steps.prepare(*needs)).await.map_err(not_done)?),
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

                    Answer::NotChanged(refusal) => return Err(error_of(refusal)),
                    other => return Err(router.failure(name, other)),
                };
            sometimes!("a change of versions has taken its steps, and is not decided yet");
        }
        Err(Error::new(Code::Unavailable, "the key kept changing while its versions were prepared"))
    }

    /// Whether the change would make a version of bytes that no replica can read, or must write a record with such a body again.
    fn needs_unrecoverable_body(&self, router: &Router, name: &ObjectName, change: &Change) -> bool {
        match change {
            Change::Write { object, .. } => {
                object.body().upload().is_some_and(|upload| self.repair.damage.is_unrecoverable(upload))
            }
            Change::Edit(..) => router.cluster.view().is_some_and(|view| {
                router.store.is_unrecoverable(name, view.quorum(name.partition()).config())
            }),
            _ => false,
        }
    }
}

impl Steps<'_> {
    fn request(&self, clock: Clock, prepared: Option<Prepared>) -> Request {
        let (Mutation { op, condition, .. }, attempt, unix_ms) =
            (self.write.mutation, self.attempt, clock.stamp_unix_ms);
        assert!(!self.is_plain || self.write.notice.is_none(), "an event is chosen with its write");
        match self.write.change.clone() {
            Change::Write { mut object, .. } if self.is_plain => {
                if object.modified_unix_ms == 0 {
                    Arc::make_mut(&mut object).modified_unix_ms = unix_ms;
                }
                Request::Put { op, condition, attempt, object }
            }
            Change::Delete(_) if self.is_plain => Request::Delete { op, condition, attempt, unix_ms },
            change => {
                let (level, notice) =
                    (self.router.cluster.peers.identity.gate.level(), self.write.notice.clone());
                let request =
                    ChangeRequest { op, attempt, condition, change, clock, level, prepared, notice };
                Request::Change(Box::new(request))
            }
        }
    }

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
        if entry.object.body() != Body::Omitted {
            return Ok(entry.clone());
        }
        let own = self.router.copies.own_copy(self.name, true).await.ok().flatten().map(|(_, record)| record);
        let own = own.filter(|own| own.version == entry.version && own.is_whole());
        if own.is_none() {
            let checked =
                self.router.copies.check_some_copy_is_intact(self.name, entry.version, self.deadline);
            checked.await.map_err(|_| CURRENT_IS_CORRUPT)?;
        }
        let record = match own {
            Some(own) => own,
            None => match self.resolve(self.name, true).await? {
                Some(record) if record.version == entry.version => record,
                _ => return Err(Error::new(Code::Unavailable, "the object changed while it was saved")),
            },
        };
        Ok(Entry {
            object: entry.object.clone().with_body(record.object().map_or(Body::Omitted, Object::body)),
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
        match self.router.lead_here(name, &Operation::Resolve { head_only: !with_body }, self.deadline).await
        {
            Ok(Done::Record(record)) => Ok(Some(record)),
            Err(error) if error.code != Code::NotFound => Err(error),
            _ => Ok(None),
        }
    }

    /// An earlier attempt may have taken effect. If it has not, it never will.
    async fn refuse_for_room(&self) -> Result<Changed, Error> {
        sometimes!(self.is_plain, "a put is refused because most of its key's replicas have no room");
        sometimes!(!self.is_plain, "a change of versions is refused for want of room");
        let refusal = match self.write.change {
            Change::Write { .. } => StoreError::DiskFull.into(),
            _ => Error::new(
                Code::DiskFull,
                "the disks are full, and this bucket keeps what it deletes: purge versions instead",
            ),
        };
        if self.attempt == Attempt::Only {
            return Err(refusal);
        }
        let (op, clock) = (self.write.mutation.op, self.router.cluster.clock(self.name.partition()));
        let settle = Request::Outcome { op, unix_ms: clock.stamp_unix_ms };

        let answer = match self.router.proposer.lead(self.name, settle, self.deadline).await {
            Answer::Committed(version) if self.is_plain => {
                self.router.audit.tell_acknowledged(self.name, version);
                return Ok(Changed::new(version, VersionId::Null));
            }
            // The history answers it, with the id that it got.
            Answer::Committed(_) => {
                self.router.proposer.lead(self.name, self.request(clock, None), self.deadline).await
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
    if error.code == Code::Timeout || error == CURRENT_IS_CORRUPT {
        error
    } else {
        Error { code: Code::Unavailable, tombstone: None, ..error }
    }
}

fn error_of(refusal: Refusal) -> Error {
    match refusal {
        Refusal::NoSuchVersion => sometimes!("a request is refused with Refusal::NoSuchVersion"),
        Refusal::Locked(_) => sometimes!("a request is refused with Refusal::Locked"),
        Refusal::Marker => sometimes!("a request is refused with Refusal::Marker"),
        Refusal::TooManyGaps | Refusal::Lost(_) | Refusal::Outdated => {}
    }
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
