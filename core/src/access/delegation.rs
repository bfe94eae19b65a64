//! A part of one caller's rights in the hands of others. Signed URLs, signers' URLs, share links and grants all decode into a
//! [`Delegation`]. They differ in their audience, and in whether the node signs or stores them.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{
    Action, Authority, BucketPolicy, Caller, Claims, Link, Permit, Recipient, Role, Rule, Verb, View, decide,
};
use crate::hash_tree::Hash;

/// A media type that no list of types matches.
const UNLISTED_TYPE: &str = ",";

/// The id of each rule that covered a path for a delegation's maker, with the length of the expanded prefix.
pub type LentRules = Vec<(u64, usize)>;

/// Delegated rights. They never exceed their maker's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delegation {
    /// The maker's credential.
    pub authority: Authority,
    /// The delegation keeps these rules' limits, and stops with them. `None`: the maker's key needs no rule.
    pub rules: Option<LentRules>,
    /// The bucket of `path`.
    pub bucket: String,
    /// The keys that it covers.
    pub path: Path,
    /// The most that it allows. Only a share link has [`Verb::Share`], and reads only while its rules have that too.
    pub verbs: Vec<Verb>,
    /// Restricts its reads.
    pub pin: Pin,
    /// The largest upload.
    pub max_size: Option<u64>,
    /// Who may use it.
    pub audience: Audience,
    /// `u64::MAX`: never.
    pub expires_unix_ms: u64,
}

/// The keys that a delegation covers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Path {
    /// One key.
    File(String),
    /// Every key with this prefix.
    Folder(String),
}

/// The only content that a delegation reads. The default is any.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Pin {
    /// A version, and a picture's variant.
    pub view: View,
    /// The BLAKE3 of a body.
    pub hash: Option<Hash>,
}

/// Who may use a delegation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Audience {
    /// Anybody who holds its URL.
    Bearer,
    /// Nobody, until a user accepts the invitation.
    Invitee,
    /// Signed-in users.
    Users {
        /// The name of their issuer.
        issuer: String,
        /// Which of that issuer's users.
        to: Recipient,
    },
}

/// Why a delegation gives a caller nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lapse {
    /// The caller is outside its audience.
    Audience,
    /// Its expiry has passed.
    Expired,
    /// None of its rules has the verb `grant` any more.
    Rules,
}

/// The objects at its path on which a delegation's verbs work.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Backing {
    /// Its rules lack one of the verbs.
    Nothing,
    /// Only the objects that its maker owns.
    OwnObjects,
    /// Every object.
    All,
}

impl Path {
    /// A folder's prefix, or a file's key.
    pub fn new(text: String, is_folder: bool) -> Self {
        if is_folder { Self::Folder(text) } else { Self::File(text) }
    }

    /// The key or prefix.
    pub fn as_str(&self) -> &str {
        let (Self::File(text) | Self::Folder(text)) = self;
        text
    }

    /// Whether the path is a prefix.
    pub fn is_folder(&self) -> bool {
        matches!(self, Self::Folder(_))
    }

    /// Whether the key is this file, or in this folder.
    pub fn contains(&self, key: &str) -> bool {
        match self {
            Self::File(own) => key == own,
            Self::Folder(prefix) => key.starts_with(prefix),
        }
    }
}

impl Delegation {
    /// The value of [`Self::rules`] for a new delegation of `verbs`.
    pub fn rules_of(
        policy: &BucketPolicy,
        maker: &Caller,
        bucket: &str,
        path: &str,
        verbs: &[Verb],
    ) -> Option<LentRules> {
        if verbs.iter().all(|verb| maker.has_in_scope(bucket, path, *verb)) {
            return None;
        }
        Some(policy.rules.iter().filter_map(|rule| Some((rule.id, rule.covers(maker, path).ok()?))).collect())
    }

    /// Errors unless `holder` may use the delegation now. The node checks its authority, and [`decide()`] each action.
    pub fn check(&self, policy: &BucketPolicy, holder: &Caller, now_unix_ms: u64) -> Result<(), Lapse> {
        let is_in_audience = match (&self.audience, holder) {
            (Audience::Bearer, _) => true,
            // The URL's signer was, for as long as the bucket trusts the claim.
            (Audience::Users { to, .. }, Caller::Link(_)) => policy.grants.checked(to.clone()).is_ok(),
            _ => self.is_for(policy, holder),
        };
        if !is_in_audience {
            return Err(Lapse::Audience);
        }
        if self.expires_unix_ms <= now_unix_ms {
            return Err(Lapse::Expired);
        }
        if self.stands(policy) { Ok(()) } else { Err(Lapse::Rules) }
    }

    /// Whether the caller is a user whom the delegation names, alone or in a group.
    pub fn is_for(&self, policy: &BucketPolicy, caller: &Caller) -> bool {
        let Audience::Users { issuer: wanted, to } = &self.audience else { return false };
        let Caller::User { issuer, claims, .. } = caller else { return false };
        issuer == wanted && policy.grants.recipients(claims).any(|own| own == *to)
    }

    /// Whether the action is within its path and verbs.
    pub fn spans(&self, action: &Action<'_>) -> bool {
        // A listing of the file `cat.jpg` would show `cat.jpg.bak`.
        let lists_file = action.verb == Verb::List && !self.path.is_folder();
        self.bucket == action.bucket
            && self.path.contains(action.key)
            && self.verbs.contains(&action.verb)
            && !lists_file
    }

