//! `node bucket`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use holdfast_core::error::{Code, Error};
use node_objects::parse_bucket_config;
use serde_json::json;

use super::{Connection, read_text};
use crate::cli::failure::Failure;
use crate::cli::output::{print, print_rows, time_text};

/// The commands on buckets.
#[derive(Subcommand, Clone, Debug)]
pub enum BucketCommand {
    /// Create a bucket; without a file, users may do nothing in it
    Create {
        #[command(flatten)]
        bucket: Named,
        /// Settings and rules, in TOML or JSON
        file: Option<PathBuf>,
    },
    /// Replace a bucket's settings and rules, creating it if needed
    Set {
        #[command(flatten)]
        bucket: Named,
        /// Settings and rules, in TOML or JSON
        file: PathBuf,
    },
    /// Print a bucket's settings and rules
    Show(Named),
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

impl BucketCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let changed = match self {
            Self::Create { bucket, file } => {
                let config = file.as_deref().map(read_config).transpose()?.unwrap_or_default();
                bucket.connection.client()?.create_bucket(&bucket.name, &config).await
            }
            Self::Set { bucket, file } => {
                bucket.connection.client()?.configure_bucket(&bucket.name, &read_config(file)?).await
            }
            Self::Delete(Named { name, connection }) => connection.client()?.delete_bucket(name).await,
            Self::Show(Named { name, connection }) => {
                match connection.client()?.buckets().await?.iter().find(|bucket| bucket.name == *name) {
                    Some(bucket) => return print(bucket.config.as_bytes()),
                    None => Err(Error::new(Code::NotFound, "there is no such bucket").into()),
                }
            }
            Self::List(Listed { json, connection }) => {
                return print_rows(
                    connection.client()?.buckets().await?.iter().map(row).collect(),
                    &["name", "created", "public_read", "rules"],
                    *json,
                );
            }
        };
        changed.map_err(Failure::of_settings)
    }
}

fn row(bucket: &holdfast::Bucket) -> serde_json::Value {
    let policy = parse_bucket_config(&bucket.config).ok();
    json!({
        "name": bucket.name,
        "created": (bucket.created_unix_ms > 0).then(|| time_text(bucket.created_unix_ms)),
        "public_read": policy.as_ref().map(|policy| policy.public_read),
        "rules": policy.map(|policy| policy.rules.len()),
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
