//! Resumable uploads: multipart uploads whose length is fixed, whose parts are only appended, and which complete by themselves.
//!
//! [`holdfast_core::resumable`] has the rules. Clients take a full offset for success, so no call answers one before the object
//! exists.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::{StreamExt as _, future};
use holdfast_core::attribute::Attribute;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::part_hashes::Span;
use holdfast_core::resumable::{LastPartSearch, Progress};
use holdfast_core::sometimes;
use holdfast_core::upload::OBJECT_BYTES_MAX;
use node_access::context::RequestContext;
use node_backend::deadline::soon;
use node_backend::request::{Head, invalid, object_of, object_too_large};

use super::ledger::{MultipartUpload, NewUpload, Terms, no_such_upload};
use super::{Completion, Multipart, PartPlace};
use crate::stream_writer::{NewBody, Trailer};
use crate::usage::quota::Step;

/// The attribute of a part that holds the upload's offset after it.
const END: &str = "s3:end";
/// The attribute of an object that holds the id of the upload that made it.
const MADE_BY: &str = "s3:upload";

const RACE: Error =
    Error::new(Code::Fenced, "another request has continued this upload: ask for its offset, and retry");
const CORRUPT: Error = Error::new(Code::Integrity, "the upload's parts do not fit together: start it again");

/// The authorized calls on resumable uploads. `NotFound` means that there is no such upload.
pub struct Resumable<'a> {
    multipart: &'a Multipart,
}

/// A resumable upload, as far as one request has seen it.
pub struct ResumableUpload {
    record: MultipartUpload,
    progress: Progress,
}

/// The next part of an upload, as it is about to arrive.
pub struct NextPart<'a> {
    /// The size that the part will have unless its request breaks off, if that is known.
    pub likely_size: Option<u64>,
    /// Its bytes. There is at least one.
    pub body: NewBody<'a>,
}

impl ResumableUpload {
    /// Names the upload, together with its object's name.
    pub fn id(&self) -> UploadId {
        self.record.slot.id()
    }

    /// The object that it becomes.
    pub fn name(&self) -> &ObjectName {
        &self.record.name
    }

    /// A full progress means that the object was made.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// What the sender has fixed at the creation.
    pub fn terms(&self) -> &Terms {
        self.record.stored.terms.as_ref().expect("only a record with terms becomes a resumable upload")
    }
}

impl Terms {
    fn condition(&self) -> Condition {
        if self.may_replace { Condition::Always } else { Condition::IfAbsent }
    }
}

impl<'a> Resumable<'a> {
    pub(super) fn new(multipart: &'a Multipart) -> Self {
        Self { multipart }
    }

    /// Starts an upload, if its object could be written now. An empty one is completed at once. Errors with `ConditionFailed` if
    /// the key is taken.
    pub async fn create(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        head: Head,
        terms: Terms,
    ) -> Result<ResumableUpload, Error> {
        let multipart = self.multipart;
        let backend = &multipart.ledger.backend;
        multipart.check(context, name).await?;
        backend.ready()?;
        // An older node would let S3's calls replace the parts.
        if backend.feature_level() < FeatureLevel::MERGE {
            return Err(invalid("resumable uploads with tus need feature level 5: upgrade every node first"));
        }
        if terms.length > OBJECT_BYTES_MAX {
            return Err(object_too_large());
        }
        let write = (terms.condition(), terms.length);
        let permit = multipart.check_write(context, name, &head, write, Some(Step::Announce.into())).await?;
        permit.reach.pin(name, permit.condition, soon()).await?;
        backend.check_condition(name, permit.condition, soon()).await.map_err(permit.name_cause())?;

        let progress = Progress { length: terms.length, offset: 0, parts: 0 };
        let new = NewUpload {
            head,
            terms: Some(terms),
            grant: context.principal.grant_id().map(str::to_owned),
            bucket_created_unix_ms: self.bucket_created_unix_ms(context, name).await?,
        };
        let id = multipart.record(context, name, permit, new).await?;
        let upload = ResumableUpload { record: self.load(context, name, id).await?, progress };
        self.complete_if_full(context, upload).await
    }

