//! `sim explore`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};

use super::{Done, farm, replay, write};
use crate::farm::{Farm, Job};
use crate::plan::{Family, Plan};
use crate::report;
use crate::shrink::shrink;
use crate::sum::Sum;
use crate::world::Mode;

/// `explore`.
#[derive(Args)]
pub(super) struct Explore {
    /// Seeds to run: `from..to`, or a count starting at 0.
    #[arg(long, value_parser = seeds, default_value = "0..1000")]
    seeds: Range<u64>,
    /// Stop after this many minutes and print the remaining seeds.
    #[arg(long, value_parser = minutes)]
    minutes: Option<Duration>,
    /// `direct` is several times as fast; `wire` has HTTP/2 and TCP; `mixed` is a tenth of wire.
    #[arg(long, value_enum, default_value = "direct")]
    mode: Modes,
    /// Only the seeds of this family.
    #[arg(long, value_enum)]
    family: Option<Family>,
    /// Repeat each small plan at most this often, each time with a fault at another rare point of its run. Not `api` and `store`.
    #[arg(long, default_value_t = 1)]
    repeats: usize,
    /// Run every seed in two processes, and compare their traces.
    #[arg(long)]
    twice: bool,
    /// Report which coverage points were reached, and in how many runs.
    #[arg(long)]
    points: bool,
    /// Continue after the first failure.
    #[arg(long)]
    all: bool,
    /// Wall-clock seconds for shrinking the first failure at the end; its plan and report are kept. 0
    /// disables shrinking.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(..=86_400))]
    shrink_seconds: u64,
    /// Disable fsync so that seeds fail, to demonstrate a failure.
    #[arg(long)]
    no_fsync: bool,
    /// Where the plans of failing seeds are written.
    #[arg(long, default_value = "target/sim-failures")]
    keep: PathBuf,
    /// Parallel processes; defaults to the number of processors.
    #[arg(long)]
    workers: Option<usize>,
}

pub(super) fn seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |text: &str| {
        text.replace('_', "")
            .parse::<u64>()
            .map_err(|_| format!("{text:?} is not a number: give seeds as 1000..2000"))
    };
    let range = match text.split_once("..") {
        Some((from, to)) => number(from)?..number(to)?,
        None => 0..number(text)?,
    };
    if range.is_empty() { Err(format!("{text:?} is an empty seed range")) } else { Ok(range) }
}

fn minutes(text: &str) -> Result<Duration, String> {
    let time = text.parse().ok().and_then(|minutes: f64| Duration::try_from_secs_f64(minutes * 60.0).ok());
    time.filter(|time| !time.is_zero())
        .ok_or_else(|| "give a number of minutes above 0, such as 5 or 0.5".to_owned())
}

pub(super) fn mode(text: &str) -> Result<Mode, String> {
    match text {
        "direct" => Ok(Mode::Direct),
        "wire" => Ok(Mode::Wire),
        _ => Err(format!("{text:?} is not a mode: use direct or wire")),
    }
}

/// How true the network is, by seed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Modes {
    Direct,
    Wire,
    Mixed,
}

impl Modes {
    fn job(self, seed: u64) -> Job {
        let wire = self == Self::Wire || (self == Self::Mixed && seed % 10 == 9);
        Job::Seed(seed, if wire { Mode::Wire } else { Mode::Direct })
    }
}

/// A table of each family's share of the CPU time.
fn cpu_shares(cpu_us: &BTreeMap<Family, u64>) -> String {
    let total_us = cpu_us.values().sum::<u64>().max(1);
    let rows = cpu_us.iter().map(|(family, us)| {
        let name = family.to_possible_value().expect("no family is hidden");
        format!("\n  {:<26} {:>8.1} {:>10} %", name.get_name(), *us as f64 / 1e6, 100 * us / total_us)
    });
    format!("families: CPU seconds, and their share{}", String::from_iter(rows))
}

