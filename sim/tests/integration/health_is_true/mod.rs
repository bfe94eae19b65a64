//! Whoever says that all is whole has looked: records and files on a disk are flipped, swapped, dropped and set back.
//!
//! What nobody has read yet nobody can know. So this is what must hold, of every node's word and by what really lies
//! on the disk:
//!
//! * From one round of the scrub after a harm on, and the moment that it takes to tell the others, nobody says that all
//!   is whole while anything is missing. For files that round may be the first of a node that has started again to
//!   mend records. No time at all for writes that a node has missed: it need not read anything to know.
//! * What is found is repaired within a minute, but that a running node mends records only every ten minutes.
//! * Within a minute of the last repair, every node says that all is whole.
//!
//! `HOLDFAST_SIM_SEEDS=0..250 cargo test -p sim --test integration nobody_says_whole -- --nocapture`: 10,000 harms.
//! [`on_demand`] does the same to a scrub that is asked for.

mod harm;
mod on_demand;
mod zones;

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast::{Condition, Version};
use sim::random::Random;
use sim::{World, WorldOptions, isolate, scenario};

/// Some are kept within their heads, some beside them.
const SIZES: [usize; 7] = [0, 100, 300, 700, 900, 2_000, 5_000];
/// And one of so many in a file.
const LARGE_ONE_IN: usize = 40;
const LARGE_BYTES: usize = (1 << 20) + 1_000;
const KEYS: usize = 160;
/// Of each seed, exactly; and at most at a time.
const HARMS: usize = 40;
const HARMS_AT_ONCE: usize = 8;
/// A node reads everything so often here: ten times what uploads are kept for.
const SCRUB_EVERY: Duration = Duration::from_secs(10);
/// With the round itself, and until the others have heard of it.
const FOUND_WITHIN: Duration = SCRUB_EVERY.saturating_add(Duration::from_secs(2));
const REPAIRED_WITHIN: Duration = Duration::from_secs(60);
const WHOLE_WITHIN: Duration = Duration::from_secs(60);
/// A node that has mended records waits so long before it does so again, and has a file that says so.
const MENDS_EVERY: Duration = Duration::from_secs(600);
const UNMENDED: &str = "unmended";
/// What is in the log comes into the file of records meanwhile.
const CHECKPOINTED: Duration = Duration::from_secs(6);
const ASK_EVERY: Duration = Duration::from_millis(500);

fn key(number: usize) -> String {
    format!("key-{number:03}")
}

fn options() -> WorldOptions {
    WorldOptions { upload_expiry: SCRUB_EVERY / 10, ..WorldOptions::default() }
}

#[test]
fn nobody_says_whole_while_something_is_missing() {
    let test = concat!(module_path!(), "::nobody_says_whole_while_something_is_missing");
    let seeds = isolate::sweep(test, 0..1, 0, |seed, trace| {
        harm_and_watch(World::new(seed, &options(), trace), watch);
    });
    println!("{} harms", seeds * HARMS as u64);
}

/// `watch`: as [`watch`].
fn harm_and_watch(
    mut world: World,
    watch: fn(&mut World, &str, Duration, &BTreeMap<String, Version>) -> bool,
) {
    world.wait_whole();
    let mut versions = write(&mut world, (0..KEYS).collect());
    world.run_for(CHECKPOINTED);
    let mut random = world.random("harms");
    let (mut harms, mut was_missed) = (0, false);
    while harms < HARMS {
        let node = random.pick(&world.nodes());
        let count = (1 + random.index(HARMS_AT_ONCE)).min(HARMS - harms);
        let unseen = harm(&mut world, &node, count, &mut versions, &mut random);
        harms += count;
        was_missed |= watch(&mut world, &node, unseen, &versions);
    }
    assert!(was_missed, "no harm has taken anything");
    world.finish();
}

fn write(world: &mut World, numbers: Vec<usize>) -> BTreeMap<String, Version> {
    world.call("c0", |client| async move {
        let mut versions = BTreeMap::new();
        for number in numbers {
            let size = if number % LARGE_ONE_IN == 0 { LARGE_BYTES } else { SIZES[number % SIZES.len()] };
            versions.insert(key(number), client.put(&key(number), Condition::Always, size).await.unwrap());
        }
        versions
    })
}

