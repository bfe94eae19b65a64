//! The part of a cluster that a run is about.

use std::str::FromStr;

use holdfast_core::error::Invalid;
use holdfast_core::ids::BucketName;
use serde::{Deserialize, Serialize};

/// A prefix of `BUCKET/KEY` that names at least a whole bucket. The default is empty: everything.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Scope(String);

impl Scope {
    /// `BUCKET/PREFIX`, or empty.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether an object can be in both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.covers(other) || other.covers(self)
    }

    pub(crate) fn covers(&self, other: &Self) -> bool {
        other.0.starts_with(&self.0)
    }

    /// Its bucket and key prefix. Both are empty for everything.
    pub(crate) fn parts(&self) -> (&str, &str) {
        self.0.split_once('/').unwrap_or_default()
    }

    pub(crate) fn contains(&self, bucket: &str, key: &str) -> bool {
        self.0.is_empty() || self.parts().0 == bucket && key.starts_with(self.parts().1)
    }
}

impl FromStr for Scope {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let (bucket, prefix) = text.split_once('/').unwrap_or((text, ""));
        Ok(Self(format!("{}/{prefix}", BucketName::new(bucket)?)))
    }
}
