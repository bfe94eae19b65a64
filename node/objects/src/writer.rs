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
use node_env::{Ambient, tasks};
use node_replication::{Deleted, Mutation};
use tokio::time::Instant;

use crate::access::authorizer::WritePermit;
use crate::context::DEADLINE_DEFAULT;
use crate::operations::Backend;
use crate::request::Put;
use crate::versions::is_of_versions;

/// Attempts with a fresh op id for a client that sent none, when a key's history has moved past the node's clock.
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
pub(crate) struct WritePolicy {
    pub(crate) keep: Keep,
    pub(crate) notice: Option<Arc<Notice>>,
}

impl WritePolicy {
    pub(crate) fn has_versions(&self) -> bool {
        self.keep.versioning != Versioning::Off
    }

    /// Any other write is a [`Change`].
    fn is_plain(&self) -> bool {
        !self.has_versions() && self.notice.is_none()
    }
}

/// Carries out mutations, with an op id of the node's own where the client sent none.
#[derive(Clone)]
pub(crate) struct Writer {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) ambient: Arc<dyn Ambient>,
}

impl Writer {
    /// Writes an object; the new record's head.
    pub(crate) async fn put(&self, put: Put, deadline: Instant) -> Result<Record, Error> {
        let Put { name, op, retry, condition, object } = put;
        if let Some(op) = op {
            return self.backend.put(name, Mutation { op, condition, retry }, object, deadline).await;
        }
        self.with_own_op(|op| {
            let mutation = Mutation { op, condition, retry: false };
            self.backend.put(name.clone(), mutation, object.clone(), deadline)
        })
        .await
    }

    /// The same in a bucket that may keep what it replaces, or have hooks.
    pub(crate) fn put_kept(
        &self,
        put: Put,
        policy: WritePolicy,
        deadline: Instant,
    ) -> impl Future<Output = Result<Record, Error>> {
        match policy.is_plain() && !is_of_versions(&put.object.headers) {
            true => futures_util::future::Either::Left(self.put(put, deadline)),
            false => futures_util::future::Either::Right(Box::pin(self.put_version(put, policy, deadline))),
        }
    }

    async fn put_version(&self, put: Put, policy: WritePolicy, deadline: Instant) -> Result<Record, Error> {
        let Put { name, op, retry, condition, object } = put;
        let changed = Box::pin(self.change(
            &name,
            (op, retry),
            condition,
            object.to_change(policy.keep),
            &policy,
            deadline,
        ))
        .await;
        let changed = changed.map_err(|error| match error.code {
            Code::DiskFull if policy.has_versions() => Error::new(
                Code::DiskFull,
                "the disks are full, and this bucket keeps what it deletes: purge versions, or add space",
            ),
            _ => error,
        })?;
        Ok(object.to_written(&changed, self.clock(&name).stamp_unix_ms))
    }

    /// Deletes in a bucket that may keep what it deletes, and answers the marker's id then. With `marks_absent` a key without
    /// an object gets a marker too.
    pub(crate) async fn delete_kept(
        &self,
        name: &ObjectName,
        (op, retry): (Option<OpId>, bool),
        condition: Condition,
        (policy, marks_absent): (&WritePolicy, bool),
        deadline: Instant,
    ) -> Result<(Deleted, Option<VersionId>), Error> {
        if policy.is_plain() {
            return Ok((self.delete(name.clone(), op, condition, retry, deadline).await?, None));
        }
        let keep = policy.keep;
        let change = if marks_absent && policy.has_versions() {
            Change::Write { object: Arc::new(marker(0)), keep }
        } else {
            Change::Delete(keep)
        };
        match Box::pin(self.change(name, (op, retry), condition, change, policy, deadline)).await {
            Ok(changed) => Ok((
                Deleted { found: true, version: Some(changed.version) },
                policy.has_versions().then_some(changed.id),
            )),
            Err(Error { code: Code::NotFound, tombstone, .. }) => {
                Ok((Deleted { found: false, version: tombstone.map(|version| *version) }, None))
            }
            Err(error) => Err(error),
        }
    }

    /// Changes a key's versions.
    pub(crate) async fn change(
        &self,
        name: &ObjectName,
        (op, retry): (Option<OpId>, bool),
        condition: Condition,
        change: Change,
        policy: &WritePolicy,
        deadline: Instant,
    ) -> Result<Changed, Error> {
        let attempt = |op, retry| {
            let mut changed = self.backend.extensions().change(
                name.clone(),
                Mutation { op, condition, retry },
                change.clone(),
                policy.notice.clone(),
                deadline,
            );
            async move { crate::backend_call::call("change", changed.as_mut()).await }
        };
        match op {
            Some(op) => attempt(op, retry).await,
            None => self.with_own_op(|op| attempt(op, false)).await,
        }
    }

    /// The time by the clocks of a key's replicas. Below feature level 3 it is this node's.
    pub(crate) fn clock(&self, name: &ObjectName) -> Clock {
        let own = || Clock::agreed(self.ambient.unix_ms(), &mut [self.ambient.unix_ms()], 1);
        self.backend.extensions().versions().map_or_else(own, |versions| versions.clock(name.partition()))
    }

