//! Reads and caches a site's list of releases, and the `_headers` and `_redirects` of the live one.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::record::{Object, Record};
use holdfast_core::site::{CURRENT, CURRENT_CACHED_MS, RULE_FILES, Releases, Rules};
use node_backend::backend::Backend;
use node_settings::document::{Site, SiteContents};
use tokio::time::Instant;

const CACHED_FOR: Duration = Duration::from_millis(CURRENT_CACHED_MS);

/// Reads for one request.
pub(super) struct ContentsReader<'a> {
    pub(super) backend: &'a dyn Backend,
    pub(super) site: &'a Site,
    pub(super) deadline: Instant,
}

impl ContentsReader<'_> {
    /// The node's copy, while it may be used.
    pub(super) fn cached(&self) -> Option<Arc<SiteContents>> {
        self.site.contents.lock().clone().filter(|contents| contents.rules_read_at.elapsed() < CACHED_FOR)
    }

    /// Reads the releases now. The rules are read again once their copy is old, and parsed only if their files have changed.
    pub(super) async fn read(&self) -> Result<Arc<SiteContents>, Error> {
        let read_at = Instant::now();
        let current = present(self.backend.get(self.name(CURRENT)?, self.deadline).await)?;
        // A site at the bucket's root may have a file of this name.
        let releases =
            current.and_then(|current| serde_json::from_slice(&current.body().inline_or_empty()).ok());
        let releases: Releases = releases.unwrap_or_default();
        let contents = Arc::new(match self.cached().filter(|cached| cached.releases == releases) {
            Some(cached) => SiteContents { read_at, releases, rules: cached.rules.clone(), ..*cached },
            None => self.with_rules(releases, read_at).await?,
        });
        let mut cached = self.site.contents.lock();
        if cached.as_ref().is_none_or(|cached| cached.read_at <= read_at) {
            *cached = Some(contents.clone());
        }
        Ok(contents)
    }

    async fn with_rules(&self, releases: Releases, read_at: Instant) -> Result<SiteContents, Error> {
        let [headers, redirects] = RULE_FILES.map(|file| self.name(&releases.live_key(file)));
        let names = [headers?, redirects?];
        let head = async |at: usize| present(self.backend.head(names[at].clone(), self.deadline).await);
        let heads: [_; 2] = try_join(head(0), head(1)).await?.into();
        let rule_hashes = heads.map(|head| head.map(|head| head.hash));
        let known = self.site.contents.lock().clone().filter(|known| known.rule_hashes == rule_hashes);
        let (rules, rule_hashes) = match known {
            Some(known) => (known.rules.clone(), rule_hashes),
            None => self.parse(&names).await?,
        };
        Ok(SiteContents { read_at, releases, rules, rules_read_at: read_at, rule_hashes })
    }

    /// The rules, and the hashes of their files.
    async fn parse(&self, names: &[ObjectName; 2]) -> Result<(Arc<Rules>, [Option<[u8; 32]>; 2]), Error> {
        let get = async |at: usize| present(self.backend.get(names[at].clone(), self.deadline).await);
        let files: [_; 2] = try_join(get(0), get(1)).await?.into();
        let bucket = self.site.bucket.as_str();
        if files.iter().flatten().any(|file| file.body().upload().is_some()) {
            tracing::warn!(bucket, "a website's _headers or _redirects is over 1 MiB, and is skipped");
        }
        let [headers, redirects] =
            files.each_ref().map(|file| file.as_ref().map(|file| file.body().inline_or_empty()));
        let (rules, bad_lines) = Rules::parse([&headers.unwrap_or_default(), &redirects.unwrap_or_default()]);
        if let Some(first) = bad_lines.first() {
            tracing::warn!(bucket, count = bad_lines.len(), %first, "a website has lines that are skipped");
        }
        Ok((Arc::new(rules), files.map(|file| file.map(|file| file.hash))))
    }

    fn name(&self, key: &str) -> Result<ObjectName, Error> {
        Ok(ObjectName::new(&self.site.bucket, key)?)
    }
}

fn present(read: Result<Record, Error>) -> Result<Option<Object>, Error> {
    match read {
        Err(error) if error.code == Code::NotFound => Ok(None),
        record => Ok(record?.object().cloned()),
    }
}
