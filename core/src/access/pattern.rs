//! Key prefixes with placeholders for claims: `users/{sub}/`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use super::Claims;
use crate::error::Invalid;
use crate::ids::KEY_BYTES_MAX;

/// A prefix in which each `{claim}` is followed by `/`. Values are escaped to contain no `/`, so the expansion for one
/// value is never a prefix of the expansion for another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pattern {
    head: String,
    /// Each claim, and the text after it.
    placeholders: Vec<(String, String)>,
}

impl Pattern {
    /// Whether it depends on claims.
    pub fn has_placeholder(&self) -> bool {
        !self.placeholders.is_empty()
    }

    /// The names of its placeholders.
    pub fn claims(&self) -> impl Iterator<Item = &String> {
        self.placeholders.iter().map(|(claim, _)| claim)
    }

    /// The length of the expansion that `key` starts with, if there is one.
    pub fn matches(&self, key: &str, claims: &Claims) -> Option<usize> {
        let mut rest = key.strip_prefix(&self.head)?;
        for (claim, after) in &self.placeholders {
            let (segment, tail) = rest.split_at(rest.find('/')?);
            claims.get(claim)?.iter().find(|value| !value.is_empty() && escaped(value) == segment)?;
            rest = tail.strip_prefix(after)?;
        }
        Some(key.len() - rest.len())
    }

    /// For people: the prefix with the values of these claims.
    pub fn expanded(&self, claims: &Claims) -> String {
        self.placeholders.iter().fold(self.head.clone(), |text, (claim, after)| {
            match claims.get(claim).map(Vec::as_slice) {
                Some([value]) => format!("{text}{}{after}", escaped(value)),
                Some(values) => format!("{text}{{{claim}: one of {}}}{after}", values.join(", ")),
                None => format!("{text}{{{claim}: missing}}{after}"),
            }
        })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.head)?;
        self.placeholders.iter().try_for_each(|(claim, after)| write!(f, "{{{claim}}}{after}"))
    }
}

fn escaped(value: &str) -> String {
    value.replace('%', "%25").replace('/', "%2F")
}

impl FromStr for Pattern {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        const BRACES: Invalid = Invalid::new("a placeholder is a claim's name in braces, such as {sub}");
        if text.len() > KEY_BYTES_MAX || text.contains(char::is_control) {
            return Err(Invalid::new("a prefix has at most 1024 bytes, and no control characters"));
        }
        if text.contains('*') || text.contains("${") {
            return Err(Invalid::new(
                "a prefix cannot contain * or $: users/{sub}/ covers all keys below it",
            ));
        }
        let mut parts = text.split('{');
        let head = parts.next().filter(|head| !head.contains('}')).ok_or(BRACES)?;
        let placeholder = |part: &str| match part.split_once('}').ok_or(BRACES)? {
            (claim, after) if claim.is_empty() || claim.contains(' ') || after.contains('}') => Err(BRACES),
            (claim, after) if after.starts_with('/') => Ok((claim.into(), after.into())),
            _ => {
                Err(Invalid::new("a placeholder must be followed by /, or user al could reach alice's keys"))
            }
        };
        Ok(Self { head: head.into(), placeholders: parts.map(placeholder).collect::<Result<_, _>>()? })
    }
}
