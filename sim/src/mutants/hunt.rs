//! Runs seeds against one mistake until one of them fails, and makes the failing plan small.

use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use super::catalog::Mutant;
use super::tree::{CHOICE, PROBE};
use crate::farm::{Farm, Job};
use crate::plan::{LastAct, Phase, Plan};
use crate::run::{Failure, Outcome, UNDECIDED};
use crate::shrink::{SMALL, shrink};
use crate::world::Mode;

/// Seeds that [`Hunter::check_clean`] runs.
pub const CLEAN_SEEDS: u64 = 64;
/// Real time that one shrinking may take.
pub const SHRINK_WITHIN: Duration = Duration::from_secs(60);
/// How often a shrunk plan is run again. It must fail each time.
pub const REPLAYS: usize = 10;

/// Runs the copy of the sources.
#[derive(Clone, Debug)]
pub struct Hunter {
    /// With the copy's program, and no mistake chosen.
    clean: Farm,
    /// Seeds that each mistake gets.
    seeds: u64,
    /// The runs without a mutant, by their kind of plan and seed.
    probed: BTreeMap<String, BTreeMap<u64, Outcome>>,
}

/// What became of one mistake.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Verdict {
    /// Its name.
    pub name: String,
    /// Its part of the product.
    pub area: String,
    /// The mode it was looked for in.
    pub mode: Mode,
    /// How it was found; `None`: it survived.
    pub kill: Option<Kill>,
    /// Seeds that reach its place.
    pub reached: usize,
    /// Those of them that were run with it: the others showed that it would decide the same.
    pub runs: usize,
    /// Those whose trace then differed, without a failure.
    pub differed: usize,
    /// Seeds whose histories no checker judged.
    pub undecided: u64,
    /// Seeds that fail without the mistake too, and so say nothing of it.
    pub unsound: Vec<u64>,
    /// The small plan, where it was asked for.
    pub shrunk: Option<Small>,
}

/// How a mistake was found.
#[derive(Clone, Debug, Serialize)]
pub struct Kill {
    /// Seeds that it took: the failing one is the last of them.
    pub seeds: u64,
    /// The seed that failed.
    pub seed: u64,
    /// Processor seconds of all seeds up to it, without a mutant.
    pub cpu_s: f64,
    /// What was violated.
    pub kind: String,
    /// What happened.
    pub sentence: String,
}

/// What is left of a failing plan.
#[derive(Clone, Debug, Serialize)]
pub struct Small {
    /// Faults left in its run.
    pub faults: usize,
    /// Operations left in its run.
    pub ops: usize,
    /// Whether it needs a last act.
    pub last_act: bool,
    /// Real seconds until it was found.
    pub seconds: f64,
    /// Runs that it took.
    pub runs: usize,
    /// Of [`REPLAYS`] runs of it, those that failed alike; 0 when it fails without the mistake too.
    pub replays: usize,
    /// The plan.
    #[serde(skip)]
    pub plan: Plan,
}

impl Hunter {
    /// With the copy's program; `workers` processes at a time.
    pub fn new(program: &Path, workers: Option<usize>, seeds: u64) -> Self {
        let mut clean = Farm::new(program);
        if let Some(workers) = workers {
            clean.workers = workers;
        }
        clean.env = vec![(CHOICE.to_owned(), String::new())];
        Self { clean, seeds, probed: BTreeMap::new() }
    }

    /// Runs the first seeds without a mutant. Gives those that fail all the same.
    pub fn check_clean(&self, mode: Mode) -> io::Result<Vec<(u64, Failure)>> {
        let mut failed = BTreeMap::new();
        self.clean.run_all((0..CLEAN_SEEDS).map(|seed| Job::Seed(seed, mode)), |job, outcome| {
            failed.extend(outcome.failure.filter(|it| it.kind != UNDECIDED).map(|it| (job.seed(), it)));
            true
        })?;
        Ok(Vec::from_iter(failed))
    }

