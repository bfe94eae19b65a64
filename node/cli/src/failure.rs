//! Why a command failed: the sentence for people, the exit code for scripts.

use std::fmt;
use std::io;
use std::process::ExitCode;

use holdfast::{Code, Error};
use holdfast_core::error::Invalid;

use super::Connection;
use super::output::quoted;
use super::target::Target;

/// A failed command.
#[derive(Debug)]
pub struct Failure {
    message: String,
    exit_code: u8,
}

const FAILED: u8 = 1;
const USAGE: u8 = 2;
const NOT_FOUND: u8 = 3;
const CONDITION: u8 = 4;
const UNKNOWN: u8 = 5;
const DENIED: u8 = 6;

impl Failure {
    /// Did not happen.
    pub(super) fn failed(message: String) -> Self {
        Self { message, exit_code: FAILED }
    }

    pub(super) fn denied(message: String) -> Self {
        Self { message, exit_code: DENIED }
    }

    /// In the node's own words, for a call that is not about an object.
    pub(super) fn of_settings(error: Error) -> Self {
        Self { message: error.to_string(), ..error.into() }
    }

    /// The user must act or agree first.
    pub fn precondition(message: String) -> Self {
        Self { message, exit_code: CONDITION }
    }

    /// The command line makes no sense.
    pub fn usage(message: String) -> Self {
        Self { message, exit_code: USAGE }
    }

    /// Nobody knows.
    pub(super) fn unknown(message: String) -> Self {
        Self { message, exit_code: UNKNOWN }
    }

    /// A file could not be read or written.
    pub(super) fn file(what: &str, path: &str, error: &io::Error) -> Self {
        Self::failed(format!("cannot {what} {path}: {error}"))
    }

    /// About one object.
    pub(super) fn of(target: &Target, error: &Error) -> Self {
        let Self { message, exit_code } = error.into();
        Self { message: format!("{target}: {message}"), exit_code }
    }

    /// About a mutation: when nobody knows, says what to run.
    pub(super) fn of_mutation(target: &Target, connection: &Connection, error: &Error) -> Self {
        let failure = Self::of(target, error);
        match error.op_id() {
            Some(op_id) if failure.exit_code == UNKNOWN => {
                let program = crate::program_name();
                let (flags, name) = (connection.as_flags(), quoted(&target.to_string()));
                Self::unknown(format!(
                    "{failure}\nTo resolve it, run: {program} outcome {flags} {name} {op_id}"
                ))
            }
            _ => failure,
        }
    }

    /// About a key's versions, in the node's own words.
    pub(super) fn of_version(target: &Target, connection: &Connection, error: &Error) -> Self {
        let failure = Self::of_mutation(target, connection, error);
        if failure.exit_code == UNKNOWN { failure } else { failure.saying(format!("{target}: {error}")) }
    }

    pub(super) fn not_found(message: String) -> Self {
        Self { message, exit_code: NOT_FOUND }
    }

    /// The same exit code with another message.
    pub(super) fn saying(self, message: String) -> Self {
        Self { message, ..self }
    }

    /// The same with more to say.
    #[must_use]
    pub fn with(self, more: &str) -> Self {
        Self { message: format!("{}\n{more}", self.message), ..self }
    }

    /// The code that the process exits with.
    pub fn exit_code(&self) -> ExitCode {
        self.exit_code.into()
    }
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        let exit_code = match error.code() {
            Code::Invalid | Code::TooLarge(_) | Code::Range(_) => USAGE,
            Code::NotFound => NOT_FOUND,
            Code::ConditionFailed(_) => CONDITION,
            Code::OutcomeUnknown => UNKNOWN,
            Code::Unauthenticated | Code::Forbidden => DENIED,
            _ => FAILED,
        };
        let named = error.request_id().map(|id| format!(" (request id {id})")).unwrap_or_default();
        let message = match error.code() {
            Code::ConditionFailed(Some(version)) => {
                format!("precondition failed: its version is {version}{named}")
            }
            Code::ConditionFailed(None) => format!("precondition failed: there is no such object{named}"),
            Code::NotFound => format!("no such object{named}"),
            _ => error.to_string(),
        };
        Self { message, exit_code }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        (&error).into()
    }
}

impl From<node_backup::Error> for Failure {
    fn from(error: node_backup::Error) -> Self {
        let exit_code = match &error {
            node_backup::Error::Cluster(cause)
                if matches!(cause.code(), Code::Unauthenticated | Code::Forbidden) =>
            {
                DENIED
            }
            node_backup::Error::Usage(_) => USAGE,
            _ => FAILED,
        };
        Self { message: error.to_string(), exit_code }
    }
}

impl From<node_mirror::Error> for Failure {
    fn from(error: node_mirror::Error) -> Self {
        let exit_code = match error.kind {
            node_mirror::Kind::Denied => DENIED,
            node_mirror::Kind::Invalid => USAGE,
            node_mirror::Kind::Conflict | node_mirror::Kind::Diverged => CONDITION,
            node_mirror::Kind::Changed | node_mirror::Kind::Outdated | node_mirror::Kind::Unavailable => {
                FAILED
            }
        };
        Self { message: super::output::printable(&error.message), exit_code }
    }
}

impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self::failed(message)
    }
}

impl From<Invalid> for Failure {
    fn from(invalid: Invalid) -> Self {
        Self::usage(invalid.to_string())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