impl Explore {
    pub(super) fn run(self) -> Done {
        let farm = Farm { repeats: self.repeats, ..farm(self.workers)? };
        let mut seeds =
            self.seeds.clone().filter(|seed| self.family.is_none_or(|family| family == Family::of(*seed)));
        if seeds.clone().next().is_none() {
            return Err("none of these seeds is of that family: any 64 in a row have one".into());
        }
        let began = Instant::now();
        let times = if self.twice { 2 } else { 1 };
        let jobs = seeds
            .clone()
            // Between seeds: the last one has both of its runs.
            .take_while(|_| self.minutes.is_none_or(|limit| began.elapsed() < limit))
            .flat_map(|seed| std::iter::repeat_n(self.job(seed), times));
        let sum = Mutex::new(Sum::default());
        let mut cpu_us = BTreeMap::new();
        let ended = farm.run_all(jobs, |job, outcome| {
            let seed = job.seed();
            let mut sum = sum.lock().expect("nothing panics while it holds this");
            if outcome.failure.is_some() && !sum.failures.contains_key(&seed) {
                // At once: who ends a long exploration has what it found.
                let plan = job.plan();
                let path = self.path_of(&plan, ".json");
                match write(&path, &plan.text()) {
                    Ok(()) => {
                        say!("seed {seed} failed: cargo run --release -p sim -- replay {}", path.display());
                    }
                    Err(error) => eprintln!("seed {seed} failed; {error}"),
                }
            }
            *cpu_us.entry(Family::of(seed)).or_default() += outcome.cpu_us;
            sum.add(seed, outcome, self.twice);
            if sum.runs % 1000 == 0 {
                eprintln!(
                    "{} runs, {} failures, {:.0} s",
                    sum.runs,
                    sum.failures.len(),
                    began.elapsed().as_secs_f64()
                );
            }
            self.all || sum.is_good()
        });
        let sum = sum.into_inner().expect("nothing panics while it holds this");
        say!("{sum}{}\nin {:.1} s", cpu_shares(&cpu_us), began.elapsed().as_secs_f64());
        if self.points {
            say!("{}", sum.reach.to_string().trim_end());
        }
        ended?;
        // Seeds are begun in order, and each run that was begun has ended.
        if let Some(next) = seeds.nth(sum.runs as usize / times) {
            say!(
                "seeds {}..{next} have run; continue with --seeds {next}..{}",
                self.seeds.start,
                self.seeds.end
            );
        }
        if let Some(seed) = sum.failures.keys().next().filter(|_| self.shrink_seconds > 0) {
            self.make_small(&farm, Plan::read(&self.path_of(&self.job(*seed).plan(), ".json"))?)?;
        }
        Ok(sum.is_good())
    }

    fn job(&self, seed: u64) -> Job {
        let job = self.mode.job(seed);
        if self.no_fsync { Job::Plan(Box::new(Plan { fsync: false, ..job.plan() })) } else { job }
    }

    /// Where what is known of a seed's plan is kept.
    fn path_of(&self, plan: &Plan, ending: &str) -> PathBuf {
        let mode = if plan.mode == Mode::Wire { "wire" } else { "direct" };
        self.keep.join(format!("seed-{}-{mode}{ending}", plan.seed))
    }

    /// Shrinks a failing plan, and keeps what is left with its page.
    fn make_small(&self, farm: &Farm, plan: Plan) -> Result<(), Box<dyn std::error::Error>> {
        say!("shrinking seed {}, for {} s at most", plan.seed, self.shrink_seconds);
        let (small, page) = (self.path_of(&plan, "-small.json"), self.path_of(&plan, "-small.html"));
        let Some(shrunk) = shrink(farm, plan, Duration::from_secs(self.shrink_seconds))? else {
            say!("the failure does not reproduce: the run is nondeterministic");
            return Ok(());
        };
        replay::tell(&shrunk);
        write(&small, &shrunk.plan.text())?;
        say!("the plan is {}", small.display());
        // Of a run that had to be ended from outside there is none.
        if let Some(record) = farm.run_one(Job::Plan(Box::new(shrunk.plan)), true)?.record {
            write(&page, &report::render(&record))?;
            say!("the report is {}", page.display());
        }
        Ok(())
    }
}
