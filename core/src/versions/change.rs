//! What can be asked of a key that has versions, what its leader must do first, and how it ends.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;

use super::{DefaultRetention, Entry, Lock, Numbers, PendingEdit, Retention, VersionId, Versioning};
use crate::access::Acl;
use crate::attribute::Attribute;
use crate::history::History;
use crate::record::{Object, Record, State};
use crate::term::{Ballot, Version};

/// One atomic change of a key's versions.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Change {
    /// Adds an object or a [marker](super::marker). Its id and time are set anew, unless it brings them from a backup.
    Write {
        /// Whole. Its time is 0 if it has none.
        object: Arc<Object>,
        /// What the bucket keeps.
        keep: Keep,
    },
    /// Adds a delete marker, if there is an object.
    Delete(Keep),
    /// Removes one version. If that is the current one, the next becomes current.
    Remove {
        /// Which.
        id: VersionId,
        /// Governance retention does not count.
        bypasses_governance: bool,
    },
    /// Removes versions whose locks the caller has checked. The current one goes only if all do.
    Trim {
        /// The revision that they were read at. Versions may have been added since.
        seen: Ballot,
        /// Which.
        numbers: Numbers,
    },
    /// Makes a kept version current, and removes the markers above it.
    Revive {
        /// The revision at which there were only markers above it.
        seen: Ballot,
        /// Which.
        number: u64,
    },
    /// Changes a version's tags or lock. It keeps its id and time.
    Edit(VersionId, Edit),
}

/// The part of a bucket's settings that a write carries to its leader.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Keep {
    /// Whether what it replaces stays.
    pub versioning: Versioning,
    /// For an object without a retention of its own.
    pub retention: Option<DefaultRetention>,
}

/// A field that is `None` stays as it is.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Edit {
    /// As stored. Empty: none.
    pub tags: Option<String>,
    /// The new retention, or none.
    pub retention: Option<Option<Retention>>,
    /// Whether it is held.
    pub legal_hold: Option<bool>,
    /// Whether it has a public ACL.
    pub is_public: Option<bool>,
    /// Governance retention may be shortened.
    pub bypasses_governance: bool,
}

/// What must be done in side registers before a change can be decided. It follows from the revision alone.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Needs {
    /// The key's, which is chosen.
    pub revision: Ballot,
    /// What must be chosen in a side register.
    pub save: Option<Save>,
    /// The number whose copy is needed.
    pub read: Option<u64>,
    /// That copy becomes current: it is needed whole, and a majority must hold its upload.
    pub promotes: bool,
}

/// What is saved.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Save {
    /// The current version, perhaps without its body. Its stamp is the revision.
    Current(Arc<Entry>),
    /// An edit, applied to its copy.
    Edit(PendingEdit),
}

/// The [`Needs`] of a revision are met.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Prepared {
    /// Which.
    pub revision: Ballot,
    /// The copy that was read. `None`: none was needed, or it is lost.
    pub copy: Option<Arc<Object>>,
}

/// What a change did. A retry learns only `version` and `id`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Changed {
    /// The ballot that decided it: the key's new version, if its object has changed.
    pub version: Version,
    /// Of the version that it added.
    pub id: VersionId,
    /// Of the version that it added.
    pub modified_unix_ms: Option<u64>,
    /// How many versions went.
    pub removed: u64,
    /// The numbers whose copies are garbage now.
    pub unneeded: Numbers,
}

/// Why a change is not made.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Refusal {
    /// The key has no version with this id.
    NoSuchVersion,
    /// This lock forbids it.
    Locked(Lock),
    /// A delete marker has no tags and no lock.
    Marker,
    /// It would exceed [`RANGES_MAX`](super::RANGES_MAX).
    TooManyGaps,
    /// The copy of this version was given up with lost nodes.
    Lost(VersionId),
    /// The key has changed since the caller read it. Unlike the others this is not final: the same op id may try again.
    Outdated,
}

impl Change {
    /// Whether a put or a delete does the same, on a key without versions.
    pub fn is_plain(&self) -> bool {
        match self {
            Self::Write { object, keep } => {
                let is_version = Attribute::VERSION_ID.of(&object.headers).is_some()
                    || object.is_marker()
                    || Lock::of(&object.headers).is_set();
                keep.versioning == Versioning::Off && !is_version
            }
            Self::Delete(keep) => keep.versioning == Versioning::Off,
            _ => false,
        }
    }
}

impl Edit {
    /// Changes a version's stored headers.
    pub fn apply(&self, headers: &mut BTreeMap<String, String>) {
        let old = Lock::of(headers);
        Lock {
            retention: self.retention.unwrap_or(old.retention),
            legal_hold: self.legal_hold.or(old.legal_hold),
        }
        .set(headers);
        if let Some(is_public) = self.is_public {
            Attribute::ACL.set(headers, is_public.then_some(Acl::PublicRead.name()));
        }
        if let Some(tags) = &self.tags {
            Attribute::TAGS.set(headers, Some(tags.as_str()).filter(|tags| !tags.is_empty()));
        }
    }
}

impl Changed {
    /// Of a put that has written this object.
    pub fn of(version: Version, object: &Object) -> Self {
        Self { modified_unix_ms: Some(object.modified_unix_ms), ..Self::new(version, VersionId::of(object)) }
    }

    /// The record that a write of `object` has made, without its body. `now_unix_ms` serves if it has been replaced since.
    pub fn record_of(&self, object: &Object, now_unix_ms: impl FnOnce() -> u64) -> Record {
        let brought = Some(object.modified_unix_ms).filter(|unix_ms| *unix_ms > 0);
        let modified_unix_ms = self.modified_unix_ms.or(brought).unwrap_or_else(now_unix_ms);
        let mut object = Object { body: None, modified_unix_ms, ..object.clone() };
        self.id.set(&mut object);
        Record::new(self.version, State::Object(object), History::default())
    }

    /// With nothing removed.
    pub fn new(version: Version, id: VersionId) -> Self {
        Self { version, id, modified_unix_ms: None, removed: 0, unneeded: Numbers::default() }
    }
}
