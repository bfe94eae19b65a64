//! The workloads beside the register's: cold objects, watchers, multipart uploads, administrators, users, versions and webhooks.
//!
//! Their operations are in the plan like any other, but each runs as a task of its own, because it may last for seconds.
//! They stay out of the history's keys, and each workload has its own oracle.

mod acls;
mod cold;
mod links;
mod multipart;
mod owners;
mod settings;
mod undo;
mod users;
mod version_model;
mod watchers;
mod webhooks;

use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Client, Entry, Error, ListOptions};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::client::SimClient;
use crate::plan::Plan;
use crate::random::Random;
use crate::released::Released;
use crate::run::Failure;
use crate::workload::{PlannedOp, Verb};
use crate::world::World;
use cold::Cold;
use multipart::Uploads;
use undo::Undo;
use users::Users;
pub(crate) use users::{USER_REQUESTS, on_point};
use watchers::Watchers;
use webhooks::Webhooks;

/// A healed cluster answers within this time.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);

/// All of one run.
pub(crate) struct Actors {
    cold: Cold,
    released: Option<&'static Released>,
    watchers: Watchers,
    uploads: Option<Uploads>,
    users: Option<Users>,
    undo: Option<Undo>,
    webhooks: Option<Webhooks>,
    /// Each task that is to end by itself holds a clone.
    running: Arc<()>,
    violation: Mutex<Option<Failure>>,
}

impl Actors {
    pub(crate) fn new(plan: &Plan) -> Arc<Self> {
        let has_uploads = !plan.enforced && plan.ops.iter().any(|op| op.verb == Verb::Multipart);
        Arc::new(Self {
            cold: Cold::new(plan),
            released: plan.released.map(Released::of),
            watchers: Watchers::default(),
            uploads: has_uploads.then(|| Uploads::new(plan)),
            users: plan.enforced.then(Users::default),
            undo: Undo::of(plan),
            webhooks: plan.has_hooks().then(Webhooks::default),
            running: Arc::default(),
            violation: Mutex::default(),
        })
    }

    /// Before the first fault.
    pub(crate) fn prepare(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        if self.cold.is_empty()
            && self.uploads.is_none()
            && self.users.is_none()
            && self.undo.is_none()
            && self.webhooks.is_none()
        {
            return Ok(());
        }
        let this = self.clone();
        let prepared = world.call("c0", async move |client| {
            let patient = client.only("n0");
            if this.webhooks.is_some() {
                Webhooks::prepare(&patient).await?;
            }
            this.cold.write(&patient).await?;
            if this.uploads.is_some() {
                Uploads::prepare(&patient).await?;
            }
            if this.undo.is_some() {
                Undo::prepare(&patient).await?;
            }
            match &this.users {
                Some(users) => users.prepare(&patient).await,
                None => Ok(()),
            }
        });
        prepared.map_err(|error| Failure::new("liveness", format!("a new cluster refuses a write: {error}")))
    }

    /// Starts an operation, in the client's process.
    pub(crate) fn begin(self: &Arc<Self>, client: &SimClient, op: &PlannedOp, key: &str, random: Random) {
        let (this, client, op, key) = (self.clone(), client.clone(), op.clone(), key.to_owned());
        let running = (op.verb != Verb::Watch).then(|| self.running.clone());
        holdfast::tasks::spawn(async move {
            let _running = running;
            let (oracle, checked) = match (op.verb, &this.uploads, &this.users) {
                (Verb::Watch, ..) => ("watch", this.watchers.watch(&client, &key, random).await),
                (Verb::Multipart, Some(uploads), _) => {
                    ("multipart", uploads.upload(&client, op.bytes, random).await)
                }
                (Verb::Admin, _, Some(users)) => ("settings", users.administer(&client, random).await),
                (Verb::User, _, Some(users)) => ("access", users.call(&client, random).await),
                (Verb::Undo, ..) if let Some(undo) = &this.undo => {
                    match undo.call(&client, op.bytes, random).await {
                        Ok(()) => return,
                        Err((oracle, sentence)) => (oracle, Err(sentence)),
                    }
                }
                _ => return,
            };
            if let Err(sentence) = checked {
                this.violation.lock().get_or_insert(Failure::of_oracle(oracle, sentence));
            }
        });
    }

