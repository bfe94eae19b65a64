//! One version with its contents, and its copy in a side register.
//!
//! A copy is an object with one more attribute: its *stamp*, the key's revision that it shows, and its native version. A delete
//! marker is a flagged empty object, because a tombstone would be purged.

use alloc::format;

use bytes::Bytes;

use super::{Lock, PendingEdit, VersionId, Versions};
use crate::attribute::Attribute;
use crate::head::Head;
use crate::history::History;
use crate::record::{Object, Record, State};
use crate::term::{Ballot, Version};

/// One version of a key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Entry {
    /// Its place among the key's versions.
    pub number: u64,
    /// The native version that it has, or had when it was last current.
    pub version: Version,
    /// With its id and lock among the attributes.
    pub object: Object,
    /// Whether the key's own record holds it.
    pub is_current: bool,
}

impl Entry {
    /// The version that a key's record holds, if any.
    pub fn current(record: &Record) -> Option<Self> {
        let versions = Versions::of(record)?;
        let object = match &record.state {
            State::Object(object) => object.clone(),
            State::Tombstone { deleted_unix_ms } => {
                let mut object = marker(*deleted_unix_ms);
                versions.id_of(versions.current).set(&mut object);
                object
            }
        };
        Some(Self { number: versions.current, version: record.version, object, is_current: true })
    }

    /// A kept version, from a copy that was read after `versions`. `None`: the copy is of another one.
    pub fn of_copy(versions: &Versions, number: u64, copy: Object) -> Option<Self> {
        let copy = Some(copy).filter(|copy| versions.is_copy_of(number, copy))?;
        Some(Self::edited(number, copy, versions.edit.as_ref())?.0)
    }

    /// With `edit` applied if it is for this number and newer than the copy, and the stamp that it has then.
    pub fn edited(number: u64, mut object: Object, edit: Option<&PendingEdit>) -> Option<(Self, Ballot)> {
        let (mut stamp, version) = parse(&object)?;
        Attribute::COPY.set(&mut object.headers, None);
        if let Some(edit) = edit.filter(|edit| edit.number == number && edit.stamp > stamp) {
            stamp = edit.stamp;
            for attribute in Attribute::EDITABLE {
                attribute.set(&mut object.headers, attribute.of(&edit.attributes));
            }
        }
        Some((Self { number, version, object, is_current: false }, stamp))
    }

    /// What its side register is to hold, as of the revision `stamp`.
    pub fn into_copy(mut self, stamp: Ballot) -> Object {
        Attribute::COPY.set(&mut self.object.headers, Some(&format!("{} {}", Version(stamp), self.version)));
        self.object
    }

    /// As a read of the key would have answered it.
    pub fn into_record(self) -> Record {
        Record::new(self.version, State::Object(self.object), History::default())
    }

    /// Its id.
    pub fn id(&self) -> VersionId {
        VersionId::of(&self.object)
    }

    /// Whether it records a delete.
    pub fn is_marker(&self) -> bool {
        self.object.is_marker()
    }

    /// Its retention and legal hold.
    pub fn lock(&self) -> Lock {
        Lock::of(&self.object.headers)
    }
}

/// A delete marker as an object.
pub fn marker(deleted_unix_ms: u64) -> Object {
    let mut object = Object::new(Head::default(), 0, *blake3::hash(b"").as_bytes(), deleted_unix_ms);
    Attribute::MARKER.set(&mut object.headers, Some("1"));
    Object { body: Some(Bytes::new()), ..object }
}

/// The revision that a copy shows.
pub fn stamp_of(copy: &Object) -> Option<Ballot> {
    Some(parse(copy)?.0)
}

/// The native version that a copy had when it was last current. `None`: the object is no copy.
pub fn version_of(copy: &Object) -> Option<Version> {
    Some(parse(copy)?.1)
}

/// Whether a copy may be deleted, on the condition that it is unchanged. `key` must have been read after it.
///
/// A number joins the kept ones only after a save with the revision of that moment. That is above this stamp, so the save
/// replaces this copy, or follows its deletion.
pub fn is_garbage(number: u64, copy: &Object, key: Option<&Record>) -> bool {
    key.and_then(Versions::of)
        .is_none_or(|versions| !versions.kept.contains(number) && stamp_of(copy) < Some(versions.revision))
}

fn parse(copy: &Object) -> Option<(Ballot, Version)> {
    let (stamp, version) = Attribute::COPY.of(&copy.headers)?.split_once(' ')?;
    Some((stamp.parse::<Version>().ok()?.0, version.parse().ok()?))
}