    /// The upload as it is now. One that has all its bytes is completed first.
    pub async fn find(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        id: UploadId,
    ) -> Result<ResumableUpload, Error> {
        self.multipart.check(context, name).await?;
        let record = self.load(context, name, id).await?;
        let length = record.stored.terms.as_ref().map_or(0, |terms| terms.length);
        let found = self.search(&record, length).await?;
        // The record is read again afterwards: parts are deleted only after it says why.
        let record = self.load(context, name, id).await?;
        if record.result().is_some() {
            self.check_still_there(&record).await?;
            return Ok(ResumableUpload { record, progress: Progress { offset: length, ..found } });
        }
        self.complete_if_full(context, ResumableUpload { record, progress: found }).await
    }

    /// Stores the next part durably, and completes the upload with the last. Errors with `Fenced` if another request was first.
    pub async fn append(
        &self,
        context: &RequestContext,
        upload: ResumableUpload,
        NextPart { likely_size, body }: NextPart<'_>,
    ) -> Result<ResumableUpload, Error> {
        let before = upload.progress;
        let number = before.after_part(1)?.parts;
        let received = &AtomicU64::new(0);
        let count = move |bytes: usize| {
            before.check_fits(received.fetch_add(bytes as u64, Ordering::Relaxed) + bytes as u64)
        };
        let body = match body {
            NewBody::Whole(bytes) => count(bytes.len()).map(|()| NewBody::Whole(bytes))?,
            NewBody::Chunks(chunks) => {
                let counted = chunks
                    .then(move |chunk| future::ready(chunk.and_then(|it| count(it.len()).map(|()| it))));
                NewBody::Chunks(counted.boxed())
            }
        };
        let trailer = || {
            let end = before.offset + received.load(Ordering::Relaxed);
            Trailer { attributes: BTreeMap::from([(END.to_owned(), end.to_string())]), ..Trailer::default() }
        };
        let span = likely_size.and_then(|size| Span::new(before.offset, size));
        let place = PartPlace { number, span, condition: Condition::IfAbsent };
        match self.multipart.store_part(context, &upload.record, place, body, &trailer).await {
            Ok(_) => {}
            Err(Error { code: Code::ConditionFailed(_), .. }) => {
                sometimes!("an append loses the race for its part");
                return Err(RACE);
            }
            // The object may have another request's part in this place.
            Err(error) if error.code == Code::NotFound && self.is_completed(&upload).await? => {
                return Err(RACE);
            }
            Err(error) => return Err(error),
        }
        let progress = before.after_part(received.load(Ordering::Relaxed))?;
        self.complete_if_full(context, ResumableUpload { progress, ..upload }).await
    }

    /// Ends an upload and frees its parts. If this succeeds, the upload has not become an object and never will.
    pub async fn abort(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        id: UploadId,
    ) -> Result<(), Error> {
        self.multipart.check(context, name).await?;
        self.multipart.end(context, self.load(context, name, id).await?).await
    }

    /// When an upload that has just been used expires. `None`: never.
    pub fn expires_unix_ms(&self) -> Option<u64> {
        let now_unix_ms = self.multipart.ledger.backend.ambient().unix_ms();
        self.multipart.expiry.get().map(|expiry| now_unix_ms + expiry.as_millis() as u64)
    }

    /// Only the caller who began an upload reaches it, since nobody else's bytes belong in it, and only while its bucket lasts.
    async fn load(
        &self,
        context: &RequestContext,
        name: &ObjectName,
        id: UploadId,
    ) -> Result<MultipartUpload, Error> {
        let record = self.multipart.ledger.load_for(name, id).await?;
        let is_own = Attribute::OWNER.of(&record.head().headers) == context.principal.owner();
        if record.stored.terms.is_none() || !is_own && self.multipart.authorizer.is_enforced {
            return Err(no_such_upload());
        }
        let created = record.stored.bucket_created_unix_ms;
        if created.is_some() && created != self.bucket_created_unix_ms(context, name).await? {
            return Err(Error::new(Code::NotFound, "there is no such upload: its bucket was deleted"));
        }
        Ok(record)
    }

