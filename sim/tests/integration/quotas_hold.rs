//! A quota refuses nothing that fits, and lets through at most a quarter more, whatever the nodes go through.

use std::time::Duration;

use holdfast::{Client, Code, PutOptions};
use sim::disk::Latency;
use sim::trace::Trace;
use sim::{Random, SimClient, World, WorldOptions, isolate, scenario};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{sleep, timeout};

const BUCKET: &str = "limited";
const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
const SECOND: Duration = Duration::from_secs(1);

fn with_quota(world: &mut World, bytes: usize) {
    world.wait_whole();
    world.call("c0", async move |client| {
        client.raw().create_bucket(BUCKET, &format!("quota = {bytes}")).await.unwrap();
        // An open node learns of its first settings in the background.
        for node in ["n0", "n1", "n2"] {
            through(&client, node).usage(BUCKET, "").await.unwrap();
        }
        sleep(SECOND).await;
    });
}

fn through(client: &SimClient, node: &str) -> Client {
    let only = client.only(node);
    only.use_endpoints_only();
    only
}

async fn put(client: &Client, key: &str, bytes: usize) -> Result<(), Code> {
    let stored = client.put(BUCKET, key, vec![1; bytes], PutOptions::default()).await;
    stored.map(drop).map_err(|error| error.code().clone())
}

scenario!(a_folder_that_was_emptied_after_a_stall_takes_writes, WorldOptions::default(), |world| {
    with_quota(world, MIB);
    world.freeze("n1");
    world.freeze("n2");
    let stalled = world.spawn("c0", async |client| put(&through(&client, "n0"), "a", 900 * KIB).await);
    world.run_for(4 * SECOND);
    world.thaw("n1");
    world.thaw("n2");
    assert_eq!(world.wait(stalled), Ok(()));
    world.call("c0", async |client| {
        let n0 = through(&client, "n0");
        assert_eq!(put(&n0, "b", 900 * KIB).await, Err(Code::QuotaExceeded));
        n0.delete(BUCKET, "a", Default::default()).await.unwrap();
        assert_eq!(put(&n0, "b", 900 * KIB).await, Ok(()));
    });
});

scenario!(
    a_node_that_returns_without_the_objects_knows_the_bucket_is_full,
    WorldOptions::default(),
    |world| {
        with_quota(world, MIB);
        world.kill("n2");
        world.call("c0", async |client| put(client.raw(), "a", 1000 * KIB).await.unwrap());
        world.restart("n2");
        let refused = world.call("c0", async |client| {
            let n2 = through(&client, "n2");
            // Its settings first: an open node does not wait for them.
            while n2.usage(BUCKET, "").await.is_ok_and(|usage| usage.quotas.is_empty()) {}
            put(&n2, "b", 100 * KIB).await
        });
        assert_eq!(refused, Err(Code::QuotaExceeded));
    }
);

scenario!(writes_at_once_fill_a_quota_exactly, WorldOptions::default(), |world| {
    with_quota(world, 20 * 50 * KIB);
    let stored = world.call("c0", async |client| {
        let n0 = &through(&client, "n0");
        let puts = (0..30).map(|number| async move { put(n0, &number.to_string(), 50 * KIB).await });
        futures_util::future::join_all(puts).await
    });
    let count = |result| stored.iter().filter(|stored| **stored == result).count();
    assert_eq!([count(Ok(())), count(Err(Code::QuotaExceeded))], [20, 10]);
});

scenario!(of_large_puts_at_once_those_that_fit_succeed, WorldOptions::default(), |world| {
    with_quota(world, 10 * MIB);
    let mut stored = world.call("c0", async |client| {
        let n0 = &through(&client, "n0");
        futures_util::future::join_all(["a", "b", "c", "d"].map(|key| put(n0, key, 6 * MIB))).await
    });
    stored.retain(|stored| *stored != Err(Code::QuotaExceeded));
    assert_eq!(stored, [Ok(())]);
});

