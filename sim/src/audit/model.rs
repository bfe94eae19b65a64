//! The whole state of the model, and the write and delete that most verbs end in.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::condition::Condition;
use holdfast_core::error::Code;
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::versions::VersionId;

use super::grants::Loan;
use super::rights::{Denial, Grant, Key, Link, Rights, Role, USERS, Who};
use super::settings::{Settings, Versioning};
use super::stack::{CHARGED_MIN, Item, Shown, Stack};
use super::{BUCKETS, KEYS};
use crate::actors::{issuer_named, jwt};
use crate::cluster_node::ADMIN_KEY;
use crate::hooks::EPOCH_UNIX_S;
use crate::random::Random;

pub(super) const HOUR_MS: u64 = 3_600_000;

/// A bucket, and a key or a prefix.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Name(pub(super) &'static str, pub(super) &'static str);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Refusal {
    Denied,
    NotFound,
    Condition,
    TooLarge,
    Quota,
    Invalid,
    /// One of the above: a call of several steps may meet its reasons in any order.
    Any,
    /// The model never says so.
    Unforeseen,
}

/// What a write adds under a quota.
#[derive(Clone, Copy)]
pub(super) enum Growth {
    Nothing,
    /// A version, whose body is counted already.
    Head,
    Body,
    /// The same, and this source goes.
    Moved(Name),
}

#[derive(Default)]
pub(super) struct Model {
    pub(super) hour: u64,
    pub(super) buckets: [Settings; 2],
    pub(super) stacks: BTreeMap<Name, Stack>,
    pub(super) keys: Vec<Key>,
    pub(super) links: Vec<Link>,
    pub(super) loans: Vec<Loan>,
    /// How often a rename has given a loan another pointer.
    pub(super) moved_loans: usize,
    /// The grants in buckets that the model does not follow.
    pub(super) foreign_loans: usize,
    pub(super) sessions: Vec<super::sessions::Kept>,
    /// The keys that the step may have changed.
    pub(super) touched: BTreeSet<Name>,
    /// The usage of each bucket and prefix that the step's verdict rests on.
    pub(super) metered: BTreeMap<(&'static str, String), u64>,
}

pub(super) fn unix_ms(hour: u64, minute: u64) -> u64 {
    EPOCH_UNIX_S * 1000 + hour * HOUR_MS + minute * 60_000
}

pub(super) fn hour_of(time_unix_ms: u64) -> u64 {
    time_unix_ms.wrapping_sub(unix_ms(0, 0)) / HOUR_MS
}

impl Name {
    pub(super) fn real(self) -> ObjectName {
        ObjectName::new(self.0, self.1).expect("the names are plain")
    }

    /// Whether `other` is this file, or in this folder.
    pub(super) fn spans(self, other: Self) -> bool {
        self == other || self.0 == other.0 && self.1.ends_with('/') && other.1.starts_with(self.1)
    }

    /// Its folder.
    pub(super) fn parent(self) -> Self {
        Self(self.0, &self.1[..=self.1.rfind('/').expect("every key has one")])
    }

    /// Mostly a key that it spans.
    pub(super) fn some_key(self, random: &mut Random) -> Self {
        let is_any = random.one_in(6);
        let mut keys = Vec::from(KEYS.map(|key| Self(self.0, key)));
        keys.retain(|key| is_any || self.spans(*key));
        if keys.is_empty() {
            // A rename has made this path.
            keys.extend(["a", "b", "c"].map(|name| self.join(if self.1.ends_with('/') { name } else { "" })));
        }
        random.pick(&keys)
    }

    /// The name with `rest` appended. A run makes few, so they are leaked.
    pub(super) fn join(self, rest: &str) -> Self {
        Self(self.0, [self.1, rest].concat().leak())
    }

