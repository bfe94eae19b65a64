//! The last act of a run: on the healed cluster one more thing happens, and clients hardly notice.
//!
//! Safety and liveness say that operations are right and that they end some time. Here they must end soon, as the
//! product promises for a node that is killed, hangs or is stopped in a healthy cluster under load; what the registry
//! says, every node must see soon, and not only when it lists everything again; and what reaches a node late, when
//! everything has changed meanwhile, must not take effect.

mod announced;
mod compaction;
mod damaged_records;
mod failed_syncs;
mod full_disks;
mod handover;
mod large_objects;
mod outdated;
mod purge_races;
mod returning_partition;
mod sent_twice;
mod sudden;
mod two_operators;
mod unheard;

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast::{Code, Condition, Error};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::client::SimClient;
use crate::history::Op;
use crate::hooks;
use crate::plan::Plan;
use crate::played;
use crate::random::Random;
use crate::run::Failure;
use crate::workload::{PlannedOp, key_name, keys};
use crate::world::{Job, World};

/// Operations that each client has under way.
const OPS: u64 = 6;
/// How long an operation may take when a node is killed, and when one hangs; beside the time of its messages.
const KILLED_WITHIN: Duration = Duration::from_millis(300);
const FROZEN_WITHIN: Duration = Duration::from_secs(1);
/// How long a put of a client of another make may take, where it has enough time.
const PATIENCE: Duration = Duration::from_secs(4);
/// What a page in a browser waits longer before it asks a second node.
const FAR_LONGER: Duration = Duration::from_secs(2);
/// Messages that follow one another in an operation that meets a node which is gone: it is passed on, another node
/// takes over, learns, proposes.
const MESSAGES: u32 = 14;
/// A node writes again so long after its disk has room.
const DISKS_AGAIN: Duration = Duration::from_millis(1_500);
/// The kind of failure where something is right, and takes too long.
pub(crate) const NOT_PROMPT: &str = "not prompt";
/// Clients with shorter deadlines are told of the deadline before: they do nothing here.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// A last act that a plan names: those that the seed alone would choose too rarely, or never.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LastAct {
    /// Puts wait at a node that hangs, and their retries are refused by others.
    RefusedElsewhere,
    /// The answer to a put that was passed on is lost, and its key forgets it.
    ForgottenOnItsWay,
    /// Batches happen after their clients' time.
    HappensLate,
    /// A node hangs while the others cannot answer; then a batch happens that its node has given up.
    HungWhileNobodyAnswers,
    /// A leader is back, and deposes the one that stood in for it.
    DeposedInTheMiddle,
    /// A leader has not heard of another one, and is asked for a key that it has not looked at.
    MissedALeader,
    /// A replica has not heard that its partition has moved.
    MissedALayout,
    /// All disks fill up, and have room again.
    FullDisks,
    /// Records rot on one node.
    DamagedRecords,
    /// The bytes of large objects are torn, gone before a retry, and damaged.
    LargeObjects,
    /// Two operators change the layout at the same moment.
    TwoOperators,
    /// A browser sends puts twice by itself, and a page is told that they were refused.
    SentTwice,
    /// Tombstones are purged during writes, repairs and leader changes.
    PurgeRaces,
    /// A partition leaves a node and returns, with stale readers.
    ReturningPartition,
    /// Syncs of uploads fail.
    FailedSyncs,
    /// Segments are compacted during writes, disk faults and bit rot.
    Compaction,
    /// A node hangs under load.
    Frozen,
    /// A node stops while the registry's watches fail.
    Stopped,
    /// All nodes lose power just as a write with an event is acknowledged.
    LastEvent,
}

impl LastAct {
    /// Those that mutants name, each with the number of [plans of it alone](Plan::of_act) that the gate runs.
    pub const SWEPT: [(Self, u64); 12] = [
        (Self::Compaction, 8),
        (Self::DamagedRecords, 2),
        (Self::DeposedInTheMiddle, 12),
        (Self::FailedSyncs, 8),
        (Self::Frozen, 24),
        (Self::HungWhileNobodyAnswers, 8),
        (Self::LastEvent, 8),
        (Self::PurgeRaces, 16),
        (Self::ReturningPartition, 24),
        (Self::SentTwice, 4),
        (Self::Stopped, 12),
        (Self::TwoOperators, 4),
    ];

