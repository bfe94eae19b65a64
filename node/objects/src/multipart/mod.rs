//! Multipart uploads. Each part is an ordinary object in the reserved bucket, and completing joins them into one.
//!
//! A chunk's hash depends on its offset, so a part is also hashed at its [likely one](holdfast_core::part_hashes) as it
//! arrives. All state is in registers, so any node can continue an upload. ETags and checksums are the front end's: here they are opaque attributes.

mod completer;
mod id;
mod ledger;
mod part_reader;
mod resumable;
mod sweeper;
mod unfinished;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::{TryStreamExt as _, future};
use holdfast_core::access::{Caller, Verb};
use holdfast_core::attribute::Attribute;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName, UploadId};
use holdfast_core::part_hashes::{PartHasher, SeenPart, Span};
use holdfast_core::record::{Object, Record};
use holdfast_core::sometimes;
use holdfast_core::versions::VersionId;
use node_access::authorizer::{Authorizer, Intent};
use node_access::context::RequestContext;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::{Head, invalid, object_too_large};
use node_backend::writer::WritePolicy;
use node_storage::LargeBody;
use quick_cache::sync::Cache;

use crate::open_uploads::OpenUploads;
use crate::permits::{Permits, WritePermit};
use crate::stream_writer::{NewBody, StreamWriter, StreamedPut, Trailer};
use crate::usage::quota::{Growth, Step};
use completer::Completer;
use ledger::{Ledger, NewUpload, UploadFilter, no_such_upload};

pub use holdfast_core::resumable::PARTS_MAX;
pub(crate) use id::parts_under;
pub use ledger::{MultipartUpload, OpenUpload, Terms};
pub use resumable::{NextPart, Resumable, ResumableUpload};
pub(crate) use unfinished::UnfinishedUploads;

/// The uploads of which a node remembers the longest part.
const RECENT_UPLOADS_MAX: usize = 4096;

/// The heads of an upload's parts, by number.
pub type Parts = BTreeMap<u32, Object>;

/// A part that is about to arrive.
pub struct NewPart<'a> {
    /// From 1 to [`PARTS_MAX`].
    pub number: u32,
    /// The length that the client has announced, if it has.
    pub size: Option<u64>,
    /// Its bytes.
    pub body: NewBody<'a>,
}

/// Where and how a part is stored.
struct PartPlace {
    number: u32,
    /// Its likely place in the object, for which it is hashed as it arrives.
    span: Option<Span>,
    /// What must hold of an earlier part with its number.
    condition: Condition,
}

/// What an upload is to become.
pub struct Completion {
    /// The chosen parts.
    pub parts: Parts,
    /// Added to the head that the upload was created with.
    pub attributes: BTreeMap<String, String>,
    /// What must hold of the key.
    pub condition: Condition,
}

/// The authorized calls on multipart uploads. `NotFound` means that there is no such upload.
pub struct Multipart {
    ledger: Ledger,
    authorizer: Arc<Authorizer>,
    permits: Arc<Permits>,
    streams: Arc<StreamWriter>,
    open_uploads: Arc<OpenUploads>,
    /// The lowest-numbered part that this node has seen of each upload.
    lowest_parts: Cache<UploadId, SeenPart>,
    /// How long the sweeper keeps an upload without a new part. Empty: no sweeper runs.
    expiry: OnceLock<Duration>,
}

