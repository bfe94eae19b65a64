//! Finds a host's website, and the object that answers one of its paths. `holdfast_core::site` decides.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::limit::Period;
use holdfast_core::site::{Answer, CURRENT, CURRENT_CACHED_MS, Candidate, Releases, Request};
use node_access::context::RequestContext;
use node_backend::request::object_of;
use node_settings::document::Site;
use tokio::time::{Instant, timeout};

use super::ObjectApi;
use crate::opened::Opened;

/// Below the timeout of a read of the settings, so that requests do not wait during an outage.
const ROUTING_WAIT_MAX: Duration = Duration::from_millis(1500);
const DOMAINS_EVERY: Period = Period::of_seconds("reading of domains", 60, 5);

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

    /// `None`: it has no such file, and no page that says so.
    pub async fn open_site(
        self: &Arc<Self>,
        context: &RequestContext,
        site: &Site,
        request: Request<'_>,
    ) -> Result<Option<(Opened, Answer)>, Error> {
        if self.settings.last_known().document.is_standby(&site.bucket) {
            return Err(Error::new(
                Code::Unauthenticated,
                "this website is a mirror's standby until its promotion",
            ));
        }
        // The bucket's `cors_origins` need not list the site itself.
        let context = &self.authorizer.for_any_page(context);
        let cached = site
            .releases
            .lock()
            .clone()
            .filter(|(at, _)| at.elapsed() < Duration::from_millis(CURRENT_CACHED_MS));
        if let Some((_, cached)) = &cached
            && let found @ Some(_) =
                self.open_first(context, site, request.exact(&site.settings, cached)).await?
        {
            return Ok(found);
        }
        let releases = Box::pin(self.read_releases(context, site)).await?;
        let is_new = cached.is_none_or(|(_, cached)| cached != releases);
        let exact = if is_new { request.exact(&site.settings, &releases) } else { Vec::new() };
        self.open_first(context, site, [exact, request.substitutes(&site.settings, &releases)].concat()).await
    }

    async fn read_releases(&self, context: &RequestContext, site: &Site) -> Result<Arc<Releases>, Error> {
        let began = Instant::now();
        let releases = match self.backend.get(ObjectName::new(&site.bucket, CURRENT)?, context.deadline).await
        {
            Err(error) if error.code == Code::NotFound => Arc::default(),
            // A site at the bucket's root may have a file of this name.
            record => Arc::<Releases>::new(
                serde_json::from_slice(&object_of(&record?)?.body().inline_or_empty()).unwrap_or_default(),
            ),
        };
        let mut cached = site.releases.lock();
        if cached.as_ref().is_none_or(|(at, _)| *at <= began) {
            *cached = Some((began, releases.clone()));
        }
        Ok(releases)
    }

    async fn open_first(
        self: &Arc<Self>,
        context: &RequestContext,
        site: &Site,
        candidates: Vec<Candidate>,
    ) -> Result<Option<(Opened, Answer)>, Error> {
        for Candidate { key, answer } in candidates {
            let Ok(name) = ObjectName::new(&site.bucket, &key) else { continue };
            match self.open(context, name).await {
                Err(error) if error.code == Code::NotFound => {}
                opened => return Ok(Some((opened?, answer))),
            }
        }
        Ok(None)
    }
}
