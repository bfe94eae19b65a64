//! Tests of the properties that keep rebuilds small.

use std::collections::BTreeSet;

use holdfast_tests::place::git_paths;

use crate::workspace::{cargo, packages, repository};

/// Each crate in the graph, with its features. Without a target, cargo would merge build dependencies with the others.
fn graph(arguments: &[&str]) -> BTreeSet<String> {
    let output = cargo(["tree", "--target=host-tuple", "--prefix=none", "--format={p} {f}"])
        .args(arguments)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn one_crate_is_tested_with_the_features_of_the_workspace() {
    let all = graph(&["--workspace"]);
    for package in packages().unwrap().iter().filter(|package| package.has_tests && package.name != "xtask") {
        let own = &graph(&["--package", &package.name]) - &all;
        let is_same_crate =
            |line: &&String| own.iter().any(|other| other.split(' ').next() == line.split(' ').next());
        let wanted: Vec<_> = all.iter().filter(is_same_crate).collect();
        assert!(
            own.is_empty(),
            "{} has {own:#?}; add to xtask/features/Cargo.toml: {wanted:#?}",
            package.name
        );
    }
}

#[test]
fn edits_rebuild_only_what_uses_them() {
    for (package, edges, unused) in [
        ("node-server", "normal", "holdfast"),
        ("sim", "all", "node-cli"),
        ("node-storage", "all", "node-replication"),
        ("holdfast-server", "no-dev", "uniform-features"),
    ] {
        let graph = graph(&["--package", package, "--edges", edges]);
        assert!(!graph.iter().any(|line| line.split(' ').next() == Some(unused)), "{package} uses {unused}");
    }
}

#[test]
fn a_crate_without_a_harness_has_no_unit_tests() {
    for package in packages().unwrap().iter().filter(|package| !package.has_unit_tests) {
        for file in git_paths("ls-files", &[&package.folder.join("src").to_string_lossy()]).unwrap() {
            let text = std::fs::read_to_string(repository().join(&file)).unwrap_or_default();
            assert!(
                !text.contains("#[cfg(test)]"),
                "{file} has tests: remove `test = false` from its manifest"
            );
        }
    }
}
