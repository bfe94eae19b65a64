//! A node without a quorum says so before its caller's deadline, also over a link with latency.

use std::time::Duration;

use holdfast::{ClientOptions, Code, Condition};
use sim::{World, WorldOptions, scenario};

fn options(browsers: usize, timeout: Duration) -> WorldOptions {
    WorldOptions { browsers, timeout, ..WorldOptions::default() }
}

fn a_read_names_the_cause(world: &mut World) {
    world.wait_whole();
    world.call("c0", |client| async move { client.put("k", Condition::Always, 10).await.unwrap() });
    world.slow_down("c0", "n0", Duration::from_millis(30));
    world.kill("n1");
    world.kill("n2");
    let error = world.call("c0", |client| async move { client.get("k").await.unwrap_err() });
    assert_eq!(*error.code(), Code::Unavailable, "{error}");
    assert!(error.message().contains("no quorum"), "{error}");
    world.restart("n1");
    world.restart("n2");
}

scenario!(with_a_short_timeout, options(0, Duration::from_secs(2)), |world| {
    a_read_names_the_cause(world);
});

scenario!(with_the_default_timeout, options(0, ClientOptions::WHEN_STALLED), |world| {
    a_read_names_the_cause(world);
});

scenario!(in_a_page, options(1, ClientOptions::WHEN_STALLED), |world| {
    a_read_names_the_cause(world);
});
