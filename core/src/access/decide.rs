//! The access decision.

use crate::access::{Action, BucketPolicy, Caller, Claims, Delegation, Limits, Link, On, Rule, Verb};
use crate::condition::Condition;
use crate::image::ImageOptions;
use crate::site::{FOLDER, Releases};
use crate::term::{Ballot, Version};

/// Why an action is allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Permit {
    /// The index of the rule. `None`: the caller's own scope, public read, or the bucket's ACL.
    pub rule: Option<usize>,
    /// The rule's quota in bytes, and the length of the key's prefix that it applies to.
    pub quota: Option<(u64, usize)>,
    /// Only if the caller owns the object. See [`pin`].
    pub is_own_only: bool,
    /// Only through the caller's grant.
    pub is_lent: bool,
}

/// Why an action is denied. Later variants came closer to being allowed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Denial {
    /// The bucket does not list the page's origin.
    Origin,
    /// Nothing grants the verb on the key.
    NoGrant,
    /// Only a grant would allow this write, and the bucket is a website.
    Website,
    /// The content type is not allowed.
    Type,
    /// The object is larger than this.
    Size(u64),
}

/// Why a caller who may read an object does not get it with some image options.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ImageDenial {
    /// Its URL was signed with other ones.
    Unsigned,
    /// They are not among the bucket's `image_sizes`.
    Unlisted,
}

/// Why one rule does not allow an action.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Miss<'a> {
    /// The caller is not a user of the rule's issuer.
    Issuer(&'a str),
    /// This claim has none of the required values.
    Claim(&'a str),
    /// The key is outside the prefix.
    Prefix,
    /// The verb is not listed.
    Verb,
    /// The write breaks one of the rule's limits.
    Limit(Denial),
}

/// Decides an action. Of several rules that allow it, one without `owner` counts, and then the one with the largest quota.
pub fn decide(policy: &BucketPolicy, caller: &Caller, action: &Action<'_>) -> Result<Permit, Denial> {
    let is_withheld = action.verb == Verb::Read && Releases::path_of(action.key).is_some();
    decide_with(policy, caller, action, if is_withheld { Public::Withheld } else { Public::Counts })
}

/// Decides a read that a website makes for its visitor. The site has chosen the key, so nothing is withheld. A public statement
/// that denies the file's path within the site counts too, as it did while the site was served from the bucket's root.
pub fn decide_visit(policy: &BucketPolicy, caller: &Caller, action: &Action<'_>) -> Result<Permit, Denial> {
    if Releases::path_of(action.key).is_some_and(|path| policy.denies_public(action.verb, path)) {
        return Err(Denial::NoGrant);
    }
    decide_with(policy, caller, action, Public::Counts)
}

/// Whether the bucket lets a website's visitors read this path of a release.
pub fn may_visit(policy: &BucketPolicy, bucket: &str, path: &str) -> bool {
    let key = [FOLDER, &Releases::default().begin(0), "/", path].concat();
    decide_visit(policy, &Caller::Anonymous, &Action::new(bucket, &key, Verb::Read)).is_ok()
}

/// Whether what a bucket allows everybody counts for an action.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Public {
    Counts,
    /// The key is a release's file, which a later deploy must be able to withdraw.
    Withheld,
}

fn decide_with(
    policy: &BucketPolicy,
    caller: &Caller,
    action: &Action<'_>,
    public: Public,
) -> Result<Permit, Denial> {
    let origins = &policy.cors_origins;
    // An administrator can change the list, and the console must reach every bucket.
    let is_restricted = !origins.is_empty() && !matches!(caller, Caller::Admin);
    if action.origin.is_some_and(|origin| is_restricted && !origins.iter().any(|listed| listed == origin)) {
        return Err(Denial::Origin);
    }
    let is_in_scope = match caller {
        Caller::Link(Link { delegation: link, .. }) => {
            if !link.spans(action) {
                return Err(Denial::NoGrant);
            }
            Limits { max_size: link.max_size, ..Limits::default() }.check(action)?;
            link.rules.is_none()
        }
        // Not even what anybody may: its writes could carry owners and locks, as those of a restore do.
        Caller::Backup if !caller.has_in_scope(action.bucket, action.key, action.verb) => {
            return Err(Denial::NoGrant);
        }
        // As on MinIO, public access adds nothing to a policy.
        Caller::Key(rights)
            if !rights.policies.is_empty() && !rights.has(action.bucket, action.key, action.verb) =>
        {
            return Err(Denial::NoGrant);
        }
        _ => caller.has_in_scope(action.bucket, action.key, action.verb),
    };
    let is_public = policy.public_read && action.verb == Verb::Read
        || policy.acl.verbs().contains(&action.verb)
        || policy.is_public_by_pattern(action);
    let permit = match is_in_scope || is_public && public == Public::Counts {
        true => Permit::default(),
        false => by_rules(policy, caller, action, public)?,
    };
    if matches!(caller, Caller::Link(link) if action.verb != Verb::Share && link.delegation.verbs.contains(&Verb::Share))
    {
        let share = decide(policy, caller, &Action { verb: Verb::Share, ..*action })?;
        return Ok(Permit { is_own_only: permit.is_own_only || share.is_own_only, ..permit });
    }
    policy.limits.check(action).map(|()| permit)
}

