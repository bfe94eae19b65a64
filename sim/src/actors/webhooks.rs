//! Hooks on the buckets of the other workloads, and the oracle `events`: the receiver takes exactly the chosen writes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use holdfast::{Client, Condition, DeliveryState, Error, Hook, HookFilter};
use holdfast_core::term::Ballot;
use tokio::time::sleep;

use super::patiently;
use crate::client::{BUCKET, SimClient};
use crate::cluster_node::ADMIN_KEY;
use crate::excuses::{Deadline, Excuse};
use crate::fired::fire;
use crate::hooks::now;
use crate::oracles::Oracles;
use crate::played;
use crate::receiver::{Receiver, URL};
use crate::workload::key_name;

/// It gives up after a second, and an operator replays what has failed.
const IMPATIENT: &str = "impatient";
/// Nobody listens at its URL, and it is deleted in the end.
const DEAD: &str = "dead";
/// Each with its bucket, and its only kind if it has one.
const HOOKS: [(&str, &str, Option<&str>); 7] = [
    ("all", BUCKET, None),
    (IMPATIENT, BUCKET, Some("created")),
    (DEAD, BUCKET, Some("deleted")),
    ("undo", "undo", None),
    ("flip", "flip", None),
    ("films", "films", None),
    ("audit", crate::audit::BUCKETS[0], None),
];
/// Shorter than the 5 s after which another replica takes an event over.
const PROMPT_WITHIN: Duration = Duration::from_secs(4);
/// Retries have backed off, and a replica may wait for anti-entropy.
const DELIVERED_WITHIN: Duration = Duration::from_secs(250);

/// The backoff has doubled for as long as the receiver failed.
pub(super) fn delivered_within() -> Duration {
    DELIVERED_WITHIN + 2 * now()
}

#[derive(Default)]
pub(super) struct Webhooks(Receiver);

impl Webhooks {
    pub(super) async fn prepare(client: &Client) -> Result<(), Error> {
        client.set_token(ADMIN_KEY)?;
        let hooks = HOOKS.map(|(name, bucket, kind)| Hook {
            name: name.to_owned(),
            bucket: bucket.to_owned(),
            url: if name == DEAD { URL.replace("8080", "8081") } else { URL.to_owned() },
            filters: Vec::from_iter(
                kind.map(|kind| HookFilter { kinds: vec![kind.to_owned()], ..HookFilter::default() }),
            ),
            retry_for_s: u64::from(kind.is_some()),
            ..Hook::default()
        });
        try_join_all(hooks.iter().map(|hook| patiently(|| client.set_hook(hook.clone())))).await.map(drop)
    }

    pub(super) async fn receive(&self, client: SimClient) {
        self.0.fail(client.random("failures").pick(&[0, 10, 50, 100]));
        self.0.clone().serve(client).await;
    }

    pub(super) fn heal(&self) {
        self.0.fail(0);
    }

    /// Of a healed cluster. Where damage has left no quorum, events may be out of reach.
    pub(super) async fn check(
        &self,
        client: &Client,
        oracles: &Oracles,
        must_serve: bool,
    ) -> Result<(), String> {
        client.set_token(ADMIN_KEY).expect("it is plain text");
        let began = now();
        let deadline = backoff(delivered_within());
        loop {
            let left = self
                .compare(oracles, true)?
                .or_else(|| Some(format!("{} keeps an event", oracles.key_with_events()?)));
            match left.filter(|_| must_serve) {
                None => {
                    deadline.on_met(began);
                    return Ok(());
                }
                Some(left) if now() > began + deadline.limit() => return Err(left),
                Some(_) => discard_dead(client).await?,
            }
            let failed: Result<Vec<_>, _> =
                client.deliveries(IMPATIENT, DeliveryState::Failed).map_ok(|it| it.id).try_collect().await;
            fire(
                "event-replayed",
                client.replay_deliveries(IMPATIENT, &failed.unwrap_or_default()).await.unwrap_or(0),
            );
            sleep(Duration::from_secs(3)).await;
        }
    }

