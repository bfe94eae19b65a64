//! `holdfast hook`.

use std::time::Duration;

use clap::{Args, Subcommand};
use holdfast::{Hook, HookFilter, HookStatus};
use holdfast_core::events::EventKind;
use serde_json::{Value, json};

use super::bucket::{Listed, Named};
use super::failure::Failure;
use super::hook_deliveries::{Chosen, ListDeliveries, answer_json, answer_text, delivery_json};
use super::moment::parse_age;
use super::output::{print, print_json, print_rows, time_text};

/// The commands on webhooks.
#[derive(Subcommand, Clone, Debug)]
pub enum HookCommand {
    /// Create a hook or replace all its settings, and print its signing secret
    Set(Box<SetHook>),
    /// List the hooks, with the number of their pending and failed deliveries
    #[command(alias = "ls")]
    List(Listed),
    /// Delete a hook, and discard its undelivered events
    #[command(alias = "rm")]
    Delete(Named),
    /// Record events for a hook again
    Enable(Named),
    /// Stop recording events for a hook. Queued ones are still delivered
    Disable(Named),
    /// Send a test event, and print the receiver's answer
    Test(OfHook),
    /// Print a hook's signing secret
    Secret {
        #[command(flatten)]
        hook: OfHook,
        /// Replace it first. The old one also signs requests for a day
        #[arg(long)]
        rotate: bool,
    },
    /// List undelivered events with the receiver's last answer, the oldest first
    Deliveries(ListDeliveries),
    /// Send undelivered events now
    Replay(Chosen),
    /// Remove undelivered events without sending them
    Discard(Chosen),
}

/// A command that prints something of one hook.
#[derive(Args, Clone, Debug)]
pub struct OfHook {
    /// The hook's name
    pub(super) name: String,
    /// Print JSON
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) connection: super::Connection,
}

/// `holdfast hook set`.
#[derive(Args, Clone, Debug)]
pub struct SetHook {
    /// The bucket whose changes it sends
    #[arg(long)]
    bucket: String,
    /// Where it posts them
    #[arg(long)]
    url: String,
    /// Only keys that begin with this. May be repeated
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: Vec<String>,
    /// Only keys that end with this. May be repeated
    #[arg(long, default_value = "", hide_default_value = true)]
    suffix: Vec<String>,
    /// Only these of created, replaced, deleted and expired [default: all]
    #[arg(long, alias = "kind", value_delimiter = ',')]
    kinds: Vec<EventKind>,
    /// The JSON of its requests
    #[arg(long, default_value = "holdfast", value_parser = ["holdfast", "s3"], ignore_case = true)]
    format: String,
    /// How long a delivery is retried before it counts as failed, at most 30d
    #[arg(long, default_value = "3d", value_name = "TIME", value_parser = parse_age)]
    retry_for: Duration,
    #[command(flatten)]
    hook: OfHook,
}

impl HookCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Set(set) => set.run().await,
            Self::List(Listed { json, connection }) => print_rows(
                connection.client()?.hooks().await?.into_iter().map(|status| row(status, *json)).collect(),
                &["name", "bucket", "url", "filters", "disabled", "pending", "failed", "oldest"],
                *json,
            ),
            Self::Delete(Named { name, connection }) => {
                let client = connection.client()?;
                let status = status_of(&client, name).await?.unwrap_or_default();
                client.delete_hook(name).await.map_err(Failure::of_settings)?;
                if let count @ 1.. = status.pending.into_iter().chain(status.failed).sum::<u64>() {
                    eprintln!("discarded {count} undelivered events");
                }
                Ok(())
            }
            Self::Enable(hook) => set_disabled(hook, false).await,
            Self::Disable(hook) => set_disabled(hook, true).await,
            Self::Test(hook) => {
                let answer =
                    hook.connection.client()?.test_hook(&hook.name).await.map_err(Failure::of_settings)?;
                hook.print(
                    &answer_json(&answer),
                    &format!("{} ({} ms)", answer_text(&answer, usize::MAX), answer.duration_ms),
                )?;
                let failure = Failure::failed(
                    "the test event was not delivered: a receiver must answer with a 2xx status".to_owned(),
                );
                if (200..300).contains(&answer.status) { Ok(()) } else { Err(failure) }
            }
            Self::Secret { hook, rotate } => {
                let client = hook.connection.client()?;
                let secret = if *rotate {
                    client.rotate_hook_secret(&hook.name).await
                } else {
                    client.hook_secret(&hook.name).await
                };
                let secret = secret.map_err(Failure::of_settings)?;
                hook.print(&json!({ "secret": secret }), &secret)
            }
            Self::Deliveries(list) => list.run().await,
            Self::Replay(chosen) => chosen.run("replayed", holdfast::Client::replay_deliveries).await,
            Self::Discard(chosen) => chosen.run("discarded", holdfast::Client::discard_deliveries).await,
        }
    }
}

