//! `holdfast expire`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::TryStreamExt as _;
use holdfast::{ExpireOptions, Expired};
use indicatif::HumanBytes;
use serde_json::json;

use super::Connection;
use super::bucket::read_config;
use super::failure::Failure;
use super::moment::parse_age;
use super::output::report;
use super::target::Scope;

/// What `expire` takes.
#[derive(Args, Clone, Debug)]
pub struct Expire {
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// Only print what would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Try the settings in this file instead of the bucket's
    #[arg(long, value_name = "FILE", requires = "dry_run")]
    rules: Option<PathBuf>,
    /// Judge as if this much time had passed, such as 30d
    #[arg(long = "in", value_name = "TIME", value_parser = parse_age, requires = "dry_run")]
    ahead: Option<Duration>,
    /// Print a line of JSON for each entry
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Expire {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (Scope { bucket, prefix }, mut options) = (&self.scope, ExpireOptions::default());
        (options.prefix, options.dry_run, options.ahead) =
            (prefix.clone(), self.dry_run, self.ahead.unwrap_or_default());
        options.config = self.rules.as_deref().map(read_config).transpose()?;
        let (mut entries, mut count, mut bytes) =
            (self.connection.client()?.expire(bucket.as_str(), options), 0_u64, 0);
        while let Some(Expired { key, kind, id, size, rule, .. }) = entries.try_next().await? {
            (count, bytes) = (count + 1, bytes + size);
            report(&match self.json {
                true => {
                    format!("{}\n", json!({ "key": key, "kind": kind, "id": id, "size": size, "rule": rule }))
                }
                false => format!("{kind:7}  {bucket}/{key}  {id}  (rule {rule})\n"),
            });
        }
        eprintln!(
            "{} {count} in all, {}",
            if self.dry_run { "would delete" } else { "deleted" },
            HumanBytes(bytes)
        );
        Ok(())
    }
}
