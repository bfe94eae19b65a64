//! An object that no replica can read keeps its own partition's move open, and holds up no other move. Once the leaving
//! node is declared lost, that move ends too.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Code, Condition, GetOptions, LayoutChange, PutOptions, Range};
use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::placement::Layout;
use sim::client::{BUCKET, SimClient};
use sim::{World, WorldOptions, scenario};

const LARGE_BYTES: usize = (1 << 20) + 1_000;
/// The lowest partitions move first, so these fill the first wave.
const BAD_PARTITIONS: usize = 5;
const WAVE: u16 = 2;

fn options() -> WorldOptions {
    let mut options = WorldOptions { upload_expiry: Duration::from_secs(3600), ..WorldOptions::default() };
    options.patience.wave = WAVE;
    options.patience.join_delay = Duration::from_secs(1);
    options
}

fn key_in(bucket: &str, partition: Partition) -> String {
    let is_in = |key: &String| ObjectName::new(bucket, key).unwrap().partition() == partition;
    (0..).map(|number| format!("bad-{number}")).find(is_in).unwrap()
}

/// Corrupts every large object of a node, or undoes that.
fn flip_all(world: &World, node: &str) {
    let disk = world.disk(node);
    for file in disk.upload_files().into_values() {
        disk.edit(&file, |bytes| bytes[100] ^= 1);
    }
}

fn bodies_on(world: &World, node: &str) -> BTreeSet<Vec<u8>> {
    let disk = world.disk(node);
    let files = disk.upload_files().into_values();
    files.map(|file| disk.durable(&file).unwrap()).collect()
}

fn wait_for(world: &mut World, what: &str, is_so: impl Fn(&Layout) -> bool) {
    let limit = world.now() + Duration::from_secs(60);
    while !is_so(&world.layout().unwrap()) {
        assert!(world.now() < limit, "not after a minute: {what}");
        world.run_for(Duration::from_millis(500));
    }
}

scenario!(later_waves_pass_moves_that_wait_for_corrupt_objects, options(), |world| {
    world.wait_whole();
    let bad = Vec::from_iter(Partition::all().take(BAD_PARTITIONS));
    for key in bad.iter().map(|partition| key_in(BUCKET, *partition)) {
        world.call("c0", async move |client| client.put(&key, Condition::Always, LARGE_BYTES).await.unwrap());
    }
    world.run_for(Duration::from_secs(1));
    let intact = bodies_on(world, "n0");
    world.nodes().iter().for_each(|node| flip_all(world, node));

    world.add_node(&options());
    wait_for(world, "moves begin", |layout| layout.moves() > 0);
    let planned = world.layout().unwrap();
    let stuck = Vec::from_iter(bad.into_iter().filter(|partition| planned.is_to_move(*partition)));
    assert!(stuck.len() >= usize::from(WAVE), "the first wave has a readable partition");
    wait_for(world, "other partitions arrive", |layout| layout.moves() + 6 <= planned.moves());
    let layout = world.layout().unwrap();
    assert!(stuck.iter().all(|partition| layout.partition(*partition).next.is_some()), "a move has ended");
    let status = world.call("c0", async |client| client.status_of("n0").await.unwrap());
    assert_eq!(status.moves_left_ms, 0, "the status promises an end");

    flip_all(world, "n1");
    wait_for(world, "readable objects arrive", |layout| stuck.iter().all(|at| !layout.is_to_move(*at)));
    let copied = bodies_on(world, "n3");
    assert_eq!(copied.len(), stuck.len());
    assert!(copied.is_subset(&intact), "a corrupt body was copied");
});