    /// Starts the receiver of webhooks, if this new process of a client is to run it.
    pub(crate) fn on_client_started(self: &Arc<Self>, world: &mut World, client: &str) {
        if self.webhooks.is_some() && client == crate::receiver::HOST {
            let this = self.clone();
            world.spawn(client, async move |client| {
                this.webhooks.as_ref().expect("it has them").receive(client).await;
            });
        }
    }

    /// Once the cluster is healed: heals the receiver, and waits until it has every event so far.
    pub(crate) fn check_events(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        let Some(webhooks) = &self.webhooks else { return Ok(()) };
        webhooks.heal();
        let (this, is_sound) = (self.clone(), world.sound_nodes() == world.nodes());
        let checked = world.call("c0", async move |client| {
            this.webhooks
                .as_ref()
                .expect("it has them")
                .check(&client.only("n0"), client.oracles(), is_sound)
                .await
        });
        checked.map_err(|sentence| Failure::of_oracle("events", sentence))
    }

    /// Whether an operation other than a watch is under way.
    pub(crate) fn is_busy(&self) -> bool {
        Arc::strong_count(&self.running) > 1
    }

    pub(crate) fn violation(&self) -> Option<Failure> {
        self.violation.lock().clone().or_else(|| self.users.as_ref()?.violation())
    }

    /// Once the cluster is healed, and before any further write makes up for a lost hint. It ends the watches.
    pub(crate) fn check_watchers(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        let (this, is_sound) = (self.clone(), world.sound_nodes() == world.nodes());
        let checked = match is_sound && self.watchers.has_any() {
            true => world.call("c0", async move |client| this.watchers.converge(&client.only("n0")).await),
            false => Ok(()),
        };
        self.watchers.end();
        checked.map_err(|sentence| Failure::of_oracle("watch", sentence))
    }

    /// Once the replicas agree.
    pub(crate) fn check(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        let (this, is_sound) = (self.clone(), world.sound_nodes() == world.nodes());
        let nodes = world.nodes();
        if is_sound && self.undo.is_some() {
            let this = self.clone();
            let checked = world.call("c0", async move |client| {
                this.undo.as_ref().expect("it has one").check(&client.only("n0")).await
            });
            checked.map_err(|(oracle, sentence)| Failure::of_oracle(oracle, sentence))?;
        }
        world.call("c0", async move |client| {
            let (patient, of) =
                (client.only("n0"), |oracle| move |sentence| Failure::of_oracle(oracle, sentence));
            this.cold.check(&patient, is_sound).await.map_err(of("cold"))?;
            if let Some(released) = this.released {
                cold::check_released(&patient, released, is_sound).await.map_err(of("cold"))?;
            }
            if let (Some(uploads), true) = (&this.uploads, is_sound) {
                uploads.check_freed(&patient).await.map_err(of("multipart"))?;
            }
            if let (Some(users), true) = (&this.users, is_sound) {
                users.check(&client, &nodes).await.map_err(of("limits"))?;
            }
            Ok(())
        })
    }
}

/// Repeats a call of a healed cluster while its error may pass.
async fn patiently<T, F: Future<Output = Result<T, Error>>>(call: impl Fn() -> F) -> Result<T, Error> {
    let end = Instant::now() + ANSWERS_WITHIN;
    loop {
        match call().await {
            Err(error) if may_pass(&error) && Instant::now() < end => sleep(Duration::from_millis(200)).await,
            result => return result,
        }
    }
}

fn may_pass(error: &Error) -> bool {
    error.code().retryable() || *error.code() == holdfast::Code::OutcomeUnknown
}

async fn list(client: &Client, bucket: &str, prefix: &str, delimiter: &str) -> Result<Vec<Entry>, Error> {
    let options =
        ListOptions { prefix: prefix.to_owned(), delimiter: delimiter.to_owned(), ..ListOptions::default() };
    client.list(bucket, options)?.entries().try_collect().await
}