    /// Those for clients with so much time.
    pub(crate) fn for_timeout(timeout: Duration) -> Vec<Self> {
        let mut acts = vec![
            Self::RefusedElsewhere,
            Self::ForgottenOnItsWay,
            Self::DeposedInTheMiddle,
            Self::MissedALeader,
            Self::MissedALayout,
        ];
        if timeout < TIMEOUT_MIN {
            acts.push(Self::HappensLate);
        } else {
            acts.extend([Self::HungWhileNobodyAnswers, Self::FullDisks, Self::DamagedRecords]);
        }
        acts
    }
}

/// The last act, as the plan or the seed chooses; with a disk that has destroyed something there is none.
pub(crate) fn play(world: &mut World, plan: &Plan, mut random: Random) -> Result<(), Failure> {
    let nodes = world.nodes();
    if nodes.len() < 3 || world.sound_nodes().len() < nodes.len() {
        return Ok(());
    }
    // Who kills a node there has partitions move, which is not as prompt.
    if plan.is_hasty() {
        return Ok(());
    }
    // A disk that was full is tried again every second.
    if plan.faults.iter().any(|fault| fault.fault.leaves_no_room()) {
        world.run_for(DISKS_AGAIN);
    }
    let act = random.below(15);
    let mut stage = Stage { world, plan, random, named: BTreeMap::new(), prepares: false };
    if plan.last_act != Some(LastAct::LargeObjects) {
        stage.make_small()?;
    }
    match plan.last_act {
        Some(LastAct::RefusedElsewhere) => return stage.refused_elsewhere(),
        Some(LastAct::ForgottenOnItsWay) => return stage.forgotten_on_its_way(),
        Some(LastAct::HappensLate) => return stage.happens_late(),
        Some(LastAct::HungWhileNobodyAnswers) => {
            stage.hung_while_nobody_answers()?;
            stage.given_up_and_happens();
            return Ok(());
        }
        Some(LastAct::DeposedInTheMiddle) => return stage.deposed_in_the_middle(),
        Some(LastAct::MissedALeader) => return stage.missed_a_leader(),
        Some(LastAct::MissedALayout) => return stage.missed_a_layout(),
        Some(LastAct::FullDisks) => return stage.full_disks(),
        Some(LastAct::DamagedRecords) => return stage.damaged_records(),
        Some(LastAct::LargeObjects) => return stage.large_objects(),
        Some(LastAct::TwoOperators) => return stage.two_operators(),
        Some(LastAct::SentTwice) => return stage.sent_twice(),
        Some(LastAct::PurgeRaces) => return stage.purge_races(),
        Some(LastAct::ReturningPartition) => return stage.returning_partition(),
        Some(LastAct::FailedSyncs) => return stage.failed_syncs(),
        Some(LastAct::Compaction) => return stage.compaction(),
        Some(LastAct::Frozen) => return stage.frozen(),
        Some(LastAct::Stopped) => return stage.stopped(),
        Some(LastAct::LastEvent) => return stage.last_event(),
        None => {}
    }
    match act {
        0 => stage.killed(),
        // Clients in a hurry have no time for the third.
        1 | 2 | 3 | 11 if !stage.is_patient() => stage.frozen_for_a_hidden_page(),
        1 | 2 => stage.frozen(),
        3 | 11 => stage.hung_while_nobody_answers(),
        4 | 5 => stage.stopped(),
        6 | 10 => stage.stop_cut_short(),
        7 => stage.deposed_in_the_middle(),
        8 => stage.passed_on_and_lost(),
        9 => stage.killed_after_a_takeover(),
        12 => stage.missed_a_leader(),
        13 => stage.missed_a_layout(),
        _ => stage.answered_to_nobody(),
    }
}

/// Where it happens.
struct Stage<'a> {
    world: &'a mut World,
    plan: &'a Plan,
    random: Random,
    /// How many parts have had each name.
    named: BTreeMap<String, u32>,
    /// Whether the loads and single puts that are begun now [prepare](played::prepares) what follows.
    prepares: bool,
}

