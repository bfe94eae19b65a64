//! A replica misses the change that moves a version to another register, and then catches up. It has the version's last intact copy.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{DeleteOptions, GetOptions, Purge, PutOptions};
use sim::{World, WorldOptions, scenario};

const BUCKET: &str = "versioned";
const KEY: &str = "key";
const SMALL_BYTES: usize = 3_000;
const LARGE_BYTES: usize = (1 << 20) + 1_000;
const FILL: u8 = 0x5a;
/// Well over the time for which a replaced file stays.
const OUTAGE: Duration = Duration::from_secs(200);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Missed {
    Overwrite,
    Delete,
    Undelete,
}

fn options() -> WorldOptions {
    WorldOptions { upload_expiry: Duration::from_secs(3600), ..WorldOptions::default() }
}

scenario!(a_small_version_survives_a_missed_overwrite, options(), |world| {
    lose_the_other_copies(world, Missed::Overwrite, SMALL_BYTES);
});

scenario!(a_large_version_survives_a_missed_overwrite, options(), |world| {
    lose_the_other_copies(world, Missed::Overwrite, LARGE_BYTES);
});

scenario!(a_small_version_survives_a_missed_delete, options(), |world| {
    lose_the_other_copies(world, Missed::Delete, SMALL_BYTES);
});

scenario!(a_small_version_survives_a_missed_undelete, options(), |world| {
    lose_the_other_copies(world, Missed::Undelete, SMALL_BYTES);
});

scenario!(a_large_version_survives_a_missed_undelete, options(), |world| {
    lose_the_other_copies(world, Missed::Undelete, LARGE_BYTES);
});

scenario!(an_object_from_before_versioning_survives_a_missed_undelete, options(), |world| {
    world.wait_whole();
    put(world, SMALL_BYTES);
    configure(world, "versioning = true");
    change(world, Missed::Delete);
    miss_and_lose_the_other_copies(world, &[Missed::Undelete], "null".to_owned(), SMALL_BYTES);
});

// The undelete leaves it as the only version, and the overwrite then keeps it as number 0.
scenario!(a_null_version_survives_a_missed_change_of_its_number, options(), |world| {
    let first = put_version(world, 10);
    configure(world, "versioning = \"suspended\"");
    put(world, SMALL_BYTES);
    configure(world, "versioning = true");
    change(world, Missed::Delete);
    world.call("c0", async move |client| {
        client.raw().purge(BUCKET, KEY, Purge::Version(&first), Default::default()).await.unwrap();
    });
    miss_and_lose_the_other_copies(
        world,
        &[Missed::Undelete, Missed::Overwrite],
        "null".to_owned(),
        SMALL_BYTES,
    );
});

scenario!(a_small_null_version_is_not_mistaken_for_an_earlier_one, options(), |world| {
    renumber_beside_an_earlier_null_copy(world, SMALL_BYTES);
});

scenario!(a_large_null_version_is_not_mistaken_for_an_earlier_one, options(), |world| {
    renumber_beside_an_earlier_null_copy(world, LARGE_BYTES);
});

scenario!(
    a_version_survives_that_only_a_side_register_knew,
    WorldOptions { copy_rate: Some(1 << 18), ..options() },
    |world| {
        get_a_side_register_first(world, SMALL_BYTES);
    }
);

scenario!(
    a_renumbered_null_version_survives_that_only_a_side_register_knew,
    WorldOptions { copy_rate: Some(1 << 18), ..options() },
    |world| {
        let first = put_version(world, 10);
        world.wait_whole();
        world.kill("n1");
        configure(world, "versioning = \"suspended\"");
        put_on_n0(world, FILL, SMALL_BYTES);
        configure(world, "versioning = true");
        change(world, Missed::Delete);
        let newer = put_on_n0(world, 1, 8 << 20);
        copy_only_the_side_registers(world);
        // The unfinished copy of that large body would count as a leak.
        for name in world.disk("n1").upload_files().into_keys() {
            world.disk("n1").erase_upload(&name);
        }
        purge(world, first);
        purge(world, newer);
        change(world, Missed::Undelete);
        change(world, Missed::Overwrite);
        catch_up_with_the_last_copy(world, "null".to_owned(), SMALL_BYTES);
    }
);