    /// Runs the seeds without a mutant, unless that was done for this one's kind of plan. Gives the outcomes.
    pub fn probe(&mut self, mutant: &Mutant) -> io::Result<Option<&BTreeMap<u64, Outcome>>> {
        let Entry::Vacant(place) = self.probed.entry(kind_of(mutant)) else { return Ok(None) };
        let swept = LastAct::SWEPT.into_iter().find(|(act, _)| mutant.act == Some(*act));
        let (outcomes, seeds) =
            (place.insert(BTreeMap::new()), swept.map_or(self.seeds, |(_, seeds)| seeds.min(self.seeds)));
        self.clean.run_all((0..seeds).map(|seed| job_for(mutant, seed)), |job, outcome| {
            outcomes.insert(job.seed(), outcome).is_none()
        })?;
        Ok(Some(outcomes))
    }

    /// Looks for one mistake. After [`Self::probe`], mutants share the runs without one.
    pub fn hunt(&self, mutant: &Mutant, shrinks: bool) -> io::Result<Verdict> {
        let Some(probed) = self.probed.get(&kind_of(mutant)) else {
            let mut hunter = self.clone();
            hunter.probe(mutant)?;
            return hunter.hunt(mutant, shrinks);
        };
        let farm = self.farm_of(mutant);
        let passing = |end: &str| {
            let point = format!("{PROBE}{}{end}", mutant.name);
            probed
                .iter()
                .filter(move |(_, clean)| clean.failure.is_none() && clean.reached.contains(&point))
                .map(|(seed, _)| *seed)
        };
        let (name, area) = (mutant.name.clone(), mutant.area.clone());
        let mut verdict =
            Verdict { name, area, mode: mutant.mode, reached: passing("").count(), ..Verdict::default() };
        let mut failed = BTreeMap::new();
        farm.run_all(passing(" differs").map(|seed| job_for(mutant, seed)), |job, outcome| {
            verdict.runs += 1;
            match outcome.failure {
                // A checker that gives up says so. That is no kill.
                Some(failure) if failure.kind == UNDECIDED => verdict.undecided += 1,
                // The mutant may have chosen another repeat than the probe.
                Some(_)
                    if matches!(job, Job::Plan(_))
                        && !self.clean.run_one(job.clone(), false).is_ok_and(|it| it.failure.is_none()) =>
                {
                    verdict.unsound.push(job.seed());
                }
                Some(failure) => drop(failed.insert(job.seed(), (job.plan(), failure))),
                None => verdict.differed += usize::from(outcome.hash != probed[&job.seed()].hash),
            }
            failed.is_empty()
        })?;
        if let Some((seed, (plan, Failure { kind, sentence, .. }))) = failed.pop_first() {
            let cpu_s = probed.range(..=seed).map(|(_, clean)| clean.cpu_us as f64 / 1e6).sum();
            verdict.kill = Some(Kill { seeds: seed + 1, seed, cpu_s, kind, sentence });
            verdict.shrunk = if shrinks { self.small(&farm, plan)? } else { None };
        }
        Ok(verdict)
    }

    fn farm_of(&self, mutant: &Mutant) -> Farm {
        Farm { env: vec![(CHOICE.to_owned(), mutant.name.clone())], ..self.clean.clone() }
    }

    fn small(&self, farm: &Farm, plan: Plan) -> io::Result<Option<Small>> {
        let Some(shrunk) = shrink(farm, plan, SHRINK_WITHIN)? else { return Ok(None) };
        let mut replays = 0;
        let again = std::iter::repeat_n(Job::Plan(Box::new(shrunk.plan.clone())), REPLAYS);
        farm.run_all(again, |_, outcome| {
            replays +=
                usize::from(outcome.failure.is_some_and(|failure| failure.kind == shrunk.failure.kind));
            true
        })?;
        // It may have another seed, which says nothing of the mistake if it fails without it too.
        let innocent = self.clean.run_one(Job::Plan(Box::new(shrunk.plan.clone())), false)?;
        Ok(Some(Small {
            faults: shrunk.faults(),
            ops: shrunk.ops,
            last_act: shrunk.plan.has(Phase::LastAct),
            seconds: shrunk.took.as_secs_f64(),
            runs: shrunk.runs,
            replays: if innocent.failure.is_none() { replays } else { 0 },
            plan: shrunk.plan,
        }))
    }
}

