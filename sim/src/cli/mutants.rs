//! `sim mutants`.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use serde::Serialize;

use super::{Done, write};
use crate::mutants::catalog::{Catalog, Mutant};
use crate::mutants::hunt::{Hunter, Summary, Verdict};
use crate::mutants::tree::Tree;

/// `mutants`.
#[derive(Args)]
pub(super) struct Mutants {
    /// Mutant names; defaults to all that are not equivalent.
    names: Vec<String>,
    /// List the mutants without running them.
    #[arg(long)]
    list: bool,
    /// Leave out the known survivors, and the held-out mutants, which only measure the simulator.
    #[arg(long, conflicts_with_all = ["names", "list"])]
    skip_survivors: bool,
    /// Maximum seeds per mutant.
    #[arg(long, default_value_t = 256)]
    seeds: u64,
    /// Shrink the failing plans and keep them in `target/mutants/plans`.
    #[arg(long)]
    shrink: bool,
    /// Where the results are written as JSON.
    #[arg(long)]
    json: Option<PathBuf>,
    /// Parallel processes; defaults to the number of processors.
    #[arg(long)]
    workers: Option<usize>,
}

#[derive(Serialize)]
struct Results<'a> {
    seeds: u64,
    summary: &'a Summary,
    verdicts: &'a [Verdict],
}

impl Mutants {
    pub(super) fn run(self) -> Done {
        // The list is of the sources that this program was built from.
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .parent()
            .ok_or("the sources are not in a Cargo workspace")?;
        let catalog = Catalog::read(root)?;
        let mut chosen = catalog.chosen(&self.names)?;
        if self.skip_survivors {
            chosen.retain(|mutant| !mutant.survives && !mutant.area.starts_with("held-out"));
        }
        if self.list {
            catalog.all().iter().for_each(describe);
            return Ok(true);
        }
        let tree = Tree::of(root);
        let written = tree.write(&catalog)?;
        eprintln!("{written} files written to {}; building", tree.folder().display());
        let mut hunter = Hunter::new(&tree.build()?, self.workers, self.seeds);
        let mut sound = true;
        let mut verdicts = Vec::new();
        for mutant in chosen {
            sound &= probe(&mut hunter, mutant)?;
            let began = Instant::now();
            let verdict = hunter.hunt(mutant, self.shrink)?;
            say!("{}  {:.1} s", line(&verdict), began.elapsed().as_secs_f64());
            if let Some(small) = &verdict.shrunk {
                write(&tree.folder().join(format!("plans/{}.json", verdict.name)), &small.plan.text())?;
            }
            verdicts.push(verdict);
        }
        let summary = Summary::of(&verdicts);
        say!("{summary}");
        if let Some(path) = &self.json {
            let results = Results { seeds: self.seeds, summary: &summary, verdicts: &verdicts };
            write(path, &serde_json::to_string_pretty(&results)?)?;
        }
        Ok(sound && summary.is_kept())
    }
}

fn describe(mutant: &Mutant) {
    say!("{:<9} {:<40} {}", mutant.area, mutant.name, mutant.about);
    if let Some(why) = &mutant.equivalent {
        say!("{:<9} {:<40} equivalent: {why}", "", "");
    }
}

/// Whether the copy without a mutant passes the plans that this one gets.
fn probe(hunter: &mut Hunter, mutant: &Mutant) -> Done {
    let Some(outcomes) = hunter.probe(mutant)? else { return Ok(true) };
    say!(
        "probed {} seeds in {} s of processor time",
        outcomes.len(),
        outcomes.values().map(|it| it.cpu_us).sum::<u64>() / 1_000_000
    );
    for (seed, failure) in
        outcomes.iter().filter_map(|(seed, outcome)| Some((seed, outcome.failure.as_ref()?)))
    {
        say!(
            "without a mutant, seed {seed} fails too: {}: {}",
            failure.kind,
            failure.sentence.lines().next().unwrap_or_default()
        );
    }
    Ok(outcomes.values().all(|outcome| outcome.failure.is_none()))
}

fn line(verdict: &Verdict) -> String {
    let Verdict { name, area, kill, reached, runs, differed, undecided, unsound, shrunk, .. } = verdict;
    let mut line = format!("{area:<9} {name:<40} ");
    match kill {
        None => line += &format!("SURVIVES: {reached} seeds reach it, {runs} were run, {differed} differed"),
        Some(kill) => {
            let sentence: String =
                kill.sentence.lines().next().unwrap_or_default().chars().take(90).collect();
            line += &format!("{:>3} seeds  {}: {sentence}", kill.seeds, kill.kind);
        }
    }
    if let Some(small) = shrunk {
        line += &format!(
            "  [{} faults, {} operations{}, {} runs, {} replays]",
            small.faults,
            small.ops,
            if small.last_act { ", a final phase" } else { "" },
            small.runs,
            small.replays
        );
    }
    if *undecided > 0 {
        line += &format!("  ({undecided} seeds undecided)");
    }
    if !unsound.is_empty() {
        line += &format!("  (seeds {unsound:?} fail without it too)");
    }
    line
}
