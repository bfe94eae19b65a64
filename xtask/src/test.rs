//! `cargo xtask test`: every check and test, in the order in which a mistake shows soonest.

use std::path::PathBuf;
use std::process::Command;

use clap::{Args, ValueEnum};
use holdfast_tests::place::{self, NODE_BINARY_VARIABLE};

use crate::background::Background;
use crate::build;
use crate::install;
use crate::steps::{Counts, Steps, run_tests};
use crate::workspace::{cargo, repository, target};

/// What `cargo xtask test` takes.
#[derive(Args)]
pub(crate) struct TestArguments {
    /// Only these steps (each still needs what the steps before it have built)
    #[arg(value_enum)]
    steps: Vec<Name>,
    /// The end-to-end tests with the full durations and rounds of their promises: those of large objects alone take 25 minutes
    #[arg(long)]
    full: bool,
    /// For the edit loop: formatting, lints, and the tests that take no more than a few seconds
    #[arg(long, conflicts_with_all = ["steps", "full"])]
    quick: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Name {
    Install,
    Format,
    Page,
    Clippy,
    Docs,
    Crates,
    Doctests,
    Typescript,
    Node,
    E2e,
    Deny,
}

const ALL: [Name; 11] = [
    Name::Install,
    Name::Format,
    Name::Page,
    Name::Clippy,
    Name::Docs,
    Name::Crates,
    Name::Doctests,
    Name::Typescript,
    Name::Node,
    Name::E2e,
    Name::Deny,
];

const LINTS: [Name; 2] = [Name::Clippy, Name::Docs];
const QUICK: [Name; 3] = [Name::Format, Name::Clippy, Name::Crates];

/// Runs the steps and sums up. A failed step does not stop the later ones, except those that need its result.
pub(crate) fn test(arguments: &TestArguments) -> Result<(), String> {
    let steps = if arguments.quick { &QUICK[..] } else { &arguments.steps };
    // Nobody watches a run in CI, so its length counts for more than an early error.
    let overlaps = steps.is_empty() && std::env::var_os("CI").is_some();
    let chosen = |name| (steps.is_empty() || steps.contains(&name)) && !(overlaps && LINTS.contains(&name));
    let names: Vec<Name> = ALL.into_iter().filter(|&name| chosen(name)).collect();
    let mut steps = Steps::new(names.len() + usize::from(overlaps));
    let mut lints = None;
    let mut broken: Option<&str> = None;
    for name in names {
        if let Some(cause) = broken.filter(|_| name == Name::E2e) {
            steps.skip(label(name), &format!("{cause} failed"));
            continue;
        }
        if name == Name::Deny && !install::is_there("cargo-deny") {
            steps.skip(label(name), "cargo-deny is not installed: cargo install --locked cargo-deny");
            continue;
        }
        // After the page is built, which the node embeds.
        if overlaps && name == Name::Crates {
            lints = Some(Background::start(&LINTS.map(label), &target()?.join("lints")));
        }
        let passed = steps.run(label(name), about(name), || work(name, arguments));
        // Better now than after half an hour of building.
        if !passed && name == Name::Install {
            break;
        }
        if !passed && matches!(name, Name::Page | Name::Node) {
            broken = Some(label(name));
        }
    }
    if let Some(lints) = lints {
        steps.run("clippy docs", "clippy and rustdoc, which ran in the background", || {
            lints.and_then(Background::finish).map(|()| Counts::default()).map_err(|error| error.to_string())
        });
    }
    steps.finish()
}

fn label(name: Name) -> &'static str {
    match name {
        Name::Install => "install",
        Name::Format => "format",
        Name::Page => "page",
        Name::Clippy => "clippy",
        Name::Docs => "docs",
        Name::Crates => "crates",
        Name::Doctests => "doctests",
        Name::Typescript => "typescript",
        Name::Node => "node",
        Name::E2e => "e2e",
        Name::Deny => "deny",
    }
}