    /// False for a grant whose maker has lost the verb `grant`, as far as the rules tell.
    pub fn stands(&self, policy: &BucketPolicy) -> bool {
        let lets_grant = |rule: &Rule| rule.verbs.contains(&Verb::Grant) && self.lends(rule).is_some();
        !self.is_grant() || self.rules.is_none() || policy.rules.iter().any(lets_grant)
    }

    /// Whether it is for signed-in users.
    pub fn is_grant(&self) -> bool {
        self.audience != Audience::Bearer
    }

    /// The role of a grant.
    pub fn role(&self) -> Role {
        if self.verbs.contains(&Verb::Create) { Role::Editor } else { Role::Viewer }
    }

    /// How far today's rules back all of its verbs.
    pub fn backing(&self, policy: &BucketPolicy) -> Backing {
        if !self.stands(policy) {
            return Backing::Nothing;
        }
        self.backing_for(policy, &self.holder(), self.verbs.iter().copied())
    }

    /// The objects at its path on which `caller` could do all that it allows.
    pub fn held_by(&self, policy: &BucketPolicy, caller: &Caller) -> Backing {
        self.backing_for(policy, caller, self.verbs.iter().copied().filter(|verb| *verb != Verb::Share))
    }

    /// Whether `caller` could itself make every put that the delegation allows, whatever its type and size, under as large a quota.
    pub fn is_within_limits_of(&self, policy: &BucketPolicy, caller: &Caller) -> bool {
        let holder = self.holder();
        let quota_of = |permit: Permit| permit.quota.map_or(u64::MAX, |(bytes, _)| bytes);
        let is_within = |put: Action<'_>| match decide(policy, &holder, &put) {
            Ok(lent) => decide(policy, caller, &put).is_ok_and(|own| quota_of(own) >= quota_of(lent)),
            Err(_) => true,
        };
        let lent = policy.rules.iter().filter(|rule| self.lends(rule).is_some()).map(|rule| &rule.limits);
        // The largest put of each listed type stands for the smaller ones, and a pattern such as `image/*` for its members.
        lent.chain([&policy.limits]).all(|limits| {
            let size = limits.max_size.into_iter().chain(policy.limits.max_size).min().unwrap_or(u64::MAX);
            let listed = limits.types.iter().chain(&policy.limits.types).map(String::as_str);
            listed.chain([UNLISTED_TYPE]).all(|content_type| {
                [Verb::Create, Verb::Replace].into_iter().all(|verb| {
                    let put = Action::new(&self.bucket, self.path.as_str(), verb);
                    is_within(Action { size, content_type: Some(content_type), ..put })
                })
            })
        })
    }

    /// The delegation as `maker` would make it at `path`. Ask [`Self::backing`] whether the maker could.
    ///
    /// The node knows only the `sub` of an absent maker. So a rule also counts if its expanded prefix contains both paths.
    #[must_use]
    pub fn remade_at(&self, policy: &BucketPolicy, maker: &Caller, path: &str) -> Self {
        let mut needed = self.verbs.clone();
        needed.extend(self.is_grant().then_some(Verb::Grant));
        let mut rules = Self::rules_of(policy, maker, &self.bucket, path, &needed);
        if let Some(rules) = &mut rules {
            let still_covers = |(_, length): &&(u64, usize)| {
                self.path.as_str().get(..*length).is_some_and(|prefix| path.starts_with(prefix))
            };
            rules.extend(self.rules.iter().flatten().filter(still_covers));
            rules.sort_unstable();
            rules.dedup();
        }
        Self { rules, path: Path::new(path.into(), self.path.is_folder()), ..self.clone() }
    }

    /// If it lends the rule: the length of that rule's expanded prefix. A grant cannot lend a right to one's own objects. Nor can it
    /// lend one that depends on a claim, such as a paid plan, unless that rule says so: the grant would outlast the claim.
    pub(super) fn lends(&self, rule: &Rule) -> Option<usize> {
        let is_for_grants = !rule.owner && (rule.claims.is_empty() || rule.verbs.contains(&Verb::Grant));
        if self.is_grant() && !is_for_grants {
            return None;
        }
        self.rules.iter().flatten().find(|(id, _)| *id == rule.id).map(|(_, prefix)| *prefix)
    }

    /// A caller who has nothing but the delegation.
    fn holder(&self) -> Caller {
        let delegation = Arc::new(self.clone());
        if self.is_grant() {
            Caller::User { issuer: String::new(), claims: Claims::new(), grant: Some(delegation) }
        } else {
            Caller::Link(Link { delegation, grant: None })
        }
    }

    fn backing_for(
        &self,
        policy: &BucketPolicy,
        caller: &Caller,
        verbs: impl Iterator<Item = Verb>,
    ) -> Backing {
        let of_verb =
            |verb| Backing::of(policy, caller, &Action::new(&self.bucket, self.path.as_str(), verb));
        verbs.map(of_verb).min().unwrap_or(Backing::Nothing)
    }
}

impl Backing {
    /// The objects on which the caller may take an action.
    pub fn of(policy: &BucketPolicy, caller: &Caller, action: &Action<'_>) -> Self {
        match decide(policy, caller, action) {
            Ok(permit) if permit.is_own_only => Self::OwnObjects,
            Ok(_) => Self::All,
            Err(_) => Self::Nothing,
        }
    }
}
