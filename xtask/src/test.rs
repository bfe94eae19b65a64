//! `cargo xtask test`: the gate. `check` and `soak` run its steps on other selections of tests.

use std::process::Command;

use clap::{Args, ValueEnum};
use holdfast_tests::place::NODE_BINARY_VARIABLE;

use crate::build::{self, run};
use crate::junit::{self, Case};
use crate::steps::Steps;
use crate::workspace::{cargo, repository, target};
use crate::{check, install, soak};

/// What `cargo xtask test` takes.
#[derive(Args)]
pub(crate) struct TestArguments {
    /// Only these steps (each still needs what the steps before it have built)
    #[arg(value_enum)]
    steps: Vec<Step>,
    /// Only the tests of the `suites` step and of `soak extended` whose name contains this
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Then run `cargo xtask soak endurance`
    #[arg(long, hide = true)]
    full: bool,
    /// The same as `cargo xtask check`
    #[arg(long, hide = true, conflicts_with_all = ["steps", "only", "full"])]
    quick: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
pub(crate) enum Step {
    /// Programs and packages that the tests need
    Install,
    /// rustfmt and Biome
    Format,
    /// Licences, bans and sources of the dependencies
    Deny,
    /// Tests of these commands
    Xtask,
    /// Builds the wasm core, the npm package and the console
    Page,
    /// Type-checks the npm package, the console, the gallery and the manual's site
    Types,
    /// Unit tests of the npm package
    Typescript,
    /// Builds the crates and their tests, with clippy's lints
    #[value(aliases = ["clippy", "node"])]
    Build,
    /// The Rust client's rustdoc, and the doctests
    #[value(alias = "doctests")]
    Docs,
    /// Tests of the crates, the simulator, and real nodes with their clients
    #[value(aliases = ["crates", "e2e"])]
    Suites,
}

/// The Rust tests and script suites to build and run.
pub(crate) struct Selection {
    /// Empty for the whole workspace.
    pub(crate) packages: Vec<String>,
    /// A nextest filterset.
    pub(crate) filter: String,
    /// The step `suites` also selects among the tests of `soak extended`.
    pub(crate) is_extended: bool,
}

pub(crate) fn test(arguments: &TestArguments) -> Result<(), String> {
    if arguments.quick {
        return check::check(&check::CheckArguments::default());
    }
    let chosen = match (&arguments.steps[..], &arguments.only) {
        ([], None) => Step::value_variants(),
        ([], Some(_)) => &[Step::Install, Step::Page, Step::Build, Step::Suites],
        (steps, Some(_)) if !steps.contains(&Step::Suites) => {
            return Err("--only needs the step `suites`".to_owned());
        }
        (steps, _) => steps,
    };
    let mut steps = Steps::default();
    Selection::named(arguments.only.as_deref()).run(chosen, &mut steps);
    steps.finish()?;
    if arguments.full { soak::soak(&[soak::Part::Endurance], None) } else { Ok(()) }
}

impl Selection {
    /// The tests whose name contains `text`, or all.
    pub(crate) fn named(text: Option<&str>) -> Self {
        Self {
            packages: Vec::new(),
            filter: text.map_or("all()".to_owned(), |text| format!("test(~{text})")),
            is_extended: text.is_some(),
        }
    }

    /// Runs steps of the gate. Stops, and returns false, when one fails whose output the later ones need.
    pub(crate) fn run(&self, chosen: &[Step], steps: &mut Steps) -> bool {
        Step::value_variants().iter().filter(|step| chosen.contains(step)).all(|step| {
            steps.run(step, |cases| self.perform(*step, cases))
                || !matches!(step, Step::Install | Step::Page | Step::Build)
        })
    }

    /// Runs the selected tests that also match `filter`, under a profile of `.config/nextest.toml`.
    pub(crate) fn run_tests(
        &self,
        profile: &str,
        filter: &str,
        variables: &[(&str, &str)],
        cases: &mut Vec<Case>,
    ) -> Result<(), String> {
        let mut command = self.cargo(["nextest", "run", "--tests", "--profile", profile]);
        command.arg(format!("--filterset=({}) and ({filter})", self.filter));
        if std::env::var_os(NODE_BINARY_VARIABLE).is_none() {
            command.env(NODE_BINARY_VARIABLE, target()?.join("debug/node"));
        }
        // Most tests wait for timers and processes, so two share a core.
        let slots = 2 * std::thread::available_parallelism().map_or(1, usize::from);
        command
            .arg(format!("--test-threads={slots}"))
            .env("RUST_BACKTRACE", "1")
            .envs(variables.iter().copied());
        nextest(&mut command, profile, cases)
    }

