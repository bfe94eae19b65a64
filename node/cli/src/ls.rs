//! `node ls`.

use std::collections::BTreeMap;

use clap::Args;
use holdfast::{Details, ListOptions};
use serde_json::json;

use super::Connection;
use super::failure::Failure;
use super::output::{details_json, print, time_text};
use super::target::Scope;

/// What `ls` takes.
#[derive(Args, Clone, Debug)]
pub struct Ls {
    #[command(flatten)]
    connection: Connection,
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// List all keys, without grouping by prefix
    #[arg(short, long)]
    recursive: bool,
    /// Print JSON: one line for each entry, with an object's owner
    #[arg(long)]
    json: bool,
}

impl Ls {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.connection.client()?;
        let options = ListOptions {
            prefix: self.scope.prefix.clone(),
            delimiter: if self.recursive { String::new() } else { "/".to_owned() },
            ..ListOptions::default()
        };
        let mut lister = client.list(self.scope.bucket.as_str(), options)?;
        // All of it before the first line: half a listing must not look like a whole one.
        let mut entries = BTreeMap::new();
        while let Some(page) = lister.next_detailed_page().await? {
            entries.extend(page.objects.into_iter().map(|details| (details.info.key.clone(), Some(details))));
            entries.extend(page.prefixes.into_iter().map(|prefix| (prefix, None)));
        }
        let width =
            entries.values().flatten().map(|details| details.info.size.to_string().len()).max().unwrap_or(0);
        let line = |(name, entry): (&String, &Option<Details>)| match entry {
            Some(details) if self.json => format!("{}\n", details_json(details)),
            None if self.json => format!("{}\n", json!({ "prefix": name })),
            Some(Details { info, .. }) => {
                format!("{:>width$}  {}  {name}\n", info.size, time_text(info.modified_unix_ms))
            }
            None => format!("{:>width$}  {:20}  {name}\n", "", ""),
        };
        print(entries.iter().map(line).collect::<String>().as_bytes())
    }
}
