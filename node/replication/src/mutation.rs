//! What a write consists of, and what it answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::head::Head;
use holdfast_core::headers::MODIFIED_ATTRIBUTE;
use holdfast_core::history::History;
use holdfast_core::ids::{OpId, UploadId};
use holdfast_core::record::{Object, Record, State};
use holdfast_core::term::Version;
use holdfast_core::versions::{Change, Changed, Keep};
use holdfast_proto::v1;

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

    pub(crate) fn to_object(&self, modified_unix_ms: u64) -> Object {
        let ((upload, size), mut head) = (self.upload.unzip(), Head::of(self));
        let restored_unix_ms = head.headers.remove(MODIFIED_ATTRIBUTE).and_then(|time| time.parse().ok());
        let size = size.unwrap_or(self.body.len() as u64);
        let object = Object::new(head, size, self.hash, restored_unix_ms.unwrap_or(modified_unix_ms));
        Object { upload, body: upload.is_none().then(|| self.body.clone()), ..object }
    }

    /// The record of this object, without its body.
    pub fn to_head(&self, version: Version, modified_unix_ms: u64) -> Record {
        let object = Object { body: None, ..self.to_object(modified_unix_ms) };
        Record::new(version, State::Object(object), History::default())
    }

    /// The change that adds it to a key's versions.
    pub fn to_change(&self, keep: Keep) -> Change {
        Change::Write { object: Arc::new(self.to_object(0)), keep }
    }

    /// The record that such a change has written, without its body. `now_unix_ms` serves if it has been replaced since.
    pub fn to_written(&self, changed: &Changed, now_unix_ms: u64) -> Record {
        let mut object = Object { body: None, ..self.to_object(now_unix_ms) };
        object.modified_unix_ms = changed.modified_unix_ms.unwrap_or(object.modified_unix_ms);
        changed.id.set(&mut object);
        Record::new(changed.version, State::Object(object), History::default())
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
