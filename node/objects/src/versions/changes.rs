//! Restore, undelete, purge, and edits of tags and locks.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::access::Verb;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::record::{Record, State};
use holdfast_core::term::Version;
use holdfast_core::versions::{Change, Changed, Edit, Entry, Numbers, VersionId};
use node_access::authorizer::Intent;
use node_access::reach::Reach;
use node_backend::request::{Head, Put, invalid};
use node_replication::{locked, no_such_version};

use super::reader::{Found, Key, MARKERS_MAX};
use super::{VersionApi, object_entry};
use crate::copier::new_object;
use crate::usage::quota::Step;

/// Changes that may lose a race, before the client is asked to back off.
const ATTEMPTS_MAX: u32 = 8;
/// Locks that a purge reads at a time.
const READS: usize = 32;
/// That many reads end well within a call's default deadline.
const CHECKED_VERSIONS_MAX: u64 = 10_000;

/// One mutation of a key.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The key.
    pub name: ObjectName,
    /// `None`: the client sent none, so it cannot retry, and the node makes one.
    pub op: Option<OpId>,
    /// An earlier try with this op id may still be on its way.
    pub retry: bool,
    /// What must hold of the version that a purge or an edit names. A lost one counts as absent.
    ///
    /// A mirror gives an id to another version, or to the same one again, so the id alone would let a late request hit that one.
    pub named: Condition,
}

/// Which versions of a key a purge removes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Extent {
    /// All but a current object.
    Old,
    /// All, and it fails with `ConditionFailed` unless the key is deleted.
    Trash,
    /// All.
    All,
}

/// What a purge removed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Purged {
    /// Versions and markers. 0 if an earlier attempt removed them.
    pub removed: u64,
    /// The one version was a delete marker.
    pub was_marker: bool,
}

impl Operation {
    /// With an op id of the node's own.
    pub fn new(name: ObjectName) -> Self {
        Self { name, op: None, retry: false, named: Condition::Always }
    }

    fn check_named(&self, entry: Option<&Entry>) -> Result<(), Error> {
        let version = entry.map(|entry| entry.version);
        if self.named.holds(version) {
            return Ok(());
        }
        Err(Error::new(Code::ConditionFailed(version), "the version with this id has changed"))
    }
}

