//! Builds for the platforms that the gate does not run on: Linux on arm64, and macOS.

use std::path::PathBuf;
use std::process::Command;

use crate::build::run;
use crate::workspace::{cargo, repository, target};

/// Names the arm64 binary for the suites of the part `platforms`.
pub(crate) const ARM64_BINARY_VARIABLE: &str = "HOLDFAST_ARM64_BIN";

const ARM64: &str = "aarch64-unknown-linux-gnu";
const MACOS: &str = "aarch64-apple-darwin";

/// The node for arm64, with its default features, by Debian's cross compiler.
pub(crate) fn build_arm64() -> Result<PathBuf, String> {
    add_target(ARM64)?;
    let mut build = cargo(["build", "--package=node", "--bin=node", "--profile=cross", "--target", ARM64]);
    run(build.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", "aarch64-linux-gnu-gcc"))?;
    Ok(target()?.join(ARM64).join("cross/node"))
}

/// Type-checks the node and all its Rust dependencies for macOS. Their C code needs Apple's SDK, and is not compiled.
pub(crate) fn check_macos() -> Result<(), String> {
    add_target(MACOS)?;
    let no_compiler = repository().join("xtask/empty-cc");
    let mut check = cargo(["check", "--package=node", "--bin=node", "--profile=cross", "--target", MACOS]);
    check.env("CC_aarch64_apple_darwin", no_compiler).env("AR_aarch64_apple_darwin", "ar");
    // With this variable, jemalloc's build script names a library instead of running its configure script. Nothing links it.
    let no_library = target()?.join("libjemalloc.a");
    std::fs::write(&no_library, "").map_err(|error| format!("{}: {error}", no_library.display()))?;
    run(check.env("AARCH64_APPLE_DARWIN_JEMALLOC_OVERRIDE", no_library).env("SDKROOT", "/"))
}

fn add_target(name: &str) -> Result<(), String> {
    run(Command::new("rustup").args(["target", "add", name]))
}
