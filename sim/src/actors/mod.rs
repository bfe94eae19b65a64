//! The workloads beside the register's: cold objects, watchers, multipart uploads, administrators, users, versions, mirrors,
//! websites and webhooks.
//!
//! Their operations are in the plan like any other, but each runs as a task of its own, because it may last for seconds.
//! They stay out of the history's keys, and each workload has its own oracle.

mod cold;
mod grants;
mod links;
mod mirror;
mod multipart;
mod owners;
mod settings;
mod site;
mod undo;
mod users;
mod version_model;
mod watchers;
mod webhooks;

use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::OptionFuture;
use holdfast::{Client, Code, Entry, Error, ListOptions};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::audit::Audit;
use crate::client::SimClient;
use crate::excuses::{Check, Excuse};
use crate::history::History;
use crate::lone_store::LoneStore;
use crate::plan::Plan;
use crate::random::Random;
use crate::released::Released;
use crate::run::Failure;
use crate::trace::Trace;
use crate::workload::{PlannedOp, Verb};
use crate::world::World;
use crate::{availability, played, tally, troubles};
use cold::Cold;
use mirror::Mirrors;
use multipart::Uploads;
use site::Site;
use undo::Undo;
use users::Users;
pub(crate) use users::{USER_REQUESTS, issuer_named, jwt, on_point};
use watchers::Watchers;
use webhooks::Webhooks;

/// A healed cluster answers within this time.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);

/// Of the operations that are left then, one ends within this time.
const ENDS_WITHIN: Duration = Duration::from_secs(150);

/// All of one run.
pub(crate) struct Actors {
    cold: Cold,
    released: Option<&'static Released>,
    watchers: Watchers,
    uploads: Option<Uploads>,
    users: Option<Users>,
    undo: Option<Undo>,
    mirrors: Mirrors,
    site: Option<Site>,
    webhooks: Option<Webhooks>,
    /// The calls of these two take turns.
    audit: Option<tokio::sync::Mutex<Audit>>,
    store: Option<tokio::sync::Mutex<LoneStore>>,
    history: History,
    /// Each task that is to end by itself holds a clone.
    running: Arc<()>,
    violation: Mutex<Option<Failure>>,
}

impl Actors {
    pub(crate) fn new(plan: &Plan, world: &World, trace: &Trace) -> Arc<Self> {
        let has_uploads = !plan.enforced && plan.ops.iter().any(|op| op.verb == Verb::Multipart);
        Arc::new(Self {
            cold: Cold::new(plan),
            released: plan.released.map(Released::of),
            watchers: Watchers::default(),
            uploads: has_uploads.then(|| Uploads::new(plan)),
            users: (plan.enforced && !plan.has_verb(Verb::Api)).then(Users::default),
            audit: plan.has_verb(Verb::Api).then(|| Audit::new(plan, world.doors()).into()),
            store: plan.has_verb(Verb::Store).then(|| LoneStore::new(plan, trace).into()),
            history: world.history().clone(),
            undo: Undo::of(plan),
            mirrors: Mirrors::default(),
            site: plan.has_verb(Verb::Site).then(Site::default),
            webhooks: plan.has_hooks().then(Webhooks::default),
            running: Arc::default(),
            violation: Mutex::default(),
        })
    }

