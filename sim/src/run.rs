//! One run of a plan, from an empty cluster to a verdict.
//!
//! First safety: faults and operations. Then liveness: of the nodes just enough are healed, the rest stays broken, and
//! every client must succeed soon. At last everything is healed, the cluster must become whole, every key is read, and
//! what clients saw is checked.

mod convergence;
mod outcome;
mod safety;
mod usage;

use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast::Condition;
use holdfast_core::ids::Partition;
use tokio::time::Instant;

use crate::actors::{self, Actors};
use crate::availability;
use crate::checks::{self, GUILTY_MAX};
use crate::client::BUCKET;
use crate::excuses::{Check, Deadline, Excuse};
use crate::faults::{Fault, aimed};
use crate::finale;
use crate::fired::fire;
use crate::history::Op;
use crate::hooks;
use crate::panics;
use crate::picture::picture;
use crate::plan::{Phase, Plan};
use crate::played::{self, Played, plays};
use crate::random::Random;
use crate::released::Released;
use crate::trace::Trace;
use crate::troubles::{self, Span, Trouble};
use crate::workload::{PlannedOp, Program, Verb, keys};
use crate::world::{Job, REGISTRY, World, zone_of};
use outcome::NOT_LINEARIZABLE;
pub use outcome::{Failure, Outcome};
pub(crate) use outcome::{OUT_OF_TIME, UNDECIDED};

/// A client that does not succeed within this time of a healed core does not live.
const LIVE_WITHIN: Duration = Duration::from_secs(5);
/// Nor does a cluster that does not become whole.
const WHOLE_WITHIN: Duration = Duration::from_secs(30);
/// Where nothing moves, a healed cluster is healthy sooner than a periodic round of anti-entropy would make it.
const HEALTHY_WITHIN: Duration = Duration::from_secs(25);
/// Nor one where partitions go on moving.
pub(crate) const SETTLED_WITHIN: Duration = Duration::from_secs(90);
/// A dead watch of the registry is noticed after 10 s.
const REGISTERED_WITHIN: Duration = Duration::from_secs(15);
/// A change that a watch has lost is seen when the registry is listed again, after 30 s.
const RELISTED_WITHIN: Duration = Duration::from_secs(45);
/// Nodes look so often, a few times over, which uploads have expired.
pub(crate) const SWEPT_WITHIN: Duration = Duration::from_secs(15);
/// Keys that every client must write and read then, at most.
const LIVE_KEYS: usize = 5;
/// A client's operation that is not over by then hangs.
const PROGRAM_WITHIN: Duration = Duration::from_secs(120);

/// The line of the trace between a plan's own faults and its phases.
pub(crate) const PLAN_IS_OVER: &str = "scenario: the plan's time is over";

static OBSERVER: fn(&'static str) = |sentence| {
    if !sentence.starts_with(crate::mutants::tree::PROBE) {
        aimed::on_point(sentence);
        actors::on_point(sentence);
    }
};

/// When the phases of a run began.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunTimes {
    pub(crate) safety: Duration,
    pub(crate) liveness: Duration,
}

