//! The name of one version of a key.

use alloc::string::ToString as _;
use core::fmt;
use core::str::FromStr;

use crate::attribute::Attribute;
use crate::error::Invalid;
use crate::record::Object;

/// Names a version for as long as it exists. Unlike a [`Version`](crate::term::Version), it survives edits and promotion.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum VersionId {
    /// Written while versioning was off or suspended. A key has at most one.
    #[default]
    Null,
    /// Written while versioning was on.
    Numbered {
        /// Tells keys apart, and a key from its earlier lives. Not 0.
        epoch: u64,
        /// Counts the key's writes.
        number: u64,
    },
}

impl VersionId {
    /// That of an object, by its attribute.
    pub fn of(object: &Object) -> Self {
        Attribute::VERSION_ID.of(&object.headers).and_then(|text| text.parse().ok()).unwrap_or_default()
    }

    /// Gives it to an object.
    pub fn set(self, object: &mut Object) {
        let text = (self != Self::Null).then(|| self.to_string());
        Attribute::VERSION_ID.set(&mut object.headers, text.as_deref());
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Numbered { epoch, number } => write!(f, "{epoch:016x}.{number}"),
        }
    }
}

impl FromStr for VersionId {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let numbered = || {
            let (epoch, number) = text.split_once('.')?;
            let (epoch, number) = (u64::from_str_radix(epoch, 16).ok()?, number.parse().ok()?);
            // A restore brings its own numbers, and must leave room for later ones.
            (epoch != 0 && number < 1 << 62).then_some(Self::Numbered { epoch, number })
        };
        Some(numbered().unwrap_or_default())
            .filter(|id| id.to_string() == text)
            .ok_or(Invalid::new("not a version id: pass one exactly as a listing of versions shows it"))
    }
}