// The overwrite moves the corrupt body to a side register, which the new replica's first walk has not seen.
scenario!(a_missed_body_is_still_missed_once_it_is_an_old_version, options(), |world| {
    const VERSIONED: &str = "versioned";
    let put_all = |world: &mut World, bytes: usize| {
        world.call("c0", async move |client| {
            for partition in Partition::all().take(BAD_PARTITIONS) {
                let key = key_in(VERSIONED, partition);
                client.raw().put(VERSIONED, &key, vec![7; bytes], PutOptions::default()).await.unwrap();
            }
        });
        world.run_for(Duration::from_secs(1));
    };
    let is_new_node_stuck = |world: &mut World| {
        let status =
            async |client: SimClient| client.only("n3").cluster_status_with_warnings().await.unwrap();
        let (_, warnings) = world.call("c0", status);
        warnings.iter().any(|warning| warning.contains("cannot finish moving") && warning.contains("n3"))
    };
    world.wait_whole();
    world.call("c0", async |client| {
        client.raw().configure_bucket(VERSIONED, "versioning = true").await.unwrap();
    });
    put_all(world, LARGE_BYTES);
    world.nodes().iter().for_each(|node| flip_all(world, node));
    world.add_node(&options());
    world.run_for(Duration::from_secs(10));
    assert!(is_new_node_stuck(world));

    put_all(world, 1);
    world.run_for(Duration::from_secs(10));
    assert!(is_new_node_stuck(world), "the new replica claims to have everything");
});

scenario!(a_corrupt_old_version_is_still_known_after_a_restart, options(), |world| {
    const VERSIONED: &str = "versioned";
    let put = |world: &mut World, bytes: usize| {
        world.call("c0", async move |client| {
            client.raw().put(VERSIONED, "key", vec![7; bytes], PutOptions::default()).await.unwrap();
        });
        world.run_for(Duration::from_secs(1));
    };
    let is_named = |world: &mut World| {
        let status =
            async |client: SimClient| client.only("n0").cluster_status_with_warnings().await.unwrap();
        let (_, warnings) = world.call("c0", status);
        warnings.iter().any(|warning| warning.contains("corrupt"))
    };
    world.wait_whole();
    world.call("c0", async |client| {
        client.raw().configure_bucket(VERSIONED, "versioning = true").await.unwrap();
    });
    put(world, LARGE_BYTES);
    world.nodes().iter().for_each(|node| flip_all(world, node));
    world.call("c0", async |client| {
        assert!(client.raw().get(VERSIONED, "key", GetOptions::default()).await.is_err());
    });
    put(world, 1);
    world.run_for(Duration::from_secs(15));
    assert!(is_named(world));
    for node in world.nodes() {
        world.kill(&node);
        world.restart(&node);
    }
    world.run_for(Duration::from_secs(4));
    assert!(is_named(world));
});

/// A large object whose first and last chunks are corrupt on n0 and n1, and a small one that is too. Only n2 has good copies, and is down.
struct LastCopy {
    large: String,
    small: String,
    partitions: Vec<Partition>,
}

const SMALL_BODY: [u8; 3_000] = [0x5a; 3_000];

impl LastCopy {
    fn arrange(world: &mut World) -> Self {
        world.wait_whole();
        let objects = Self::put(world);
        world.wait_whole();
        corrupt_on(world, &["n0", "n1"]);
        world.kill("n2");
        let added = world.add_node(&LastCopy::options());
        assert_eq!(added, "n3");
        let is_copied = |layout: &Layout| {
            layout.moves() == 2 && objects.partitions.iter().all(|at| layout.partition(*at).next.is_some())
        };
        wait_for(world, "only the two partitions still move", is_copied);
        world.run_for(Duration::from_secs(30));
        assert!(is_copied(&world.layout().unwrap()), "a move has ended while n2 may return");
        objects
    }

    fn put(world: &mut World) -> Self {
        let partitions = Vec::from_iter(Partition::all().take(2));
        let large = key_in(BUCKET, partitions[0]);
        let small = key_in(BUCKET, partitions[1]);
        for (key, body) in [(large.clone(), vec![7; 3 * LARGE_BYTES]), (small.clone(), SMALL_BODY.to_vec())] {
            world.call("c0", async move |client| {
                client.raw().put(BUCKET, &key, body, PutOptions::default()).await.unwrap();
            });
        }
        Self { large, small, partitions }
    }

