//! Which issuer a token belongs to, and which of an issuer's users hold a role. Verifying the token is the node's work.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use super::{Caller, Claims};
use crate::error::Invalid;

/// Above the distinguished name of an LDAP group, with its claim.
const CONDITION_BYTES_MAX: usize = 1024;

/// What an issuer can make of a user, in place of the rights that the rules give.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StaffRole {
    /// Has the rights of an admin key.
    Admin,
    /// Has the rights of a monitor key.
    Monitor,
}

/// `CLAIM=VALUE`: the claim has this value, or lists it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClaimCondition {
    claim: String,
    value: String,
}

/// Why a token has no issuer among those with its `iss`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NoIssuer<'a> {
    /// No issuer has the token's `iss`.
    Unknown,
    /// None has any of the token's audiences. The list holds the audiences that they accept.
    Audience(Vec<&'a str>),
    /// Both named issuers accept the token, and their users are different users.
    Ambiguous(&'a str, &'a str),
}

impl StaffRole {
    /// The name of the role, and of its option.
    pub fn name(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::Monitor => "monitor",
        }
    }

    /// The caller that a holder of the role is.
    pub fn caller(self) -> Caller {
        match self {
            Self::Admin => Caller::Admin,
            Self::Monitor => Caller::Monitor,
        }
    }
}

impl ClaimCondition {
    /// Compares whole values, as a rule's `claims` do: the group `devops` is not `ops`. Anybody can sign up with any address, so
    /// `email` counts only with `email_verified`.
    pub fn holds(&self, claims: &Claims) -> bool {
        let is_verified = claims.get("email_verified").is_some_and(|values| *values == ["true"]);
        if self.claim == "email" && !is_verified {
            return false;
        }
        claims.get(&self.claim).is_some_and(|values| values.contains(&self.value))
    }
}

impl FromStr for ClaimCondition {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        if text.len() > CONDITION_BYTES_MAX || text.contains(char::is_control) {
            return Err(Invalid::new("a role's condition has at most 1024 bytes, and no control characters"));
        }
        let is_part = |part: &str| !part.is_empty() && part.trim() == part;
        match text.split_once('=') {
            Some((claim, value)) if is_part(claim) && is_part(value) => {
                Ok(Self { claim: claim.into(), value: value.into() })
            }
            _ => Err(Invalid::owned(format!(
                "{text:?} is not a claim and its value, such as groups=ops, without spaces around them"
            ))),
        }
    }
}

impl fmt::Display for ClaimCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.claim, self.value)
    }
}

/// The name of the one issuer that accepts a token. `candidates` has each audience of each issuer with the token's `iss`,
/// as the issuer's name and the audience. Some providers list all their apps in `aud`, so `client`, the token's `azp`, decides a tie.
pub fn choose_issuer<'a>(
    candidates: &[(&'a str, &'a str)],
    token_audiences: &[&str],
    client: Option<&str>,
) -> Result<&'a str, NoIssuer<'a>> {
    let accepting = candidates.iter().filter(|(_, audience)| token_audiences.contains(audience));
    if let Some((name, _)) = accepting.clone().find(|(_, audience)| Some(*audience) == client) {
        return Ok(name);
    }
    let mut names = accepting.map(|(name, _)| *name);
    let Some(first) = names.next() else {
        return Err(match candidates {
            [] => NoIssuer::Unknown,
            _ => NoIssuer::Audience(candidates.iter().map(|(_, audience)| *audience).collect()),
        });
    };
    match names.find(|name| *name != first) {
        Some(second) => Err(NoIssuer::Ambiguous(first, second)),
        None => Ok(first),
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn a_token_belongs_to_exactly_one_issuer() {
        let candidates = [("default", "web"), ("default", "phone"), ("staff", "console")];
        assert_eq!(choose_issuer(&candidates, &["phone"], None), Ok("default"));
        assert_eq!(choose_issuer(&candidates, &["web", "phone", "other"], None), Ok("default"));
        assert_eq!(choose_issuer(&candidates, &["console"], None), Ok("staff"));
        assert_eq!(
            choose_issuer(&candidates, &["console", "web"], None),
            Err(NoIssuer::Ambiguous("default", "staff"))
        );
        assert_eq!(
            choose_issuer(&candidates, &["tv"], None),
            Err(NoIssuer::Audience(vec!["web", "phone", "console"]))
        );
        assert_eq!(choose_issuer(&candidates, &["console", "web"], Some("web")), Ok("default"));
        assert_eq!(choose_issuer(&candidates, &["web"], Some("console")), Ok("default"));
        assert_eq!(choose_issuer(&[], &["web"], None), Err(NoIssuer::Unknown));
    }

    #[test]
    fn an_address_counts_only_if_it_is_verified() {
        let ann: ClaimCondition = "email=ann@example.com".parse().unwrap();
        let mut claims = Claims::from([("email".into(), vec!["ann@example.com".into()])]);
        assert!(!ann.holds(&claims));
        claims.insert("email_verified".into(), vec!["false".into()]);
        assert!(!ann.holds(&claims));
        claims.insert("email_verified".into(), vec!["true".into()]);
        assert!(ann.holds(&claims));
    }

    #[test]
    fn a_condition_compares_whole_values() {
        let ops: ClaimCondition = "groups=ops".parse().unwrap();
        let member_of = |group: &str| Claims::from([("groups".into(), vec!["all".into(), group.into()])]);
        assert!(ops.holds(&member_of("ops")));
        assert!(!ops.holds(&member_of("devops")));
        assert!(!ops.holds(&member_of("Ops")));
        assert!(
            "groups=CN=Ops,DC=example"
                .parse::<ClaimCondition>()
                .unwrap()
                .holds(&member_of("CN=Ops,DC=example"))
        );
        for text in ["groups", "groups=", "=ops", "groups = ops", "groups=a\nb"] {
            assert!(text.parse::<ClaimCondition>().is_err(), "{text}");
        }
    }
}
