//! Random plans: whatever happens, what clients saw is linearizable, and after the faults every client succeeds again.
//! The same seed gives the same trace in another process. A cluster that does not sync is found out.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use sim::disk::{DiskFault, FileKind};
use sim::farm::{Farm, Job};
use sim::faults::Fault;
use sim::plan::{Family, LastAct, Phase, Plan, PlannedFault};
use sim::played::Played;
use sim::shrink::edits::{FIRST, Freedom, LAST, another, vary};
use sim::shrink::{SMALL, shrink};
use sim::sum::Sum;
use sim::{Mode, Random, isolate};

/// Seeds of one `cargo test`, in each mode.
const SEEDS_DIRECT: u64 = 256;
const SEEDS_DIRECT_FULL: u64 = 1_000;
const SEEDS_WIRE: u64 = 12;
/// Only the [`TALLIED`] families need all of [`SEEDS_DIRECT`], to reach every call and refusal. The others stop here.
const SEEDS_OF_SHARES: u64 = 64;
/// The first ones, which include every family, run in two processes, and their traces are compared.
const COMPARED: u64 = 16;
/// Walks of shrinking with the correct product, the runs of each, and the edits from one run to the next.
const WALKS: u64 = 16;
const STEPS: usize = 3;
const EDITS_A_STEP: usize = 3;
/// `everything_is_drawn` runs these families, each as a whole, and the shares run the others.
const TALLIED: [Family; 4] = [Family::Api, Family::Procedures, Family::TwoSites, Family::Versions];
/// The gate leaves the other tallies to `soak`, so its shares include their families.
const TALLIED_IN_GATE: [Family; 2] = [Family::Api, Family::Procedures];
/// The canary must be found within so many seeds.
const CANARY_SEEDS: u64 = 16;

fn farm() -> Farm {
    Farm::new(Path::new(env!("CARGO_BIN_EXE_sim")))
}

/// The same seed gives the same trace in another process, and no seed fails.
fn sweep(seeds: impl Iterator<Item = u64> + Send, mode: Mode, name: &str) -> Sum {
    let times = |seed| if seed < COMPARED && (mode == Mode::Direct || seed < 4) { 2 } else { 1 };
    let jobs = seeds.flat_map(|seed| std::iter::repeat_n(Job::Seed(seed, mode), times(seed)));
    let mut sum = Sum::default();
    let adding = |job: &Job, outcome| {
        sum.add(job.seed(), outcome, true);
        true
    };
    farm().run_all(jobs, adding).unwrap();
    println!("{sum}");
    let seed = sum.failures.keys().chain(&sum.different).next();
    assert!(
        sum.is_good(),
        "{sum}\nto look at it: cargo run --release -p sim -- explore --seeds {}..{} --mode {name}",
        seed.unwrap(),
        seed.unwrap() + 1
    );
    sum
}

fn direct_seeds(in_gate: u64) -> Range<u64> {
    0..if isolate::is_full() { SEEDS_DIRECT_FULL } else { in_gate }
}

/// Runs the seeds of one of the [`TALLIED`] families.
pub(crate) fn sweep_family(family: Family) -> Sum {
    assert!(TALLIED.contains(&family));
    sweep(direct_seeds(SEEDS_DIRECT).filter(move |seed| Family::of(*seed) == family), Mode::Direct, "direct")
}

/// One test for each share of the seeds, so that none comes near the timeout that ends a hang.
macro_rules! shares {
    ($($name:ident)*) => {
        const SHARES: &[&str] = &[$(stringify!($name)),*];
        $(#[test]
        fn $name() {
            let tallied: &[Family] = if isolate::is_full() { &TALLIED } else { &TALLIED_IN_GATE };
            let seeds = direct_seeds(SEEDS_OF_SHARES).filter(|seed| !tallied.contains(&Family::of(*seed)));
            let own = seeds.zip(SHARES.iter().cycle()).filter(|(_, share)| **share == stringify!($name));
            sweep(own.map(|(seed, _)| seed), Mode::Direct, "direct");
        })*
    };
}

