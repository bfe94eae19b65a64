//! `cargo xtask soak`: the tests that are too slow for the gate. The gate runs every test that no part claims.

use std::hash::{BuildHasher as _, RandomState};
use std::process::Command;

use clap::ValueEnum;
use holdfast_tests::slow_node::SEED_VARIABLE;

use crate::build::run;
use crate::junit::Case;
use crate::steps::Steps;
use crate::test::{Selection, Step};
use crate::workspace::{cargo, repository, target};
use crate::{install, platforms};

/// Makes tests use their full sizes, durations and numbers of seeds.
const FULL: (&str, &str) = ("HOLDFAST_FULL", "1");

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Part {
    /// End-to-end tests of features for which the gate has no time
    Extended,
    /// Further paths through features that the gate or `extended` covers once
    Variants,
    /// The npm package and live listings in Firefox
    Firefox,
    /// The npm package and the console in WebKit
    Webkit,
    /// A put and a get on an arm64 build under qemu-user, and a type check for macOS
    Platforms,
    /// Browsers and the CLI on shaped links
    SlowLinks,
    /// The end-to-end tests of the gate and of `extended`, with one node of each cluster paused at random
    SlowNode,
    /// One account floods a node while another works
    Floods,
    /// The largest model checks of `core`, and the store's crash sweeps at full size
    Models,
    /// The simulator: 1,000 random plans, and every scenario twice to compare the traces
    Seeds,
    /// Long waits, and the end-to-end tests of the gate and of `extended` at full size
    Endurance,
    /// Rolling upgrades from each release, which it builds
    Upgrades,
    /// Random sequences of the operator's procedures on real machines, and upgrades of etcd
    Upkeep,
    /// Builds the packages, installs each, and follows the guides
    Installs,
    /// The simulator kills the catalogued mutants
    Mutants,
    /// rustdoc of all crates, with private items
    Rustdoc,
    /// The gate in a new Debian root that has only what the README names (needs root)
    FreshRoot,
}

/// The tests of [`Part::Extended`]. A cold run of the gate must fit CI's 90 minutes on two slow cores, and the build takes half of them.
const EXTENDED: &[&str] = &[
    "client-wasm/gallery/test/team.test.mjs",
    "client-wasm/page/test/drive.test.mjs",
    "client-wasm/page/test/history.test.mjs",
    "client-wasm/page/test/photos.test.mjs",
    "client-wasm/page/test/webhooks.test.mjs",
    "tests/browser/folders/folders.test.mjs",
    "tests/browser/proxy/proxy.test.mjs",
    "tests/browser/react/react.test.mjs",
    "tests/browser/watch/watch.test.mjs",
    "tests/limits/page-bytes.test.mjs",
    "tests/machines/disks.test.mjs",
    "tests/machines/maintenance.test.mjs",
    "tests/machines/rotation.test.mjs",
    "tests/mirror/hosted.test.mjs",
    "tests/mirror/minio-buckets.test.mjs",
    "tests/mirror/minio-objects.test.mjs",
    "tests/mirror/minio-settings.test.mjs",
    "tests/mirror/minio.test.mjs",
    "tests/operations/index-dir.test.mjs",
    "tests/operations/unreadable.test.mjs",
    "tests/s3/minio/differential.test.mjs",
    "tests/s3/minio/image-client.test.mjs",
    "tests/s3/minio/import.test.mjs",
    "tests/s3/space.test.mjs",
    "failure_report::the_page_of_a_failed_run_passes_its_checks",
    "flipped_bits::a_node_on_its_own_says_what_it_has_lost_until_that_is_accepted",
    "flipped_bits::each_flipped_bit_of_a_large_object_is_found_by_itself",
    "large_in_browser::a_crashed_tab_goes_on_where_it_was",
    "operators_commands::another_zone_or_capacity_is_planned_and_refused_as_any_change_is",
];

/// Rust tests that only `soak` runs, by the start of their names. A script suite names its part: `NAME.PART.test.mjs`.
const RUST_TESTS: &[(Part, &str)] = &[
    (Part::Endurance, "grow_and_shrink::grows_loses_a_disk_and_shrinks_under_load"),
    (Part::Endurance, "large_in_browser::four_gibibytes_pass_through_little_memory"),
    (Part::Endurance, "secured::links::a_user_has_a_thousand_links_and_the_cli_manages_them"),
    (Part::Endurance, "secured::quotas::listing_and_reading_do_not_keep_the_file_of_a_deleted_object"),
    (
        Part::Endurance,
        "secured::quotas::rewriting_an_object_near_the_limit_is_never_refused_and_lists_nothing",
    ),
    (Part::Floods, "secured::tokens::tokens_with_large_claims_leave_little_in_memory"),
    (Part::Models, "coding::searches::soak::"),
    (Part::Models, "register::scenarios::a_refused_retry_stays_refused"),
    (Part::Models, "register::scenarios::a_restart_takes_a_new_term"),
    (Part::Models, "store_crash_states::so_is_every_encrypted_one_and_none_shows_plaintext"),
    (Part::Models, "store_lies::each_fault_at_each_operation_is_answered_right_or_named"),
    (Part::Models, "store_lies::rot_anywhere_at_rest_is_answered_right_or_named"),
    (Part::Seeds, "everything_is_drawn::a_leader_refuses_a_version_that_was_purged_meanwhile"),
    (Part::Seeds, "everything_is_drawn::a_mirror_refuses_a_conflict_and_a_source_that_went_back"),
    (Part::Seeds, "seeds::final_phases_alone"),
    (Part::Seeds, "checks::differential::tests::and_does_so_on_other_histories"),
    (Part::Variants, "etcd_setup::an_exceeded_quota_shows_until_the_runbook_is_followed"),
    (Part::Variants, "etcd_setup::slow_dns_and_a_user_that_etcd_does_not_ask_for"),
    (Part::Variants, "large_objects::a_copy_survives_each_of_its_nodes"),
    (Part::Variants, "operators_commands::what_cannot_be_is_refused_before_anything_changes"),
];

