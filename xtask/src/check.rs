//! `cargo xtask check`: the part of the gate that is nearest to the changed files.
//!
//! It does not test the crates that depend on a changed one: for `core` that would be the whole gate.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use holdfast_tests::place::git_paths;

use crate::soak;
use crate::steps::Steps;
use crate::test::{Selection, Step};
use crate::workspace::{Package, packages, repository};

/// The package of the end-to-end tests and the script suites.
pub(crate) const END_TO_END: &str = "holdfast-tests";

/// The end-to-end tests of code that has few of its own: the start of a path, and parts of test names. The first row counts.
const SUITES: &[(&str, &[&str])] = &[
    ("client-wasm/gallery/", &["client-wasm/gallery/test/"]),
    ("client-wasm/js/src/folders", &["tests/browser/folders/"]),
    ("client-wasm/js/src/preview", &["tests/browser/react/"]),
    ("client-wasm/js/src/next", &["tests/browser/react/"]),
    ("client-wasm/js/src/react", &["tests/browser/react/"]),
    ("client-wasm/js/src/uppy", &["tests/browser/react/"]),
    ("client-wasm/js/", &["client-wasm/js/"]),
    ("client-wasm/page/", &["client-wasm/page/test/"]),
    ("client-wasm/server/", &["tests/install/", "tests/starter/"]),
    ("docs/deploy/", &["tests/deploy", "tests/browser/proxy/"]),
    ("docs/openapi", &["tests/docs/openapi"]),
    ("node/backup/", &["tests/operations/backup"]),
    ("node/mirror/", &["tests/mirror/", "tests/operations/backup"]),
    ("node/settings/src/backup", &["tests/mirror/", "tests/operations/backup"]),
    ("node/settings/src/sign_in", &["tests/sign-in/"]),
    ("node/frontend/src/http/tus/", &["tests/tus/"]),
    ("node/objects/src/multipart/resumable", &["tests/tus/"]),
    ("core/src/site/", &["tests/sites/"]),
    ("node/frontend/src/http/folder/", &["tests/operations/folder-"]),
    ("node/src/help", &["tests/operations/help"]),
    ("node/encryption/", &["tests/encryption/"]),
    ("node/site/", &["tests/sites/"]),
    ("node/cli/src/site", &["tests/sites/"]),
    ("node/cli/src/mirror", &["tests/mirror/"]),
    ("node/cli/src/backup", &["tests/operations/backup"]),
    ("node/cli/src/restore", &["tests/operations/backup"]),
    ("node/cli/", &["command_line::", "changing_objects::", "tests/operations/commands"]),
    ("node/s3/", &["tests/s3/"]),
    ("node/http/", &["http_conventions::", "bad_input::", "tests/docs/openapi"]),
    ("node/frontend/", &["http_conventions::", "every_rpc::", "bad_input::", "tests/docs/openapi"]),
    ("node/images/", &["tests/images/"]),
    ("node/machine/", &["bad_start::", "settings_and_signals::", "tests/machines/"]),
    ("node/maintenance/", &["grow_and_shrink::", "operators_commands::"]),
    ("node/hooks/", &["tests/hooks/"]),
    ("node/access/", &["secured::"]),
    ("node/backend/", &["secured::", "changing_objects::"]),
    ("node/settings/", &["secured::"]),
    ("node/objects/", &["secured::"]),
    ("node/program/", &["first_steps::"]),
    ("node/replication/", &["create_and_swap_races::", "kill_and_freeze::", "large_by_streams::"]),
    ("node/server/", &["bad_start::", "settings_and_signals::"]),
    ("node/tls/", &["secured::tls::", "tests/operations/acme"]),
    ("proto/proto/", &["every_rpc::", "secured::matrix::"]),
    ("sim/report-check/", &["failure_report::"]),
    ("tests/browser/exchange", &["browser_and_cli::"]),
    ("tests/browser/large", &["large_in_browser::"]),
    ("tests/released/", &["released_data::", "tests/released/"]),
];

/// Crates that the integration tests of `node` cover, and the modules that do.
const TESTED_IN_NODE: [(&str, &str); 6] = [
    ("node-blobs", "large_objects"),
    ("node-http", "service_port"),
    ("node-cluster", "registry_contract"),
    ("node-frontend", "service_port"),
    ("node-replication", "engine_cluster|large_objects"),
    ("node-server", "engine_cluster|service_process"),
];

/// Crates whose tests are in another crate.
const TESTED_BY: [(&str, &str); 3] =
    [("registry-contract", "node"), ("sim-disk", "node-storage"), ("uniform-features", "xtask")];

