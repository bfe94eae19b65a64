//! A scrub that is asked for has no such excuse: from the moment of the harm on it never says sound while anything is
//! missing, and it does say so within a minute of the last repair. The nodes' own rounds are ten hours apart here.
//!
//! `HOLDFAST_SIM_SEEDS=0..250 cargo test -p sim --test integration no_scrub_says_sound -- --nocapture`: 10,000 harms.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast::{Condition, Scrub, ScrubStage, ScrubStatus, Version};
use sim::{World, WorldOptions, isolate, scenario};

use super::{ASK_EVERY, HARMS, KEYS, LARGE_BYTES, MENDS_EVERY, REPAIRED_WITHIN, UNMENDED, WHOLE_WITHIN};
use super::{harm, harm_and_watch, lacking_record, write};

pub(super) fn options() -> WorldOptions {
    WorldOptions { upload_expiry: Duration::from_secs(3600), ..WorldOptions::default() }
}

#[test]
fn no_scrub_says_sound_while_something_is_missing() {
    let test = concat!(module_path!(), "::no_scrub_says_sound_while_something_is_missing");
    let seeds = isolate::sweep(test, 0..1, 0, |seed, trace| {
        harm_and_watch(World::new(seed, &options(), trace), |world, node, _, versions| {
            watch(world, node, versions)
        });
    });
    println!("{} harms", seeds * HARMS as u64);
}

/// Asks for a scrub at once, and looks at the harmed node's disk until it is sound. Answers whether anything was missing.
fn watch(world: &mut World, node: &str, versions: &BTreeMap<String, Version>) -> bool {
    let lack = |world: &World| lacking_record(world, node, versions).or_else(|| world.lacking_bytes());
    let (harmed, was_missed, scrub) = (world.now(), lack(world).is_some(), begin(world));
    let (mut broken, mut put_off) = (harmed, harmed);
    loop {
        let status = ask(world, &scrub);
        let (now, since) = (world.now(), world.now() - harmed);
        if status.as_ref().is_some_and(|status| status.is_sound) {
            assert_eq!(lack(world), None, "a scrub says sound {since:?} after the harm");
            return was_missed;
        }
        let waits = world.disk(node).files().iter().any(|file| file == UNMENDED);
        if waits {
            assert!(
                since <= MENDS_EVERY + REPAIRED_WITHIN,
                "{node} has not mended its records after {since:?}"
            );
            (broken, put_off) = (now, now);
        } else if let Some(lack) = lack(world) {
            assert!(now - put_off <= REPAIRED_WITHIN, "{since:?} after the harm {lack}");
            broken = now;
        }
        assert!(now - broken <= WHOLE_WITHIN, "{:?} after the repair: {status:?}", now - broken);
        world.run_for(if waits { 4 * ASK_EVERY } else { ASK_EVERY });
    }
}

fn begin(world: &mut World) -> Scrub {
    world.call("c0", async |client| client.raw().scrub())
}

fn ask(world: &mut World, scrub: &Scrub) -> Option<ScrubStatus> {
    let scrub = scrub.clone();
    world.call("c0", async move |_| scrub.ask().await.ok())
}

/// The first verdict, or how it is after a minute. `meanwhile` is done between the questions.
fn verdict(world: &mut World, scrub: &Scrub, mut meanwhile: impl FnMut(&mut World)) -> ScrubStatus {
    let limit = world.now() + WHOLE_WITHIN;
    loop {
        if let Some(status) = ask(world, scrub).filter(|status| status.is_sound || world.now() >= limit) {
            return status;
        }
        meanwhile(world);
        world.run_for(ASK_EVERY);
    }
}

fn stages(status: &ScrubStatus) -> Vec<ScrubStage> {
    status.nodes.iter().map(|node| node.stage).collect()
}

/// Stores one large object, and answers its file's name, which is the same on all nodes.
fn put_large(world: &mut World) -> String {
    world.wait_whole();
    world.call("c0", async |client| client.put("large", Condition::Always, LARGE_BYTES).await.unwrap());
    world.run_for(Duration::from_secs(1));
    world.disk("n0").upload_files().into_keys().next().unwrap()
}

