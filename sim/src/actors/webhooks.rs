//! Hooks on the buckets of the other workloads, and the oracle `events`: the receiver takes exactly the chosen writes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use holdfast::{Client, DeliveryState, Error, Hook, HookFilter};
use holdfast_core::term::Ballot;
use tokio::time::{Instant, sleep};

use super::patiently;
use crate::client::{BUCKET, SimClient};
use crate::cluster_node::ADMIN_KEY;
use crate::fired::fire;
use crate::oracles::Oracles;
use crate::receiver::{Receiver, URL};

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
/// Retries have backed off, and a replica may wait for anti-entropy.
const DELIVERED_WITHIN: Duration = Duration::from_secs(250);

/// The backoff has doubled for as long as the receiver failed.
pub(super) fn delivered_within() -> Duration {
    DELIVERED_WITHIN + 2 * crate::hooks::now()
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
        let end = Instant::now() + delivered_within();
        loop {
            let left = self
                .compare(oracles, true)?
                .or_else(|| Some(format!("{} keeps an event", oracles.key_with_events()?)));
            match left.filter(|_| must_serve) {
                None => return Ok(()),
                Some(left) if Instant::now() > end => return Err(left),
                Some(_) => drop(client.delete_hook(DEAD).await),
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
        let end = Instant::now() + DELIVERED_WITHIN;
        while let Some(left) = self.compare(oracles, false)? {
            if Instant::now() > end {
                return Err(format!("while a minority is down, {left}"));
            }
            sleep(Duration::from_secs(1)).await;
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