mod random_plans_in_direct_mode {
    use super::*;

    shares!(a b c d e f g h i j k);
}

#[test]
fn random_plans_in_wire_mode() {
    sweep(0..if isolate::is_full() { SEEDS_WIRE } else { SEEDS_WIRE / 2 }, Mode::Wire, "wire");
}

#[test]
fn final_phases_alone() {
    let plans = LastAct::SWEPT.into_iter().flat_map(|(act, seeds)| (0..seeds).map(move |seed| (act, seed)));
    let mut sum = Sum::default();
    let jobs = plans.map(|(act, seed)| Job::Plan(Box::new(Plan::of_act(seed, act))));
    farm()
        .run_all(jobs, |job, outcome| {
            sum.add(job.seed(), outcome, false);
            true
        })
        .unwrap();
    assert!(sum.is_good(), "{sum}");
}

/// Otherwise the report of a failure could show another run.
#[test]
fn a_replay_with_logs_gives_the_same_trace() {
    for seed in [0, 8] {
        let job = Job::Plan(Box::new(Plan::of_seed(seed, Mode::Direct)));
        let [silent, logged] = [false, true].map(|lines| farm().run_one(job.clone(), lines).unwrap().hash);
        assert_eq!(silent, logged, "seed {seed}");
    }
}

/// Each is the plan of a bug that was found and mended.
#[test]
fn what_failed_once_passes() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let plans: Vec<_> = paths.map(|path| (Plan::read(&path).unwrap(), path)).collect();
    let mut failed = Vec::new();
    let passes = |job: &Job, outcome: sim::run::Outcome| {
        if let (Job::Plan(plan), Some(failure)) = (job, outcome.failure) {
            let (_, path) = plans.iter().find(|(other, _)| *other == **plan).unwrap();
            failed.push(format!("{}: {}: {}", path.display(), failure.kind, failure.sentence));
        }
        true
    };
    farm().run_all(plans.iter().map(|(plan, _)| Job::Plan(Box::new(plan.clone()))), passes).unwrap();
    assert!(
        failed.is_empty(),
        "{}\nto look at one: cargo run --release -p sim -- replay plan.json --html out.html",
        failed.join("\n")
    );
}

/// The canary: nodes that do not sync, and a power loss of all. Whoever finds nothing here finds nothing anywhere.
#[test]
fn nodes_that_do_not_sync_are_found_out() {
    let plan = |seed| {
        let mut plan = Plan::random(seed, Mode::Direct);
        plan.fsync = false;
        let at_ms = plan.time_ms / 2;
        plan.faults.push(PlannedFault { at_ms, lasts_ms: 100, fault: Fault::PowerLossAll });
        Job::Plan(Box::new(plan))
    };
    let mut killed_by = None;
    let until_found = |job: &Job, outcome: sim::run::Outcome| {
        // A run that fails for any other reason says nothing of whether a lost write is seen.
        if let Some(failure) = outcome.failure.filter(|failure| failure.kind == "oracle: kept") {
            killed_by.get_or_insert((job.seed(), failure.kind));
        }
        killed_by.is_none()
    };
    farm().run_all((0..CANARY_SEEDS).map(plan), until_found).unwrap();
    println!("the canary: {killed_by:?}");
    assert!(
        killed_by.is_some(),
        "nodes that do not sync passed {CANARY_SEEDS} seeds: the simulator is blind"
    );
}