/// Runs `parts`, or all, one after the other. `only` selects tests by name.
pub(crate) fn soak(parts: &[Part], only: Option<&str>) -> Result<(), String> {
    let parts = if parts.is_empty() { Part::value_variants() } else { parts };
    if only.is_some()
        && parts.iter().any(|part| matches!(part, Part::Mutants | Part::Rustdoc | Part::FreshRoot))
    {
        return Err("--only needs named parts, other than mutants, rustdoc and fresh-root".to_owned());
    }
    if parts.iter().any(|part| {
        matches!(
            part,
            Part::Firefox | Part::Webkit | Part::Platforms | Part::Upkeep | Part::Installs | Part::FreshRoot
        )
    }) {
        install::for_soak()?;
    }
    let (selection, mut steps) = (Selection::named(only), Steps::default());
    if parts == [Part::FreshRoot] || selection.run(&[Step::Install, Step::Page, Step::Build], &mut steps) {
        for part in parts {
            steps.run(part, |cases| part.run(&selection, only.is_none(), cases));
        }
    }
    steps.finish()
}

/// The nextest filterset of the gate.
pub(crate) fn gate_filter() -> String {
    let claimed: Vec<_> = Part::value_variants().iter().map(|part| part.filter()).collect();
    format!("not ({})", claimed.join(" + "))
}

/// The nextest filterset of the gate together with [`Part::Extended`].
pub(crate) fn extended_filter() -> String {
    format!("({}) + {}", gate_filter(), Part::Extended.filter())
}

/// The name of the part that runs this file, if it is such a script suite.
pub(crate) fn part_of(file: &str) -> Option<&str> {
    let (_, part) = file.strip_suffix(".test.mjs")?.rsplit_once('.')?;
    Part::from_str(part, false).is_ok().then_some(part)
}

impl Part {
    fn run(self, selection: &Selection, is_whole: bool, cases: &mut Vec<Case>) -> Result<(), String> {
        let own = self.filter();
        let mut tests = |filter: &str, variables: &[_]| selection.run_tests("soak", filter, variables, cases);
        match self {
            // The feature is off in the gate, as in the released binary.
            Self::Variants if is_whole => {
                tests(&own, &[]).and(run(&mut cargo(["nextest", "run", "-p=holdfast", "--features=etcd"])))
            }
            // The gate's profile runs the tests side by side.
            Self::Extended => selection.run_tests("default", &own, &[], cases),
            Self::Variants
            | Self::Firefox
            | Self::Webkit
            | Self::SlowLinks
            | Self::Floods
            | Self::Upgrades
            | Self::Upkeep => tests(&own, &[]),
            Self::Platforms => {
                let binary = platforms::build_arm64()?;
                let tested = tests(&own, &[(platforms::ARM64_BINARY_VARIABLE, &binary.to_string_lossy())]);
                if is_whole { tested.and(platforms::check_macos()) } else { tested }
            }
            Self::SlowNode => {
                let seed = std::env::var(SEED_VARIABLE)
                    .unwrap_or_else(|_| RandomState::new().hash_one(0).to_string());
                eprintln!("{SEED_VARIABLE}={seed}");
                let filter = format!("{own} + (package(holdfast-tests) and ({}))", extended_filter());
                // The gate's profile runs the tests side by side.
                selection.run_tests("default", &filter, &[(SEED_VARIABLE, seed.as_str())], cases)
            }
            Self::Models => tests(&format!("{own} + package(node-storage)"), &[FULL]),
            Self::Seeds => tests(&format!("{own} + package(sim)"), &[FULL]),
            Self::Endurance => {
                tests(&format!("{own} + (package(holdfast-tests) and ({}))", extended_filter()), &[FULL])
            }
            Self::Installs if is_whole => tests(&own, &[]).and(run(&mut cargo(["xtask", "dist", "--check"]))),
            Self::Installs => tests(&own, &[]),
            Self::Mutants => {
                run(Command::new(target()?.join("debug/sim")).args(["mutants", "--skip-survivors"]))
            }
            Self::Rustdoc => {
                let mut docs = cargo(["doc", "--workspace", "--no-deps", "--document-private-items"]);
                run(docs.env("RUSTDOCFLAGS", "-D warnings"))
            }
            Self::FreshRoot => run(&mut Command::new(repository().join("xtask/fresh-root"))),
        }
    }

    fn filter(self) -> String {
        if matches!(self, Self::Mutants | Self::Rustdoc | Self::FreshRoot) {
            return "none()".to_owned();
        }
        if self == Self::Extended {
            return Vec::from_iter(EXTENDED.iter().map(|name| format!("test(={name})"))).join(" + ");
        }
        let part = self.to_possible_value().expect("no part is hidden");
        let rust = RUST_TESTS.iter().filter(|(part, _)| *part == self).map(|(_, name)| format!("|^{name}"));
        format!(r"test(/\.{}\.test\.mjs${}/)", part.get_name(), rust.collect::<String>())
    }
}
