//! The cluster feature level: which record fields and requests every node understands.
//!
//! A node drops record fields that it does not know, so new fields are written only once all members support them.
//! The level never falls, and nodes that do not support it are refused.

use core::fmt;

use crate::error::Invalid;

/// A level of features. Each includes the lower ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct FeatureLevel(u32);

impl FeatureLevel {
    /// The first release.
    pub const FIRST: Self = Self(1);
    /// Objects have [stored headers](crate::headers), and requests may use a [body prefix](crate::body_prefix).
    pub const HEADERS: Self = Self(2);
    /// Replicas keep [usage counters](crate::usage), objects have an owner and [versions](crate::versions), writes have
    /// [events](crate::events), and the settings may have fields that level 2 lacks.
    pub const USAGE: Self = Self(3);
    /// There are grants, links may be pinned or for folders and have keyed ids, and a key's versions record gaps and shared bodies.
    pub const PINS: Self = Self(4);
    /// The settings keep the base of a [mirror's merge](crate::mirror::merge), and a source keeps marks for its mirrors.
    /// Links and grants can change their path, and grants their role. A key's versions have the stamp of their `null` copy.
    pub const MERGE: Self = Self(5);
    /// The highest that this version supports.
    pub const SUPPORTED: Self = Self::MERGE;

    /// From its number. The first release sends none, which reads as 0.
    pub fn new(number: u32) -> Self {
        Self(number).max(Self::FIRST)
    }

    /// Its number, from 1.
    pub fn number(self) -> u32 {
        self.0
    }

    /// Errors unless every node can copy between buckets.
    pub fn check_copy_between_buckets(self) -> Result<(), Invalid> {
        let refusal =
            Invalid::new("copying between buckets needs cluster feature level 3: upgrade every node");
        if self < Self::USAGE { Err(refusal) } else { Ok(()) }
    }

    /// The level that members with these supported levels can use together with this version.
    pub fn common(supported: impl IntoIterator<Item = Self>) -> Self {
        supported.into_iter().min().unwrap_or(Self::FIRST).min(Self::SUPPORTED)
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
