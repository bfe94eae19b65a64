//! `holdfast trash`.

use std::time::SystemTime;

use clap::{Args, Subcommand};
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, future};
use holdfast::{Client, Error, Purge, TrashEntry, VersionOptions};
use serde_json::{Value, json};

use super::Connection;
use super::each_key::{EachKey, Removal};
use super::failure::Failure;
use super::moment::{parse_past, unix_ms};
use super::output::{info_json, print_rows, time_text};
use super::target::{Scope, Target};
use super::versions::version_json;

const STATE: &str = "is in the trash";

/// The commands on deleted keys.
#[derive(Subcommand, Clone, Debug)]
pub enum TrashCommand {
    /// List the deleted keys that can be brought back
    #[command(alias = "ls")]
    List(List),
    /// Bring deleted keys back
    #[command(alias = "restore")]
    Undelete(Undelete),
    /// Remove all versions of deleted keys for good
    Purge(PurgeTrash),
}

/// `holdfast trash list`.
#[derive(Args, Clone, Debug)]
pub struct List {
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// Print a JSON array
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast trash undelete`.
#[derive(Args, Clone, Debug)]
pub struct Undelete {
    #[command(flatten)]
    keys: EachKey,
    /// Only keys that were deleted since then, such as 2h or 2030-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_past, requires = "recursive")]
    since: Option<SystemTime>,
}

/// `holdfast trash purge`.
#[derive(Args, Clone, Debug)]
pub struct PurgeTrash {
    #[command(flatten)]
    keys: EachKey,
    #[command(flatten)]
    removal: Removal,
}

impl TrashCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::List(List { scope: Scope { bucket, prefix }, json, connection }) => {
                let client = connection.client()?;
                if !client.keeps_versions(bucket.as_str(), prefix).await? {
                    eprintln!("warning: deletes in bucket {bucket} are final: set `trash` in its settings");
                }
                let entries = client.trash(bucket.as_str(), prefix);
                let rows = entries.map_ok(|entry| row(&entry, *json)).try_collect().await?;
                print_rows(rows, &["deleted", "expires", "size", "key"], *json)
            }
            Self::Undelete(Undelete { keys, since }) => {
                let undelete = async |client: &Client, target: &Target| {
                    Ok(info_json(
                        &client.undelete(target.bucket(), target.key(), VersionOptions::default()).await?,
                    ))
                };
                keys.run(STATE, deleted_since(since.map_or(0, unix_ms)), undelete).await
            }
            Self::Purge(PurgeTrash { keys, removal }) => {
                keys.run(STATE, deleted_since(0), async |client, target| {
                    removal.purge(client, target, Purge::Trash).await
                })
                .await
            }
        }
    }
}

fn deleted_since(
    unix_ms: u64,
) -> impl FnOnce(&Client, &str, &str) -> BoxStream<'static, Result<String, Error>> {
    move |client, bucket, prefix| {
        let key = move |entry: TrashEntry| {
            future::ok((entry.deleted_unix_ms >= unix_ms).then_some(entry.version.info.key))
        };
        client.trash(bucket, prefix).try_filter_map(key).boxed()
    }
}

fn row(entry: &TrashEntry, as_json: bool) -> Value {
    let (mut row, deleted, expires) =
        (version_json(&entry.version), entry.deleted_unix_ms, entry.expires_unix_ms);
    if as_json {
        (row["deleted_unix_ms"], row["expires_unix_ms"]) = (deleted.into(), expires.into());
    } else {
        (row["deleted"], row["expires"]) = (time_text(deleted).into(), json!(expires.map(time_text)));
    }
    row
}
