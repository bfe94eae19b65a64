//! The calls on old versions, the trash and locks, and the worker that expires them. `docs/undo.md` describes the behaviour.

mod changes;
pub(crate) mod current_uploads;
pub(crate) mod expirer;
mod listing;
mod reader;
mod rewind;
mod schedule;
mod trace;
mod upload_expiry;

use std::sync::Arc;

use holdfast_core::access::{Caller, Verb};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectKey, ObjectName, OpId};
use holdfast_core::record::Object;
use holdfast_core::versions::{Entry, Lock, Retention, UndoPolicy, VersionId, Versioning};
use holdfast_proto::v1;
use node_access::authorizer::Authorizer;
use node_access::context::RequestContext;
use node_access::info::info_for;
use node_access::principal::Principal;
use node_access::reach::Reach;
use node_backend::request::{Head, invalid};
use node_replication::{lost_version, no_such_version};
use node_storage::LargeBody;

use crate::object_api::ObjectApi;
use crate::opened::Opened;
use reader::{Found, Reader};

pub use changes::{Extent, Operation, Purged};
pub use listing::{ListedVersion, Position, VersionPage};

/// The year 2200, after which op ids end too.
const RETENTION_UNIX_MS_MAX: u64 = OpId::UNIX_MS_MAX;

/// The authorized calls on versions, for one request.
pub struct VersionApi<'a> {
    api: &'a Arc<ObjectApi>,
    authorizer: &'a Arc<Authorizer>,
    context: &'a RequestContext,
}

impl<'a> VersionApi<'a> {
    pub(crate) fn new(api: &'a Arc<ObjectApi>, context: &'a RequestContext) -> Self {
        Self { api, authorizer: &api.authorizer, context }
    }

    /// One version, perhaps a delete marker, without its body. Without `id`: the current one. Any but a current object needs
    /// `history`, whether it exists or not.
    pub async fn head(&self, name: &ObjectName, id: Option<VersionId>) -> Result<Entry, Error> {
        self.find(name, id, false).await
    }

    /// One version with a reader of its body. Errors with `Invalid` for a delete marker.
    pub async fn open(&self, name: &ObjectName, id: VersionId) -> Result<Opened, Error> {
        let entry = object_entry(self.find(name, Some(id), true).await?)?;
        Opened::new(self.api.clone(), self.context.clone(), name.clone(), entry.into_record())
            .map(Opened::by_id)
    }

    /// Errors unless the caller may read the chunks of this upload as those of the version `id`.
    pub(crate) async fn check_chunk(&self, body: &LargeBody, id: VersionId) -> Result<(), Error> {
        let name = &body.name;
        if self.may(&name.bucket, name.key.as_str(), Verb::History).await?
            && self.reach(name, Verb::Read).await?.is_all()
        {
            return Ok(());
        }
        let is_its = self.head(name, Some(id)).await?.object.body().upload() == Some(body.upload);
        if is_its { Ok(()) } else { Err(no_such_version()) }
    }

    /// The bucket's settings, from the cache. They are not secret to a caller who has passed another check.
    pub async fn policy<T>(
        &self,
        bucket: &BucketName,
        read: impl FnOnce(&UndoPolicy) -> T,
    ) -> Result<T, Error> {
        let settings = self.authorizer.settings_for(&self.context.principal, bucket).await?;
        Ok(read(&settings.policy(bucket.as_str()).undo))
    }

    /// Whether there are versions at the cluster's feature level, and the caller has `verb` on all objects of a key or prefix.
    /// A denial is not logged.
    pub async fn may(&self, bucket: &BucketName, key: &str, verb: Verb) -> Result<bool, Error> {
        Ok(self.is_supported() && self.authorizer.has(self.context, bucket, key, verb).await?)
    }

    /// Whether the cluster's feature level has versions.
    pub fn is_supported(&self) -> bool {
        self.api.backend.versions().is_some()
    }

    /// The id of the delete marker that is current, if one is. For a caller whose read has found no object.
    pub async fn marker(&self, name: &ObjectName) -> Result<Option<VersionId>, Error> {
        if !self.reach(name, Verb::Read).await?.is_all() {
            return Ok(None);
        }
        let key = self.reader()?.key(name, self.context.deadline).await?;
        Ok(key.map(|key| key.current).filter(Entry::is_marker).map(|marker| marker.id()))
    }

    /// Gives the head of a new object this lock.
    pub async fn lock_new(&self, name: &ObjectName, head: &mut Head, lock: Lock) -> Result<(), Error> {
        self.check_lock(name, &[Verb::Create, Verb::Replace], lock.retention).await?;
        lock.set(&mut head.headers);
        Ok(())
    }

