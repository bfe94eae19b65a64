//! The repository's commands: `cargo xtask demo`, `check`, `test`, `soak`, `bench`, `build`.
//!
//! Each builds what it needs, and says what it does.

mod bench;
mod build;
#[cfg(test)]
mod build_graph;
mod check;
mod demo;
mod dist;
mod docs;
mod install;
mod junit;
mod page;
mod platforms;
mod simulator;
mod soak;
mod steps;
mod test;
mod wasm;
mod workspace;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Holdfast's commands for those who build it.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Build what is missing, start a cluster on this machine and print the page's address
    Demo(demo::DemoArguments),
    /// Lint and test what has changed
    Check(check::CheckArguments),
    /// The gate: lints, types, and every feature through each of its clients
    Test(test::TestArguments),
    /// Run the tests that are too slow for the gate
    Soak {
        /// Only these parts
        parts: Vec<soak::Part>,
        /// Only the tests whose name contains this
        #[arg(long, value_name = "TEXT")]
        only: Option<String>,
    },
    /// Measure this machine's nodes, and the machine's own limits in the same run
    Bench(bench::BenchArguments),
    /// Build the simulator for long runs, with profile-guided optimization
    Simulator(simulator::SimulatorArguments),
    /// Build the npm package, the page and the node (release)
    Build,
    /// Build the release archive, the .deb and the npm tarballs into target/packages
    Dist(dist::DistArguments),
    /// Build the manual into a searchable site in target/docs
    Docs,
    /// Build the npm package only
    Wasm,
    /// Build the npm package and the page
    Page,
}

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Task::Demo(arguments) => demo::demo(&arguments),
        Task::Test(arguments) => test::test(&arguments),
        Task::Check(arguments) => check::check(&arguments),
        Task::Soak { parts, only } => soak::soak(&parts, only.as_deref()),
        Task::Bench(arguments) => bench::bench(&arguments),
        Task::Simulator(arguments) => simulator::simulator(&arguments).map(|binary| {
            println!("For example: {} explore --seeds 0..100000", binary.display());
        }),
        Task::Build => build::everything().map(|binary| println!("The node is {}", binary.display())),
        Task::Dist(arguments) => dist::dist(&arguments),
        Task::Docs => docs::docs(),
        Task::Wasm => wasm::build_wasm(workspace::repository()),
        Task::Page => page::build_page(workspace::repository()),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("\n{message}");
            ExitCode::FAILURE
        }
    }
}
