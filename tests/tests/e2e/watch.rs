//! Live listings in browsers and on the command line, the package's other features for pages, and the console.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::place;

use crate::scene::{play, script};

#[test]
fn browsers_watch_through_nginx() {
    script("tests/browser/watch.mjs", "--node");
}

#[test]
fn pages_wait_while_offline_and_tabs_share_connections() {
    script("tests/browser/offline.mjs", "--node");
}

#[test]
fn pages_sign_urls_and_cache_their_pictures() {
    script("tests/browser/signer.mjs", "--node");
}

#[test]
fn the_react_hooks_and_uppy_work() {
    script("tests/browser/react.mjs", "--node");
}

#[test]
fn pages_undo_their_mistakes() {
    script("tests/browser/undo.mjs", "--node");
}

#[test]
fn the_console_works() {
    script("client-wasm/page/test/run.mjs", "--node");
}

#[test]
fn the_command_line_prints_the_listing_and_then_changes() {
    play(async {
        let cluster = Cluster::start(1, RegistryKind::Embedded, &[]).unwrap();
        let client = holdfast::Client::connect(cluster.urls()).unwrap();
        let put = async |key| client.put("b", key, "x", Default::default()).await.unwrap();
        put("in/old").await;
        let mut watch = Command::new(place::node_binary().unwrap())
            .args(["watch", "b/in/", "--endpoint", &cluster.urls()[0]])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines().map(Result::unwrap);
        let listed = lines.next();
        put("out").await;
        put("in/new").await;
        let added = lines.next();
        client.delete("b", "in/old", Default::default()).await.unwrap();
        let deleted = lines.next();
        // As under `| head`.
        drop(lines);
        put("in/last").await;
        assert!(watch.wait().unwrap().success());
        assert_eq!(
            [listed, added, deleted].map(Option::unwrap),
            ["put     in/old", "put     in/new", "delete  in/old"]
        );
    });
}
