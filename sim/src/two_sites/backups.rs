//! Generations in memory, and the real restore of one into the primary or into a new cluster.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use node_backup::{
    Archive, Entry, Error, GrantPage, Lineage, Observer, Progress, RestoreOptions, Restored, Scope,
    SharingKind, Sibling, Siblings, Summary,
};

use super::record::Known;
use super::site::{Site, Stored, bodies};
use super::{BUCKETS, Checked, History, ensure, unexpected};
use crate::fired::fire;
use crate::random::Random;

#[derive(Default)]
pub(super) struct Backups(Vec<Generation>);

struct Generation {
    name: String,
    summary: Summary,
    settings: String,
    entries: Vec<Entry>,
    bodies: BTreeMap<[u8; 32], Bytes>,
    grants: Vec<GrantPage>,
    links: Vec<GrantPage>,
    objects: Vec<Stored>,
    known: Known,
}

struct Chosen<'a> {
    /// The generations up to the chosen one, including it.
    so_far: &'a [Generation],
    /// The chosen generation, and those after it.
    onwards: &'a [Generation],
}

/// The objects that a dry run has named.
#[derive(Default)]
struct Planned(RefCell<Vec<String>>);

impl Backups {
    /// A standby lacks the credentials, so only a primary is backed up.
    pub(super) async fn add(&mut self, site: &Site) -> Checked {
        if !site.standbys().await?.is_empty() {
            return Ok(());
        }
        let client = site.web.streaming();
        client.use_attributes();
        let mut generation = Generation {
            name: self.0.len().to_string(),
            summary: Summary::default(),
            settings: client.export_settings("").await.map_err(unexpected)?,
            entries: Vec::new(),
            bodies: BTreeMap::new(),
            grants: Vec::new(),
            links: Vec::new(),
            objects: site.objects().await?,
            known: site.known.clone(),
        };
        let previous = self.0.last().and_then(|it| it.summary.lineage.as_ref());
        generation.summary.lineage =
            Lineage::next(&client, previous, "the only folder", &generation.settings)
                .await
                .map_err(unexpected)?;
        generation.summary.finished_unix_ms = u64::MAX;
        for bucket in std::collections::BTreeSet::from(BUCKETS) {
            for version in
                client.versions_under(bucket, "").try_collect::<Vec<_>>().await.map_err(unexpected)?
            {
                if !version.delete_marker {
                    let object = client
                        .get_version(bucket, &version.info.key, &version.version_id, Default::default())
                        .await;
                    generation.bodies.insert(version.info.hash, object.map_err(unexpected)?.body);
                }
                generation.entries.push(Entry::of(bucket, version));
            }
            let (records, _) = client.export_grants(bucket, "", String::new()).await.map_err(unexpected)?;
            generation.summary.grants += records.len() as u64;
            generation.grants.push((bucket.to_owned(), records));
            let (records, _) = client.export_shares(bucket, "", String::new()).await.map_err(unexpected)?;
            generation.summary.links += records.len() as u64;
            generation.links.push((bucket.to_owned(), records));
        }
        self.0.push(generation);
        Ok(())
    }
}

impl Generation {
    fn as_sibling(&self) -> Sibling {
        Sibling {
            name: self.name.clone(),
            scope: self.summary.scope.clone(),
            has_objects: !self.entries.is_empty(),
            era: self.summary.era(),
            settings: Ok(self.settings.clone()),
        }
    }
}

