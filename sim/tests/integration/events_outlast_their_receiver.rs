//! Events wait on disk for a receiver that is down for a day, through a power loss of all nodes and the loss of one.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Condition, DeliveryState, Hook};
use node::config::Security;
use sim::receiver::{self, Receiver};
use sim::{WorldOptions, scenario};

const WRITES: usize = 120;

fn options() -> WorldOptions {
    WorldOptions {
        security: Security { hook_hosts: receiver::hosts(), ..Security::default() },
        ..WorldOptions::default()
    }
}

scenario!(a_receiver_that_was_down_for_a_day_gets_every_event, options(), |world| {
    world.wait_whole();
    world.call("c0", async |client| {
        let [name, bucket, url] = ["app", "sim", receiver::URL].map(String::from);
        client.raw().set_hook(Hook { name, bucket, url, ..Hook::default() }).await.unwrap();
        for number in 0..WRITES {
            client.put(&format!("k{}", number % 2), Condition::Always, 1000).await.unwrap();
        }
    });
    world.nodes().iter().for_each(|node| world.power_loss(node));
    for node in world.nodes() {
        world.clock(&node).jump(86_400_000);
        world.restart(&node);
    }
    world.run_for(Duration::from_secs(40));
    world.call("c0", async |client| {
        let pending: Vec<_> =
            client.raw().deliveries("app", DeliveryState::Pending).try_collect().await.unwrap();
        assert_eq!(pending.len(), WRITES);
        assert!(pending.iter().all(|delivery| (1..10).contains(&delivery.attempts)), "{pending:?}");
    });

    world.kill("n0");
    let receiver = Receiver::default();
    let serving = receiver.clone();
    world.spawn(receiver::HOST, |client| serving.serve(client));
    world.run_for(Duration::from_secs(90));
    assert_eq!(receiver.events().len(), WRITES);
    let status = world.call("c0", async |client| client.raw().hooks().await.unwrap().remove(0));
    assert_eq!((status.pending, status.failed, status.oldest), (Some(0), Some(0), None));
    world.restart("n0");
});
