use holdfast::Condition;
use sim::{WorldOptions, scenario};

// In a test file: a test that runs in two processes and compares their traces.
scenario!(my_data_survives_a_power_loss, WorldOptions::default(), |world| {
    world.wait_whole();
    world.call("c0", |client| async move { client.put("answer", Condition::Always, 42).await.unwrap() });
    world.power_loss("n0");
    world.power_loss("n1");
    world.restart("n0");
    let found = world.call("c0", |client| async move { client.get("answer").await.unwrap() });
    assert!(found.is_some());
    world.restart("n1");
});
