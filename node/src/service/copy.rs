//! `Objects.Copy` and `Objects.Rename`: an object under another key of its bucket, without its bytes coming to the client.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::ids::{ObjectName, OpId, UploadId};
use holdfast_core::record::{Object, Record};
use holdfast_core::sometimes;
use holdfast_core::term::Version;
use holdfast_proto::convert::{condition_from_wire, optional_version};
use holdfast_proto::v1;
use tokio::time::{Instant, timeout_at};

use super::request::{Put, object_info, object_of, op_id};
use super::{DEADLINE_DEFAULT, ObjectsService, Operations, Writer};
use crate::engine::{NewChunk, NewObject};
use crate::uploads::LargeBody;

/// Chunks that a node copies at a time, of all objects; more wait for their turn.
pub(super) const CHUNKS_MAX: usize = 32;
/// And of one.
const CHUNKS: usize = 4;

/// What becomes of the object that is copied.
#[derive(Clone, Copy)]
pub(super) enum Original {
    Stays,
    Goes,
}

/// A checked request.
struct Copy {
    from: ObjectName,
    /// `None`: whichever it has.
    from_version: Option<Version>,
    to: ObjectName,
    op: Option<OpId>,
    retry: bool,
    condition: Condition,
}

impl Copy {
    fn from_wire(request: &v1::CopyRequest, retry: bool) -> Result<Self, Error> {
        let to = ObjectName::new(&request.bucket, &request.key)?;
        let from = ObjectName::new(&request.bucket, &request.from_key)?;
        if from == to {
            return Err(Invalid::new("the copy needs another key than the object that it is made of").into());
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

impl<O: Operations> ObjectsService<O> {
    pub(super) async fn copy_one(
        &self,
        request: v1::CopyRequest,
        original: Original,
        deadline: Instant,
    ) -> Result<v1::PutResponse, Error> {
        let arrival = self.note(&request.op_id, request.to_life, request.attempt, request.retry);
        arrival.check()?;
        let retry = request.retry || arrival.may_be_copy();
        let carried_out = async {
            let copy = Copy::from_wire(&request, retry)?;
            let key = copy.to.key.clone();
            let record = match original {
                Original::Stays => self.writer.copy(&copy, deadline).await?,
                Original::Goes => self.writer.rename(copy, deadline).await?,
            };
            Ok(v1::PutResponse { info: Some(object_info(&key, record.version, object_of(&record)?)) })
        };
        arrival.settle(carried_out.await, |_| false)
    }
}

impl<O: Operations> Writer<O> {
    /// What somebody else writes to the old key meanwhile stays.
    async fn rename(&self, copy: Copy, deadline: Instant) -> Result<Record, Error> {
        let version = match (copy.from_version, copy.op) {
            (Some(version), _) => version,
            (None, None) => self.operations.head(copy.from.clone(), deadline).await?.version,
            // The try that took effect may have copied an older version than a later one finds.
            (None, Some(_)) => {
                return Err(
                    Invalid::new("a rename with an op id needs from_version: get the head first").into()
                );
            }
        };
        let copy = Copy { from_version: Some(version), ..copy };
        let record = self.copy(&copy, deadline).await?;
        // Its condition makes it the same however often it comes, so it needs no op id of the client's.
        match self.delete(copy.from.clone(), None, Condition::IfVersion(version), false, deadline).await {
            Err(error) if !matches!(error.code, Code::ConditionFailed(_)) => {
                let (from, to) = (copy.from.key.as_str(), copy.to.key.as_str());
                let message = format!("{to} is there, but {from} may be, too: {}", error.message);
                Err(Error::owned(Code::OutcomeUnknown, message))
            }
            _ => Ok(record),
        }
    }

    async fn copy(&self, copy: &Copy, deadline: Instant) -> Result<Record, Error> {
        let source = match self.source(copy, deadline).await {
            Ok(source) => source,
            Err(refusal) => return self.copied_before(copy, refusal, deadline).await,
        };
        let object = object_of(&source)?;
        let upload = match LargeBody::of(&copy.from, object) {
            None => None,
            Some(body) => {
                // A retry has to fence the tries before it.
                if !copy.retry {
                    self.check_condition(&copy.to, copy.condition, deadline).await?;
                }
                match self.copy_bytes(copy, &body, source.version, deadline).await {
                    Ok(upload) => Some((upload, object.size)),
                    Err(refusal) => return self.copied_before(copy, refusal, deadline).await,
                }
            }
        };
        let put = Put {
            name: copy.to.clone(),
            op: copy.op,
            retry: copy.retry,
            condition: copy.condition,
            object: new_object(object, upload),
        };
        let written = self.put(put, deadline).await.map_err(|error| match error.code {
            // What a replica lacks of the bytes is copied once more.
            Code::Invalid | Code::ChecksumMismatch if upload.is_some() => not_yet(&error.message),
            _ => error,
        });
        if let (Err(error), Some((upload, _))) = (&written, upload) {
            self.give_up_after(copy, upload, error).await;
        }
        let written = written?;
        if !copy.retry && copy.from_version.is_some() {
            return Ok(written);
        }
        // Another try may have been the one that took effect, and have found another object: an earlier one, or a later
        // one that has overtaken this.
        let record = match self.written(&copy.to, written.version, deadline).await {
            // It cannot be shown. With the version given, all tries have found the same.
            Err(_) if !copy.retry || copy.from_version.is_some() => return Ok(written),
            record => record?,
        };
        if let Some((upload, _)) = upload {
            self.give_up_if_spare(&copy.to, upload, &record).await;
        }
        Ok(record)
    }

    /// What is to be copied. Errors when there is no such object.
    async fn source(&self, copy: &Copy, deadline: Instant) -> Result<Record, Error> {
        let record = self.operations.get(copy.from.clone(), deadline).await?;
        if copy.from_version.is_some_and(|version| version != record.version) {
            let message = "the object to be copied has been written to since: it has another version";
            return Err(Error::new(Code::ConditionFailed(Some(record.version)), message));
        }
        Ok(record)
    }

    /// There is nothing to copy, or no room. An earlier try may have come further.
    async fn copied_before(&self, copy: &Copy, refusal: Error, deadline: Instant) -> Result<Record, Error> {
        match copy.op {
            Some(op) if copy.retry && !refusal.code.is_transient() => {
                self.written_before(&copy.to, op, refusal, deadline).await
            }
            _ => Err(refusal),
        }
    }

    /// Has the new key's replicas take over a large object's bytes: the upload that they are in then.
    async fn copy_bytes(
        &self,
        copy: &Copy,
        body: &LargeBody,
        version: Version,
        deadline: Instant,
    ) -> Result<UploadId, Error> {
        let upload = self.upload_id(copy, version);
        let copied = timeout_at(deadline, self.copy_chunks(body, &copy.to, upload, deadline)).await;
        match copied.unwrap_or_else(|_| Err(not_yet("it takes longer"))) {
            Ok(()) => Ok(upload),
            Err(error) => {
                self.give_up_after(copy, upload, &error).await;
                // That the object is another one by now, or that an earlier try has come to its end, the next one finds
                // out.
                Err(if error.code.retryable() { error } else { not_yet(&error.message) })
            }
        }
    }

    /// The same for each try, so that a later one goes on where the one before was; another one once the object is
    /// another.
    fn upload_id(&self, copy: &Copy, version: Version) -> UploadId {
        let mut seed = [0; 16];
        match copy.op {
            Some(op) => seed = op.to_bytes(),
            None => self.ambient.random(&mut seed),
        }
        let mut hasher = blake3::Hasher::new();
        hasher.update(&seed).update(version.to_text().as_bytes()).update(copy.from.key.as_str().as_bytes());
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
        let there = self.operations.uploaded(to.clone(), upload, deadline).await?;
        sometimes!(!there.is_empty(), "a copy goes on where an earlier try was");
        let chunks = 0..body.shape().chunks();
        let missing = chunks.filter(|index| !there.iter().any(|range| range.contains(index)));
        let copy = |index| async move {
            let closed = |_| Error::new(Code::Unavailable, "this node is stopping");
            let _turn = self.copied.acquire().await.map_err(closed)?;
            // Whoever cannot go on gives its turn to others.
            let deadline = deadline.min(Instant::now() + DEADLINE_DEFAULT);
            let bytes = self.operations.read_chunk(body, index, deadline).await?.bytes;
            let chunk = NewChunk { index, bytes, hash: None };
            self.operations.write_chunk(to.clone(), upload, chunk, deadline).await
        };
        stream::iter(missing).map(copy).buffer_unordered(CHUNKS).try_for_each(|_| async { Ok(()) }).await
    }

    /// What was copied is of no use when nobody can go on with it, and in the way where the disks are full.
    async fn give_up_after(&self, copy: &Copy, upload: UploadId, error: &Error) {
        let goes_on = error.code.is_transient() && copy.op.is_some();
        if !goes_on && error.code != Code::OutcomeUnknown {
            self.give_up(&copy.to, upload).await;
        }
    }
}

fn not_yet(why: &str) -> Error {
    Error::owned(Code::Unavailable, format!("not all is copied yet, ask again and it goes on: {why}"))
}

/// The same object once more.
fn new_object(object: &Object, upload: Option<(UploadId, u64)>) -> NewObject {
    NewObject {
        content_type: object.content_type.clone(),
        metadata: object.metadata.clone(),
        headers: object.headers.clone(),
        body: object.body.clone().unwrap_or_default(),
        upload,
        hash: object.hash,
    }
}