    /// `None`: the bucket has no settings.
    async fn bucket_created_unix_ms(
        &self,
        context: &RequestContext,
        name: &ObjectName,
    ) -> Result<Option<u64>, Error> {
        let settings = self.multipart.authorizer.settings_for(&context.principal, &name.bucket).await?;
        Ok(settings.document.buckets.get(name.bucket.as_str()).map(|bucket| bucket.created_unix_ms))
    }

    /// Errors unless the key still has the object that a completed upload made. Clients remember an upload by its file, and would
    /// take its full offset for the success of a new attempt.
    async fn check_still_there(&self, record: &MultipartUpload) -> Result<(), Error> {
        const GONE: Error = Error::new(
            Code::NotFound,
            "this upload was completed, and its object has been deleted or replaced since",
        );
        let head = match self.multipart.ledger.backend.head(record.name.clone(), soon()).await {
            Err(error) if error.code == Code::NotFound => return Err(GONE),
            head => head?,
        };
        let made_by = head.object().and_then(|object| object.headers.get(MADE_BY));
        if made_by == Some(&record.slot.id().to_string()) { Ok(()) } else { Err(GONE) }
    }

    /// The progress that the parts show. It means nothing if the upload ends meanwhile.
    async fn search(&self, record: &MultipartUpload, length: u64) -> Result<Progress, Error> {
        let mut progress = Progress { length, offset: 0, parts: 0 };
        let mut search = LastPartSearch::begin();
        while let Some(number) = search.next_read() {
            let part = match self.multipart.ledger.backend.head(record.part(number), soon()).await {
                Err(error) if error.code == Code::NotFound => {
                    search.on_absent(number);
                    continue;
                }
                part => part?,
            };
            let end = object_of(&part)?.headers.get(END).and_then(|end| end.parse().ok());
            progress =
                Progress { length, offset: end.filter(|end| *end <= length).ok_or(CORRUPT)?, parts: number };
            search.on_present(number);
        }
        Ok(progress)
    }

    async fn complete_if_full(
        &self,
        context: &RequestContext,
        upload: ResumableUpload,
    ) -> Result<ResumableUpload, Error> {
        if !upload.progress.is_full() {
            return Ok(upload);
        }
        sometimes!("a resumable upload has all its parts, and no object yet");
        let error = match Box::pin(self.complete(context, &upload)).await {
            Ok(()) => return Ok(upload),
            Err(error) if error.code.is_transient() => return Err(error),
            Err(error) => error,
        };
        let is_key_taken = matches!(error.code, Code::ConditionFailed(_));
        if is_key_taken {
            match self.multipart.end(context, self.multipart.ledger.load(&upload.record.slot).await?).await {
                Err(error) if error.code != Code::NotFound => return Err(error),
                _ => {}
            }
        }
        // Another request may have made the object, and so caused this refusal.
        if self.is_completed(&upload).await? {
            return Ok(upload);
        }
        if is_key_taken {
            return Err(invalid("the key has changed since this upload began, so the upload was aborted"));
        }
        Err(error)
    }

    async fn complete(&self, context: &RequestContext, upload: &ResumableUpload) -> Result<(), Error> {
        let ledger = &self.multipart.ledger;
        let parts = ledger.parts(&upload.record.slot).await?;
        let record = self.load(context, upload.name(), upload.id()).await?;
        if record.result().is_some() {
            return Ok(());
        }
        if parts.values().map(|part| part.size).sum::<u64>() != upload.progress.length {
            return Err(CORRUPT);
        }
        let attributes = BTreeMap::from([(MADE_BY.to_owned(), upload.id().to_string())]);
        let completion = Completion { parts, attributes, condition: upload.terms().condition() };
        self.multipart.complete(context, &record, &completion).await.map(drop)
    }

    async fn is_completed(&self, upload: &ResumableUpload) -> Result<bool, Error> {
        match self.multipart.ledger.load(&upload.record.slot).await {
            Err(error) if error.code == Code::NotFound => Ok(false),
            record => Ok(record?.result().is_some()),
        }
    }
}
