//! `holdfast mv`, for an object or a folder.

use clap::Args;
use holdfast::{EndedSharing, RenamePrefixOptions};
use serde_json::json;

use super::cp::Cp;
use super::failure::Failure;
use super::output::report;
use super::{grant, share};

/// What `mv` takes.
#[derive(Args, Clone, Debug)]
pub struct Mv {
    #[command(flatten)]
    names: Cp,
    /// Rename a folder within its bucket, with its grants and share links; missing final slashes are added
    #[arg(short, long, conflicts_with_all = ["if_absent", "if_version"])]
    recursive: bool,
    /// Only check, and print how many files would move and which grants and links would end
    #[arg(long, requires = "recursive", conflicts_with_all = ["if_absent", "if_version"])]
    dry_run: bool,
}

impl Mv {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        if !self.recursive {
            return self.names.run(true).await;
        }
        let Cp { connection, from, to, json, .. } = &self.names;
        let bucket = from.bucket();
        if bucket != to.bucket.as_str() || to.prefix.is_empty() {
            return Err(Failure::usage(format!(
                "a folder is renamed within its bucket: give {bucket}/NEW-FOLDER/"
            )));
        }
        let from = as_folder(from.key());
        let to = as_folder(&to.prefix);
        let options = RenamePrefixOptions::default().dry_run(self.dry_run);
        let done =
            connection.client()?.rename_prefix(bucket, &from, &to, options).await.map_err(|error| {
                let may_have_begun = error.code().retryable() || error.op_id().is_some();
                let failure = Failure::of_settings(error);
                if may_have_begun {
                    failure.with("Some files may have moved: run the command again to continue")
                } else {
                    failure
                }
            })?;
        if *json {
            let result = json!({
                "dry_run": self.dry_run,
                "moved": done.moved,
                "remaining": done.remaining,
                "ended_grants": Vec::from_iter(done.ended.grants.iter().map(|it| grant::row(bucket, it))),
                "ended_links": Vec::from_iter(done.ended.links.iter().map(|it| share::row_without_url(bucket, it))),
                "ended_hidden": done.ended.hidden,
            });
            report(&format!("{result}\n"));
        } else {
            print_ended(bucket, &done.ended, self.dry_run);
            let verb = if self.dry_run { "would move" } else { "moved" };
            report(&format!("{verb} {} objects from {bucket}/{from} to {bucket}/{to}\n", done.moved));
        }
        if done.remaining > 0 {
            return Err(Failure::failed(format!(
                "{bucket}/{from} got new files meanwhile: run the command again"
            )));
        }
        if done.moved == 0 {
            eprintln!("warning: there are no objects below {bucket}/{from}");
        }
        Ok(())
    }
}

/// Tells on standard error which grants and links have ended with their folder.
pub(super) fn print_ended(bucket: &str, ended: &EndedSharing, dry_run: bool) {
    let verb = if dry_run { "would end" } else { "ended" };
    for grant in &ended.grants {
        eprintln!("{verb} grant {}: {}", grant.id, grant::sentence(bucket, grant));
    }
    for link in &ended.links {
        eprintln!("{verb} link {}: {}", link.id, share::sentence(bucket, link));
    }
    if ended.hidden > 0 {
        eprintln!("{verb} {} grants or links that others made", ended.hidden);
    }
}

fn as_folder(path: &str) -> String {
    if path.ends_with('/') { path.to_owned() } else { format!("{path}/") }
}