    async fn find(&self, name: &ObjectName, id: Option<VersionId>, with_body: bool) -> Result<Entry, Error> {
        let (read, reader, deadline) =
            (self.reach(name, Verb::Read).await?, self.reader()?, self.context.deadline);
        let key = reader.key(name, deadline).await?;
        let number =
            key.as_ref().and_then(|key| id.map_or(Some(key.current.number), |id| key.versions.number_of(id)));
        let found = match key.as_ref().zip(number) {
            Some((key, number)) => reader.entry(key, number, with_body, deadline).await?,
            None => Found::Removed,
        };
        let is_live = matches!(&found, Found::Entry(entry) if entry.is_current && !entry.is_marker());
        let history = match id {
            _ if is_live => Reach::default(),
            Some(_) => self.reach(name, Verb::History).await?,
            None => return Err(Error::not_found(None)),
        };
        match found {
            Found::Entry(entry) => {
                [read, history].iter().try_for_each(|it| it.check_entry(name, &entry)).map(|()| *entry)
            }
            Found::Removed => Err(no_such_version()),
            Found::Lost => Err(lost_version(id.unwrap_or_default())),
        }
    }

    /// A lock can take the operator's disks for years, so users and anonymous callers get only the bucket's default.
    async fn check_lock(
        &self,
        name: &ObjectName,
        verbs: &[Verb],
        retention: Option<Retention>,
    ) -> Result<(), Error> {
        if !self.authorizer.is_in_scope(self.context, &name.bucket, name.key.as_str(), verbs) {
            let refusal = Error::new(
                Code::Forbidden,
                "setting a retention or a legal hold needs an access key for this object",
            );
            return Err(self.authorizer.logged(&self.context.principal, refusal));
        }
        if !self
            .authorizer
            .settings_for_write(self.context, &name.bucket)
            .await?
            .policy(name.bucket.as_str())
            .undo
            .has_lock
        {
            return Err(invalid(format!(
                "bucket {} has no Object Lock: add a [lock] table to its settings",
                name.bucket
            )));
        }
        match retention.map(|retention| retention.until_unix_ms) {
            Some(until) if until <= self.api.backend.clock(name).stamp_unix_ms => {
                Err(invalid("the retention date is in the past"))
            }
            Some(until) if until > RETENTION_UNIX_MS_MAX => {
                Err(invalid("the retention date is after the year 2200"))
            }
            _ => Ok(()),
        }
    }

    /// Without versioning, a restore would destroy what it replaces.
    async fn check_enabled(&self, bucket: &BucketName) -> Result<(), Error> {
        let settings = self.authorizer.settings_for_write(self.context, bucket).await?;
        let state = match settings.policy(bucket.as_str()).undo.keep.versioning {
            Versioning::Enabled => return Ok(()),
            Versioning::Suspended => "keeps no versions while versioning is suspended",
            Versioning::Off => "keeps no versions",
        };
        Err(invalid(format!("bucket {bucket} {state}: set `trash` or `versioning = true` in its settings")))
    }

    /// Whether the caller has an admin key, or needs none.
    pub fn is_admin(&self) -> bool {
        *self.authorizer.caller(self.context) == Caller::Admin
    }

    fn check_admin(&self, what: &str) -> Result<(), Error> {
        if self.is_admin() {
            return Ok(());
        }
        self.authorizer.check_page(&self.context.principal)?;
        let refusal = Error::owned(Code::Forbidden, format!("{what} needs an admin key"));
        Err(self.authorizer.logged(&self.context.principal, refusal))
    }

    async fn reach(&self, name: &ObjectName, verb: Verb) -> Result<Reach, Error> {
        self.authorizer.reach(self.context, name, verb).await
    }

    fn reader(&self) -> Result<Reader, Error> {
        Reader::new(&self.api.backend)
    }
}

/// A version as its caller sees it.
pub fn version_info(principal: &Principal, key: &ObjectKey, entry: Entry) -> v1::VersionInfo {
    let (Lock { retention, legal_hold }, id) = (entry.lock(), entry.id());
    v1::VersionInfo {
        version_id: id.to_string(),
        current: entry.is_current,
        delete_marker: entry.is_marker(),
        retention: retention.map(Into::into),
        legal_hold: legal_hold == Some(true),
        lost: false,
        info: info_for(principal, key, &entry.into_record()).ok(),
    }
}

/// A name whose partition stands for the whole bucket.
fn of_bucket(bucket: &BucketName) -> ObjectName {
    ObjectName { bucket: bucket.clone(), key: ObjectKey::new("/").expect("it is a valid key") }
}

fn object_entry(entry: Entry) -> Result<Entry, Error> {
    let refusal = Error::new(Code::Invalid, "this version is a delete marker, which has no contents");
    if entry.is_marker() { Err(refusal) } else { Ok(entry) }
}

/// The id of a version that a write has added. `None`: it is the null version.
pub fn numbered_id(object: &Object) -> Option<VersionId> {
    Some(VersionId::of(object)).filter(|id| *id != VersionId::Null)
}
