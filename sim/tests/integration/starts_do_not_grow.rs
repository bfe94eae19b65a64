//! A start looks at the same few files however many large objects there are, and still frees every deleted one.

use std::time::Duration;

use holdfast::Condition;
use sim::{World, WorldOptions, scenario};

const LARGE_BYTES: usize = (1 << 20) + 1;
/// No scrub begins within a test.
const EXPIRY: Duration = Duration::from_secs(86_400);
const BINNED_WITHIN: Duration = Duration::from_secs(15);

fn options(upload_expiry: Duration) -> WorldOptions {
    WorldOptions { nodes: 1, upload_expiry, checkpoint_log: 64 << 20, ..WorldOptions::default() }
}

fn put(world: &mut World, numbers: std::ops::Range<usize>) {
    world.call("c0", async move |client| {
        for number in numbers {
            client.put(&format!("key-{number}"), Condition::Always, LARGE_BYTES).await.unwrap();
        }
    });
    world.run_for(BINNED_WITHIN);
    let files = world.disk("n0").upload_files();
    assert!(files.values().all(|path| path.starts_with("bodies/")), "{files:?}");
}

fn delete(world: &mut World, number: usize) {
    world.call("c0", async move |client| {
        client.delete(&format!("key-{number}"), Condition::Always).await.unwrap();
    });
}

fn lookups_of_a_start(world: &mut World) -> u64 {
    world.kill("n0");
    let before = world.disk("n0").lookups();
    world.restart("n0");
    world.run_for(Duration::from_secs(4));
    world.disk("n0").lookups() - before
}

scenario!(a_start_opens_and_lists_as_much_with_100_objects_as_with_10, options(EXPIRY), |world| {
    world.wait_whole();
    put(world, 0..10);
    lookups_of_a_start(world);
    let with_10 = lookups_of_a_start(world);
    put(world, 10..100);
    lookups_of_a_start(world);
    assert_eq!(lookups_of_a_start(world), with_10);
});

scenario!(a_start_opens_and_lists_as_much_with_1000_keys_as_with_100, options(EXPIRY), |world| {
    world.wait_whole();
    let [few, many] = [0..100, 100..1000].map(|numbers| {
        world.call("c0", async move |client| {
            for number in numbers {
                client.raw().put("small", &number.to_string(), "", Default::default()).await.unwrap();
            }
        });
        world.run_for(BINNED_WITHIN);
        lookups_of_a_start(world);
        lookups_of_a_start(world)
    });
    assert_eq!(many, few);
});

scenario!(deleted_files_are_freed_after_a_power_loss, options(EXPIRY), |world| {
    world.wait_whole();
    put(world, 0..3);
    // The first delete is checkpointed, and the second is only in the log.
    delete(world, 0);
    world.run_for(Duration::from_secs(10));
    delete(world, 1);
    for _ in 0..2 {
        assert_eq!(world.disk("n0").upload_files().len(), 3);
        world.power_loss("n0");
        world.restart("n0");
        world.run_for(Duration::from_secs(10));
    }
    world.run_for(Duration::from_secs(40));
    assert_eq!(world.disk("n0").upload_files().len(), 1);
    assert_eq!(world.lacking_bytes(), None);
});

scenario!(the_scrub_frees_a_file_that_nothing_else_knows_of, options(Duration::from_secs(5)), |world| {
    world.wait_whole();
    put(world, 0..2);
    let disk = world.disk("n0");
    let files = disk.upload_files().into_values();
    let files = Vec::from_iter(files.map(|path| (disk.durable(&path).unwrap(), path)));
    delete(world, 0);
    world.run_for(Duration::from_secs(20));
    let (bytes, path) = files.into_iter().find(|(_, path)| disk.durable(path).is_none()).unwrap();
    disk.attach().open(&path, true).unwrap().write_at(0, &bytes).unwrap();
    assert_eq!(disk.upload_files().len(), 2);
    world.run_for(Duration::from_secs(90));
    assert_eq!(disk.upload_files().len(), 1);
    assert_eq!(world.lacking_bytes(), None);
});