/// So many small objects, no two the same.
fn some_keys(count: usize, random: &mut Random) -> Vec<usize> {
    let mut small: Vec<_> = (0..KEYS).filter(|number| number % LARGE_ONE_IN != 0).collect();
    (0..count).map(|_| small.swap_remove(random.index(small.len()))).collect()
}

/// Does so many harms to a node. Answers for how long nobody need know.
fn harm(
    world: &mut World,
    node: &str,
    count: usize,
    versions: &mut BTreeMap<String, Version>,
    random: &mut Random,
) -> Duration {
    let (of_records, of_files) = match random.below(8) {
        0 => {
            world.note(&format!("{node} keeps older versions of {count} records"));
            world.kill(node);
            versions.extend(write(world, some_keys(count, random)));
            world.restart(node);
            return Duration::ZERO;
        }
        1 | 2 => (0, count),
        3 => (count / 2, count - count / 2),
        _ => (count, 0),
    };
    let disk = world.disk(node);
    // Mostly one that has not mended anything in this life: ten minutes of scrubs take their time.
    if of_records > 0 && !random.one_in(8) {
        world.kill(node);
        world.restart(node);
        world.wait_whole();
    }
    let earlier = disk.durable(harm::RECORDS).unwrap();
    versions.extend(write(world, some_keys(HARMS_AT_ONCE, random)));
    // At any moment of the scrub's round.
    world.run_for(CHECKPOINTED + SCRUB_EVERY * u32::try_from(random.below(100)).unwrap() / 100);
    world.note(&format!("{node} has {of_records} harms of records and {of_files} of files"));
    world.expect_misreading(node);
    (0..of_records).for_each(|_| harm::to_records(&disk, &earlier, random));
    harm::to_files(&disk, of_files, random);
    FOUND_WITHIN
}

/// Asks all nodes and looks at the harmed one's disk, until all is whole and is said to be. Answers whether anything
/// was ever missing.
fn watch(world: &mut World, node: &str, unseen: Duration, versions: &BTreeMap<String, Version>) -> bool {
    let harmed = world.now();
    let was_missed = lacking_record(world, node, versions).or_else(|| world.lacking_bytes()).is_some();
    world.run_for(unseen);
    // When there was last something to repair, and when the node last put that off.
    let (mut broken, mut put_off) = (harmed, harmed);
    loop {
        let (now, (whole, uptime)) = (world.now(), ask(world, node));
        let since = now - harmed;
        let waits = world.disk(node).files().iter().any(|file| file == UNMENDED);
        if waits {
            assert!(
                since <= MENDS_EVERY + REPAIRED_WITHIN,
                "{node} has not mended its records after {since:?}"
            );
            (broken, put_off) = (now, now);
        }
        // After they have answered: what is missing now was missing then.
        let lack = (!waits || !whole.is_empty()).then(|| match lacking_record(world, node, versions) {
            Some(lack) => Some((lack, true)),
            None => world.lacking_bytes().map(|lack| (lack, uptime > FOUND_WITHIN)),
        });
        if let Some((lack, was_read)) = lack.flatten() {
            let is_true = whole.is_empty() || !was_read;
            assert!(is_true, "{whole:?} say that all is whole {since:?} after the harm, but {lack}");
            assert!(now - put_off <= REPAIRED_WITHIN, "{since:?} after the harm {lack}");
            broken = now;
        } else if !waits {
            assert!(
                now - broken <= WHOLE_WITHIN,
                "only {whole:?} say whole {:?} after the repair",
                now - broken
            );
            if whole == world.nodes() {
                return was_missed;
            }
        }
        world.run_for(if waits { 4 * ASK_EVERY } else { ASK_EVERY });
    }
}