/// A small plan may be a large run: phases and storms have faults and operations that it does not write out.
#[test]
fn a_failure_is_counted_in_its_run_and_becomes_small() {
    let faults = [(0, Fault::Burst { client: "c0".to_owned() }), (1_000, Fault::PowerLossAll)];
    let faults = faults.map(|(at_ms, fault)| PlannedFault { at_ms, lasts_ms: 100, fault }).into();
    let plan = Plan { fsync: false, faults, ops: Vec::new(), ..Plan::random(0, Mode::Direct) };
    // What a power loss leaves depends on the seed: take one whose loss shows when the nodes start again.
    let shows_at_once = |plan: &Plan| {
        let failure = farm().run_one(Job::Plan(Box::new(plan.clone())), false).unwrap().failure;
        failure.is_some_and(|failure| failure.kind == "oracle: kept")
    };
    let plan = (0..CANARY_SEEDS).map(|seed| Plan { seed, ..plan.clone() }).find(shows_at_once).unwrap();
    let whole = shrink(&farm(), plan.clone(), Duration::ZERO).unwrap().unwrap();
    assert_eq!((whole.faults(), whole.ops), (4, 24), "{whole}");
    becomes_small(plan);
}

/// The search may end in a plan of any family.
fn becomes_small(plan: Plan) {
    // It ends when nothing more is found: the limit is for a machine that stands still.
    let small = shrink(&farm(), plan, Duration::from_secs(600)).unwrap().unwrap();
    assert!(small.faults() <= SMALL.0 && small.ops <= SMALL.1, "{small}");
    let again = shrink(&farm(), Plan::parse(&small.plan.text()).unwrap(), Duration::ZERO).unwrap().unwrap();
    assert_eq!((again.failure, again.ops), (small.failure, small.ops));
}

#[test]
fn a_store_that_does_not_sync_is_reported_and_shrinks_to_a_few_calls() {
    let run = |plan: &Plan| farm().run_one(Job::Plan(Box::new(plan.clone())), true).unwrap();
    let plans = (0..SEEDS_DIRECT)
        .filter(|seed| Family::of(*seed) == Family::Store)
        .map(|seed| Plan::of_seed(seed, Mode::Direct));
    let plan = plans
        .map(|plan| Plan { fsync: false, released: None, ..plan })
        .find(|plan| run(plan).failure.is_some())
        .unwrap();
    let outcome = run(&plan);
    assert_eq!(outcome.failure.unwrap().kind, "oracle: store");
    let shown = outcome.record.unwrap().ops;
    assert!(shown.last().unwrap().guilty);
    assert!(shown.iter().all(|shown| plan.ops.iter().any(|op| op.call.as_ref() == Some(&shown.action))));
    becomes_small(plan);
}

#[test]
fn a_plan_without_phases_asks_for_what_it_says_and_no_more() {
    let fault = Fault::Burst { client: "c0".to_owned() };
    let plan = Plan {
        without: Phase::ALL.into(),
        only: Some(vec!["burst of c0: 3".to_owned(), "burst of c0: 5".to_owned()]),
        faults: vec![PlannedFault { at_ms: 0, lasts_ms: 1, fault }],
        ops: Vec::new(),
        ..Plan::random(0, Mode::Direct)
    };
    assert_eq!(Plan::parse(&plan.text()).unwrap(), plan);
    let outcome = farm().run_one(Job::Plan(Box::new(plan)), false).unwrap();
    assert_eq!((outcome.failure, outcome.ops), (None, 2));
}

/// Otherwise shrinking would make failures of its own. Each walk goes on from what has passed, down to small plans.
#[test]
fn what_shrinking_tries_passes() {
    for seed in
        isolate::chosen_seeds().unwrap_or(if isolate::is_full() { 0..WALKS } else { 3 * WALKS / 4..WALKS })
    {
        let mut random = Random::new(seed, "a walk");
        let whole = Plan::of_seed(seed, if seed % 10 == 9 { Mode::Wire } else { Mode::Direct });
        let whole = if seed % 4 != 3 { whole } else { another(&whole, &mut random) };
        let (mut plan, mut played) = (whole.clone(), Played::default());
        for _ in 0..STEPS {
            let mut next = plan.clone();
            random.pick(&[FIRST, LAST].concat())(&mut next, &played);
            next = Plan::parse(&next.text()).unwrap_or(plan);
            for _ in 0..EDITS_A_STEP {
                let varied = vary(&next, &played, &whole, Freedom::Course, &mut random);
                next = Plan::parse(&varied.text()).unwrap_or(next);
            }
            let outcome = farm().run_one(Job::Plan(Box::new(next.clone())), false).unwrap();
            assert_eq!(outcome.failure, None, "walk {seed}: {}", serde_json::to_string(&next).unwrap());
            (plan, played) = (Plan { only: Some(outcome.played.parts.clone()), ..next }, outcome.played);
        }
    }
}

