//! What the status says of a zone's loss is what happens when each zone loses its power.

use std::time::Duration;

use sim::trace::Trace;
use sim::{World, WorldOptions, isolate};

const KEYS: usize = 16;

#[test]
fn a_zone_takes_what_the_status_said() {
    isolate::sweep(concat!(module_path!(), "::a_zone_takes_what_the_status_said"), 0..3, 0, run);
}

fn run(seed: u64, trace: Trace) {
    let (nodes, zones) = [(6, 3), (4, 2), (5, 3)][seed as usize % 3];
    let mut world =
        World::new(seed, &WorldOptions { nodes, zones: Some(zones), ..WorldOptions::default() }, trace);
    world.wait_whole();
    let (_, said) = world.call("c0", async |client| client.only("n0").cluster_health().await.unwrap());
    let (at_risk, mut worst) = (said.partitions_at_risk["zone"], 0);
    assert_eq!(
        (at_risk > 0, said.warnings.concat().contains("losing one of the 2 zones")),
        (zones == 2, zones == 2)
    );
    for zone in 0..zones {
        let lost = Vec::from_iter(world.nodes().into_iter().skip(zone).step_by(zones));
        lost.iter().for_each(|node| world.power_loss(node));
        world.run_for(Duration::from_secs(5));
        worst = worst.max(world.call("c0", async move |client| {
            let client = client.only(&format!("n{}", (zone + 1) % zones));
            for key in (0..KEYS).filter(|_| at_risk == 0).map(|key| key.to_string()) {
                if zone > 0 {
                    assert_eq!(
                        client.get("b", &key, Default::default()).await.unwrap().body,
                        (zone - 1).to_string()
                    );
                }
                client.put("b", &key, zone.to_string(), Default::default()).await.unwrap();
            }
            client.cluster_status().await.unwrap().partitions.unavailable
        }));
        lost.iter().for_each(|node| world.restart(node));
        world.wait_whole();
    }
    assert_eq!(worst, at_risk);
    world.finish();
}
