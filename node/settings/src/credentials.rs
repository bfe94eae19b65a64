//! S3 credentials that an operator has chosen: the root user's, and those imported from another store.

use std::collections::BTreeSet;
use std::fmt;

use holdfast_core::error::Invalid;
use serde::{Deserialize, Serialize};

/// Whoever sees one presigned URL can guess its secret offline.
const STRONG_CHARS_MIN: usize = 16;
const STRONG_DISTINCT_CHARS_MIN: usize = 6;
/// Parts of the secrets in tutorials, which add nothing to a secret's length.
const WELL_KNOWN: [&str; 9] = [
    "wjalrxutnfemi/k7mdeng/bpxrficy",
    "example",
    "minio",
    "holdfast",
    "admin",
    "password",
    "secret",
    "change",
    "12345678",
];

/// An access key id with its secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credentials {
    pub id: String,
    pub secret: String,
}

/// What an access key id stands for.
pub struct S3Key {
    /// Requests are signed with it.
    pub secret: String,
    /// The bearer token with the same rights.
    pub token: String,
}

impl Credentials {
    /// Checks their form. An error never quotes the secret.
    pub fn new(id: &str, secret: &str) -> Result<Self, Invalid> {
        if !(3..=128).contains(&id.len())
            || !id.bytes().all(|byte| byte.is_ascii_graphic() && !b",:\"'".contains(&byte))
        {
            return Err(Invalid::new(
                "an access key id has 3 to 128 visible ASCII characters, without commas, colons or quotes",
            ));
        }
        if !(8..=256).contains(&secret.len()) || secret.contains(char::is_control) || secret.trim() != secret
        {
            return Err(Invalid::new(
                "a secret has 8 to 256 bytes, without control characters or spaces at its ends",
            ));
        }
        Ok(Self { id: id.to_owned(), secret: secret.to_owned() })
    }

    /// Whether the secret also fits an `Authorization` header.
    pub fn is_token(&self) -> bool {
        self.secret.bytes().all(|byte| byte.is_ascii_graphic())
    }

    /// Errors if the secret is easy to guess, and the node `is_exposed` beyond loopback.
    pub fn check_strength(&self, is_exposed: bool) -> Result<(), Invalid> {
        let id = self.id.to_lowercase();
        let own = WELL_KNOWN
            .into_iter()
            .fold(self.secret.to_lowercase().replace(&id, ""), |rest, known| rest.replace(known, ""));
        if is_exposed
            && (own.chars().count() < STRONG_CHARS_MIN
                || BTreeSet::from_iter(own.chars()).len() < STRONG_DISTINCT_CHARS_MIN)
        {
            return Err(Invalid::new(
                "the secret is too weak for a node that is reachable beyond loopback: it needs 16 random characters, as from `openssl rand -hex 16`",
            ));
        }
        Ok(())
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("id", &self.id).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guessable_secrets_pass_only_on_loopback() {
        let passes = |secret| {
            [false, true].map(|is_exposed| {
                Credentials::new("the-shop-uploader", secret).unwrap().check_strength(is_exposed).is_ok()
            })
        };
        for weak in [
            "minioadmin",
            "minio-secret-key-change-me",
            "the-shop-uploader1",
            "abababababababababab",
            "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
        ] {
            assert_eq!(passes(weak), [true, false], "{weak}");
        }
        assert_eq!(passes("3fa91c07be52d846"), [true, true]);
    }
}