    fn options() -> WorldOptions {
        let mut options = options();
        options.patience.wave = Partition::COUNT;
        options.patience.out_after = Duration::from_secs(5);
        options
    }

    fn wait_for_moves(&self, world: &mut World) {
        wait_for(world, "the moves end", |layout| self.partitions.iter().all(|at| !layout.is_to_move(*at)));
    }
}

fn corrupt_on(world: &mut World, nodes: &[&str]) {
    for node in nodes {
        world.ask_to_stop(node);
        world.run_for(Duration::from_secs(10));
        flip_all(world, node);
        flip_last_chunks(world, node);
        corrupt_small_body(world, node);
        world.restart(node);
        world.run_for(Duration::from_secs(3));
    }
}

fn ids_of(world: &World, nodes: &[&str]) -> Vec<NodeId> {
    let ids = Vec::from_iter(world.layout().unwrap().nodes.keys().copied());
    ids.into_iter().filter(|id| nodes.contains(&&*world.node_of(*id).unwrap())).collect()
}

fn flip_last_chunks(world: &World, node: &str) {
    let disk = world.disk(node);
    for file in disk.upload_files().into_values() {
        disk.edit(&file, |bytes| bytes[3 << 20] ^= 1);
    }
}

fn declare_lost(world: &mut World, lost: Vec<NodeId>) {
    world.expect_unrecoverable(&SMALL_BODY);
    world.call("c0", async move |client| {
        client.raw().change_layout(&LayoutChange { lost, ..LayoutChange::default() }).await.unwrap();
    });
}

fn count_listed(world: &mut World, node: &'static str) -> usize {
    let list = async move |client: SimClient| {
        client.only(node).list(BUCKET, Default::default()).unwrap().next_page().await.unwrap()
    };
    world.call("c0", list).map_or(0, |page| page.objects.len())
}

fn corrupt_small_body(world: &World, node: &str) {
    let disk = world.disk(node);
    for file in disk.files().into_iter().filter(|path| path.starts_with("wal/")) {
        disk.edit(&file, |bytes| {
            if let Some(at) = bytes.windows(SMALL_BODY.len()).position(|it| it == SMALL_BODY) {
                bytes[at + 100..at + 200].fill(0);
            }
        });
    }
}

fn unhealthy_partitions(world: &mut World) -> u32 {
    let status = world.call("c0", async |client| client.status_of("n3").await.unwrap());
    status.partitions.total - status.partitions.whole
}

fn get(world: &mut World, key: &str, range: Option<Range>) -> Result<Vec<u8>, Code> {
    let key = key.to_owned();
    world.call("c0", async move |client| {
        let options = GetOptions { range, ..GetOptions::default() };
        let got = client.only("n3").get(BUCKET, &key, options).await;
        got.map(|object| object.body.to_vec()).map_err(|error| error.code().clone())
    })
}

scenario!(a_move_waits_for_an_absent_node_with_the_last_good_copy, LastCopy::options(), |world| {
    let objects = LastCopy::arrange(world);
    world.restart("n2");
    objects.wait_for_moves(world);
    world.wait_whole();
    assert_eq!(get(world, &objects.large, None), Ok(vec![7; 3 * LARGE_BYTES]));
    assert_eq!(get(world, &objects.small, None), Ok(SMALL_BODY.to_vec()));
});