    /// Errors with `StaleOpId`, on which clients take a fresh one, if `op` is too far in the future.
    pub(crate) async fn check_op_id(
        &self,
        name: &ObjectName,
        op: Option<OpId>,
        is_user: bool,
        deadline: Instant,
    ) -> Result<(), Error> {
        let now = self.ambient.unix_ms();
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
    pub(crate) async fn floor_of(&self, name: &ObjectName, deadline: Instant) -> Result<OpId, Error> {
        // No object has this version, so the probe changes nothing. Its refusal tells the floor.
        let probe =
            Mutation { op: OpId(1), condition: Condition::IfVersion(Version(Ballot::ZERO)), retry: false };
        match self.backend.delete(name.clone(), probe, deadline).await {
            Err(Error { code: Code::StaleOpId(floor), .. }) => Ok(floor),
            Err(error) if error.code.is_transient() => Err(error),
            _ => Ok(OpId(1)),
        }
    }

    /// Deletes.
    pub(crate) async fn delete(
        &self,
        name: ObjectName,
        op: Option<OpId>,
        condition: Condition,
        retry: bool,
        deadline: Instant,
    ) -> Result<Deleted, Error> {
        if let Some(op) = op {
            return self.backend.delete(name, Mutation { op, condition, retry }, deadline).await;
        }
        self.with_own_op(|op| {
            let mutation = Mutation { op, condition, retry: false };
            self.backend.delete(name.clone(), mutation, deadline)
        })
        .await
    }

    /// A retry came to nothing before it could fence the attempts before it. One of them may have taken effect: then
    /// what it wrote is the answer. Else it never will, and `refusal` is certain.
    pub(crate) async fn written_before(
        &self,
        name: &ObjectName,
        op: OpId,
        refusal: Error,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let version = self.backend.outcome(name.clone(), op, deadline).await?.or(refusal)?;
        sometimes!("a retry can no more be carried out, and an attempt before it took effect");
        self.written(name, version, deadline).await
    }

    /// The object that was written with this version.
    pub(crate) async fn written(
        &self,
        name: &ObjectName,
        version: Version,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let record = self.backend.head(name.clone(), deadline).await;
        record.ok().filter(|record| record.version == version).ok_or(Error::new(
            Code::OutcomeUnknown,
            "the write succeeded, but the object cannot be returned: it has since been replaced or \
             deleted, or its replicas are unreachable",
        ))
    }

    /// "Stale" says that this attempt did nothing, so one who sent an op id only once may take a larger one.
    async fn with_own_op<T, F: Future<Output = Result<T, Error>>>(
        &self,
        attempt: impl Fn(OpId) -> F,
    ) -> Result<T, Error> {
        let mut op = self.fresh_op(OpId::default());
        for _ in 1..OWN_OP_ATTEMPTS_MAX {
            match attempt(op).await {
                Err(Error { code: Code::StaleOpId(floor), .. }) => op = self.fresh_op(floor),
                answer => return answer,
            }
        }
        attempt(op).await
    }

    /// An op id of the node's own. It keeps no state: one key's wrong clock must not reach other keys through this node.
    pub(crate) fn fresh_op(&self, above: OpId) -> OpId {
        let mut random = [0; 10];
        self.ambient.random(&mut random);
        // A clock that is centuries ahead would close the key to all others.
        let now = self.ambient.unix_ms();
        OpClock::new().op_id(if now > OpId::UNIX_MS_MAX { 0 } else { now }, random, above)
    }

    pub(crate) fn fresh_upload_id(&self) -> UploadId {
        let mut random = [0; 16];
        self.ambient.random(&mut random);
        UploadId(u128::from_be_bytes(random))
    }

    /// Refuses before any byte is moved what would be refused after all of them. What decides is the look at the end.
    pub(crate) async fn check_condition(
        &self,
        name: &ObjectName,
        condition: Condition,
        deadline: Instant,
    ) -> Result<(), Error> {
        if condition == Condition::Always {
            return Ok(());
        }
        let (current, tombstone) = match self.backend.head(name.clone(), deadline).await {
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

    /// Makes a put within its permit.
    pub(crate) async fn put_permitted(
        &self,
        permit: WritePermit,
        put: Put,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let (writer, policy) = (self.clone(), permit.policy.clone());
        permit.put(put, deadline, move |put| writer.clone().put_uploaded(put, policy.clone(), deadline)).await
    }

    /// Makes an upload an object. An attempt before this one may have done so with an upload of its own: then this one
    /// is given up, and nobody waits for that.
    async fn put_uploaded(self, put: Put, policy: WritePolicy, deadline: Instant) -> Result<Record, Error> {
        let repeated = put.object.upload.filter(|_| put.retry).map(|(upload, _)| (put.name.clone(), upload));
        let record = self.put_kept(put, policy, deadline).await?;
        if let Some((name, upload)) = repeated {
            let (writer, version) = (self.clone(), record.version);
            tasks::spawn(async move {
                if let Ok(written) = writer.written(&name, version, Instant::now() + DEADLINE_DEFAULT).await {
                    writer.give_up_if_spare(&name, upload, &written).await;
                }
            });
        }
        Ok(record)
    }

    /// Gives an upload up if the record that its operation has written names another.
    pub(crate) async fn give_up_if_spare(&self, name: &ObjectName, upload: UploadId, written: &Record) {
        if written.object().is_some_and(|object| object.upload != Some(upload)) {
            self.give_up(name, upload).await;
        }
    }

    /// Best effort: what stays goes by itself, later.
    pub(crate) async fn give_up(&self, name: &ObjectName, upload: UploadId) {
        drop(self.backend.abort(name.clone(), upload, Instant::now() + DEADLINE_DEFAULT).await);
    }
}
