//! One version of a key on either side, and when two are the same.

use holdfast::{ObjectInfo, Version, VersionInfo};
use holdfast_core::attribute::Attribute;
use holdfast_core::head::{HasHead as _, Head};
use holdfast_core::headers::STORED_HEADERS;
use holdfast_core::mirror::Likeness;
use holdfast_core::record::CONTENT_TYPE_DEFAULT;
use holdfast_core::versions::{Lock, Retention, VersionId};

/// With S3 on a side, ids and hashes cannot be compared. A copy then has its original's fingerprint in this attribute.
pub(crate) const ORIGIN: &str = "s3:source";

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Item {
    /// Its id in a cluster. `None`: it is yet to get one.
    pub(crate) id: Option<VersionId>,
    /// Its version id in its own store. Empty in an S3 bucket without versions.
    pub(crate) handle: String,
    /// Of a cluster's current object.
    pub(crate) current: Option<Version>,
    /// The version that it has in its cluster, or had when it was last current.
    pub(crate) written: Option<Version>,
    /// `None` in S3.
    pub(crate) blake3: Option<[u8; 32]>,
    pub(crate) size: u64,
    pub(crate) modified_unix_ms: u64,
    pub(crate) head: Head,
    /// The head is complete. An S3 listing has only the ETag.
    pub(crate) is_described: bool,
    /// Only its id has survived the loss of its nodes.
    pub(crate) is_lost: bool,
    /// An S3 source must restore it before it can be read.
    pub(crate) is_archived: bool,
    /// An S3 source keeps it encrypted. Only a read tells.
    pub(crate) is_encrypted: bool,
    /// An S3 source does not list its key, so the older versions are unknown.
    pub(crate) is_hidden: bool,
    /// An S3 target has taken it only without its tags.
    pub(crate) lacks_tags: bool,
    /// An S3 store has listed this version, and refused the request for its attributes. At a target, all other fields are then empty.
    pub(crate) is_in_doubt: bool,
}

impl Item {
    /// A version in a backup.
    pub fn saved(id: VersionId, head: Head, size: u64, blake3: [u8; 32], modified_unix_ms: u64) -> Self {
        Self {
            id: Some(id),
            head,
            size,
            blake3: Some(blake3),
            modified_unix_ms,
            is_described: true,
            ..Self::default()
        }
    }

    pub fn listed(version: VersionInfo) -> Self {
        Self {
            id: version.version_id.parse().ok(),
            current: (version.current && !version.delete_marker).then_some(version.info.version),
            is_lost: version.lost,
            handle: version.version_id,
            ..Self::described(version.info)
        }
    }

    pub(crate) fn described(mut info: ObjectInfo) -> Self {
        let mut head: Head = info.take_head();
        Attribute::VERSION_ID.set(&mut head.headers, None);
        Self {
            written: Some(info.version),
            blake3: Some(info.hash),
            size: info.size,
            modified_unix_ms: info.modified_unix_ms,
            head,
            is_described: true,
            ..Self::default()
        }
    }

    /// Its id in its cluster.
    pub fn id(&self) -> VersionId {
        self.id.unwrap_or_default()
    }

    /// Whether it is the current object of a cluster's key, and so no delete marker.
    pub fn is_current(&self) -> bool {
        self.current.is_some()
    }

    pub(crate) fn lock(&self) -> Lock {
        Lock::of(&self.head.headers)
    }

    /// The lock that an S3 store can be given: without a retention that has ended, and in whole seconds.
    pub(crate) fn lock_in_force(&self, now_unix_ms: u64) -> Lock {
        let running = self.lock().retention.filter(|retention| retention.until_unix_ms > now_unix_ms);
        Lock {
            retention: running.map(|it| Retention::new(it.mode, it.until_unix_ms.next_multiple_of(1000))),
            legal_hold: self.is_held().then_some(true),
        }
    }

    pub(crate) fn is_public(&self) -> bool {
        !self.attribute(Attribute::ACL).is_empty()
    }

    pub(crate) fn attribute(&self, attribute: Attribute) -> &str {
        attribute.of(&self.head.headers).unwrap_or_default()
    }

    pub(crate) fn is_marker(&self) -> bool {
        !self.attribute(Attribute::MARKER).is_empty()
    }

    pub(crate) fn is_held(&self) -> bool {
        self.lock().legal_hold == Some(true)
    }

    /// Changes whenever its copy must. Targets store it, so another formula would copy everything again.
    pub(crate) fn fingerprint(&self) -> String {
        let text = match self.blake3 {
            Some(hash) => {
                let Head { content_type, metadata, headers } = &self.head;
                let copied = headers.iter().filter(|(name, _)| !name.starts_with("hf:")).chain(metadata);
                copied.fold(hex::encode(hash) + content_type, |text, (name, value)| {
                    format!("{text}\0{name}\0{value}")
                })
            }
            // An object gets the id `null` when its bucket gets versions.
            None => format!(
                "{} {} {}",
                self.handle.replace("null", ""),
                self.attribute(Attribute::ETAG),
                self.modified_unix_ms
            ),
        };
        blake3::hash(text.as_bytes()).to_hex()[..32].to_owned()
    }

    /// How the target's `copy` relates to this version of the source.
    pub fn likeness(&self, copy: &Self) -> Likeness {
        let is_same = match (self.blake3, copy.blake3) {
            _ if self.is_lost => return if self.id == copy.id { Likeness::Same } else { Likeness::Other },
            (Some(own), Some(other)) => {
                (self.id, own, &self.head.metadata) == (copy.id, other, &copy.head.metadata)
                    && self.content_type() == copy.content_type()
                    && self.fixed_headers().eq(copy.fixed_headers())
                    && self.modified_unix_ms <= copy.modified_unix_ms
            }
            // A marker keeps no attributes.
            _ if self.is_marker() => copy.is_marker() && self.modified_unix_ms <= copy.modified_unix_ms,
            _ => {
                self.size == copy.size
                    && copy.head.headers.get(ORIGIN) == Some(&self.fingerprint())
                    && !self.has_other_head(copy)
            }
        };
        let is_edited = self.is_held() != copy.is_held()
            || [Attribute::TAGS, Attribute::RETENTION, Attribute::ACL]
                .iter()
                .any(|it| self.attribute(*it) != copy.attribute(*it));
        match is_same {
            true if is_edited && self.is_described && copy.is_described => Likeness::Edited,
            true => Likeness::Same,
            false => Likeness::Other,
        }
    }

    /// Whether a version of an S3 source is known to have another type, metadata or headers than its copy in a cluster. A store
    /// may rewrite those without a new ETag or time, so the fingerprint does not show it.
    pub(crate) fn has_other_head(&self, copy: &Self) -> bool {
        let is_known = self.blake3.is_none() && self.is_described && copy.blake3.is_some();
        let is_same = self.content_type() == copy.content_type()
            && self.head.metadata == copy.head.metadata
            && STORED_HEADERS.iter().all(|name| self.head.headers.get(*name) == copy.head.headers.get(*name));
        is_known && !is_same
    }

    /// The record of a link or grant has none, and its copy gets the default.
    fn content_type(&self) -> &str {
        if self.head.content_type.is_empty() { CONTENT_TYPE_DEFAULT } else { &self.head.content_type }
    }

    fn fixed_headers(&self) -> impl Iterator<Item = (&String, &String)> {
        self.head.headers.iter().filter(|(name, _)| Attribute::EDITABLE.iter().all(|it| it.name != *name))
    }
}
