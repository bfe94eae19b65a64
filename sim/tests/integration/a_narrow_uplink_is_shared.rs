//! Many calls of one client share one slow uplink. With default timeouts none fails, and no body is sent twice.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast::{ClientOptions, Code, Condition, GetOptions, PutOptions};
use sim::{Job, World, WorldOptions, scenario};

const S: Duration = Duration::from_secs(1);
/// In bytes a millisecond.
const MBIT: usize = 125;
const PHOTO: usize = 800_000;

fn options(browsers: usize) -> WorldOptions {
    WorldOptions {
        browsers,
        timeout: ClientOptions::WHEN_STALLED,
        checkpoint_log: 16 << 20,
        ..WorldOptions::default()
    }
}

fn upload(world: &mut World, rate: usize, sizes: Vec<usize>) -> Job<()> {
    world.wait_whole();
    world.narrow_uplink("c0", rate);
    world.spawn("c0", |client| async move {
        let client = &client;
        let puts = sizes.into_iter().enumerate().map(|(at, size)| async move {
            client.put(&format!("photo-{at}"), Condition::IfAbsent, size).await.unwrap();
        });
        join_all(puts).await;
    })
}

fn is_sent_once(world: &mut World, rate: usize, sizes: Vec<usize>) {
    let bytes: usize = sizes.iter().sum();
    let job = upload(world, rate, sizes);
    world.wait(job);
    let sent = world.sent_bytes("c0");
    assert!((bytes..bytes * 105 / 100).contains(&sent), "{sent} bytes were sent for {bytes}");
}

scenario!(twenty_photos_and_a_film, options(0), |world| {
    is_sent_once(world, 2 * MBIT, [vec![PHOTO; 20], vec![3_000_000]].concat());
});

scenario!(photos_from_a_page, options(1), |world| {
    is_sent_once(world, 2 * MBIT, vec![PHOTO; 8]);
});

scenario!(every_size_at_200_kbit, options(0), |world| {
    is_sent_once(world, MBIT / 5, vec![1_000_000, 10, 50_000, 200_000, 1_100_000]);
});

scenario!(a_page_at_200_kbit, options(1), |world| {
    is_sent_once(world, MBIT / 5, vec![1_000_000]);
});

scenario!(a_node_dies_or_hangs_halfway, options(0), |world| {
    let job = upload(world, 2 * MBIT, vec![PHOTO; 8]);
    world.run_for(10 * S);
    if world.random("fault").one_in(2) {
        world.kill("n1");
    } else {
        world.freeze("n1");
    }
    world.wait(job);
});

scenario!(half_a_minute_offline, options(0), |world| {
    let job = upload(world, 2 * MBIT, vec![900_000; 3]);
    world.run_for(S);
    world.isolate("c0", &[]);
    world.run_for(30 * S);
    world.rejoin("c0");
    world.wait(job);
});

scenario!(a_given_timeout_counts_the_time_in_the_queue, options(0), |world| {
    let job = upload(world, 2 * MBIT, vec![PHOTO; 4]);
    world.run_for(S);
    let began = world.now();
    let late = world.call("c0", |client| async move {
        let options = PutOptions { timeout: Some(2 * S), ..PutOptions::default() };
        client.raw().put("other", "late", vec![0; PHOTO], options).await
    });
    assert_eq!((late.unwrap_err().code(), (world.now() - began).as_secs()), (&Code::Unavailable, 2));
    world.wait(job);
});

scenario!(a_call_behind_stalled_uploads_fails_in_its_own_time, options(0), |world| {
    let job = upload(world, 2 * MBIT, vec![PHOTO; 2]);
    world.run_for(S);
    world.narrow_uplink("c0", 0);
    world.nodes().iter().for_each(|node| world.kill(node));
    let began = world.now();
    let queued =
        world.call("c0", |client| async move { client.put("note", Condition::Always, 10_000).await });
    assert!(*queued.unwrap_err().code() == Code::Unavailable && world.now() - began < 30 * S);
    world.nodes().iter().for_each(|node| world.restart(node));
    world.wait(job);
});

scenario!(a_burst_of_tiny_calls, options(0), |world| {
    world.wait_whole();
    world.narrow_uplink("c0", MBIT / 5);
    world.call("c0", |client| async move {
        let (client, keys) = (client.raw(), (0..1_500).map(|at| format!("key-{at}")).collect::<Vec<_>>());
        let puts = keys.iter().map(|key| client.put("other", key, key.repeat(20), PutOptions::default()));
        join_all(puts).await.into_iter().for_each(|put| drop(put.unwrap()));
        let got = join_all(keys.iter().map(|key| client.get("other", key, GetOptions::default()))).await;
        keys.iter().zip(got).for_each(|(key, got)| assert_eq!(got.unwrap().body, key.repeat(20)));
    });
});