    fn perform(&self, step: Step, cases: &mut Vec<Case>) -> Result<(), String> {
        match step {
            Step::Install => install::for_tests(),
            Step::Format => {
                let mut biome = Command::new(repository().join("client-wasm/js/node_modules/.bin/biome"));
                biome.args(["lint", "--error-on-warnings"]).current_dir(repository());
                run(&mut cargo(["fmt", "--all", "--check"])).and(run(&mut biome))
            }
            // Not the advisories: they need the network, and a new one fails a commit that passed yesterday.
            Step::Deny => run(cargo(["deny", "--workspace", "--log-level=error", "check"])
                .args(["bans", "licenses", "sources"])),
            Step::Xtask => {
                build::without_warnings(&mut cargo([
                    "build",
                    "--profile=xtask",
                    "-p=xtask",
                    "--all-targets",
                ]))?;
                nextest(&mut cargo(["nextest", "run", "--cargo-profile=xtask", "-p=xtask"]), "default", cases)
            }
            Step::Page => {
                build::page()?;
                let mut clippy = cargo(["clippy", "-p=holdfast-wasm", "--profile=wasm"]);
                build::without_warnings(clippy.arg("--target=wasm32-unknown-unknown"))
            }
            Step::Types => {
                ["client-wasm/js", "client-wasm/gallery", "docs/site"].into_iter().try_for_each(|folder| {
                    run(Command::new("npm")
                        .args(["run", "--silent", "check"])
                        .current_dir(repository().join(folder)))
                })
            }
            Step::Typescript => package_tests(cases),
            Step::Build => self.build(),
            Step::Docs => {
                let mut docs = cargo(["doc", "--quiet", "--no-deps", "-p=holdfast", "-p=uniform-features"]);
                run(docs.env("RUSTDOCFLAGS", "-D warnings"))?;
                run(&mut self.cargo(["test", "--quiet", "--doc"]))
            }
            Step::Suites if self.is_extended => {
                self.run_tests("default", &soak::extended_filter(), &[], cases)
            }
            Step::Suites => self.run_tests("default", &soak::gate_filter(), &[], cases),
        }
    }

    fn build(&self) -> Result<(), String> {
        let mut command = self.cargo(["build", "--keep-going", "--tests"]);
        if self.packages.is_empty() {
            command.args(["--bin=holdfast", "--examples", "--bench=*"]);
        } else if self.packages.iter().any(|name| name == check::END_TO_END) {
            build::without_warnings(&mut cargo(["build", "--workspace", "--bin=node", "--examples"]))?;
        }
        build::without_warnings(&mut command)
    }

    fn cargo<const N: usize>(&self, arguments: [&str; N]) -> Command {
        let mut command = cargo(arguments);
        if self.packages.is_empty() {
            // It has its own step, in the profile in which it is already built.
            command.args(["--workspace", "--exclude=xtask"]);
        }
        command.args(self.packages.iter().map(|name| format!("--package={name}")));
        command
    }
}

fn nextest(command: &mut Command, profile: &str, cases: &mut Vec<Case>) -> Result<(), String> {
    // nextest's store does not follow CARGO_TARGET_DIR.
    junit::run(command, &repository().join(format!("target/nextest/{profile}/junit.xml")), cases)
}

fn package_tests(cases: &mut Vec<Case>) -> Result<(), String> {
    let (package, report) = (repository().join("client-wasm/js"), target()?.join("typescript-junit.xml"));
    run(Command::new("node").args(["build.mjs", "--tests"]).current_dir(&package))?;
    let script = r#"node --test --test-timeout=300000 --test-concurrency=4 --test-reporter=dot --test-reporter-destination=stdout \
        --test-reporter=junit --test-reporter-destination="$0" dist-test/*.mjs"#;
    junit::run(Command::new("sh").args(["-c", script]).arg(&report).current_dir(package), &report, cases)
}