fn job_for(mutant: &Mutant, seed: u64) -> Job {
    mutant.act.map_or(Job::Seed(seed, mutant.mode), |act| Job::Plan(Box::new(Plan::of_act(seed, act))))
}

fn kind_of(mutant: &Mutant) -> String {
    format!("{:?} {:?}", mutant.mode, mutant.act)
}

/// What all verdicts add up to, against what was promised.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    /// Mistakes looked for.
    pub mutants: usize,
    /// Found.
    pub killed: usize,
    /// Half of those that were found took so many seeds at most. 0: none was found.
    pub seeds_median: u64,
    /// Plans that were shrunk.
    pub shrunk: usize,
    /// Of them, those found in time, with at most 3 faults and 6 operations in their run, that failed in every replay.
    pub small: usize,
    /// Of these, those with a last act: it counts as one fault, and may be of many steps.
    pub small_with_last_act: usize,
}

/// Half of the mistakes must be found within so many seeds.
const MEDIAN_MAX: u64 = 4;

impl Summary {
    /// Adds up.
    pub fn of(verdicts: &[Verdict]) -> Self {
        let mut seeds: Vec<u64> = verdicts.iter().filter_map(|v| Some(v.kill.as_ref()?.seeds)).collect();
        seeds.sort_unstable();
        let shrunk: Vec<&Small> = verdicts.iter().filter_map(|verdict| verdict.shrunk.as_ref()).collect();
        let is_small = |small: &&&Small| {
            let is_in_time = small.seconds <= SHRINK_WITHIN.as_secs_f64();
            small.faults <= SMALL.0 && small.ops <= SMALL.1 && small.replays == REPLAYS && is_in_time
        };
        Self {
            mutants: verdicts.len(),
            killed: seeds.len(),
            seeds_median: seeds.get(seeds.len().saturating_sub(1) / 2).copied().unwrap_or(0),
            shrunk: shrunk.len(),
            small: shrunk.iter().filter(is_small).count(),
            small_with_last_act: shrunk.iter().filter(is_small).filter(|small| small.last_act).count(),
        }
    }

    /// Whether every promise is kept.
    pub fn is_kept(&self) -> bool {
        self.killed == self.mutants && self.seeds_median <= MEDIAN_MAX && 10 * self.small >= 9 * self.shrunk
    }
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { mutants, killed, seeds_median, shrunk, small, small_with_last_act } = self;
        write!(
            f,
            "{killed} of {mutants} killed (bar: all); median {seeds_median} seeds (bar: {MEDIAN_MAX})"
        )?;
        if *shrunk > 0 {
            write!(
                f,
                "; {small} of {shrunk} shrunk to {} faults and {} operations that fail {REPLAYS} times of {REPLAYS} (bar: 90 %), {small_with_last_act} of them with a last act",
                SMALL.0, SMALL.1
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(seeds: Option<u64>) -> Verdict {
        let kill =
            |seeds| Kill { seeds, seed: seeds - 1, cpu_s: 0.0, kind: String::new(), sentence: String::new() };
        Verdict { kill: seeds.map(kill), ..Verdict::default() }
    }

    #[test]
    fn the_bars_are_judged() {
        let sum = |seeds: &[Option<u64>]| Summary::of(&seeds.iter().map(|s| verdict(*s)).collect::<Vec<_>>());
        let kept = sum(&[Some(1), Some(4), Some(200)]);
        assert_eq!((kept.killed, kept.seeds_median, kept.is_kept()), (3, 4, true));
        assert!(!sum(&[Some(1), None]).is_kept());
        assert!(!sum(&[Some(5), Some(5), Some(1)]).is_kept());
        assert_eq!(sum(&[None]).seeds_median, 0);
    }
}
