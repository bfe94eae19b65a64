//! `Objects.Copy` and `Objects.Rename`: an object under another name, without its bytes coming to the client.

use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::access::{Caller, Verb};
use holdfast_core::attribute::{Attribute, is_attribute};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{ObjectName, OpId, UploadId};
use holdfast_core::record::{Object, Record};
use holdfast_core::sometimes;
use holdfast_core::term::Version;
use holdfast_proto::convert::{condition_from_wire, optional_version};
use holdfast_proto::v1;
use node_access::authorizer::{Authorizer, Intent};
use node_access::context::RequestContext;
use node_access::reach::Reach;
use node_backend::backend::Backend;
use node_backend::deadline::DEADLINE_DEFAULT;
use node_backend::request::{Head, Put, object_of, op_id};
use node_replication::{NewChunk, NewObject};
use node_storage::LargeBody;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use crate::local_copy::LocalCopy;
use crate::open_uploads::OpenUploads;
use crate::permits::Permits;
use crate::rename_lease::RenameLease;
use crate::stream_writer::StreamedPut;
use crate::usage::quota::{Growth, Step};

/// Chunks that a node copies at a time, of all objects; more wait for their turn.
const CHUNKS_MAX: usize = 32;
/// And of one.
const CHUNKS: usize = 4;

/// A checked request.
pub struct CopyObject {
    pub(crate) from: ObjectName,
    /// `None`: whichever it has.
    from_version: Option<Version>,
    /// The copy's name.
    pub to: ObjectName,
    pub(crate) op: Option<OpId>,
    retry: bool,
    condition: Condition,
}

impl CopyObject {
    /// Checks a request.
    pub fn from_wire(request: &v1::CopyRequest, retry: bool) -> Result<Self, Error> {
        let to = ObjectName::new(&request.bucket, &request.key)?;
        let from = match &request.from {
            None => ObjectName::new(&request.bucket, &request.from_key)?,
            Some(from) if request.from_key.is_empty() => ObjectName::new(&from.bucket, &from.key)?,
            Some(_) => return Err(Invalid::new("give either from or from_key").into()),
        };
        if from == to {
            return Err(Invalid::new("the source and destination keys must differ").into());
        }
        Ok(Self {
            from,
            from_version: optional_version(&request.from_version)?,
            to,
            op: op_id(&request.op_id)?,
            retry,
            condition: condition_from_wire(request.condition.as_ref())?,
        })
    }
}

/// Copies and renames objects.
pub(crate) struct Copier {
    backend: Arc<dyn Backend>,
    authorizer: Arc<Authorizer>,
    permits: Arc<Permits>,
    open_uploads: Arc<OpenUploads>,
    /// Bounds the chunks in flight, of all copies.
    copied: Semaphore,
}