fn about(name: Name) -> &'static str {
    match name {
        Name::Install => "what the tests need on this machine",
        Name::Format => "rustfmt",
        Name::Page => "the wasm core, the npm package and the console are built",
        Name::Clippy => "lints of all crates, warnings are errors",
        Name::Docs => "rustdoc, warnings are errors",
        Name::Crates => "tests of all crates, the simulator among them",
        Name::Doctests => "examples in the documentation",
        Name::Typescript => "lints, types and tests of the npm package and the console",
        Name::Node => "the node that the end-to-end tests run",
        Name::E2e => "real node processes, real etcd, real headless browsers",
        Name::Deny => "licences, bans and sources of the dependencies",
    }
}

fn work(name: Name, arguments: &TestArguments) -> Result<Counts, String> {
    let package = repository().join("client-wasm/js");
    let npm = |script: &str| {
        let mut command = Command::new("npm");
        command.args(["run", "--silent", script]).current_dir(&package);
        command
    };
    let done = |result: Result<(), String>| result.map(|()| Counts::default());
    match name {
        Name::Install => done(install::for_tests()),
        Name::Format => done(build::run(&mut cargo(["fmt", "--all", "--check"]))),
        Name::Page => done(build::page()),
        Name::Clippy => done(clippy()),
        Name::Docs => {
            let mut docs = cargo(["doc", "--quiet", "--workspace", "--no-deps", "--document-private-items"]);
            // With examples cargo chooses the features of the clippy step, and reuses what that has checked.
            docs.args(["--lib", "--bins", "--examples"]);
            done(build::run(docs.env("RUSTDOCFLAGS", "-D warnings")))
        }
        Name::Crates => run_tests(&mut rust_tests(if arguments.quick { "quick" } else { "crates" })),
        // There need not be any example: only a failure counts.
        Name::Doctests => done(build::run(&mut cargo(["test", "--quiet", "--workspace", "--doc"]))),
        Name::Typescript => {
            build::run(&mut npm("check"))?;
            run_tests(&mut npm("test"))
        }
        Name::Node => done(node_binary().map(|binary| println!("{}", binary.display()))),
        Name::E2e => {
            let mut tests = rust_tests("e2e");
            if arguments.full {
                tests.env("HOLDFAST_FULL", "1");
            }
            run_tests(tests.env(NODE_BINARY_VARIABLE, node_binary()?))
        }
        // Not the advisories: they need the network, and a new one fails a commit that passed yesterday.
        Name::Deny => done(build::run(&mut cargo([
            "deny",
            "--workspace",
            "check",
            "--hide-inclusion-graph",
            "bans",
            "licenses",
            "sources",
        ]))),
    }
}

fn clippy() -> Result<(), String> {
    build::run(&mut cargo(["clippy", "--workspace", "--all-targets", "--", "-D", "warnings"]))?;
    let wasm = [
        "clippy",
        "--package",
        "holdfast-wasm",
        "--target",
        "wasm32-unknown-unknown",
        "--",
        "-D",
        "warnings",
    ];
    build::run(&mut cargo(wasm))
}

/// Runs a profile of `.config/nextest.toml`, or its nearest equivalent where nextest is not installed.
fn rust_tests(profile: &str) -> Command {
    let mut command = cargo([]);
    if install::is_there("cargo-nextest") {
        // Most tests wait for timers and processes. The configuration gives the others more slots.
        let slots = 2 * std::thread::available_parallelism().map_or(1, usize::from);
        // Always the whole workspace: for a part of it cargo chooses other features, and compiles most crates anew.
        command.args([
            "nextest",
            "run",
            "--workspace",
            "--no-fail-fast",
            "--profile",
            profile,
            "--test-threads",
            &slots.to_string(),
        ]);
    } else {
        command.args(["test", "--workspace", "--no-fail-fast"]).args(match profile {
            "quick" => &["--lib"][..],
            "e2e" => &["--test", "e2e", "--", "--test-threads", "1", "--nocapture"],
            _ => &["--lib", "--bins", "--test", "integration"],
        });
    }
    command.env("RUST_BACKTRACE", "1");
    command
}

/// The one that the tests of the crates were built with. A release build would compile all crates once more.
fn node_binary() -> Result<PathBuf, String> {
    place::node_binary().map_err(|error| error.to_string())
}
