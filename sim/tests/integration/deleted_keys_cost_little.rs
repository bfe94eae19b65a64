//! Listings do not compare every tombstone between the replicas, and still find a key that is written among them.

use futures_util::future::try_join_all;
use sim::{World, WorldOptions, scenario};

/// Puts these keys, and deletes them unless they `stay`.
fn write(world: &mut World, names: impl IntoIterator<Item = (String, String)>, stay: bool) {
    let names = Vec::from_iter(names);
    world.call("c0", async move |client| {
        let client = &client.only("n0");
        try_join_all(names.iter().map(|(bucket, key)| client.put(bucket, key, "x", Default::default())))
            .await
            .unwrap();
        let deleted = names.iter().filter(|_| !stay);
        try_join_all(deleted.map(|(bucket, key)| client.delete(bucket, key, Default::default())))
            .await
            .unwrap();
    });
}

/// With the bytes that the other nodes have sent for it.
fn measured<T>(world: &mut World, call: impl FnOnce(&mut World) -> T) -> (T, usize) {
    let sent = |world: &World| world.sent_bytes("n1") + world.sent_bytes("n2");
    let before = sent(world);
    (call(world), sent(world) - before)
}

fn first_key(world: &mut World) -> String {
    world.call("c0", async |client| {
        let options = holdfast::ListOptions { page_size: 1, ..Default::default() };
        client
            .only("n0")
            .list("b", options)
            .unwrap()
            .next_page()
            .await
            .unwrap()
            .unwrap()
            .objects
            .remove(0)
            .key
    })
}

scenario!(before_the_first_key, WorldOptions::default(), |world| {
    world.wait_whole();
    let name = |number: u32| ("b".to_owned(), format!("{number:0100}"));
    write(world, (0..2000).map(name), false);
    for number in [3000, 1500, 700] {
        write(world, [name(number)], true);
        let (key, bytes) = measured(world, first_key);
        assert_eq!(key, name(number).1);
        assert!(bytes < 50_000, "{bytes} bytes");
    }
});

scenario!(of_whole_buckets, WorldOptions::default(), |world| {
    world.wait_whole();
    let name = |number: u32| (format!("b{number}"), "k".to_owned());
    write(world, (0..100).map(name), false);
    write(world, [name(50)], true);
    let (buckets, bytes) =
        measured(world, |world| world.call("c0", async |client| client.only("n0").buckets().await.unwrap()));
    assert_eq!(Vec::from_iter(buckets.iter().map(|bucket| &*bucket.name)), ["b50"]);
    assert!(bytes < 4000, "{bytes} bytes");
});
