//! What operations and idle watchers cost in packets between nodes, before and after a node fails and is rebalanced away.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{ListOptions, PutOptions, WatchOptions};
use sim::trace::Trace;
use sim::{World, WorldOptions, isolate};

const SECOND: Duration = Duration::from_secs(1);
const BUCKET: &str = "large";
const NODES: usize = 100;
const KEYS: usize = 20;

#[test]
fn a_hundred_nodes() {
    isolate::sweep(concat!(module_path!(), "::a_hundred_nodes"), 0..1, 0, run);
}

fn run(seed: u64, trace: Trace) {
    let mut options = WorldOptions { nodes: NODES, ..WorldOptions::default() };
    options.patience.out_after = 10 * SECOND;
    let mut world = World::new(seed, &options, trace);
    until(&mut world, "a layout exists", |world| world.layout().is_some());
    world.run_for(3 * SECOND);
    put_all(&mut world, "a");
    let idle = idle_packets(&mut world);
    let put = put_all(&mut world, "a");
    let page = median((0..5).map(|_| world.peer_packets(|world| list(world, KEYS))));

    let shown = watch(&mut world);
    world.run_for(2 * SECOND);
    let watched_idle = idle_packets(&mut world);
    let watched_put = put_all(&mut world, "b");
    // Too soon for the polls of idle replicas to have found them all.
    world.run_for(SECOND / 3);
    let counts = format!(
        "idle second {idle:?}, put {put}, page {page}; with a watcher: idle second {watched_idle:?}, put {watched_put}"
    );
    println!("{counts}");
    assert_eq!(shown.load(Ordering::Relaxed), 2 * KEYS);
    assert!(put <= 10 && watched_put <= 40 && page <= 2 * NODES, "{counts}");
    assert!(idle.1 <= NODES * NODES / 2 && watched_idle.0 <= idle.0 + 3 * NODES, "{counts}");

    world.kill("n1");
    put_all(&mut world, "c");
    until(&mut world, "the node is rebalanced away", |world| {
        world.layout().is_some_and(|it| it.held().len() < NODES && it.moves() == 0)
    });
    list(&mut world, 3 * KEYS);
    until(&mut world, "the watcher has every key", |_| shown.load(Ordering::Relaxed) == 3 * KEYS);
    world.finish();
}

/// Per second, over a round of anti-entropy: the fewest, and the mean with all heartbeats. It ends between their bursts.
fn idle_packets(world: &mut World) -> (usize, usize) {
    let seconds = [(); 30].map(|()| world.peer_packets(|world| world.run_for(SECOND)));
    assert!((0..30).any(|_| world.peer_packets(|world| world.run_for(SECOND)) <= 3 * NODES), "never quiet");
    (*seconds.iter().min().unwrap(), seconds.iter().sum::<usize>() / seconds.len())
}

/// It leaves out the bursts of background work.
fn median(counts: impl Iterator<Item = usize>) -> usize {
    let mut counts = Vec::from_iter(counts);
    counts.sort_unstable();
    counts[counts.len() / 2]
}

fn until(world: &mut World, what: &str, holds: impl Fn(&World) -> bool) {
    let limit = world.now() + 90 * SECOND;
    while !holds(world) {
        assert!(world.now() < limit, "timed out until {what}");
        world.run_for(SECOND);
    }
}

/// Answers the packets of one put. Each is made twice: the first elects a leader, and wakes nodes whose heartbeats are due.
fn put_all(world: &mut World, prefix: &str) -> usize {
    median((0..KEYS).map(|number| {
        let put = |world: &mut World| {
            let key = format!("{prefix}{number}");
            world.call("c0", async move |client| {
                client.raw().put(BUCKET, &key, "", PutOptions::default()).await.unwrap()
            });
        };
        put(world);
        world.run_for(SECOND / 10);
        world.peer_packets(put)
    }))
}

fn list(world: &mut World, expected: usize) {
    let listed: Vec<_> = world.call("c0", async |client| {
        client.only("n0").list(BUCKET, ListOptions::default()).unwrap().entries().try_collect().await.unwrap()
    });
    assert_eq!(listed.len(), expected);
}

/// How many keys it shows.
fn watch(world: &mut World) -> Arc<AtomicUsize> {
    let shown = Arc::<AtomicUsize>::default();
    let count = shown.clone();
    world.spawn::<(), _>("c0", async move |client| {
        let mut watcher = client.streaming().watch(BUCKET, WatchOptions::default()).unwrap();
        loop {
            watcher.next().await.unwrap();
            count.store(watcher.entries().len(), Ordering::Relaxed);
        }
    });
    shown
}
