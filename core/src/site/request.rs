//! The objects that may answer a visitor's request, in the order in which they are tried.

use alloc::string::String;
use alloc::vec::Vec;

use super::assets::{extension, is_asset, is_code, is_compressed};
use super::releases::SEARCHED_MAX;
use super::{CURRENT, FOLDER, RULE_FILES, Releases, Website};

/// What matters of a request.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The site's domain that it names, in lower case.
    pub host: &'a str,
    /// Decoded, without its first slash.
    pub path: &'a str,
    /// As it came, without its question mark.
    pub query: &'a str,
    /// Whether the browser will show it as a page. `None`: it does not say.
    pub is_navigation: Option<bool>,
    /// It takes gzip.
    pub takes_gzip: bool,
}

/// What an object means if it exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer {
    /// It is the path's own file.
    File,
    /// The path is a folder, and needs its final slash for relative links to work.
    Folder,
    /// The path is a page, and must lose its final slash for relative links to work.
    Page,
    /// It stands in for the path, with this status.
    Substitute(u16),
}

/// One object to try.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Candidate {
    pub key: String,
    pub answer: Answer,
}

impl Request<'_> {
    /// The live release's files for this path. A cached `releases` will do.
    pub fn exact(&self, site: &Website, releases: &Releases) -> Vec<Candidate> {
        let file = |name: &[&str], answer| self.forms(releases, 0, &name.concat(), answer);
        if self.path.is_empty() || self.path.ends_with('/') {
            let page = self.path.strip_suffix('/').map(|page| file(&[page, ".html"], Answer::Page));
            return file(&[self.path, &site.index], Answer::File).chain(page.into_iter().flatten()).collect();
        }
        let pages = (!is_code(self.path) || self.is_page()).then(|| {
            file(&[self.path, ".html"], Answer::File)
                .chain(file(&[self.path, "/", &site.index], Answer::Folder))
        });
        file(&[self.path], Answer::File).chain(pages.into_iter().flatten()).collect()
    }

    /// The asset in earlier releases. `releases` must have been read after the request came: another node may have served a newer
    /// page. Other files end with their release, so that a deploy withdraws them.
    pub fn earlier(&self, releases: &Releases) -> Vec<Candidate> {
        if self.is_page() || !is_asset(self.path) {
            return Vec::new();
        }
        (1..SEARCHED_MAX).flat_map(|nth| self.forms(releases, nth, self.path, Answer::File)).collect()
    }

    /// The live release's files for the `path` that a rule rewrites this request to.
    pub fn rewritten(&self, site: &Website, releases: &Releases, path: &str, status: u16) -> Vec<Candidate> {
        let found = Request { path, ..*self }.exact(site, releases);
        found.into_iter().map(|found| Candidate { answer: Answer::Substitute(status), ..found }).collect()
    }

    /// What stands in for a missing file: the fallback for a page, and then the page that says so.
    pub fn substitutes(&self, site: &Website, releases: &Releases) -> Vec<Candidate> {
        let fallback = site.fallback.iter().filter(|_| self.is_page());
        let fallback = fallback.flat_map(|page| self.forms(releases, 0, page, Answer::Substitute(200)));
        fallback.chain(self.not_found(site, releases)).collect()
    }

    /// The page that says that a file is missing.
    pub fn not_found(&self, site: &Website, releases: &Releases) -> Vec<Candidate> {
        self.forms(releases, 0, site.not_found.as_deref().unwrap_or("404.html"), Answer::Substitute(404))
            .collect()
    }

    /// Whether the path itself is that of a page. A page that stands in for another kind of file must not be cached as that.
    pub fn names_page(&self) -> bool {
        matches!(extension(self.path), "" | "html" | "htm")
    }

    /// Whether a page is wanted.
    pub(super) fn is_page(&self) -> bool {
        self.is_navigation.unwrap_or(self.names_page())
    }

    /// The bucket's root counts as the release before the first.
    fn forms(
        &self,
        Releases { releases, pending }: &Releases,
        nth: usize,
        path: &str,
        answer: Answer,
    ) -> impl Iterator<Item = Candidate> + use<> {
        let is_deployed = pending.is_some() || !releases.is_empty();
        // Releases outlast a deleted `current`.
        let is_own =
            Releases::path_of(path).is_some() || is_deployed && (path == CURRENT || path.starts_with(FOLDER));
        let is_root = nth == releases.len() && nth <= 1 && releases.iter().all(|live| live.number() == 1);
        let keys = match releases.get(nth) {
            _ if RULE_FILES.contains(&path) => [None, None],
            Some(release) if nth > 0 && release.is_withdrawn => [None, None],
            Some(release) => {
                let key = |form| [FOLDER, &release.id, form, path].concat();
                [(self.takes_gzip && is_compressed(path)).then(|| key(".gz/")), Some(key("/"))]
            }
            None => [None, (is_root && !is_own).then(|| path.into())],
        };
        keys.into_iter().flatten().map(move |key| Candidate { key, answer })
    }
}