/// Runs a plan in this process, on this thread: both must be fresh.
///
/// With lines kept in the trace, the outcome has the record for the page.
pub fn run(plan: &Plan, trace: &Trace) -> (Outcome, World) {
    if !hooks::entered() {
        hooks::enter(plan.seed);
    }
    played::allow(plan.only.as_deref());
    crate::workload::crowd_keys(plan);
    holdfast_core::limit::draw_all(plan.limits);
    holdfast_core::sometimes::observe(&OBSERVER);
    troubles::begin_recording();
    let mut run = Run::new(plan, trace);
    if trace.keeps_lines() {
        run.world.fabric().keep_messages();
    }
    // What a node did that must not be explains whatever came of it.
    let failure = match panic::catch_unwind(AssertUnwindSafe(|| run.all())) {
        Ok(result) => run.oracles().or(result.err()),
        Err(payload) => Some(panics::caught(payload)),
    };
    let record =
        trace.keeps_lines().then(|| Box::new(picture(plan, &run.world, trace, run.times, failure.as_ref())));
    let failed_ms = failure.as_ref().and_then(|failure| run.failed_ms(failure));
    let history = run.world.history();
    let (ops, settled) = (history.ops().len(), history.settled());
    trace.event("finished", [ops, settled], &hooks::draws().to_le_bytes());
    let (hash, events) = trace.digest();
    let outcome = Outcome {
        failure,
        record,
        reached: crate::reach::reached().into_iter().collect(),
        played: Played { failed_ms, rare: run.rare, ..played::played() },
        hash: format!("{hash:032x}"),
        events,
        sim_ms: u64::try_from(run.world.now().as_millis()).unwrap_or(u64::MAX),
        cpu_us: 0,
        ops,
        settled,
        fired: run.world.fired().into_iter().map(|(kind, times)| (kind.to_owned(), times)).collect(),
        excuses: crate::excuses::uses(),
        tally: crate::tally::so_far(),
        recovery_ms: u64::try_from(run.recovery.as_millis()).unwrap_or(u64::MAX),
    };
    (outcome, run.world)
}

struct Run<'p> {
    plan: &'p Plan,
    world: World,
    trace: Trace,
    random: Random,
    /// With the client that runs each.
    programs: Vec<(String, Program)>,
    actors: Arc<Actors>,
    jobs: Vec<(String, Job<()>)>,
    recovery: Duration,
    rare: Vec<(String, u64)>,
    times: RunTimes,
    /// The first finding of the oracle `decodable` while faults struck.
    undecodable: Option<String>,
}

impl<'p> Run<'p> {
    fn new(plan: &'p Plan, trace: &Trace) -> Self {
        let mut world = World::new(plan.seed, &plan.world_options(), trace.clone());
        if let Some(format) = plan.released.filter(|_| !plan.has_verb(Verb::Store)) {
            world.inherit(Released::of(format));
        }
        let random = Random::new(plan.seed, "run");
        let actors = Actors::new(plan, &world, trace);
        Self {
            plan,
            world,
            trace: trace.clone(),
            random,
            programs: Vec::new(),
            actors,
            jobs: Vec::new(),
            recovery: Duration::ZERO,
            rare: Vec::new(),
            undecodable: None,
            times: RunTimes { safety: Duration::MAX, liveness: Duration::MAX },
        }
    }

    fn all(&mut self) -> Result<(), Failure> {
        match self.phases() {
            Err(failure) if failure.is_of_time() && played::is_unprepared() => self.check_history(),
            ended => ended,
        }
    }

    fn phases(&mut self) -> Result<(), Failure> {
        if self.plan.has_verb(Verb::Store) {
            self.safety();
            return self.actors.finish_calls(&mut self.world);
        }
        if self.plan.has_verb(Verb::TwoSites) {
            return crate::two_sites::play(&mut self.world, self.plan);
        }
        if self.plan.machines.is_some() {
            crate::upkeep::play(&mut self.world, self.plan)?;
            self.is_lawful()?;
            return self.check_history();
        }
        self.first_start()?;
        self.actors.prepare(&mut self.world)?;
        self.safety();
        self.is_lawful()?;
        self.world.leaked_name().map_or(Ok(()), |why| Err(Failure::of_oracle("plaintext", why)))?;
        self.liveness()?;
        self.is_lawful()?;
        if !self.plan.has(Phase::Healing) {
            return self.was_available().and_then(|()| self.check());
        }
        self.heal()?;
        self.is_lawful()?;
        self.was_available()?;
        if self.plan.has(Phase::LastAct) {
            finale::play(&mut self.world, self.plan, self.random.fork("finale"))?;
            self.is_lawful()?;
            self.succeed(Phase::LastAct, "after the last act")?;
            self.is_lawful()?;
        }
        // Before reads, which would remind the nodes of a forgotten event.
        self.actors.check_events(&mut self.world)?;
        self.actors.check_next_event(&mut self.world)?;
        if self.plan.has(Phase::Reads) {
            self.read_everywhere()?;
            self.is_lawful()?;
        }
        self.at_rest()?;
        self.replicas_are_equal()?;
        self.next_write_is_replicated()?;
        self.actors.check(&mut self.world)?;
        self.actors.check_events(&mut self.world)?;
        self.is_lawful()?;
        self.gives_space_back()?;
        usage::check(&mut self.world, self.plan)?;
        self.budgets_are_free()?;
        self.scrub_ends()?;
        self.check()
    }

