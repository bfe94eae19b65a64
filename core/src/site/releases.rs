//! The object `current`, whose compare-and-swap is a deploy or a rollback.
//!
//! A release is named here before its first file is written, and never again once it is dropped. So a folder that was listed,
//! and that a later read of this object does not name, can be deleted.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::versions::ExpiryRule;

/// Its key.
pub const CURRENT: &str = "current";
/// Holds `ID/` with a release's files, and `ID.gz/` with their compressed forms.
pub const FOLDER: &str = "releases/";
/// A node serves what it finds through an older copy for this long.
pub const CURRENT_CACHED_MS: u64 = 1000;
/// The releases that are searched for an asset, which a page in an open tab may still need.
pub(super) const SEARCHED_MAX: usize = 5;

/// Stored as JSON.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Releases {
    /// The live one, and then the others by when they were last live. Empty: the bucket's root is served.
    pub releases: Vec<Release>,
    /// The id of the latest deploy, while it uploads or if it was killed.
    pub pending: Option<String>,
}

/// One complete upload of a site.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[allow(missing_docs, reason = "the names say it")]
pub struct Release {
    /// `NUMBER-RANDOM`.
    pub id: String,
    pub created_unix_ms: u64,
    pub files: u64,
    pub bytes: u64,
    /// The release supplies no assets, although dropping later ones has moved it up the list.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub is_withdrawn: bool,
}

impl Release {
    /// Counts the deploys.
    pub fn number(&self) -> u64 {
        number_in(&self.id).unwrap_or(0)
    }
}

impl Releases {
    /// Names a new release, in place of any that is pending.
    pub fn begin(&mut self, random: u64) -> String {
        let number = self.releases.iter().map(Release::number).max().unwrap_or(0).saturating_add(1);
        self.pending.insert(format!("{number}-{random:016x}")).clone()
    }

    /// Makes a new or a kept release live, and keeps so many.
    pub fn publish(&mut self, release: Release, keep: usize) {
        self.releases.retain(|other| other.id != release.id);
        self.releases.insert(0, Release { is_withdrawn: false, ..release });
        self.releases.truncate(keep);
        self.pending = None;
    }

    /// Takes releases other than the live one off the list, and returns them. No asset that was withdrawn comes back.
    pub fn forget(&mut self, numbers: &[u64]) -> Vec<Release> {
        for release in self.releases.iter_mut().skip(SEARCHED_MAX) {
            release.is_withdrawn = true;
        }
        let after_live = self.releases.len().min(1);
        self.releases.extract_if(after_live.., |release| numbers.contains(&release.number())).collect()
    }

    /// Of those that are older than the live one, the one that was live last. So a release that was rolled back is passed over.
    pub fn previous(&self) -> Option<&Release> {
        let live = self.releases.first()?.number();
        self.releases.iter().find(|release| release.number() < live)
    }

    /// Whether a key is in the folder of any release.
    pub fn has_key(key: &str) -> bool {
        key.strip_prefix(FOLDER).and_then(|rest| number_in(rest.split(['/', '.']).next()?)).is_some()
    }

    /// The site's path of a key in a release's folder. Visitors get such a file only at the site's domain, where the list of
    /// releases decides. So a later deploy withdraws it, also if the bucket stops being a website or the file is restored.
    pub fn path_of(key: &str) -> Option<&str> {
        let (folder, path) = key.strip_prefix(FOLDER)?.split_once('/')?;
        number_in(folder.strip_suffix(".gz").unwrap_or(folder)).map(|_| path)
    }

    /// The key of one of the live release's files. Before the first deploy the bucket's root is live.
    pub fn live_key(&self, path: &str) -> String {
        self.releases.first().map_or_else(|| path.into(), |live| format!("{FOLDER}{}/{path}", live.id))
    }

    /// Whether a deploy has made this folder, and nothing needs it.
    pub fn is_garbage(&self, folder: &str) -> bool {
        let id = folder.trim_start_matches(FOLDER).trim_end_matches('/').trim_end_matches(".gz");
        number_in(id).is_some()
            && self.releases.iter().map(|release| &release.id).chain(&self.pending).all(|kept| kept != id)
    }
}

/// The first of a bucket's rules that would delete the live release, or the list of releases.
pub fn expiring_rule(rules: &[ExpiryRule]) -> Option<&ExpiryRule> {
    let mut deleting =
        rules.iter().filter(|rule| !rule.is_disabled && rule.after_ms.or(rule.on_unix_ms).is_some());
    deleting.find(|rule| [CURRENT, FOLDER].iter().any(|key| key.starts_with(&rule.prefix)))
}

fn number_in(id: &str) -> Option<u64> {
    let (number, random) = id.split_once('-')?;
    number.parse().ok().filter(|_| random.len() == 16 && u64::from_str_radix(random, 16).is_ok())
}
