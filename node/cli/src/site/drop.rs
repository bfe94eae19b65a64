//! `holdfast site drop`.

use clap::Args;
use holdfast_core::site::FOLDER;
use indicatif::HumanBytes;
use node_site::Deployer;
use serde_json::json;

use super::{Site, failure};
use crate::failure::Failure;
use crate::output::report;

/// What `site drop` takes.
#[derive(Args, Clone, Debug)]
pub struct DropReleases {
    #[command(flatten)]
    site: Site,
    /// Their numbers, from `site list`
    #[arg(required = true, value_name = "RELEASE")]
    releases: Vec<u64>,
    /// Only print what would be deleted
    #[arg(long, conflicts_with = "json")]
    dry_run: bool,
}

impl DropReleases {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.site.connection.client()?;
        let mut deployer = Deployer::read(&client, &self.site.bucket).await?;
        // An interrupted drop has forgotten its releases and left their files, and a restore brings such files back.
        let pruned = if self.dry_run { Vec::new() } else { deployer.prune().await? };
        pruned.iter().for_each(|folder| eprintln!("deleted {folder}"));
        let was_pruned =
            |number: u64| pruned.iter().any(|folder| folder.starts_with(&format!("{FOLDER}{number}-")));
        let described = self.releases.iter().map(|&number| match describe(&deployer, number) {
            Err(_) if was_pruned(number) && !is_kept(&deployer, number) => {
                Ok(format!("the leftover files of release {number}"))
            }
            described => described,
        });
        let described: Vec<String> = described.collect::<Result<_, _>>()?;
        if self.dry_run {
            described.iter().for_each(|release| report(&format!("would delete {release}\n")));
            return Ok(());
        }
        deployer.forget(&self.releases).await.map_err(failure)?;
        let pruned = deployer.prune().await;
        pruned.map_err(|error| Failure::from(error).with("Some of the files are left: run this again"))?;
        match self.site.json {
            true => report(&format!("{}\n", json!({ "dropped": self.releases }))),
            false => described.iter().for_each(|release| report(&format!("deleted {release}\n"))),
        }
        Ok(())
    }
}

fn is_kept(deployer: &Deployer<'_>, number: u64) -> bool {
    deployer.releases.releases.iter().any(|release| release.number() == number)
}

/// Errors unless the release is kept, and not live.
fn describe(deployer: &Deployer<'_>, number: u64) -> Result<String, Failure> {
    let kept = &deployer.releases.releases;
    match kept.iter().position(|release| release.number() == number) {
        None => Err(Failure::not_found(format!("release {number} is not kept: see `holdfast site list`"))),
        Some(0) => Err(Failure::usage(format!("release {number} is live: deploy or roll back first"))),
        Some(at) => {
            Ok(format!("release {number}: {} files ({})", kept[at].files, HumanBytes(kept[at].bytes)))
        }
    }
}