    fn first_start(&mut self) -> Result<(), Failure> {
        for fault in &self.plan.faults {
            match &fault.fault {
                Fault::TornStart { node, changes } => self.world.tear_start(node, *changes),
                Fault::RegistryStart { fault } => self.world.registry().lock().begin(*fault),
                _ => {}
            }
        }
        for fault in &self.plan.faults {
            if let Fault::RegistryStart { fault: wrong } = &fault.fault {
                self.world.run_for(Duration::from_millis(fault.lasts_ms));
                self.world.registry().lock().end(*wrong);
            }
        }
        self.whole("a new cluster")?;
        fire("torn-start", self.world.started().len() as u64);
        Ok(())
    }

    /// The final phases judge their own calls.
    fn was_available(&self) -> Result<(), Failure> {
        availability::check(&self.world, self.plan).map_err(|why| Failure::of_oracle("available", why))
    }

    fn whole(&mut self, what: &str) -> Result<(), Failure> {
        if self.world.becomes_whole(WHOLE_WITHIN) {
            return Ok(());
        }
        Err(Failure::new("not whole", format!("{what} is not whole after {} s", WHOLE_WITHIN.as_secs())))
    }

    /// Just enough is healed, the rest is broken for good.
    fn liveness(&mut self) -> Result<(), Failure> {
        self.times.liveness = self.world.now();
        self.trace.line(format_args!("{PLAN_IS_OVER}"));
        if !self.plan.has(Phase::Liveness) {
            return Ok(());
        }
        let core = self.core();
        if core.is_empty() {
            Excuse::LostMajority.skips_check();
            return Ok(());
        }
        let rest: Vec<String> = self.world.nodes().into_iter().filter(|node| !core.contains(node)).collect();
        self.world.note(&format!("only {core:?} are healed"));
        self.world.heal_nodes(&core);
        for node in &rest {
            match self.random.below(4) {
                0 => self.world.kill(node),
                1 => self.world.power_loss(node),
                2 => self.world.isolate(node, &[]),
                _ => {
                    self.world.restart(node);
                    self.world.freeze(node);
                }
            }
        }
        let mut although = format!("although {} are healthy", core.join(" and "));
        let mut can_plan = true;
        // Nodes serve without the registry: with the layout that they have kept, also after a start. But where it was
        // set back, and one has kept what it has forgotten, only the registry can bring them together.
        if self.random.one_in(3) && !self.world.is_forked() {
            self.world.darken_registry();
            although += " (the registry is away)";
            can_plan = false;
        }
        let told = self.succeed(Phase::Liveness, &although);
        let groups = self.voters().unwrap_or_default();
        if told.is_ok() && have_majorities(&core, &groups) && !self.plan.has(Phase::LastAct) {
            self.actors.check_progress(&mut self.world, &core)?;
        }
        let is_excused = !have_majorities(&core, &groups);
        if !Excuse::MoveToLostNode.passes(Check { holds: told.is_ok(), is_excused }) || told.is_ok() {
            return told;
        }
        // A layout that was on its way to the registry has come since, and these are not enough any more: until they
        // see who is gone, and take it back.
        fire("moves-to-lost-nodes", 1);
        if can_plan { self.succeed_within(Phase::Liveness, SETTLED_WITHIN, &although) } else { Ok(()) }
    }

