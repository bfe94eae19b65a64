//! `holdfast hook deliveries`, `replay` and `discard`.

use std::pin::pin;

use clap::{ArgGroup, Args};
use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast::{Client, Delivery, DeliveryState, Error, HookAnswer};
use serde_json::{Value, json};

use super::failure::Failure;
use super::hook::OfHook;
use super::output::{print_rows, time_text};

/// Of an answer in a table.
const ANSWER_CHARS_MAX: usize = 120;
const BATCH_IDS: usize = 100;

/// `holdfast hook deliveries`.
#[derive(Args, Clone, Debug)]
pub struct ListDeliveries {
    /// The failed ones instead of the pending ones
    #[arg(long)]
    failed: bool,
    /// At most this many
    #[arg(long, default_value_t = 100)]
    limit: usize,
    #[command(flatten)]
    hook: OfHook,
}

/// Some deliveries of one hook.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("which").required(true))]
pub struct Chosen {
    #[command(flatten)]
    hook: OfHook,
    /// The events' ids
    #[arg(group = "which", value_name = "ID")]
    ids: Vec<String>,
    /// All failed ones
    #[arg(long, group = "which")]
    failed: bool,
    /// All pending ones
    #[arg(long, group = "which")]
    pending: bool,
}

impl ListDeliveries {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let client = self.hook.connection.client()?;
        let listed =
            client.deliveries(&self.hook.name, state(self.failed)).take(self.limit.saturating_add(1));
        let listed: Vec<_> = listed.try_collect().await.map_err(Failure::of_settings)?;
        let rows = listed.iter().take(self.limit).map(if self.hook.json { delivery_json } else { row });
        print_rows(
            rows.collect(),
            &["id", "time", "kind", "attempts", "next", "answer", "key"],
            self.hook.json,
        )?;
        if listed.len() > self.limit {
            eprintln!("there are more: raise --limit");
        }
        Ok(())
    }
}

impl Chosen {
    pub(super) async fn run(
        &self,
        done: &str,
        change: impl AsyncFn(&Client, &str, &[String]) -> Result<u64, Error>,
    ) -> Result<(), Failure> {
        let (client, name) = (self.hook.connection.client()?, &self.hook.name);
        let mut count = change(&client, name, &self.ids).await.map_err(Failure::of_settings)?;
        if self.failed || self.pending {
            let mut batches =
                pin!(client.deliveries(name, state(self.failed)).map_ok(|it| it.id).try_chunks(BATCH_IDS));
            while let Some(ids) = batches.try_next().await.map_err(|error| Failure::of_settings(error.1))? {
                count += change(&client, name, &ids).await.map_err(Failure::of_settings)?;
            }
        }
        self.hook.print(&json!({ "count": count }), &format!("{done} {count}"))
    }
}

pub(super) fn delivery_json(delivery: &Delivery) -> Value {
    json!({
        "id": delivery.id,
        "kind": delivery.kind,
        "bucket": delivery.bucket,
        "key": delivery.key,
        "event_unix_ms": delivery.event_unix_ms,
        "attempts": delivery.attempts,
        "last_answer": delivery.last_answer.as_ref().map(answer_json),
        "next_attempt_unix_ms": delivery.next_attempt_unix_ms,
    })
}

pub(super) fn answer_json(answer: &HookAnswer) -> Value {
    json!({ "status": answer.status, "text": answer.text, "unix_ms": answer.unix_ms, "duration_ms": answer.duration_ms })
}

/// One line, without anything that a terminal would obey.
pub(super) fn answer_text(answer: &HookAnswer, chars_max: usize) -> String {
    let status = if answer.status == 0 { String::new() } else { format!("HTTP {} ", answer.status) };
    (status + &answer.text.replace(char::is_control, " ")).trim().chars().take(chars_max).collect()
}

fn row(delivery: &Delivery) -> Value {
    let mut row = delivery_json(delivery);
    row["time"] = time_text(delivery.event_unix_ms).into();
    row["next"] = Some(delivery.next_attempt_unix_ms).filter(|unix_ms| *unix_ms > 0).map(time_text).into();
    row["answer"] = delivery.last_answer.as_ref().map(|answer| answer_text(answer, ANSWER_CHARS_MAX)).into();
    row
}

fn state(is_failed: bool) -> DeliveryState {
    if is_failed { DeliveryState::Failed } else { DeliveryState::Pending }
}