    /// Before the first fault.
    pub(crate) fn prepare(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        if self.audit.is_some() {
            let this = self.clone();
            let prepared = world.call("c0", async move |_| {
                this.audit.as_ref().expect("it has one").lock().await.prepare().await
            });
            prepared.map_err(|sentence| Failure::of_oracle("model", sentence))?;
        }
        if self.cold.is_empty()
            && self.uploads.is_none()
            && self.users.is_none()
            && self.undo.is_none()
            && self.site.is_none()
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
            if this.site.is_some() {
                Site::prepare(&patient).await?;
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
        let running = (!matches!(op.verb, Verb::Watch | Verb::Mirror)).then(|| self.running.clone());
        // These last for the whole run, or judge their own errors.
        let is_judged = !matches!(op.verb, Verb::Watch | Verb::Mirror | Verb::Api | Verb::Store);
        let call = is_judged.then(|| client.call());
        let operation = Box::pin(async move {
            let _running = running;
            let audit =
                OptionFuture::from(this.audit.as_ref().filter(|_| op.verb == Verb::Api).map(|it| it.lock()))
                    .await;
            let store = OptionFuture::from(this.store.as_ref().map(|it| it.lock())).await;
            played::unrecorded(1);
            if this.violation.lock().is_some() {
                return;
            }
            let action = op.call.clone().unwrap_or_else(|| format!("{:?}", op.verb).to_lowercase());
            let (number, mut told) =
                (this.history.begin_call(client.name(), action), (String::new(), "as expected".to_owned()));
            let (oracle, checked) = match (op.verb, &this.uploads, &this.users) {
                (Verb::Api, ..) if let Some(mut audit) = audit => {
                    let checked;
                    (told.0, told.1, checked) = audit.step(&op, random).await;
                    ("model", checked)
                }
                (Verb::Store, ..) if let Some(mut store) = store => {
                    if let Some((call, _)) =
                        crate::lone_store::CALLS.iter().find(|(call, _)| op.call.as_deref() == Some(call))
                    {
                        crate::fired::fire(call, 1);
                    }
                    ("store", store.step(&client, &op, random).await)
                }
                (Verb::Watch, ..) => ("watch", this.watchers.watch(&client, &key, random).await),
                (Verb::Multipart, Some(uploads), _) => {
                    ("multipart", uploads.upload(&client, op.bytes, random).await)
                }
                (Verb::Admin, _, Some(users)) => ("settings", users.administer(&client, random).await),
                (Verb::User, _, Some(users)) => ("access", users.call(&client, random).await),
                (Verb::Undo, ..) if let Some(undo) = &this.undo => {
                    match undo.call(&client, op.bytes, random).await {
                        Ok(()) => ("versions", Ok(())),
                        Err((oracle, sentence)) => (oracle, Err(sentence)),
                    }
                }
                (Verb::Mirror, ..) if this.undo.is_some() => ("mirror", this.mirrors.restart(&client).await),
                (Verb::Site, ..) if let Some(site) = &this.site => ("site", site.call(&client, random).await),
                _ => return,
            };
            this.history.end_call(number, told.0, checked.clone().map(|()| told.1));
            if let Err(sentence) = checked {
                this.violation.lock().get_or_insert(Failure::of_oracle(oracle, sentence));
            }
        });
        holdfast::tasks::spawn(async move {
            match call {
                Some(call) => call.around(operation).await,
                None => operation.await,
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
        let (this, must_serve, nodes) = (self.clone(), world.must_serve(), world.sound_nodes());
        let job = world.spawn("c0", async move |client| {
            this.webhooks
                .as_ref()
                .expect("it has them")
                .check(&client.only(&nodes[0]), client.oracles(), must_serve)
                .await
        });
        world.drive_until(world.now() + webhooks::delivered_within(), || job.is_done());
        world.wait(job).map_err(|sentence| Failure::of_oracle("events", sentence))
    }

    /// Once every event is delivered: the next one must not wait for a poll or a takeover.
    pub(crate) fn check_next_event(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        if self.webhooks.is_none() || !world.must_serve() {
            return Ok(());
        }
        let this = self.clone();
        let checked = world.call("c0", async move |client| {
            this.webhooks.as_ref().expect("it has them").check_prompt(&client).await
        });
        checked.map_err(|sentence| Failure::of_oracle("events", sentence))
    }

    /// Waits for all operations but watches, and then compares the exact models as a whole.
    pub(crate) fn finish_calls(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        while let left @ 2.. = Arc::strong_count(&self.running) {
            let limit = world.now() + ENDS_WITHIN;
            while Arc::strong_count(&self.running) >= left {
                if world.now() > limit {
                    let calls = self.history.calls().into_iter().enumerate();
                    let (number, call) = calls
                        .rev()
                        .find(|(_, call)| {
                            call.ended.is_none() && !["watch", "mirror"].contains(&&*call.action)
                        })
                        .unzip();
                    let why = format!(
                        "{} never ends",
                        call.map_or_else(|| "a call".to_owned(), |call| call.action)
                    );
                    number.inspect(|number| self.history.end_call(*number, String::new(), Err(why.clone())));
                    return Err(Failure::new("hang", why));
                }
                world.run_for(Duration::from_millis(200));
            }
        }
        self.violation().map_or(Ok(()), Err)?;
        let this = self.clone();
        world.call("c0", async move |client| match (&this.audit, &this.store) {
            (Some(audit), _) => {
                audit.lock().await.finish().await.map_err(|why| Failure::of_oracle("model", why))
            }
            (_, Some(store)) => {
                let number = this.history.begin_call(client.name(), "final power loss".to_owned());
                let checked = store.lock().await.finish(&client).await;
                this.history.end_call(
                    number,
                    String::new(),
                    checked.clone().map(|()| "as expected".to_owned()),
                );
                checked.map_err(|why| Failure::of_oracle("store", why))
            }
            _ => Ok(()),
        })
    }

    /// While a minority is down for good, events are sent and watches converge. The nodes of `core` are up.
    pub(crate) fn check_progress(
        self: &Arc<Self>,
        world: &mut World,
        core: &[String],
    ) -> Result<(), Failure> {
        if !core.iter().all(|node| world.sound_nodes().contains(node)) {
            Excuse::LostMajority.skips_check();
            return Ok(());
        }
        let this = self.clone();
        let node = core[0].clone();
        world.call("c0", async move |client| {
            if let Some(webhooks) = &this.webhooks {
                webhooks
                    .check_progress(client.oracles())
                    .await
                    .map_err(|why| Failure::of_oracle("events", why))?;
            }
            this.watchers.converge(&client.only(&node)).await.map_err(|why| Failure::of_oracle("watch", why))
        })
    }

    pub(crate) fn violation(&self) -> Option<Failure> {
        self.violation.lock().clone().or_else(|| self.users.as_ref()?.violation())
    }

    /// Once the cluster is healed, and before any further write makes up for a lost hint. It ends the watches and the mirror.
    pub(crate) fn check_watchers(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        let (this, must_serve, nodes) = (self.clone(), world.must_serve(), world.sound_nodes());
        let checked = match must_serve && self.watchers.has_any() {
            true => world.call("c0", async move |client| {
                this.watchers.converge(&client.only(&nodes[0])).await?;
                this.watchers.check_prompt(&client, &nodes[0]).await
            }),
            false => Ok(()),
        };
        self.watchers.end();
        checked.map_err(|sentence| Failure::of_oracle("watch", sentence))?;
        self.check_mirror(world)
    }

    fn check_mirror(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        let is_due = self.mirrors.has_begun() && world.must_serve();
        let checked = if is_due { self.drill_mirror(world) } else { Ok(()) };
        self.mirrors.end();
        self.violation().map_or(Ok(()), Err)?;
        checked.map_err(|sentence| Failure::of_oracle("mirror", sentence))
    }

    /// The mirror must catch up after the run's faults, after an outage, after each node's silence, and after its own downtime.
    fn drill_mirror(self: &Arc<Self>, world: &mut World) -> Result<(), String> {
        self.converge_mirror(world)?;
        if self.mirrors.is_running() && played::plays("healing: an outage of the mirror".to_owned()) {
            mirror::write_during_outage(world);
            self.converge_mirror(world)?;
        }
        for node in world.nodes() {
            if self.mirrors.is_running() && played::plays(format!("healing: {node} is silent for the mirror"))
            {
                mirror::write_beside_a_silent_node(world, &node);
                self.converge_mirror(world)?;
            }
        }
        if self.mirrors.is_running() && played::plays("healing: a restart of the mirror".to_owned()) {
            mirror::write_during_downtime(world, &self.mirrors)?;
            self.converge_mirror(world)?;
        }
        Ok(())
    }

    fn converge_mirror(self: &Arc<Self>, world: &mut World) -> Result<(), String> {
        let this = self.clone();
        let nodes = world.sound_nodes();
        let job = world.spawn("c0", async move |client| this.mirrors.converge(&client, &nodes[0]).await);
        world.drive_until(world.now() + mirror::EQUAL_WITHIN, || job.is_done());
        world.wait(job)
    }

    /// Once the replicas agree.
    pub(crate) fn check(self: &Arc<Self>, world: &mut World) -> Result<(), Failure> {
        let (this, must_serve, nodes) = (self.clone(), world.must_serve(), world.sound_nodes());
        if must_serve && self.undo.is_some() {
            let (this, nodes) = (self.clone(), nodes.clone());
            let checked = world.call("c0", async move |client| {
                this.undo.as_ref().expect("it has one").check(&client.only(&nodes[0])).await
            });
            checked.map_err(|(oracle, sentence)| Failure::of_oracle(oracle, sentence))?;
        }
        world.call("c0", async move |client| {
            let (patient, of) =
                (client.only(&nodes[0]), |oracle| move |sentence| Failure::of_oracle(oracle, sentence));
            this.cold.check(&patient, must_serve).await.map_err(of("cold"))?;
            if let Some(released) = this.released {
                cold::check_released(&patient, released, must_serve).await.map_err(of("cold"))?;
            }
            if let (Some(uploads), true) = (&this.uploads, must_serve) {
                uploads.check_freed(&patient).await.map_err(of("multipart"))?;
            }
            if let (Some(users), true) = (&this.users, must_serve) {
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

/// Panics on an error that no fault explains. The oracle `available` judges those of outages later.
pub(crate) fn check_error(error: &Error) {
    tally::on_refusal("Code", error.code());
    availability::on_error(error);
    check_code(error.code().name(), error);
}

/// Panics on a code that no fault explains.
pub(crate) fn check_code(code: &str, what: impl std::fmt::Display) {
    // Scenarios record no troubles, and may corrupt anything.
    let is_excused = !troubles::is_recording() || availability::may_be_corrupt();
    let is_explained =
        code != "internal" && Excuse::CorruptData.passes(Check { holds: code != "integrity", is_excused });
    assert!(is_explained, "no fault explains the error {code}: {what}");
}

fn may_pass(error: &Error) -> bool {
    error.code().retryable() || *error.code() == Code::OutcomeUnknown
}

async fn list(client: &Client, bucket: &str, prefix: &str, delimiter: &str) -> Result<Vec<Entry>, Error> {
    let options =
        ListOptions { prefix: prefix.to_owned(), delimiter: delimiter.to_owned(), ..ListOptions::default() };
    client.list(bucket, options)?.entries().try_collect().await
}
