//! Redundancy returns before anything else is copied, and from all disks at once if one would take too long.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast::Condition;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::Layout;
use sim::{World, WorldOptions, scenario};

const NODES: usize = 6;

fn options(direct_repair_max: Duration) -> WorldOptions {
    let mut options = WorldOptions {
        nodes: NODES,
        copy_rate: Some(64 << 10),
        direct_repair_max,
        ..WorldOptions::default()
    };
    options.patience.join_delay = Duration::from_secs(1);
    options.patience.out_after = Duration::from_secs(10);
    options
}

/// Each disk gets about 1.2 MB, which one disk copies in 18 s.
fn fill(world: &mut World) {
    world.wait_whole();
    world.call("c0", async |client| {
        for number in 0..120 {
            client.put(&format!("key-{number}"), Condition::Always, 20_000).await.unwrap();
        }
    });
}

fn id_of(world: &World, name: &str) -> NodeId {
    let layout = world.layout().unwrap();
    *layout.nodes.keys().find(|id| world.node_of(**id).as_deref() == Some(name)).unwrap()
}

/// Returns how long it took.
fn wait_for(world: &mut World, what: &str, mut is_so: impl FnMut(&Layout) -> bool) -> Duration {
    let began = world.now();
    while !is_so(&world.layout().unwrap()) {
        assert!(world.now() < began + Duration::from_secs(90), "not in time: {what}");
        world.run_for(Duration::from_millis(250));
    }
    world.now() - began
}

/// Replaces the disk of `n1`. Returns the nodes that rebuilt its partitions, and how long they took.
fn replace_and_repair(world: &mut World) -> (BTreeSet<NodeId>, Duration) {
    fill(world);
    let lost = id_of(world, "n1");
    world.power_loss("n1");
    world.replace_disk("n1");
    world.restart("n1");
    wait_for(world, "repair begins", |layout| layout.moves() > 0);
    let mut receivers = BTreeSet::new();
    let took = wait_for(world, "redundancy returns", |layout| {
        for place in layout.partitions.iter().filter(|place| place.replicas.contains(&lost)) {
            receivers.extend(place.goal().iter().filter(|node| !place.replicas.contains(node)));
        }
        !layout.held().contains_key(&lost)
    });
    (receivers, took)
}

scenario!(
    a_slow_replacement_is_filled_after_the_other_disks_have_repaired,
    options(Duration::from_secs(10)),
    |world| {
        let (receivers, took) = replace_and_repair(world);
        let new = id_of(world, "n1");
        assert_eq!(receivers.len(), NODES - 1);
        assert!(!receivers.contains(&new));
        assert!(took < Duration::from_secs(10), "{took:?}");
        assert!(world.layout().unwrap().moves() > 0, "the cluster looked settled with an empty disk");
        wait_for(world, "the new disk is filled", |layout| layout.moves() == 0);
        assert_eq!(world.layout().unwrap().held()[&new].iter().count(), usize::from(Partition::COUNT) / 2);
    }
);

scenario!(a_quick_replacement_is_filled_directly, options(Duration::from_secs(60)), |world| {
    let (receivers, took) = replace_and_repair(world);
    assert_eq!(receivers, BTreeSet::from([id_of(world, "n1")]));
    assert!(took > Duration::from_secs(10), "{took:?}");
});

scenario!(
    a_disk_that_arrives_during_a_repair_does_not_take_it_over,
    options(Duration::from_secs(5)),
    |world| {
        fill(world);
        let lost = id_of(world, "n1");
        world.power_loss("n1");
        wait_for(world, "repair begins", |layout| layout.moves() > 0);
        world.replace_disk("n1");
        world.restart("n1");
        wait_for(world, "the new disk joins", |layout| layout.nodes.len() > NODES);
        let new = id_of(world, "n1");
        assert!(world.layout().unwrap().held().contains_key(&lost), "the repair was over too soon");
        wait_for(world, "redundancy returns", |layout| {
            let is_degraded = layout.held().contains_key(&lost);
            assert!(
                !is_degraded || Partition::all().all(|partition| !layout.goal_of(partition).contains(&new))
            );
            !is_degraded
        });
        wait_for(world, "the new disk is filled", |layout| {
            layout.moves() == 0 && layout.held().contains_key(&new)
        });
    }
);
