//! Why a call to either side failed, by what the mirror does next.

use std::fmt;

use holdfast::Code;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Clone, Debug)]
pub struct Error {
    pub kind: Kind,
    pub message: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// The key is no longer as it was read.
    Changed,
    /// It may pass. A write may have happened.
    Unavailable,
    Denied,
    Invalid,
    /// The two sides do not belong together, so the run ends.
    Conflict,
    /// The source lacks writes that it has shown. Nothing more is taken from it until the operator has chosen a side.
    Diverged,
    /// The target's state is no longer what this run has stored, so the run must begin again.
    Outdated,
}

impl Kind {
    /// Whether no other key may be worked on either.
    pub(crate) fn stops_run(self) -> bool {
        matches!(self, Self::Conflict | Self::Diverged | Self::Outdated)
    }

    pub(crate) fn because(self, message: impl fmt::Display) -> Error {
        Error { kind: self, message: message.to_string() }
    }
}

impl Error {
    pub(crate) fn diverged(cause: impl fmt::Display) -> Self {
        Kind::Diverged.because(format!(
            "{cause}. The mirror has stopped. To keep the target's data, --promote it. To give that up, review --overwrite \
             --dry-run, and run one pass with --overwrite"
        ))
    }

    pub(crate) fn promoted(bucket: &str) -> Self {
        Kind::Conflict
            .because(format!("bucket {bucket} was promoted or deleted at the target, so the mirror ends"))
    }

    pub(crate) fn about(self, what: impl fmt::Display) -> Self {
        self.kind.because(format!("{what}: {}", self.message))
    }

    pub(crate) fn at_source(self) -> Self {
        self.about("the source")
    }

    pub(crate) fn at_target(self) -> Self {
        self.about("the target")
    }
}

impl From<holdfast::Error> for Error {
    fn from(error: holdfast::Error) -> Self {
        let kind = match error.code() {
            Code::NotFound | Code::ConditionFailed(_) => Kind::Changed,
            Code::Unauthenticated | Code::Forbidden => Kind::Denied,
            code if code.retryable() => Kind::Unavailable,
            _ => Kind::Invalid,
        };
        kind.because(error)
    }
}
