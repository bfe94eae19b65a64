//! Running nodes follow a changed secrets file, and a node that stays behind has no say.

use std::time::Duration;

use holdfast::{AccessKey, Code, Condition};
use holdfast_proto::v1::{ChangeLayoutRequest, Check, SecretsStatus};
use node::config::{Secrets, Security};
use sim::cluster_node::{ADMIN_KEY, secured};
use sim::{World, WorldOptions, scenario};

const PHASES: [&[&str]; 3] = [&["old", "new"], &["new", "old"], &["new"]];

fn secrets(names: &[&str]) -> Secrets {
    let keys = |kind: &str| Vec::from_iter(names.iter().map(|name| format!("{ADMIN_KEY}-{kind}-{name}")));
    let file = format!(
        "data-key = {:?}\npeer-secrets = {:?}\nadmin-keys = ['{ADMIN_KEY}']",
        keys("data"),
        keys("peer")
    );
    Secrets::parse(&file).unwrap()
}

fn options() -> WorldOptions {
    let security = Security { secrets: Some(secrets(&["old"])), ..secured(true) };
    WorldOptions { security, ..WorldOptions::default() }
}

fn reported(world: &mut World, node: &str) -> Option<SecretsStatus> {
    let node = node.to_owned();
    world.call("c0", async move |client| {
        let (_, status) = client.only(&node).wire_status(None).await.ok()?;
        status.nodes.into_iter().find(|it| it.node_id == status.node_id)?.details?.secrets
    })
}

/// Delivers each phase under writes, and waits for it as `cluster rotate` does.
fn rotate(world: &mut World, nodes: &[&str], mut after_delivery: impl FnMut(&mut World, &str)) {
    for phase in PHASES.map(secrets) {
        let writes = world.spawn("c0", async |client| {
            for number in 0..40 {
                client.put(&format!("key-{}", number % 8), Condition::Always, 0).await.unwrap();
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
        for node in nodes {
            world.deliver_secrets(node, phase.clone());
            after_delivery(world, node);
        }
        world.wait(writes);
        world.run_for(Duration::from_secs(8));
        for node in nodes {
            assert_eq!(reported(world, node), Some(SecretsStatus { settled: true, ..phase.ids() }), "{node}");
        }
    }
}

scenario!(a_rotation_survives_power_losses_and_retires_the_old_keys, options(), |world| {
    world.wait_whole();
    let key = AccessKey { name: "old".into(), role: "admin".into(), ..AccessKey::default() };
    let key = world.call("c0", async |client| client.raw().create_key(key).await.unwrap());
    let mut random = world.random("power");
    rotate(world, &["n0", "n1", "n2"], |world, node| {
        world.run_for(random.log_ms(1, 500));
        if random.one_in(3) {
            world.power_loss(node);
            world.restart(node);
        }
    });
    for node in world.nodes() {
        world.power_loss(&node);
        world.restart(&node);
    }
    world.wait_whole();
    world.call("c0", async move |client| {
        assert!(client.get("key-0").await.unwrap().is_some());
        let old = client.only("n0");
        old.set_token(&key.token).unwrap();
        assert_eq!(*old.cluster_status().await.unwrap_err().code(), Code::Unauthenticated);
    });
});

// Its digests have another key than its peers', so they match in no partition that has a record.
scenario!(a_node_that_switches_first_stays_healthy_under_writes, options(), |world| {
    world.wait_whole();
    for node in world.nodes() {
        world.deliver_secrets(&node, secrets(PHASES[0]));
    }
    world.run_for(Duration::from_secs(8));
    world.deliver_secrets("n0", secrets(PHASES[1]));
    world.run_for(Duration::from_secs(8));
    world.call("c0", async |client| {
        let first = client.only("n0");
        for number in 0..200 {
            client.put(&format!("key-{number}"), Condition::Always, 0).await.unwrap();
            // As `cluster wait` does, this makes the replicas compare again soon.
            let (status, _) = first.wire_status(Some(Check::default())).await.unwrap();
            // Its first comparison of keys fails, because that only opens the connections.
            let is_healthy = number < 50 || status.partitions.whole == status.partitions.total;
            assert!(is_healthy, "{:?} after {number} writes", status.partitions);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
});

scenario!(a_file_that_skips_a_phase_is_not_applied, options(), |world| {
    world.wait_whole();
    for (phase, reason) in [(PHASES[1], "the previous phase"), (PHASES[2], "lacks the data key in use")] {
        world.deliver_secrets("n0", secrets(phase));
        world.run_for(Duration::from_secs(3));
        let status = reported(world, "n0").unwrap();
        assert_eq!(status.id, secrets(&["old"]).ids().id);
        assert!(status.obstacle.contains(reason), "{status:?}");
    }
});

scenario!(a_node_with_retired_secrets_changes_no_layout, options(), |world| {
    world.wait_whole();
    world.kill("n2");
    world.run_for(Duration::from_secs(15));
    rotate(world, &["n0", "n1"], |_, _| {});
    world.restart("n2");
    world.run_for(Duration::from_secs(5));
    let before = world.layout();
    let change = ChangeLayoutRequest { paused: Some(true), ..Default::default() };
    let refused = world.call("c0", async |client| {
        let client = client.only("n2");
        client.use_endpoints_only();
        client.announce(change).await
    });
    assert!(refused.is_err());
    assert_eq!(world.layout(), before);
});