#[test]
fn a_run_that_does_not_end_in_time_has_a_verdict() {
    let day = Plan { nodes: 16, time_ms: 24 * 3_600_000, ..Plan::random(0, Mode::Wire) };
    let outcome = Farm { run_seconds_max: 1, ..farm() }.run_one(Job::Plan(Box::new(day)), false).unwrap();
    let failure = outcome.failure.unwrap();
    assert!(failure.is_out_of_time(), "{failure:?}");
}

#[test]
fn bad_plans_are_refused_with_the_reason() {
    let refused = |text: &str, why: &str| {
        let error = Plan::parse(text).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    };
    refused("no json", "no plan");
    refused("{}", "no plan");
    refused(r#"{"format": 2}"#, "format 2");
    let mut plan = Plan::random(1, Mode::Direct);
    assert_eq!(Plan::parse(&plan.text()).unwrap(), plan);
    refused(&plan.text()[..200], "damaged");
    refused(&plan.text().replace("\"nodes\"", "\"knots\""), "knots");
    refused(&Plan::of_seed(12, Mode::Direct).text().replace("\"put\"", "\"putt\""), "no call");
    refused(
        &Plan::of_seed(14, Mode::Direct).text().replace("\"bytes\":3000", "\"bytes\":3000000"),
        "`bytes`",
    );
    let named = Plan::of_seed(35, Mode::Direct);
    refused(
        &named.text().replace("\"assume\"", "\"next_hour\"").replace("\"get\"", "\"next_hour\""),
        "takes no `caller`",
    );
    let kill = PlannedFault { at_ms: 0, lasts_ms: 1, fault: Fault::KillAll };
    refused(&Plan { faults: vec![kill], ..named }.text(), "cannot be retried");
    refused(&Plan { wave: 0, ..plan.clone() }.text(), "0 partitions in a wave");
    refused(&Plan { machines: Some(9), ..Plan::of_seed(11, Mode::Direct) }.text(), "as many `nodes`");
    plan.nodes = 17;
    refused(&plan.text(), "17 nodes");
    plan.nodes = 3;
    plan.faults = vec![PlannedFault { at_ms: 0, lasts_ms: 1, fault: Fault::Kill { node: "n9".to_owned() } }];
    refused(&plan.text(), "n9");
    for (fault, why) in [
        (Fault::Kill { node: "c0".to_owned() }, "c0, which is no node"),
        (Fault::Burst { client: "n0".to_owned() }, "n0, which is no client"),
        (Fault::Relayout { unseen_by: Some("n3".to_owned()) }, "n3, which is no node"),
    ] {
        plan.faults[0].fault = fault;
        refused(&plan.text(), why);
    }
    refused(
        &Plan { without: [Phase::Probes].into(), faults: Vec::new(), ..plan.clone() }.text(),
        "without probes",
    );
    let rots = |node: &str| {
        let (fault, files) = (DiskFault::Rot, FileKind::Log);
        let fault = Fault::Disk { node: node.to_owned(), fault, files, one_in: 1 };
        PlannedFault { at_ms: 0, lasts_ms: 1, fault }
    };
    plan.faults = vec![rots("n0"), rots("n2")];
    refused(&plan.text(), "the disks of n0 and n2 destroy");
    plan.faults[0].lasts_ms = u64::MAX;
    refused(&plan.text(), "longer");
}