impl OfHook {
    pub(super) fn print(&self, json: &Value, line: &str) -> Result<(), Failure> {
        if self.json { print_json(json) } else { print(format!("{line}\n").as_bytes()) }
    }
}

impl SetHook {
    async fn run(&self) -> Result<(), Failure> {
        let Self { bucket, url, format, hook: OfHook { name, .. }, .. } = self.clone();
        if self.retry_for.as_secs() == 0 {
            return Err(Failure::usage("--retry-for must be at least 1s".to_owned()));
        }
        let filter = |prefix: &String, suffix: &String| HookFilter {
            prefix: prefix.clone(),
            suffix: suffix.clone(),
            kinds: self.kinds.iter().map(|kind| kind.name().to_owned()).collect(),
            id: String::new(),
        };
        let mut filters = Vec::from_iter(
            self.prefix.iter().flat_map(|prefix| self.suffix.iter().map(|suffix| filter(prefix, suffix))),
        );
        if filters.contains(&HookFilter::default()) {
            filters.clear();
        }
        let client = self.hook.connection.client()?;
        let disabled =
            status_of(&client, &name).await?.and_then(|status| status.hook).is_some_and(|hook| hook.disabled);
        if disabled {
            eprintln!("warning: the hook stays disabled until `holdfast hook enable {name}`");
        }
        let hook =
            Hook { name, bucket, url, filters, format, retry_for_s: self.retry_for.as_secs(), disabled };
        let set = client.set_hook(hook).await?;
        set.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
        self.hook.print(
            &json!({ "name": self.hook.name, "secret": set.secret, "warnings": set.warnings }),
            &set.secret,
        )
    }
}

async fn status_of(client: &holdfast::Client, name: &str) -> Result<Option<HookStatus>, Failure> {
    Ok(client
        .hooks()
        .await?
        .into_iter()
        .find(|status| status.hook.as_ref().is_some_and(|hook| hook.name == name)))
}

async fn set_disabled(Named { name, connection }: &Named, disabled: bool) -> Result<(), Failure> {
    let client = connection.client()?;
    let hook = status_of(&client, name).await?.and_then(|status| status.hook);
    let hook = hook.ok_or_else(|| Failure::not_found("there is no such hook".to_owned()))?;
    client.set_hook(Hook { disabled, ..hook }).await?;
    Ok(())
}

fn row(HookStatus { hook, pending, failed, oldest }: HookStatus, as_json: bool) -> Value {
    let hook = hook.unwrap_or_default();
    let filters = hook.filters.iter().map(|HookFilter { prefix, suffix, kinds, .. }| match as_json {
        true => json!({ "prefix": prefix, "suffix": suffix, "kinds": kinds }),
        false => format!("{prefix}*{suffix} {}", kinds.join("|")).trim_end().into(),
    });
    let oldest = oldest
        .map(|oldest| if as_json { delivery_json(&oldest) } else { time_text(oldest.event_unix_ms).into() });
    json!({
        "name": hook.name,
        "bucket": hook.bucket,
        "url": hook.url,
        "filters": Vec::from_iter(filters),
        "format": hook.format,
        "retry_for_s": hook.retry_for_s,
        "disabled": hook.disabled,
        "pending": pending,
        "failed": failed,
        "oldest": oldest,
    })
}
