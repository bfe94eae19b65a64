//! What a bucket keeps, and for how long.

use alloc::vec::Vec;

use super::{ExpiryRule, Keep};
use crate::error::Invalid;

/// S3's three states.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum Versioning {
    /// It was never enabled.
    #[default]
    Off,
    /// Writes replace the null version, and keep all others.
    Suspended,
    /// Writes keep what they replace.
    Enabled,
}

/// A bucket's settings for versions, locks and expiry. The default keeps nothing, and expires nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UndoPolicy {
    /// What each write carries.
    pub keep: Keep,
    /// Whether versions can be locked. It implies that versioning is enabled.
    pub has_lock: bool,
    /// The rule that the setting `trash` stands for.
    pub trash: Option<ExpiryRule>,
    /// The other rules.
    pub expiry: Vec<ExpiryRule>,
}

impl Versioning {
    /// Its name in responses.
    pub fn state(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Suspended => "suspended",
            Self::Enabled => "enabled",
        }
    }

    /// Its value in the settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "false",
            Self::Suspended => "suspended",
            Self::Enabled => "true",
        }
    }
}

impl UndoPolicy {
    /// Whether the bucket may hold old versions.
    pub fn has_versions(&self) -> bool {
        self.keep.versioning != Versioning::Off
    }

    /// Errors if `next` drops a protection, as an outdated settings file would.
    pub fn check_successor(&self, next: &Self) -> Result<(), Invalid> {
        if self.has_lock && !next.has_lock {
            return Err(Invalid::new(
                "this bucket has Object Lock, which cannot be turned off: keep its [lock] table",
            ));
        }
        if self.has_versions() && !next.has_versions() {
            return Err(Invalid::new(
                "this bucket has versioning, which cannot be turned off: keep `trash` or `versioning = true`, or set \
                 `versioning = \"suspended\"`",
            ));
        }
        Ok(())
    }
}