impl Copier {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        permits: Arc<Permits>,
        open_uploads: Arc<OpenUploads>,
    ) -> Self {
        Self {
            backend,
            authorizer: permits.authorizer.clone(),
            permits,
            open_uploads,
            copied: Semaphore::new(CHUNKS_MAX),
        }
    }

    /// What somebody else writes to the old key meanwhile stays.
    pub(crate) async fn rename(
        &self,
        copy: CopyObject,
        read: &Reach,
        delete: &Reach,
        context: &RequestContext,
    ) -> Result<Record, Error> {
        let deadline = context.deadline;
        let version = match (copy.from_version, copy.op) {
            (Some(version), _) => version,
            (None, None) => self.backend.head(copy.from.clone(), deadline).await?.version,
            // The try that took effect may have copied an older version than a later one finds.
            (None, Some(_)) => {
                return Err(
                    Invalid::new("a rename with an op id needs from_version: get the head first").into()
                );
            }
        };
        let copy = CopyObject { from_version: Some(version), ..copy };
        let policy = &self.permits.write_policy(context, &copy.from).await?;
        let _lease = RenameLease::take(&self.backend, (&copy.from, version), copy.op, deadline).await?;
        let record = self.copy(&copy, read, Some(delete), context).await?;
        sometimes!("a rename has made its copy");
        // Its condition makes it the same however often it comes, so it needs no op id of the client's.
        let remove =
            |condition| self.backend.delete(&copy.from, (None, false), condition, (policy, false), deadline);
        match delete.guard(&copy.from, Condition::IfVersion(version), false, deadline, remove).await {
            // Either way the key holds another object now.
            Err(error) if !matches!(error.code, Code::ConditionFailed(_) | Code::Forbidden) => {
                let (from, to) = (copy.from.key.as_str(), copy.to.key.as_str());
                let message = format!("{to} was written, but {from} may still exist: {}", error.message);
                Err(Error::owned(Code::OutcomeUnknown, message))
            }
            _ => Ok(record),
        }
    }

    /// With `delete` the source is deleted next: it keeps its owner, and only the net change counts towards a quota.
    pub(crate) async fn copy(
        &self,
        copy: &CopyObject,
        read: &Reach,
        delete: Option<&Reach>,
        context: &RequestContext,
    ) -> Result<Record, Error> {
        let deadline = context.deadline;
        // An earlier attempt may have come further.
        let settle =
            |refusal| self.backend.settle(&copy.to, copy.op.filter(|_| copy.retry), refusal, deadline);
        let source = match self.source(copy, read, delete, deadline).await {
            Ok(source) => source,
            Err(refusal) => return settle(refusal).await,
        };
        let object = object_of(&source)?;
        let intent = Intent {
            name: &copy.to,
            condition: copy.condition,
            size: object.size,
            content_type: Some(&object.content_type),
        };
        let body = LargeBody::of(&copy.from, object);
        let body =
            body.map(|body| (body, context.principal.own_upload(self.upload_id(copy, source.version))));
        let growth = Growth {
            upload: body.as_ref().map(|(_, upload)| *upload).filter(|_| copy.retry),
            moved: delete.map(|_| &copy.from).filter(|from| from.bucket == copy.to.bucket),
            ..Step::Body.into()
        };
        let permit = match self.permits.check_write(context, intent, Some(growth)).await {
            Ok(permit) => permit,
            Err(refusal) => return settle(refusal).await,
        };
        let (condition, account) = (permit.condition, self.authorizer.account(&context.principal));
        let upload = match body {
            None => None,
            Some((body, upload)) => {
                // A retry has to fence the tries before it.
                if !copy.retry {
                    permit.reach.pin(&copy.to, condition, deadline).await?;
                    self.backend
                        .check_condition(&copy.to, condition, deadline)
                        .await
                        .map_err(permit.name_cause())?;
                }
                if let Some(account) = account {
                    self.open_uploads.on_chunk(account, &copy.to, upload, deadline).await?;
                }
                match self.copy_bytes(copy, &body, upload, deadline).await {
                    Ok(upload) => Some((upload, object.size)),
                    Err(refusal) => return settle(refusal).await,
                }
            }
        };
        let mut head = Head::of(object);
        // As in S3, a copy is private.
        if delete.is_none() || copy.from.bucket != copy.to.bucket {
            Attribute::ACL.set(&mut head.headers, None);
        }
        // A public rule gives no right to the tags. Users' copies keep them.
        let keeps_tags = matches!(context.principal.caller(), Caller::User { .. })
            || self.authorizer.is_in_scope(context, &copy.from.bucket, copy.from.key.as_str(), &[Verb::Read]);
        if !keeps_tags {
            Attribute::TAGS.set(&mut head.headers, None);
        }
        if delete.is_none() {
            self.authorizer.record_owner(&context.principal, &mut head.headers);
        }
        let put = Put {
            name: copy.to.clone(),
            op: copy.op,
            retry: copy.retry,
            condition,
            object: new_object(head, object, upload),
        };
        let written = permit.put(&self.backend, put, deadline).await.map_err(|error| match error.code {
            // What a replica lacks of the bytes is copied once more.
            Code::Invalid | Code::ChecksumMismatch if upload.is_some() => not_yet(&error.message),
            _ => error,
        });
        if let (Err(error), Some((upload, _))) = (&written, upload) {
            self.give_up_after(copy, upload, error).await;
        }
        let written = written?;
        if let Some((account, (upload, _))) = account.zip(upload) {
            self.open_uploads.on_ended(account, upload).await;
        }
        if !copy.retry && copy.from_version.is_some() {
            return Ok(written);
        }
        // Another try may have been the one that took effect, and have found another object: an earlier one, or a later
        // one that has overtaken this.
        let record = match self.backend.written(&copy.to, written.version, deadline).await {
            // It cannot be shown. With the version given, all tries have found the same.
            Err(_) if !copy.retry || copy.from_version.is_some() => return Ok(written),
            record => record?,
        };
        if let Some((upload, _)) = upload {
            self.backend.give_up_if_spare(&copy.to, upload, &record).await;
        }
        Ok(record)
    }

    /// A copy onto itself. The new record names the same upload, so a large body does not move.
    pub(crate) async fn replace_head(
        &self,
        put: StreamedPut,
        replaced: &[Attribute],
        read: &Reach,
        context: &RequestContext,
    ) -> Result<Record, Error> {
        let (StreamedPut { name, op, retry, condition, mut head }, deadline) = (put, context.deadline);
        let checked = async {
            let record = self.backend.get(name.clone(), deadline).await?;
            read.check(&name, &record)?;
            if !condition.holds(Some(record.version)) {
                return Err(Error::new(
                    Code::ConditionFailed(Some(record.version)),
                    "the object has another version",
                ));
            }
            let (old, condition) = (object_of(&record)?, Condition::IfVersion(record.version));
            let intent =
                Intent { name: &name, condition, size: old.size, content_type: Some(&head.content_type) };
            // A version that is kept counts beside the new one.
            let is_versioned = self.permits.write_policy(context, &name).await?.has_versions();
            let shares_body =
                old.body().upload().is_some() && self.backend.feature_level() >= FeatureLevel::PINS;
            let growth = is_versioned.then(|| Growth { shares_body, ..Step::Body.into() });
            let permit = self.permits.check_write(context, intent, growth).await?;
            permit.reach.check(&name, &record)?;
            let is_kept = |name: &str| is_attribute(name) && !replaced.iter().any(|other| other.name == name);
            head.headers.extend(old.headers.clone().into_iter().filter(|(name, _)| is_kept(name)));
            let object = new_object(head, old, old.body().upload().zip(Some(old.size)));
            Ok((Put { name: name.clone(), op, retry, condition, object }, permit))
        };
        match checked.await {
            Ok((put, permit)) => self.backend.put(put, &permit.policy, deadline).await,
            Err(refusal) => self.backend.settle(&name, op.filter(|_| retry), refusal, deadline).await,
        }
    }

    /// What is to be copied. Errors when there is no such object.
    async fn source(
        &self,
        copy: &CopyObject,
        read: &Reach,
        delete: Option<&Reach>,
        deadline: Instant,
    ) -> Result<Record, Error> {
        let record = self.backend.get(copy.from.clone(), deadline).await?;
        [read].into_iter().chain(delete).try_for_each(|reach| reach.check(&copy.from, &record))?;
        if copy.from_version.is_some_and(|version| version != record.version) {
            let message = "the object to be copied has changed: its version does not match";
            return Err(Error::new(Code::ConditionFailed(Some(record.version)), message));
        }
        Ok(record)
    }

    /// Has the new key's replicas take over a large object's bytes: the upload that they are in then.
    async fn copy_bytes(
        &self,
        copy: &CopyObject,
        body: &LargeBody,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<UploadId, Error> {
        let copied = timeout_at(deadline, self.copy_chunks(body, &copy.to, upload, deadline)).await;
        match copied.unwrap_or_else(|_| Err(not_yet("timed out"))) {
            Ok(()) => Ok(upload),
            Err(error) => {
                self.give_up_after(copy, upload, &error).await;
                // That the object is another one by now, or that an earlier try has come to its end, the next one finds
                // out.
                Err(if error.code.retryable() || error.code == Code::Integrity {
                    error
                } else {
                    not_yet(&error.message)
                })
            }
        }
    }

    /// The same for each try, so that a later one goes on where the one before was; another one once the object is
    /// another.
    fn upload_id(&self, copy: &CopyObject, version: Version) -> UploadId {
        let mut seed = [0; 16];
        match copy.op {
            Some(op) => seed = op.to_bytes(),
            None => self.backend.ambient().random(&mut seed),
        }
        let mut hasher = blake3::Hasher::new();
        hasher.update(&seed).update(version.to_text().as_bytes()).update(copy.from.key.as_str().as_bytes());
        if copy.from.bucket != copy.to.bucket {
            hasher.update(b"\0").update(copy.from.bucket.as_str().as_bytes());
        }
        let bytes = *hasher.finalize().as_bytes().first_chunk().expect("a hash is longer");
        UploadId(u128::from_be_bytes(bytes)).of_object(&copy.to)
    }

    async fn copy_chunks(
        &self,
        body: &LargeBody,
        to: &ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<(), Error> {
        let there = self.backend.uploaded(to.clone(), upload, deadline).await?;
        sometimes!(!there.is_empty(), "a copy goes on where an earlier try was");
        let chunks = 0..body.shape().chunks();
        let missing = chunks.filter(|index| !there.iter().any(|range| range.contains(index)));
        let local = &LocalCopy::new(&*self.backend, to, upload);
        let copy = |index| async move {
            let closed = |_| Error::new(Code::Unavailable, "this node is stopping");
            let _turn = self.copied.acquire().await.map_err(closed)?;
            if let Some(hash) = local.chunk((body, index), index).await {
                return Ok(hash);
            }
            // Whoever cannot go on gives its turn to others.
            let deadline = deadline.min(Instant::now() + DEADLINE_DEFAULT);
            let bytes = self.backend.read_chunk(body, index, deadline).await?.bytes;
            let chunk = NewChunk { index, bytes, hash: None };
            self.backend.write_chunk(to.clone(), upload, chunk, deadline).await
        };
        stream::iter(missing).map(copy).buffer_unordered(CHUNKS).try_for_each(|_| async { Ok(()) }).await
    }

    /// What was copied is of no use when nobody can go on with it, and in the way where the disks are full.
    async fn give_up_after(&self, copy: &CopyObject, upload: UploadId, error: &Error) {
        let goes_on = error.code.is_transient() && copy.op.is_some();
        if !goes_on && error.code != Code::OutcomeUnknown {
            self.backend.give_up(&copy.to, upload).await;
        }
    }
}

fn not_yet(why: &str) -> Error {
    Error::owned(Code::Unavailable, format!("copy incomplete; retry to resume: {why}"))
}

/// The same body once more, without the id and the lock of its version.
pub(crate) fn new_object(mut head: Head, object: &Object, upload: Option<(UploadId, u64)>) -> NewObject {
    Attribute::remove_those_of_version(&mut head.headers);
    NewObject::new(head, object.body().inline_or_empty(), upload, object.hash)
}
