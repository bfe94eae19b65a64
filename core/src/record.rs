//! The value of one register: an object or a tombstone, with the history of its last operations.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::access::Acl;
use crate::attribute::Attribute;
use crate::error::Invalid;
use crate::events::Event;
use crate::head::Head;
use crate::history::History;
use crate::ids::UploadId;
use crate::term::Version;
use crate::versions::Versions;

/// Largest body that is kept in a record, in bytes: one chunk. Larger ones are uploads.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// Longest content type, in bytes.
pub const CONTENT_TYPE_BYTES_MAX: usize = 255;
/// Largest metadata, names and values together, in bytes (S3's limit).
pub const METADATA_BYTES_MAX: usize = 2048;
/// Names of the metadata, at most: each takes far more memory than its bytes.
pub const METADATA_NAMES_MAX: usize = 64;
/// What an object without a content type has.
pub const CONTENT_TYPE_DEFAULT: &str = "application/octet-stream";

/// A register's value.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Record {
    /// The ballot at which this write was first decided; completing it again under a higher ballot keeps it.
    pub version: Version,
    /// What the key holds.
    pub state: State,
    /// The last operations on the key and their results.
    pub history: History,
    /// The key's versions, unless it has only a null one or none. From feature level 3.
    pub versions: Option<Box<Versions>>,
    /// The events of its writes that may not be queued yet, the oldest first. From feature level 3.
    pub outbox: Vec<Arc<Event>>,
}

/// What a key holds.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum State {
    /// An object.
    Object(Object),
    /// Nothing any more (or nothing yet, when an operation was fenced on an absent key).
    Tombstone {
        /// When it was deleted, by the [replicas' clocks](crate::versions::Clock): for people and expiry, never for order.
        deleted_unix_ms: u64,
    },
}

/// An object's head, and its body where that is kept in the record.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Object {
    /// Bytes of the body.
    pub size: u64,
    /// Media type, as given.
    pub content_type: String,
    /// The user's own names and values.
    pub metadata: BTreeMap<String, String>,
    /// HTTP headers that it is served with: see [`crate::headers`].
    pub headers: BTreeMap<String, String>,
    /// BLAKE3 of the body.
    pub hash: [u8; 32],
    /// When the write was decided, by the [replicas' clocks](crate::versions::Clock): for people and expiry, never for order.
    pub modified_unix_ms: u64,
    /// The upload that brought the body, where that is not kept in the record.
    pub upload: Option<UploadId>,
    /// The body; `None` in a copy that carries only the head, and where an upload has it.
    pub body: Option<Bytes>,
}

/// Where an object's bytes are. The two fields of [`Object`] that hold this are released, but nodes read only this enum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Body<'a> {
    /// In the record.
    Inline(&'a Bytes),
    /// In the record, but this copy of it carries only the head.
    Omitted,
    /// With the key's replicas, under this id.
    Upload(UploadId),
}

impl<'a> Body<'a> {
    /// The bytes, if this copy of the record has them.
    pub fn inline(self) -> Option<&'a Bytes> {
        if let Self::Inline(bytes) = self { Some(bytes) } else { None }
    }

    /// The same, or none.
    pub fn inline_or_empty(self) -> Bytes {
        self.inline().cloned().unwrap_or_default()
    }

    /// The id, if the bytes are not in the record.
    pub fn upload(self) -> Option<UploadId> {
        if let Self::Upload(id) = self { Some(id) } else { None }
    }
}

crate::has_head!(Object);

impl Object {
    /// Without a body or an upload.
    pub fn new(
        Head { content_type, metadata, headers }: Head,
        size: u64,
        hash: [u8; 32],
        modified_unix_ms: u64,
    ) -> Self {
        Self { size, content_type, metadata, headers, hash, modified_unix_ms, upload: None, body: None }
    }

