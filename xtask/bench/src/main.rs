//! Measures real nodes on this machine: closed loops over loopback, and in the same run the limits they are judged by
//! (a bare tonic echo, a bare append+fsync loop).
//!
//! `cargo xtask bench` builds the node and runs this. Rounds are interleaved, so that a machine that is slow for a
//! while is slow for all; medians are reported with the least and the greatest value.

mod bars;
mod bodies;
mod disk;
mod echo;
mod grow;
mod large;
mod load;
mod machine;
mod many_keys;
mod missed_writes;
mod plan;
mod pour;
mod report;
mod run;
mod s3;
mod table;
mod target;
mod usage;
mod wire;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// As in `node`, whose clients these are.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Measures Holdfast's nodes on this machine.
#[derive(Parser)]
#[command(name = "holdfast-bench")]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Measure everything
    Run(Box<run::RunArguments>),
    /// Measure write amplification and disk use by object size
    Bodies(bodies::BodiesArguments),
    /// Measure large objects
    Large(large::LargeArguments),
    /// Measure many small objects on one node
    ManyKeys(many_keys::ManyKeysArguments),
    /// Measure anti-entropy on a node that missed a few writes
    MissedWrites(missed_writes::MissedWritesArguments),
    /// Measure a cluster that grows and shrinks under load
    Grow(grow::GrowArguments),
    /// Measure running S3 endpoints
    S3(s3::S3Arguments),
    /// The bare tonic server that nodes are compared with
    #[command(hide = true)]
    Echo(echo::EchoArguments),
}

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Task::S3(arguments) => s3::run(&arguments),
        Task::Bodies(arguments) => bodies::run(&arguments),
        Task::Run(arguments) => run::run(&arguments),
        Task::Large(arguments) => large::run(&arguments),
        Task::ManyKeys(arguments) => many_keys::run(&arguments),
        Task::MissedWrites(arguments) => missed_writes::run(&arguments),
        Task::Grow(arguments) => grow::run(&arguments),
        Task::Echo(arguments) => echo::serve(&arguments),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// What stops a bench: told to the person who runs it, never handled.
type Failure = Box<dyn std::error::Error + Send + Sync>;
