//! The verbs of a signed URL. The type is released and exhaustive, so it stays as it is when rules gain verbs.

use std::str::FromStr;

use holdfast_core::error::Invalid;

/// An operation on objects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Verb {
    /// Get an object or its head.
    Read,
    /// List keys.
    List,
    /// Write a key that has no object.
    Create,
    /// Write a key that has one.
    Replace,
    /// Delete an object.
    Delete,
}

impl Verb {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Read, Self::List, Self::Create, Self::Replace, Self::Delete];

    /// Its name in rules.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::List => "list",
            Self::Create => "create",
            Self::Replace => "replace",
            Self::Delete => "delete",
        }
    }
}

impl FromStr for Verb {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        Self::ALL.into_iter().find(|verb| verb.name() == text).ok_or_else(|| {
            Invalid::owned(format!("unknown verb {text:?}: use read, list, create, replace or delete"))
        })
    }
}
