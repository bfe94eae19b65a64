//! What clients ask for: a few hot keys, every verb, short and long pauses, and storms.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use holdfast::{Condition, Version};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use crate::actors::Actors;
use crate::audit::Caller;
use crate::client::SimClient;
use crate::disk::KEYS_BEGIN;
use crate::plan::{Plan, TIME_MS};
use crate::played::{self, Begun, plays};
use crate::random::Random;
use crate::world::partition_of;

/// How long an unknown outcome is asked for.
const OUTCOME_PATIENCE: Duration = Duration::from_secs(5);
/// Operations of one storm.
const STORM_OPS: usize = 24;
/// Keys of one call for several.
const MANY_KEYS: usize = 4;
/// A large body, of a storm.
const LARGE_BYTES: usize = 200 << 10;

/// Where bodies begin to go in chunks.
const CHUNK_BYTES: usize = 1 << 20;
/// Of a busy client fewer operations bring a large object: many find hardly anything that some do not, and each costs
/// as much as a hundred others.
const LARGE_APART_MS: u64 = 320;

/// One operation of a plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlannedOp {
    /// Which client asks, by number.
    pub client: usize,
    /// Not before this time, and not before the client's operation before it has ended.
    pub at_ms: u64,
    /// Of which key, by number.
    pub key: usize,
    /// For what.
    pub verb: Verb,
    /// On what condition, for those that change something.
    pub condition: When,
    /// Bytes of the body beside its text.
    pub bytes: usize,
    /// Of its own choices, such as which node it asks and how patiently; `None`: `at_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// Which call, of the verbs `api`, `store` and `two-sites`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<String>,
    /// The kind of caller of the verb `api`. `None`: mostly one with some right.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<Caller>,
}

impl PlannedOp {
    /// At another time, with the same choices.
    pub(crate) fn move_to(&mut self, at_ms: u64) {
        if at_ms != self.at_ms {
            (self.seed, self.at_ms) = (self.seed.or(Some(self.at_ms)), at_ms);
        }
    }

    /// Whether it begins on time, however long the client's other operations take.
    pub(crate) fn is_of_actors(&self) -> bool {
        matches!(
            self.verb,
            Verb::Watch
                | Verb::Multipart
                | Verb::Admin
                | Verb::User
                | Verb::Undo
                | Verb::Mirror
                | Verb::Site
                | Verb::Api
                | Verb::Store
                | Verb::TwoSites
                | Verb::Upkeep
        )
    }

    /// Whether its body goes in chunks.
    pub(crate) fn is_large(&self) -> bool {
        self.bytes > CHUNK_BYTES
    }
}

/// What is asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verb {
    /// Write.
    Put,
    /// Write; when the outcome is unknown, ask for it.
    PutSettled,
    /// Write; when the outcome is unknown, ask again under the same op id.
    PutAgain,
    /// Write, and meanwhile ask for its outcome, which fences it if it has not taken effect by then.
    PutAsked,
    /// Write without Holdfast's client: one request, or one and a retry of it.
    PutPlain,
    /// Write over plain HTTP.
    PutHttp,
    /// Write by gRPC's `Streams`; now and then the stream breaks off.
    PutStream,
    /// Write several keys with one call, this one on the condition.
    PutMany,
    /// Write to another key, and have that copied.
    Copy,
    /// Delete.
    Delete,
    /// Delete; when the outcome is unknown, ask for it.
    DeleteSettled,
    /// Delete without Holdfast's client.
    DeletePlain,
    /// Read.
    Get,
    /// Read over plain HTTP; on the condition that it is another version than the last.
    GetHttp,
    /// Read by gRPC's `Streams`.
    GetStream,
    /// Read several keys with one call.
    GetMany,
    /// Read the head.
    Head,
    /// List everything.
    List,
    /// List what begins as the key does: it, and perhaps others.
    ListSome,
    /// Ask for the usage of the bucket or of such a prefix, so that its counters run through the faults that follow.
    Usage,
    /// Begin to watch. This and the following run beside the client's other operations.
    Watch,
    /// Upload in parts through S3.
    Multipart,
    /// Change or read the access settings.
    Admin,
    /// Call as a user, or with an access key.
    User,
    /// Write, read, restore, lock or purge in a bucket with versions.
    Undo,
    /// Kill the mirror of those buckets, and start another.
    Mirror,
    /// Deploy, roll back or visit a website.
    Site,
    /// Make one call of `ObjectApi`, and compare it with the exact model.
    Api,
    /// Do something to a store without a cluster.
    Store,
    /// Take one step in the history of two clusters, their mirror and a backup.
    TwoSites,
    /// Take one step in the upkeep of machines with several disks.
    Upkeep,
}