fn flip(world: &mut World, node: &str, file: &str) {
    let disk = world.disk(node);
    disk.edit(&disk.upload_path(file), |bytes| bytes[100] ^= 1);
}

// Writes that go on keep a short log from being checkpointed, and digests from being the same.
scenario!(a_scrub_reads_what_only_the_log_names_while_clients_write, options(), |world| {
    let file = put_large(world);
    flip(world, "n1", &file);
    let scrub = begin(world);
    let status = verdict(world, &scrub, |world| drop(write(world, vec![1])));
    assert!(status.is_sound, "{status:?}");
    assert_eq!(world.lacking_bytes(), None);
    assert_eq!(status.nodes.iter().filter_map(|node| node.damage_found).sum::<u64>(), 1);
});

scenario!(a_scrub_is_not_sound_while_no_copy_is_right, options(), |world| {
    let file = put_large(world);
    world.nodes().iter().for_each(|node| flip(world, node, &file));
    let scrub = begin(world);
    assert_eq!(stages(&verdict(world, &scrub, |_| {})), [ScrubStage::Repairing; 3]);
    flip(world, "n2", &file);
    assert!(verdict(world, &scrub, |_| {}).is_sound);
    assert_eq!(world.lacking_bytes(), None);
});

scenario!(a_scrub_waits_for_a_node_that_is_away_and_each_request_has_a_look_of_its_own, options(), |world| {
    let file = put_large(world);
    world.kill("n1");
    let versions = write(world, (1..KEYS / 10).collect());
    let first = begin(world);
    let status = verdict(world, &first, |_| {});
    assert!(!status.is_sound && stages(&status).contains(&ScrubStage::Unknown), "{status:?}");
    world.restart("n1");
    assert!(verdict(world, &first, |_| {}).is_sound);
    assert_eq!(lacking_record(world, "n1", &versions), None);

    flip(world, "n0", &file);
    let second = begin(world);
    // Two operators do not keep each other from ending.
    assert!(verdict(world, &second, |world| drop(ask(world, &first))).is_sound);
    assert_eq!(world.lacking_bytes(), None);
});

// It takes the bytes that it has hashed as they came for right, when the record comes at last.
scenario!(a_scrub_reads_the_file_of_a_record_that_it_has_had_to_fetch, options(), |world| {
    world.wait_whole();
    let put =
        world.spawn("c0", async |client| client.put("large", Condition::Always, LARGE_BYTES).await.unwrap());
    let disk = world.disk("n1");
    let file = loop {
        match harm::files(&disk).pop() {
            Some(file) => break file,
            None => world.step(),
        }
    };
    world.isolate("n1", &["c0"]);
    world.wait(put);
    world.run_for(WHOLE_WITHIN);
    assert!(world.lacking_record("n1", &["large".to_owned()]).is_some());
    disk.edit(&file, |bytes| *bytes.last_mut().expect("a chunk has come") ^= 1);
    let scrub = world.call("c0", async |client| client.only("n1").scrub());
    assert!(!verdict(world, &scrub, |_| {}).is_sound);
    world.rejoin("n1");
    assert!(verdict(world, &scrub, |_| {}).is_sound);
    assert_eq!(world.lacking_bytes(), None);
});

// Readers are given what the system has in memory, and notice nothing.
scenario!(a_scrub_reads_the_disk_and_not_the_page_cache, options(), |world| {
    let name = put_large(world);
    // Until it is in its bin.
    world.run_for(Duration::from_secs(15));
    let disk = world.disk("n1");
    let file = disk.upload_path(&name);
    let sound = disk.durable(&file).unwrap();
    // In each chunk, in the hash of each, in the root, and in what says whose they are.
    for at in [0, LARGE_BYTES - 1, LARGE_BYTES, LARGE_BYTES + 32, LARGE_BYTES + 64, sound.len() - 1] {
        disk.rot_behind_cache(&file, at);
        let scrub = begin(world);
        assert!(verdict(world, &scrub, |_| {}).is_sound);
        assert!(disk.durable(&file).unwrap() == sound, "byte {at} of {} is still wrong", sound.len());
    }
});
