//! Builds what the demo, the tests and the bench run.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::{page, workspace};

/// The crates that depend on the choice of registries, without their `node-`. The tests cannot reuse the demo's build of them, so it
/// neither optimizes nor lints them.
const ABOVE_REGISTRY: [&str; 18] = [
    "access",
    "backend",
    "backup",
    "blobs",
    "cli",
    "cluster",
    "frontend",
    "hooks",
    "http",
    "machine",
    "maintenance",
    "mirror",
    "objects",
    "replication",
    "s3",
    "s3-formats",
    "server",
    "settings",
];

/// The npm package, the page and the node; the node's binary.
pub(crate) fn everything() -> Result<PathBuf, String> {
    page()?;
    node()
}

/// The npm package and the page.
pub(crate) fn page() -> Result<(), String> {
    page::build_page(workspace::repository())
}

/// The node in release; its binary. The page must be there before: the node holds it.
pub(crate) fn node() -> Result<PathBuf, String> {
    run(&mut workspace::cargo(["build", "--release", "--package", "node"]))?;
    Ok(workspace::target()?.join("release/node"))
}

/// The page and the demo's node; the node's binary. Without jemalloc and etcd's client, it needs neither `make` nor a protoc.
pub(crate) fn demo_node(with_etcd: bool) -> Result<PathBuf, String> {
    let features = if with_etcd { "--features=node/heic,node/etcd" } else { "--features=node/heic" };
    // The dependencies get the features of the tests, which then reuse them.
    let packages = ["--package=node", "--package=uniform-features", "--no-default-features", features];
    let crates = ABOVE_REGISTRY.map(|name| format!("node-{name}"));
    let mut settings = Vec::from_iter(
        crates.iter().flat_map(|name| [format!("{name}.opt-level=0"), format!("{name}.incremental=false")]),
    );
    // The tests resize hundreds of photos, and the demo a few.
    settings.push("node-images.opt-level=1".to_owned());
    let build = || {
        let mut cargo = workspace::cargo(["build", "--bin=node"]);
        cargo
            .args(packages)
            .args(settings.iter().map(|setting| format!("--config=profile.dev.package.{setting}")));
        run(cargo.env("HOLDFAST_WITHOUT_LINTS", crates.join(" ")))
    };
    // The node embeds the page. While there is none to replace, the two builds cannot disturb each other.
    if workspace::repository().join("client-wasm/page/dist").exists() {
        page()?;
    } else {
        std::thread::scope(|scope| {
            let page = scope.spawn(page);
            let without_page = build();
            page.join().expect("the page's build does not panic").and(without_page)
        })?;
    }
    build()?;
    Ok(workspace::target()?.join("debug/node"))
}

/// Runs a cargo build, and errors on any warning. Cargo replays those of fresh crates, whereas `-D warnings` would
/// make a second build of each.
pub(crate) fn without_warnings(cargo: &mut Command) -> Result<(), String> {
    let described = describe(cargo);
    let failed = |error| format!("{described}: {error}");
    let mut child = cargo.arg("--message-format=json").stdout(Stdio::piped()).spawn().map_err(failed)?;
    let mut diagnostics = BTreeSet::new();
    for line in BufReader::new(child.stdout.take().expect("it is piped")).lines().map_while(Result::ok) {
        let event: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
        if let Some(text) = event["message"]["rendered"].as_str()
            && diagnostics.insert(text.to_owned())
        {
            eprint!("{text}");
        }
    }
    match (child.wait().map_err(failed)?, diagnostics.len()) {
        (status, _) if !status.success() => Err(format!("{described} ended with {status}")),
        (_, 0) => Ok(()),
        (_, warnings) => Err(format!("warnings of rustc and clippy: {warnings}")),
    }
}

/// Runs a command to its end. Errors name it and its status.
pub(crate) fn run(command: &mut Command) -> Result<(), String> {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{} ended with {status}", describe(command))),
        Err(error) => Err(format!("cannot start {}: {error}", describe(command))),
    }
}

/// A command as one would type it.
pub(crate) fn describe(command: &Command) -> String {
    let program = command.get_program().to_string_lossy().into_owned();
    let program = program.rsplit('/').next().unwrap_or(&program).to_owned();
    let arguments = command.get_args().map(|argument| argument.to_string_lossy().into_owned());
    std::iter::once(program).chain(arguments).collect::<Vec<_>>().join(" ")
}
