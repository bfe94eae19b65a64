//! A replica that has lost records gets them back from the others: also where one other copy is all there is, or while its
//! partitions' move ends. Who has learnt of that gives up what it held, and its word that there is nothing does not count.

use std::time::Duration;

use holdfast::{Condition, LayoutChange};
use node::engine::Patience;
use sim::trace::Trace;
use sim::{World, WorldOptions, isolate, scenario};

use crate::coded_clusters::{change, coded, id_of};

const KEYS: usize = 300;
const BLOCK_BYTES: usize = 4096;
/// Each has the move end at another moment: `HOLDFAST_SIM_SEEDS=0..120` sweeps over five seconds.
const SEEDS: u64 = 4;
const APART: Duration = Duration::from_millis(40);

fn keys(kind: &str) -> Vec<String> {
    (0..KEYS).map(|number| format!("{kind}-{number:03}")).collect()
}

#[test]
fn what_is_lost_comes_back_from_those_who_have_it() {
    let test = concat!(module_path!(), "::what_is_lost_comes_back_from_those_who_have_it");
    isolate::sweep(test, 0..SEEDS, 1, seed);
}

fn seed(seed: u64, trace: Trace) {
    let options = WorldOptions { nodes: 5, ..WorldOptions::default() };
    let mut world = World::new(seed, &options, trace);
    world.wait_whole();
    write_all(&mut world);
    let status = world.call("c0", |client| async move { client.raw().cluster_status().await.unwrap() });
    world.run_for(Duration::from_secs(10));
    let drained = status.nodes.iter().filter(|node| ["zone-0", "zone-1"].contains(&node.zone.as_str()));
    let drain = LayoutChange { drain: drained.map(|node| node.node_id).collect(), ..LayoutChange::default() };
    world.call("c0", move |client| async move { client.raw().change_layout(&drain).await.unwrap() });
    world.run_for(Duration::from_millis(100));
    world.stop_registry();
    // Everything is copied, and nobody can say so.
    world.run_for(Duration::from_secs(10));
    damage(&mut world, "n2");
    world.cut("n2", "registry");
    for node in ["n0", "n1"] {
        world.slow_down("n2", node, Duration::from_millis(400));
    }
    world.run_for(APART * u32::try_from(seed).unwrap());
    world.end_moves();
    world.start_registry();
    world.disk("n2").stall(Duration::from_secs(2));
    world.run_for(Duration::from_secs(5));
    world.heal_all();
    assert!(world.becomes_whole(Duration::from_secs(180)), "what damage has taken is not back");
    read_all(&mut world);
    world.finish();
}

scenario!(one_other_copy_is_enough, WorldOptions { nodes: 2, ..WorldOptions::default() }, |world| {
    world.wait_whole();
    write_all(world);
    world.run_for(Duration::from_secs(10));
    damage(world, "n0");
    // Through both, at once.
    read_all(world);
    assert!(world.becomes_whole(Duration::from_secs(60)), "what damage has taken is not back");
    read_all(world);
    // From the one that had lost them.
    world.kill("n1");
    assert_eq!(world.lacking_record("n0", &keys("key")), None);
    world.restart("n1");
});

// The third copy is gone for good. Where the planner has found it out, the partitions move while that is settled.
scenario!(what_nobody_else_can_tell_is_given_up_where_it_may_be, lost_for_good(), |world| {
    world.wait_whole();
    write_all(world);
    world.run_for(Duration::from_secs(10));
    world.kill("n1");
    damage(world, "n0");
    world.run_for(Duration::from_secs(20));
    world.start_with_accept_loss("n0");
    world.kill("n0");
    world.restart("n0");
    world.run_for(Duration::from_secs(60));
    read_all(world);
    assert_eq!(world.lacking_record("n0", &keys("key")), None);
});

// Only these two hold the late keys, and one has lost all, the other only early ones.
scenario!(who_has_lost_something_still_tells_the_rest, WorldOptions::default(), |world| {
    world.wait_whole();
    write_all(world);
    world.run_for(Duration::from_secs(10));
    world.kill("n2");
    write(world, "late");
    world.run_for(Duration::from_secs(10));
    world.kill("n0");
    // Leaves only: what is above them has other keys.
    flip(world, "n1", "key-000");
    world.kill("n1");
    flip(world, "n0", "");
    world.start_with_accept_loss("n0");
    for node in ["n0", "n1", "n2"] {
        world.restart(node);
    }
    world.run_for(Duration::from_secs(60));
    read(world, "late");
    assert_eq!(world.lacking_record("n0", &keys("late")), None);
});

// As when a machine's SSD fails, which had the indexes of two replicas of each partition.
scenario!(two_replicas_of_a_coded_partition_lose_their_indexes_together, coded("4+2", 6), |world| {
    const LARGE_BYTES: usize = (1 << 20) + 1_000;
    world.wait_whole();
    write_all(world);
    world.call("c0", async |client| client.put("large", Condition::Always, LARGE_BYTES).await.unwrap());
    world.run_for(Duration::from_secs(10));
    for node in ["n0", "n1"] {
        world.kill(node);
        world.expect_misreading(node);
        world.disk(node).edit("heads.redb", |bytes| bytes[..BLOCK_BYTES].fill(1));
    }
    // A voter that is down may be a candidate, so the two wait for it.
    world.kill("n5");
    for node in ["n0", "n1"] {
        world.restart(node);
    }
    world.run_for(Duration::from_secs(10));
    let status = world.call("c0", async |client| client.only("n2").wire_status(None).await.unwrap().1);
    assert_eq!(status.partitions.unwrap().unavailable, 1024);
    assert!(status.risks.iter().all(|risk| risk.partitions == 1024), "{:?}", status.risks);

    world.restart("n5");
    assert!(world.becomes_whole(Duration::from_secs(120)), "what damage has taken is not back");
    for node in ["n0", "n1"] {
        assert_eq!(world.lacking_record(node, &keys("key")), None);
    }
    for node in ["n4", "n5"] {
        world.kill(node);
    }
    world.run_for(Duration::from_secs(2));
    read_all(world);
    world.call("c0", async |client| client.get("large").await.unwrap().unwrap());
    world.heal_all();
});

