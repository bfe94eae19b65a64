//! A run of named steps, and its summary: where the time went, and what failed.

use std::time::Instant;

use crate::junit::Case;

const SLOWEST_SHOWN: usize = 10;

struct Step {
    name: String,
    result: Result<(), String>,
    seconds: f64,
    cpu_seconds: f64,
    tests: usize,
}

/// The steps so far.
#[derive(Default)]
pub(crate) struct Steps {
    done: Vec<Step>,
    cases: Vec<Case>,
}

impl Steps {
    /// Runs one step, which adds its tests to the list. Returns whether it passed.
    pub(crate) fn run(
        &mut self,
        step: &impl clap::ValueEnum,
        work: impl FnOnce(&mut Vec<Case>) -> Result<(), String>,
    ) -> bool {
        let step = step.to_possible_value().expect("no step is hidden");
        let name = step.get_name().to_owned();
        println!("\n== {name}: {}", step.get_help().expect("each step has a doc comment"));
        let (started, cpu_before, tests_before) = (Instant::now(), cpu_seconds(), self.cases.len());
        let result = work(&mut self.cases);
        let passed = result.as_ref().inspect_err(|error| println!("-- {name} FAILED: {error}")).is_ok();
        self.done.push(Step {
            name,
            result,
            seconds: started.elapsed().as_secs_f64(),
            cpu_seconds: cpu_seconds() - cpu_before,
            tests: self.cases.len() - tests_before,
        });
        passed
    }

    /// Prints the summary. Errors with the failed steps.
    pub(crate) fn finish(mut self) -> Result<(), String> {
        self.cases.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));
        if !self.cases.is_empty() {
            println!("\n== Slowest tests");
        }
        for case in self.cases.iter().take(SLOWEST_SHOWN) {
            println!("{:>7.1} s  {}", case.seconds, case.name);
        }
        println!("\n== Summary\n{:<12}{:>9}{:>9}{:>7}", "step", "wall s", "CPU s", "tests");
        for Step { name, result, seconds, cpu_seconds, tests } in &self.done {
            let outcome =
                result.as_ref().map_or_else(|error| format!("FAILED: {error}"), |()| "ok".to_owned());
            println!("{name:<12}{seconds:>9.0}{cpu_seconds:>9.0}{tests:>7}  {outcome}");
        }
        let total = |of: fn(&Step) -> f64| self.done.iter().map(of).sum::<f64>();
        println!(
            "{:<12}{:>9.0}{:>9.0}\n",
            "total",
            total(|step| step.seconds),
            total(|step| step.cpu_seconds)
        );
        let (passed, failed): (Vec<_>, Vec<_>) = self.cases.iter().partition(|case| case.passed);
        for case in &failed {
            println!("FAILED {}", case.name);
        }
        if !self.cases.is_empty() {
            println!("{} passed, {} failed", passed.len(), failed.len());
        }
        let failed: Vec<_> =
            self.done.iter().filter(|step| step.result.is_err()).map(|step| &*step.name).collect();
        if failed.is_empty() { Ok(()) } else { Err(format!("failed: {}", failed.join(", "))) }
    }
}

/// The busy time of the whole machine, since `getrusage` misses the processes that browsers orphan. NaN without `/proc`.
fn cpu_seconds() -> f64 {
    const TICKS_PER_SECOND: f64 = 100.0;
    let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
    let ticks: Vec<f64> = stat.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
    match ticks[..] {
        [user, nice, system, _idle, _iowait, irq, softirq, ..] => {
            (user + nice + system + irq + softirq) / TICKS_PER_SECOND
        }
        _ => f64::NAN,
    }
}
