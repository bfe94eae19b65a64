//! Attributes: what the server records about an object. This is the extension slot of its [head](crate::head).
//!
//! They are stored among the headers, under names with a colon, which no header can have. Storage, replication, forwarding
//! and backups therefore carry a new one unchanged. Clients cannot set them, and see only those with a public name.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use crate::error::Invalid;
use crate::feature_level::FeatureLevel;
use crate::headers::{ATTRIBUTE_PREFIX, ATTRIBUTES_BYTES_MAX, MODIFIED_ATTRIBUTE};

type Headers = BTreeMap<String, String>;

/// One attribute.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Attribute {
    /// Its stored name.
    pub name: &'static str,
    /// Its name in `ObjectInfo.attributes`. `None`: native clients do not see it.
    pub public_name: Option<&'static str>,
    /// It is written from this level on. Older nodes would show it as a header.
    pub level: FeatureLevel,
    bytes_max: usize,
}

impl Attribute {
    /// The tags, which S3 replaces without the rest.
    pub const TAGS: Self = Self {
        name: "s3:tags",
        public_name: None,
        level: FeatureLevel::HEADERS,
        bytes_max: ATTRIBUTES_BYTES_MAX,
    };
    /// The ETag of an object that S3 wrote, without quotes.
    pub const ETAG: Self = Self { name: "s3:etag", ..Self::TAGS };
    /// Who put it: `user:ISSUER:SUBJECT`, `key:ID` or `root`. An issuer's name has 63 bytes at most, and a subject 255.
    pub const OWNER: Self =
        Self { name: "hf:owner", public_name: Some("owner"), level: FeatureLevel::USAGE, bytes_max: 324 };
    /// `public-read`. It counts only while the bucket has `object_acls`.
    pub const ACL: Self =
        Self { name: "hf:acl", public_name: Some("acl"), level: FeatureLevel::USAGE, bytes_max: 11 };
    /// Its [id](crate::versions::VersionId), unless that is `null`.
    pub const VERSION_ID: Self = Self::of_version("hf:version-id", 40);
    /// `MODE UNIX_MS`: see [`Lock`](crate::versions::Lock).
    pub const RETENTION: Self = Self::of_version("hf:retention", 32);
    /// `on` or `off`.
    pub const LEGAL_HOLD: Self = Self::of_version("hf:legal-hold", 3);
    /// It stands for a delete marker.
    pub const MARKER: Self = Self::of_version("hf:marker", 1);
    /// Only in a side register: see [`Entry`](crate::versions::Entry). It is not among [`Self::ALL`], so no put can bring it.
    pub const COPY: Self = Self::of_version("hf:copy", 0);
    /// Only in an event: the id of the delete marker that hid the object.
    pub const HIDDEN_BY: Self = Self::of_version("hf:hidden-by", 0);
    /// Those that the layers beneath the front ends know. S3 has more, under [`ATTRIBUTE_PREFIX`].
    pub const ALL: &[Self] = &[
        Self::TAGS,
        Self::OWNER,
        Self::VERSION_ID,
        Self::RETENTION,
        Self::LEGAL_HOLD,
        Self::MARKER,
        Self::ACL,
    ];
    /// Those that change without a new version.
    pub const EDITABLE: &[Self] = &[Self::TAGS, Self::RETENTION, Self::LEGAL_HOLD, Self::ACL];

    const fn of_version(name: &'static str, bytes_max: usize) -> Self {
        Self { name, public_name: None, level: FeatureLevel::USAGE, bytes_max }
    }

    /// Removes the id and the lock, which a copy of an object does not inherit.
    pub fn remove_those_of_version(headers: &mut Headers) {
        for attribute in [Self::VERSION_ID, Self::RETENTION, Self::LEGAL_HOLD] {
            attribute.set(headers, None);
        }
    }

    /// Its value.
    pub fn of(self, headers: &Headers) -> Option<&str> {
        headers.get(self.name).map(String::as_str)
    }

    /// Sets or removes it.
    pub fn set(self, headers: &mut Headers, value: Option<&str>) {
        match value {
            Some(value) => headers.insert(self.name.into(), value.into()),
            None => headers.remove(self.name),
        };
    }
}

/// Whether an entry of the stored headers is an attribute.
pub fn is_attribute(name: &str) -> bool {
    name.contains(':')
}

/// Takes the attributes out of the stored headers.
pub fn take_attributes(headers: &mut Headers) -> Headers {
    headers.extract_if(.., |name, _| is_attribute(name)).collect()
}

/// The attributes that clients may see, by their public names.
pub fn public_attributes(headers: &Headers) -> Headers {
    let shown = |known: &Attribute| Some((known.public_name?.into(), known.of(headers)?.into()));
    Attribute::ALL.iter().filter_map(shown).collect()
}

/// Checks the attributes among stored headers, and that a cluster at `level` would keep them.
pub(crate) fn check_attributes(headers: &Headers, level: FeatureLevel) -> Result<(), Invalid> {
    let mut s3_bytes = 0;
    for (name, value) in headers.iter().filter(|(name, _)| is_attribute(name) && *name != MODIFIED_ATTRIBUTE)
    {
        if name.starts_with(ATTRIBUTE_PREFIX) {
            s3_bytes += name.len() + value.len();
            continue;
        }
        let wrong = match Attribute::ALL.iter().find(|known| known.name == name) {
            None => "is unknown",
            Some(known) if value.len() > known.bytes_max => "is too long",
            Some(known) if level < known.level => "needs a higher feature level: upgrade every node",
            Some(_) => continue,
        };
        return Err(Invalid::owned(format!("the attribute {name:?} {wrong}")));
    }
    if s3_bytes > ATTRIBUTES_BYTES_MAX {
        return Err(Invalid::new("the S3 attributes are over 8192 bytes"));
    }
    if s3_bytes > 0 && level < FeatureLevel::HEADERS {
        return Err(Invalid::new("S3 writes need cluster feature level 2: upgrade every node"));
    }
    Ok(())
}
