//! The simulator, built for what it spends its time in: about half as many seeds again a second as a plain build, for
//! runs of hours.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;

use crate::build::{describe, run};
use crate::install;
use crate::workspace;

/// What it learns from: ordinary seeds, and the loads that `sim speed` measures.
const LESSONS: [&[&str]; 3] = [
    &["explore", "--all", "--seeds", "0..300"],
    &["explore", "--all", "--seeds", "0..60", "--mode", "wire"],
    &["speed", "--seconds", "5"],
];
/// The compiler needs more than its usual stack for profiles of functions as large as ours.
const COMPILER_STACK_BYTES: &str = "268435456";
const PROFILE: &str = "profdata";

#[derive(Args)]
pub(crate) struct SimulatorArguments {
    /// Learn anew what it spends its time in. Else what was learnt before counts, also after small changes
    #[arg(long)]
    learn: bool,
}

/// Builds it; its binary.
pub(crate) fn simulator(arguments: &SimulatorArguments) -> Result<PathBuf, String> {
    let folder = workspace::target()?.join("simulator");
    let learnt = profiles(&folder).pop().filter(|_| !arguments.learn);
    let profile = learnt.map_or_else(|| learn(&folder), Ok)?;
    // What has changed since it learnt is not worth a word each.
    build(&folder, &format!("-Cprofile-use={} -Cllvm-args=-no-pgo-warn-mismatch", profile.display()))
}

/// What was learnt before, the newest last.
fn profiles(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut profiles: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|extension| extension == PROFILE)).collect();
    profiles.sort();
    profiles
}

/// Runs a build that counts; the profile that comes of it.
fn learn(folder: &Path) -> Result<PathBuf, String> {
    let merge = install::llvm_profdata()?;
    let counts = folder.join("counts");
    // What an earlier build has counted belongs to other code.
    let _ = fs::remove_dir_all(&counts);
    let program = build(folder, &format!("--cfg=profiled -Cprofile-generate={}", counts.display()))?;
    for lesson in LESSONS {
        let mut command = Command::new(&program);
        command.args(lesson).current_dir(workspace::repository());
        println!("learning: {}", describe(&command));
        // Each run adds to the same file.
        run(command.env("LLVM_PROFILE_FILE", counts.join("%m.profraw")))?;
    }
    for old in profiles(folder) {
        fs::remove_file(&old).map_err(|error| format!("cannot remove {}: {error}", old.display()))?;
    }
    // A name of its own: cargo builds again when a flag has changed, not when a file has.
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs());
    let profile = folder.join(format!("{seconds}.{PROFILE}"));
    run(Command::new(merge).arg("merge").arg("--output").arg(&profile).arg(&counts))?;
    Ok(profile)
}

fn build(folder: &Path, flags: &str) -> Result<PathBuf, String> {
    let host = workspace::host()?;
    // With a target named, build scripts and macros are built without the flags.
    let mut command = workspace::cargo(["build", "--profile", "dist", "--package", "sim", "--target", &host]);
    command
        .arg("--target-dir")
        .arg(folder)
        // It runs where it was built.
        .env("RUSTFLAGS", format!("{flags} -Ctarget-cpu=native"))
        .env("RUST_MIN_STACK", COMPILER_STACK_BYTES)
        .env("CARGO_PROFILE_DIST_DEBUG", "false");
    run(&mut command)?;
    Ok(folder.join(host).join("dist/sim"))
}
