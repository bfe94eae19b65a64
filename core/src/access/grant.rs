//! The roles and recipients of grants, which are [delegations](super::Delegation) to signed-in users.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::str::FromStr;

use super::{Claims, Verb};
use crate::error::Invalid;

/// Twice the longest e-mail address, and twice the longest `sub` of OpenID Connect.
const RECIPIENT_BYTES_MAX: usize = 512;

/// What a grant's recipient may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Role {
    /// Reads and lists.
    Viewer,
    /// Also creates, replaces and deletes.
    Editor,
}

/// Whom a grant is for, among the users of one issuer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Recipient {
    /// The user with this `sub`.
    User(String),
    /// The user with this verified address.
    Email(String),
    /// All users with a value in one of their claims.
    Group {
        /// The claim's name.
        claim: String,
        /// The value.
        value: String,
    },
}

/// The claims that a bucket trusts to name recipients.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GrantClaims {
    /// The claim with the address, and the one that is `true` if that is verified.
    pub email: Option<[String; 2]>,
    /// Claims that list groups.
    pub groups: Vec<String>,
}

impl Role {
    /// `viewer` or `editor`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Editor => "editor",
        }
    }

    /// Its verbs on a path. A listing of the file `cat.jpg` would show `cat.jpg.bak`.
    pub fn verbs(self, path: &str) -> impl Iterator<Item = Verb> {
        let writes =
            [Verb::Create, Verb::Replace, Verb::Delete].into_iter().filter(move |_| self == Self::Editor);
        [Verb::Read].into_iter().chain(path.ends_with('/').then_some(Verb::List)).chain(writes)
    }
}

impl FromStr for Role {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let known = [Self::Viewer, Self::Editor].into_iter().find(|role| role.name() == text);
        known.ok_or(Invalid::new("a grant's role is viewer or editor"))
    }
}

impl core::fmt::Display for Recipient {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::User(user) => write!(f, "user {user}"),
            Self::Email(address) => write!(f, "email {address}"),
            Self::Group { claim, value } => write!(f, "group {claim}={value}"),
        }
    }
}

impl GrantClaims {
    /// The names of all its claims.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.email.iter().flatten().chain(&self.groups)
    }

    /// A user's verified address. Only ASCII case is folded: in Unicode the Kelvin sign would become a `k`.
    pub fn email_of(&self, claims: &Claims) -> Option<String> {
        match self.email.as_ref()?.each_ref().map(|name| claims.get(name).map(Vec::as_slice)) {
            [Some([address]), Some([verified])] if verified == "true" => Some(address.to_ascii_lowercase()),
            _ => None,
        }
    }

    /// Why grants to an address do not reach this user, although the bucket has them.
    pub fn email_problem(&self, claims: &Claims) -> Option<String> {
        let [address, verified] = self.email.as_ref()?;
        if self.email_of(claims).is_some() {
            return None;
        }
        if let Some(missing) = [address, verified].into_iter().find(|name| !claims.contains_key(*name)) {
            return Some(format!("the token lacks the claim {missing}"));
        }
        Some(match claims[address].len() {
            1 => format!("the token's claim {verified} is not true"),
            _ => format!("the token's claim {address} is not one address"),
        })
    }

    /// Every recipient that a user is.
    pub fn recipients(&self, claims: &Claims) -> impl Iterator<Item = Recipient> {
        let values = |name: &str| claims.get(name).into_iter().flatten().cloned();
        let groups = self.groups.iter().flat_map(move |claim| {
            values(claim).map(|value| Recipient::Group { claim: claim.clone(), value })
        });
        values("sub")
            .take(1)
            .map(Recipient::User)
            .chain(self.email_of(claims).map(Recipient::Email))
            .chain(groups)
    }

    /// The recipient as [`Self::recipients`] spells it. Errors if no user could be it.
    pub fn checked(&self, to: Recipient) -> Result<Recipient, Invalid> {
        let (Recipient::User(text) | Recipient::Email(text) | Recipient::Group { value: text, .. }) = &to;
        if text.trim().is_empty() || text.len() > RECIPIENT_BYTES_MAX || text.contains(char::is_control) {
            return Err(Invalid::new("a recipient has 1 to 512 bytes, and no control characters"));
        }
        let is_part = |part: &str| {
            !part.is_empty() && !part.contains(|c: char| c.is_whitespace() || "@<>,;".contains(c))
        };
        Err(Invalid::owned(match &to {
            Recipient::Email(_) if self.email.is_none() => {
                "grants to an e-mail address need `email` under [grants] in the bucket's settings".to_owned()
            }
            Recipient::Email(address) => match address.trim().split_once('@') {
                Some((name, host)) if is_part(name) && is_part(host) => {
                    return Ok(Recipient::Email(address.trim().to_ascii_lowercase()));
                }
                _ => format!("{address:?} is not one e-mail address, such as bob@example.com"),
            },
            Recipient::Group { claim, .. } if !self.groups.contains(claim) => {
                format!(
                    "a group's claim must be among `groups` under [grants] in the bucket's settings, which are {:?}",
                    self.groups
                )
            }
            _ => return Ok(to),
        }))
    }
}
