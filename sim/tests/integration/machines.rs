//! The disks of a machine share one front end: its packets do not grow with their number, and a disk that hangs holds up no other.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Client, ListOptions, PutOptions, WatchOptions};
use sim::trace::Trace;
use sim::{SimClient, World, WorldOptions, isolate, scenario};
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
const MACHINES: usize = 3;
const BUCKET: &str = "plain";
const LIMITED: &str = "limited";
const SAMPLES: usize = 9;

/// The median numbers of packets between nodes.
#[derive(Debug)]
struct Packets {
    listing: usize,
    /// Beyond those of the put itself.
    first_put_under_quota: usize,
    watched_second: usize,
    /// Beyond those of the put itself.
    watched_put: usize,
}

fn options(disks: usize) -> WorldOptions {
    WorldOptions { nodes: MACHINES * disks, disks, ..WorldOptions::default() }
}

fn through(client: &SimClient, node: &str) -> Client {
    let only = client.only(node);
    only.use_endpoints_only();
    only
}

fn put(world: &mut World, node: &str, bucket: &'static str, key: String) {
    let node = node.to_owned();
    world.call("c0", async move |client| {
        through(&client, &node).put(bucket, &key, "", PutOptions::default()).await.unwrap();
    });
}

/// Returns the names, and how long it took.
fn list(world: &mut World, node: &str, prefix: &str) -> (Vec<String>, Duration) {
    let node = node.to_owned();
    let options =
        ListOptions { prefix: prefix.to_owned(), delimiter: "/".to_owned(), ..ListOptions::default() };
    world.call("c0", async move |client| {
        let began = Instant::now();
        let listing = through(&client, &node).list(BUCKET, options).unwrap();
        let entries: Vec<_> = listing.entries().try_collect().await.unwrap();
        (entries.iter().map(|entry| entry.name().to_owned()).collect(), began.elapsed())
    })
}

/// Returns how many keys the watcher shows.
fn watch(world: &mut World, node: &str, prefix: &str) -> Arc<AtomicUsize> {
    let shown = Arc::<AtomicUsize>::default();
    let count = shown.clone();
    let node = node.to_owned();
    let options = WatchOptions { prefix: prefix.to_owned(), delimiter: String::new() };
    world.spawn::<(), _>("c0", async move |client| {
        let mut watcher = client.streaming_at(&node).watch(BUCKET, options).unwrap();
        loop {
            watcher.next().await.unwrap();
            count.store(watcher.entries().len(), Ordering::Relaxed);
        }
    });
    shown
}

/// The median leaves out the bursts of heartbeats and anti-entropy.
fn median(world: &mut World, act: impl Fn(&mut World)) -> usize {
    let mut counts = [(); SAMPLES].map(|()| world.peer_packets(&act));
    counts.sort_unstable();
    counts[SAMPLES / 2]
}

fn measure(seed: u64, trace: Trace, disks: usize) -> Packets {
    let mut world = World::new(seed, &options(disks), trace);
    assert!(world.becomes_whole(120 * SECOND));
    let put_and_rest = |world: &mut World| {
        put(world, "n0", BUCKET, "key".to_owned());
        world.run_for(SECOND / 8);
    };
    let put_alone = median(&mut world, put_and_rest);
    let listing = median(&mut world, |world| assert_eq!(list(world, "n0", "").0, ["key"]));
    world.call("c0", async |client| client.raw().create_bucket(LIMITED, "quota = 1000000").await.unwrap());
    let mut first_puts = [(); SAMPLES].map(|()| {
        // The totals are too old by then. A put elsewhere refreshes the settings.
        world.run_for(11 * SECOND);
        put_and_rest(&mut world);
        let put_limited = |world: &mut World| put(world, "n0", LIMITED, "key".to_owned());
        world.peer_packets(put_limited).saturating_sub(world.peer_packets(put_limited))
    });
    first_puts.sort_unstable();
    let first_put_under_quota = first_puts[SAMPLES / 2];
    for node in world.nodes() {
        watch(&mut world, &node, "other/");
    }
    world.run_for(3 * SECOND);
    let watched_second = (0..20).map(|_| world.peer_packets(|world| world.run_for(SECOND))).min().unwrap();
    let watched_put = median(&mut world, put_and_rest) - put_alone;
    Packets { listing, first_put_under_quota, watched_second, watched_put }
}

#[test]
fn twelve_times_the_disks_send_at_most_twice_the_packets() {
    let test = concat!(module_path!(), "::twelve_times_the_disks_send_at_most_twice_the_packets");
    isolate::sweep(test, 0..1, 0, |seed, trace| {
        let few = measure(seed, trace.clone(), 1);
        let many = measure(seed, trace, 12);
        let counts = format!("3 disks: {few:?}; 36 disks: {many:?}");
        println!("{counts}");
        assert!(many.listing <= 2 * few.listing, "{counts}");
        assert!((1..=2 * few.first_put_under_quota).contains(&many.first_put_under_quota), "{counts}");
        assert!(many.watched_second <= 2 * few.watched_second, "{counts}");
        assert!(many.watched_put <= 2 * few.watched_put, "{counts}");
    });
}