impl VersionApi<'_> {
    /// Writes a version again as the newest one, with its owner. Errors unless the bucket keeps what that replaces.
    pub async fn restore(
        &self,
        operation: &Operation,
        id: VersionId,
        condition: Condition,
    ) -> Result<Record, Error> {
        self.begin(operation, &[Verb::Create, Verb::Replace]).await?;
        let restored = async {
            let entry = object_entry(self.find(&operation.name, Some(id), true).await?)?;
            self.check_enabled(&operation.name.bucket).await?;
            self.write_again(operation, &entry, condition, Head::of(&entry.object)).await
        };
        self.settle_put(operation, restored.await).await
    }

    /// The same as S3's copy onto itself: with the head that `edit` gives, and also while versioning is suspended.
    pub async fn copy_version(
        &self,
        name: &ObjectName,
        id: VersionId,
        condition: Condition,
        edit: impl FnOnce(Head) -> Head + Send,
    ) -> Result<Record, Error> {
        let entry = object_entry(self.find(name, Some(id), true).await?)?;
        self.write_again(&Operation::new(name.clone()), &entry, condition, edit(Head::of(&entry.object)))
            .await
    }

    /// Brings a deleted key's newest object back, with its id and time.
    pub async fn undelete(&self, operation: &Operation) -> Result<Record, Error> {
        let (name, reader, deadline) = (&operation.name, &self.reader()?, self.context.deadline);
        self.begin(operation, &[Verb::Create]).await?;
        let reach = &self.reach(name, Verb::History).await?;
        let undelete = || async {
            let nothing = || {
                Error::new(
                    Code::NotFound,
                    "the trash holds nothing of this key: it was purged, has expired, or never existed",
                )
            };
            let key = reader.key(name, deadline).await?.ok_or_else(nothing)?;
            if !key.current.is_marker() {
                return Err(Error::new(
                    Code::ConditionFailed(Some(key.current.version)),
                    "this key is not deleted: restore a version instead",
                ));
            }
            let entry = reader.deleted(&key, deadline).await?.ok_or_else(nothing)?.entry;
            reach.check_entry(name, &entry)?;
            if entry.is_marker() {
                return Err(invalid(format!(
                    "an undelete looks behind at most {MARKERS_MAX} delete markers: restore a version by its id"
                )));
            }
            let revive = Change::Revive { seen: key.versions.revision, number: entry.number };
            let changed = self.change(operation, Condition::Always, revive).await?;
            Ok(changed.map(|changed| Entry { version: changed.version, ..entry }.into_record()))
        };
        self.settle_put(operation, until_current(undelete).await).await
    }

    /// Removes one version for good.
    pub async fn purge_version(
        &self,
        operation: &Operation,
        id: VersionId,
        bypasses_governance: bool,
    ) -> Result<Purged, Error> {
        let (name, reader, deadline) = (&operation.name, &self.reader()?, self.context.deadline);
        let reach = &self.begin_purge(operation, bypasses_governance).await?;
        let may_delete = self.may(&name.bucket, name.key.as_str(), Verb::Delete).await?;
        let purge = || async {
            let key = reader.key(name, deadline).await?.ok_or_else(no_such_version)?;
            let number = key.versions.number_of(id).ok_or_else(no_such_version)?;
            let entry = reader.entry(&key, number, false, deadline).await?.entry();
            if !reach.is_all() {
                reach.check_entry(name, entry.as_ref().ok_or_else(no_such_version)?)?;
            }
            if number == key.current.number && !key.current.is_marker() {
                self.reach(name, Verb::Delete).await?.check_entry(name, &key.current)?;
            }
            operation.check_named(entry.as_ref())?;
            // Another owner's write can take over the id `null`, and an undelete can make this version current.
            let takes_any = may_delete && (reach.is_all() || id != VersionId::Null);
            let condition = match takes_any && operation.named == Condition::Always {
                true => Condition::Always,
                false => still_current(&key),
            };
            let changed =
                self.change(operation, condition, Change::Remove { id, bypasses_governance }).await?;
            Ok(changed
                .map(|it| Purged { removed: it.removed, was_marker: entry.is_some_and(|it| it.is_marker()) }))
        };
        self.settle_purge(operation, id.to_string(), until_current(purge).await).await
    }

    /// Removes versions that the key has now, in one step.
    pub async fn purge(
        &self,
        operation: &Operation,
        extent: Extent,
        bypasses_governance: bool,
    ) -> Result<Purged, Error> {
        let (name, reader, deadline) = (&operation.name, &self.reader()?, self.context.deadline);
        let mut reaches = vec![self.begin_purge(operation, bypasses_governance).await?];
        if extent == Extent::All {
            reaches.push(self.reach(name, Verb::Delete).await?);
        }
        let purge = || async {
            let key = reader.key(name, deadline).await?;
            if let Some(live) = key.as_ref().filter(|key| extent == Extent::Trash && !key.current.is_marker())
            {
                return Err(Error::new(
                    Code::ConditionFailed(Some(live.current.version)),
                    "this key is not in the trash: it has an object",
                ));
            }
            let numbers = key.as_ref().map(|key| match extent == Extent::All || key.current.is_marker() {
                true => key.versions.all(),
                false => key.versions.kept.clone(),
            });
            let Some((key, numbers)) = key.zip(numbers).filter(|(_, numbers)| !numbers.is_empty()) else {
                return Err(no_such_version());
            };
            if key.versions.locked || !reaches.iter().all(Reach::is_all) {
                self.check_removable(&key, &numbers, &reaches, bypasses_governance).await?;
            }
            let condition = if extent == Extent::Trash { Condition::IfAbsent } else { Condition::Always };
            let changed = self
                .change(operation, condition, Change::Trim { seen: key.versions.revision, numbers })
                .await?;
            Ok(changed.map(|changed| Purged { removed: changed.removed, was_marker: false }))
        };
        match self.settle_purge(operation, "all versions".to_owned(), until_current(purge).await).await {
            Err(error) if error.code == Code::NotFound => Ok(Purged::default()),
            purged => purged,
        }
    }

    /// Changes the tags or the lock of a version; without `id`, of the current object. Answers the version afterwards.
    pub async fn edit(
        &self,
        operation: &Operation,
        id: Option<VersionId>,
        edit: &Edit,
    ) -> Result<Entry, Error> {
        let name = &operation.name;
        let reach = &self.reach(name, Verb::Replace).await?;
        self.begin(operation, &[Verb::Replace]).await?;
        // A mirror copies a lock as it is, also one that has ended.
        if (edit.retention.is_some() || edit.legal_hold.is_some()) && !self.context.principal.is_mirror() {
            self.check_lock(name, &[Verb::Replace], edit.retention.flatten()).await?;
        }
        if edit.bypasses_governance {
            self.check_admin("bypassing governance retention")?;
        }
        let change = || async {
            // Before the entry, so that the change fails if the history is rebuilt after either read.
            let pinned = match operation.named {
                Condition::Always => None,
                _ => self.reader()?.key(name, self.context.deadline).await?,
            };
            let entry = object_entry(self.head(name, id).await?)?;
            reach.check_entry(name, &entry)?;
            operation.check_named(Some(&entry))?;
            let mut edit = edit.clone();
            if edit.legal_hold == Some(false) && entry.lock().legal_hold == Some(true) {
                self.check_admin("releasing a legal hold")?;
            } else if edit.legal_hold == Some(false) && !self.is_admin() {
                // A hold may be placed meanwhile.
                edit.legal_hold = None;
            }
            let is_replaceable = entry.is_current && (id.is_none() || entry.id() == VersionId::Null);
            let condition = match is_replaceable {
                true => Condition::IfVersion(entry.version),
                false => pinned.as_ref().map_or(Condition::Always, still_current),
            };
            let changed = self.change(operation, condition, Change::Edit(entry.id(), edit.clone())).await?;
            Ok(changed.map(|changed| edited(entry, &edit, changed.version)))
        };
        let mut entry = match self.settle(operation, until_current(change).await).await? {
            Ok(entry) => entry,
            Err(_) => self.head(name, id).await?,
        };
        if edit.bypasses_governance || edit.legal_hold.is_some() {
            self.context.principal.log_action("set lock", &format!("{name} {}", entry.id()));
        }
        self.redact(name, &mut entry.object);
        Ok(entry)
    }

    pub(super) async fn write_again(
        &self,
        operation: &Operation,
        entry: &Entry,
        condition: Condition,
        head: Head,
    ) -> Result<Record, Error> {
        let (Operation { name, op, retry, .. }, object) = (operation.clone(), &entry.object);
        let intent =
            Intent { name: &name, condition, size: object.size, content_type: Some(&head.content_type) };
        let permit = self.api.permits.check_write(self.context, intent, Some(Step::Body.into())).await?;
        let object = new_object(head, object, object.body().upload().zip(Some(object.size)));
        permit.put(&self.api.backend, Put { name, op, retry, condition, object }, self.context.deadline).await
    }

    async fn check_removable(
        &self,
        key: &Key,
        numbers: &Numbers,
        reaches: &[Reach],
        bypasses_governance: bool,
    ) -> Result<(), Error> {
        let (reader, past_unix_ms) = (&self.reader()?, self.api.backend.clock(&key.name).past_unix_ms);
        if numbers.len() > CHECKED_VERSIONS_MAX {
            let hint = "purge them by id, or with an expiry rule";
            return Err(invalid(format!(
                "one purge checks the locks and owners of at most {CHECKED_VERSIONS_MAX} versions: {hint}"
            )));
        }
        self.api.admit_batch(self.context, numbers.len() as usize)?;
        let check = |number| async move {
            let Found::Entry(entry) = reader.entry(key, number, false, self.context.deadline).await? else {
                return Ok(());
            };
            if !entry.is_marker() {
                reaches.iter().try_for_each(|reach| reach.check_entry(&key.name, &entry))?;
            }
            if entry.lock().allows_removal(past_unix_ms, bypasses_governance) {
                Ok(())
            } else {
                Err(locked(entry.lock()))
            }
        };
        stream::iter(Vec::from_iter(numbers.iter())).map(check).buffer_unordered(READS).try_collect().await
    }

    /// The checks whose refusal fences nothing.
    async fn begin(&self, operation: &Operation, verbs: &[Verb]) -> Result<(), Error> {
        let name = &operation.name;
        self.authorizer.permit(self.context, &name.bucket, name.key.as_str(), verbs).await?;
        self.api.check_op_id(self.context, name, operation.op).await
    }

    async fn begin_purge(&self, operation: &Operation, bypasses_governance: bool) -> Result<Reach, Error> {
        self.begin(operation, &[Verb::Purge]).await?;
        if bypasses_governance {
            self.check_admin("bypassing governance retention")?;
        }
        self.reach(&operation.name, Verb::Purge).await
    }

    /// `None`: the key has changed since it was read.
    async fn change(
        &self,
        operation: &Operation,
        condition: Condition,
        change: Change,
    ) -> Result<Option<Changed>, Error> {
        let Operation { name, op, retry, .. } = operation;
        let policy = &self.api.permits.write_policy(self.context, name).await?;
        match self
            .api
            .backend
            .change(name, (*op, *retry), condition, change, policy, self.context.deadline)
            .await
        {
            Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(None),
            changed => changed.map(Some),
        }
    }

    /// A retry that is refused may follow an attempt that took effect: then it answers that one's version. Otherwise the
    /// operation is fenced, and the refusal final.
    async fn settle<T>(
        &self,
        operation: &Operation,
        result: Result<T, Error>,
    ) -> Result<Result<T, Version>, Error> {
        match (result, operation.op.filter(|_| operation.retry)) {
            (Err(refusal), Some(op))
                if !refusal.code.is_transient() && !matches!(refusal.code, Code::StaleOpId(_)) =>
            {
                let outcome =
                    self.api.backend.outcome(operation.name.clone(), op, self.context.deadline).await?;
                outcome.or(refusal).map(Err)
            }
            (result, _) => result.map(Ok),
        }
    }

    async fn settle_put(
        &self,
        operation: &Operation,
        result: Result<Record, Error>,
    ) -> Result<Record, Error> {
        let mut record = match self.settle(operation, result).await? {
            Ok(record) => record,
            Err(version) => self.api.backend.written(&operation.name, version, self.context.deadline).await?,
        };
        if let State::Object(object) = &mut record.state {
            self.redact(&operation.name, object);
        }
        Ok(record)
    }

    async fn settle_purge(
        &self,
        operation: &Operation,
        what: String,
        result: Result<Purged, Error>,
    ) -> Result<Purged, Error> {
        let purged = self.settle(operation, result).await?.unwrap_or_default();
        if purged.removed > 0 {
            self.context.principal.log_action("purge", &format!("{} {what}", operation.name));
        }
        Ok(purged)
    }
}

/// Repeats an attempt that answers `None`, because the key changed between its read and its change.
async fn until_current<T, F: Future<Output = Result<Option<T>, Error>>>(
    attempt: impl Fn() -> F,
) -> Result<T, Error> {
    for _ in 0..ATTEMPTS_MAX {
        if let Some(done) = attempt().await? {
            return Ok(done);
        }
    }
    Err(Error::new(Code::Overloaded, "other writers keep changing this key: retry later"))
}

/// Holds while the key has the current object that was read, or still none.
fn still_current(key: &Key) -> Condition {
    if key.current.is_marker() { Condition::IfAbsent } else { Condition::IfVersion(key.current.version) }
}

fn edited(mut entry: Entry, edit: &Edit, version: Version) -> Entry {
    edit.apply(&mut entry.object.headers);
    Entry { version: if entry.is_current { version } else { entry.version }, ..entry }
}
