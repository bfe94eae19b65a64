//! Finds a host's website, and the object that answers one of its paths. `holdfast_core::site` decides.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::limit::Period;
use holdfast_core::site::{Answer, Candidate, Outcome, Request};
use node_access::context::RequestContext;
use node_settings::document::{Site, SiteContents};
use tokio::time::{Instant, timeout};

use super::ObjectApi;
use super::site_contents::ContentsReader;
use crate::opened::Opened;

/// Below the timeout of a read of the settings, so that requests do not wait during an outage.
const ROUTING_WAIT_MAX: Duration = Duration::from_millis(1500);
const DOMAINS_EVERY: Period = Period::of_seconds("reading of domains", 60, 5);

/// A site's answer to one request.
pub struct SiteReply {
    /// What is sent.
    pub found: Found,
    /// The headers that the release's `_headers` gives the path.
    pub headers: Vec<(String, String)>,
}

/// What a site has for a path.
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Found {
    /// An object, and what it means.
    Object(Box<Opened>, Answer),
    /// A rule sends the visitor to `location`, which is visible ASCII.
    Redirect { location: String, status: u16 },
    /// The site has no such file, and no page that says so.
    Nothing,
}

/// Looks up one request in one state of its site.
struct Lookup<'a> {
    api: &'a Arc<ObjectApi>,
    context: &'a RequestContext,
    site: &'a Site,
    contents: &'a SiteContents,
    request: Request<'a>,
}

impl ObjectApi {
    /// By the cached settings. A node's name stays the node's, also if it joined after the site.
    pub fn site(&self, host: &str) -> Option<Arc<Site>> {
        self.settings.last_known().sites.get(host).filter(|_| !self.authorizer.is_node_name(host)).cloned()
    }

    /// Whether [`Self::site`] is right without [`Self::learn_sites`].
    pub fn knows_host(&self, host: &str) -> bool {
        self.settings.is_fresh() || self.authorizer.is_node_name(host)
    }

    /// Answers whether this node has ever read the settings.
    pub async fn learn_sites(&self) -> bool {
        drop(self.settings.for_write(Instant::now() + ROUTING_WAIT_MAX).await);
        self.settings.was_read()
    }

    /// Reports the domains of all sites, now and after each change. Never returns.
    pub async fn follow_domains(&self, report: impl Fn(Vec<String>)) {
        let mut changes = self.settings.changes();
        loop {
            let is_known = self.learn_sites().await;
            if is_known {
                // A standby's domains lead to its primary, so no certificate can be had for them yet.
                let settings = self.settings.last_known();
                let is_served = |host: &&String| {
                    self.site(host).is_some_and(|site| !settings.document.is_standby(&site.bucket))
                };
                report(settings.sites.keys().filter(is_served).cloned().collect());
            }
            drop(
                timeout(
                    if is_known { DOMAINS_EVERY.get() } else { Duration::from_millis(50) },
                    changes.changed(),
                )
                .await,
            );
        }
    }

    /// Answers a visitor.
    pub async fn open_site(
        self: &Arc<Self>,
        context: &RequestContext,
        site: &Site,
        request: Request<'_>,
    ) -> Result<SiteReply, Error> {
        if self.settings.last_known().document.is_standby(&site.bucket) {
            return Err(Error::new(
                Code::Unauthenticated,
                "this website is a mirror's standby until its promotion",
            ));
        }
        let context = &self.authorizer.for_site_visit(context);
        let reader = ContentsReader { backend: &*self.backend, site, deadline: context.deadline };
        let cached = reader.cached();
        if let Some(contents) = &cached {
            let lookup = Lookup { api: self, context, site, contents, request };
            if let Some(found) = lookup.live().await? {
                return Ok(lookup.reply(found));
            }
        }
        let contents = &Box::pin(reader.read()).await?;
        let lookup = Lookup { api: self, context, site, contents, request };
        let is_new = cached.is_none_or(|cached| cached.releases != contents.releases);
        if is_new && let Some(found) = Box::pin(lookup.live()).await? {
            return Ok(lookup.reply(found));
        }
        Ok(lookup.reply(Box::pin(lookup.missing()).await?))
    }
}

impl Lookup<'_> {
    /// The live release's file, or what a forced rule puts in its place. `None`: there is neither.
    async fn live(&self) -> Result<Option<Found>, Error> {
        let matches = self.contents.rules.redirects(&self.request);
        let exact = || self.open_first(self.request.exact(&self.site.settings, &self.contents.releases));
        let Some(forced) = matches.if_present else { return exact().await };
        if matches.if_missing.as_ref() != Some(&forced) && Box::pin(exact()).await?.is_none() {
            return Ok(None);
        }
        Box::pin(self.follow(forced)).await.map(Some)
    }

    /// The answer for a path that the live release lacks.
    async fn missing(&self) -> Result<Found, Error> {
        let releases = &self.contents.releases;
        if let Some(asset) = self.open_first(self.request.earlier(releases)).await? {
            return Ok(asset);
        }
        if let Some(outcome) = self.contents.rules.redirects(&self.request).if_missing {
            return self.follow(outcome).await;
        }
        let substitute = self.open_first(self.request.substitutes(&self.site.settings, releases)).await?;
        Ok(substitute.unwrap_or(Found::Nothing))
    }

    async fn follow(&self, outcome: Outcome) -> Result<Found, Error> {
        let settings = &self.site.settings;
        let releases = &self.contents.releases;
        match outcome {
            Outcome::Redirect { location, status } => Ok(Found::Redirect { location, status }),
            Outcome::Rewrite { path, status } => {
                let mut candidates = self.request.rewritten(settings, releases, &path, status);
                candidates.extend(self.request.not_found(settings, releases));
                Ok(self.open_first(candidates).await?.unwrap_or(Found::Nothing))
            }
        }
    }

    async fn open_first(&self, candidates: Vec<Candidate>) -> Result<Option<Found>, Error> {
        for Candidate { key, answer } in candidates {
            let Ok(name) = ObjectName::new(&self.site.bucket, &key) else { continue };
            match self.api.open(self.context, name).await {
                Err(error) if error.code == Code::NotFound => {}
                opened => return Ok(Some(Found::Object(Box::new(opened?), answer))),
            }
        }
        Ok(None)
    }

    fn reply(&self, found: Found) -> SiteReply {
        SiteReply { found, headers: self.contents.rules.headers(&self.request) }
    }
}
