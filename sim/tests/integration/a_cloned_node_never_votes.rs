//! A second process on a copy of a node's data folder is refused and names the first, with or without the registry.

use std::time::Duration;

use holdfast::Condition;
use sim::{SimClient, World, WorldOptions, scenario};

const S: Duration = Duration::from_secs(1);

/// Compare-and-swap on one key all the while. A lost write would fail the next one.
async fn swap(client: SimClient) {
    let mut version = client.put("counter", Condition::Always, 10).await.unwrap();
    for _ in 0..100 {
        version = client.put("counter", Condition::IfVersion(version), 10).await.unwrap();
        tokio::time::sleep(S / 20).await;
    }
}

/// `before_copy` and `after_copy` happen to n1, whose folder is copied between them.
fn is_refused(world: &mut World, before_copy: fn(&mut World), after_copy: fn(&mut World)) {
    world.wait_whole();
    let load = world.spawn("c0", swap);
    world.run_for(S);
    before_copy(world);
    let files = world.disk("n1").contents();
    after_copy(world);
    let clone = world.start_clone("n1", "clone", &files);
    let refusal = world.wait(clone).unwrap_err();
    assert!(refusal.contains("n1:7071") && refusal.contains("empty --data-dir"), "{refusal}");
    world.wait(load);
    world.start_registry();
    world.restart("n1");
    world.run_for(5 * S);
    world.wait_whole();
}

fn kill(world: &mut World) {
    world.kill("n1");
}

fn run_again(world: &mut World) {
    world.restart("n1");
    world.run_for(2 * S);
}

scenario!(a_clone_of_a_stopped_node, WorldOptions::default(), |world| {
    is_refused(world, kill, run_again);
});

scenario!(a_clone_of_a_running_node, WorldOptions::default(), |world| {
    is_refused(world, |_| {}, World::stop_registry);
});

scenario!(a_snapshot_from_before_a_clean_stop, WorldOptions::default(), |world| {
    is_refused(
        world,
        |_| {},
        |world| {
            world.ask_to_stop("n1");
            world.run_for(10 * S);
        },
    );
});

scenario!(an_older_copy_that_only_restarted_peers_can_tell, WorldOptions::default(), |world| {
    is_refused(world, kill, |world| {
        world.stop_registry();
        run_again(world);
        for peer in ["n0", "n2", "n1"] {
            world.power_loss(peer);
        }
        world.restart("n0");
        world.restart("n2");
    });
});