    /// Writes also need the settings, whose partition may be a secret.
    fn voters(&self) -> Option<Vec<Vec<String>>> {
        self.world.voters_of(&Vec::from_iter(Partition::all()))
    }

    /// The smallest set of nodes, as the seed chooses, that has the majorities that every key needs. A disk that has
    /// destroyed something is not counted on while there are others. Empty: there is none.
    fn core(&mut self) -> Vec<String> {
        let mut core = self.world.sound_nodes();
        let Some(groups) = self.voters() else { return core };
        let is_enough = |nodes: &[String]| have_majorities(nodes, &groups);
        if !is_enough(&core) {
            // Where another disk is gone, it takes a node that has mended its own.
            core = self.world.nodes();
            core.retain(|node| !self.world.has_forgotten(node));
            return if is_enough(&core) { core } else { Vec::new() };
        }
        let mut candidates = core.clone();
        while !candidates.is_empty() {
            let node = candidates.remove(self.random.index(candidates.len()));
            let without: Vec<String> = core.iter().filter(|other| **other != node).cloned().collect();
            if is_enough(&without) {
                core = without;
            }
        }
        core
    }

    /// Every client writes and reads again, soon.
    fn succeed(&mut self, phase: Phase, although: &str) -> Result<(), Failure> {
        self.succeed_within(phase, LIVE_WITHIN, although)
    }

    fn succeed_within(&mut self, phase: Phase, limit: Duration, although: &str) -> Result<(), Failure> {
        let began = self.world.now();
        let keys = keys(self.plan.keys.min(LIVE_KEYS));
        let has_large = self.plan.ops.iter().any(PlannedOp::is_large);
        // They mend what faults have left of clients' connections and of their trust in nodes.
        let has_faults = !self.plan.faults.is_empty() || self.plan.has(Phase::Liveness);
        let plays = if phase == Phase::Probes && has_faults { played::prepares } else { plays };
        let jobs: Vec<_> = self
            .plan
            .client_names()
            .into_iter()
            .map(|client| {
                let keys = keys.clone();
                let job = self.world.spawn(&client, move |client| async move {
                    let one = async |key: &String| {
                        let plays = |verb| plays(format!("{}: {} {verb} {key}", phase.name(), client.name()));
                        while plays("writes") && client.put(key, Condition::Always, 0).await.is_err() {}
                        // Another client may have put more there than its line brings in time.
                        let is_small = !has_large && plays("writes");
                        while !is_small && plays("reads") && client.head(key).await.is_err() {}
                        while is_small && plays("reads") && client.get(key).await.is_err() {}
                    };
                    join_all(keys.iter().map(one)).await;
                });
                (client, job)
            })
            .collect();
        self.world.drive_until(began + limit, || jobs.iter().all(|(_, job)| job.is_done()));
        self.recovery = self.recovery.max(self.world.now() - began);
        match jobs.iter().find(|(_, job)| !job.is_done()) {
            None => Ok(()),
            Some((client, _)) => Err(Failure::new(
                "liveness",
                format!("{client} neither writes nor reads within {} s, {although}", limit.as_secs()),
            )),
        }
    }

    fn heal(&mut self) -> Result<(), Failure> {
        // What clients could not ask for in time is no test of anything now.
        self.programs.iter().for_each(|(_, program)| program.stop());
        self.world.heal_all();
        self.actors.check_watchers(&mut self.world)?;
        if self.plan.has(Phase::Probes) {
            self.succeed(Phase::Probes, "although everything is healed")?;
        }
        let (jobs, limit) = (&self.jobs, self.world.now() + PROGRAM_WITHIN);
        self.world.drive_until(limit, || jobs.iter().all(|(_, job)| job.is_done()));
        if let Some((client, _)) = self.jobs.iter().find(|(_, job)| !job.is_done()) {
            return Err(Failure::new("hang", format!("an operation of {client} never ends")));
        }
        self.actors.finish_calls(&mut self.world)?;
        if self.world.sound_nodes().len() == self.world.nodes().len() {
            self.settled()?;
        } else {
            self.recovered()?;
        }
        self.registered()
    }