    /// Where its bytes are.
    pub fn body(&self) -> Body<'_> {
        self.upload.map(Body::Upload).or(self.body.as_ref().map(Body::Inline)).unwrap_or(Body::Omitted)
    }

    /// Says where its bytes are.
    pub fn set_body(&mut self, body: Body<'_>) {
        (self.upload, self.body) = (body.upload(), body.inline().cloned());
    }

    /// The same, by value.
    #[must_use]
    pub fn with_body(mut self, body: Body<'_>) -> Self {
        self.set_body(body);
        self
    }

    /// Drops inline bytes.
    pub fn omit_body(&mut self) {
        self.body = None;
    }

    /// Puts zeros in place of a body that no replica can read. They fail its hash, and so are never served.
    pub fn set_placeholder(&mut self) {
        self.body = Some(Bytes::from(alloc::vec![0; self.size as usize]));
    }

    /// Whether its body is such a placeholder.
    pub fn has_placeholder(&self) -> bool {
        self.body.as_ref().is_some_and(|body| {
            !body.is_empty() && body.iter().all(|byte| *byte == 0) && blake3::hash(body) != self.hash
        })
    }

    /// Errors unless it has or names all its bytes, in one place.
    pub fn check_whole(&self) -> Result<(), &'static str> {
        match self.body() {
            Body::Upload(_) if self.body.is_some() => Err("its body is in two places"),
            Body::Omitted => Err("its body is missing"),
            Body::Inline(body) if body.len() as u64 != self.size => {
                Err("its body does not match its declared length")
            }
            Body::Inline(body) if body.len() > BODY_BYTES_MAX => Err("its body is over 1 MiB"),
            Body::Inline(_) | Body::Upload(_) => Ok(()),
        }
    }

    /// Whether it has a public ACL.
    pub fn is_public(&self) -> bool {
        Attribute::ACL.of(&self.headers) == Some(Acl::PublicRead.name())
    }

    /// Whether it stands for a [delete marker](crate::versions::marker).
    pub fn is_marker(&self) -> bool {
        Attribute::MARKER.of(&self.headers).is_some()
    }
}

impl Record {
    /// Without old versions or events.
    pub fn new(version: Version, state: State, history: History) -> Self {
        Self { version, state, history, versions: None, outbox: Vec::new() }
    }

    /// The object's version; `None` for a tombstone. What conditions compare.
    pub fn object_version(&self) -> Option<Version> {
        self.object().map(|_| self.version)
    }

    /// The tombstone's version; `None` for an object.
    pub fn tombstone_version(&self) -> Option<Version> {
        matches!(self.state, State::Tombstone { .. }).then_some(self.version)
    }

    /// The object; `None` for a tombstone.
    pub fn object(&self) -> Option<&Object> {
        match &self.state {
            State::Object(object) => Some(object),
            State::Tombstone { .. } => None,
        }
    }

    /// The same record without its body.
    pub fn head(&self) -> Self {
        let mut head = self.clone();
        if let State::Object(object) = &mut head.state {
            object.body = None;
        }
        head
    }

    /// Whether everything that belongs into the record is here: false for the head of an object with a body in it.
    pub fn is_whole(&self) -> bool {
        self.object().is_none_or(|object| object.body() != Body::Omitted)
    }

    /// Bytes of the body that it carries.
    pub fn body_len(&self) -> usize {
        self.object().and_then(|object| object.body.as_ref()).map_or(0, Bytes::len)
    }
}

/// Checks the user's metadata: header-safe names, bounded, no control characters.
pub fn check_metadata<'a>(
    metadata: impl IntoIterator<Item = (&'a String, &'a String)> + Clone,
) -> Result<(), Invalid> {
    let total: usize = metadata.clone().into_iter().map(|(name, value)| name.len() + value.len()).sum();
    if total > METADATA_BYTES_MAX {
        return Err(Invalid::new("the metadata is over 2048 bytes: names and values together"));
    }
    if metadata.clone().into_iter().count() > METADATA_NAMES_MAX {
        return Err(Invalid::new("the metadata has over 64 names"));
    }
    for (name, value) in metadata {
        let plain =
            |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-' || b == b'_' || b == b'.';
        if name.is_empty() || !name.bytes().all(plain) {
            return Err(Invalid::new("a metadata name must be one or more of a-z, 0-9, '-', '_' and '.'"));
        }
        if value.chars().any(char::is_control) {
            return Err(Invalid::new("a metadata value contains a control character"));
        }
    }
    Ok(())
}

/// Checks a content type: bounded, visible ASCII.
pub fn check_content_type(content_type: &str) -> Result<(), Invalid> {
    if content_type.len() > CONTENT_TYPE_BYTES_MAX {
        return Err(Invalid::new("the content type is longer than 255 bytes"));
    }
    if !content_type.bytes().all(|b| (0x20..0x7f).contains(&b)) {
        return Err(Invalid::new("the content type must be visible ASCII"));
    }
    Ok(())
}