scenario!(
    a_small_version_survives_the_slow_copy_of_its_successor,
    WorldOptions { copy_rate: Some(1 << 18), ..options() },
    |world| {
        world.wait_whole();
        put(world, SMALL_BYTES);
        world.wait_whole();
        world.kill("n1");
        configure(world, "versioning = true");
        put_on_n0(world, 1, 12 << 20);
        // They fill the page of the key's record, so that its side register is copied only afterwards.
        world.call("c0", async |client| {
            let client = client.only("n0");
            for number in 0..1_100 {
                client.put("work", &number.to_string(), "tiny", PutOptions::default()).await.unwrap();
            }
        });
        restart_with_the_last_copy(world, "null".to_owned(), SMALL_BYTES);
    }
);

scenario!(a_replica_that_keeps_up_sets_nothing_aside, options(), |world| {
    put_version(world, SMALL_BYTES);
    for missed in [Missed::Overwrite, Missed::Delete, Missed::Undelete] {
        change(world, missed);
    }
    world.run_for(Duration::from_secs(20));
    assert!(world.nodes().iter().all(|node| world.disk(node).upload_files().is_empty()));
});

fn lose_the_other_copies(world: &mut World, missed: Missed, bytes: usize) {
    let id = put_version(world, bytes);
    if missed == Missed::Undelete {
        change(world, Missed::Delete);
    }
    miss_and_lose_the_other_copies(world, &[missed], id, bytes);
}

/// n1 gets a new `null` version, but not the collection of the earlier one's copy at number 0. It then misses that the new one
/// becomes number 0.
fn renumber_beside_an_earlier_null_copy(world: &mut World, bytes: usize) {
    world.wait_whole();
    put(world, 10);
    let second = put_version(world, 20);
    configure(world, "versioning = \"suspended\"");
    world.wait_whole();
    world.kill("n1");
    world.call("c0", async move |client| {
        client.only("n0").put(BUCKET, KEY, vec![FILL; bytes], PutOptions::default()).await.unwrap();
    });
    world.run_for(Duration::from_secs(30));
    world.kill("n2");
    world.restart("n1");
    world.call("c0", async |client| client.only("n0").get(BUCKET, KEY, GetOptions::default()).await.unwrap());
    world.kill("n1");
    world.restart("n2");
    world.run_for(Duration::from_secs(10));

    configure(world, "versioning = true");
    change(world, Missed::Delete);
    world.call("c0", async move |client| {
        client.only("n0").purge(BUCKET, KEY, Purge::Version(&second), Default::default()).await.unwrap();
    });
    change(world, Missed::Undelete);
    change(world, Missed::Overwrite);
    catch_up_with_the_last_copy(world, "null".to_owned(), bytes);
}

/// n1 gets a version's copy, but no record of the key that knows of that version. The version then becomes current, and its copy is collected.
fn get_a_side_register_first(world: &mut World, bytes: usize) {
    put_version(world, 10);
    world.wait_whole();
    world.kill("n1");
    let id = put_on_n0(world, FILL, bytes);
    let newer = put_on_n0(world, 1, 8 << 20);
    copy_only_the_side_registers(world);
    purge(world, newer);
    restart_with_the_last_copy(world, id, bytes);
}

/// Begins while n1 is down. It catches up undisturbed.
fn restart_with_the_last_copy(world: &mut World, id: String, bytes: usize) {
    world.run_for(Duration::from_secs(30));
    world.ask_to_stop("n2");
    world.ask_to_stop("n0");
    world.run_for(Duration::from_secs(10));
    corrupt(world, "n0");
    corrupt(world, "n2");
    world.heal_all();
    world.run_for(OUTAGE);
    let got = world.call("c0", async move |client| {
        client.only("n0").get_version(BUCKET, KEY, &id, GetOptions::default()).await
    });
    assert!(got.unwrap().body == vec![FILL; bytes]);
}