/// On what condition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum When {
    /// None.
    Always,
    /// There is nothing.
    Absent,
    /// There is something.
    Present,
    /// It is the version that this client has seen last of the key.
    Seen,
}

/// Load that comes all at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Storm {
    /// Puts, of Holdfast's clients and of others, and gets of one key, all at the same time.
    Burst,
    /// Many change a key at once, some of them if there is nothing.
    Crowd,
    /// Listings.
    Listings,
    /// Bodies that fill the record's limit for small ones and more.
    LargeBodies,
}

impl Storm {
    /// The name of its fault.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Burst => "burst",
            Self::Crowd => "crowd",
            Self::Listings => "listing-storm",
            Self::LargeBodies => "large-bodies",
        }
    }
}

thread_local! {
    /// The names of a run's keys, if they share partitions.
    static CROWDED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Gives the plan's keys names that hash into its first keys' partitions.
pub(crate) fn crowd_keys(plan: &Plan) {
    let plain = |number| format!("{KEYS_BEGIN}{number}");
    let name = |number: usize| {
        let partition = partition_of(&plain(number.checked_rem(plan.partitions)?));
        [plain(number)]
            .into_iter()
            .chain((0..).map(|salt| format!("{}.{salt}", plain(number))))
            .find(|key| partition_of(key) == partition)
    };
    CROWDED.set((0..plan.keys).filter_map(name).collect());
}

/// The name of a key.
pub fn key_name(number: usize) -> String {
    CROWDED.with_borrow(|names| names.get(number).cloned()).unwrap_or_else(|| format!("{KEYS_BEGIN}{number}"))
}

/// A prefix of this key, and perhaps of others.
pub(crate) fn some_prefix(key: &str) -> &str {
    &key[..key.len().min(KEYS_BEGIN.len() + 1)]
}

/// All keys of a plan.
pub fn keys(count: usize) -> Vec<String> {
    (0..count).map(key_name).collect()
}

/// What an application does with its keys.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Style {
    /// Everything.
    Mixed,
    /// Each key is a lock: it is there or not, and both change all the time.
    Locks,
    /// Each key is changed by compare-and-swap.
    Swaps,
}

/// By which way most of it goes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    /// By all.
    Any,
    /// Plain HTTP.
    Http,
    /// Several keys with one call.
    Many,
}

impl Way {
    fn of(self, verb: Verb) -> Verb {
        match (self, verb) {
            (Self::Http, Verb::Put | Verb::PutPlain | Verb::PutMany) => Verb::PutHttp,
            (Self::Http, Verb::Get | Verb::GetMany) => Verb::GetHttp,
            (Self::Many, Verb::Put | Verb::PutPlain | Verb::PutHttp) => Verb::PutMany,
            (Self::Many, Verb::GetHttp) => Verb::GetMany,
            _ => verb,
        }
    }
}