/// Decides the image options of a read that [`decide()`] allows. Empty ones ask for the original.
pub fn decide_image(policy: &BucketPolicy, caller: &Caller, image: &ImageOptions) -> Result<(), ImageDenial> {
    match caller {
        Caller::Link(link) if !link.delegation.pin.view.image.is_empty() => {
            (link.delegation.pin.view.image == *image).then_some(()).ok_or(ImageDenial::Unsigned)
        }
        Caller::Anonymous | Caller::Link(_) if !image.is_empty() && !policy.image_sizes.allows(image) => {
            Err(ImageDenial::Unlisted)
        }
        _ => Ok(()),
    }
}

fn by_rules(
    policy: &BucketPolicy,
    caller: &Caller,
    action: &Action<'_>,
    public: Public,
) -> Result<Permit, Denial> {
    let counts = |rule: &Rule| public == Public::Counts || rule.issuer.is_some();
    let own = best_rule(policy, action, |rule| rule.covers(caller, action.key).ok().filter(|_| counts(rule)));
    let is_needed = !own.is_ok_and(|permit| !permit.is_own_only);
    let lent = match caller.grant().filter(|grant| is_needed && grant.spans(action) && grant.stands(policy)) {
        None => return own,
        Some(_) if takes_over(policy, caller, action) => return own,
        // A site's pages run in its visitors' names. No rule lets users write there, and no grant may.
        Some(_) if policy.website.is_some() && !matches!(action.verb, Verb::Read | Verb::List) => {
            return own.map_err(|_| Denial::Website);
        }
        Some(Delegation { rules: None, .. }) => Ok(Permit::default()),
        Some(grant) => best_rule(policy, action, |rule| grant.lends(rule).filter(|_| counts(rule))),
    };
    lent.map(|permit| Permit { is_lent: true, ..permit }).or_else(|denial| own.map_err(|own| own.max(denial)))
}

/// Whether the action would make the caller an object's owner, with rights that outlast its grant.
pub fn takes_over(policy: &BucketPolicy, caller: &Caller, action: &Action<'_>) -> bool {
    action.verb == Verb::Replace
        && policy.rules.iter().any(|rule| rule.owner && rule.covers(caller, action.key).is_ok())
}

/// `covers` is as [`Rule::covers`].
fn best_rule(
    policy: &BucketPolicy,
    action: &Action<'_>,
    covers: impl Fn(&Rule) -> Option<usize>,
) -> Result<Permit, Denial> {
    let mut denial = Denial::NoGrant;
    let permits = policy.rules.iter().enumerate().rev().filter_map(|(at, rule)| {
        match rule.allows(covers(rule)?, action) {
            Ok(prefix) => Some(Permit {
                rule: Some(at),
                quota: rule.limits.quota.map(|bytes| (bytes, prefix)),
                is_own_only: rule.owner && action.verb != Verb::Create,
                is_lent: false,
            }),
            Err(Miss::Limit(limit)) => {
                denial = denial.max(limit);
                None
            }
            Err(_) => None,
        }
    });
    permits
        .max_by_key(|permit| (!permit.is_own_only, permit.quota.map_or(u64::MAX, |(bytes, _)| bytes)))
        .ok_or(denial)
}

/// Decides a put, given the decisions on creating and on replacing. A caller with only one of the two gets the condition
/// that enforces it, so no read is needed and no race can get around it.
pub fn restrict(
    condition: Condition,
    create: Result<Permit, Denial>,
    replace: Result<Permit, Denial>,
) -> Result<(Condition, [Permit; 2]), Denial> {
    match (condition, create, replace) {
        (Condition::Always, Ok(create), Ok(replace)) => Ok((condition, [create, replace])),
        (Condition::Always, Err(create), Err(replace)) => Err(create.max(replace)),
        (Condition::Always, Err(_), Ok(replace)) => Ok((Condition::IfPresent, [replace; 2])),
        (Condition::Always | Condition::IfAbsent, ..) => Ok((Condition::IfAbsent, [create?; 2])),
        (Condition::IfPresent | Condition::IfVersion(_), ..) => Ok((condition, [replace?; 2])),
    }
}

