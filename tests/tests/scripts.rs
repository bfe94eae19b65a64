//! Makes each `*.test.mjs` of the repository one test, so that nextest schedules it, times it and ends it if it hangs.

use std::process::{Command, ExitCode};

use holdfast_tests::place::{self, NODE_BINARY_VARIABLE};
use libtest_mimic::{Arguments, Failed, Trial};

fn main() -> std::io::Result<ExitCode> {
    let trials = place::sources_ending(".test.mjs")?
        .into_iter()
        .map(|path| Trial::test(path.clone(), move || run(&path)));
    Ok(libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit_code())
}

fn run(path: &str) -> Result<(), Failed> {
    let report = tempfile::NamedTempFile::new()?;
    let status = Command::new("node")
        .args(["--test-reporter=spec", "--test-reporter-destination=stdout", "--test-reporter=junit"])
        .arg(format!("--test-reporter-destination={}", report.path().display()))
        .arg(path)
        .env(NODE_BINARY_VARIABLE, place::node_binary()?)
        .current_dir(place::repository())
        .status()?;
    let report = std::fs::read_to_string(report)?;
    if !status.success() || report.contains("<failure") {
        Err(format!("`node {path}` failed ({status})").into())
    } else if !report.contains("<testcase") || report.contains("<skipped") {
        Err("the suite skipped a test, or ran none".into())
    } else {
        Ok(())
    }
}
