//! Puts and deletes on behalf of a client, and the clean-up after attempts that lost.

use std::sync::Arc;

use holdfast_core::client::OpClock;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::events::Notice;
use holdfast_core::ids::{ObjectName, OpId, UploadId};
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Version};
use holdfast_core::versions::{Change, Changed, Clock, Keep, UNIX_MS_MIN, VersionId, Versioning, marker};
use node_replication::{Deleted, Mutation, Write};
use tokio::time::Instant;

use crate::backend::Backend;
use crate::deadline::DEADLINE_DEFAULT;
use crate::request::Put;

/// Attempts with a fresh op id for a client that sent none, when a key's history has moved past the node's clock or has fenced the id.
const OWN_OP_ATTEMPTS_MAX: u32 = 8;

/// How far an op id may be ahead of the node's clock. A key's history refuses ids below those it has seen, so without a
/// bound a few ids at the end of time would close the key.
const OP_ID_AHEAD_MS_MAX: u64 = 366 * 86_400_000;
/// The same for users and anonymous callers. A tombstone expires by its newest op id, so theirs could stay for a year.
/// A client follows the node's clock once its own is a day ahead, and may be another day ahead of that.
const USER_OP_ID_AHEAD_MS_MAX: u64 = 49 * 3_600_000;
/// Beyond that, how far it may be ahead of what its key refuses already.
const OP_ID_STEP_MS_MAX: u64 = 10_000;

/// What the settings ask of one write.
#[derive(Clone, Default)]
pub struct WritePolicy {
    pub keep: Keep,
    pub notice: Option<Arc<Notice>>,
}

impl WritePolicy {
    pub fn has_versions(&self) -> bool {
        self.keep.versioning != Versioning::Off
    }
}

impl dyn Backend {
    /// Writes an object, and answers the new record's head.
    pub async fn put(&self, put: Put, policy: &WritePolicy, deadline: Instant) -> Result<Record, Error> {
        let (Put { name, op, retry, condition, .. }, object) = (&put, Arc::new(put.object.to_object(0)));
        let change = Change::Write { object: object.clone(), keep: policy.keep };
        match self.change(name, (*op, *retry), *condition, change, policy, deadline).await {
            Ok(changed) => Ok(changed.record_of(&object, || self.clock(name).stamp_unix_ms)),
            Err(Error { code: Code::DiskFull, .. }) if policy.has_versions() => Err(Error::new(
                Code::DiskFull,
                "the disks are full, and this bucket keeps what it deletes: purge versions, or add space",
            )),
            Err(error) => Err(error),
        }
    }

    /// Deletes in a bucket that may keep what it deletes, and answers the marker's id then. With `marks_absent` a key without
    /// an object gets a marker too.
    pub async fn delete(
        &self,
        name: &ObjectName,
        (op, retry): (Option<OpId>, bool),
        condition: Condition,
        (policy, marks_absent): (&WritePolicy, bool),
        deadline: Instant,
    ) -> Result<(Deleted, Option<VersionId>), Error> {
        let keep = policy.keep;
        let change = if marks_absent && policy.has_versions() {
            Change::Write { object: Arc::new(marker(0)), keep }
        } else {
            Change::Delete(keep)
        };
        let changed = self.change(name, (op, retry), condition, change, policy, deadline).await;
        let marker = changed.as_ref().ok().filter(|_| policy.has_versions()).map(|changed| changed.id);
        Ok((Deleted::of(changed)?, marker))
    }

    /// Makes one [`Write`], with an op id of the node's own where the client sent none.
    pub async fn change(
        &self,
        name: &ObjectName,
        (op, retry): (Option<OpId>, bool),
        condition: Condition,
        change: Change,
        policy: &WritePolicy,
        deadline: Instant,
    ) -> Result<Changed, Error> {
        let attempt = |op, retry| {
            let (mutation, notice) = (Mutation { op, condition, retry }, policy.notice.clone());
            self.write(name, Write { mutation, change: change.clone(), notice }, deadline)
        };
        if let Some(op) = op {
            return attempt(op, retry).await;
        }
        // "Stale" says that an attempt did nothing, so an op id that was sent only once may be replaced.
        let mut floor = OpId::default();
        for _ in 1..OWN_OP_ATTEMPTS_MAX {
            match attempt(self.fresh_op(floor), false).await {
                Err(Error { code: Code::StaleOpId(higher), .. }) => floor = higher,
                // A slow leader's copy of the request has failed its condition, and fenced the id. The client knows of no id to replace.
                Err(Error { code: Code::Fenced, .. }) => {}
                answer => return answer,
            }
        }
        attempt(self.fresh_op(floor), false).await
    }

    /// The time by the clocks of a key's replicas. Below feature level 3 it is this node's.
    pub fn clock(&self, name: &ObjectName) -> Clock {
        let own = || Clock::agreed(self.ambient().unix_ms(), &mut [self.ambient().unix_ms()], 1);
        self.versions().map_or_else(own, |versions| versions.clock(name.partition()))
    }

