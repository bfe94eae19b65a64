//! The things that a rule can allow.

use alloc::format;
use core::str::FromStr;

use crate::error::Invalid;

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
    /// Make a link that reads an object until it is revoked.
    Share,
    /// List, read and bring back noncurrent versions.
    History,
    /// Remove versions for good.
    Purge,
    /// Share files and folders with other users, and revoke anybody's grants and links there.
    Grant,
}

impl Verb {
    /// All of them.
    pub const ALL: [Self; 9] = [
        Self::Read,
        Self::List,
        Self::Create,
        Self::Replace,
        Self::Delete,
        Self::Share,
        Self::History,
        Self::Purge,
        Self::Grant,
    ];

    /// Its name in rules.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::List => "list",
            Self::Create => "create",
            Self::Replace => "replace",
            Self::Delete => "delete",
            Self::Share => "share",
            Self::History => "history",
            Self::Purge => "purge",
            Self::Grant => "grant",
        }
    }
}

impl FromStr for Verb {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        Self::ALL.into_iter().find(|verb| verb.name() == text).ok_or_else(|| {
            Invalid::owned(format!(
                "unknown verb {text:?}: use read, list, create, replace, delete, share, history, purge or grant"
            ))
        })
    }
}