/// Runs n1 for a while. The key's record waits for its large body, which takes half a minute.
fn copy_only_the_side_registers(world: &mut World) {
    world.restart("n1");
    world.run_for(Duration::from_secs(10));
    world.kill("n1");
    let files = world.disk("n1").contents();
    assert!(files.values().any(|file| memchr::memmem::find(file, &[FILL; 400]).is_some()));
}

/// Returns the version's id.
fn put_on_n0(world: &mut World, fill: u8, bytes: usize) -> String {
    world.call("c0", async move |client| {
        let client = client.only("n0");
        client.put(BUCKET, KEY, vec![fill; bytes], PutOptions::default()).await.unwrap();
        client.versions(BUCKET, KEY).try_next().await.unwrap().unwrap().version_id
    })
}

fn purge(world: &mut World, id: String) {
    world.call("c0", async move |client| {
        client.only("n0").purge(BUCKET, KEY, Purge::Version(&id), Default::default()).await.unwrap();
    });
}

fn miss_and_lose_the_other_copies(world: &mut World, missed: &[Missed], id: String, bytes: usize) {
    world.wait_whole();
    world.kill("n1");
    missed.iter().for_each(|missed| change(world, *missed));
    catch_up_with_the_last_copy(world, id, bytes);
}

/// Begins while n1 is down.
fn catch_up_with_the_last_copy(world: &mut World, id: String, bytes: usize) {
    world.run_for(Duration::from_secs(30));
    world.kill("n2");
    world.ask_to_stop("n0");
    world.run_for(Duration::from_secs(10));
    corrupt(world, "n0");
    world.restart("n0");
    world.run_for(Duration::from_secs(3));

    // This read gives n1 the key's new record. Only one of the two registers has caught up when the outage begins.
    world.restart("n1");
    world.call("c0", async |client| drop(client.only("n0").get(BUCKET, KEY, GetOptions::default()).await));
    world.kill("n0");
    world.run_for(OUTAGE);
    world.power_loss("n1");
    world.restart("n1");
    world.run_for(OUTAGE);

    world.restart("n0");
    world.run_for(Duration::from_secs(30));
    let got = world.call("c0", async move |client| {
        client.only("n0").get_version(BUCKET, KEY, &id, GetOptions::default()).await
    });
    assert!(got.unwrap().body == vec![FILL; bytes]);

    world.run_for(OUTAGE * 4);
    assert_eq!(world.disk("n1").upload_files().len(), usize::from(bytes == LARGE_BYTES), "a file stays");
}

/// Returns the version's id.
fn put_version(world: &mut World, bytes: usize) -> String {
    world.wait_whole();
    configure(world, "versioning = true");
    put(world, bytes);
    world.call("c0", async |client| {
        client.raw().versions(BUCKET, KEY).try_next().await.unwrap().unwrap().version_id
    })
}

fn put(world: &mut World, bytes: usize) {
    world.call("c0", async move |client| {
        client.raw().put(BUCKET, KEY, vec![FILL; bytes], PutOptions::default()).await.unwrap();
    });
}

fn configure(world: &mut World, settings: &'static str) {
    world.call("c0", async move |client| client.raw().configure_bucket(BUCKET, settings).await.unwrap());
    world.run_for(Duration::from_secs(3));
}

fn change(world: &mut World, change: Missed) {
    world.call("c0", async move |client| {
        let client = client.only("n0");
        match change {
            Missed::Overwrite => drop(client.put(BUCKET, KEY, "newer", PutOptions::default()).await.unwrap()),
            Missed::Delete => drop(client.delete(BUCKET, KEY, DeleteOptions::default()).await.unwrap()),
            Missed::Undelete => drop(client.undelete(BUCKET, KEY, Default::default()).await.unwrap()),
        }
    });
}

/// Corrupts every copy of the body on a node.
fn corrupt(world: &World, node: &str) {
    let disk = world.disk(node);
    let segments = disk.files().into_iter().filter(|path| path.starts_with("wal/"));
    for file in segments.chain(disk.upload_files().into_values()) {
        disk.edit(&file, |bytes| {
            let starts = Vec::from_iter(memchr::memmem::find_iter(bytes, &[FILL; SMALL_BYTES]));
            starts.into_iter().for_each(|at| bytes[at + 100..at + 200].fill(0));
        });
    }
}
