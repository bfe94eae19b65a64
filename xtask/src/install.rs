//! What the tests need on the machine, and how it gets there.

use std::path::PathBuf;
use std::process::Command;

use holdfast_tests::place::{on_path, repository, sources_ending};

use crate::build::run;
use crate::wasm::{install_npm, unless_fresh};

/// The target of the browser client's core.
const WASM_TARGET: &str = "wasm32-unknown-unknown";

/// Installs what is missing if this runs as root. Otherwise an error says what to install.
pub(crate) fn for_tests() -> Result<(), String> {
    prerequisites(if is_root() { &["test", "--install"] } else { &["test"] })?;
    for lock in sources_ending("/package-lock.json").map_err(|error| error.to_string())? {
        install_npm(&repository().join(lock).with_file_name(""))?;
    }
    let [pins, packages] =
        ["requirements.txt", ".python"].map(|name| repository().join("tests/s3").join(name));
    unless_fresh(&packages.join("bin"), std::slice::from_ref(&pins), || {
        let mut pip = Command::new("python3");
        run(pip
            .args(["-m", "pip", "install", "--quiet", "--upgrade", "--target"])
            .arg(&packages)
            .arg("-r")
            .arg(&pins))
    })
}

/// The same for the further programs of `soak`.
pub(crate) fn for_soak() -> Result<(), String> {
    prerequisites(if is_root() { &["soak", "--install"] } else { &["soak"] })
}

/// Rust's wasm target (rustup adds it), a C compiler and Node.js (an error says what to do).
pub(crate) fn for_build() -> Result<(), String> {
    prerequisites(&["build"])
}

/// The list is in `xtask/prerequisites`, so that it can be used before anything is compiled.
fn prerequisites(arguments: &[&str]) -> Result<(), String> {
    run(Command::new("bash").arg(repository().join("xtask/prerequisites")).args(arguments))
        .map_err(|_| "prerequisites are missing: see the list above".to_owned())?;
    if is_there("rustup") {
        let targets = Command::new("rustup")
            .args(["target", "list", "--installed"])
            .output()
            .map_err(|error| format!("cannot run rustup: {error}"))?;
        if !String::from_utf8_lossy(&targets.stdout).lines().any(|line| line == WASM_TARGET) {
            run(Command::new("rustup").args(["target", "add", WASM_TARGET]))?;
        }
    }
    Ok(())
}

/// The compiler's own tool that merges profiles (rustup adds it; else an error says what to do).
pub(crate) fn llvm_profdata() -> Result<PathBuf, String> {
    let output = Command::new("rustc")
        .args(["--print", "target-libdir"])
        .output()
        .map_err(|error| format!("cannot run rustc: {error}"))?;
    let libraries = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
    let tool = libraries.with_file_name("bin").join("llvm-profdata");
    if !tool.is_file() && is_there("rustup") {
        run(Command::new("rustup").args(["component", "add", "llvm-tools"]))?;
    }
    if tool.is_file() {
        Ok(tool)
    } else {
        Err(format!("{} is missing: install the compiler's component llvm-tools", tool.display()))
    }
}

/// Whether a program of that name is on the path.
pub(crate) fn is_there(program: &str) -> bool {
    on_path(program).is_some()
}

fn is_root() -> bool {
    Command::new("id").arg("-u").output().is_ok_and(|output| output.stdout.trim_ascii() == b"0")
}
