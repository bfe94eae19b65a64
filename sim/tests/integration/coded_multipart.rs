//! A completion in a coded partition links the parts' shards where it can, and copies the bytes where it cannot.

use std::time::Duration;

use holdfast::{DeleteOptions, LayoutChange};
use http::Request;
use sim::{World, scenario};

use crate::coded_clusters::{Files, change, coded, settle};
use crate::multipart_completes_once::{
    BUCKET, Upload, assert_refused, assert_stored, begin, begin_now, complete, outcome, wait_until_freed,
};

const MIB: usize = 1 << 20;
const SECOND: Duration = Duration::from_secs(1);

scenario!(a_completion_writes_no_piece_again, coded("4+2", 6), |world| {
    let upload = begin(world, vec![5 * MIB, 5 * MIB, 1_000]);
    world.run_for(5 * SECOND);
    let used = |world: &World| world.nodes().iter().map(|node| world.disk(node).used()).sum::<usize>();
    let before = used(world);
    complete(world, &upload);
    assert!(used(world) < before + MIB, "{} bytes were stored", used(world) - before);
    settle(world, Files { copies: 0, shards: 6 });
    assert_eq!(joined_shards(world), 6);
    for node in ["n1", "n4"] {
        world.power_loss(node);
    }
    world.run_for(2 * SECOND);
    assert_stored(world, &upload);
    world.heal_all();
    world.wait_whole();
    let delete =
        async |client: sim::SimClient| client.raw().delete(BUCKET, "key", DeleteOptions::default()).await;
    world.call("c0", delete).unwrap();
    wait_until_freed(world);
});

// The parts have full copies on two nodes, and the restarts take their hashes.
scenario!(parts_from_an_outage_are_joined_as_shards, coded("2+1", 3), |world| {
    world.wait_whole();
    let upload = begin_without("n2", world, vec![5 * MIB, MIB + 7]);
    world.kill("n1");
    world.heal_all();
    world.run_for(2 * SECOND);
    complete(world, &upload);
    settle(world, Files { copies: 0, shards: 3 });
    assert_eq!(joined_shards(world), 3);
    assert_stored(world, &upload);
});

scenario!(unaligned_parts_are_copied, coded("2+1", 3), |world| {
    let upload = begin(world, vec![5 * MIB + 7, 1_000]);
    complete(world, &upload);
    settle(world, Files { copies: 0, shards: 3 });
    assert_eq!(joined_shards(world), 0);
    assert_stored(world, &upload);
});

scenario!(a_corrupt_piece_of_a_part_is_repaired_first, coded("2+1", 3), |world| {
    let upload = begin_with_corrupt_pieces(world, &["n1"]);
    complete(world, &upload);
    settle(world, Files { copies: 0, shards: 3 });
    world.kill("n2");
    world.run_for(2 * SECOND);
    assert_stored(world, &upload);
});

scenario!(an_undecodable_part_is_refused, coded("2+1", 3), |world| {
    let upload = begin_with_corrupt_pieces(world, &["n1", "n2"]);
    assert_refused(world, upload);
});

scenario!(a_joined_shard_is_repaired_and_converted, coded("2+1", 3), |world| {
    let upload = begin(world, vec![5 * MIB, 1_000]);
    complete(world, &upload);
    settle(world, Files { copies: 0, shards: 3 });
    // Each node loses another frame, so every get needs them all.
    for (node, frame) in world.nodes().into_iter().zip(0..) {
        let disk = world.disk(&node);
        let links =
            disk.files().into_iter().filter(|file| file.contains("-shard.") && !file.ends_with(".joined"));
        let link = links.max_by_key(|link| disk.durable(link).unwrap().len()).unwrap();
        disk.edit(&link, |bytes| bytes[frame * (MIB / 2 + 4096) + 1_000] ^= 1);
    }
    assert_stored(world, &upload);
    change(world, LayoutChange::default(), Some("off")).unwrap();
    settle(world, Files { copies: 3, shards: 0 });
    assert_stored(world, &upload);
});

scenario!(a_completion_survives_power_losses_of_all_voters, coded("2+1", 3), |world| {
    let upload = begin(world, vec![5 * MIB, 1_000]);
    world.run_for(5 * SECOND);
    // Each attempt gets further, until one ends.
    for operations in (1..).step_by(3) {
        let Upload { path, list, .. } = upload.clone();
        world.nodes().iter().for_each(|node| world.disk(node).power_off_in(operations));
        let answer = world.call("c0", async move |client| {
            let head = Request::builder().method("POST").uri(path);
            client.request("n0", head, list, 2 * SECOND).await.as_ref().map(outcome)
        });
        for node in world.nodes() {
            world.power_loss(&node);
            world.restart(&node);
        }
        world.wait_whole();
        assert_eq!([world.lacking_bytes(), world.undecodable_body()], [None, None]);
        if answer.as_deref() == Some("200") {
            break;
        }
        assert!(operations < 80, "{answer:?}");
    }
    assert_stored(world, &upload);
    settle(world, Files { copies: 0, shards: 3 });
});

fn begin_without(node: &str, world: &mut World, sizes: Vec<usize>) -> Upload {
    world.kill(node);
    world.run_for(2 * SECOND);
    begin_now(world, sizes)
}

fn begin_with_corrupt_pieces(world: &mut World, nodes: &[&str]) -> Upload {
    let upload = begin(world, vec![5 * MIB, 1_000]);
    world.run_for(5 * SECOND);
    for node in nodes {
        let disk = world.disk(node);
        let (_, part) = disk.upload_files().pop_first().unwrap();
        disk.edit(&part, |bytes| bytes[MIB + 100_000] ^= 1);
    }
    upload
}

fn joined_shards(world: &World) -> usize {
    let names = world.nodes().into_iter().flat_map(|node| world.disk(&node).upload_files().into_keys());
    names.filter(|name| name.ends_with("-shard.joined")).count()
}
