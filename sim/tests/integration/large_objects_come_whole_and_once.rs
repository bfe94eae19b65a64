//! A large object is read to its end however its reader dawdles, and no copy of it stays that nobody needs.

use std::time::Duration;

use holdfast::{GetOptions, PutOptions, UploadId};
use sim::client::BUCKET;
use sim::{Mode, World, WorldOptions, scenario};
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

const MIB: usize = 1 << 20;
const SECOND: Duration = Duration::from_secs(1);

/// Files on all disks.
fn uploads(world: &World) -> usize {
    world.nodes().iter().map(|node| world.disk(node).upload_files().len()).sum()
}

scenario!(a_put_that_is_dropped_leaves_no_bytes, WorldOptions::default(), |world| {
    world.wait_whole();
    let put = world.spawn("c0", |client| async move {
        let (mut rest, source) = tokio::io::duplex(4 * MIB);
        rest.write_all(&vec![7; 3 * MIB]).await.unwrap();
        let put = client.raw().put_from(BUCKET, "key", source, PutOptions::default());
        assert!(timeout(2 * SECOND, put).await.is_err(), "the rest does not come");
    });
    world.run_for(SECOND);
    assert_eq!(uploads(world), 3);
    world.wait(put);
    world.run_for(SECOND);
    assert_eq!(uploads(world), 0);
});

scenario!(
    a_chunk_that_its_abort_has_overtaken_goes_soon_and_a_new_try_stays,
    WorldOptions { upload_expiry: 3_600 * SECOND, ..WorldOptions::default() },
    |world| {
        world.wait_whole();
        world.call("c0", |client| async move {
            for upload in [UploadId(1), UploadId(2)] {
                assert!(client.abort("key", upload, "n0").await);
            }
            assert!(client.write_chunk("key", UploadId(1), vec![7; 9].into(), "n0").await);
            // Its source stands still, and then it is dropped: with an id it can be gone on with.
            let (mut rest, source) = tokio::io::duplex(4 * MIB);
            rest.write_all(&vec![7; 3 * MIB]).await.unwrap();
            let options = PutOptions { upload_id: Some(UploadId(2)), ..PutOptions::default() };
            assert!(
                timeout(2 * SECOND, client.raw().put_from(BUCKET, "key", source, options)).await.is_err()
            );
        });
        assert_eq!(uploads(world), 6);
        world.run_for(130 * SECOND);
        assert_eq!(uploads(world), 3);
    }
);

scenario!(a_put_that_is_repeated_leaves_no_second_copy, WorldOptions::default(), |world| {
    world.wait_whole();
    world.call("c0", |client| async move {
        let options = PutOptions { op_id: Some(client.raw().fresh_op_id()), ..PutOptions::default() };
        let put = || client.raw().put(BUCKET, "key", vec![7; 2 * MIB], options.clone());
        assert_eq!(put().await.unwrap().version, put().await.unwrap().version);
    });
    assert_eq!(uploads(world), 6);
    // What was sealed waits two minutes for a record.
    world.run_for(130 * SECOND);
    assert_eq!(uploads(world), 3);
    let got = world
        .call("c0", |client| async move { client.raw().get(BUCKET, "key", GetOptions::default()).await });
    assert!(got.unwrap().body == vec![7; 2 * MIB]);
});

scenario!(
    a_reader_that_pauses_outlives_its_connections,
    WorldOptions { mode: Mode::Wire, ..WorldOptions::default() },
    |world| {
        const SIZE: usize = 6 * MIB;
        world.wait_whole();
        let mut reading = world.call("c0", |client| async move {
            client.raw().put(BUCKET, "key", vec![7; SIZE], PutOptions::default()).await.unwrap();
            let mut reading = client.raw().read(BUCKET, "key", GetOptions::default()).await.unwrap();
            reading.next().await.unwrap().unwrap();
            reading
        });
        // For longer than a piece may take, while the next ones are under way.
        world.isolate("c0", &[]);
        world.run_for(70 * SECOND);
        world.rejoin("c0");
        world.run_for(5 * SECOND);
        world.call("c0", |_| async move {
            let mut bytes = MIB;
            while let Some(piece) = reading.next().await {
                bytes += piece.unwrap().len();
            }
            assert_eq!(bytes, SIZE);
            assert!(reading.next().await.is_none(), "the end stays the end");
        });
    }
);