/// The size or type limit for which [`restrict`] has given an unconditional put a condition. If that condition fails, the
/// limit is the cause.
pub fn restricting_limit(
    condition: Condition,
    create: Result<Permit, Denial>,
    replace: Result<Permit, Denial>,
) -> Option<Denial> {
    let denial = create.and(replace).err()?;
    (condition == Condition::Always && matches!(denial, Denial::Type | Denial::Size(_))).then_some(denial)
}

/// Narrows a write's condition to the state that was just read, and found to be the caller's: an object with the version
/// `own`, or none. The write then cannot touch an object that anybody has put since.
pub fn pin(condition: Condition, own: Option<Version>) -> Condition {
    match own {
        // Not the caller's condition, which may hold of a later object. No object has this version, and the write is still
        // sent, because its refusal fences the earlier attempts.
        _ if !condition.holds(own) => Condition::IfVersion(Version(Ballot::ZERO)),
        Some(version) => Condition::IfVersion(version),
        None => Condition::IfAbsent,
    }
}

impl Caller {
    /// Whether it is a user for whom the bucket has a rule.
    pub fn has_rule_in(&self, policy: &BucketPolicy) -> bool {
        matches!(self, Self::User { .. })
            && policy.rules.iter().any(|rule| {
                rule.issuer.is_some() && matches!(rule.covers(self, ""), Ok(_) | Err(Miss::Prefix))
            })
    }

    /// False if it has an IAM policy that allows none of the actions.
    pub fn is_within_policies(&self, actions: &[&str], bucket: &str, on: On<&str>) -> bool {
        !matches!(self, Self::Key(rights) if !rights.allows(actions, bucket, on))
    }

    /// The grant that it uses.
    pub fn grant(&self) -> Option<&Delegation> {
        match self {
            Self::User { grant, .. } => grant.as_deref(),
            Self::Link(link) => link.grant.as_deref(),
            _ => None,
        }
    }

    /// Whether it is an access key that needs no rule for this.
    pub fn has_in_scope(&self, bucket: &str, key: &str, verb: Verb) -> bool {
        match self {
            Self::Admin => true,
            Self::Backup => matches!(verb, Verb::Read | Verb::List | Verb::History),
            Self::Key(rights) => rights.has(bucket, key, verb),
            Self::Anonymous | Self::User { .. } | Self::Link(_) | Self::Monitor => false,
        }
    }
}

impl Rule {
    /// If it allows the action: the length of its expanded prefix.
    pub fn judge(&self, caller: &Caller, action: &Action<'_>) -> Result<usize, Miss<'_>> {
        self.allows(self.covers(caller, action.key)?, action)
    }

    fn allows(&self, prefix: usize, action: &Action<'_>) -> Result<usize, Miss<'_>> {
        if !self.verbs.contains(&action.verb) || self.owner && action.verb == Verb::List {
            return Err(Miss::Verb);
        }
        self.limits.check(action).map(|()| prefix).map_err(Miss::Limit)
    }

    /// If it applies to this caller and key, whatever the verb: the length of its expanded prefix.
    pub fn covers(&self, caller: &Caller, key: &str) -> Result<usize, Miss<'_>> {
        let claims = match (caller, &self.issuer) {
            (Caller::Link(link), _) => return link.delegation.lends(self).ok_or(Miss::Prefix),
            (_, None) => &Claims::new(),
            (Caller::User { issuer, claims, .. }, Some(wanted)) if issuer == wanted => claims,
            (_, Some(wanted)) => return Err(Miss::Issuer(wanted)),
        };
        for (name, wanted) in &self.claims {
            if !claims.get(name).is_some_and(|values| values.iter().any(|value| wanted.contains(value))) {
                return Err(Miss::Claim(name));
            }
        }
        self.prefix.matches(key, claims).ok_or(Miss::Prefix)
    }
}

impl Limits {
    fn check(&self, action: &Action<'_>) -> Result<(), Denial> {
        if !matches!(action.verb, Verb::Create | Verb::Replace) {
            return Ok(());
        }
        let is_listed = |given| self.types.iter().any(|allowed| is_of_type(given, allowed));
        if !self.types.is_empty() && !action.content_type.is_none_or(is_listed) {
            return Err(Denial::Type);
        }
        self.max_size.filter(|max| action.size > *max).map_or(Ok(()), |max| Err(Denial::Size(max)))
    }
}

pub(super) fn is_of_type(given: &str, allowed: &str) -> bool {
    let essence = given.split(';').next().unwrap_or_default().trim();
    let is_same = match allowed.strip_suffix("/*") {
        Some(family) => essence.split_once('/').is_some_and(|(given, _)| given.eq_ignore_ascii_case(family)),
        None => essence.eq_ignore_ascii_case(allowed),
    };
    // Browsers take the last type of a list.
    is_same && !given.contains(',')
}
