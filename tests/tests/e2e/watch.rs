//! Live listings on the command line.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::place;

use crate::scene::play;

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
