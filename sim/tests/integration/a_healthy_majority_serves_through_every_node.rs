//! Where a majority of a key's replicas is healthy, writes come through whichever node is asked, soon: also when that
//! node, or the one that should lead, can do nothing itself.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast::{Client, Condition, PutOptions};
use holdfast_core::register::leader::QUEUE_MAX;
use sim::client::{BUCKET, Course, SimClient};
use sim::disk::{DiskFault, FileKind, Latency, Strike};
use sim::history::Seen;
use sim::{LinkOptions, World, WorldOptions, scenario};
use tokio::time::{Instant, sleep};

const MS: Duration = Duration::from_millis(1);

/// Keys whose partitions have all kinds of leaders.
fn keys() -> Vec<String> {
    (0..12).map(|number| format!("key-{number}")).collect()
}

async fn put(through: &Client, key: &str, bytes: usize) -> Duration {
    let began = Instant::now();
    let options = PutOptions { timeout: Some(3000 * MS), ..PutOptions::default() };
    let done = through.put(BUCKET, key, vec![b'.'; bytes], options).await;
    assert!(done.is_ok(), "{key} after {:?}: {done:?}", began.elapsed());
    began.elapsed()
}

/// Every key through every node. Answers the slowest.
async fn through_all(client: SimClient, nodes: Vec<String>, bytes: usize) -> Duration {
    let mut slowest = Duration::ZERO;
    for node in nodes {
        let through = client.only(&node);
        for key in keys() {
            slowest = slowest.max(put(&through, &key, bytes).await);
        }
    }
    slowest
}

fn all_write(world: &mut World, bytes: usize) -> Duration {
    let nodes = world.nodes();
    world.call("c0", move |client| through_all(client, nodes, bytes))
}

scenario!(a_node_whose_disk_takes_nothing_leads_nobody_astray, WorldOptions::default(), |world| {
    world.wait_whole();
    all_write(world, 10);
    // Others take its leaderships over; then it comes back, and would like to have them again.
    world.freeze("n0");
    world.disk("n0").set_fault(DiskFault::NoRoom, Some(Strike::always(FileKind::Log)));
    world.run_for(300 * MS);
    let others = vec!["n1".to_owned(), "n2".to_owned()];
    world.call("c0", move |client| through_all(client, others, 10));
    world.thaw("n0");
    world.run_for(2000 * MS);
    let slowest = all_write(world, 10);
    assert!(slowest < 600 * MS, "a write took {slowest:?}");
    world.disk("n0").heal();
    world.run_for(2000 * MS);
    let slowest = all_write(world, 10);
    assert!(slowest < 100 * MS, "a write took {slowest:?} after the disk had room again");
});

fn far_apart() -> WorldOptions {
    WorldOptions { link: LinkOptions { latency: 15 * MS, jitter: 5 * MS }, ..WorldOptions::default() }
}

scenario!(two_nodes_that_only_a_third_connects, far_apart(), |world| {
    world.wait_whole();
    world.cut("n0", "n1");
    world.run_for(500 * MS);
    // Both are asked to write the same keys all the time, so each of them wants to lead.
    let writers = keys().into_iter().flat_map(|key| ["n0", "n0", "n1", "n1"].map(|node| (key.clone(), node)));
    let writers: Vec<_> = writers.collect();
    let (fewest, slowest) = world.call("c0", |client| async move {
        let end = Instant::now() + 5000 * MS;
        let all = join_all(writers.into_iter().map(|(key, node)| {
            let client = client.clone();
            async move {
                let (mut writes, mut slowest) = (0, Duration::ZERO);
                while Instant::now() < end {
                    let began = Instant::now();
                    let course = Course::once(node, 3000 * MS);
                    assert!(client.put_plain(&key, Condition::Always, 0, course).await.is_some());
                    slowest = slowest.max(began.elapsed());
                    writes += 1;
                    sleep(5 * MS).await;
                }
                (writes, slowest)
            }
        }));
        let all = all.await;
        (all.iter().map(|one| one.0).min().unwrap(), all.iter().map(|one| one.1).max().unwrap())
    });
    let found = format!("no client made fewer than {fewest} writes, none waited longer than {slowest:?}");
    world.note(&found);
    assert!(fewest >= 12 && slowest < 650 * MS, "{found}");
});

scenario!(large_objects_over_narrow_lines, WorldOptions::default(), |world| {
    world.wait_whole();
    // A megabyte takes 400 ms between any two nodes, longer than a silence that makes a peer suspected.
    for (a, b) in [("n0", "n1"), ("n1", "n2"), ("n0", "n2")] {
        world.narrow(a, b, 2500);
    }
    let slowest = all_write(world, 1_000_000);
    assert!(slowest < 2500 * MS, "a write took {slowest:?}");
});

// A leader hangs with more requests for one key than may wait, and carries them out when it goes on.
scenario!(who_is_refused_by_a_full_queue_is_told_the_truth, WorldOptions::default(), |world| {
    world.wait_whole();
    world.call("c0", |client| async move { client.put("key", Condition::Always, 0).await.unwrap() });
    for leader in world.nodes() {
        let others: Vec<_> = world.nodes().into_iter().filter(|node| *node != leader).collect();
        world.freeze(&leader);
        let job = world.spawn("c0", |client| async move {
            let write = || client.put_plain("key", Condition::Always, 0, Course::once(&others[0], 5000 * MS));
            join_all((0..1400).map(|_| write())).await;
        });
        world.run_for(300 * MS);
        world.thaw(&leader);
        world.wait(job);
    }
    // A full queue refuses a write's only copy for certain, which the oracle `never` checks. If it refuses a second copy, the
    // first may still wait on the hung leader, so the outcome is unknown.
    let ops = world.history().ops();
    let count = |is_wanted: fn(&Seen) -> bool| ops.iter().filter(|op| is_wanted(&op.seen)).count();
    assert!(count(|seen| matches!(seen, Seen::Wrote(_))) > QUEUE_MAX, "queued writes were dropped");
    assert!(count(|seen| *seen == Seen::Nothing) > 0, "no write met a full queue");
    assert!(count(|seen| *seen == Seen::Unknown) > 0, "no second copy met a full queue");
});

/// Disks on which a write to one key takes some milliseconds.
fn with_ordinary_disks() -> WorldOptions {
    WorldOptions { disk_latency: Some(Latency::ORDINARY), ..WorldOptions::default() }
}

scenario!(a_key_that_many_wait_for_keeps_its_leader, with_ordinary_disks(), |world| {
    const WRITERS: usize = 240;
    world.wait_whole();
    all_write(world, 10);
    let nodes = world.nodes();
    let slowest = world.call("c0", |client| async move {
        let writers = (0..WRITERS).map(|number| {
            let through = client.only(&nodes[number % nodes.len()]);
            async move {
                let began = Instant::now();
                let options = PutOptions { timeout: Some(10_000 * MS), ..PutOptions::default() };
                let done = through.put(BUCKET, "key-0", "x", options).await;
                assert!(done.is_ok(), "after {:?}: {done:?}", began.elapsed());
                began.elapsed()
            }
        });
        join_all(writers).await.into_iter().max()
    });
    // One after the other, some 6 ms each, and not half of them again and again.
    assert!(slowest < Some(2_500 * MS), "{slowest:?}");
});