impl History {
    /// Restores any generation into a `new` cluster, or else into the primary.
    pub(super) async fn restore(&mut self, mut new: Option<Site>, random: &mut Random) -> Checked {
        let index = random.index(self.backups.0.len());
        let chosen = Chosen { so_far: &self.backups.0[..=index], onwards: &self.backups.0[index..] };
        let is_new = new.is_some();
        let site = new.as_mut().unwrap_or(&mut self.sites[0]);
        if !site.standbys().await?.is_empty() {
            return Ok(());
        }
        let options = RestoreOptions {
            overwrite: random.one_in(2),
            grants: random.one_in(4),
            links: random.fork("links").one_in(4),
            publish: random.fork("publish").one_in(2),
            ..Default::default()
        };
        let before = site.objects().await?;
        // Restoring a bucket into the cluster that has deleted it asks for its settings.
        let deleted = if is_new { Vec::new() } else { site.deleted_buckets().await? };
        let planned = Planned::default();
        let preview =
            run(site, &chosen, RestoreOptions { dry_run: true, ..options.clone() }, &planned).await?;
        ensure(site.objects().await? == before, "preview", || {
            "the dry run of a restore has changed objects".to_owned()
        })?;
        let done = run(site, &chosen, options.clone(), &planned).await?;
        let [shown, made] = [&preview, &done].map(|it| {
            (it.restored + it.newer, it.failed, &it.settings, &it.changes, it.grants.len(), it.links.len())
        });
        // No listing shows that a purged version has used an id up.
        let saved = chosen.onwards[0].objects.iter();
        let blocked = saved.filter(|it| it.id != "null" && site.has_purged(&it.key, &before)).count() as u64;
        let is_as_counted = (done.restored..=done.restored + blocked).contains(&preview.restored);
        ensure(shown == made && is_as_counted, "preview", || {
            format!("a restore announced {preview:?}, and did {done:?}")
        })?;
        fire("sites-restored", done.restored);
        let after = site.objects().await?;
        let left = bodies(&after);
        for stored in before.iter().filter(|stored| stored.body.is_some_and(|body| !left.contains(&body))) {
            let is_listed = planned.0.borrow().contains(&format!("{}/{}", stored.bucket, stored.key));
            ensure(is_listed, "lost", || format!("a restore has removed {stored:?}"))?;
            site.released.extend(stored.body);
        }
        site.released.retain(|body| !left.contains(body));
        check_none_hidden(&before, &after)?;
        if is_new {
            ensure(after == chosen.onwards[0].objects, "equal", || {
                format!("{after:?} were restored of {:?}", chosen.onwards[0].objects)
            })?;
            site.known.extend(self.backups.0.iter().flat_map(|generation| &generation.known));
        } else {
            let published = site.published().await?;
            for stored in published.iter().filter(|_| !options.publish) {
                let was_public = stored.body.is_none_or(|body| self.record.public.contains(&body));
                ensure(was_public, "published", || {
                    format!("a restore has published the private {stored:?}")
                })?;
            }
            self.record.public.extend(bodies(&published));
        }
        for item in done
            .settings
            .iter()
            .filter(|item| item.restored && deleted.iter().any(|name| item.name.ends_with(name)))
        {
            self.record.accept(&mut site.known, &item.name);
        }
        for (_, link) in &done.links {
            self.record.accept(&mut site.known, &link.id);
        }
        for (_, grant) in &done.grants {
            self.record.accept(&mut site.known, &grant.id);
        }
        self.record.check_withdrawals(site).await
    }
}

/// A key that had a current object before a restore has one after it.
fn check_none_hidden(before: &[Stored], after: &[Stored]) -> Checked {
    let is_live = |stored: &&Stored| stored.is_current && stored.body.is_some();
    before.iter().filter(is_live).try_for_each(|old| {
        let stays = after.iter().filter(is_live).any(|new| new.bucket == old.bucket && new.key == old.key);
        ensure(stays, "lost", || format!("a restore has put a delete marker over {old:?}"))
    })
}

async fn run(
    site: &Site,
    chosen: &Chosen<'_>,
    options: RestoreOptions,
    planned: &Planned,
) -> Checked<Restored> {
    let parse = |config: &str| node::objects::parse_bucket_config(config).ok();
    let done = Box::pin(node_backup::restore(&site.web.streaming(), chosen, &options, parse, planned)).await;
    tracing::info!(%site, later = chosen.onwards.len() - 1, ?options, ?done, "a restore");
    done.map_err(unexpected)
}

impl Archive for Chosen<'_> {
    fn name(&self) -> &str {
        &self.onwards[0].name
    }

    fn summary(&self) -> &Summary {
        &self.onwards[0].summary
    }

    fn settings(&self) -> Result<String, Error> {
        Ok(self.onwards[0].settings.clone())
    }

    fn so_far(&self) -> Result<Siblings<'_>, Error> {
        Ok(Box::new(self.so_far.iter().map(Generation::as_sibling)))
    }

    fn later(&self) -> Result<Siblings<'_>, Error> {
        Ok(Box::new(self.onwards[1..].iter().map(Generation::as_sibling)))
    }

    fn entries(&self) -> Result<Box<dyn Iterator<Item = Result<Entry, Error>> + '_>, Error> {
        Ok(Box::new(self.onwards[0].entries.iter().cloned().map(Ok)))
    }

    fn sharing(
        &self,
        kind: SharingKind,
    ) -> Result<Box<dyn Iterator<Item = Result<GrantPage, Error>> + '_>, Error> {
        let pages = match kind {
            SharingKind::Grants => &self.onwards[0].grants,
            SharingKind::Links => &self.onwards[0].links,
        };
        Ok(Box::new(pages.iter().cloned().map(Ok)))
    }

    fn body(&self, entry: &Entry) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        Ok(stream::iter(self.onwards[0].bodies.get(entry.hash().as_bytes()).cloned().map(Ok)).boxed())
    }

    fn newest_with(&self, _: &Scope) -> Option<String> {
        None
    }
}

impl Observer for Planned {
    fn on_progress(&self, _: Progress) {}

    fn on_warning(&self, text: &str) {
        tracing::info!(text, "a restore warns");
    }

    fn on_failure(&self, text: &str) {
        tracing::info!(text, "a restore fails");
    }

    fn on_planned(&self, name: &str) {
        self.0.borrow_mut().push(name.to_owned());
    }
}