impl Multipart {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        permits: Arc<Permits>,
        streams: Arc<StreamWriter>,
        open_uploads: Arc<OpenUploads>,
    ) -> Self {
        Self {
            ledger: Ledger { backend },
            authorizer: permits.authorizer.clone(),
            permits,
            streams,
            open_uploads,
            lowest_parts: node_backend::cache::new_cache(RECENT_UPLOADS_MAX),
            expiry: OnceLock::new(),
        }
    }

    /// The calls on resumable uploads, which S3's calls do not reach.
    pub fn resumable(&self) -> Resumable<'_> {
        Resumable::new(self)
    }

    /// Starts an upload of an object with this head.
    pub async fn create(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        head: Head,
    ) -> Result<UploadId, Error> {
        self.check(context, name).await?;
        let permit = self
            .check_write(context, name, &head, (Condition::Always, 0), Some(Step::Announce.into()))
            .await?;
        self.record(context, name, permit, NewUpload { head, ..Default::default() }).await
    }

    /// Stores the record of a new upload, which `permit` has allowed.
    async fn record(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        permit: WritePermit,
        mut upload: NewUpload,
    ) -> Result<UploadId, Error> {
        let quota_prefix = permit.quota_prefix;
        drop(permit);
        let (backend, key) = (&self.ledger.backend, name.key.as_str());
        let charged_to = self
            .user(context)
            .map(|user| key.get(..quota_prefix).filter(|prefix| !prefix.is_empty()).unwrap_or(user));
        let id = id::new(backend.clock(name).stamp_unix_ms, backend.fresh_upload_id(), charged_to);
        self.on_use(context, name, id).await?;
        self.authorizer.record_owner(&context.principal, &mut upload.head.headers);
        self.ledger.create(name, id, upload).await
    }

    /// An upload that takes parts.
    pub async fn open(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        id: UploadId,
    ) -> Result<MultipartUpload, Error> {
        self.check(context, name).await?;
        let upload = self.load(context, name, id).await?;
        if upload.result().is_some() { Err(no_such_upload()) } else { Ok(upload) }
    }

    /// An upload, perhaps a completed one, and its parts.
    pub async fn inspect(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        id: UploadId,
    ) -> Result<(MultipartUpload, Parts), Error> {
        self.check(context, name).await?;
        let slot = self.load(context, name, id).await?.slot;
        // The record is read again afterwards: parts are deleted only after it says why.
        let parts = self.ledger.parts(&slot).await?;
        Ok((self.load(context, name, id).await?, parts))
    }

    /// Stores a part durably, in place of an earlier one with its number.
    pub async fn put_part(
        &self,
        context: &RequestContext,
        upload: &MultipartUpload,
        number: u32,
        body: NewBody<'_>,
        trailer: &(dyn Fn() -> Trailer + Sync),
    ) -> Result<Record, Error> {
        self.put_new_part(context, upload, NewPart { number, size: None, body }, trailer).await
    }

    /// As [`Self::put_part`]. A part of known size is hashed for its object as it arrives.
    pub async fn put_new_part(
        &self,
        context: &RequestContext,
        upload: &MultipartUpload,
        NewPart { number, size, body }: NewPart<'_>,
        trailer: &(dyn Fn() -> Trailer + Sync),
    ) -> Result<Record, Error> {
        if !(1..=PARTS_MAX).contains(&number) {
            return Err(invalid("a part number is from 1 to 10000"));
        }
        let has_chunks = matches!(body, NewBody::Chunks(_));
        let span = size.filter(|_| has_chunks).and_then(|size| self.likely_span(upload, number, size));
        let place = PartPlace { number, span, condition: Condition::Always };
        self.store_part(context, upload, place, body, trailer).await
    }

    /// Errors with `NotFound` if the upload has ended by the time that the part is durable.
    async fn store_part(
        &self,
        context: &RequestContext,
        upload: &MultipartUpload,
        PartPlace { number, span, condition }: PartPlace,
        body: NewBody<'_>,
        trailer: &(dyn Fn() -> Trailer + Sync),
    ) -> Result<Record, Error> {
        self.on_use(context, &upload.name, upload.slot.id()).await?;
        let part = &upload.part(number);
        let admit = |size, growth: Growth<'static>| async move {
            // A stored part takes the place of its chunks.
            if growth.step == Step::Commit {
                let mut permit = WritePermit::internal();
                permit.condition = condition;
                return Ok(permit);
            }
            let growth = Some(Growth { part: Some(part), ..growth });
            self.check_write(
                &context.renewed(),
                &upload.name,
                upload.head(),
                (Condition::Always, size),
                growth,
            )
            .await
        };
        let put = StreamedPut::new(part.clone(), condition, Head::default());
        let record = match body {
            NewBody::Whole(body) => {
                let permit = admit(body.len() as u64, Step::Body.into()).await?;
                let (put, backend) = (put.with_body(body, trailer())?, self.ledger.backend.clone());
                permit.during(async move { backend.put(put, &WritePolicy::default(), soon()).await }).await?
            }
            NewBody::Chunks(chunks) => {
                let mut hasher = span.map(|span| Box::new(PartHasher::new(span)));
                let chunks = chunks.inspect_ok(|bytes| hasher.iter_mut().for_each(|it| it.update(bytes)));
                let record = self.streams.put(put, chunks, trailer, admit).await?;
                if let Some(hashes) = hasher.and_then(|hasher| hasher.finish())
                    && let Some(body) = record.object().and_then(|object| LargeBody::of(part, object))
                {
                    self.ledger.backend.send_part_hashes(&body, &hashes);
                }
                record
            }
        };
        sometimes!("a part is stored, and not yet acknowledged");
        if self.ledger.has_ended(&upload.slot).await? {
            self.ledger.delete_parts_soon(&upload.slot);
            return Err(no_such_upload());
        }
        Ok(record)
    }

    /// Makes the object, once however often it is called. Each step has its own timeout. Errors with `Invalid` if a part
    /// was replaced meanwhile. Answers the version's id, if this call has written a numbered one.
    pub async fn complete(
        &self,
        context: &RequestContext,
        upload: &MultipartUpload,
        completion: &Completion,
    ) -> Result<Option<VersionId>, Error> {
        let size = completion.parts.values().map(|part| part.size).sum();
        if size > holdfast_core::upload::OBJECT_BYTES_MAX {
            return Err(object_too_large());
        }
        // An earlier attempt has passed the quota, and its object may count already.
        let growth = upload.is_open().then(|| Step::Commit.into());
        let permit = async {
            let mut pinned = self
                .check_write(
                    &context.renewed(),
                    &upload.name,
                    upload.head(),
                    (completion.condition, size),
                    growth,
                )
                .await?;
            pinned.condition = pinned.reach.pin(&upload.name, pinned.condition, soon()).await?;
            Ok::<_, Error>(pinned)
        }
        .await;
        if permit.is_err() {
            self.before_refusal(upload).await?;
        }
        let permit = permit?;
        let mut head = upload.head().clone();
        self.authorizer.record_owner(&context.principal, &mut head.headers);
        let completer = Completer {
            ledger: &self.ledger,
            streams: &self.streams,
            slot: &upload.slot,
            completion,
            size,
            condition: permit.condition,
            policy: &permit.policy,
            head: &head,
        };
        let id = completer.run().await.map_err(permit.name_cause())?;
        self.on_ended(context, upload.slot.id()).await;
        if permit.has_quota() {
            // They are being deleted anyway. The client's next write must not meet them in its quota.
            drop(self.ledger.delete_parts(&upload.slot).await);
        }
        Ok(id)
    }

    /// Errors if an earlier attempt may have completed the upload, and settles that for the client's retry.
    pub async fn before_refusal(&self, upload: &MultipartUpload) -> Result<(), Error> {
        if upload.is_open() {
            return Ok(());
        }
        self.ledger.settle(upload.clone()).await?;
        Err(Error::new(Code::OutcomeUnknown, "an earlier attempt may have completed the upload; retry"))
    }

    /// Ends an upload and frees its parts. If this succeeds, the upload has not become an object and never will.
    pub async fn abort(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        id: UploadId,
    ) -> Result<(), Error> {
        self.end(context, self.open(context, name, id).await?).await
    }

    /// Aborts an upload that the caller may use. Errors with `NotFound` if it was completed.
    async fn end(&self, context: &RequestContext, upload: MultipartUpload) -> Result<(), Error> {
        let slot = upload.slot.clone();
        self.ledger.abort(upload).await?;
        self.on_ended(context, slot.id()).await;
        sometimes!("an aborted upload still has its parts");
        drop(self.ledger.delete_parts(&slot).await);
        Ok(())
    }

    /// Calls `visit` for each unfinished upload under a prefix, in no useful order.
    pub async fn list(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
        prefix: &str,
        visit: &mut (dyn FnMut(OpenUpload) + Send),
    ) -> Result<(), Error> {
        self.check_key(context, bucket, prefix, &[Verb::List]).await?;
        let owner = self.user(context).map(str::to_owned);
        let uploads = self
            .ledger
            .open_uploads_of(bucket, UploadFilter { owner, omits_resumable: true, ..Default::default() })
            .try_filter(|upload| future::ready(upload.key.starts_with(prefix)));
        uploads.map_ok(visit).try_collect().await
    }

    /// The worker that removes uploads without a new part for `expiry`, and whatever a crash has left.
    pub fn sweeper(&self, expiry: Duration) -> impl Future<Output = ()> + use<> {
        self.expiry.get_or_init(|| expiry);
        sweeper::run(self.ledger.clone(), expiry)
    }

    fn likely_span(&self, upload: &MultipartUpload, number: u32, size: u64) -> Option<Span> {
        let part = SeenPart { number, size };
        let id = upload.slot.id();
        // Two parts that race here can only leave a worse guess.
        let lowest = self.lowest_parts.get(&id).filter(|lowest| lowest.number < number).unwrap_or(part);
        self.lowest_parts.insert(id, lowest);
        Span::guess(part, lowest)
    }

    async fn check(&self, context: &RequestContext, name: &ObjectName) -> Result<(), Error> {
        self.check_key(context, &name.bucket, name.key.as_str(), &[Verb::Create, Verb::Replace]).await
    }

    /// The caller as an owner, if it is a user.
    fn user<'a>(&self, context: &'a RequestContext) -> Option<&'a str> {
        context.principal.owner().filter(|_| matches!(self.authorizer.caller(context), Caller::User { .. }))
    }

    /// An upload of S3's. A user reaches only the uploads that it began.
    async fn load(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        id: UploadId,
    ) -> Result<MultipartUpload, Error> {
        let upload = self.ledger.load_for(name, id).await?;
        let is_own =
            self.user(context).is_none_or(|user| Attribute::OWNER.of(&upload.head().headers) == Some(user));
        if is_own && upload.stored.terms.is_none() { Ok(upload) } else { Err(no_such_upload()) }
    }

    async fn on_use(&self, context: &RequestContext, name: &ObjectName, id: UploadId) -> Result<(), Error> {
        let Some(user) = self.user(context).and(context.principal.identity()) else { return Ok(()) };
        self.open_uploads.on_part(user.id, name, id, soon()).await
    }

    async fn on_ended(&self, context: &RequestContext, id: UploadId) {
        if let Some(identity) = context.principal.identity() {
            self.open_uploads.on_ended(identity.id, id).await;
        }
    }

    /// Nothing could bind an upload to an anonymous caller, so public rules give none.
    async fn check_key(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
        key: &str,
        verbs: &[Verb],
    ) -> Result<(), Error> {
        self.authorizer.permit(context, bucket, key, verbs).await?;
        match self.user(context).is_some() || self.authorizer.is_in_scope(context, bucket, key, verbs) {
            true => Ok(()),
            false => Err(self.authorizer.logged(
                &context.principal,
                Error::new(
                    Code::Forbidden,
                    "resumable and multipart uploads need an access key for this object, or a signed-in user",
                ),
            )),
        }
    }

    async fn check_write(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        head: &Head,
        (condition, size): (Condition, u64),
        growth: Option<Growth<'_>>,
    ) -> Result<WritePermit, Error> {
        let intent = Intent { name, condition, size, content_type: Some(&head.content_type) };
        self.permits.check_write(context, intent, growth).await
    }
}