    pub(super) fn bucket(self) -> BucketName {
        BucketName::new(self.0).expect("the names are plain")
    }
}

impl Refusal {
    pub(super) fn of(code: &Code) -> Self {
        match code {
            Code::Unauthenticated | Code::Forbidden => Self::Denied,
            Code::NotFound => Self::NotFound,
            Code::ConditionFailed(_) => Self::Condition,
            Code::TooLarge(_) => Self::TooLarge,
            Code::QuotaExceeded => Self::Quota,
            Code::Invalid => Self::Invalid,
            _ => Self::Unforeseen,
        }
    }

    pub(super) fn unless(self, holds: bool) -> Result<(), Self> {
        if holds { Ok(()) } else { Err(self) }
    }
}

impl Model {
    pub(super) fn settings(&self, bucket: &str) -> &Settings {
        &self.buckets[usize::from(bucket != BUCKETS[0])]
    }

    pub(super) fn rights(&self, who: Who, name: Name) -> Rights<'_> {
        Rights { model: self, who, name, width: None }
    }

    pub(super) fn stack(&self, name: Name) -> &Stack {
        self.stacks.get(&name).unwrap_or(const { &Stack::EMPTY })
    }

    pub(super) fn stack_mut(&mut self, name: Name) -> &mut Stack {
        self.touched.insert(name);
        self.stacks.entry(name).or_insert(Stack::EMPTY)
    }

