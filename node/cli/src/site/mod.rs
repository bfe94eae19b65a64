//! `holdfast site`.

mod deploy;
mod drop;
mod folder;

use clap::{Args, Subcommand};
use holdfast::{Client, Code, Error};
use holdfast_core::site::Website;
use holdfast_proto::v1::SiteSettings;
use node_site::Deployer;
use serde_json::json;

use super::failure::Failure;
use super::output::{print_rows, report, time_text};
use super::{Connection, EXIT_CODES};

/// What can be done with a website.
#[derive(Subcommand, Clone, Debug)]
pub enum SiteCommand {
    /// Publish a directory as a new release, all at once. Only changed files are sent
    #[command(after_help = EXIT_CODES)]
    Deploy(deploy::Deploy),
    /// Make an earlier release live again
    #[command(after_help = EXIT_CODES)]
    Rollback {
        #[command(flatten)]
        site: Site,
        /// Its number, from `site list` [default: the older release that was live last]
        release: Option<u64>,
    },
    /// Delete releases that are not live, with all their files
    #[command(after_help = EXIT_CODES)]
    Drop(drop::DropReleases),
    /// List the releases that are kept
    #[command(after_help = EXIT_CODES)]
    List(Site),
}

/// Which website.
#[derive(Args, Clone, Debug)]
pub struct Site {
    /// The site's bucket
    bucket: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Site {
    /// Errors unless visitors would get a release that goes live now.
    async fn served(&self, client: &Client) -> Result<SiteSettings, Failure> {
        let bucket = &self.bucket;
        let Some(site) = client.site_settings(bucket).await? else {
            eprintln!(
                "warning: the node does not tell this key whether bucket {bucket} is served as a website"
            );
            let pages = Website::of(bucket).pages().cloned().collect();
            return Ok(SiteSettings { pages, ..SiteSettings::default() });
        };
        if site.domains.is_empty() {
            return Err(Failure::usage(format!(
                "bucket {bucket} is no longer a website: deploy with an admin key and --domain to serve it again"
            )));
        }
        if let Some(page) = site.denied_pages.first() {
            return Err(Failure::usage(format!(
                "the settings of bucket {bucket} do not let visitors read {page}: an admin must make it public first"
            )));
        }
        Ok(site)
    }
}

impl SiteCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let site = match self {
            Self::Deploy(deploy) => return deploy.run().await,
            Self::Drop(releases) => return releases.run().await,
            Self::Rollback { site, .. } | Self::List(site) => site,
        };
        let client = site.connection.client()?;
        let mut deployer = Deployer::read(&client, &site.bucket).await?;
        let mut kept = deployer.releases.releases.clone();
        let live = kept
            .first()
            .ok_or_else(|| Failure::not_found(format!("bucket {} has no release", site.bucket)))?
            .number();
        kept.sort_by_key(|release| std::cmp::Reverse(release.number()));
        let Self::Rollback { release, .. } = self else {
            let rows = kept.iter().map(|it| {
                json!({ "release": it.number(), "live": it.number() == live, "created": time_text(it.created_unix_ms), "files": it.files, "bytes": it.bytes })
            });
            return print_rows(rows.collect(), &["release", "live", "created", "files", "bytes"], site.json);
        };
        let wanted = release
            .map_or(deployer.releases.previous(), |number| kept.iter().find(|it| it.number() == number));
        let wanted = wanted
            .ok_or_else(|| {
                Failure::not_found("no such earlier release is kept: see `holdfast site list`".to_owned())
            })?
            .clone();
        let number = wanted.number();
        let files = deployer.files_of(&wanted).await?;
        if (files.len() as u64) < wanted.files {
            return Err(Failure::not_found(format!(
                "files of release {number} were deleted: deploy it again"
            )));
        }
        let pages = site.served(&client).await?.pages;
        if let Some(index) = pages.first().filter(|index| !files.contains_key(*index)) {
            return Err(Failure::usage(format!(
                "release {number} has no {index}, which is the site's index page now"
            )));
        }
        for page in pages.iter().filter(|page| !files.contains_key(*page)) {
            eprintln!("warning: release {number} has no {page}, which the site's settings name");
        }
        deployer.publish(wanted, usize::MAX).await.map_err(failure)?;
        report(&if site.json {
            format!("{}\n", json!({ "release": number }))
        } else {
            format!("release {number} is live\n")
        });
        Ok(())
    }
}

fn failure(error: Error) -> Failure {
    match error.code() {
        Code::ConditionFailed(_) => Failure::from(error)
            .saying("another deploy or rollback began meanwhile, so this one was not published".to_owned()),
        Code::OutcomeUnknown => Failure::from(error).with("`holdfast site list` shows which release is live"),
        Code::DiskFull | Code::QuotaExceeded => Failure::from(error).with("Each folder in releases/ is a whole copy: lower --keep, or remove old ones with `holdfast site drop`"),
        _ => Failure::of_settings(error),
    }
}
