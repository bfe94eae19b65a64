//! The npm package in a real headless Chromium and a real headless Firefox, against three real nodes.
//!
//! What is checked there is in the package's own `e2e` folder; this brings the nodes, and reads the verdict.

use std::process::Command;

use holdfast_tests::cluster::RegistryKind;
use holdfast_tests::place;
use serde_json::Value;

use crate::scene::three_nodes;

#[test]
fn the_package_passes_its_checks() {
    let cluster = three_nodes(RegistryKind::Embedded);

    let output = Command::new("node")
        .arg("e2e/run.mjs")
        .args(["--base", &cluster.urls().join(",")])
        .arg("--chromium")
        .arg(place::chromium().unwrap())
        .arg("--firefox")
        .arg(place::firefox().unwrap())
        .current_dir(place::repository().join("client-wasm/js"))
        .output()
        .expect("Node.js is installed");
    let errors = String::from_utf8_lossy(&output.stderr);
    let report: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("no report; it ended with {}:\n{errors}", output.status));
    let checks = report["checks"].as_array().expect("the report names its checks");
    for check in checks {
        println!(
            "{}: {} in {} ms",
            check["name"],
            if check["ok"] == true { "ok" } else { "FAILED" },
            check["ms"]
        );
    }

    assert!(!checks.is_empty() && output.status.success(), "{report:#}\n{errors}");
}
