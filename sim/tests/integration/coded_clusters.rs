//! Erasure coding through outages, repairs, moves and conversions.

use std::time::Duration;

use holdfast::{Code, Condition, GetOptions, LayoutChange, MetadataChange, NodeId};
use holdfast_proto::v1;
use sim::client::BUCKET;
use sim::{World, WorldOptions, scenario};

const BYTES: usize = (2 << 20) + 1_000;
const KEYS: [&str; 2] = ["one", "two"];
const SETTLES_WITHIN: Duration = Duration::from_secs(200);

pub(crate) fn coded(code: &str, nodes: usize) -> WorldOptions {
    WorldOptions { code: Some(code.parse().unwrap()), ..uncoded(nodes) }
}

fn uncoded(nodes: usize) -> WorldOptions {
    let mut options = WorldOptions { nodes, ..WorldOptions::default() };
    options.patience.join_delay = Duration::from_secs(1);
    options
}

scenario!(a_put_writes_only_shards, coded("4+2", 6), |world| {
    put_all(world);
    assert_eq!(files(world), Files { copies: 0, shards: 12 });
    let stored = world.nodes().into_iter().flat_map(|node| {
        let disk = world.disk(&node);
        disk.upload_files().into_values().map(move |path| disk.durable(&path).unwrap().len())
    });
    assert!(stored.sum::<usize>() < KEYS.len() * BYTES * 16 / 10);
    read_all(world);
    delete_all(world);
    settle(world, Files { copies: 0, shards: 0 });
});

scenario!(any_two_of_six_nodes_may_be_away, coded("4+2", 6), |world| {
    put_all(world);
    let nodes = world.nodes();
    for (at, first) in nodes.iter().enumerate() {
        for second in &nodes[..at] {
            world.power_loss(first);
            world.power_loss(second);
            world.run_for(Duration::from_secs(2));
            read_all(world);
            world.heal_all();
            world.wait_whole();
        }
    }
});

scenario!(writes_in_an_outage_are_shrunk_afterwards_also_by_the_next_process, coded("3+2", 5), |world| {
    world.wait_whole();
    world.kill("n4");
    world.run_for(Duration::from_secs(2));
    put_now(world);
    world.run_for(Duration::from_secs(30));
    assert_eq!(files(world), Files { copies: 8, shards: 0 });
    assert!(
        status(world)
            .nodes
            .iter()
            .filter_map(|node| node.details.as_ref())
            .all(|it| it.unshrunk_bytes > BYTES as u64)
    );
    world.power_loss("n0");
    world.heal_all();
    settle(world, Files { copies: 0, shards: 10 });
    read_all(world);
});

scenario!(shards_are_deleted_while_a_voter_is_away, coded("4+2", 6), |world| {
    put_all(world);
    world.kill("n5");
    delete_all(world);
    world.run_for(Duration::from_secs(100));
    assert_eq!(files(world), Files { copies: 0, shards: 2 });
    world.heal_all();
    settle(world, Files { copies: 0, shards: 0 });
});

scenario!(
    a_full_disk_that_misses_its_shard_degrades_the_partition_at_once,
    WorldOptions { reserve: 1 << 20, ..coded("2+1", 3) },
    |world| {
        world.wait_whole();
        world.disk("n2").set_capacity(Some(world.disk("n2").used() + (1 << 19)));
        world.run_for(Duration::from_secs(3));
        world.call("c0", async |client| client.put(KEYS[0], Condition::Always, BYTES).await.unwrap());
        world.run_for(Duration::from_secs(2));
        assert_eq!(status(world).partitions.unwrap().whole, 1023);
        world.disk("n2").set_capacity(None);
        settle(world, Files { copies: 0, shards: 3 });
    }
);

scenario!(deleted_full_copies_do_not_await_shrinking, coded("2+1", 3), |world| {
    world.wait_whole();
    world.kill("n2");
    world.run_for(Duration::from_secs(2));
    put_now(world);
    delete_all(world);
    world.run_for(Duration::from_secs(100));
    assert_eq!(files(world), Files { copies: 0, shards: 0 });
    let details = status(world).nodes.into_iter().filter_map(|node| node.details);
    assert_eq!(details.map(|it| it.unshrunk_bytes).sum::<u64>(), 0);
});

