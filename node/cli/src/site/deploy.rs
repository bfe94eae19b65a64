//! `holdfast site deploy`.

use std::path::PathBuf;

use clap::Args;
use futures_util::{TryStreamExt as _, future};
use holdfast::{Ambient as _, Client, Code, ListOptions, SystemAmbient};
use holdfast_core::access::{BucketPolicy, may_visit, review};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::site::{CURRENT, FOLDER, RULE_FILES, Release, Website, expiring_rule, is_hashed};
use indicatif::HumanBytes;
use node_objects::{parse_bucket_config, with_website};
use node_site::{Deployer, Files, Open, is_full};
use serde_json::json;

use super::folder::{self, Hidden};
use super::{Site, failure};
use crate::failure::Failure;
use crate::output::report;

/// What `site deploy` takes.
#[derive(Args, Clone, Debug)]
pub struct Deploy {
    /// The built site, with its index.html
    #[arg(value_name = "DIRECTORY")]
    folder: PathBuf,
    #[command(flatten)]
    site: Site,
    /// Serve it under these names from now on, and under no other. Needs an admin key [default: the present ones; at first BUCKET.localhost, or
    /// BUCKET if that has a dot]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    domain: Vec<String>,
    /// From now on answer missing pages with this file, as a single-page app needs. Needs an admin key
    #[arg(long, value_name = "FILE")]
    fallback: Option<String>,
    /// The releases to keep, with this one. Older ones are deleted
    #[arg(long, value_name = "COUNT", default_value_t = 5, value_parser = clap::value_parser!(u8).range(2..=100))]
    keep: u8,
    /// Also publish files whose names begin with a dot, except known secrets such as .git, .env and .npmrc
    #[arg(long)]
    include_hidden: bool,
    /// Only print what would be published
    #[arg(long, conflicts_with = "json")]
    dry_run: bool,
}

