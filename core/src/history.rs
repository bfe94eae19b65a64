//! What a key remembers of its last operations, so that a retry never applies twice.
//!
//! An operation that took effect, or was fenced, is an entry. When there are too many, the smallest op id goes and
//! becomes the floor. Since op ids are totally ordered, "above the floor and not an entry" proves that an operation
//! never took effect on this key: no clock is trusted, a client whose clock is behind only gets told to take a fresh
//! op id ([`Seen::Forgotten`]).

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::ids::OpId;
use crate::sometimes;
use crate::term::Version;
use crate::versions::VersionId;

/// Entries a key remembers. More than the operations that can be in flight on one hot key at a time in practice, at
/// about 60 bytes each, and only on keys that are rewritten.
pub const HISTORY_ENTRIES_MAX: usize = 16;

/// What became of one operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Effect {
    /// It wrote an object with this version.
    Put(Version),
    /// It deleted what was there; the tombstone's version.
    Deleted(Version),
    /// It was fenced: it never took effect and never will.
    Fenced,
    /// It added an object or a delete marker to the key's [versions](crate::versions).
    Added {
        /// The record's version.
        version: Version,
        /// The id that it got.
        id: VersionId,
        /// Whether it was a delete.
        is_marker: bool,
    },
    /// It removed or edited versions, at this ballot. It wrote no bytes that the key did not have.
    Revised(Version),
}

impl Effect {
    /// The ballot at which it took effect; `None`: it was fenced.
    pub fn version(self) -> Option<Version> {
        match self {
            Self::Put(version)
            | Self::Deleted(version)
            | Self::Added { version, .. }
            | Self::Revised(version) => Some(version),
            Self::Fenced => None,
        }
    }
}

/// What the history can say of an op id.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Seen {
    /// This became of it.
    Known(Effect),
    /// It never took effect on this key.
    Never,
    /// The history may have forgotten it. With the floor.
    Forgotten(OpId),
}

/// The last operations on one key.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct History {
    /// Sorted by op id, at most [`HISTORY_ENTRIES_MAX`], all above `floor`.
    entries: Vec<(OpId, Effect)>,
    /// Operations up to this id may have been forgotten.
    floor: OpId,
    inherited: Option<Box<Version>>,
}

impl History {
    /// From storage or the wire; sorts and bounds what it is given.
    pub fn from_parts(entries: impl IntoIterator<Item = (OpId, Effect)>, floor: OpId) -> Self {
        let mut history = Self { floor, ..Self::default() };
        for (op, effect) in entries {
            history.push(op, effect);
        }
        history
    }

    /// Entries in the order of their op ids.
    pub fn entries(&self) -> &[(OpId, Effect)] {
        &self.entries
    }

    /// Operations up to this id may have been forgotten.
    pub fn floor(&self) -> OpId {
        self.floor
    }

    /// The version of an earlier record of the key, if the current object has taken over its upload: see [`Seal`](crate::coding::Seal).
    pub fn inherited(&self) -> Option<Version> {
        self.inherited.as_deref().copied()
    }

    /// With that version.
    #[must_use]
    pub fn with_inherited(self, inherited: Option<Version>) -> Self {
        Self { inherited: inherited.map(Box::new), ..self }
    }

    /// The highest id that it knows, or has forgotten.
    pub fn newest(&self) -> OpId {
        self.entries.last().map_or(self.floor, |(op, _)| *op)
    }

    /// What it knows of `op`.
    pub fn seen(&self, op: OpId) -> Seen {
        match self.entries.binary_search_by_key(&op, |entry| entry.0) {
            Ok(at) => Seen::Known(self.entries[at].1),
            Err(_) if op > self.floor => Seen::Never,
            Err(_) => Seen::Forgotten(self.floor),
        }
    }

    /// Adds what became of `op`. The smallest op ids are forgotten when there are too many.
    pub fn push(&mut self, op: OpId, effect: Effect) {
        if op <= self.floor {
            return;
        }
        match self.entries.binary_search_by_key(&op, |entry| entry.0) {
            Ok(at) => self.entries[at].1 = effect,
            Err(at) => self.entries.insert(at, (op, effect)),
        }
        while self.entries.len() > HISTORY_ENTRIES_MAX {
            sometimes!("a key forgets the oldest of its operations");
            self.floor = self.entries.remove(0).0;
        }
    }
}
