//! `holdfast find`.

use holdfast::{Details, FindOptions, Sort};

use super::Connection;
use super::failure::Failure;
use super::output::{details_json, print, time_text};
use super::target::Scope;

/// What `find` takes.
#[derive(clap::Args, Clone, Debug)]
pub struct Find {
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// Only keys that contain this after the prefix, in any case. It is not a pattern
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// key or newest
    #[arg(long, default_value = "key")]
    sort: Sort,
    /// At most so many objects, up to 1000
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    limit: u32,
    /// Print JSON: one line for each object
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Find {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let options = FindOptions::default()
            .sort(self.sort)
            .limit(self.limit)
            .name(self.name.as_deref().unwrap_or_default());
        let found =
            self.connection.client()?.find(self.scope.bucket.as_str(), &self.scope.prefix, options).await?;
        let width =
            found.objects.iter().map(|details| details.info.size.to_string().len()).max().unwrap_or(0);
        let line = |details @ Details { info, .. }: &Details| {
            if self.json {
                format!("{}\n", details_json(details))
            } else {
                format!("{:>width$}  {}  {}\n", info.size, time_text(info.modified_unix_ms), info.key)
            }
        };
        print(found.objects.iter().map(line).collect::<String>().as_bytes())?;
        if self.sort == Sort::Key && found.objects.len() == self.limit as usize {
            eprintln!("stopped at --limit {}: more keys may match", self.limit);
        }
        found.complete.then_some(()).ok_or_else(|| {
            Failure::failed("only the first 500,000 keys were searched: give a longer prefix".to_owned())
        })
    }
}
