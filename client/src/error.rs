//! What a call can answer instead of its result.

use std::borrow::Cow;
use std::fmt;

use holdfast_core::client::Failure;
use holdfast_core::error::{Code, Error as CoreError, Invalid, QuotaUse};
use holdfast_core::ids::OpId;
use holdfast_core::term::Version;

/// A refused or failed call: the code says what can be done about it, the message says it to people.
#[derive(Clone, PartialEq, Eq)]
pub struct Error(Box<Inner>);

#[derive(Clone, Eq)]
struct Inner {
    error: CoreError,
    op_id: Option<OpId>,
    request_id: Option<String>,
    last_code: Option<Code>,
    /// No attempt has reached a node.
    is_unsent: bool,
}

/// The same refusal of two requests is the same error.
impl PartialEq for Inner {
    fn eq(&self, other: &Self) -> bool {
        (&self.error, self.op_id) == (&other.error, other.op_id)
    }
}

impl Error {
    /// By what the caller can do about it.
    pub fn code(&self) -> &Code {
        &self.0.error.code
    }

    /// What is wrong and what to do.
    pub fn message(&self) -> &str {
        &self.0.error.message
    }

    /// The mutation that this is about. Always there when its outcome is unknown: ask
    /// [`Client::outcome`](crate::Client::outcome), or repeat it under the same id.
    pub fn op_id(&self) -> Option<OpId> {
        self.0.op_id
    }

    /// Names the request in the log of the node that answered last. `None`: no node did.
    pub fn request_id(&self) -> Option<&str> {
        self.0.request_id.as_deref()
    }

    /// What the last attempt failed with, if the client itself has ended the call. The outcome of a lost request stays unknown if its retry is denied.
    pub fn last_code(&self) -> Option<&Code> {
        self.0.last_code.as_ref()
    }

    /// The same, from a response with these headers.
    pub(crate) fn in_response(mut self, headers: &tonic::metadata::MetadataMap) -> Self {
        self.0.request_id = headers.get("x-request-id").and_then(|id| Some(id.to_str().ok()?.to_owned()));
        self
    }

    /// The same, caused by the request that `cause` is of.
    pub(crate) fn caused_by(mut self, cause: Option<&Self>) -> Self {
        self.0.request_id = cause.and_then(|cause| cause.0.request_id.clone());
        self
    }

    /// The version that a refusal speaks of: the object's that a condition failed on, or the tombstone's where there
    /// was no object. `None`: nothing was ever written to the key, it was deleted long ago, or the error is of another
    /// kind.
    ///
    /// A key's versions are totally ordered, those of tombstones among them.
    pub fn version(&self) -> Option<Version> {
        match self.code() {
            Code::ConditionFailed(Some(version)) => Some(*version),
            _ => self.0.error.tombstone.as_deref().copied(),
        }
    }

    /// The quota that refused the write, for [`Code::QuotaExceeded`]. Nodes before 0.2.0 do not tell.
    pub fn quota(&self) -> Option<QuotaUse> {
        self.0.error.quota.as_deref().copied()
    }

    /// Whether there was no such object.
    pub fn is_not_found(&self) -> bool {
        *self.code() == Code::NotFound
    }

    pub(crate) fn invalid(message: String) -> Self {
        CoreError::owned(Code::Invalid, message).into()
    }

    /// The runtime has dropped the task that carried the call.
    pub(crate) fn interrupted() -> Self {
        CoreError::new(Code::OutcomeUnknown, "the runtime shut down during the call").into()
    }

    /// The same, about this mutation.
    pub fn with_op_id(mut self, op_id: Option<OpId>) -> Self {
        self.0.op_id = op_id;
        self
    }

    /// The same of a mutation that was sent before this call and may have happened then: that nothing happened now does
    /// not settle it.
    pub(crate) fn in_doubt(self) -> Self {
        match self.code() {
            Code::OutcomeUnknown => self,
            _ => Self::from_failure(Failure::OutcomeUnknown, Some(&self)),
        }
    }

    /// An end that no node gave. `last` is what an attempt failed with, for people.
    pub(crate) fn from_failure(failure: Failure, last: Option<&Self>) -> Self {
        let what = match failure {
            Failure::Unavailable => "no node could be reached in time: nothing was changed",
            Failure::Timeout => "no answer within the deadline",
            Failure::OutcomeUnknown => {
                "outcome unknown: it may or may not have happened. Query the outcome, or retry with \
                 the same op id"
            }
            Failure::Integrity => "no node returned data that matches the object's BLAKE3",
        };
        let message = match last {
            Some(last) => Cow::Owned(format!("{what} (last: {})", last.message())),
            None => Cow::Borrowed(what),
        };
        let mut error = Self::from(CoreError {
            code: failure.code(),
            message,
            tombstone: None,
            quota: None,
            reason: None,
        });
        error.0.is_unsent = failure == Failure::Unavailable;
        error.0.last_code = last.map(|last| last.last_code().unwrap_or(last.code()).clone());
        error.caused_by(last)
    }

    pub(crate) fn is_unsent(&self) -> bool {
        self.0.is_unsent
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.error)?;
        if let Some(request_id) = self.request_id() {
            write!(f, " (request id {request_id})")?;
        }
        match (self.code(), self.op_id()) {
            (Code::OutcomeUnknown, Some(op_id)) => write!(f, " (op id {op_id})"),
            _ => Ok(()),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Error")
            .field("code", self.code())
            .field("message", &self.message())
            .field("op_id", &self.op_id())
            .field("request_id", &self.request_id())
            .finish()
    }
}

impl std::error::Error for Error {}

impl From<CoreError> for Error {
    fn from(error: CoreError) -> Self {
        Self(Box::new(Inner { error, op_id: None, request_id: None, last_code: None, is_unsent: false }))
    }
}

impl From<Invalid> for Error {
    fn from(invalid: Invalid) -> Self {
        CoreError::from(invalid).into()
    }
}
