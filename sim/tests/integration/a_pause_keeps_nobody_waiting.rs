//! Moves that an operator has paused do not keep from clients what the old replicas have.

use std::time::Duration;

use holdfast::{Condition, LayoutChange};
use holdfast_core::ids::{ObjectName, SETTINGS_KEY, SYSTEM_BUCKET};
use sim::client::{BUCKET, SimClient};
use sim::{World, WorldOptions, scenario};

/// In the partition of the settings, which every write needs too.
fn key() -> String {
    let partition = |bucket, key: &str| ObjectName::new(bucket, key).unwrap().partition();
    (0..u32::MAX)
        .map(|number| number.to_string())
        .find(|key| partition(BUCKET, key) == partition(SYSTEM_BUCKET, SETTINGS_KEY))
        .unwrap()
}

async fn change(client: SimClient, change: LayoutChange) {
    client.raw().change_layout(&change).await.unwrap();
}

/// The nodes that the key is to move to besides those that have it, by name: each has a zone of its own.
fn newcomers(world: &mut World) -> Vec<String> {
    let layout = world.layouts_since(0).pop().unwrap();
    let place = layout.partition(ObjectName::new(BUCKET, &key()).unwrap().partition());
    let new = place.next.iter().flatten().filter(|node| !place.replicas.contains(node));
    new.map(|node| layout.nodes[node].zone.replace("zone-", "n")).collect()
}

// From one copy to three: the two new ones are most of them, and get lost while everything waits.
scenario!(nodes_that_are_lost_in_a_pause, WorldOptions { nodes: 5, ..WorldOptions::default() }, |world| {
    world.wait_whole();
    let copies = |replication| LayoutChange { replication: Some(replication), ..LayoutChange::default() };
    world.call("c0", move |client| change(client, copies(1)));
    world.run_for(Duration::from_secs(5));
    world.wait_whole();
    let put = async |client: SimClient| client.put(&key(), Condition::Always, 100).await;
    world.call("c0", put).unwrap();
    world.call("c0", move |client| change(client, copies(3)));
    let paused = LayoutChange { paused: Some(true), ..LayoutChange::default() };
    world.call("c0", move |client| change(client, paused));
    let newcomers = newcomers(world);
    assert_eq!(newcomers.len(), 2, "it moves, and stands still");
    newcomers.iter().for_each(|node| world.kill(node));
    world.run_for(Duration::from_secs(20));
    world.call("c0", put).unwrap();
});