    /// A disk has destroyed data. Its node must repair that and become healthy again, unless it refuses to start.
    fn recovered(&mut self) -> Result<(), Failure> {
        if !self.world.becomes_available(WHOLE_WITHIN) {
            let why = format!("the sound nodes see no majorities after {} s", WHOLE_WITHIN.as_secs());
            return Err(Failure::new("not whole", why));
        }
        let settled = if self.world.has_lost_node() { Ok(()) } else { self.settled() };
        let is_lost = self.world.has_lost_node();
        let recovery = Check { holds: settled.is_ok() && !is_lost, is_excused: is_lost };
        if Excuse::LostNode.passes(recovery) { Ok(()) } else { settled }
    }

    /// Everything is where it should be: who was given up or is new holds its share again.
    fn settled(&mut self) -> Result<(), Failure> {
        let limit = self.world.now() + SETTLED_WITHIN;
        while !self.world.restore_layout() && self.world.now() < limit {
            self.world.run_for(Duration::from_millis(100));
        }
        let began = self.world.now();
        let has_damage = self.world.sound_nodes() != self.world.nodes();
        let has_new_disk = self.plan.faults.iter().any(|planned| planned.fault.destroys());
        let is_excused = has_damage || has_new_disk || self.world.layouts_since(0).len() > 1;
        let deadline = Deadline {
            prompt: HEALTHY_WITHIN,
            late: SETTLED_WITHIN,
            excuse: Excuse::Rebalancing,
            is_excused,
        };
        let Err(told) = self.world.becomes_settled(deadline.limit()) else {
            deadline.on_met(began);
            return Ok(());
        };
        let why = format!(
            "partitions still move, or are not whole, {:?} after all was healed{told}",
            deadline.limit()
        );
        Err(Failure::new("not settled", why))
    }

