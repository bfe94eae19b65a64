//! Enforces rules with `owner = true`, which cover only the caller's own objects, and links to one version or body.
//!
//! A read is checked against the record that it returns. A write first reads the head, and is then made on the condition that
//! the key is still in that state, so the register decides every race.

use std::sync::Arc;

use holdfast_core::access::{Verb, pin};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::{Object, Record};
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Version};
use holdfast_core::versions::Entry;
use node_backend::request::VERSION_GONE;
use tokio::time::Instant;

use crate::authorizer::Authorizer;
use crate::principal::Principal;

/// Writes that may lose a race, before the client is asked to back off.
const ATTEMPTS_MAX: u32 = 8;

/// Which objects a grant covers. The default: all.
#[derive(Clone, Default)]
#[must_use = "the grant may cover only the caller's own objects"]
pub struct Reach {
    own: Option<Box<OwnOnly>>,
    /// Only for reads.
    version: Option<Box<Version>>,
    hash: Option<Box<Hash>>,
}

#[derive(Clone)]
struct OwnOnly {
    authorizer: Arc<Authorizer>,
    principal: Principal,
    verb: Verb,
}

impl Reach {
    pub(crate) fn new(
        is_own_only: bool,
        authorizer: &Arc<Authorizer>,
        principal: &Principal,
        verb: Verb,
    ) -> Self {
        let own = || Box::new(OwnOnly { authorizer: authorizer.clone(), principal: principal.clone(), verb });
        Self { own: is_own_only.then(own), ..Self::default() }
    }

    /// The same, for only this version and this body, where they are given.
    pub(crate) fn only(self, version: Option<Version>, hash: Option<Hash>) -> Self {
        Self { hash: hash.map(Box::new), version: version.map(Box::new), ..self }
    }

    pub fn is_all(&self) -> bool {
        self.own.is_none() && self.version.is_none() && self.hash.is_none()
    }

    /// Whether it covers the record. An object without an owner is nobody's.
    pub fn covers(&self, record: &Record) -> bool {
        record.object().is_none_or(|object| self.covers_object(object))
    }

    pub fn covers_object(&self, object: &Object) -> bool {
        self.own.as_ref().is_none_or(|own| own.principal.owns(object))
    }

    /// Errors unless it covers the record.
    pub fn check(&self, name: &ObjectName, record: &Record) -> Result<(), Error> {
        self.check_covered(name, record.version, record.object())
    }

    /// The same for a version. A delete marker is nobody's.
    pub fn check_entry(&self, name: &ObjectName, entry: &Entry) -> Result<(), Error> {
        self.check_covered(name, entry.version, Some(&entry.object))
    }

    /// The same for a listed object.
    pub fn check_covered(
        &self,
        name: &ObjectName,
        version: Version,
        object: Option<&Object>,
    ) -> Result<(), Error> {
        if self.version.as_ref().is_some_and(|only| **only != version) {
            return Err(VERSION_GONE);
        }
        // A delete marker has the hash of an empty file.
        let is_other = |(only, object): (&Hash, &Object)| *only != object.hash || object.is_marker();
        if self.hash.as_deref().zip(object).is_some_and(is_other) {
            return Err(Error::new(Code::NotFound, "the shared file was replaced, renamed or deleted"));
        }
        let is_covered = object.is_none_or(|object| self.covers_object(object));
        let Some(own) = self.own.as_ref().filter(|_| !is_covered) else { return Ok(()) };
        let action = if own.verb == Verb::History { "use the old versions of" } else { own.verb.name() };
        let message = format!("only its owner may {action} {name}");
        Err(own.authorizer.logged(&own.principal, Error::owned(Code::Forbidden, message)))
    }

    /// The condition under which a write stays within it. Errors unless it covers the key's current object.
    pub async fn pin(
        &self,
        name: &ObjectName,
        condition: Condition,
        deadline: Instant,
    ) -> Result<Condition, Error> {
        let Some(own) = &self.own else { return Ok(condition) };
        match own.authorizer.backend.head(name.clone(), deadline).await {
            Ok(record) => self.check(name, &record).map(|()| pin(condition, Some(record.version))),
            Err(error) if error.code == Code::NotFound => Ok(pin(condition, None)),
            // Nothing was written.
            Err(error) if error.code == Code::Timeout => Err(Error { code: Code::Unavailable, ..error }),
            Err(error) => Err(error),
        }
    }

    /// Makes a write under [`Self::pin`], and again if only that has failed it.
    pub async fn guard<T, F: Future<Output = Result<T, Error>>>(
        &self,
        name: &ObjectName,
        condition: Condition,
        is_retry: bool,
        deadline: Instant,
        write: impl Fn(Condition) -> F,
    ) -> Result<T, Error> {
        for _ in 0..ATTEMPTS_MAX {
            let pinned = match self.pin(name, condition, deadline).await {
                // An earlier attempt may have taken effect, or still might. A write that cannot apply finds or fences it.
                Err(denial) if is_retry && denial.code == Code::Forbidden => {
                    let is_fenced =
                        |error: &Error| matches!(error.code, Code::ConditionFailed(_) | Code::Fenced);
                    let written = write(Condition::IfVersion(Version(Ballot::ZERO))).await;
                    return written.map_err(|error| if is_fenced(&error) { denial } else { error });
                }
                pinned => pinned?,
            };
            match write(pinned).await {
                Err(Error { code: Code::ConditionFailed(now), .. })
                    if !self.is_all() && condition.holds(now) =>
                {
                    sometimes!("a key changes between the check of its owner and the write");
                }
                written => return written,
            }
        }
        Err(Error::new(Code::Overloaded, "other writers keep changing this key: retry later"))
    }
}