impl Deploy {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let hidden = if self.include_hidden { Hidden::Published } else { Hidden::Skipped };
        let files = folder::scan(&self.folder, hidden)?;
        folder::check_rules(&self.folder, &files)?;
        let client = self.site.connection.client()?;
        check_level(&client, &files).await?;
        let mut deployer = Deployer::read(&client, &self.site.bucket).await?;
        let (domains, later) =
            self.configure(&client, &files, !deployer.releases.releases.is_empty()).await?;
        if deployer.releases.releases.is_empty() {
            self.warn_of_root_files(&client).await?;
        }
        let live = deployer.live_files().await?;
        let changed = Vec::from_iter(files.iter().filter(|(path, file)| live.get(*path) != Some(file)));
        for (path, _) in changed.iter().filter(|(path, _)| live.contains_key(*path) && is_hashed(path)) {
            eprintln!(
                "warning: {path} has changed, but its name looks hashed, so browsers keep the old file: rename it"
            );
        }
        if self.dry_run {
            changed.iter().for_each(|(path, _)| report(&format!("would publish {path}\n")));
            live.keys()
                .filter(|path| !files.contains_key(*path))
                .for_each(|path| report(&format!("would remove {path}\n")));
            return Ok(());
        }
        let published = self.publish_making_room(&mut deployer, &files, &live).await;
        match deployer.prune().await {
            Ok(folders) => folders
                .iter()
                .filter(|name| !name.ends_with(".gz/"))
                .for_each(|name| eprintln!("deleted {name}")),
            Err(error) if published.is_ok() => {
                eprintln!("warning: old releases stay until the next deploy: {error}");
            }
            Err(_) => {}
        }
        let (number, bytes) =
            (published.map_err(failure)?.number(), changed.iter().map(|(_, (_, size))| size).sum());
        if let Some(site) = later {
            let config = with_website(&self.config(&client).await?, Some(&site), false)
                .map_err(holdfast::Error::from)?;
            self.set(&client, &config)
                .await
                .map_err(|failure| failure.with("The release is live, with the old settings"))?;
        }
        let urls = Vec::from_iter(domains.iter().map(|domain| self.url_of(domain)));
        if live.is_empty() && urls.iter().any(|url| url.starts_with("https:")) {
            eprintln!("note: without ACME, add the site's domain to the nodes' or the proxy's certificate");
        }
        report(&if self.site.json {
            format!(
                "{}\n",
                json!({ "release": number, "files": files.len(), "sent": changed.len(), "sent_bytes": bytes, "urls": urls })
            )
        } else {
            let urls = String::from_iter(urls.iter().map(|url| format!("{url}\n")));
            format!(
                "release {number} is live: {} files, {} sent ({})\n{urls}",
                files.len(),
                changed.len(),
                HumanBytes(bytes)
            )
        });
        Ok(())
    }

    /// On a disk that a killed deploy has filled, no release can begin until its files are gone.
    async fn publish_making_room(
        &self,
        deployer: &mut Deployer<'_>,
        files: &Files,
        live: &Files,
    ) -> Result<Release, holdfast::Error> {
        let published = self.publish(deployer, files, live).await;
        if !published.as_ref().is_err_and(is_full) || !deployer.free_space().await? {
            return published;
        }
        eprintln!("deleted the files of an unfinished deploy");
        let live = deployer.live_files().await?;
        self.publish(deployer, files, &live).await
    }

    /// The same files make no new release, which would push an earlier one out.
    async fn publish(
        &self,
        deployer: &mut Deployer<'_>,
        files: &Files,
        live: &Files,
    ) -> Result<Release, holdfast::Error> {
        let open: Open<'_> =
            &|path| Ok(Box::new(tokio::fs::File::from_std(std::fs::File::open(self.folder.join(path))?)));
        let mut random = [0; 8];
        SystemAmbient.random(&mut random);
        // A lower `--keep` makes room before the upload.
        deployer.releases.releases.truncate(self.keep.into());
        let release = match deployer.releases.releases.first().filter(|_| files == live) {
            Some(same) => same.clone(),
            None => deployer.upload(files, live, open, u64::from_be_bytes(random)).await?,
        };
        deployer.publish(release.clone(), self.keep.into()).await.map(|()| release)
    }

    /// Makes the bucket a website. Answers its domains, and the settings that must wait for the new release, since they would
    /// change the live one. A scoped key can deploy to a live site, but changes no settings.
    async fn configure(
        &self,
        client: &Client,
        files: &Files,
        is_live: bool,
    ) -> Result<(Vec<String>, Option<Website>), Failure> {
        let bucket = &self.site.bucket;
        let config = match self.config(client).await {
            Err(error) if *error.code() == Code::Forbidden => {
                if !is_live || !self.domain.is_empty() || self.fallback.is_some() {
                    return Err(Failure::denied(
                        "a site's first deploy, --domain and --fallback need an admin key".to_owned(),
                    ));
                }
                let site = self.site.served(client).await?;
                self.check_pages(&site.pages, files)?;
                self.check_expiry(site.expiry_rule.as_ref())?;
                return Ok((site.domains, None));
            }
            config => config?,
        };
        let old = parse_bucket_config(&config).map_err(holdfast::Error::from)?;
        let mut site = old.website.clone().unwrap_or_else(|| Website::of(bucket));
        site.fallback = self.fallback.clone().or(site.fallback);
        if !self.domain.is_empty() {
            site.domains.clone_from(&self.domain);
        }
        let config = with_website(&config, Some(&site), true).map_err(holdfast::Error::from)?;
        let new = parse_bucket_config(&config).map_err(holdfast::Error::from)?;
        let site = new.website.as_ref().expect("it was just set");
        self.check_pages(site.pages(), files)?;
        check_readable(&new, bucket, files)?;
        if let Some(domain) = site.domains.iter().find(|domain| {
            self.endpoints().any(|uri| uri.host().is_some_and(|host| host.eq_ignore_ascii_case(domain)))
        }) {
            return Err(Failure::usage(format!(
                "the domain {domain} is the node's name in --endpoint: a website needs a name of its own"
            )));
        }
        self.check_expiry(expiring_rule(&old.undo.expiry).map(|rule| &rule.id))?;
        let publishes = new.public_read && !old.public_read;
        if publishes && old.rules.iter().any(|rule| rule.issuer.is_some()) {
            return Err(Failure::usage(format!(
                "bucket {bucket} has rules for signed-in users, and a website's bucket is public, with every file that is put \
                 there later: use a new one, or set public_read first"
            )));
        }
        if publishes
            && Box::pin(client.list(bucket, Default::default())?.entries()).try_next().await?.is_some()
        {
            return Err(Failure::usage(format!(
                "bucket {bucket} has private objects, and a website's bucket is public: use a new one, or set public_read first"
            )));
        }
        let old_domains = old.website.iter().flat_map(|old| &old.domains);
        for removed in old_domains.filter(|domain| !site.domains.contains(domain)) {
            let kept = [site.domains.join(","), removed.clone()].join(",");
            eprintln!(
                "warning: this deploy removes the domain {removed}, whose visitors then get the console. To keep it: --domain {kept}"
            );
        }
        // New domains come first, so that one that is taken stops the deploy.
        let mut early = old.website.clone().unwrap_or_else(|| site.clone());
        early.domains.extend(Vec::from_iter(
            site.domains.iter().filter(|domain| !early.domains.contains(domain)).cloned(),
        ));
        if self.dry_run {
            review(&old, &new, &[]).changes.iter().for_each(|change| eprintln!("would set {change}"));
        } else if publishes || old.website.as_ref() != Some(&early) {
            self.set(client, &with_website(&config, Some(&early), true).map_err(holdfast::Error::from)?)
                .await?;
        }
        Ok((site.domains.clone(), (early != *site).then(|| site.clone())))
    }

    /// A site that was served from the bucket's root leaves its files there, and no deploy withdraws them.
    async fn warn_of_root_files(&self, client: &Client) -> Result<(), holdfast::Error> {
        let bucket = &self.site.bucket;
        let entries =
            client.list(bucket, ListOptions { delimiter: "/".to_owned(), ..Default::default() })?.entries();
        let others = entries.try_filter(|entry| future::ready(![CURRENT, FOLDER].contains(&entry.name())));
        if let Some(first) = Box::pin(others).try_next().await? {
            eprintln!(
                "warning: the other objects of bucket {bucket}, such as {:?}, stay public under /o/{bucket}/. No deploy removes them",
                first.name()
            );
        }
        Ok(())
    }

    async fn config(&self, client: &Client) -> Result<String, holdfast::Error> {
        Ok(client
            .buckets()
            .await?
            .into_iter()
            .find(|it| it.name == self.site.bucket)
            .map(|it| it.config)
            .unwrap_or_default())
    }

    async fn set(&self, client: &Client, config: &str) -> Result<(), Failure> {
        let changed =
            client.put_bucket(&self.site.bucket, config, false).await.map_err(Failure::of_settings)?;
        changed
            .changes
            .iter()
            .for_each(|change| eprintln!("{}{change}", if change.contains(':') { "set " } else { "" }));
        Ok(())
    }

    fn check_pages<'a>(
        &self,
        pages: impl IntoIterator<Item = &'a String>,
        files: &Files,
    ) -> Result<(), Failure> {
        let missing = pages.into_iter().find(|page| !files.contains_key(*page));
        missing.map_or(Ok(()), |page| {
            Err(Failure::usage(format!(
                "{} has no {page}: deploy the directory that the build writes",
                self.folder.display()
            )))
        })
    }

    fn check_expiry(&self, expiry_rule: Option<&String>) -> Result<(), Failure> {
        let bucket = &self.site.bucket;
        expiry_rule.map_or(Ok(()), |id| {
            Err(Failure::usage(format!(
                "the expiry rule {id:?} of bucket {bucket} would delete the live site"
            )))
        })
    }

    fn endpoints(&self) -> impl Iterator<Item = http::Uri> {
        self.site.connection.endpoint.iter().filter_map(|url| url.parse().ok())
    }

    /// A site is served on the nodes' client port.
    fn url_of(&self, domain: &str) -> String {
        let uri = self.endpoints().next().unwrap_or_default();
        format!(
            "{}://{domain}{}/",
            uri.scheme_str().unwrap_or("http"),
            uri.port().map(|port| format!(":{port}")).unwrap_or_default()
        )
    }
}