scenario!(a_lost_promise_is_recovered_without_a_voter_that_is_declared_lost, coded("4+2", 6), |world| {
    world.wait_whole();
    write_all(world);
    world.run_for(Duration::from_secs(10));
    let dead = id_of(world, "n5");
    world.kill("n0");
    world.expect_misreading("n0");
    world.disk("n0").edit("heads.redb", |bytes| bytes[..BLOCK_BYTES].fill(1));
    world.replace_disk("n5");
    for node in ["n0", "n5"] {
        world.restart(node);
    }
    world.run_for(Duration::from_secs(20));
    change(world, LayoutChange { lost: vec![dead], ..LayoutChange::default() }, None).unwrap();
    assert!(world.becomes_whole(Duration::from_secs(200)), "what damage has taken is not back");
    assert_eq!(world.lacking_record("n0", &keys("key")), None);
    read_all(world);
});

// Neither can list these keys for the other, and four replicas can.
scenario!(two_replicas_of_a_coded_partition_lose_the_same_records, coded("4+2", 6), |world| {
    world.wait_whole();
    write_all(world);
    world.run_for(Duration::from_secs(10));
    for node in ["n0", "n1"] {
        damage(world, node);
    }
    assert!(world.becomes_whole(Duration::from_secs(120)), "what damage has taken is not back");
    for node in ["n0", "n1"] {
        assert_eq!(world.lacking_record(node, &keys("key")), None);
    }
});

// That was for the damage before the start.
scenario!(later_damage_is_not_given_up_with_what_was_given_up_before, WorldOptions::default(), |world| {
    world.wait_whole();
    write_all(world);
    world.run_for(Duration::from_secs(10));
    world.start_with_accept_loss("n0");
    damage(world, "n0");
    assert!(world.becomes_whole(Duration::from_secs(60)), "what damage has taken is not back");
    world.kill("n2");
    flip(world, "n0", "key-");
    // Until it is found, and records may be mended again.
    world.run_for(Duration::from_secs(1_200));
    assert!(world.lacking_record("n0", &keys("key")).is_some(), "it is not lost, or was given up");
    world.restart("n2");
    assert!(world.becomes_whole(Duration::from_secs(60)), "what damage has taken is not back");
    read_all(world);
});

// The damaged file and all that was in it do not fit together.
scenario!(everything_comes_back_to_a_disk_with_little_room, WorldOptions::default(), |world| {
    world.wait_whole();
    world.call("c0", |client| async move {
        for key in keys("key") {
            client.put(&key, Condition::Always, 20_000).await.unwrap();
        }
    });
    world.run_for(Duration::from_secs(10));
    world.kill("n0");
    world.expect_misreading("n0");
    let disk = world.disk("n0");
    disk.set_capacity(Some(disk.used() * 3 / 2));
    disk.edit("heads.redb", |bytes| bytes[..BLOCK_BYTES].fill(1));
    world.restart("n0");
    assert!(world.becomes_whole(Duration::from_secs(120)), "what damage has taken is not back");
    assert_eq!(world.lacking_record("n0", &keys("key")), None);
});

fn lost_for_good() -> WorldOptions {
    let patience = Patience { out_after: Duration::from_secs(5), ..WorldOptions::default().patience };
    WorldOptions { nodes: 4, patience, ..WorldOptions::default() }
}

fn write_all(world: &mut World) {
    write(world, "key");
}

fn write(world: &mut World, kind: &str) {
    let keys = keys(kind);
    world.call("c0", |client| async move {
        for key in keys {
            client.put(&key, Condition::Always, 100).await.unwrap();
        }
    });
}

fn read_all(world: &mut World) {
    read(world, "key");
}

fn read(world: &mut World, kind: &str) {
    let keys = keys(kind);
    world.call("c0", |client| async move {
        for key in keys {
            assert!(client.get(&key).await.unwrap().is_some(), "{key} is gone");
        }
    });
}

/// Of every block of records that the node has on its disk some bits flip, and the node starts again.
fn damage(world: &mut World, node: &str) {
    flip(world, node, "key-");
    world.kill(node);
    world.restart(node);
}

/// Bits flip in every block that the node has on its disk and in which this text is.
fn flip(world: &mut World, node: &str, text: &str) {
    world.expect_misreading(node);
    world.disk(node).edit("heads.redb", |bytes| {
        for block in bytes.chunks_mut(BLOCK_BYTES).skip(1) {
            if text.is_empty() || block.windows(text.len()).any(|part| part == text.as_bytes()) {
                block[BLOCK_BYTES / 2] ^= 0b11;
            }
        }
    });
}
