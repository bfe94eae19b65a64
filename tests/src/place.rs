//! Where the programs under test and their data are.

use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Names a built `node` to use instead of the one beside the tests.
pub const NODE_BINARY_VARIABLE: &str = "HOLDFAST_NODE_BIN";

/// The `node` binary: the one that `HOLDFAST_NODE_BIN` names, else the one beside this program, which cargo is asked
/// to bring up to date. Errors say what to do.
pub fn node_binary() -> io::Result<PathBuf> {
    if let Some(path) = env::var_os(NODE_BINARY_VARIABLE) {
        let path = PathBuf::from(path);
        return if path.is_file() {
            Ok(path)
        } else {
            Err(io::Error::other(format!("{NODE_BINARY_VARIABLE} names no file: {}", path.display())))
        };
    }
    Ok(built()?.join("node"))
}

/// The folder with the workspace's programs and examples, which is beside this program. Cargo brings them up to date, unless
/// the caller has built them and set `HOLDFAST_NODE_BIN`.
pub fn built() -> io::Result<PathBuf> {
    let profile = profile_folder()?;
    if env::var_os(NODE_BINARY_VARIABLE).is_some() {
        return Ok(profile);
    }
    let mut cargo = cargo();
    cargo.args(["build", "--quiet", "--workspace", "--bin=node", "--bin=sim", "--examples"]);
    if profile.file_name().is_some_and(|name| name == "release") {
        cargo.arg("--release");
    }
    let target = profile.parent().ok_or_else(|| io::Error::other("the build folder has no parent"))?;
    if !cargo.arg("--target-dir").arg(target).current_dir(repository()).status()?.success() {
        return Err(io::Error::other("the workspace cannot be built: cargo says above why"));
    }
    Ok(profile)
}

/// The cargo that runs this, as if it were called from a shell: what it says of the package that it runs would have
/// crates compiled anew (ring's build script looks at it), each time that somebody builds by hand in between.
pub fn cargo() -> Command {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    for (name, _) in env::vars_os() {
        if name.to_str().is_some_and(|name| {
            name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") || name == "OUT_DIR"
        }) {
            cargo.env_remove(name);
        }
    }
    cargo
}

/// A folder for the data of processes under test: in the build folder, so that it is on a real disk (a temporary
/// folder may be in memory, where fsync costs nothing).
pub fn scratch() -> io::Result<PathBuf> {
    let profile = profile_folder()?;
    let folder = profile.parent().unwrap_or(&profile).join("e2e");
    std::fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// The names that Chromium's packages give it.
pub const CHROMIUM_NAMES: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// The installed Chromium. Errors say what to install.
pub fn chromium() -> io::Result<PathBuf> {
    CHROMIUM_NAMES.iter().find_map(|name| on_path(name)).ok_or_else(|| {
        io::Error::other("there is no Chromium: apt-get install --no-install-recommends chromium")
    })
}

/// Where a program of that name is found, as a shell would find it.
pub fn on_path(program: &str) -> Option<PathBuf> {
    env::split_paths(&env::var_os("PATH")?).map(|folder| folder.join(program)).find(|path| path.is_file())
}

/// The repository's root.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("this package is a folder of the repository")
}

/// The repository's files whose path has this ending, except those that git ignores.
pub fn sources_ending(ending: &str) -> io::Result<Vec<String>> {
    let mut paths =
        git_paths("ls-files", &["--cached", "--others", "--exclude-standard", &format!("*{ending}")])?;
    paths.retain(|path| repository().join(path).is_file());
    Ok(paths)
}

/// The paths that a git command lists, relative to the repository. Errors with git's message.
pub fn git_paths(command: &str, arguments: &[&str]) -> io::Result<Vec<String>> {
    let output =
        Command::new("git").args([command, "-z"]).args(arguments).current_dir(repository()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "git {command}: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).split_terminator('\0').map(str::to_owned).collect())
}

/// `target/debug` or `target/release`. Programs run from it, and tests from `build/PACKAGE/HASH/out` below it.
fn profile_folder() -> io::Result<PathBuf> {
    let program = env::current_exe()?;
    let folder = program.parent().ok_or_else(|| io::Error::other("this program has no folder"))?;
    let depth = if folder.ends_with("out") { 4 } else { 0 };
    let folder = folder.ancestors().nth(depth);
    folder.map(Path::to_owned).ok_or_else(|| io::Error::other("cannot tell the build folder"))
}