    /// Errors with `StaleOpId`, on which clients take a fresh one, if `op` is too far in the future.
    pub async fn check_op_id(
        &self,
        name: &ObjectName,
        op: Option<OpId>,
        is_user: bool,
        deadline: Instant,
    ) -> Result<(), Error> {
        let now = self.ambient().unix_ms();
        let ahead_ms_max = if is_user { USER_OP_ID_AHEAD_MS_MAX } else { OP_ID_AHEAD_MS_MAX };
        let Some(op) = op.filter(|op| now >= UNIX_MS_MIN && op.unix_ms() > now + ahead_ms_max) else {
            return Ok(());
        };
        let floor = self.floor_of(name, deadline).await?;
        if op.unix_ms() <= floor.unix_ms() + OP_ID_STEP_MS_MAX {
            return Ok(());
        }
        let ahead = if is_user { "two days" } else { "a year" };
        Err(Error::owned(
            Code::StaleOpId(floor),
            format!("the op id is more than {ahead} ahead of the node's clock: check both clocks"),
        ))
    }

    /// The op id up to which a key's history has forgotten.
    pub async fn floor_of(&self, name: &ObjectName, deadline: Instant) -> Result<OpId, Error> {
        // No object has this version, so the probe changes nothing. Its refusal tells the floor.
        let probe =
            Mutation { op: OpId(1), condition: Condition::IfVersion(Version(Ballot::ZERO)), retry: false };
        match self.write(name, Write::delete(probe), deadline).await {
            Err(Error { code: Code::StaleOpId(floor), .. }) => Ok(floor),
            Err(error) if error.code.is_transient() => Err(error),
            _ => Ok(OpId(1)),
        }
    }

    /// Answers a refusal that came before a `retried` write could fence its earlier attempts. If one of them took effect, its
    /// record is the answer. Otherwise none ever will, and the refusal is final.
    pub async fn settle(
        &self,
        name: &ObjectName,
        retried: Option<OpId>,
        refusal: Error,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let Some(op) = retried.filter(|_| !refusal.code.is_transient()) else { return Err(refusal) };
        let version = self.outcome(name.clone(), op, deadline).await?.or(refusal)?;
        sometimes!("a retry can no more be carried out, and an attempt before it took effect");
        self.written(name, version, deadline).await
    }

    /// The object that was written with this version.
    pub async fn written(
        &self,
        name: &ObjectName,
        version: Version,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let record = self.head(name.clone(), deadline).await;
        record.ok().filter(|record| record.version == version).ok_or(Error::new(
            Code::OutcomeUnknown,
            "the write succeeded, but the object cannot be returned: it has since been replaced or \
             deleted, or its replicas are unreachable",
        ))
    }

    /// An op id of the node's own. It keeps no state: one key's wrong clock must not reach other keys through this node.
    pub fn fresh_op(&self, above: OpId) -> OpId {
        let mut random = [0; 10];
        self.ambient().random(&mut random);
        // A clock that is centuries ahead would close the key to all others.
        let now = self.ambient().unix_ms();
        OpClock::new().op_id(if now > OpId::UNIX_MS_MAX { 0 } else { now }, random, above)
    }

    pub fn fresh_upload_id(&self) -> UploadId {
        let mut random = [0; 16];
        self.ambient().random(&mut random);
        UploadId(u128::from_be_bytes(random))
    }

    /// Refuses before any byte is moved what would be refused after all of them. What decides is the look at the end.
    pub async fn check_condition(
        &self,
        name: &ObjectName,
        condition: Condition,
        deadline: Instant,
    ) -> Result<(), Error> {
        if condition == Condition::Always {
            return Ok(());
        }
        let (current, tombstone) = match self.head(name.clone(), deadline).await {
            Ok(record) => (Some(record.version), None),
            Err(error) if error.code == Code::NotFound => (None, error.tombstone.map(|version| *version)),
            Err(error) => return Err(error),
        };
        if condition.holds(current) {
            return Ok(());
        }
        // A copy has two keys.
        let message = format!("precondition failed on {}: nothing was stored", name.key.as_str());
        Err(Error::owned(Code::ConditionFailed(current), message).with_tombstone(tombstone))
    }

    /// Gives an upload up if the record that its operation has written names another.
    pub async fn give_up_if_spare(&self, name: &ObjectName, upload: UploadId, written: &Record) {
        if written.object().is_some_and(|object| object.body().upload() != Some(upload)) {
            self.give_up(name, upload).await;
        }
    }

    /// Best effort: what stays goes by itself, later.
    pub async fn give_up(&self, name: &ObjectName, upload: UploadId) {
        drop(self.abort(name.clone(), upload, Instant::now() + DEADLINE_DEFAULT).await);
    }
}
