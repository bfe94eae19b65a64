//! One node's clock, however wrong, neither expires an object nor ends a retention early, and does not keep them forever.

use std::time::Duration;

use holdfast::{Code, Purge};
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