/// Whether this [part](crate::played) of the act is played.
fn plays(part: &str) -> bool {
    played::plays(format!("last-act: {part}"))
}

/// Operations of each client, on how many keys.
#[derive(Clone, Copy)]
struct Size {
    ops: u64,
    keys: usize,
    kinds: Kinds,
}

/// What operations are made.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kinds {
    /// Puts, reads, and puts that must be refused while there is an object.
    Usual,
    /// Where all objects are gone: reads and deletes.
    OfNothing,
    /// Only puts that must be refused while there is an object.
    Refused,
}

type Load = Vec<(String, Job<Vec<Took>>)>;

/// One operation: what it was, how long it took, whether its end tells what became of it.
struct Took {
    what: String,
    began: Duration,
    time: Duration,
    result: Result<(), Error>,
}

impl Took {
    fn new(what: String, began: Instant, result: Result<(), Error>) -> Self {
        // Where so many others write the same key meanwhile, it does not remember this one: that is an answer too.
        let answers = |code: &Code| matches!(code, Code::ConditionFailed(_) | Code::OutcomeUnknown);
        let result = result.or_else(|error| if answers(error.code()) { Ok(()) } else { Err(error) });
        let time = began.elapsed();
        Self { what, began: hooks::now().saturating_sub(time), time, result }
    }
}

impl Stage<'_> {
    fn node(&mut self) -> String {
        self.random.pick(&self.world.nodes())
    }

    /// As [`plays`], of what may prepare.
    fn plays(&self, part: &str) -> bool {
        if self.prepares { played::prepares(format!("last-act: {part}")) } else { plays(part) }
    }

    /// A name for what an act may do several times.
    fn numbered(&mut self, what: &str) -> String {
        let times = self.named.entry(what.to_owned()).or_default();
        *times += 1;
        format!("{what}, {times}")
    }

    /// What takes long to read is replaced: operations are expected to be prompt.
    fn make_small(&mut self) -> Result<(), Failure> {
        if !self.plan.ops.iter().any(PlannedOp::is_large) {
            return Ok(());
        }
        for key in keys(self.plan.keys) {
            let put =
                async move |client: SimClient| client.put_settled(&key, Condition::Always, 0, PATIENCE).await;
            let put = self.world.call("c0", put);
            put.map_err(|error| {
                Failure::new("liveness", format!("a small put fails in a healthy cluster: {error}"))
            })?;
        }
        Ok(())
    }

    /// Waits until all partitions are healthy and none moves.
    fn settle(&mut self) -> Result<(), Failure> {
        self.world
            .becomes_settled(crate::run::SETTLED_WITHIN)
            .map_err(|told| Failure::new("not settled", format!("partitions stay degraded or moving{told}")))
    }

    fn others(&self, node: &str) -> Vec<String> {
        self.world.nodes().into_iter().filter(|other| other != node).collect()
    }

    /// Of the key that all clients write in such an act, perhaps: then it leads it.
    fn node_of_interest(&mut self) -> String {
        let leader = self.world.usual_leader(&key_name(0));
        let other = self.node();
        leader.filter(|_| !self.random.one_in(3)).unwrap_or(other)
    }

    fn is_patient(&self) -> bool {
        Duration::from_millis(self.plan.timeout_ms) >= TIMEOUT_MIN
    }

    /// All clients begin operations within the time.
    fn load(&mut self, within: Duration, size: Size) -> Load {
        if !self.is_patient() {
            return Vec::new();
        }
        let clients = self.plan.client_names();
        let start = |client: String| {
            let name = self.numbered(&format!("load of {client}"));
            let random = self.random.fork(&name);
            let numbers = (0..size.ops).filter(|number| self.plays(&format!("{name}: {number}"))).collect();
            let job = self.world.spawn(&client, move |client| load(client, numbers, size, within, random));
            (client, job)
        };
        clients.into_iter().map(start).collect()
    }

    /// The usual load.
    fn some_load(&mut self, within: Duration) -> Load {
        self.load(within, self.usual_size())
    }

    fn usual_size(&self) -> Size {
        Size { ops: OPS, keys: self.plan.keys, kinds: Kinds::Usual }
    }

    /// Time of an operation's messages, beside what nodes take.
    fn messages(&self) -> Duration {
        MESSAGES * Duration::from_millis(self.plan.latency_ms + self.plan.jitter_ms)
    }

    /// And of those of the writes of the same key that it waits for, under such a load.
    fn messages_under(&self, size: Size) -> Duration {
        let clients = u64::try_from(self.plan.client_names().len()).expect("few");
        let of_all = clients * size.ops;
        let writes = if size.kinds == Kinds::Usual { of_all * 2 / 3 } else { of_all - 1 };
        let writes_before = writes / u64::try_from(size.keys).expect("few").max(1);
        let usual_us = self.plan.latency_ms * 1_000 + self.plan.jitter_ms * 500;
        self.messages() + Duration::from_micros(2 * writes_before * usual_us)
    }

    /// And under the usual one.
    fn messages_under_some_load(&self) -> Duration {
        self.messages_under(self.usual_size())
    }

    /// Waits for the load, which was begun within `began_within`. No operation may have taken longer than `within`.
    fn ended(
        &mut self,
        load: Load,
        began_within: Duration,
        within: Duration,
        although: &str,
    ) -> Result<(), Failure> {
        let world = &mut *self.world;
        let limit = world.now() + within + began_within;
        world.drive_until(limit, || load.iter().all(|(_, job)| job.is_done()));
        let ms = within.as_millis();
        for (client, job) in load {
            if !job.is_done() {
                let why = format!("an operation of {client} is not over {ms} ms {although}");
                return self.guilty(&client, why, |op| op.ended.is_none());
            }
            for Took { what, began, time, result } in world.wait(job) {
                let why = match result {
                    Err(error) => format!("{what} fails {although}: {error}"),
                    Ok(()) if time > within => {
                        format!("{what} takes {} ms, more than {ms} ms, {although}", time.as_millis())
                    }
                    Ok(()) => continue,
                };
                // The history's times differ a little: there, nothing happens at the same time.
                let is_alike = |a: Duration, b: Duration| a.abs_diff(b) < Duration::from_millis(1);
                return self.guilty(&client, why, |op| {
                    is_alike(op.began, began) && op.ended.is_none_or(|ended| is_alike(ended, began + time))
                });
            }
        }
        Ok(())
    }

    /// Not prompt, and of the client's operations these show it.
    fn guilty(&self, client: &str, why: String, is_one: impl Fn(&Op) -> bool) -> Result<(), Failure> {
        let ops = self.world.history().ops().into_iter().enumerate();
        let guilty = ops.filter(|(_, op)| op.client == client && is_one(op)).map(|(number, _)| number);
        Err(Failure { guilty: guilty.collect(), ..Failure::new(NOT_PROMPT, why) })
    }
}

