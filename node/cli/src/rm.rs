//! `node rm`.

use std::pin::pin;

use clap::Args;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use holdfast::{Client, Condition, DeleteOptions, Entry, ListOptions, OpId, UnshareOptions, Version};
use holdfast_core::access::relocation::FILES_HELD_BACK;
use serde_json::json;

use super::Connection;
use super::failure::Failure;
use super::output::report;
use super::target::{Scope, Target};

/// Deletes in flight at a time.
const DELETES_PARALLEL: usize = 32;

/// What `rm` takes.
#[derive(Args, Clone, Debug)]
pub struct Rm {
    #[command(flatten)]
    connection: Connection,
    /// The object; with --recursive, a folder
    #[arg(value_name = "BUCKET/KEY")]
    target: String,
    /// All objects below BUCKET/PREFIX/; a missing final slash is added. Prints each key, and first ends their grants and links
    #[arg(short, long, conflicts_with_all = ["if_version", "must_exist", "op_id"])]
    recursive: bool,
    /// Only print what would be deleted
    #[arg(long, requires = "recursive")]
    dry_run: bool,
    /// Keep the folder's grants and share links. They will open later files of these names
    #[arg(long, requires = "recursive")]
    keep_sharing: bool,
    /// Only if the object still has this version
    #[arg(long, value_name = "VERSION", conflicts_with = "must_exist")]
    if_version: Option<Version>,
    /// Exit with 4 when there is no such object
    #[arg(long)]
    must_exist: bool,
    /// Retry an rm whose outcome is unknown, with its op id: it takes effect at most once
    #[arg(long, value_name = "ID")]
    op_id: Option<OpId>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Rm {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        if self.recursive {
            return self.remove_all(&client).await;
        }
        let target: Target = self.target.parse()?;
        let condition = match self.if_version {
            Some(version) => Condition::IfVersion(version),
            None if self.must_exist => Condition::IfPresent,
            None => Condition::Always,
        };
        let options = DeleteOptions { condition, timeout: None, op_id: self.op_id };
        let deleted = client
            .delete(target.bucket(), target.key(), options)
            .await
            .map_err(|error| Failure::of_mutation(&target, &self.connection, &error))?;
        if self.json {
            report(&format!("{}\n", json!({ "deleted": deleted.found })));
        }
        if !deleted.found && target.file_name().is_none() {
            eprintln!("warning: there is no object named {target}; to delete all below it, give --recursive");
        }
        Ok(())
    }

    /// Page by page. Ends at the first failure.
    async fn remove_all(&self, client: &Client) -> Result<(), Failure> {
        let mut scope: Scope = self.target.parse()?;
        if !scope.is_folder() {
            scope.prefix.push('/');
        }
        let options = ListOptions { prefix: scope.prefix.clone(), ..ListOptions::default() };
        let entries = client.list(scope.bucket.as_str(), options)?.entries().map_err(Failure::from);
        let scope = &scope;
        // Listed first: for an empty folder, the grant that the token names ends at once.
        let mut entries = pin!(entries.fuse().peekable());
        entries.as_mut().peek().await;
        let kept = self.unshare(client, scope).await?;
        // The grant that the token names works only while one of the first files is there.
        let held_back = if kept > 0 && !self.dry_run { FILES_HELD_BACK } else { 0 };
        let last: Vec<_> = entries.as_mut().take(held_back).try_collect().await?;
        let mut had_any = self.remove_each(client, scope, entries).await?;
        had_any |= self.remove_each(client, scope, stream::iter(last).map(Ok)).await?;
        if !had_any {
            eprintln!("warning: there are no objects below {scope}");
        }
        if kept > 0 && !self.dry_run && self.unshare(client, scope).await? > 0 {
            return Err(Failure::failed(format!(
                "{scope} is still shared, since it got new files meanwhile or you may not delete there"
            )));
        }
        Ok(())
    }

    /// Answers whether there was any entry.
    async fn remove_each(
        &self,
        client: &Client,
        scope: &Scope,
        entries: impl Stream<Item = Result<Entry, Failure>>,
    ) -> Result<bool, Failure> {
        let removed = entries.map_ok(|entry| async move {
            let target = scope.target(entry.name())?;
            let deleted = !self.dry_run && {
                let deleted = client.delete(target.bucket(), target.key(), DeleteOptions::default()).await;
                deleted.map_err(|error| Failure::of_mutation(&target, &self.connection, &error))?.found
            };
            Ok(if self.json {
                json!({ "key": target.key(), "deleted": deleted }).to_string()
            } else {
                target.to_string()
            })
        });
        let print = |_, line| async move {
            report(&format!("{line}\n"));
            Ok(true)
        };
        removed.try_buffered(DELETES_PARALLEL).try_fold(false, print).await
    }

    /// Answers how many grants and links can end only after their files.
    async fn unshare(&self, client: &Client, scope: &Scope) -> Result<u64, Failure> {
        if self.keep_sharing {
            return Ok(0);
        }
        let options = UnshareOptions::default().dry_run(self.dry_run);
        let done = client.unshare(scope.bucket.as_str(), &scope.prefix, options).await?;
        super::mv::print_ended(scope.bucket.as_str(), &done.ended, self.dry_run);
        Ok(done.kept)
    }
}
