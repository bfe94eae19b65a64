//! Changes the versions of one key, or of each key that a listing gives. One key's refusal does not stop the others.

use clap::Args;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast::{Client, Code, Error, Purge, VersionOptions};
use serde_json::{Value, json};

use super::Connection;
use super::failure::Failure;
use super::output::report;
use super::target::{Scope, Target};

/// Keys in flight at a time.
const KEYS_AT_ONCE: usize = 16;

/// Which keys.
#[derive(Args, Clone, Debug)]
pub(super) struct EachKey {
    /// The key; with --recursive, a folder
    #[arg(value_name = "BUCKET/KEY")]
    target: String,
    /// All keys below BUCKET/PREFIX/; a missing final slash is added. Prints each key
    #[arg(short, long)]
    recursive: bool,
    /// Only print the keys that would change
    #[arg(long)]
    dry_run: bool,
    /// Print a line of JSON for each key
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// How versions are removed.
#[derive(Args, Clone, Debug)]
pub(super) struct Removal {
    /// Also remove versions under governance retention. It needs an admin key
    #[arg(long)]
    bypass_governance: bool,
}

impl EachKey {
    /// `list` gives the keys under a bucket's prefix. `change` answers what to print of one as JSON. `state` says what the
    /// listed keys have in common.
    pub(super) async fn run(
        &self,
        state: &str,
        list: impl FnOnce(&Client, &str, &str) -> BoxStream<'static, Result<String, Error>>,
        change: impl AsyncFn(&Client, &Target) -> Result<Value, Error>,
    ) -> Result<(), Failure> {
        let client = &self.connection.client()?;
        if !self.recursive {
            if self.dry_run {
                return Err(Failure::usage("--dry-run needs --recursive".to_owned()));
            }
            let target = self.target.parse()?;
            let changed = change(client, &target).await.map_err(|error| self.failure(&target, &error))?;
            self.report(&target, changed);
            return Ok(());
        }
        let mut scope: Scope = self.target.parse()?;
        if !scope.is_folder() {
            scope.prefix.push('/');
        }
        let (scope, change) = (&scope, &change);
        let changes = list(client, scope.bucket.as_str(), &scope.prefix).map_ok(|key| async move {
            let target = scope.target(&key)?;
            Ok((if self.dry_run { Ok(json!({})) } else { change(client, &target).await }, target))
        });
        let (mut changes, mut count, mut failed, mut last) =
            (changes.try_buffered(KEYS_AT_ONCE).boxed_local(), 0_u64, 0_u64, None);
        while let Some((changed, target)) = changes.try_next().await? {
            count += 1;
            match changed {
                Ok(changed) => self.report(&target, changed),
                // Somebody else has changed it since the listing.
                Err(error) if matches!(error.code(), Code::NotFound | Code::ConditionFailed(_)) => {}
                Err(error) if error.code().is_transient() => return Err(self.failure(&target, &error)),
                Err(error) => {
                    eprintln!("error: {}", self.failure(&target, &error));
                    (failed, last) = (failed + 1, Some(error));
                }
            }
        }
        if count == 0 {
            eprintln!("warning: no key below {scope} {state}");
        }
        last.map_or(Ok(()), |error| {
            Err(Failure::from(error).saying(format!("{failed} of {count} keys were refused")))
        })
    }

    fn report(&self, target: &Target, mut changed: Value) {
        changed["key"] = target.key().into();
        match (self.json, self.recursive) {
            (true, _) => report(&format!("{changed}\n")),
            (false, true) => report(&format!("{target}\n")),
            (false, false) => {}
        }
    }

    fn failure(&self, target: &Target, error: &Error) -> Failure {
        Failure::of_version(target, &self.connection, error)
    }
}

impl Removal {
    pub(super) async fn purge(
        &self,
        client: &Client,
        target: &Target,
        which: Purge<'_>,
    ) -> Result<Value, Error> {
        let mut options = VersionOptions::default();
        options.bypass_governance = self.bypass_governance;
        Ok(json!({ "removed": client.purge(target.bucket(), target.key(), which, options).await? }))
    }
}
