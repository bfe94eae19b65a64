//! Object Lock: a version's retention and legal hold. They are among its attributes.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::str::FromStr;

use crate::attribute::Attribute;
use crate::error::Invalid;

/// Who can end a retention early.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum RetentionMode {
    /// An administrator who asks to bypass it.
    Governance,
    /// Nobody.
    Compliance,
}

/// Keeps a version until a time.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Retention {
    /// Who can end it early.
    pub mode: RetentionMode,
    /// When it ends.
    pub until_unix_ms: u64,
}

/// The retention of new versions that bring none.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct DefaultRetention {
    /// Who can end it early.
    pub mode: RetentionMode,
    /// From the write.
    pub duration_ms: u64,
}

/// What keeps one version from being removed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Lock {
    /// It stays recorded after its end.
    pub retention: Option<Retention>,
    /// `None`: it was never set.
    pub legal_hold: Option<bool>,
}

impl RetentionMode {
    /// Its name in settings and messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Governance => "governance",
            Self::Compliance => "compliance",
        }
    }
}

impl FromStr for RetentionMode {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let mode = [Self::Governance, Self::Compliance]
            .into_iter()
            .find(|mode| mode.name().eq_ignore_ascii_case(text));
        mode.ok_or(Invalid::new("a retention mode is governance or compliance"))
    }
}

impl Retention {
    /// In this mode, until this time.
    pub fn new(mode: RetentionMode, until_unix_ms: u64) -> Self {
        Self { mode, until_unix_ms }
    }
}

impl Lock {
    /// From a version's stored headers.
    pub fn of(headers: &BTreeMap<String, String>) -> Self {
        let retention = || {
            let (mode, until) = Attribute::RETENTION.of(headers)?.split_once(' ')?;
            Some(Retention::new(mode.parse().ok()?, until.parse().ok()?))
        };
        Self {
            retention: retention(),
            legal_hold: Attribute::LEGAL_HOLD.of(headers).map(|hold| hold == "on"),
        }
    }

    /// Replaces the one in these headers.
    pub fn set(self, headers: &mut BTreeMap<String, String>) {
        let retention = self.retention.map(|it| format!("{} {}", it.mode.name(), it.until_unix_ms));
        Attribute::RETENTION.set(headers, retention.as_deref());
        Attribute::LEGAL_HOLD.set(headers, self.legal_hold.map(|is_on| if is_on { "on" } else { "off" }));
    }

    /// Whether it protects anything, or once did.
    pub fn is_set(self) -> bool {
        self.retention.is_some() || self.legal_hold == Some(true)
    }

    /// Whether the version may be removed, once `past_unix_ms` has certainly passed.
    pub fn allows_removal(self, past_unix_ms: u64, bypasses_governance: bool) -> bool {
        self.legal_hold != Some(true) && self.allows_retention(None, past_unix_ms, bypasses_governance)
    }

    /// Whether its retention may be replaced by `new`. One that is in force may only grow longer.
    pub fn allows_retention(
        self,
        new: Option<Retention>,
        past_unix_ms: u64,
        bypasses_governance: bool,
    ) -> bool {
        self.retention.is_none_or(|old| {
            old.until_unix_ms <= past_unix_ms
                || bypasses_governance && old.mode == RetentionMode::Governance
                || new.is_some_and(|new| new.mode == old.mode && new.until_unix_ms >= old.until_unix_ms)
        })
    }
}
