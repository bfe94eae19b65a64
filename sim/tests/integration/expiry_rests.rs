//! Expiry scans a bucket only when its rules have changed or something is due, and a later write can make that sooner.

use std::time::Duration;

use holdfast::{Condition, GetOptions, PutOptions};
use sim::{World, WorldOptions, scenario};

const BUCKET: &str = "expiring";
const RULES: &str =
    "[[expire]]\nid = 'slow'\nafter = '30d'\n[[expire]]\nid = 'quick'\nprefix = 'tmp/'\nafter = '20s'\n";

fn put(world: &mut World, key: &'static str) {
    world.call("c0", async move |client| {
        client.raw().put(BUCKET, key, "", PutOptions::default()).await.unwrap()
    });
}

fn is_there(world: &mut World, key: &'static str) -> bool {
    world.call("c0", async move |client| client.raw().get(BUCKET, key, GetOptions::default()).await.is_ok())
}

/// How often the worker has done something: twice in a round with a scan, and else once.
fn steps_in(world: &mut World, time: Duration) -> u64 {
    let steps = |world: &mut World| {
        let (_, workers) = world.call("c0", async |client| client.raw().workers().await.unwrap());
        workers.iter().find(|worker| worker.name == "expiry").unwrap().steps
    };
    let before = steps(world);
    world.run_for(time);
    steps(world) - before
}

scenario!(
    a_write_brings_the_next_scan_forward,
    WorldOptions { nodes: 1, ..WorldOptions::default() },
    |world| {
        world.wait_whole();
        world.call("c0", async |client| client.raw().create_bucket(BUCKET, RULES).await.unwrap());
        put(world, "kept");
        world.run_for(Duration::from_secs(40));
        world.call("c0", async |client| {
            client.raw().create_bucket("other", "versioning = true").await.unwrap();
            client.put("unrelated", Condition::Always, 1).await.unwrap();
        });
        assert!(steps_in(world, Duration::from_secs(50)) <= 11, "a round every 5 s has scanned");

        put(world, "tmp/key");
        world.run_for(Duration::from_secs(15));
        assert!(is_there(world, "tmp/key"));
        world.run_for(Duration::from_secs(25));
        assert!(!is_there(world, "tmp/key") && is_there(world, "kept"));
    }
);