/// What `cargo xtask check` takes.
#[derive(Args, Default)]
pub(crate) struct CheckArguments {
    /// Check these files or folders, instead of the uncommitted changes
    paths: Vec<PathBuf>,
    /// Check all changes since this commit
    #[arg(long, value_name = "COMMIT", conflicts_with = "paths")]
    since: Option<String>,
    /// Only print what would run
    #[arg(long)]
    dry_run: bool,
}

pub(crate) fn check(arguments: &CheckArguments) -> Result<(), String> {
    let files = changed(arguments).map_err(|error| error.to_string())?;
    if files.is_empty() {
        println!("Nothing has changed. Name files or folders, or a commit with --since.");
        return Ok(());
    }
    let (chosen, selection) = plan(&files)?;
    println!("Steps: {}", format!("{chosen:?}").to_lowercase());
    if chosen.contains(&Step::Suites) {
        println!("Tests: {}", selection.filter);
    }
    if arguments.dry_run {
        return Ok(());
    }
    let mut steps = Steps::default();
    selection.run(&chosen, &mut steps);
    steps.finish()
}

fn changed(arguments: &CheckArguments) -> std::io::Result<Vec<String>> {
    let mut files = Vec::new();
    if arguments.paths.is_empty() {
        let since = arguments.since.as_deref().unwrap_or("HEAD");
        files = git_paths("diff", &["--name-only", "--no-renames", "--end-of-options", since, "--"])?;
        files.extend(git_paths("ls-files", &["--others", "--exclude-standard"])?);
    }
    for path in &arguments.paths {
        let path = path
            .canonicalize()
            .map_err(|error| std::io::Error::other(format!("{}: {error}", path.display())))?;
        files.extend(git_paths(
            "ls-files",
            &["-co", "--exclude-standard", "--error-unmatch", &path.to_string_lossy()],
        )?);
    }
    Ok(files)
}

fn plan(files: &[String]) -> Result<(Vec<Step>, Selection), String> {
    let suites = holdfast_tests::place::sources_ending(".test.mjs").map_err(|error| error.to_string())?;
    let (packages, mut plan) = (packages()?, Plan::default());
    plan.steps.extend([Step::Install, Step::Format]);
    for file in files {
        plan.add(file, &packages, &suites);
    }
    let tests = plan.crates.iter().map(|name| format!("package({name})"));
    let mut tests: Vec<_> = tests.chain(plan.suites.iter().map(|name| format!("test(~{name})"))).collect();
    for (name, modules) in TESTED_IN_NODE {
        if plan.crates.contains(name) {
            plan.crates.insert("node".to_owned());
            tests.push(format!("(package(node) and test(/^({modules})::/))"));
        }
    }
    // The seed sweeps alone take minutes.
    let filter = format!("({}) - test(/^(seeds|everything_is_drawn)::/)", tests.join(" + "));
    if !tests.is_empty() {
        plan.steps.extend([Step::Build, Step::Suites]);
    }
    if !plan.suites.is_empty() {
        plan.crates.insert(END_TO_END.to_owned());
        plan.steps.insert(Step::Page);
    }
    let packages = if plan.builds_all { Vec::new() } else { plan.crates.into_iter().collect() };
    Ok((plan.steps.into_iter().collect(), Selection { packages, filter, is_extended: true }))
}

#[derive(Default)]
struct Plan {
    steps: BTreeSet<Step>,
    crates: BTreeSet<String>,
    suites: BTreeSet<String>,
    builds_all: bool,
}