scenario!(edits_and_undeletes_in_an_outage_make_no_full_copies, coded("2+1", 3), |world| {
    put_all(world);
    world.kill("n2");
    world.run_for(Duration::from_secs(2));
    world.call("c0", async |client| {
        let client = client.only("n0");
        let edit = async |kind: &str| {
            let change = MetadataChange::default().content_type(kind);
            client.set_metadata(BUCKET, KEYS[0], change).await.unwrap();
        };
        let read = async || client.get(BUCKET, KEYS[0], GetOptions::default()).await.unwrap().body;
        let body = read().await;
        edit("a/plain").await;
        client.configure_bucket(BUCKET, "versioning = true").await.unwrap();
        tokio::time::sleep(Duration::from_secs(3)).await;
        for kind in ["a/first", "a/second"] {
            edit(kind).await;
            client.delete(BUCKET, KEYS[0], Default::default()).await.unwrap();
            client.undelete(BUCKET, KEYS[0], Default::default()).await.unwrap();
        }
        assert!(read().await == body);
    });
    assert_eq!(files(world), Files { copies: 0, shards: 6 });
});

scenario!(
    full_copies_leave_the_space_for_their_shards,
    WorldOptions { reserve: 1 << 20, ..coded("2+1", 3) },
    |world| {
        world.wait_whole();
        world.kill("n2");
        for node in ["n0", "n1"] {
            world.disk(node).set_capacity(Some(world.disk(node).used() + (14 << 20)));
        }
        world.run_for(Duration::from_secs(2));
        let mut put = |key: String, bytes| {
            world.run_for(Duration::from_secs(2));
            world.call("c0", async move |client| client.put(&key, Condition::Always, bytes).await.is_ok())
        };
        assert!(put("large".to_owned(), 4 << 20) && put("other".to_owned(), 4 << 20));
        let small = (0..40).take_while(|number| put(format!("small-{number}"), 200 << 10)).count();
        assert!(small < 40, "the disks do not fill up");
        world.restart("n2");
        settle(world, Files { copies: 0, shards: 6 });
    }
);

scenario!(
    a_conversion_repairs_corrupt_copies_before_it_shrinks_the_intact_one,
    WorldOptions { copy_rate: Some(1 << 19), ..uncoded(3) },
    |world| {
        world.wait_whole();
        world.call("c0", async |client| client.put(KEYS[0], Condition::Always, 2 * BYTES).await.unwrap());
        world.run_for(Duration::from_secs(20));
        for node in ["n1", "n2"] {
            for path in world.disk(node).upload_files().into_values() {
                world.disk(node).edit(&path, |bytes| bytes[2 * BYTES - 500] ^= 1);
            }
        }
        change(world, LayoutChange::default(), Some("2+1")).unwrap();
        let limit = world.now() + SETTLES_WITHIN;
        while files(world).shards == 0 && world.now() < limit {
            world.run_for(Duration::from_millis(100));
        }
        assert_eq!(world.lacking_bytes(), None);
        settle(world, Files { copies: 0, shards: 3 });
    }
);

scenario!(a_delete_that_is_never_chosen_removes_no_shard, coded("2+1", 3), |world| {
    put_all(world);
    let layout = world.layout().unwrap();
    let partition = holdfast_core::ids::ObjectName::new(BUCKET, KEYS[0]).unwrap().partition();
    let [leader, other] = [0, 1].map(|at| world.node_of(layout.partition(partition).replicas[at]).unwrap());
    let version_on = |world: &World, node: &str| {
        world.records_on(node, &[KEYS[0].to_owned()]).unwrap().into_values().next()
    };
    world.nodes().iter().filter(|node| **node != leader).for_each(|node| world.cut(&leader, node));
    let asked = leader.clone();
    world.call("c0", async move |client| {
        let client = client.only(&asked);
        client.use_endpoints_only();
        client.delete(BUCKET, KEYS[0], Default::default()).await.unwrap_err();
    });
    assert_ne!(version_on(world, &leader), version_on(world, &other), "the leader has not stored the delete");
    world.run_for(Duration::from_secs(100));
    assert_eq!(files(world), Files { copies: 0, shards: 6 });
});