scenario!(
    an_abandoned_upload_gives_way_to_a_write,
    WorldOptions { upload_expiry: 3600 * SECOND, ..WorldOptions::default() },
    |world| {
        with_quota(world, 4 * MIB);
        world.call("c0", async |client| {
            let n0 = &through(&client, "n0");
            let abandon = async |key| {
                let (mut sender, body) = tokio::io::duplex(4 * MIB);
                sender.write_all(&vec![1; 3 * MIB + 1]).await.unwrap();
                let options = PutOptions { upload_id: Some(holdfast::UploadId(7)), ..PutOptions::default() };
                assert!(timeout(2 * SECOND, n0.put_from(BUCKET, key, body, options)).await.is_err());
                assert_eq!(n0.usage(BUCKET, "").await.unwrap().upload_bytes, 3 << 20);
            };
            abandon("a").await;
            sleep(10 * SECOND).await;
            assert_eq!(put(n0, "b", 2 * MIB).await, Err(Code::QuotaExceeded));
            assert_eq!(put(n0, "a", 4 * MIB).await, Ok(()), "a new version of its key");
            n0.delete(BUCKET, "a", Default::default()).await.unwrap();
            abandon("c").await;
        });
        world.run_for(600 * SECOND);
        assert_eq!(world.call("c0", async |client| put(client.raw(), "b", 2 * MIB).await), Ok(()));
    }
);

#[test]
fn under_faults() {
    isolate::sweep(concat!(module_path!(), "::under_faults"), 0..16, 1, one_writer);
}

/// One writer knows what it has stored, and goes through the nodes in turn while one of them at a time fails.
fn one_writer(seed: u64, trace: Trace) {
    const QUOTA: usize = 300 * KIB;
    let mut random = Random::new(seed, "quota");
    let options = WorldOptions {
        nodes: 3 + random.index(3),
        disk_latency: Some(Latency::ORDINARY),
        ..WorldOptions::default()
    };
    let mut world = World::new(seed, &options, trace);
    with_quota(&mut world, QUOTA);
    let (mut sizes, mut refused) = ([0; 24], 0);
    for _ in 0..4 {
        let victim = random.pick(&world.nodes());
        let mut others = world.nodes();
        others.retain(|node| *node != victim);
        match random.index(3) {
            0 => world.power_loss(&victim),
            1 => world.isolate(&victim, &[]),
            _ => world.freeze(&victim),
        }
        let mut choices = random.fork(&format!("writes at {:?}", world.now()));
        (sizes, refused) = world.call("c0", async move |client| {
            let nodes: Vec<_> = others.iter().map(|node| through(&client, node)).collect();
            for node in &nodes {
                while node.usage(BUCKET, "").await.unwrap().quotas.is_empty() {}
            }
            for node in nodes.iter().cycle().take(30) {
                let (key, size) = (choices.index(sizes.len()), KIB + choices.index(60 * KIB));
                if choices.one_in(5) {
                    node.delete(BUCKET, &key.to_string(), Default::default()).await.unwrap();
                    sizes[key] = 0;
                    continue;
                }
                let after = sizes.iter().sum::<usize>() - sizes[key] + size;
                match put(node, &key.to_string(), size).await {
                    Ok(()) => sizes[key] = size,
                    Err(Code::QuotaExceeded) if after > QUOTA => refused += 1,
                    Err(code) => panic!("{code:?} for a put after which {after} bytes would be used"),
                }
                assert!(sizes.iter().sum::<usize>() <= QUOTA + QUOTA / 4, "{sizes:?}");
            }
            (sizes, refused)
        });
        world.heal_all();
        // Until anti-entropy has run, the next fault would leave two replicas that disagree.
        world.run_for(60 * SECOND);
        world.wait_whole();
    }
    assert!(refused > 0);
    let usage = world.call("c0", async |client| client.raw().usage(BUCKET, "").await.unwrap());
    assert_eq!(usage.bytes as usize, sizes.iter().sum::<usize>());
    world.finish();
}
