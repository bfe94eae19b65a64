//! `cargo xtask bench`: builds the node and the bench in release, and runs the bench.

use clap::Args;

use crate::build;
use crate::workspace;

/// What `cargo xtask bench` takes: everything goes to the bench itself (`cargo xtask bench -- --help`).
#[derive(Args)]
pub(crate) struct BenchArguments {
    /// Cargo's profile of the programs: `dist` is what is deployed
    #[arg(long, default_value = "release")]
    profile: String,
    /// Large objects, in place of small ones
    #[arg(long)]
    large: bool,
    /// Write amplification and disk use by object size, and the space that deletes give back
    #[arg(long, conflicts_with_all = ["large", "s3", "many_keys", "missed_writes", "grow"])]
    bodies: bool,
    /// Running S3 endpoints of any make, side by side
    #[arg(long, conflicts_with_all = ["large", "many_keys", "missed_writes", "grow"])]
    s3: bool,
    /// Very many small objects on one node: takes minutes
    #[arg(long, conflicts_with = "large")]
    many_keys: bool,
    /// A node that has missed a few of very many writes: takes minutes
    #[arg(long, conflicts_with_all = ["large", "many_keys"])]
    missed_writes: bool,
    /// A cluster that grows and shrinks under load: takes minutes, and needs etcd
    #[arg(long, conflicts_with_all = ["large", "many_keys", "missed_writes"])]
    grow: bool,
    /// The bench's own options, such as --quick or --commit-results docs/bench.json
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<String>,
}

/// Builds and runs.
pub(crate) fn bench(arguments: &BenchArguments) -> Result<(), String> {
    let profile = arguments.profile.as_str();
    println!("Building the node and the bench ({profile}) ...");
    build::run(&mut workspace::cargo([
        "build",
        "--profile",
        profile,
        "--package",
        "node",
        "--package",
        "holdfast-bench",
    ]))?;
    let target = workspace::target()?;
    let programs = target.join(profile);
    let mut bench = std::process::Command::new(programs.join("holdfast-bench"));
    if arguments.s3 {
        return build::run(bench.arg("s3").args(&arguments.options));
    }
    let tasks = [
        (arguments.large, "large"),
        (arguments.bodies, "bodies"),
        (arguments.many_keys, "many-keys"),
        (arguments.missed_writes, "missed-writes"),
        (arguments.grow, "grow"),
    ];
    let task = tasks.into_iter().find_map(|(is_wanted, task)| is_wanted.then_some(task)).unwrap_or("run");
    bench.arg(task).arg("--node-binary").arg(programs.join("node"));
    if task == "run" {
        bench.args(["--profile", profile]);
    }
    bench.arg("--data").arg(target.join("bench"));
    build::run(bench.args(&arguments.options).current_dir(workspace::repository()))
}