/// Random operations of all clients of a plan. Contended: whose operation it was shows only in its condition and its
/// id.
pub(crate) fn random_ops(plan: &Plan, is_contended: bool, random: &Random) -> Vec<PlannedOp> {
    let mut ops = Vec::new();
    let style = match is_contended {
        true => Style::Locks,
        false => random.fork("style").pick(&[Style::Mixed, Style::Mixed, Style::Locks, Style::Swaps]),
    };
    let way = random.fork("way").pick(&[Way::Any, Way::Any, Way::Http, Way::Many]);
    let has_large = plan.may_have_large_objects() && random.fork("large").one_in(3);
    for client in 0..plan.clients {
        let mut random = random.fork(&format!("client {client}"));
        // Swarm: some clients are busy, some mostly wait; and all of them come in bursts.
        let pause_ms = random.pick(&[16, 40, 40, 100]);
        let large_one_in = LARGE_APART_MS / pause_ms;
        let pause_ms = pause_ms * plan.time_ms.max(TIME_MS) / TIME_MS;
        let mut at_ms = random.below(50);
        let mut last_large = None;
        while at_ms < plan.time_ms {
            let mut op = random_op(client, at_ms, plan.keys, style, &mut random);
            let verb = way.of(op.verb);
            let in_chunks = matches!(
                verb,
                Verb::Put | Verb::PutSettled | Verb::PutAgain | Verb::PutAsked | Verb::PutHttp | Verb::Copy
            );
            let mut size = random.fork(&format!("size at {at_ms}"));
            let is_large = has_large && in_chunks && size.one_in(large_one_in);
            // Nodes serve it by the code of plain HTTP, and HTTP/2 is dear: only in plans with large objects.
            let is_streamed = has_large && random.fork(&format!("stream at {at_ms}")).one_in(3);
            let bytes = if is_large { CHUNK_BYTES + 1 + size.index(2 * CHUNK_BYTES) } else { op.bytes };
            // Few keys have a large object at any time: they are read more often than others.
            match last_large {
                _ if is_large => last_large = Some(op.key),
                Some(key) if matches!(verb, Verb::Get | Verb::GetHttp) && size.one_in(2) => op.key = key,
                _ => {}
            }
            let verb = match verb {
                Verb::PutHttp if is_streamed => Verb::PutStream,
                Verb::GetHttp if is_streamed => Verb::GetStream,
                Verb::ListSome if random.fork(&format!("usage at {at_ms}")).one_in(2) => Verb::Usage,
                verb => verb,
            };
            ops.push(PlannedOp { verb, bytes, ..op });
            // Each order of magnitude as likely as the next: the mean is about half of what is named.
            at_ms += u64::try_from(random.log_ms(1, 4 * pause_ms).as_millis()).expect("short");
        }
    }
    ops.sort_by_key(|op| op.at_ms);
    ops
}

fn random_op(client: usize, at_ms: u64, keys: usize, style: Style, random: &mut Random) -> PlannedOp {
    // Locks are given back as often as they are taken.
    let choice = match (style, random.below(100)) {
        (Style::Locks, choice @ 0..=20) => 41 + choice % 13,
        (_, choice) => choice,
    };
    let verb = match choice {
        0..=6 => Verb::Put,
        7..=8 => Verb::Copy,
        9..=12 => Verb::PutMany,
        13..=15 => Verb::PutHttp,
        16..=25 => Verb::PutSettled,
        26..=29 => Verb::PutAgain,
        30 => Verb::PutAsked,
        31..=40 => Verb::PutPlain,
        41..=42 => Verb::Delete,
        43..=45 => Verb::DeleteSettled,
        46..=53 => Verb::DeletePlain,
        54..=80 => Verb::Get,
        81..=84 => Verb::GetHttp,
        85..=86 => Verb::GetMany,
        87..=90 => Verb::Head,
        91..=95 => Verb::List,
        _ => Verb::ListSome,
    };
    let puts = matches!(choice, 0..=40);
    let condition = match (style, random.below(10)) {
        (Style::Locks, 0..=8) if puts => When::Absent,
        (Style::Locks, 0..=4) => When::Present,
        (Style::Swaps, 0..=8) => When::Seen,
        (_, 0..=1) => When::Absent,
        (_, 2) => When::Present,
        (_, 3..=5) => When::Seen,
        _ => When::Always,
    };
    let exponent = random.below(15);
    let bytes = usize::try_from(random.below(1 << exponent)).expect("below 16 KiB");
    PlannedOp {
        client,
        at_ms,
        key: random.index(keys),
        verb,
        condition,
        bytes,
        seed: None,
        call: None,
        caller: None,
    }
}

/// What one client does. Clones share what it has seen and how far it is: a client that vanishes is followed by one
/// that goes on with the rest.
#[derive(Clone)]
pub struct Program {
    keys: Arc<Vec<String>>,
    rest: Arc<Mutex<std::collections::VecDeque<PlannedOp>>>,
    seen: Arc<Mutex<std::collections::BTreeMap<usize, Version>>>,
    start: Instant,
    /// How long one operation takes at most; `None`: some are of large objects, of which each part may.
    prompt: Option<Duration>,
    actors: Option<Arc<Actors>>,
}

