//! What `docs/deploy` has Prometheus and Grafana ask for is what a node tells.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use holdfast_tests::cluster::{Cluster, READY_MAX, RegistryKind};
use holdfast_tests::http::request;

use crate::scene::{play, until};

/// The names of Holdfast's metrics in a text.
fn named(text: &str) -> BTreeSet<&str> {
    let ends = |from: &str| from.find(|c: char| !c.is_ascii_lowercase() && c != '_').unwrap_or(from.len());
    text.match_indices("holdfast_").map(|(at, _)| &text[at..at + ends(&text[at..])]).collect()
}

#[test]
fn every_metric_that_an_alert_or_a_panel_asks_for_is_there() {
    let cluster = Cluster::start(1, RegistryKind::Embedded, &[]).unwrap_or_else(|error| panic!("{error}"));
    let get = |path: &str| {
        let url = format!("http://{}{path}", cluster.nodes[0].address());
        request("GET", &url, &[], &[], READY_MAX).unwrap()
    };
    // Of requests there is something to tell once there was one.
    assert_eq!(get("/o/watched/none").status, 404);
    play(until("there was a census", READY_MAX, async || get("/metrics").text().contains("census_age")));
    // Only a node with TLS has a certificate: tests/operations looks for that one.
    // Only a hook has a queue: tests/hooks looks for its age. tests/machines looks for etcd's certificate.
    let told = get("/metrics").text()
        + "holdfast_certificate_expiry_timestamp_seconds holdfast_hook_oldest_event_seconds"
        + " holdfast_etcd_certificate_expiry_timestamp_seconds holdfast_site_certificate_expiry_timestamp_seconds"
        // The mirror serves these: tests/mirror looks for them.
        + " holdfast_mirror_lag_seconds holdfast_mirror_held_deletes holdfast_mirror_diverged"
        + " holdfast_mirror_conflicts holdfast_mirror_skipped_settings";
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/deploy");
    for file in ["alerts.yml", "dashboard.json"] {
        let asked = fs::read_to_string(folder.join(file)).unwrap();
        let asked = named(&asked);
        assert!(asked.len() >= 5, "{file} asks for {asked:?}");
        let missing: Vec<_> = asked.difference(&named(&told)).copied().collect();
        assert!(missing.is_empty(), "{file} asks for {missing:?}, which no node tells");
    }
}
