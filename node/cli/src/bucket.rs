//! `node bucket`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use holdfast::BucketChange;
use holdfast_core::access::review;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use node_objects::parse_bucket_config;
use serde_json::json;

use super::{Connection, read_text};
use crate::failure::Failure;
use crate::output::{print, print_json, print_rows, report, time_text};

/// The commands on buckets.
#[derive(Subcommand, Clone, Debug)]
pub enum BucketCommand {
    /// Create a bucket; without a file, users may do nothing in it
    Create {
        #[command(flatten)]
        bucket: Shown,
        /// Settings and rules, in TOML or JSON
        file: Option<PathBuf>,
    },
    /// Replace a bucket's settings and rules, creating it if needed, and print what changed
    Set {
        #[command(flatten)]
        bucket: Shown,
        /// Settings and rules, in TOML or JSON
        file: PathBuf,
        /// Only print what would change
        #[arg(long)]
        dry_run: bool,
    },
    /// Print a bucket's settings and rules
    Show(Shown),
    /// List the buckets that were created or hold an object
    #[command(alias = "ls")]
    List(Listed),
    /// Delete an empty bucket
    #[command(alias = "rm")]
    Delete(Named),
}

/// A command on one bucket, key or issuer.
#[derive(Args, Clone, Debug)]
pub struct Named {
    /// Its name or id
    pub(super) name: String,
    #[command(flatten)]
    pub(super) connection: Connection,
}

/// A command that lists.
#[derive(Args, Clone, Debug)]
pub struct Listed {
    /// Print JSON
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) connection: Connection,
}

/// A command that prints something of one bucket.
#[derive(Args, Clone, Debug)]
pub struct Shown {
    /// Its name
    name: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl BucketCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Create { bucket, file } => {
                bucket.put(&file.as_deref().map(read_config).transpose()?.unwrap_or_default(), true).await
            }
            Self::Set { bucket, file, dry_run: true } => bucket.preview(&read_config(file)?).await,
            Self::Set { bucket, file, .. } => bucket.put(&read_config(file)?, false).await,
            Self::Delete(Named { name, connection }) => {
                connection.client()?.delete_bucket(name).await.map_err(Failure::of_settings)
            }
            Self::Show(Shown { name, json, connection }) => {
                let (buckets, standbys) = connection.client()?.buckets_and_standbys().await?;
                match buckets.iter().find(|bucket| bucket.name == *name) {
                    Some(bucket) if *json => print_json(&row(bucket, &standbys)),
                    Some(bucket) => print(bucket.config.as_bytes()),
                    None => Err(Failure::of_settings(
                        Error::new(Code::NotFound, "there is no such bucket").into(),
                    )),
                }
            }
            Self::List(Listed { json, connection }) => {
                let (buckets, standbys) = connection.client()?.buckets_and_standbys().await?;
                let rows = buckets.iter().map(|bucket| row(bucket, &standbys)).collect();
                let mut columns = vec!["name", "created", "public_read", "rules", "acl", "object_acls"];
                columns.extend(standbys.first().map(|_| "standby"));
                print_rows(rows, &columns, *json)
            }
        }
    }
}

impl Shown {
    async fn put(&self, config: &str, create_only: bool) -> Result<(), Failure> {
        let changed = self.connection.client()?.put_bucket(&self.name, config, create_only).await;
        let BucketChange { changes, warnings, .. } = changed.map_err(Failure::of_settings)?;
        self.report(&changes, &warnings);
        Ok(())
    }

    /// Prints what [`Self::put`] would, as far as the bucket's own settings and the issuers tell.
    async fn preview(&self, config: &str) -> Result<(), Failure> {
        BucketName::new(&self.name).map_err(holdfast::Error::from)?;
        let client = self.connection.client()?;
        let known = client.buckets().await?.into_iter().find(|bucket| bucket.name == self.name);
        let parse = |config: &str| parse_bucket_config(config).map_err(holdfast::Error::from);
        let old = parse(known.as_ref().map_or("", |bucket| &bucket.config))?;
        let new = parse(config)?;
        old.undo.check_successor(&new.undo).map_err(holdfast::Error::from)?;
        let issuers = client.issuers().await?;
        let mut review =
            review(&old, &new, &Vec::from_iter(issuers.iter().map(|issuer| issuer.name.as_str())));
        if known.is_none() {
            review.changes.insert(0, format!("created bucket {}", self.name));
        }
        self.report(&review.changes, &review.warnings);
        eprintln!("This was a dry run: nothing has changed.");
        Ok(())
    }

    fn report(&self, changes: &[String], warnings: &[String]) {
        if self.json {
            report(&format!("{}\n", json!({ "changes": changes, "warnings": warnings })));
        } else {
            changes.iter().for_each(|change| report(&format!("{change}\n")));
        }
        warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    }
}

fn row(bucket: &holdfast::Bucket, standbys: &[String]) -> serde_json::Value {
    let policy = parse_bucket_config(&bucket.config).ok();
    json!({
        "name": bucket.name,
        "created": (bucket.created_unix_ms > 0).then(|| time_text(bucket.created_unix_ms)),
        "public_read": policy.as_ref().map(|policy| policy.public_read),
        "acl": policy.as_ref().map(|policy| policy.acl.name()),
        "object_acls": policy.as_ref().map(|policy| policy.object_acls),
        "rules": policy.map(|policy| policy.rules.len() + policy.public.len()),
        "standby": standbys.contains(&bucket.name),
        "config": bucket.config,
    })
}

/// Checked here too, so that an error names the file.
pub(super) fn read_config(path: &Path) -> Result<String, Failure> {
    let config = read_text(path)?;
    parse_bucket_config(&config)
        .map_err(|error| Failure::usage(format!("{}: {}", path.display(), error.message)))?;
    Ok(config)
}
