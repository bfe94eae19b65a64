//! Makes a failing plan small: takes away phases, faults, operations, clients, keys, nodes and time, as long as it fails
//! alike.
//!
//! It works because the choices of a run depend on what they are about, not on how many were made before: without a
//! fault, the rest of the plan goes on as it did. Where a failure hangs on a coincidence, what is left must coincide
//! again. So the search is a random walk: when nothing more can go, it also tries plans that are a little different, and
//! goes on from any that fails and is no larger. Those that it comes to in this way fail more easily. While the plan
//! stays large, a second walk gets half of the time: from a piece of another seed's plan that fails alike.

pub mod edits;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use twox_hash::XxHash3_128;

use crate::farm::{Farm, Job};
use crate::plan::{Phase, Plan};
use crate::played::Played;
use crate::random::Random;
use crate::run::{Failure, Outcome};
use edits::Freedom;

/// Most faults, and operations, of a run that a person takes in at once.
pub const SMALL: (usize, usize) = (3, 6);
/// Tries without a gain after which a small plan is left as it is.
const MISSES_WHEN_SMALL: usize = 40;
/// And after which tries begin to differ in more than what they lack.
const MISSES_BEFORE_CHANGES: usize = 12;
/// And after which the second walk is given up for another.
const MISSES_OF_A_RIVAL: usize = 150;
/// What storms and phases are taken to ask for in a run that cannot tell.
const UNTOLD_OPS: usize = 100;
/// How much longer than the plan's own run a smaller one's may take: in a loop that never ends there is nothing to see.
const RUN_FACTOR: u32 = 4;
/// Of the time, one part in so many is kept for making the plan plain.
const PLAIN_SHARE: u32 = 20;

/// A smaller plan.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// It fails.
    pub plan: Plan,
    /// In this way.
    pub failure: Failure,
    /// Runs that it took to find it.
    pub runs: usize,
    /// Real time until it was found.
    pub took: Duration,
    /// Operations on one key in its run: the plan's own, and those of its storms and phases.
    pub ops: usize,
}

impl Shrunk {
    /// Faults in its run, at most. A phase that breaks something counts as one, like any other fault of several steps.
    pub fn faults(&self) -> usize {
        faults(&self.plan)
    }
}

impl fmt::Display for Shrunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let s = |count| if count == 1 { "" } else { "s" };
        write!(f, "{} fault{} and {} operation{}", self.faults(), s(self.faults()), self.ops, s(self.ops))?;
        let phases: Vec<_> = phases(&self.plan).map(Phase::name).collect();
        if phases.is_empty() { Ok(()) } else { write!(f, " (with {})", phases.join(", ")) }
    }
}

/// Shrinks for at most `limit` of real time, and the runs that are under way then. `None`: the plan does not fail.
pub fn shrink(farm: &Farm, plan: Plan, limit: Duration) -> io::Result<Option<Shrunk>> {
    let began = Instant::now();
    let outcome = farm.run_one(Job::Plan(Box::new(plan.clone())), false)?;
    let Some(best) = Failing::of(plan.clone(), outcome) else { return Ok(None) };
    let mut farm = farm.clone();
    if !best.failure.is_out_of_time() {
        let seconds = u32::try_from(began.elapsed().as_secs()).unwrap_or(u32::MAX).saturating_add(1);
        farm.run_seconds_max = farm.run_seconds_max.min(seconds.saturating_mul(RUN_FACTOR));
    }
    let mut search = Search {
        random: Random::new(plan.seed, "shrink"),
        main: Walk { number: 1, whole: plan, best, misses: 0 },
        rival: None,
        owed_us: 0,
        found: Instant::now(),
        runs: 1,
        tried: BTreeMap::new(),
    };
    let end = began + limit;
    search.in_turn(&farm, edits::FIRST, end)?;
    search.at_random(&farm, end - limit / PLAIN_SHARE)?;
    search.in_turn(&farm, edits::LAST, end)?;
    let Failing { plan, failure, ops, .. } = search.main.best;
    Ok(Some(Shrunk { plan, failure, runs: search.runs, took: search.found - began, ops }))
}

fn phases(plan: &Plan) -> impl Iterator<Item = Phase> {
    Phase::ALL.into_iter().filter(|phase| plan.has(*phase))
}

fn faults(plan: &Plan) -> usize {
    plan.faults.len() + phases(plan).filter(|phase| matches!(phase, Phase::Liveness | Phase::LastAct)).count()
}

/// A plan, and what its run has shown.
struct Failing {
    plan: Plan,
    failure: Failure,
    /// Those of the run, and those of the plan that it did not come to.
    ops: usize,
    played: Played,
}

impl Failing {
    fn of(mut plan: Plan, outcome: Outcome) -> Option<Self> {
        let Outcome { failure, ops, played, events, .. } = outcome;
        let failure = failure?;
        // A run that had to be ended from outside has told of nothing.
        let ops = if events == 0 && ops == 0 && played == Played::default() {
            let asks_more =
                plan.has(Phase::LastAct) || plan.only.as_ref().is_none_or(|only| !only.is_empty());
            let more = usize::from(asks_more) * UNTOLD_OPS + plan.only.as_ref().map_or(0, Vec::len);
            plan.ops.len() * plan.keys + more
        } else {
            plan.only = Some(played.parts.clone());
            ops + played.unrecorded + plan.ops.len().saturating_sub(played.begun.len())
        };
        Some(Self { plan, failure, ops, played })
    }