impl Plan {
    fn add(&mut self, file: &str, packages: &[Package], scripts: &[String]) {
        let starts = |prefixes: &[&str]| prefixes.iter().any(|prefix| file.starts_with(prefix));
        if file.ends_with(".md") {
            return self.add_suites(&["tests/docs/", "architecture::"]);
        }
        if file.ends_with("Cargo.toml") || starts(&["Cargo.lock", "deny.toml", ".config/"]) {
            self.steps.extend([Step::Deny, Step::Xtask]);
        }
        if starts(&[
            "Cargo.",
            ".cargo/",
            "clippy.toml",
            "xtask/rustc",
            "sim/report-check/",
            "tests/tests/",
            "tests/src/",
        ]) {
            self.steps.extend([Step::Page, Step::Build]);
            self.builds_all = true;
        }
        if starts(&["client-wasm/js/", "client-wasm/src/", "proto/proto/"]) {
            self.steps.extend([Step::Page, Step::Types, Step::Typescript]);
        }
        let is_web = starts(&[
            "package.json",
            "client-wasm/js/",
            "client-wasm/page/",
            "client-wasm/gallery/",
            "client-wasm/server/",
            "docs/site/",
        ]);
        if is_web {
            self.steps.extend([Step::Page, Step::Types]);
        }

        let in_gate = || scripts.iter().filter(|script| soak::part_of(script).is_none());
        if in_gate().any(|script| script == file) {
            self.add_suites(&[file]);
        } else if let Some(part) = soak::part_of(file) {
            println!("{file} runs in `cargo xtask soak {part}`");
        } else if let Some((_, suites)) = SUITES.iter().find(|(prefix, _)| file.starts_with(prefix)) {
            self.add_suites(suites);
        } else if starts(&["tests/tests/", "tests/src/"]) {
            let has_tests =
                std::fs::read_to_string(repository().join(file)).is_ok_and(|text| text.contains("#[test]"));
            match file.strip_prefix("tests/tests/e2e/").filter(|_| has_tests) {
                Some(module) => self
                    .add_suites(&[&module.replace("/mod.rs", ".rs").replace(".rs", "/").replace('/', "::")]),
                None => drop(self.crates.insert(END_TO_END.to_owned())),
            }
        } else if starts(&["tests/"]) {
            // A helper belongs to the suites in the nearest folder that has any.
            let has_suites =
                |folder: &&Path| scripts.iter().any(|script| Path::new(script).starts_with(folder));
            let folder = Path::new(file).ancestors().find(has_suites).unwrap_or(Path::new("tests"));
            if in_gate().any(|script| Path::new(script).starts_with(folder)) {
                self.add_suites(&[&format!("{}/", folder.display())]);
            } else {
                println!("{file} is tested only by a part of `cargo xtask soak`");
            }
        }
        if !is_web && !starts(&["tests/", "sim/report-check/"]) {
            self.add_crate(file, packages);
        }
    }

    fn add_crate(&mut self, file: &str, packages: &[Package]) {
        let owners = packages.iter().filter(|package| repository().join(file).starts_with(&package.folder));
        let Some(owner) = owners.max_by_key(|package| &package.folder) else { return };
        match TESTED_BY
            .iter()
            .find(|(name, _)| *name == owner.name)
            .map_or(&*owner.name, |(_, tester)| tester)
        {
            "xtask" => self.steps.insert(Step::Xtask),
            name if name == owner.name && !owner.has_tests => false,
            name => self.crates.insert(name.to_owned()),
        };
    }

    fn add_suites(&mut self, names: &[&str]) {
        self.suites.extend(names.iter().map(|&name| name.to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_selects_its_crate_and_suites() {
        for (file, packages, tests) in [
            ("node/storage/src/deleted.rs", &["node-storage"][..], "package(node-storage)"),
            ("sim/disk/src/lib.rs", &["node-storage"], "package(node-storage)"),
            (
                "node/images/src/lib.rs",
                &[END_TO_END, "node-images"],
                "package(node-images) + test(~tests/images/)",
            ),
            ("client-wasm/js/src/store.ts", &[END_TO_END], "test(~client-wasm/js/)"),
            ("tests/s3/cors.test.mjs", &[END_TO_END], "test(~tests/s3/cors.test.mjs)"),
            ("tests/s3/harness/wire.mjs", &[END_TO_END], "test(~tests/s3/)"),
            ("tests/tests/e2e/secured/tls.rs", &[], "test(~secured::tls::)"),
        ] {
            let (steps, selection) = plan(&[file.to_owned()]).unwrap();
            assert_eq!(selection.packages, packages, "{file}");
            assert!(selection.filter.starts_with(&format!("({tests})")), "{file}: {}", selection.filter);
            assert_eq!(steps.contains(&Step::Typescript), file.ends_with(".ts"), "{file}");
        }
    }

    #[test]
    fn an_edit_of_any_crate_runs_tests() {
        for Package { folder, .. } in packages().unwrap() {
            let file = folder.strip_prefix(repository()).unwrap().join("src/lib.rs").display().to_string();
            let (steps, _) = plan(std::slice::from_ref(&file)).unwrap();
            assert!(steps.contains(&Step::Suites) || steps.contains(&Step::Xtask), "{file}");
        }
    }

    #[test]
    fn the_table_names_paths_and_suites_that_exist() {
        let files = git_paths("ls-files", &[]).unwrap();
        for name in SUITES.iter().flat_map(|(path, suites)| suites.iter().chain([path])) {
            let module = name
                .strip_suffix("::")
                .map(|module| format!("tests/tests/e2e/{}", module.replace("::", "/")));
            assert!(files.iter().any(|file| file.starts_with(module.as_deref().unwrap_or(name))), "{name}");
        }
    }
}