scenario!(a_scrub_replaces_the_shard_of_another_slot, coded("3+2", 5), |world| {
    put_all(world);
    world.run_for(Duration::from_secs(20));
    for (name, path) in world.disk("n0").upload_files() {
        let other = world.disk("n1").durable(&world.disk("n1").upload_path(&name)).unwrap();
        world.disk("n0").edit(&path, |bytes| bytes.copy_from_slice(&other));
    }
    scrub(world);
    assert_eq!(world.lacking_bytes(), None);
});

scenario!(a_scrub_restores_missing_and_corrupt_shards, coded("4+2", 6), |world| {
    put_all(world);
    world.run_for(Duration::from_secs(20));
    for (name, _) in world.disk("n0").upload_files() {
        world.disk("n0").erase_upload(&name);
    }
    for (at, (_, path)) in [100, 600_000].into_iter().zip(world.disk("n1").upload_files()) {
        world.disk("n1").edit(&path, |bytes| {
            let at = at.min(bytes.len() - 9_000);
            bytes[at..].iter_mut().take(9_000).for_each(|byte| *byte ^= 1);
        });
    }
    assert!(world.lacking_bytes().is_some());
    scrub(world);
    settle(world, Files { copies: 0, shards: 12 });
});

scenario!(two_replaced_disks_get_their_shards, coded("4+2", 6), |world| {
    put_all(world);
    world.replace_disk("n1");
    world.replace_disk("n4");
    world.heal_all();
    settle(world, Files { copies: 0, shards: 12 });
    world.kill("n0");
    world.kill("n2");
    read_all(world);
});

scenario!(a_drained_node_hands_its_shards_over, coded("2+1", 4), |world| {
    put_all(world);
    let holder = world.nodes().into_iter().find(|node| !world.disk(node).upload_files().is_empty()).unwrap();
    let drain = vec![id_of(world, &holder)];
    change(world, LayoutChange { drain, ..LayoutChange::default() }, None).unwrap();
    settle(world, Files { copies: 0, shards: 6 });
    assert!(world.disk(&holder).upload_files().is_empty());
    read_all(world);
});

scenario!(a_cluster_converts_in_both_directions_through_power_losses, uncoded(6), |world| {
    put_all(world);
    let conversions = [
        ("4+2", Files { copies: 0, shards: 12 }),
        ("3+2", Files { copies: 0, shards: 10 }),
        ("off", Files { copies: 6, shards: 0 }),
    ];
    for (coding, expected) in conversions {
        change(world, LayoutChange::default(), Some(coding)).unwrap();
        for node in world.nodes() {
            world.run_for(Duration::from_millis(900));
            world.power_loss(&node);
            world.restart(&node);
            read_all(world);
        }
        settle(world, expected);
    }
    assert!(!world.layout().unwrap().uses_coding());
});

scenario!(a_plan_shows_space_and_losses_and_changes_nothing, uncoded(6), |world| {
    put_all(world);
    let before = world.layout();
    let dry_run = LayoutChange { dry_run: true, ..LayoutChange::default() };
    let plan = change(world, dry_run, Some("4+2")).unwrap().coding.unwrap();
    let per_hundred = |bytes| bytes * 100 / (KEYS.len() * BYTES) as u64;
    assert_eq!([plan.bytes_before, plan.bytes_after].map(per_hundred), [300, 150]);
    let losses = |it: Option<v1::Survival>| it.map(|it| (it.serves_without_disks, it.recovers_without_disks));
    assert_eq!([plan.before, plan.after].map(losses), [Some((1, 2)), Some((2, 2))]);
    assert_eq!(world.layout(), before);
});

