//! One node's clock, however wrong, neither expires an object nor ends a retention early, and does not keep them forever.

use std::time::Duration;

use holdfast::{Code, Purge, ShareOptions};
use sim::client::SimClient;
use sim::{World, WorldOptions, scenario};

const CONFIG: &str = "[lock]\nmode = 'compliance'\nretain = '60s'\n[[expire]]\nafter = '60s'\n";
/// Each node leads some of them.
const KEYS: usize = 12;
const YEAR_MS: i64 = 365 * 86_400_000;

async fn put_all(client: SimClient) {
    for key in 0..KEYS {
        client.only("n0").put("kept", &key.to_string(), "x", Default::default()).await.unwrap();
    }
}

/// How many objects there are, and how many keys refuse a purge.
async fn count_and_purge(client: SimClient) -> (u64, usize) {
    let (client, mut refused) = (client.only("n0"), 0);
    let objects = client.usage("kept", "").await.unwrap().objects;
    for key in 0..KEYS {
        let purged = client.purge("kept", &key.to_string(), Purge::All, Default::default()).await;
        refused +=
            usize::from(purged.inspect_err(|error| assert_eq!(*error.code(), Code::Forbidden)).is_err());
    }
    (objects, refused)
}

/// The clock of n0 jumps before the puts, and again after them.
fn play(world: &mut World, jumps_ms: [i64; 2]) {
    world.wait_whole();
    world.call("c0", async |client| client.raw().create_bucket("kept", CONFIG).await).unwrap();
    world.clock("n0").jump(jumps_ms[0]);
    world.run_for(Duration::from_secs(5));
    world.call("c0", put_all);
    world.clock("n0").jump(jumps_ms[1]);
    world.run_for(Duration::from_secs(50));
    assert_eq!(world.call("c0", count_and_purge), (KEYS as u64, KEYS));
    world.run_for(Duration::from_secs(60));
    assert_eq!(world.call("c0", count_and_purge), (0, 0));
}

scenario!(that_jumps_ahead, WorldOptions::default(), |world| {
    play(world, [0, YEAR_MS / 2]);
});

scenario!(that_was_behind_at_the_write, WorldOptions::default(), |world| {
    play(world, [-YEAR_MS, YEAR_MS]);
});

fn create_bucket(world: &mut World) {
    world.wait_whole();
    world.call("c0", async |client| client.raw().create_bucket("kept", CONFIG).await).unwrap();
}

fn restart_ahead(world: &mut World, by_ms: i64) {
    world.kill("n0");
    world.clock("n0").jump(by_ms);
    world.restart("n0");
    world.run_for(Duration::from_secs(30));
}

fn warnings(world: &mut World) -> String {
    world
        .call("c0", async |client| client.only("n0").cluster_status_with_warnings().await)
        .unwrap()
        .1
        .concat()
}

/// The time that a put is given.
fn put(world: &mut World, bucket: &'static str) -> Result<u64, Code> {
    let stored = world
        .call("c0", async move |client| client.only("n0").put(bucket, "new", "x", Default::default()).await);
    stored.map(|info| info.modified_unix_ms).map_err(|error| error.code().clone())
}

scenario!(
    of_a_single_node_waits_for_an_operator,
    WorldOptions { nodes: 1, ..WorldOptions::default() },
    |world| {
        create_bucket(world);
        world.call("c0", put_all);
        for by_ms in [YEAR_MS, 0] {
            restart_ahead(world, by_ms);
            assert_eq!(world.call("c0", count_and_purge), (KEYS as u64, KEYS));
            assert!(warnings(world).contains("accept-clock"));
        }
        assert_eq!(put(world, "kept"), Err(Code::Unavailable));
        drop(world.disk("n0").attach().open("accept-clock", true).unwrap());
        world.run_for(Duration::from_secs(60));
        assert_eq!((world.call("c0", count_and_purge), warnings(world)), ((0, 0), String::new()));
    }
);

scenario!(of_two_that_are_up_dates_nothing, WorldOptions::default(), |world| {
    create_bucket(world);
    let began = put(world, "kept").unwrap();
    world.kill("n2");
    world.kill("n1");
    world.restart("n1");
    // Downtime could explain an hour, so neither node knows which clock is wrong.
    restart_ahead(world, 3_600_000);
    assert_eq!(["kept", "plain"].map(|bucket| put(world, bucket)), [const { Err(Code::Unavailable) }; 2]);
    assert!(warnings(world).contains("from every other machine"));
    restart_ahead(world, YEAR_MS);
    for bucket in ["kept", "plain"] {
        assert!(put(world, bucket).unwrap() < began + 600_000);
    }
    assert!(warnings(world).contains("has jumped"));
});

scenario!(does_not_prolong_a_share_link, WorldOptions::default(), |world| {
    world.wait_whole();
    let began = put(world, "plain").unwrap();
    world.clock("n0").jump(86_400_000);
    world.run_for(Duration::from_secs(5));
    let options = ShareOptions::default().expires_in(Duration::from_secs(3_600));
    let link = world.call("c0", async move |client| client.only("n0").share("plain", "new", options).await);
    let link = link.unwrap();
    assert!(link.created_unix_ms < began + 60_000);
    assert_eq!(link.expires_unix_ms, Some(link.created_unix_ms + 3_600_000));
});