    /// How far it is from being small.
    fn excess(&self) -> usize {
        2 * faults(&self.plan).saturating_sub(SMALL.0) + self.ops.saturating_sub(SMALL.1)
    }

    /// Less is smaller.
    fn size(&self) -> (usize, usize) {
        let Plan { only, keys, nodes, .. } = &self.plan;
        let around = only.as_ref().map_or(0, Vec::len) + phases(&self.plan).count() + keys + nodes;
        (self.excess(), 4 * faults(&self.plan) + 2 * self.ops + around)
    }

    /// What must never happen is a defect in whichever plan. What must happen in time is one only where the plan leaves
    /// time for it.
    fn is_like(&self, other: &Self) -> bool {
        self.failure.kind == other.failure.kind || self.failure.is_of_safety()
    }
}

struct Walk {
    /// The run with which it began.
    number: usize,
    /// What it began with.
    whole: Plan,
    best: Failing,
    /// Tries since the best became smaller.
    misses: usize,
}

impl Walk {
    fn is_stuck(&self) -> bool {
        self.misses > MISSES_BEFORE_CHANGES && self.best.excess() > 0
    }

    fn next(&mut self, random: &mut Random) -> Plan {
        let freedom = match (self.is_stuck(), self.best.failure.is_of_safety()) {
            (false, _) => Freedom::None,
            (true, false) => Freedom::Course,
            (true, true) => Freedom::World,
        };
        self.misses += 1;
        edits::vary(&self.best.plan, &self.best.played, &self.whole, freedom, random)
    }

    fn take(&mut self, failing: Failing) {
        if !failing.is_like(&self.best) {
            return;
        }
        if failing.size() < self.best.size() {
            self.misses = 0;
        }
        if failing.size() <= self.best.size() {
            self.best = failing;
        }
    }
}

struct Search {
    /// It has the smallest plan.
    main: Walk,
    rival: Option<Walk>,
    /// Processor time that others have had more than the main walk.
    owed_us: u64,
    /// When the smallest was found.
    found: Instant,
    runs: usize,
    /// By their hashes, since a plan runs the same each time: the number of the walk; `None`: it may begin one.
    tried: BTreeMap<u128, Option<usize>>,
    random: Random,
}

impl Search {
    /// Tries each edit once, on what the ones before have left.
    fn in_turn(&mut self, farm: &Farm, edits: &[edits::Edit], end: Instant) -> io::Result<()> {
        for edit in edits.iter().take_while(|_| Instant::now() < end) {
            let mut plan = self.main.best.plan.clone();
            edit(&mut plan, &self.main.best.played);
            if let Some(job) = self.job_of(plan, Some(self.main.number)) {
                let outcome = farm.run_one(job.clone(), false)?;
                self.take(job.plan(), outcome);
            }
        }
        Ok(())
    }

    /// Until the plan is small and nothing more is found, or time is up. Plans run side by side.
    fn at_random(&mut self, farm: &Farm, end: Instant) -> io::Result<()> {
        let search = Mutex::new(self);
        let next = || search.lock().next(end);
        farm.run_all(std::iter::from_fn(next), |job, outcome| {
            search.lock().take(job.plan(), outcome);
            true
        })
    }

    fn next(&mut self, end: Instant) -> Option<Job> {
        while Instant::now() < end && (self.main.best.excess() > 0 || self.main.misses < MISSES_WHEN_SMALL) {
            self.rival.take_if(|rival| rival.misses > MISSES_OF_A_RIVAL);
            let is_main = !self.main.is_stuck() || self.owed_us > 0;
            let rival = self.rival.as_mut().filter(|_| self.random.one_in(2));
            let (plan, walk) = match if is_main { Some(&mut self.main) } else { rival } {
                Some(walk) => (walk.next(&mut self.random), Some(walk.number)),
                None => (edits::another(&self.main.best.plan, &mut self.random), None),
            };
            if let Some(job) = self.job_of(plan, walk) {
                return Some(job);
            }
        }
        None
    }

    /// `None`: there is nothing to be learnt of it.
    fn job_of(&mut self, plan: Plan, walk: Option<usize>) -> Option<Job> {
        let is_new = plan != self.main.best.plan && self.tried.insert(hash(&plan), walk).is_none();
        (is_new && plan.check().is_ok()).then(|| Job::Plan(Box::new(plan)))
    }

    fn take(&mut self, plan: Plan, outcome: Outcome) {
        let (walk, before) = (self.tried[&hash(&plan)], self.main.best.size());
        let is_main = walk == Some(self.main.number);
        self.runs += 1;
        self.owed_us =
            if is_main { self.owed_us.saturating_sub(outcome.cpu_us) } else { self.owed_us + outcome.cpu_us };
        let Some(failing) = Failing::of(plan.clone(), outcome) else { return };
        let is_better = self.rival.as_ref().is_none_or(|rival| failing.size() < rival.best.size());
        match &mut self.rival {
            _ if is_main => self.main.take(failing),
            Some(rival) if walk == Some(rival.number) => rival.take(failing),
            _ if walk.is_none() && is_better && failing.is_like(&self.main.best) => {
                self.rival = Some(Walk { number: self.runs, whole: plan, best: failing, misses: 0 });
            }
            _ => {}
        }
        if let Some(rival) = self.rival.as_mut().filter(|rival| rival.best.size() < self.main.best.size()) {
            std::mem::swap(rival, &mut self.main);
        }
        if self.main.best.size() < before {
            self.found = Instant::now();
        }
    }
}

fn hash(plan: &Plan) -> u128 {
    XxHash3_128::oneshot(plan.text().as_bytes())
}
