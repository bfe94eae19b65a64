//! What a hook is told of one write.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use crate::error::Invalid;
use crate::ids::ObjectName;
use crate::record::Object;
use crate::term::{Ballot, Version};

/// An id has the time in its upper 48 bits, and a hash in these.
const HASH_BITS: u32 = 80;

/// Random, so that a new hook does not inherit the queue of a deleted one with its name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HookId(pub u64);

/// Names an event, whichever node sends it. Ids sort by time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct EventId(pub u128);

/// What a write did to the key's current object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "lowercase"))]
pub enum EventKind {
    /// There was none.
    Created,
    /// Another one took its place.
    Replaced,
    /// A caller removed it.
    Deleted,
    /// An expiry rule removed it.
    Expired,
}

/// One change of a key's current object.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Event {
    /// The ballot that decided the write.
    pub ballot: Ballot,
    /// What it did.
    pub kind: EventKind,
    /// When it was decided.
    pub unix_ms: u64,
    /// Who asked for it.
    pub actor: String,
    /// The head that it wrote, or else the one that it removed.
    pub object: Object,
    /// That object's version.
    pub version: Version,
    /// The hooks to tell.
    pub hooks: Vec<HookId>,
}

impl Event {
    /// Its id, as an event of this key.
    pub fn id(&self, name: &ObjectName) -> EventId {
        let hash = blake3::hash(format!("{}{name}", self.sequence()).as_bytes());
        EventId::new(
            self.unix_ms,
            u128::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer")),
        )
    }

    /// 80 hex digits, which sort as the key's writes took effect.
    pub fn sequence(&self) -> String {
        let Ballot { term, seq } = self.ballot;
        format!("{:016x}{:016x}{}{seq:016x}", term.config.0, term.round, term.node)
    }
}

impl EventId {
    /// Takes the upper bits of `hash`.
    pub fn new(unix_ms: u64, hash: u128) -> Self {
        Self(u128::from(unix_ms) << HASH_BITS | hash >> (u128::BITS - HASH_BITS))
    }

    /// The event's time.
    pub fn unix_ms(self) -> u64 {
        (self.0 >> HASH_BITS) as u64
    }

    /// The lowest id above it.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "evt_{:032x}", self.0)
    }
}

impl FromStr for EventId {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let digits = text.strip_prefix("evt_").filter(|digits| digits.len() == 32);
        let id = digits.and_then(|digits| u128::from_str_radix(digits, 16).ok());
        id.map(Self).ok_or(Invalid::new("an event id is evt_ and 32 hex digits"))
    }
}

impl EventKind {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Created, Self::Replaced, Self::Deleted, Self::Expired];

    /// Its name in settings, records and requests.
    pub fn name(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Replaced => "replaced",
            Self::Deleted => "deleted",
            Self::Expired => "expired",
        }
    }
}

impl FromStr for EventKind {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let kind = Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(text.trim()));
        kind.ok_or(Invalid::new("a kind of event is created, replaced, deleted or expired"))
    }
}