/// The nodes that say now that all partitions are whole, and for how long the harmed one has been running.
fn ask(world: &mut World, harmed: &str) -> (Vec<String>, Duration) {
    let (nodes, harmed) = (world.nodes(), harmed.to_owned());
    world.call("c0", async move |client| {
        let (mut whole, mut uptime) = (Vec::new(), Duration::MAX);
        for node in nodes {
            let Ok(status) = client.status_of(&node).await else { continue };
            if node == harmed {
                uptime = Duration::from_millis(status.uptime_ms);
            }
            if status.partitions.total > 0 && status.partitions.whole == status.partitions.total {
                whole.push(node);
            }
        }
        (whole, uptime)
    })
}

/// A record that the node lacks of those that were acknowledged, by what lies on its disk.
fn lacking_record(world: &World, node: &str, versions: &BTreeMap<String, Version>) -> Option<String> {
    let found = match world.records_on(node, &Vec::from_iter(versions.keys().cloned())) {
        Ok(found) => found,
        Err(error) => return Some(format!("{node} has no records: {error}")),
    };
    let lacking = versions.iter().find(|(key, version)| found.get(*key) != Some(version));
    lacking.map(|(key, _)| format!("{node} lacks the record of {key}"))
}

// Whoever stops the next node then would take the only copies away.
scenario!(a_node_that_is_back_is_not_whole_before_it_has_what_it_missed, options(), |world| {
    let keys: Vec<String> = (0..KEYS).map(key).collect();
    world.wait_whole();
    world.kill("n1");
    let written = keys.clone();
    world.call("c0", |client| async move {
        for key in written {
            client.put(&key, Condition::Always, 100).await.unwrap();
        }
    });
    world.restart("n1");
    while world.who_says_whole().is_none() {
        world.run_for(Duration::from_millis(20));
    }
    assert_eq!(world.lacking_record("n1", &keys), None);
});

// Its links for bytes are not open yet when it asks first.
scenario!(a_node_that_is_back_looks_for_what_it_missed_only_where_it_is, options(), |world| {
    world.wait_whole();
    write(world, (0..2 * KEYS).filter(|number| number % LARGE_ONE_IN != 0).collect());
    world.run_for(CHECKPOINTED);
    world.kill("n1");
    write(world, vec![1]);
    holdfast_core::sometimes::forget();
    world.restart("n1");
    world.wait_whole();
    assert_eq!(world.unequal_replicas(), None);
    let reached = sim::reach::reached();
    assert!(reached.contains("the digests of ranges tell where replicas differ"));
    assert!(!reached.contains("the digests of ranges leave all keys to be compared"));
});

/// Stores these keys, and kills a node whose file of records is gone then.
fn lose_records(world: &mut World, node: &str, numbers: Vec<usize>) -> BTreeMap<String, Version> {
    world.wait_whole();
    let versions = write(world, numbers);
    world.run_for(2 * CHECKPOINTED);
    world.kill(node);
    world.expect_misreading(node);
    world.disk(node).edit(harm::RECORDS, |bytes| bytes.fill(1));
    versions
}

// Each of the two files says that it is the other object's, and no record is there to tell.
scenario!(lost_records_come_back_though_their_files_are_swapped, on_demand::options(), |world| {
    let versions = lose_records(world, "n1", vec![0, LARGE_ONE_IN]);
    let disk = world.disk("n1");
    let files = harm::files(&disk);
    harm::swap(&disk, &files[0], &files[1]);
    world.restart("n1");
    world.wait_whole();
    assert_eq!(lacking_record(world, "n1", &versions).or_else(|| world.lacking_bytes()), None);
});

// Lost records come back only once both other replicas are there, which may take hours.
scenario!(keys_are_seldom_compared_while_nothing_comes_of_it, options(), |world| {
    let versions = lose_records(world, "n1", (1..LARGE_ONE_IN).collect());
    world.kill("n2");
    world.restart("n1");
    world.run_for(Duration::from_secs(40));
    let is_compared = |_: &u32| {
        holdfast_core::sometimes::forget();
        world.run_for(Duration::from_millis(200));
        sim::reach::reached()
            .contains("replicas hold different things for long, so that their keys are compared")
    };
    // By two nodes, every five seconds.
    let times = (0..50).filter(is_compared).count();
    assert!((1..=4).contains(&times), "{times} times in ten seconds");
    world.restart("n2");
    world.wait_whole();
    assert_eq!(lacking_record(world, "n1", &versions), None);
});
