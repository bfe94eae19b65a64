//! `holdfast share`.

use std::time::Duration;

use clap::{Args, Subcommand};
use holdfast::{Code, FolderOptions, ShareLink, ShareOptions};
use holdfast_core::ids::BucketName;
use serde_json::{Value, json};

use super::Connection;
use super::failure::Failure;
use super::output::{print_rows, report, time_text};
use super::sign::{Addressed, Resized, Shown};
use super::target::{Scope, Target};

const COLUMNS: [&str; 7] = ["id", "key", "creator", "created", "expires", "pinned", "image"];

/// The commands on share links.
#[derive(Subcommand, Clone, Debug)]
pub enum ShareCommand {
    /// Print a new link that reads one object until it is revoked
    Create(Create),
    /// Print a new link that reads all present and later files in a folder
    Folder(Folder),
    /// List your links, or with an admin key everybody's
    #[command(alias = "ls")]
    List(List),
    /// Revoke one link
    Revoke(Revoke),
}

/// `holdfast share create`.
#[derive(Args, Clone, Debug)]
pub struct Create {
    /// The object
    #[arg(value_name = "BUCKET/KEY")]
    target: Target,
    /// How long the link is valid, such as 30d, or a date [default: until it is revoked]
    #[arg(long, visible_alias = "expires", value_name = "TIME", value_parser = super::moment::parse_lifetime)]
    expires_in: Option<Duration>,
    /// Read only the present bytes, never a later file of this name
    #[arg(long)]
    pin: bool,
    #[command(flatten)]
    shown: Shown,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    addressed: Addressed,
}

/// `holdfast share folder`.
#[derive(Args, Clone, Debug)]
pub struct Folder {
    /// The folder
    #[arg(value_name = "BUCKET/PREFIX/")]
    scope: Scope,
    /// How long the link is valid, such as 30d, or a date [default: until it is revoked]
    #[arg(long, visible_alias = "expires", value_name = "TIME", value_parser = super::moment::parse_lifetime)]
    expires_in: Option<Duration>,
    /// Also show the names of its files
    #[arg(long)]
    list: bool,
    #[command(flatten)]
    resized: Resized,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    addressed: Addressed,
}

/// `holdfast share list`.
#[derive(Args, Clone, Debug)]
pub struct List {
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// Everybody's links, if you have the verb grant there
    #[arg(long)]
    all: bool,
    /// Print a JSON array, with each link's URL
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    addressed: Addressed,
}

/// `holdfast share revoke`.
#[derive(Args, Clone, Debug)]
pub struct Revoke {
    /// Its bucket
    #[arg(value_parser = BucketName::new)]
    bucket: BucketName,
    /// Its id, as `share list` prints it, or the link itself
    #[arg(value_name = "ID|URL")]
    link: String,
    #[command(flatten)]
    connection: Connection,
}

impl ShareCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Create(Create { target, expires_in, pin, shown, json, addressed }) => {
                let (mut options, url) = (ShareOptions::default(), shown.options());
                (options.version, options.image, options.expires_in) = (url.version, url.image, *expires_in);
                let client = addressed.client()?;
                if *pin {
                    let head = client
                        .head(target.bucket(), target.key())
                        .await
                        .map_err(|error| Failure::of(target, &error))?;
                    options = options.pinned(url.version.unwrap_or(head.info.version));
                }
                let link = client.share(target.bucket(), target.key(), options).await;
                let link = link.map_err(Failure::of_settings)?;

                if *pin && !link.pinned {
                    eprintln!(
                        "warning: pins need a secured cluster at feature level 4, so this link also ends when the metadata changes"
                    );
                }
                print_link(link, *json);

                Ok(())
            }
            Self::Folder(Folder {
                scope: Scope { bucket, prefix },
                expires_in,
                list,
                resized,
                json,
                addressed,
            }) => {
                let mut options = FolderOptions::default();
                (options.list, options.expires_in) = (*list, *expires_in);
                options.image = resized.options();
                let link = addressed
                    .client()?
                    .share_folder(bucket.as_str(), prefix, options)
                    .await
                    .map_err(Failure::of_settings)?;
                let files = if link.image.is_empty() { "file" } else { "picture, in this size," };
                eprintln!(
                    "anybody with this link reads every present and later {files} under {bucket}/{prefix}"
                );
                print_link(link, *json);
                Ok(())
            }
            Self::List(List { scope: Scope { bucket, prefix }, all, json, addressed }) => {
                let (client, bucket) = (addressed.client()?, bucket.as_str());
                let links = if *all {
                    client.all_shares(bucket, prefix).await?
                } else {
                    client.shares(bucket, prefix).await?
                };
                print_rows(links.iter().map(row).collect(), &COLUMNS, *json)
            }
            Self::Revoke(Revoke { bucket, link, connection }) => {
                if connection.client()?.revoke_share(bucket.as_str(), id_in(link)).await? {
                    return Ok(());
                }
                let message = format!("{bucket} has no such share link: it may be revoked already");
                Err(Failure::of_settings(holdfast_core::error::Error::owned(Code::NotFound, message).into()))
            }
        }
    }
}

fn print_link(link: ShareLink, json: bool) {
    if let Some(unix_ms) = link.expires_unix_ms.filter(|_| !json) {
        eprintln!("expires {}", time_text(unix_ms));
    }
    if link.creator.is_none() {
        eprintln!("warning: this cluster is open, so the URL will still work after it is revoked");
    }
    report(&format!("{}\n", if json { row(&link).to_string() } else { link.url }));
}

/// A token is `hfl_ID_MAC`.
fn id_in(link: &str) -> &str {
    link.rsplit_once("hfl_").and_then(|(_, token)| token.split('_').next()).unwrap_or(link.trim())
}

pub(super) fn sentence(bucket: &str, link: &ShareLink) -> String {
    let size =
        if link.image.is_empty() { String::new() } else { format!(", resized to {}", link.image.to_query()) };
    format!("anyone with the link as reader of {bucket}/{}{size}", link.key)
}

/// A link that was ended or restored. Nodes do not tell its token.
pub(super) fn row_without_url(bucket: &str, link: &ShareLink) -> Value {
    let mut row = row(link);
    row["bucket"] = bucket.into();
    row["url"] = Value::Null;
    row
}

fn row(link: &ShareLink) -> Value {
    json!({
        "id": link.id,
        "key": link.key,
        "version": link.version.map(|version| version.to_text()),
        "pinned": link.pinned,
        "folder": link.folder,
        "lists": link.lists,
        "image": link.image.to_query(),
        "url": link.url,
        "creator": link.creator,
        "created": time_text(link.created_unix_ms),
        "expires": link.expires_unix_ms.map(time_text),
    })
}
