//! What a write consists of, and what it answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::events::Notice;
use holdfast_core::head::Head;
use holdfast_core::headers::MODIFIED_ATTRIBUTE;
use holdfast_core::history::History;
use holdfast_core::ids::{OpId, UploadId};
use holdfast_core::record::{Body, Object, Record, State};
use holdfast_core::term::{Ballot, Version};
use holdfast_core::versions::{Change, Changed, Keep, VersionId};
use holdfast_proto::v1;

/// One write to a key, as it travels from the object API to the key's leader.
#[derive(Clone, Debug)]
pub struct Write {
    /// Its identity and condition.
    pub mutation: Mutation,
    /// What it does.
    pub change: Change,
    /// The hooks that get its event.
    pub notice: Option<Arc<Notice>>,
}

impl Write {
    /// A put that keeps and announces nothing.
    pub fn put(mutation: Mutation, object: &NewObject) -> Self {
        Self { mutation, change: object.to_change(Keep::default()), notice: None }
    }

    /// The same for a delete.
    pub fn delete(mutation: Mutation) -> Self {
        Self { mutation, change: Change::Delete(Keep::default()), notice: None }
    }

    /// Whether it needs neither versions nor events, so that nodes of every release can make it.
    pub fn is_plain(&self) -> bool {
        self.notice.is_none() && self.change.is_plain()
    }

    /// The object that it adds.
    pub fn object(&self) -> Option<&Arc<Object>> {
        if let Change::Write { object, .. } = &self.change { Some(object) } else { None }
    }
}

/// An object to be put, as it came from the client.
#[derive(Clone, Debug)]
pub struct NewObject {
    /// Checked media type, not empty.
    pub content_type: String,
    /// Checked.
    pub metadata: BTreeMap<String, String>,
    /// Stored HTTP headers, checked.
    pub headers: BTreeMap<String, String>,
    /// At most `BODY_BYTES_MAX`; empty where an upload has brought it.
    pub body: Bytes,
    /// The upload that has brought a larger body, and its size.
    pub upload: Option<(UploadId, u64)>,
    /// BLAKE3 of the body: of `body` computed (and compared with the client's, if that sent one) by the service, of an
    /// upload as the client says, and compared by each replica.
    pub hash: [u8; 32],
}

holdfast_core::has_head!(NewObject);

impl NewObject {
    /// `body` is empty if there is an `upload`.
    pub fn new(head: Head, body: Bytes, upload: Option<(UploadId, u64)>, hash: [u8; 32]) -> Self {
        let Head { content_type, metadata, headers } = head;
        Self { content_type, metadata, headers, body, upload, hash }
    }

    /// The inverse of [`Self::to_object`] with a time of 0.
    pub fn of(object: &Object) -> Self {
        let mut head = Head::of(object);
        if object.modified_unix_ms > 0 {
            head.headers.insert(MODIFIED_ATTRIBUTE.to_owned(), object.modified_unix_ms.to_string());
        }
        Self::new(
            head,
            object.body().inline_or_empty(),
            object.body().upload().zip(Some(object.size)),
            object.hash,
        )
    }

    /// With this time, unless it brings one from a backup.
    pub fn to_object(&self, modified_unix_ms: u64) -> Object {
        let ((upload, size), mut head) = (self.upload.unzip(), Head::of(self));
        let restored_unix_ms = head.headers.remove(MODIFIED_ATTRIBUTE).and_then(|time| time.parse().ok());
        let size = size.unwrap_or(self.body.len() as u64);
        let object = Object::new(
            head,
            size,
            self.hash,
            restored_unix_ms.map_or(modified_unix_ms, |it: u64| it.max(1)),
        );
        object.with_body(upload.map_or(Body::Inline(&self.body), Body::Upload))
    }

    /// The record of this object, without its body.
    pub fn to_head(&self, version: Version, modified_unix_ms: u64) -> Record {
        let mut object = self.to_object(modified_unix_ms);
        object.omit_body();
        Record::new(version, State::Object(object), History::default())
    }

    /// The change that adds it to a key's versions.
    pub fn to_change(&self, keep: Keep) -> Change {
        Change::Write { object: Arc::new(self.to_object(0)), keep }
    }

    /// The record that such a change has written, without its body. `now_unix_ms` serves if it has been replaced since.
    pub fn to_written(&self, changed: &Changed, now_unix_ms: u64) -> Record {
        changed.record_of(&self.to_object(0), || now_unix_ms)
    }
}

/// A mutation's identity and condition.
#[derive(Clone, Copy, Debug)]
pub struct Mutation {
    /// The same for every try.
    pub op: OpId,
    /// What must hold.
    pub condition: Condition,
    /// An earlier try may still be on its way: a refusal fences it.
    pub retry: bool,
}

/// What a delete did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Deleted {
    /// Whether there was something to delete.
    pub found: bool,
    /// The tombstone: the one that it wrote, or the one that was there (`None`: there is none).
    pub version: Option<Version>,
}

impl Deleted {
    /// From the result of its [`Write`].
    pub fn of(written: Result<Changed, Error>) -> Result<Self, Error> {
        match written {
            Ok(changed) => Ok(Self { found: true, version: Some(changed.version) }),
            Err(Error { code: Code::NotFound, tombstone, .. }) => {
                Ok(Self { found: false, version: tombstone.map(|version| *version) })
            }
            Err(error) => Err(error),
        }
    }

    /// The inverse of [`Self::of`].
    pub fn into_written(self) -> Result<Changed, Error> {
        match self.found {
            true => Ok(Changed::new(self.version.unwrap_or(Version(Ballot::ZERO)), VersionId::Null)),
            false => Err(Error::not_found(self.version)),
        }
    }

    /// As clients and peers are told.
    pub fn to_wire(self) -> v1::DeleteResponse {
        let version = self.version.map(|version| version.to_text()).unwrap_or_default();
        v1::DeleteResponse { deleted: self.found, version }
    }
}

/// What became of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OutcomeAnswer {
    /// It took effect and wrote this version.
    Committed(Version),
    /// It never took effect and never will.
    Fenced,
    /// Forgotten.
    Unknown,
}

impl OutcomeAnswer {
    /// Of an operation of which a later attempt met this refusal, before it could fence those before it: the version
    /// that it wrote. Else the refusal, which is certain then, unless the key has forgotten.
    pub fn or(self, refusal: Error) -> Result<Version, Error> {
        match self {
            Self::Committed(version) => Ok(version),
            Self::Fenced => Err(refusal),
            Self::Unknown => {
                let why = refusal.message;
                let message = format!(
                    "{why}; an earlier attempt may have taken effect: the key's history no longer covers it"
                );
                Err(Error::owned(Code::OutcomeUnknown, message))
            }
        }
    }
}