    /// Every node sees that every node is registered: leases that were lost are taken again, and nobody misses it.
    fn registered(&mut self) -> Result<(), Failure> {
        let nodes = self.world.serving_nodes();
        let zones: Vec<String> = nodes.iter().map(|node| zone_of(node)).collect();
        let job = self.world.spawn("c0", move |client| async move {
            for node in &nodes {
                let all = |status: holdfast::ClusterStatus| {
                    let registered =
                        |zone: &String| status.nodes.iter().any(|node| node.registered && node.zone == *zone);
                    zones.iter().all(registered)
                };
                while !client.status_of(node).await.is_ok_and(all) {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            }
        });
        let began = self.world.now();
        let is_excused =
            troubles::during(Span::last(RELISTED_WITHIN)).contains(&Trouble::Impaired(REGISTRY.into()));
        let deadline = Deadline {
            prompt: REGISTERED_WITHIN,
            late: RELISTED_WITHIN,
            excuse: Excuse::SilentRegistry,
            is_excused,
        };
        if self.world.drive_until(began + deadline.limit(), || job.is_done()) {
            deadline.on_met(began);
            return Ok(());
        }
        let seconds = deadline.limit().as_secs();
        Err(Failure::new(
            "not registered",
            format!("some node is not registered, or not seen to be, after {seconds} s"),
        ))
    }

    /// The first keys through every node, the others through one each, into the history. A node that is beyond
    /// repair may answer with an error, and must not answer anything else that is wrong.
    fn read_everywhere(&mut self) -> Result<(), Failure> {
        let mut all = self.world.history().keys();
        all.extend(keys(self.plan.keys));
        let (nodes, keys) = (self.world.nodes(), Vec::from_iter(all));
        let sound = self.world.serving_nodes();
        let is_hopeless = self.world.is_hopeless();
        let told = self.world.call("c0", move |client| async move {
            for node in &nodes {
                let of_others = |number: usize| sound.get(number % sound.len().max(1)) != Some(node);
                let through_it = |number: &usize| *number < LIVE_KEYS || !of_others(*number);
                for (_, key) in keys.iter().enumerate().filter(|(number, _)| through_it(number)) {
                    if !plays(format!("reads: {key} through {node}")) {
                        continue;
                    }
                    // A client that has heard of the others would ask them.
                    match client.get_through(&client.only(node), key).await {
                        Err(error) if sound.contains(node) => {
                            return Err(format!("{node}, {key}: {error}"));
                        }
                        // The next key would be asked for as long as this one.
                        Err(_) => break,
                        Ok(_) => {}
                    }
                }
            }
            // With a deadline that is hardly enough, not always at the first try.
            let end = Instant::now() + LIVE_WITHIN;
            while plays("reads: a listing".to_owned())
                && let Err(error) = client.list("", &keys).await
            {
                if is_hopeless {
                    break;
                }
                if Instant::now() > end {
                    return Err(format!("listing {BUCKET}: {error}"));
                }
            }
            Ok::<_, String>(())
        });
        told.map_err(|why| Failure::new("liveness", format!("a read on the healed cluster fails: {why}")))
    }

    /// What follows on a violation may take long, and tells nothing.
    fn is_lawful(&self) -> Result<(), Failure> {
        self.oracles().map_or(Ok(()), Err)?;
        let undecodable = self.undecodable.clone().or_else(|| self.world.undecodable_body());
        undecodable.map_or(Ok(()), |why| Err(Failure::of_oracle("decodable", why)))
    }

    fn oracles(&self) -> Option<Failure> {
        let Some(violation) = self.world.oracle_violation() else { return self.actors.violation() };
        // The last on that key, for whoever looks at the page.
        let ops = self.world.history().ops();
        let of_key =
            |op: &Op| violation.key.as_ref().is_some_and(|key| *key == format!("{BUCKET}/{}", op.key));
        let ops = ops.iter().enumerate().rev().filter(|(_, op)| op.began <= violation.at && of_key(op));
        let guilty = ops.take(GUILTY_MAX).map(|(number, _)| number).collect();
        Some(Failure { guilty, ..Failure::of_oracle(violation.oracle, violation.sentence) })
    }

    fn failed_ms(&self, failure: &Failure) -> Option<u64> {
        let ops = self.world.history().ops();
        let guilty = failure.guilty.iter().map(|number| ops[*number].ended.unwrap_or(ops[*number].began));
        let at = self.world.oracle_violation().map(|violation| violation.at).or(guilty.max());
        u64::try_from(at.filter(|_| failure.is_of_safety())?.saturating_sub(self.times.safety).as_millis())
            .ok()
    }

    fn check(&mut self) -> Result<(), Failure> {
        let is_healed = self.plan.has(Phase::Healing);
        if let Some(ended) =
            if is_healed { self.world.ended_by_itself() } else { self.world.ended_for_nothing() }
        {
            return Err(Failure::new("ended by itself", ended));
        }
        self.check_history()
    }

    fn check_history(&self) -> Result<(), Failure> {
        let ops = self.world.history().ops();
        self.world.check_history(&ops).map_err(|violation| {
            let undecided = violation.kind == checks::Kind::Undecided;
            let kind = if undecided { UNDECIDED } else { NOT_LINEARIZABLE };
            Failure { guilty: violation.guilty.clone(), ..Failure::new(kind, violation.to_string()) }
        })
    }
}

impl World {
    /// The same as the simulated time, as tokio has it.
    pub(crate) fn instant(&self) -> Instant {
        self.start() + self.now()
    }
}

/// Whether more than half of each group are among these nodes.
fn have_majorities(nodes: &[String], groups: &[Vec<String>]) -> bool {
    let votes = |of: &Vec<String>| of.iter().filter(|replica| nodes.contains(replica)).count();
    groups.iter().all(|of| 2 * votes(of) > of.len())
}