impl Program {
    /// One client's operations, in order. Times count from `start`.
    pub fn new(keys: Vec<String>, ops: impl IntoIterator<Item = PlannedOp>, start: Instant) -> Self {
        Self {
            keys: Arc::new(keys),
            rest: Arc::new(Mutex::new(ops.into_iter().collect())),
            seen: Arc::default(),
            start,
            prompt: None,
            actors: None,
        }
    }

    /// Each operation on one key must be over within this time, whatever came of it.
    pub(crate) fn prompt(self, prompt: Option<Duration>) -> Self {
        Self { prompt, ..self }
    }

    /// Runs the operations of `actors`, and only those.
    pub(crate) fn of_actors(self, actors: Arc<Actors>) -> Self {
        Self { actors: Some(actors), ..self }
    }

    /// Runs to the end.
    pub async fn run(self, client: SimClient) {
        loop {
            let Some(op) = self.rest.lock().pop_front() else { return };
            sleep_until(self.start + Duration::from_millis(op.at_ms)).await;
            let began_ms = u64::try_from(self.start.elapsed().as_millis()).expect("a day at most");
            played::begins(Begun { client: op.client, at_ms: op.at_ms, began_ms });
            self.one(&client, &op).await;
        }
    }

    /// Nothing follows what is under way.
    pub fn stop(&self) {
        self.rest.lock().clear();
    }

    /// What goes wrong is in the history.
    async fn one(&self, client: &SimClient, op: &PlannedOp) {
        let (key, began) = (&self.keys[op.key], Instant::now());
        let seen = self.seen.lock().get(&op.key).copied();
        let condition = match (op.condition, seen) {
            (When::Absent, _) => Condition::IfAbsent,
            (When::Present, _) => Condition::IfPresent,
            (When::Seen, Some(version)) => Condition::IfVersion(version),
            _ => Condition::Always,
        };
        let random = |of: &str| client.random(&format!("{of} {}", op.seed.unwrap_or(op.at_ms)));
        let version = match op.verb {
            Verb::Put => client.put(key, condition, op.bytes).await.ok(),
            Verb::PutSettled => client.put_settled(key, condition, op.bytes, OUTCOME_PATIENCE).await.ok(),
            Verb::PutAgain => client.put_again(key, condition, op.bytes, OUTCOME_PATIENCE).await.ok(),
            Verb::PutAsked => {
                let wait = random("asked").log_ms(1, 200);
                client.put_asked(key, condition, op.bytes, wait).await
            }
            Verb::PutPlain => {
                let course = client.course(random("plain"));
                client.put_plain(key, condition, op.bytes, course).await
            }
            Verb::PutHttp => {
                let course = client.course(random("http"));
                client.put_http(key, condition, op.bytes, course).await
            }
            Verb::PutStream => {
                let (course, is_whole) = (client.course(random("stream")), !random("whole").one_in(4));
                client.put_stream(key, condition, op.bytes, course, is_whole).await
            }
            Verb::PutMany => {
                let puts = self.some_keys(op.key).enumerate().map(|(number, key)| {
                    (key.clone(), if number == 0 { condition } else { Condition::Always })
                });
                client.put_many(&puts.collect::<Vec<_>>(), op.bytes).await;
                None
            }
            Verb::Copy => {
                let impatient = random("copy").one_in(3);
                client.copy(key, condition, op.bytes, impatient).await
            }
            Verb::DeletePlain => {
                let mut random = random("plain");
                let by_http = random.one_in(2);
                let course = client.course(random);
                if by_http {
                    client.delete_http(key, condition, course).await;
                } else {
                    client.delete_plain(key, condition, course).await;
                }
                None
            }
            Verb::Delete => {
                let _ = client.delete(key, condition).await;
                None
            }
            Verb::DeleteSettled => {
                let _ = client.delete_settled(key, condition, OUTCOME_PATIENCE).await;
                None
            }
            Verb::Get => client.get(key).await.ok().flatten().map(|(version, _)| version),
            Verb::GetHttp => {
                let course = client.course(random("http"));
                let unless = seen.filter(|_| op.condition == When::Seen);
                client.get_http(key, unless, course).await
            }
            Verb::GetStream => client.get_stream(key, client.course(random("stream"))).await,
            Verb::GetMany => {
                client.get_many(&self.some_keys(op.key).cloned().collect::<Vec<_>>()).await;
                None
            }
            Verb::Head => client.head(key).await.ok().flatten(),
            Verb::List => {
                let _ = client.list("", &self.keys).await;
                None
            }
            Verb::ListSome => {
                let _ = client.list(some_prefix(key), &self.keys).await;
                None
            }
            Verb::Usage => {
                let _ = client.usage(random("usage").pick(&["", some_prefix(key)])).await;
                None
            }
            Verb::Watch
            | Verb::Multipart
            | Verb::Admin
            | Verb::User
            | Verb::Undo
            | Verb::Mirror
            | Verb::Site
            | Verb::Api
            | Verb::Store
            | Verb::TwoSites
            | Verb::Upkeep => {
                self.actors.iter().for_each(|actors| actors.begin(client, op, key, random("actor")));
                None
            }
        };
        let is_one = matches!(op.verb, Verb::Put | Verb::Delete | Verb::Get | Verb::Head);
        if let Some(limit) = self.prompt.filter(|_| is_one) {
            let took = began.elapsed();
            assert!(took <= limit, "{} waits {took:?} for {op:?}, longer than it wanted to", client.name());
        }
        if let Some(version) = version {
            self.seen.lock().insert(op.key, version);
        }
    }

