//! What many runs add up to.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::excuses::{Excuse, Use};
use crate::reach::Reach;
use crate::run::Outcome;
use crate::tally::Tally;

/// What all runs add up to.
#[derive(Clone, Debug, Default)]
pub struct Sum {
    /// How many.
    pub runs: u64,
    /// Simulated milliseconds.
    pub sim_ms: u64,
    /// Processor microseconds.
    pub cpu_us: u64,
    /// Operations asked for.
    pub ops: usize,
    /// Those with an answer that tells what became of them.
    pub settled: usize,
    /// The slowest recovery.
    pub recovery_ms: u64,
    /// For each kind of fault: in how many runs it had an effect, and how often in all.
    pub fired: BTreeMap<String, (u64, u64)>,
    /// The counts of each excuse, with the first seed that needed it.
    pub excuses: BTreeMap<Excuse, (Use, Option<u64>)>,
    /// The refusals and callers that occurred.
    pub tally: Tally,
    /// Points of the product's code, and the runs that reached them.
    pub reach: Reach,
    /// Seeds that failed: how, and a sentence.
    pub failures: BTreeMap<u64, (String, String)>,
    /// Seeds whose two runs gave different traces.
    pub different: Vec<u64>,
    /// Operations outside the register's history.
    calls: usize,
    /// Of those of which the other run is not there yet.
    hashes: BTreeMap<u64, String>,
}

impl Sum {
    /// One more run. `twice`: each seed comes two times.
    pub fn add(&mut self, seed: u64, outcome: Outcome, twice: bool) {
        self.runs += 1;
        self.sim_ms += outcome.sim_ms;
        self.cpu_us += outcome.cpu_us;
        self.ops += outcome.ops;
        self.calls += outcome.played.unrecorded;
        self.settled += outcome.settled;
        self.recovery_ms = self.recovery_ms.max(outcome.recovery_ms);
        for (kind, times) in outcome.fired {
            let fired = self.fired.entry(kind).or_default();
            *fired = (fired.0 + 1, fired.1 + times);
        }
        for (excuse, counts) in outcome.excuses {
            let (total, first_seed) = self.excuses.entry(excuse).or_default();
            total.add(counts);
            *first_seed = first_seed.iter().copied().chain((counts.needed > 0).then_some(seed)).min();
        }
        self.tally.add(outcome.tally);
        self.reach.note(seed, outcome.reached);
        if let Some(failure) = outcome.failure {
            self.failures.insert(seed, (failure.kind, failure.sentence));
        }
        if twice {
            match self.hashes.remove(&seed) {
                Some(hash) if hash != outcome.hash => self.different.push(seed),
                Some(_) => {}
                None => drop(self.hashes.insert(seed, outcome.hash)),
            }
        }
    }

    /// Whether there was nothing wrong.
    pub fn is_good(&self) -> bool {
        self.failures.is_empty() && self.different.is_empty()
    }

    /// Simulated seconds for one second of a processor.
    pub fn speed(&self) -> f64 {
        self.sim_ms as f64 * 1e3 / (self.cpu_us as f64).max(1.0)
    }
}

impl fmt::Display for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let simulated = Duration::from_millis(self.sim_ms);
        writeln!(
            f,
            "{} runs, {} failures, {} different traces; {:.1} simulated hours, {:.0} simulated s per processor s",
            self.runs,
            self.failures.len(),
            self.different.len(),
            simulated.as_secs_f64() / 3600.0,
            self.speed(),
        )?;
        writeln!(
            f,
            "{} operations, {} with an answer; {} calls of other workloads; slowest recovery {} ms",
            self.ops, self.settled, self.calls, self.recovery_ms
        )?;
        writeln!(f, "calls and faults that had an effect: in so many runs, so often")?;
        for (kind, (runs, times)) in &self.fired {
            writeln!(f, "  {kind:<26} {runs:>8} {times:>12}")?;
        }
        writeln!(f, "refusals: so often")?;
        for (name, times) in &self.tally.refusals {
            writeln!(f, "  {name:<26} {times:>8}")?;
        }
        let pairs = crate::tally::pairs();
        let made =
            pairs.iter().filter(|(call, caller)| self.tally.calls.contains(&((*call).to_owned(), *caller)));
        writeln!(f, "{} of {} pairs of a call and a kind of caller occurred", made.count(), pairs.len())?;
        writeln!(f, "excuses: checks that each applied to, those that needed it, and the first such seed")?;
        for (excuse, (Use { applied, needed }, first_seed)) in &self.excuses {
            let seed = first_seed.map_or("-".to_owned(), |seed| seed.to_string());
            writeln!(f, "  {:<26} {applied:>8} {needed:>12} {seed:>8}", format!("{excuse:?}"))?;
        }
        for (seed, (kind, sentence)) in &self.failures {
            writeln!(f, "seed {seed}: {kind}: {}", sentence.lines().next().unwrap_or_default())?;
        }
        for seed in &self.different {
            writeln!(f, "seed {seed}: two runs gave different traces: something is not simulated")?;
        }
        Ok(())
    }
}