scenario!(ten_times_the_watchers_send_no_more_packets, options(2), |world| {
    world.wait_whole();
    let [few, many] = [6, 54].map(|added| {
        for number in 0..added {
            watch(world, &format!("n{}", number % 6), "other/");
        }
        world.run_for(3 * SECOND);
        median(world, |world| {
            put(world, "n0", BUCKET, "key".to_owned());
            world.run_for(SECOND / 8);
        })
    });
    assert!(many <= few + few / 4, "{few} and {many}");
});

scenario!(ten_times_the_buckets_take_a_scrape_at_most_twice_the_packets, options(2), |world| {
    world.wait_whole();
    let [few, many] = [0..5, 5..50].map(|numbers| {
        let buckets = numbers.end;
        world.call("c0", async move |client| {
            let create =
                async |number| client.raw().create_bucket(&format!("bucket-{number}"), "").await.unwrap();
            futures_util::future::join_all(numbers.map(create)).await;
        });
        median(world, |world| {
            world.run_for(SECOND);
            let scraped = world.call("c0", async |client| {
                let head = http::Request::get("/metrics");
                client.request("n0", head, Default::default(), SECOND).await.unwrap().into_body()
            });
            assert_eq!(
                String::from_utf8_lossy(&scraped).matches("holdfast_bucket_objects{").count(),
                buckets
            );
        })
    });
    assert!(many <= 2 * few, "{few} and {many}");
});

scenario!(a_listing_passes_large_folders_without_a_round_trip_for_each, options(1), |world| {
    const FOLDERS: usize = 20;
    world.wait_whole();
    world.call("c0", async |client| {
        for number in 0..FOLDERS * 40 {
            let key = format!("{:02}/{number:03}", number % FOLDERS);
            client.raw().put(BUCKET, &key, "", PutOptions::default()).await.unwrap();
        }
    });
    let first_five = || {
        async |client: SimClient| {
            let options = ListOptions { delimiter: "/".to_owned(), page_size: 5, ..ListOptions::default() };
            let listing = through(&client, "n0").list(BUCKET, options).unwrap();
            let entries = futures_util::StreamExt::take(listing.entries(), 5);
            assert_eq!(entries.try_collect::<Vec<_>>().await.unwrap().len(), 5);
        }
    };
    assert_eq!(median(world, |world| world.call("c0", first_five())), 2);
    assert_eq!(list(world, "n0", "").0, Vec::from_iter((0..FOLDERS).map(|number| format!("{number:02}/"))));
});

// The stale replica sends the folder's first two keys and skips its last, which is the only live one.
scenario!(a_skipped_range_is_not_taken_for_empty, options(1), |world| {
    const KEYS: usize = 60;
    world.wait_whole();
    for number in 0..KEYS {
        put(world, "n0", BUCKET, format!("folder/{number:02}"));
    }
    put(world, "n0", BUCKET, "last".to_owned());
    world.isolate("n2", &["c0"]);
    world.call("c0", async |client| {
        for number in 0..KEYS - 1 {
            through(&client, "n0")
                .delete(BUCKET, &format!("folder/{number:02}"), Default::default())
                .await
                .unwrap();
        }
    });
    world.kill("n1");
    world.rejoin("n2");
    let listed: Vec<_> = world.call("c0", async |client| {
        let options = ListOptions { delimiter: "/".to_owned(), page_size: 2, ..ListOptions::default() };
        through(&client, "n2").list(BUCKET, options).unwrap().entries().try_collect().await.unwrap()
    });
    assert_eq!(Vec::from_iter(listed.iter().map(holdfast::Entry::name)), ["folder/", "last"]);
    world.restart("n1");
});

scenario!(a_hung_disk_holds_up_neither_watches_nor_quotas_nor_listings, options(2), |world| {
    world.wait_whole();
    world.call("c0", async |client| client.raw().create_bucket(LIMITED, "quota = 1000000").await.unwrap());
    // The first subscriber's node polls for both, since its task is the first to wake.
    let shown = watch(world, "n1", "");
    for (round, (hung, other)) in [("n0", "n1"), ("n2", "n3"), ("n5", "n4")].into_iter().enumerate() {
        world.run_for(12 * SECOND);
        // The hung disk is in the middle of a refresh of the shared meter.
        world.spawn("c0", async move |client| drop(through(&client, hung).usage(LIMITED, "").await));
        world.run_for(Duration::from_millis(4));
        world.freeze(hung);
        let began = world.now();
        put(world, other, LIMITED, format!("key-{round}"));
        put(world, other, BUCKET, format!("key-{round}"));
        world.run_for(4 * SECOND - (world.now() - began));
        assert_eq!(shown.load(Ordering::Relaxed), round + 1);
        list(world, "n1", "");
        let (names, took) = list(world, "n1", "");
        assert!(names.len() == round + 1 && took < Duration::from_millis(30), "{names:?} in {took:?}");
        world.thaw(hung);
    }
});
