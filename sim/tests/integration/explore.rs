//! `sim explore`, as its users call it: a long run can be made in parts, a failure comes with its page, and
//! bad input is refused with the reason.

use std::fs;
use std::process::{Command, Output};

fn explore(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim")).arg("explore").args(arguments).output().unwrap()
}

#[test]
fn a_run_that_is_out_of_time_says_where_to_go_on() {
    let output = explore(&["--seeds", "7..100000", "--twice", "--workers", "1", "--minutes", "0.001"]);
    let said = String::from_utf8(output.stdout).unwrap();
    let runs: u64 = said.split(' ').next().unwrap().parse().unwrap();
    assert!(output.status.success() && runs.is_multiple_of(2), "{said}");
    assert!(said.ends_with(&format!("continue with --seeds {}..100000\n", 7 + runs / 2)), "{said}");
}

#[test]
fn a_failure_is_kept_with_its_page() {
    let folder = tempfile::tempdir().unwrap();
    let keep = folder.path().to_str().unwrap();
    let output = explore(&["--seeds", "64", "--no-fsync", "--shrink-seconds", "1", "--keep", keep]);
    let said = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    let named = |what: &str| said.lines().find_map(|line| line.strip_prefix(what)).expect(&said);
    assert!(fs::read_to_string(named("the report is ")).unwrap().contains("</html>"), "{said}");
    let path = named("the plan is ");
    let again = Command::new(env!("CARGO_BIN_EXE_sim")).args(["replay", path]).output().unwrap();
    assert_eq!(again.status.code(), Some(1));
}

#[test]
fn a_range_without_a_seed_of_the_family_is_refused() {
    assert_eq!(explore(&["--family=api", "--seeds=3"]).status.code(), Some(2));
}

#[test]
fn times_and_seeds_that_cannot_be_are_refused() {
    let minutes = ["-1", "0", "nan", "1e300", "soon"].map(|text| (format!("--minutes={text}"), "above 0"));
    let seeds = [("--seeds=x".to_owned(), "not a number"), ("--seeds=9..3".to_owned(), "empty seed range")];
    for (argument, why) in minutes.into_iter().chain(seeds) {
        let output = explore(&[&argument]);
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && said.contains(why), "{argument}: {said}");
    }
}