scenario!(a_partition_survives_another_loss_once_the_last_good_copy_is_lost, LastCopy::options(), |world| {
    let objects = LastCopy::arrange(world);
    let layout = world.layout().unwrap();
    let place = layout.partition(objects.partitions[0]);
    let lost = Vec::from_iter(place.replicas.iter().copied().filter(|node| !place.goal().contains(node)));
    declare_lost(world, lost);
    objects.wait_for_moves(world);
    for key in [&objects.large, &objects.small] {
        assert_eq!(get(world, key, None), Err(Code::Integrity), "{key}");
    }
    world.power_loss("n3");
    world.restart("n3");
    world.run_for(Duration::from_secs(15));
    assert_eq!(unhealthy_partitions(world), 2);

    // Only the new replica has the intact chunks now.
    world.kill("n0");
    let disk = world.disk("n1");
    for file in disk.upload_files().into_values() {
        disk.edit(&file, |bytes| bytes[2 << 20] ^= 1);
    }
    let rest = get(world, &objects.large, Some(Range::FromTo(1 << 20, (3 << 20) - 1)));
    assert_eq!(rest, Ok(vec![7; 2 << 20]));
    assert!(get(world, &objects.small, None).is_err(), "a placeholder was served");
    assert_eq!(count_listed(world, "n3"), 2);

    world.restart("n0");
    for key in [objects.large, objects.small] {
        world.call("c0", async move |client| {
            client.raw().put(BUCKET, &key, b"restored".to_vec(), PutOptions::default()).await.unwrap();
        });
    }
    world.run_for(Duration::from_secs(30));
    assert_eq!(unhealthy_partitions(world), 0);
});

// Only n0 and n2 have the writes. Nobody can tell that they were acknowledged, so they must be completed without their bodies.
scenario!(a_write_that_one_survivor_has_is_completed_without_its_body, LastCopy::options(), |world| {
    world.wait_whole();
    let lost = ids_of(world, &["n2"]);
    world.kill("n1");
    let objects = LastCopy::put(world);
    world.run_for(Duration::from_secs(1));
    world.kill("n2");
    corrupt_on(world, &["n0"]);
    world.restart("n1");
    world.add_node(&LastCopy::options());
    world.run_for(Duration::from_secs(30));
    declare_lost(world, lost);
    objects.wait_for_moves(world);
    for key in [&objects.large, &objects.small] {
        assert_eq!(get(world, key, None), Err(Code::Integrity), "{key}");
    }
    assert_eq!(unhealthy_partitions(world), 2);
    world.kill("n0");
    assert_eq!(count_listed(world, "n3"), 2);
});

scenario!(a_sole_survivor_is_relieved_of_a_partition_with_a_corrupt_object, LastCopy::options(), |world| {
    world.wait_whole();
    let lost = ids_of(world, &["n1", "n2"]);
    let objects = LastCopy::put(world);
    world.wait_whole();
    world.kill("n1");
    world.kill("n2");
    corrupt_on(world, &["n0"]);
    for _ in 0..2 {
        world.add_node(&LastCopy::options());
    }
    world.run_for(Duration::from_secs(30));
    declare_lost(world, lost);
    wait_for(world, "every partition has three replicas", |layout| {
        layout.partitions.iter().all(|place| place.replicas.len() == 3)
    });
    objects.wait_for_moves(world);
    world.kill("n0");
    assert_eq!(count_listed(world, "n3"), 2);
});

scenario!(a_version_that_is_corrupt_everywhere_is_not_restored, options(), |world| {
    const VERSIONED: &str = "versioned";
    world.wait_whole();
    let id = world.call("c0", async |client| {
        let client = client.raw();
        client.configure_bucket(VERSIONED, "versioning = true").await.unwrap();
        client.put(VERSIONED, "key", vec![7; LARGE_BYTES], PutOptions::default()).await.unwrap();
        client.versions(VERSIONED, "key").try_next().await.unwrap().unwrap().version_id
    });
    world.run_for(Duration::from_secs(1));
    world.nodes().iter().for_each(|node| flip_all(world, node));
    world.call("c0", async |client| {
        assert!(client.raw().get(VERSIONED, "key", GetOptions::default()).await.is_err());
        client.raw().put(VERSIONED, "key", "newer", PutOptions::default()).await.unwrap();
    });
    world.run_for(Duration::from_secs(15));
    let restored = world.call("c0", async move |client| {
        client.raw().restore_version(VERSIONED, "key", &id, Default::default()).await
    });
    assert_eq!(restored.map(drop).map_err(|error| error.code().clone()), Err(Code::Integrity));
});
