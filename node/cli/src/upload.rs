//! `holdfast upload`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use holdfast::UnfinishedUpload;
use indicatif::HumanBytes;
use serde_json::{Value, json};

use super::Connection;
use super::failure::Failure;
use super::output::{duration_text, print_rows};
use super::target::Scope;

const COLUMNS: [&str; 5] = ["id", "size", "idle", "kind", "key"];

/// The commands on unfinished uploads.
#[derive(Subcommand, Clone, Debug)]
pub enum UploadCommand {
    /// List the unfinished uploads of all callers, the largest first
    #[command(alias = "ls")]
    List(Uploads),
    /// Abort the unfinished uploads of a key or folder, free their space, and print them
    #[command(group(ArgGroup::new("which").required(true)))]
    Abort {
        #[command(flatten)]
        uploads: Uploads,
        /// The upload with this id, as `upload list` prints it
        #[arg(long, group = "which")]
        id: Option<holdfast::UploadId>,
        /// All that have received nothing for this long, such as 1h
        #[arg(long, group = "which", value_name = "TIME", value_parser = super::moment::parse_duration)]
        idle: Option<Duration>,
        /// All of them, including those in progress
        #[arg(long, group = "which")]
        all: bool,
    },
}

/// Which uploads.
#[derive(Args, Clone, Debug)]
pub struct Uploads {
    #[command(flatten)]
    connection: Connection,
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// Print a JSON array
    #[arg(long)]
    json: bool,
}

impl UploadCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (Self::List(uploads) | Self::Abort { uploads, .. }) = self;
        let (client, Scope { bucket, prefix }) = (uploads.connection.client()?, &uploads.scope);
        let mut listed = client.unfinished_uploads(bucket.as_str(), prefix).await?;
        if let Self::Abort { id, idle, .. } = self {
            // As for `rm -r`, `users/al` does not cover `users/alice/`.
            let is_below = |key: &str| {
                key.strip_prefix(prefix.as_str()).is_some_and(|rest| {
                    prefix.is_empty() || prefix.ends_with('/') || rest.is_empty() || rest.starts_with('/')
                })
            };
            listed.uploads.retain(|upload| {
                is_below(&upload.key)
                    && id.is_none_or(|id| upload.id == id.to_string())
                    && idle.is_none_or(|idle| upload.idle >= idle)
            });
            if let (Some(id), true) = (id, listed.uploads.is_empty()) {
                let message = format!("there is no unfinished upload {id} under {}", uploads.scope);
                return Err(Failure::of_settings(
                    holdfast_core::error::Error::owned(holdfast::Code::NotFound, message).into(),
                ));
            }
            for upload in &listed.uploads {
                client.abort_upload(upload).await?;
            }
        }
        print_rows(
            listed.uploads.iter().map(|upload| row(upload, uploads.json)).collect(),
            &COLUMNS,
            uploads.json,
        )?;
        let truncated = "only the 1000 largest uploads were looked at";
        match self {
            _ if !listed.truncated => {}
            Self::Abort { id: None, .. } => {
                let advice =
                    if listed.uploads.is_empty() { "give a longer prefix" } else { "repeat the command" };
                return Err(Failure::failed(format!("{truncated}, so others may be left: {advice}")));
            }
            Self::Abort { .. } => {}
            Self::List(_) => eprintln!("warning: {truncated}: give a longer prefix"),
        }
        Ok(())
    }
}

fn row(upload: &UnfinishedUpload, as_json: bool) -> Value {
    let UnfinishedUpload { bucket, key, id, bytes, idle, multipart, .. } = upload;
    if as_json {
        let idle_ms = idle.as_millis() as u64;
        return json!({ "bucket": bucket, "key": key, "id": id, "bytes": bytes, "idle_ms": idle_ms, "multipart": multipart });
    }
    let kind = if *multipart { "s3" } else { "native" };
    json!({ "id": id, "size": HumanBytes(*bytes).to_string(), "idle": duration_text(*idle), "kind": kind, "key": key })
}
