//! The first 256 seeds meet every kind of caller on every call, every procedure and every typed refusal. A check that no input reaches checks nothing.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use sim::plan::Family;
use sim::sum::Sum;
use sim::tally::{PROCEDURES, pairs};

use crate::seeds::sweep_family;

/// These need faults, which the exact model's calm plans lack.
const OF_OUTAGES: [&str; 5] =
    ["Code::Unavailable", "Code::Timeout", "Code::OutcomeUnknown", "Code::DiskFull", "Code::Integrity"];
/// The API looks a version up first, so a leader misses it only after a concurrent purge.
const OF_RACES: &str = "Refusal::NoSuchVersion";
/// A grant must change while a request runs, and the exact model makes one call at a time. `tests/operations/sharing.test.mjs` has it.
const OF_RUNNING_REQUESTS: &str = "Reason::Changed";
/// These need 4,096 gaps among one key's versions, a version whose copies are all lost, and races, which calm plans lack.
const OUT_OF_REACH: [&str; 4] =
    ["Refusal::TooManyGaps", "Refusal::Lost", "Refusal::Outdated", "Refusal::Marker"];
/// The simulator runs none of these crates' periodic work.
const NOT_SIMULATED: [&str; 6] = ["client", "node/cli", "node/http", "node/machine", "node/src", "node/tls"];
/// Most runs last longer.
const PERIOD_S_MAX: u64 = 10;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// Reads an enum's variants from its source, so that a new one is required at once.
pub(crate) fn variants_of(file: &str, name: &str) -> BTreeSet<String> {
    let source = fs::read_to_string(root().join(file)).unwrap();
    let (_, rest) = source.split_once(&format!("pub enum {name} {{")).unwrap();
    let lines = rest.split("\n}").next().unwrap().lines().map(str::trim);
    let variants = lines.filter(|line| line.starts_with(char::is_uppercase));
    let variants = BTreeSet::from_iter(
        variants.map(|line| format!("{name}::{}", line.split([',', '(']).next().unwrap())),
    );
    assert!(variants.len() > 1, "{file} has no enum {name}");
    variants
}

fn assert_refused(sum: &Sum, names: impl IntoIterator<Item = impl AsRef<str>>) {
    let missing = names
        .into_iter()
        .map(|name| name.as_ref().to_owned())
        .filter(|name| !sum.tally.refusals.contains_key(name));
    assert_eq!(Vec::from_iter(missing), [""; 0], "these refusals never occur");
}

/// A client sees only a denial's code, so each has a coverage point in the node.
fn assert_denied(sum: &Sum, denials: impl IntoIterator<Item = String>) {
    let unreached = sum.reach.missing();
    for denial in denials {
        let sentence = format!("a request is refused with {denial}");
        assert!(
            sim::reach::all_points().iter().any(|point| point.sentence == sentence),
            "{denial} has no coverage point"
        );
        assert!(unreached.iter().all(|point| point.sentence != sentence), "{denial} never occurs");
    }
}

#[test]
fn every_caller_makes_every_call_and_meets_every_refusal() {
    let sum = sweep_family(Family::Api);
    let missing = pairs()
        .into_iter()
        .filter(|(call, caller)| !sum.tally.calls.contains(&((*call).to_owned(), *caller)));
    assert_eq!(Vec::from_iter(missing), [], "these callers never make these calls");

    let mut codes = variants_of("core/src/error.rs", "Code");
    // That one is a defect, and fails any run.
    codes.retain(|code| code != "Code::Internal" && !OF_OUTAGES.contains(&code.as_str()));
    assert_refused(&sum, codes);
    let mut reasons = variants_of("core/src/error.rs", "Reason");
    reasons.remove(OF_RUNNING_REQUESTS);
    assert_refused(&sum, reasons);
    let mut denials = variants_of("core/src/access/decide.rs", "Denial");
    denials.extend(variants_of("core/src/access/decide.rs", "ImageDenial"));
    denials.extend(variants_of("core/src/versions/change.rs", "Refusal"));
    denials.retain(|denial| !OUT_OF_REACH.contains(&denial.as_str()) && denial != OF_RACES);
    assert_denied(&sum, denials);
}

#[test]
fn a_leader_refuses_a_version_that_was_purged_meanwhile() {
    assert_denied(&sweep_family(Family::Versions), [OF_RACES.to_owned()]);
}

#[test]
fn every_procedure_is_followed_and_every_outage_is_reported() {
    let sum = sweep_family(Family::Procedures);
    assert_eq!(sum.tally.procedures, PROCEDURES.map(str::to_owned).into());
    assert_refused(&sum, OF_OUTAGES);
}

/// A mirror's other kinds of error are made of codes, or only make it try again.
#[test]
fn a_mirror_refuses_a_conflict_and_a_source_that_went_back() {
    assert_refused(&sweep_family(Family::TwoSites), ["Kind::Conflict", "Kind::Diverged"]);
}

#[test]
fn every_long_period_of_background_work_is_a_limit() {
    let mut constants = 0;
    for path in sim::reach::product_sources(&root()).unwrap() {
        if NOT_SIMULATED.iter().any(|folder| path.starts_with(root().join(folder))) {
            continue;
        }
        for line in fs::read_to_string(&path).unwrap().lines() {
            let Some((name, seconds)) = line.split_once(": Duration = Duration::from_secs(") else {
                continue;
            };
            let is_period =
                ["EVERY", "POLL", "AGAIN"].iter().any(|word| name.contains(word)) && !name.contains("LOG_");
            let is_short =
                seconds.trim_end_matches(");").parse().is_ok_and(|seconds: u64| seconds <= PERIOD_S_MAX);
            assert!(!is_period || is_short, "{}: make it a `Period`: {line}", path.display());
            constants += 1;
        }
    }
    assert!(constants > 50, "only {constants} durations were found");
}