    /// The keys with a version.
    pub(super) fn under<'a>(
        &'a self,
        bucket: &'a str,
        prefix: &'a str,
    ) -> impl Iterator<Item = (Name, &'a Stack)> {
        let all = self.stacks.iter().map(|(name, stack)| (*name, stack));
        all.filter(move |(name, stack)| {
            name.0 == bucket && name.1.starts_with(prefix) && !stack.items.is_empty()
        })
    }

    pub(super) fn owner(&self, role: Role) -> Option<String> {
        match role {
            Role::Admin => Some("root".to_owned()),
            Role::Anonymous => None,
            Role::User(at) => Some(format!("user:{}:{}", USERS[at].0, USERS[at].1)),
            Role::Key(at) => Some(format!("key:{}", self.keys[at].id)),
            Role::Link(at) => self.links[at].owner.clone(),
        }
    }

    pub(super) fn token(&self, role: Role) -> Option<String> {
        match role {
            Role::Admin => Some(ADMIN_KEY.to_owned()),
            Role::Anonymous => None,
            Role::User(at) => Some(jwt(&issuer_named(USERS[at].0, 0), USERS[at].1, USERS[at].2)),
            Role::Key(at) => Some(self.keys[at].token.clone()),
            Role::Link(at) => Some(self.links[at].token.clone()),
        }
    }

    /// The place of a version that the caller may read; without `id`, of the current object.
    pub(super) fn find(&self, who: Who, name: Name, id: Option<VersionId>) -> Result<usize, Refusal> {
        let (rights, stack) = (self.rights(who, name), self.stack(name));
        let (read, at) =
            (rights.to("read")?, stack.items.iter().rposition(|item| id.is_none() || item.id == id));
        let is_live = stack.object().is_some_and(|object| id.is_none() || object.id == id);
        Refusal::NotFound.unless(is_live || id.is_some())?;
        let history = if is_live { Grant::default() } else { rights.to("history")? };
        let at = at.ok_or(Refusal::NotFound)?;
        if let Some(link) = rights.link() {
            let item = &stack.items[at];
            Refusal::NotFound.unless(link.version.is_none_or(|only| item.version == Some(only)))?;
            Refusal::NotFound.unless(link.hash.as_ref().is_none_or(|only| *only == item.shown.hash))?;
        }
        [read, history].iter().try_for_each(|grant| grant.covers(&stack.items[at].shown)).map(|()| at)
    }

    pub(super) fn check_condition(&self, name: Name, condition: Condition) -> Result<(), Refusal> {
        let object = self.stack(name).object();
        Refusal::Condition.unless(match condition {
            Condition::Always => true,
            Condition::IfAbsent => object.is_none(),
            Condition::IfPresent => object.is_some(),
            Condition::IfVersion(version) => object.is_some_and(|it| it.version == Some(version)),
        })
    }

    /// Errors unless the rights and quotas admit a write. Answers what the key's state then says to it.
    pub(super) fn admit(
        &mut self,
        (who, name): (Who, Name),
        condition: Condition,
        new: &Shown,
        growth: Growth,
    ) -> Result<Result<(), Refusal>, Refusal> {
        self.touched.insert(name);
        let [create, replace] = ["create", "replace"].map(|verb| self.rights(who, name).to_write(verb, new));
        let (condition, lacks, grants) = match (condition, create, replace) {
            (Condition::Always, Ok(create), Ok(replace)) => (condition, None, vec![replace, create]),
            (Condition::Always, Err(create), Err(replace)) => return Err(create.max(replace).into()),
            (Condition::Always, Ok(create), Err(denial)) => (Condition::IfAbsent, Some(denial), vec![create]),
            (Condition::Always, Err(denial), Ok(replace)) => {
                (Condition::IfPresent, Some(denial), vec![replace])
            }
            (Condition::IfAbsent, grant, _) | (_, _, grant) => (condition, None, vec![grant?]),
        };
        let (settings, old) =
            (self.settings(name.0).clone(), self.stack(name).object().map(|it| it.shown.clone()));
        let covered = old.iter().try_for_each(|old| grants[0].covers(old));
        let is_freed = |old: &Shown| {
            old.is_null
                && covered.is_ok()
                && condition != Condition::IfAbsent
                && settings.versioning != Versioning::Enabled
        };
        let freed = old.filter(is_freed).map_or(0, |old| old.size.max(CHARGED_MIN));
        let size = if matches!(growth, Growth::Head) { 0 } else { new.size }.max(CHARGED_MIN);
        let quotas = grants
            .into_iter()
            .filter_map(|grant| grant.quota)
            .chain(settings.limits.quota.map(|limit| (limit, String::new())));
        for (limit, prefix) in quotas.filter(|_| !matches!(growth, Growth::Nothing)) {
            let used: u64 = self.under(name.0, &prefix).map(|(_, stack)| stack.charged()).sum();
            let stays =
                matches!(growth, Growth::Moved(from) if from.0 == name.0 && from.1.starts_with(&prefix));
            let adds = if stays && settings.versioning == Versioning::Off { 0 } else { size };
            self.metered.insert((name.0, prefix), used);
            Refusal::Quota.unless(size <= freed || used + adds <= limit + freed)?;
        }
        let cause = |failed| lacks.filter(|denial| *denial > Denial::NoGrant).map_or(failed, Refusal::from);
        Ok(covered.and(self.check_condition(name, condition).map_err(cause)))
    }

    /// Answers the hash.
    pub(super) fn write(
        &mut self,
        (who, name): (Who, Name),
        condition: Condition,
        item: Item,
        growth: Growth,
    ) -> Result<String, Refusal> {
        self.admit((who, name), condition, &item.shown, growth)??;
        let hash = item.shown.hash.clone();
        self.push(name, item);
        Ok(hash)
    }

    /// Answers whether there was an object.
    pub(super) fn delete(&mut self, (who, name): (Who, Name), condition: Condition) -> Result<bool, Refusal> {
        self.touched.insert(name);
        let (grant, old) = (self.rights(who, name).to("delete")?, self.stack(name).object());
        old.iter().try_for_each(|old| grant.covers(&old.shown))?;
        self.check_condition(name, condition)?;
        let found = old.is_some();
        if found {
            self.push(name, Item::default());
        }
        Ok(found)
    }

    pub(super) fn push(&mut self, name: Name, item: Item) {
        let (settings, hour) = (self.settings(name.0).clone(), self.hour);
        self.stack_mut(name).write(item, &settings, hour);
    }

    /// Whether expiry may change something at any moment.
    pub(super) fn has_expired(&self) -> bool {
        self.stacks.iter().any(|(name, stack)| stack.clone().expire(name.1, self.settings(name.0), self.hour))
    }
}