    /// This key and some that follow it.
    fn some_keys(&self, first: usize) -> impl Iterator<Item = &String> {
        self.keys.iter().cycle().skip(first).take(self.keys.len().min(MANY_KEYS))
    }

    /// A storm, beside the operations of the plan.
    pub async fn storm(self, client: SimClient, storm: Storm) {
        let began = Instant::now();
        let one = |number: usize| {
            let (client, keys) = (client.clone(), self.keys.clone());
            let random = client.random(&format!("storm {number} of {:?}", began - self.start));
            // Whoever is refused now may be let in a moment later.
            let condition = match storm {
                Storm::Crowd => random.fork("condition").pick(&[Condition::Always, Condition::IfAbsent]),
                _ => Condition::Always,
            };
            let plain_http = !random.fork("http").one_in(4);
            let asked_after =
                random.fork("asked").one_in(3).then(|| random.fork("asked after").log_ms(1, 200));
            let course = client.course(random);
            async move {
                let key = &keys[0];
                match (storm, number % if storm == Storm::Crowd { 5 } else { 3 }) {
                    (Storm::Crowd, 0) if let Some(wait) = asked_after => {
                        client.put_asked(key, condition, 100, wait).await;
                    }
                    (Storm::Burst | Storm::Crowd, 0) => drop(client.put(key, condition, 100).await),
                    (Storm::Crowd, 1) if plain_http => {
                        let _ = client.put_http(key, condition, 100, course).await;
                    }
                    (Storm::Burst | Storm::Crowd, 1) => {
                        let _ = client.put_plain(key, condition, 100, course).await;
                    }
                    (Storm::Crowd, 2) => drop(client.delete(key, Condition::Always).await),
                    (Storm::Crowd, 3) => {
                        client.put_many(&[(key.clone(), condition)], 100).await;
                    }
                    (Storm::Burst | Storm::Crowd, _) => drop(client.get(key).await),
                    (Storm::Listings, _) => drop(client.list("", &keys).await),
                    (Storm::LargeBodies, _) => drop(client.put(key, Condition::Always, LARGE_BYTES).await),
                }
                crate::fired::fire(storm.kind(), 1);
            }
        };
        let count = if storm == Storm::LargeBodies { STORM_OPS / 12 } else { STORM_OPS };
        let is_played = |number: &usize| plays(format!("{} of {}: {number}", storm.kind(), client.name()));
        futures_util::future::join_all((0..count).filter(is_played).map(one)).await;
    }
}