scenario!(what_cannot_hold_a_code_is_refused, WorldOptions { zones: Some(2), ..uncoded(5) }, |world| {
    world.wait_whole();
    let before = world.layout();
    for (coding, remedy) in [("4+2", "add 1 more"), ("3+2", "use 3 zones"), ("8+4", "must be 4+2")] {
        let refusal = change(world, LayoutChange::default(), Some(coding)).unwrap_err();
        assert!(*refusal.code() == Code::Invalid && refusal.message().contains(remedy), "{refusal}");
    }
    assert_eq!(world.layout(), before);
});

scenario!(a_loss_beyond_the_code_is_counted_and_deletes_no_shard, coded("3+2", 5), |world| {
    put_all(world);
    let lost = ["n2", "n3", "n4"].map(|node| id_of(world, node)).to_vec();
    ["n2", "n3", "n4"].into_iter().for_each(|node| world.kill(node));
    world.run_for(Duration::from_secs(20));
    world.accept_loss();
    let plan = change(world, LayoutChange { lost, ..LayoutChange::default() }, None).unwrap();
    assert_eq!((plan.undecodable, plan.undecodable_bytes.div_ceil(1 << 19) / 2), (1024, 4));
    world.run_for(Duration::from_secs(1));
    assert_eq!(status(world).short_of_shards, 1024);
    world.run_for(SETTLES_WITHIN);
    assert_eq!(files(world).shards, 10);
    let read =
        world.call("c0", async |client| client.only("n0").get(BUCKET, KEYS[0], GetOptions::default()).await);
    assert_eq!(read.unwrap_err().code(), &Code::Integrity);
    assert!(status(world).partitions.unwrap().whole < 1024);
    assert!(status(world).short_of_shards > 0);
    delete_all(world);
});

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Files {
    pub(crate) copies: usize,
    pub(crate) shards: usize,
}

pub(crate) fn files(world: &World) -> Files {
    let names =
        Vec::from_iter(world.nodes().iter().flat_map(|node| world.disk(node).upload_files().into_keys()));
    let shards = names.iter().filter(|name| name.contains("-shard")).count();
    Files { copies: names.len() - shards, shards }
}

/// Waits until nothing moves or converts, and the nodes have exactly these files.
pub(crate) fn settle(world: &mut World, expected: Files) {
    let limit = world.now() + SETTLES_WITHIN;
    loop {
        world.run_for(Duration::from_secs(1));
        let layout = world.layout().unwrap();
        let state = (files(world), layout.moves(), layout.unconverted());
        if state == (expected, 0, 0) {
            break;
        }
        assert!(world.now() < limit, "{state:?}");
    }
    world.wait_whole();
    assert_eq!([world.lacking_bytes(), world.undecodable_body()], [None, None]);
}

fn put_all(world: &mut World) {
    world.wait_whole();
    put_now(world);
}

fn put_now(world: &mut World) {
    for key in KEYS {
        world.call("c0", async move |client| client.put(key, Condition::Always, BYTES).await.unwrap());
    }
}

fn read_all(world: &mut World) {
    for key in KEYS {
        world.call("c0", async move |client| client.get(key).await.unwrap().unwrap());
    }
}

/// Returns once it has found everything sound.
fn scrub(world: &mut World) {
    world.call("c0", async |client| {
        let scrub = client.raw().scrub();
        while !scrub.ask().await.unwrap().is_sound {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
}

fn delete_all(world: &mut World) {
    for key in KEYS {
        assert!(world.call("c0", async move |client| client.delete(key, Condition::Always).await.unwrap()));
    }
}

pub(crate) fn id_of(world: &World, node: &str) -> NodeId {
    world
        .layout()
        .unwrap()
        .nodes
        .keys()
        .copied()
        .find(|id| world.node_of(*id).as_deref() == Some(node))
        .unwrap()
}

fn status(world: &mut World) -> v1::StatusResponse {
    world.call("c0", async |client| client.only("n0").wire_status(None).await.unwrap().1)
}

pub(crate) fn change(
    world: &mut World,
    change: LayoutChange,
    coding: Option<&'static str>,
) -> Result<v1::ChangeLayoutResponse, holdfast::Error> {
    world.call("c0", async move |client| {
        Ok(client.only("n0").change_layout_and_coding(&change, coding).await?.1)
    })
}
