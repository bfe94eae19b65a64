//! The command line.

/// Prints a line. Whoever reads may stop early (`| head`): that is no failure.
macro_rules! say {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        drop(writeln!(std::io::stdout(), $($text)*));
    }};
}

mod explore;
mod mutants;
mod replay;
mod speed;
mod tools;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::farm::Farm;

/// Deterministic simulation of clusters with fault injection. A seed reproduces a run.
#[derive(Parser)]
#[command(name = "sim", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run many seeds, each in a process of its own, keep the plans of those that fail, and shrink the first.
    Explore(explore::Explore),
    /// Replay a plan file and write a report.
    Replay(replay::Replay),
    /// Write the plan of a seed.
    Plan(replay::WritePlan),
    /// Shrink a failing plan to a minimal one.
    Shrink(replay::ShrinkPlan),
    /// Apply mutants to a copy of the source and check that the simulator detects them.
    Mutants(mutants::Mutants),
    /// Measure simulated time per CPU second.
    Speed(speed::Speed),
    /// Time the linearizability checker, and compare it with an exhaustive search.
    CheckerSpeed {
        /// Small histories to compare.
        #[arg(default_value_t = 200_000)]
        histories: u64,
    },
    /// Write the reports of four made-up runs.
    SampleReports { folder: PathBuf },
    /// Count the seeds that reached each coverage point.
    Reach {
        /// The file that HOLDFAST_SIM_REACH named during a test run.
        file: PathBuf,
    },
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let done = match Cli::parse().command {
        Command::Explore(explore) => explore.run(),
        Command::Replay(replay) => replay.run(),
        Command::Plan(plan) => plan.run(),
        Command::Shrink(shrink) => shrink.run(),
        Command::Mutants(mutants) => mutants.run(),
        Command::Speed(speed) => speed.run(),
        Command::CheckerSpeed { histories } => tools::checker_speed(histories),
        Command::SampleReports { folder } => tools::sample_reports(&folder),
        Command::Reach { file } => tools::reach(&file),
    };
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

/// What a command ends with: whether all was well; an error if it could not be done.
type Done = Result<bool, Box<dyn std::error::Error>>;

fn farm(workers: Option<usize>) -> Result<Farm, Box<dyn std::error::Error>> {
    let program: PathBuf = std::env::current_exe()?;
    let mut farm = Farm::new(&program);
    if let Some(workers) = workers {
        farm.workers = workers.clamp(1, 256);
    }
    Ok(farm)
}

/// Writes a file, and its folder. An error names it.
fn write(path: &Path, text: &str) -> Result<(), String> {
    let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
    folder
        .and_then(|()| fs::write(path, text))
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}
