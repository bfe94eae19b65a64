//! `holdfast watch`.

use std::io::{self, Write as _};

use clap::Args;
use holdfast::{Change, Code, Entry, WatchOptions};
use serde_json::json;

use super::failure::Failure;
use super::output::info_json;
use super::target::Scope;
use super::{Connection, read_text};

/// What `watch` takes.
#[derive(Args, Clone, Debug)]
pub struct Watch {
    #[command(flatten)]
    connection: Connection,
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// Skip the current listing
    #[arg(long)]
    changes_only: bool,
    /// Print JSON: one line for each event, and {"event":"listed"} after the current listing
    #[arg(long)]
    json: bool,
}

impl Watch {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        let options = WatchOptions { prefix: self.scope.prefix.clone(), ..WatchOptions::default() };
        let mut watcher = client.watch(self.scope.bucket.as_str(), options)?;
        let read_token = || self.connection.credentials.token_file.as_deref().map(read_text).transpose();
        let (mut token, listing) = (read_token()?, watcher.next().await?);
        let mut text = if self.changes_only { String::new() } else { self.lines(&listing) };
        if self.json {
            text += "{\"event\":\"listed\"}\n";
        }
        loop {
            match io::stdout().write_all(std::mem::take(&mut text).as_bytes()) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
                written => written.map_err(|error| Failure::file("write to", "standard output", &error))?,
            }
            match watcher.next().await {
                Err(error) if *error.code() == Code::Unauthenticated => {
                    let renewed =
                        read_token()?.filter(|renewed| Some(renewed) != token.as_ref()).ok_or(error)?;
                    client.set_token(token.insert(renewed).trim())?;
                }
                changes => text = self.lines(&changes?),
            }
        }
    }

    fn lines(&self, changes: &[Change]) -> String {
        let line = |change: &Change| match change {
            Change::Put(Entry::Object(info)) if self.json => {
                let mut line = info_json(info);
                line["event"] = "put".into();
                format!("{line}\n")
            }
            Change::Delete(entry) if self.json => {
                format!("{}\n", json!({ "event": "delete", "key": entry.name() }))
            }
            Change::Put(entry) => format!("put     {}\n", entry.name()),
            Change::Delete(entry) => format!("delete  {}\n", entry.name()),
        };
        changes.iter().map(line).collect()
    }
}
