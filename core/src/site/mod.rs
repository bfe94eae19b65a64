//! Static websites: which object answers a path, and which releases a bucket keeps.

mod assets;
mod headers;
mod pattern;
mod redirects;
mod releases;
mod request;
mod rules;

use alloc::string::String;
use alloc::vec::Vec;

pub use assets::{is_compressed, is_hashed, sniffed_type};
pub use redirects::{Matches, Outcome};
pub use releases::{CURRENT, CURRENT_CACHED_MS, FOLDER, Release, Releases, expiring_rule};
pub use request::{Answer, Candidate, Request};
pub use rules::{BadLine, RULE_FILE_BYTES_MAX, RULE_FILES, Rules};

/// A bucket's `[website]`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Website {
    /// In lower case. There is at least one.
    pub domains: Vec<String>,
    /// The file that answers for its folder.
    pub index: String,
    /// The page of a single-page app, which answers for any missing page.
    pub fallback: Option<String>,
    /// The page that is sent with the status 404. `None`: `404.html`.
    pub not_found: Option<String>,
}

impl Website {
    /// That of a bucket for which nothing was said. As in S3, its name may be its domain.
    pub fn of(bucket: &str) -> Self {
        let domain = if bucket.contains('.') { bucket.into() } else { [bucket, ".localhost"].concat() };
        Self { domains: [domain].into(), index: "index.html".into(), fallback: None, not_found: None }
    }

    /// The paths of the pages that the settings name, which every release needs.
    pub fn pages(&self) -> impl Iterator<Item = &String> {
        [&self.index].into_iter().chain(&self.fallback).chain(&self.not_found)
    }
}

/// Whether a site can have this host name. Addresses and single labels are left to the nodes.
pub fn is_domain(host: &str) -> bool {
    let is_label = |label: &str| {
        (1..64).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    host.rsplit_once('.').is_some_and(|(_, top)| top.starts_with(char::is_alphabetic))
        && host.len() < 254
        && host.split('.').all(is_label)
}