fn not_prompt<T>(why: String) -> Result<T, Failure> {
    Err(Failure::new(NOT_PROMPT, why))
}

async fn load(
    client: SimClient,
    numbers: Vec<u64>,
    size: Size,
    within: Duration,
    random: Random,
) -> Vec<Took> {
    let keys = keys(size.keys);
    let within_ms = u64::try_from(within.as_millis()).expect("short");
    let one = |number: u64| {
        let (client, mut random) = (client.clone(), random.fork(&format!("operation {number}")));
        let key = random.pick(&keys);
        async move {
            sleep(Duration::from_millis(random.below(within_ms))).await;
            let began = Instant::now();
            let (what, result) = match (number % 3, size.kinds) {
                (0, Kinds::Usual) => ("put", client.put(&key, Condition::Always, 100).await.map(drop)),
                (1, Kinds::Usual | Kinds::OfNothing) => ("read", client.get(&key).await.map(drop)),
                (_, Kinds::Usual | Kinds::Refused) => {
                    ("put on condition", client.put(&key, Condition::IfAbsent, 100).await.map(drop))
                }
                (_, Kinds::OfNothing) => {
                    ("delete", client.delete_plainly(&key, Condition::Always).await.map(drop))
                }
            };
            Took::new(format!("a {what} of {key} by {}", client.name()), began, result)
        }
    };
    futures_util::future::join_all(numbers.into_iter().map(one)).await
}
