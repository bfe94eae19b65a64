//! What a bucket allows everybody, in the two forms that S3 has for it: canned ACLs and policies.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::str::FromStr;

use super::statement::is_denied_by;
use super::{Action, BucketPolicy, Caller, Denial, Effect, Glob, Limits, Rule, Verb, decide, decide_visit};
use crate::error::Invalid;
use crate::site::Releases;

/// A canned ACL.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Acl {
    /// Grants nothing.
    #[default]
    Private,
    /// Anybody may list the bucket, or read the object.
    PublicRead,
    /// Anybody may also write and delete in the bucket.
    PublicReadWrite,
}

/// The verbs that a policy allows everybody, by prefix.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PublicGrants(BTreeMap<String, BTreeSet<Verb>>);

/// Allows everybody some verbs, or takes back what another such statement allows. It does not concern a caller's own rights.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PublicStatement {
    /// Whether it allows or takes back.
    pub effect: Effect,
    /// Among `read`, `list`, `create`, `replace` and `delete`.
    pub verbs: Vec<Verb>,
    /// Patterns over the key, or over the prefix of a listing.
    pub keys: Vec<Glob>,
}

/// A bucket policy, in the simplest form of settings that can hold it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PublicAccess {
    /// It only allows prefixes, as `public_read` and anonymous rules do.
    Prefixes(PublicGrants),
    /// It has a `Deny` or another pattern. There is at least one statement.
    Patterns(Vec<PublicStatement>),
}

/// Whether the object's own ACL could allow a read that the rules may not. No ACL opens a file of a website's release.
pub fn depends_on_acl(policy: &BucketPolicy, caller: &Caller, action: &Action<'_>) -> bool {
    let is_pinned = caller.grant().is_some_and(|grant| grant.pin.hash.is_some());
    policy.object_acls
        && action.verb == Verb::Read
        && Releases::path_of(action.key).is_none()
        && !matches!(caller, Caller::Link(_))
        && decide(policy, caller, action).map_or_else(
            |denial| denial == Denial::NoGrant,
            |permit| permit.is_own_only || permit.is_lent && is_pinned,
        )
}

impl Acl {
    /// Its name in S3 and in settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::Private => "private",
            Self::PublicRead => "public-read",
            Self::PublicReadWrite => "public-read-write",
        }
    }

    /// What it allows on a bucket. As on AWS, that is never to read objects.
    pub fn verbs(self) -> &'static [Verb] {
        match self {
            Self::Private => &[],
            Self::PublicRead => &[Verb::List],
            Self::PublicReadWrite => &[Verb::List, Verb::Create, Verb::Replace, Verb::Delete],
        }
    }
}

impl FromStr for Acl {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let found = [Self::Private, Self::PublicRead, Self::PublicReadWrite]
            .into_iter()
            .find(|acl| acl.name() == text);
        found.ok_or(Invalid::new("an ACL is private, public-read or public-read-write"))
    }
}

impl Default for PublicAccess {
    fn default() -> Self {
        Self::Prefixes(PublicGrants::default())
    }
}

impl PublicGrants {
    /// Whether nothing is allowed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each prefix has at least one verb.
    pub fn by_prefix(&self) -> impl Iterator<Item = (&String, &BTreeSet<Verb>)> {
        self.0.iter()
    }
}

impl FromIterator<(String, Verb)> for PublicGrants {
    fn from_iter<I: IntoIterator<Item = (String, Verb)>>(grants: I) -> Self {
        let mut all = Self::default();
        for (prefix, verb) in grants {
            all.0.entry(prefix).or_default().insert(verb);
        }
        all
    }
}

impl Rule {
    /// Whether a policy can say exactly the same. Such rules are the bucket's policy, whoever wrote them.
    pub fn is_of_policy(&self) -> bool {
        self.issuer.is_none()
            && self.limits == Limits::default()
            && self.verbs.iter().all(|verb| *verb <= Verb::Delete)
            && self.verbs.contains(&Verb::Create) == self.verbs.contains(&Verb::Replace)
            && !self.prefix.to_string().contains('?')
    }
}

impl BucketPolicy {
    /// What S3 shows as its policy.
    pub fn public_access(&self) -> PublicAccess {
        match self.public.is_empty() {
            true => PublicAccess::Prefixes(self.public_grants()),
            false => PublicAccess::Patterns(self.public.clone()),
        }
    }

    /// Whether one of its public statements allows the action, and none takes that back.
    pub fn is_public_by_pattern(&self, action: &Action<'_>) -> bool {
        self.public_keys(Effect::Allow, action.verb).any(|key| key.matches(action.key))
            && !self.denies_public(action.verb, action.key)
    }

    /// Whether one of its public statements takes this verb on this key back.
    pub(super) fn denies_public(&self, verb: Verb, key: &str) -> bool {
        self.public_keys(Effect::Deny, verb).any(|denied| is_denied_by(denied, key))
    }

    fn public_keys(&self, effect: Effect, verb: Verb) -> impl Iterator<Item = &Glob> {
        let statements = self.public.iter().filter(move |it| it.effect == effect && it.verbs.contains(&verb));
        statements.flat_map(|it| &it.keys)
    }

    /// Whether a public statement denies every listing. Anonymous callers then learn nothing of the bucket itself.
    pub fn denies_all_listings(&self) -> bool {
        let denials =
            self.public.iter().filter(|it| it.effect == Effect::Deny && it.verbs.contains(&Verb::List));
        denials.flat_map(|it| &it.keys).any(|key| *key == Glob::new("*"))
    }

    /// What `public_read` and its plain anonymous rules allow.
    pub fn public_grants(&self) -> PublicGrants {
        let rules = self.rules.iter().filter(|rule| rule.is_of_policy());
        let grants = rules.flat_map(|rule| rule.verbs.iter().map(|verb| (rule.prefix.to_string(), *verb)));
        grants.chain(self.public_read.then(|| (String::new(), Verb::Read))).collect()
    }

    /// Whether anybody may read an object of this key, directly or at the bucket's website. `has_public_acl` is of the object.
    pub fn publishes(&self, bucket: &str, key: &str, has_public_acl: bool) -> bool {
        let action = Action::new(bucket, key, Verb::Read);
        decide(self, &Caller::Anonymous, &action).is_ok()
            || self.website.is_some() && decide_visit(self, &Caller::Anonymous, &action).is_ok()
            || has_public_acl && depends_on_acl(self, &Caller::Anonymous, &action)
    }

    /// Whether it allows anonymous callers anything, apart from the ACLs of objects.
    pub fn is_public(&self) -> bool {
        self.public_read
            || self.acl != Acl::Private
            || self.rules.iter().any(|rule| rule.issuer.is_none())
            || self.public.iter().any(|statement| statement.effect == Effect::Allow)
    }
}
