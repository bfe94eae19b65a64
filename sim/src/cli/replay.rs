//! `sim replay`, `sim plan` and `sim shrink`.

use std::path::PathBuf;

use clap::Args;

use super::{Done, explore, farm, write};
use crate::farm::Job;
use crate::plan::Plan;
use crate::report;
use crate::shrink::{Shrunk, shrink};
use crate::world::Mode;

/// `replay`.
#[derive(Args)]
pub(super) struct Replay {
    /// The plan file.
    plan: PathBuf,
    /// Write a self-contained HTML report of the run.
    #[arg(long)]
    html: Option<PathBuf>,
    /// Write the record of the run as JSON.
    #[arg(long)]
    record: Option<PathBuf>,
}

impl Replay {
    pub(super) fn run(self) -> Done {
        let plan = Plan::read(&self.plan)?;
        let outcome = farm(Some(1))?.run_one(Job::Plan(Box::new(plan)), true)?;
        if let Some(record) = &outcome.record {
            if let Some(path) = &self.html {
                write(path, &report::render(record))?;
                say!("the report is {}", path.display());
            }
            if let Some(path) = &self.record {
                write(path, &record.to_json())?;
            }
        }
        if outcome.record.is_none() && (self.html.is_some() || self.record.is_some()) {
            say!("no report or record: the run was terminated before they could be written");
        }
        let Some(failure) = outcome.failure else {
            say!("passed: {} operations, trace {}", outcome.ops + outcome.played.unrecorded, outcome.hash);
            return Ok(true);
        };
        failure.lines.iter().for_each(|line| say!("{line}"));
        say!("{}: {}", failure.kind, failure.sentence);
        Ok(false)
    }
}

/// `plan`.
#[derive(Args)]
pub(super) struct WritePlan {
    /// The seed.
    #[arg(long)]
    seed: u64,
    /// `direct` or `wire`.
    #[arg(long, value_parser = explore::mode, default_value = "direct")]
    mode: Mode,
}

impl WritePlan {
    pub(super) fn run(self) -> Done {
        say!("{}", Plan::of_seed(self.seed, self.mode).text());
        Ok(true)
    }
}

/// `shrink`.
#[derive(Args)]
pub(super) struct ShrinkPlan {
    /// The plan file.
    plan: PathBuf,
    /// Where the smaller plan is written.
    #[arg(long, short)]
    output: PathBuf,
    /// Time limit in wall-clock seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
}

impl ShrinkPlan {
    pub(super) fn run(self) -> Done {
        let plan = Plan::read(&self.plan)?;
        let farm = farm(None)?;
        let Some(shrunk) = shrink(&farm, plan, std::time::Duration::from_secs(self.seconds))? else {
            say!("the plan does not fail: there is nothing to shrink");
            return Ok(false);
        };
        write(&self.output, &shrunk.plan.text())?;
        tell(&shrunk);
        Ok(true)
    }
}

/// Says what is left.
pub(super) fn tell(shrunk: &Shrunk) {
    let sentence = shrunk.failure.sentence.lines().next().unwrap_or_default();
    say!("{shrunk} are left, after {} runs: {sentence}", shrunk.runs);
}