/// An older node would ignore `_headers` and `_redirects`, and publish them.
async fn check_level(client: &Client, files: &Files) -> Result<(), Failure> {
    let Some(name) = RULE_FILES.iter().find(|name| files.contains_key(**name)) else { return Ok(()) };
    if client.feature_level().await? >= FeatureLevel::MERGE.number() {
        return Ok(());
    }
    Err(Failure::usage(format!("{name} needs feature level 5: upgrade every node first, or remove the file")))
}

/// Errors unless visitors may read the pages that the settings name, and warns of other files that they may not. `[[public]]` tables can deny either.
fn check_readable(policy: &BucketPolicy, bucket: &str, files: &Files) -> Result<(), Failure> {
    let is_denied = |path: &&String| !may_visit(policy, bucket, path);
    if let Some(page) = policy.website.iter().flat_map(Website::pages).find(is_denied) {
        return Err(Failure::usage(format!(
            "the [[public]] tables of bucket {bucket} do not let visitors read {page}: allow read on {FOLDER}*"
        )));
    }
    let denied =
        Vec::from_iter(files.keys().filter(is_denied).filter(|path| !RULE_FILES.contains(&path.as_str())));
    if let Some(first) = denied.first() {
        eprintln!(
            "warning: the bucket's [[public]] tables keep visitors from {} of the files, such as {first}",
            denied.len()
        );
    }
    Ok(())
}