    /// With a minority down: each write so far is sent, whether or not the receiver takes it.
    pub(super) async fn check_progress(&self, oracles: &Oracles) -> Result<(), String> {
        self.heal();
        let began = now();
        let deadline = backoff(DELIVERED_WITHIN);
        while let Some(left) = self.compare(oracles, false)? {
            if now() > began + deadline.limit() {
                return Err(format!("while a minority is down, {left}"));
            }
            sleep(Duration::from_secs(1)).await;
        }
        deadline.on_met(began);
        Ok(())
    }

    /// Once all queues are empty and the receiver is healthy, a new write's event arrives at once.
    pub(super) async fn check_prompt(&self, client: &SimClient) -> Result<(), String> {
        if !played::plays("healing: a write for the hooks".to_owned())
            || client.put(&key_name(0), Condition::Always, 0).await.is_err()
        {
            return Ok(());
        }
        let began = now();
        while let Some(left) = self.compare(client.oracles(), true)? {
            if now() > began + PROMPT_WITHIN {
                return Err(format!("after {PROMPT_WITHIN:?} on a healthy cluster, {left}"));
            }
            sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }

    /// Errors with an event that is of no write. Answers a write whose event is still missing.
    fn compare(&self, oracles: &Oracles, must_be_taken: bool) -> Result<Option<String>, String> {
        let (mut taken, mut ids) = (BTreeMap::new(), BTreeMap::new());
        for (hook, bucket, only) in HOOKS.into_iter().filter(|(hook, ..)| *hook != DEAD) {
            for write in
                oracles.writes_in(bucket).into_iter().filter(|it| only.is_none_or(|only| only == it.kind))
            {
                let Ballot { term, seq } = write.ballot;
                let sequence =
                    format!("{:016x}{:016x}{:032x}{seq:016x}", term.config.0, term.round, term.node.0);
                taken.insert(
                    format!(
                        "{hook} {} object.{} {sequence} {}",
                        write.name.key,
                        write.kind,
                        hex::encode(write.hash)
                    ),
                    None,
                );
            }
        }
        for (event, is_taken) in self.0.events() {
            let text =
                |pointer| event.pointer(pointer).and_then(|it| it.as_str()).unwrap_or_default().to_owned();
            let fields = ["/data/hook", "/data/key", "/type", "/data/sequence", "/data/object/hash"];
            let told = fields.map(text).join(" ").replace("object.expired", "object.deleted");
            let known =
                taken.get_mut(&told).ok_or_else(|| format!("an event of no chosen write is sent: {told}"))?;
            if known.replace(is_taken).is_some() || ids.insert(["/data/hook", "/id"].map(text), ()).is_some()
            {
                return Err(format!("an event is sent in two forms, or with the id of another: {told}"));
            }
        }
        Ok(taken
            .into_iter()
            .find(|(_, it)| *it < Some(must_be_taken))
            .map(|(write, _)| format!("a write is never delivered: {write}")))
    }
}

/// The deadline for the events of writes that met faults, or a receiver that failed.
fn backoff(late: Duration) -> Deadline {
    Deadline { prompt: PROMPT_WITHIN, late, excuse: Excuse::Backoff, is_excused: true }
}

/// An operator discards the failed deliveries of the hook that nobody receives, and deletes it.
async fn discard_dead(client: &Client) -> Result<(), String> {
    let failed = async || {
        client.deliveries(DEAD, DeliveryState::Failed).map_ok(|it| it.id).try_collect::<Vec<_>>().await
    };
    let ids = failed().await.unwrap_or_default();
    if !ids.is_empty()
        && let Ok(count) = client.discard_deliveries(DEAD, &ids).await
    {
        fire("event-discarded", count);
        if count > ids.len() as u64 {
            return Err(format!("{count} of {} deliveries are said to be discarded", ids.len()));
        }
    }
    drop(client.delete_hook(DEAD).await);
    Ok(())
}
