//! Which versions a key has.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;

use super::{Numbers, Relations, VersionId, stamp_of};
use crate::record::{Object, Record};
use crate::term::Ballot;

/// The most ranges that removals may split a key's noncurrent versions into. It bounds a record's size to about 16 kB more.
pub const RANGES_MAX: usize = 4096;

/// A part of the key's record. A tombstone that has it is a delete marker.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Versions {
    /// Of its numbered ids. 0: it has had none yet.
    pub epoch: u64,
    /// The number of the next write. `next > current`.
    pub next: u64,
    /// The version that the record itself holds.
    pub current: u64,
    /// The noncurrent versions, all below `current`. Each has a chosen copy in its side register.
    pub kept: Numbers,
    /// The number whose id is `null`: `current`, or among `kept`.
    pub null: Option<u64>,
    /// The stamp with which the `null` version was saved, while it is kept. `None` if that happened below feature level 5.
    pub null_stamp: Option<Ballot>,
    /// The ballot that last changed the object or these fields. It never falls, also where the record loses this part.
    pub revision: Ballot,
    /// The last ballot that did more than add a version. `reshaped <= revision`.
    pub reshaped: Ballot,
    /// What a side register may lack.
    pub edit: Option<PendingEdit>,
    /// Some version has had a lock.
    pub locked: bool,
    /// Empty below feature level 4.
    pub relations: Relations,
}

/// A noncurrent version's tags and lock, as the key's register has decided them.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct PendingEdit {
    /// Among the kept ones.
    pub number: u64,
    /// The revision that made it.
    pub stamp: Ballot,
    /// All its [editable](crate::attribute::Attribute::EDITABLE) attributes.
    pub attributes: BTreeMap<String, String>,
}

impl Versions {
    /// Those of a record; `None`: it has no version. An object without this part is number 0, with the id `null`.
    pub fn of(record: &Record) -> Option<Cow<'_, Self>> {
        let implicit = || Self { next: 1, null: Some(0), ..Self::empty(record.version.0) };
        record
            .versions
            .as_deref()
            .map(Cow::Borrowed)
            .or_else(|| record.object().map(|_| Cow::Owned(implicit())))
    }

    /// Before a key's first write.
    pub(super) fn empty(revision: Ballot) -> Self {
        let (kept, reshaped) = (Numbers::default(), revision);
        Self {
            epoch: 0,
            next: 0,
            current: 0,
            kept,
            null: None,
            null_stamp: None,
            revision,
            reshaped,
            edit: None,
            locked: false,
            relations: Relations::default(),
        }
    }

    /// The id of one of its numbers.
    pub fn id_of(&self, number: u64) -> VersionId {
        if self.null == Some(number) {
            VersionId::Null
        } else {
            VersionId::Numbered { epoch: self.epoch, number }
        }
    }

    /// `None`: it has no such version.
    pub fn number_of(&self, id: VersionId) -> Option<u64> {
        let number = match id {
            VersionId::Null => self.null?,
            VersionId::Numbered { number, .. } => number,
        };
        (self.id_of(number) == id && (number == self.current || self.kept.contains(number))).then_some(number)
    }

    /// Whether `copy` is of the kept version `number`. A lagging replica may still have that of an earlier `null` version, with the
    /// same id and number.
    pub fn is_copy_of(&self, number: u64, copy: &Object) -> bool {
        let id = self.id_of(number);
        VersionId::of(copy) == id && (id != VersionId::Null || stamp_of(copy) >= self.null_stamp)
    }

    /// Whether the key's first write is among them. A null version may have replaced earlier ones.
    pub fn has_first(&self) -> bool {
        self.all().contains(0) && self.null != Some(0)
    }

    /// The kept numbers and the current one.
    pub fn all(&self) -> Numbers {
        let mut all = self.kept.clone();
        all.push(self.current);
        all
    }
}
