//! Completes a multipart upload: joins or copies the parts, records an op id, puts the object, records the result.
//!
//! It may stop after any step, and run on several nodes at once. The copy's id follows from the parts, so another
//! attempt resumes it. Recording the op id decides a race with an abort, and makes all attempts one put.

use futures_util::future;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{OpId, UploadId};
use holdfast_core::record::{BODY_BYTES_MAX, Record};
use holdfast_core::sometimes;
use holdfast_core::versions::VersionId;
use node_backend::deadline::soon;
use node_backend::request::{Head, Put, Uploaded, new_object, new_upload};
use node_backend::writer::WritePolicy;
use node_replication::NewObject;
use tokio::time::Instant;

use super::Completion;
use super::ledger::{Ledger, MultipartUpload, Slot, State, no_such_upload};
use super::part_reader::PartReader;
use crate::permits::WritePermit;
use crate::stream_writer::{StreamWriter, seal_timeout};
use crate::versions::numbered_id;

/// An attempt is repeated when another call has changed the record, or the copy was bad.
const ATTEMPTS_MAX: u32 = 5;

/// One call to complete an upload.
pub(super) struct Completer<'a> {
    pub(super) ledger: &'a Ledger,
    pub(super) streams: &'a StreamWriter,
    pub(super) slot: &'a Slot,
    pub(super) completion: &'a Completion,
    pub(super) size: u64,
    /// The caller's condition, as its rights restrict it.
    pub(super) condition: Condition,
    pub(super) policy: &'a WritePolicy,
    /// The upload's, with the caller as its owner.
    pub(super) head: &'a Head,
}

impl Completer<'_> {
    /// Answers the version's id, if this call has written a numbered one.
    pub(super) async fn run(&self) -> Result<Option<VersionId>, Error> {
        for _ in 0..ATTEMPTS_MAX {
            let upload = self.ledger.load(self.slot).await?;
            match &upload.stored.state {
                State::Completed { attributes } if *attributes == self.completion.attributes => {
                    return Ok(None);
                }
                State::Completed { .. } => return Err(no_such_upload()),
                State::Committing { fingerprint, .. } if *fingerprint != self.copy_id(&upload).0 => {
                    self.ledger.settle(upload).await?;
                }
                _ => {
                    let (name, copy, was_open) =
                        (upload.name.clone(), self.copy_id(&upload), upload.is_open());
                    let attempted = self.attempt(upload).await;
                    // The copy may have taken the space that recording its failure needs.
                    if was_open && attempted.as_ref().is_err_and(|error| error.code == Code::DiskFull) {
                        self.ledger.backend.give_up(&name, copy).await;
                    }
                    if let Some(record) = attempted? {
                        return Ok(record.object().and_then(numbered_id));
                    }
                }
            }
        }
        Err(Error::new(Code::OutcomeUnknown, "other calls keep changing this upload; retry"))
    }

    /// The object, if it has put it. If not, the upload's record tells how to go on.
    async fn attempt(&self, upload: MultipartUpload) -> Result<Option<Record>, Error> {
        let (backend, name, copy) = (&self.ledger.backend, upload.name.clone(), self.copy_id(&upload));
        let attributes = || self.completion.attributes.clone();
        let object = match self.assemble(&upload, copy).await {
            Ok(object) => object,
            Err(error) if error.code.is_transient() => return Err(error),
            Err(_) if !upload.is_open() => return self.ledger.settle(upload).await.map(|()| None),
            Err(error) => return self.on_lost(upload, copy, Some(error)).await.map(|()| None),
        };

        sometimes!("a completion has copied its parts");
        let (op, upload) = if let State::Committing { op, .. } = upload.stored.state {
            (OpId(op), upload)
        } else {
            // Once the id is recorded, nobody can tell a stale one from one that took effect long ago.
            let op = backend.fresh_op(backend.floor_of(&name, soon()).await?);
            let committing = State::Committing { op: op.0, fingerprint: copy.0, attributes: attributes() };
            match self.ledger.advance(upload.clone(), committing).await? {
                Some(upload) => (op, upload),
                None => return self.on_lost(upload, copy, None).await.map(|()| None),
            }
        };
        sometimes!("a completion has recorded its op id");
        let put = Put { name: name.clone(), op: Some(op), retry: true, condition: self.condition, object };
        let written = backend.put(put, self.policy, Instant::now() + seal_timeout(self.size)).await;
        let Err(error) = written else {
            sometimes!("a completion has put its object");
            // If this fails, a retry or the sweeper finds the op id in the key's history.
            drop(self.ledger.advance(upload, State::Completed { attributes: attributes() }).await);
            return written.map(Some);
        };
        if error.code.is_transient() {
            return Err(error);
        }
        // This has fenced the op id, which a busy key's history may not tell any more.
        if matches!(error.code, Code::ConditionFailed(_)) {
            return self.ledger.reopen(upload, copy).await.and(Err(error));
        }
        self.ledger.settle(upload).await?;
        if error.code == Code::DiskFull { Err(error) } else { Ok(None) }
    }

    /// Frees a copy that no attempt can commit any more. `refusal` stands only if no other call has come between.
    async fn on_lost(
        &self,
        upload: MultipartUpload,
        copy: UploadId,
        refusal: Option<Error>,
    ) -> Result<(), Error> {
        sometimes!("a completion cannot commit its copy");
        let name = upload.name.clone();
        let stands = refusal.is_some() && self.ledger.advance(upload, State::Open).await?.is_some();
        let is_spare = match self.ledger.load(self.slot).await {
            Ok(now) => self.copy_id(&now) != copy,
            Err(error) => error.code == Code::NotFound,
        };
        if is_spare {
            self.ledger.backend.give_up(&name, copy).await;
        }
        refusal.filter(|_| stands).map_or(Ok(()), Err)
    }

    fn copy_id(&self, upload: &MultipartUpload) -> UploadId {
        upload.copy_id(&self.completion.parts)
    }

    async fn assemble(&self, upload: &MultipartUpload, copy: UploadId) -> Result<NewObject, Error> {
        let mut head = self.head.clone();
        head.headers.extend(self.completion.attributes.clone());
        let backend = &*self.ledger.backend;
        let parts = PartReader { backend, upload, parts: &self.completion.parts };
        if self.size <= BODY_BYTES_MAX as u64 {
            return new_object(head, parts.whole().await?, None);
        }
        if let Some(parts) = parts.joinable().await?
            && let Some(hash) = backend.join(&upload.name, copy, &parts).await
        {
            return Ok(new_upload(head, Uploaded { upload: copy, size: self.size, hash }));
        }
        let present = backend.uploaded(upload.name.clone(), copy, soon()).await?;
        let chunks = parts.read();
        // The completion was admitted as a whole.
        let admit = |_, _| future::ok(WritePermit::internal());
        Ok(new_upload(head, self.streams.write_chunks(&upload.name, copy, chunks, &present, admit).await?))
    }
}
