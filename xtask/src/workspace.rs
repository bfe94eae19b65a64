//! Where things are, and how cargo is called.

use std::path::{Path, PathBuf};
use std::process::Command;

use holdfast_tests::place;
pub(crate) use holdfast_tests::place::repository;
use serde_json::Value;

/// A call of the cargo that runs this, in the repository.
pub(crate) fn cargo<const N: usize>(arguments: [&str; N]) -> Command {
    let mut command = place::cargo();
    command.args(arguments).current_dir(repository());
    command
}

/// The machine's own target, as the compiler calls it.
pub(crate) fn host() -> Result<String, String> {
    let output = Command::new("rustc")
        .args(["--print", "host-tuple"])
        .output()
        .map_err(|error| format!("cannot run rustc: {error}"))?;
    let host = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if host.is_empty() { Err("rustc does not name its host".to_owned()) } else { Ok(host) }
}

/// The build folder, wherever cargo's configuration has put it.
pub(crate) fn target() -> Result<PathBuf, String> {
    Ok(metadata()?["target_directory"].as_str().ok_or("`cargo metadata` names no target folder")?.into())
}

/// A member of the workspace.
pub(crate) struct Package {
    pub(crate) name: String,
    pub(crate) folder: PathBuf,
    pub(crate) has_tests: bool,
    #[cfg(test)]
    pub(crate) has_unit_tests: bool,
}

pub(crate) fn packages() -> Result<Vec<Package>, String> {
    let package = |package: &Value| {
        let tested: Vec<_> =
            package["targets"].as_array()?.iter().filter(|target| target["test"] == true).collect();
        Some(Package {
            name: package["name"].as_str()?.to_owned(),
            folder: Path::new(package["manifest_path"].as_str()?).parent()?.to_owned(),
            has_tests: !tested.is_empty(),
            #[cfg(test)]
            has_unit_tests: tested.iter().any(|target| target["kind"][0] != "test"),
        })
    };
    let packages =
        metadata()?["packages"].as_array().and_then(|packages| packages.iter().map(package).collect());
    packages.ok_or_else(|| "`cargo metadata` lists no packages".to_owned())
}

fn metadata() -> Result<Value, String> {
    let output = cargo(["metadata", "--no-deps", "--format-version", "1"])
        .output()
        .map_err(|error| format!("cannot run cargo: {error}"))?;
    serde_json::from_slice(&output.stdout)
        .map_err(|error| format!("`cargo metadata` answered something else: {error}"))
}
