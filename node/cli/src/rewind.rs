//! `holdfast rewind`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use holdfast::{RewindAction, RewindChange, Rewinder};
use indicatif::ProgressBar;
use serde_json::json;

use super::Connection;
use super::failure::Failure;
use super::moment::{parse_past, unix_ms};
use super::output::{quoted, report};
use super::target::Scope;

/// What `rewind` takes.
#[derive(Args, Clone, Debug)]
pub struct Rewind {
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// How long ago, such as 1d, or a time such as 2030-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_past)]
    to: SystemTime,
    /// When the interrupted rewind began, as its command to resume says
    #[arg(long, value_name = "TIME", value_parser = parse_past)]
    began: Option<SystemTime>,
    /// Only print what would change
    #[arg(long)]
    dry_run: bool,
    /// Print a line of JSON for each changed key, and a last one with the counts
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Default)]
struct Counts {
    restored: u64,
    deleted: u64,
    unchanged: u64,
    gone: u64,
    failed: u64,
}

impl Rewind {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (Scope { bucket, prefix }, to) = (&self.scope, unix_ms(self.to));
        let mut rewinder =
            self.connection.client()?.rewind(bucket.as_str(), prefix, to, self.dry_run).await?;
        let began_unix_ms = self.began.map_or(rewinder.began_unix_ms(), unix_ms);
        // Before any change, so that an interrupted run has told them too.
        if self.dry_run {
            eprintln!("going back to {}", time_text(to));
        } else {
            eprintln!("to resume this rewind: {} --began {}", self.command(to), time_text(began_unix_ms));
            eprintln!("to undo it: {}", self.command(began_unix_ms));
        }
        let counts = self.follow(&mut rewinder).await?;
        let Counts { restored, deleted, unchanged, gone, failed } = counts;
        if self.json {
            let summary = json!({ "restored": restored, "deleted": deleted, "unchanged": unchanged, "gone": gone, "failed": failed, "began_unix_ms": began_unix_ms });
            report(&format!("{summary}\n"));
        } else {
            eprintln!("{}{counts}", if self.dry_run { "dry run: " } else { "" });
        }
        if gone > 0 {
            eprintln!(
                "warning: {gone} keys stay as they are, because their versions of that time are no longer kept"
            );
        }
        if failed > 0 { Err(Failure::failed(format!("{failed} keys were refused"))) } else { Ok(()) }
    }

    async fn follow(&self, rewinder: &mut Rewinder) -> Result<Counts, Failure> {
        let (spinner, mut counts) = (ProgressBar::new_spinner(), Counts::default());
        while let Some(page) = rewinder.next_page().await? {
            counts.unchanged += page.unchanged;
            spinner.suspend(|| page.changes.iter().for_each(|change| self.tell(change, &mut counts)));
            spinner.set_message(counts.to_string());
        }
        Ok(counts)
    }

    fn tell(&self, RewindChange { key, action, .. }: &RewindChange, counts: &mut Counts) {
        let (count, name, version_id, error) = match action {
            RewindAction::Restore(id) => (&mut counts.restored, "restore", Some(id), None),
            RewindAction::Delete => (&mut counts.deleted, "delete", None, None),
            RewindAction::Fail(error) => (&mut counts.failed, "fail", None, Some(error.to_string())),
            _ => (&mut counts.gone, "gone", None, None),
        };
        *count += 1;
        match error {
            _ if self.json => report(&format!(
                "{}\n",
                json!({ "key": key, "action": name, "version_id": version_id, "error": error })
            )),
            Some(error) => eprintln!("error: {}/{key}: {error}", self.scope.bucket),
            None => report(&format!("{name:7}  {}/{key}\n", self.scope.bucket)),
        }
    }

    fn command(&self, to_unix_ms: u64) -> String {
        let to = time_text(to_unix_ms);
        format!(
            "{} rewind {} {} --to {to}",
            crate::program_name(),
            self.connection.as_flags(),
            quoted(&self.scope.to_string())
        )
    }
}

fn time_text(unix_ms: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(unix_ms)).to_string()
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} restored, {} deleted, {} unchanged", self.restored, self.deleted, self.unchanged)
    }
}
