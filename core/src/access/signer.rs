//! A signer's URLs: how long they last, and what their MAC covers. `CreateSignerResponse` in access.proto has the format.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::error::Invalid;
use crate::image::ImageOptions;
use crate::term::Version;

const HOUR_S: u64 = 3600;
const DAY_S: u64 = 24 * HOUR_S;
/// As for a signed URL.
const LIFETIME_S_MAX: u64 = 7 * DAY_S;
/// The lifetime of a URL that is signed through a grant. Its recipient may show the files in a page, but not share them further.
pub const LENT_LIFETIME_S_MAX: u64 = HOUR_S;
const LENT_WINDOW_S_MAX: u64 = HOUR_S / 4;

/// What a URL asks of its object.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// `None`: the current one.
    pub version: Option<Version>,
    /// Empty: the original.
    pub image: ImageOptions,
}

/// When a signer's URLs change and end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SignerTerm {
    /// From then on a new call gets the next term.
    pub renews_unix_ms: u64,
    /// The URLs stop working.
    pub expires_unix_ms: u64,
}

impl View {
    /// The MAC of a URL for `key`, under a signer's secret. No part can contain the separator.
    pub fn mac(&self, secret: &[u8; 32], key: &str) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new_keyed(secret);
        hasher.update(key.as_bytes());
        for value in [self.version_text()].iter().chain(&self.image.values()) {
            hasher.update(b"\0").update(value.as_bytes());
        }
        hasher.finalize()
    }

    /// With `token`, as the end of a URL: empty, or beginning with `?`.
    pub fn query_with(&self, token: &str) -> String {
        let named = |name: &str, value: &str| {
            if value.is_empty() { String::new() } else { format!("{name}={value}") }
        };
        let parts = [named("token", token), named("version", &self.version_text()), self.image.to_query()];
        let query = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("&");
        if query.is_empty() { query } else { format!("?{query}") }
    }

    fn version_text(&self) -> String {
        self.version.map(|version| version.to_text()).unwrap_or_default()
    }
}

/// The MAC of a folder's URL, under a signer's secret. No key is empty, so it is never that of a [`View`].
pub fn folder_mac(secret: &[u8; 32], folder: &str) -> blake3::Hash {
    blake3::Hasher::new_keyed(secret).update(b"\0folder\0").update(folder.as_bytes()).finalize()
}

impl SignerTerm {
    /// As [`Self::new`], but shortened for a signer that reads through a grant.
    pub fn lent(now_unix_ms: u64, expires_in_s: u64, window_s: u64, phase: u64) -> Result<Self, Invalid> {
        let lifetime_s = if expires_in_s == 0 { HOUR_S } else { expires_in_s }.min(LENT_LIFETIME_S_MAX);
        let window_s = if window_s == 0 { lifetime_s } else { window_s }.min(LENT_WINDOW_S_MAX);
        Self::new(now_unix_ms, lifetime_s, window_s, phase)
    }

    /// The same for all calls within one window. `phase` shifts the windows, so that not all users' URLs change at once.
    /// A lifetime or window of 0 is the default.
    pub fn new(now_unix_ms: u64, expires_in_s: u64, window_s: u64, phase: u64) -> Result<Self, Invalid> {
        if expires_in_s.max(window_s) > LIFETIME_S_MAX {
            return Err(Invalid::new("a signer's lifetime and its window are at most 7 days each"));
        }
        let (lifetime_s, window_s) = match (expires_in_s, window_s) {
            (0, 0) => (HOUR_S, DAY_S),
            (0, window_s) => (HOUR_S, window_s),
            (lifetime_s, 0) => (lifetime_s, lifetime_s.min(DAY_S)),
            given => given,
        };
        let window_ms = 1000 * window_s;
        let into_window_ms = (now_unix_ms % window_ms + phase % window_ms) % window_ms;
        let renews_unix_ms = now_unix_ms.saturating_add(window_ms - into_window_ms);
        Ok(Self { renews_unix_ms, expires_unix_ms: renews_unix_ms.saturating_add(1000 * lifetime_s) })
    }
}
