//! Multipart uploads that expire, or whose condition fails. Races and faults are in the random plans.

use std::time::Duration;

use bytes::Bytes;
use holdfast::{DeleteOptions, GetOptions, LayoutChange, PutOptions};
use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::system_table::SystemTable;
use http::{Request, Response};
use sim::{SimClient, World, WorldOptions, scenario};
use tokio::time::sleep;

pub(crate) const BUCKET: &str = "films";
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct Upload {
    pub(crate) path: String,
    /// The XML of its completion.
    pub(crate) list: Bytes,
    content: Bytes,
}

scenario!(an_abandoned_upload_expires_and_a_slow_one_does_not, WorldOptions::default(), |world| {
    let Upload { path, .. } = begin(world, vec![2 << 20]);
    let add_part = |world: &mut World| {
        let path = format!("{path}&partNumber=2");
        world.call("c0", async move |client| outcome(&send(&client, 1, "PUT", &path, "x".into()).await))
    };
    for _ in 0..5 {
        world.run_for(40 * SECOND);
        assert_eq!((add_part(world), files(world)), ("200".to_owned(), 3));
    }
    wait_until_freed(world);
    assert_eq!(add_part(world), "NoSuchUpload");
});

scenario!(a_failed_condition_leaves_the_upload_open, WorldOptions::default(), |world| {
    let upload = begin(world, vec![5 << 20, 1 << 20]);
    world.call("c0", async move |client| {
        let complete = async || outcome(&send(&client, 0, "POST", &upload.path, upload.list.clone()).await);
        // The put arrives during the join.
        let (refused, put) =
            tokio::join!(complete(), client.raw().put(BUCKET, "key", "other", PutOptions::default()));
        assert_eq!((&*refused, put.is_ok()), ("PreconditionFailed", true));
        client.raw().delete(BUCKET, "key", DeleteOptions::default()).await.unwrap();
        assert_eq!(complete().await, "200");
        // A new head names the same bytes, which must outlive the old one.
        assert_eq!(outcome(&send(&client, 1, "DELETE", "/films/key?tagging", Bytes::new()).await), "204");
    });
    world.run_for(300 * SECOND);
    assert_eq!(files(world), 3 * 3, "a manifest and two links on each node");
    assert!(
        world.call("c0", async |client| client
            .raw()
            .get(BUCKET, "key", GetOptions::default())
            .await
            .unwrap()
            .body)
            == upload.content
    );
});

scenario!(
    unaligned_parts_are_joined_in_place_and_then_move,
    WorldOptions { nodes: 5, ..Default::default() },
    |world| {
        let upload = begin(world, vec![(5 << 20) + 7, 5 << 20, 1_000]);
        world.run_for(5 * SECOND);
        let cost = |world: &World| {
            world.nodes().iter().map(|node| world.sent_bytes(node) + world.disk(node).used()).sum::<usize>()
        };
        let before = cost(world);
        complete(world, &upload);
        assert!(cost(world) < before + (1 << 20), "{} bytes were sent or stored", cost(world) - before);
        let mut holders = world.nodes();
        holders.retain(|node| world.disk(node).files().iter().any(|file| file.ends_with(".joined")));
        assert_eq!(holders.len(), 3);
        let mut drain = Vec::from_iter(world.layout().unwrap().nodes.keys().copied());
        drain.retain(|id| holders.contains(&world.node_of(*id).unwrap()));
        let change = LayoutChange { drain, replication: Some(2), ..LayoutChange::default() };
        world.call("c0", async move |client| client.raw().change_layout(&change).await).unwrap();
        world.run_for(300 * SECOND);
        assert_eq!(files(world), 2, "a plain file on each new replica, and no link");
        assert_stored(world, &upload);
        world
            .call("c0", async |client| client.raw().delete(BUCKET, "key", DeleteOptions::default()).await)
            .unwrap();
        wait_until_freed(world);
    }
);

scenario!(a_completion_survives_power_losses_of_all_replicas, WorldOptions::default(), |world| {
    let upload = begin(world, vec![(5 << 20) + 7, 1_000]);
    world.run_for(5 * SECOND);
    // Each attempt gets one disk operation further, until one ends.
    for operations in 1.. {
        let Upload { path, list, .. } = upload.clone();
        world.nodes().iter().for_each(|node| world.disk(node).power_off_in(operations));
        let answer = world.call("c0", async move |client| {
            let head = Request::builder().method("POST").uri(path).header("if-none-match", "*");
            client.request("n0", head, list, SECOND).await.as_ref().map(outcome)
        });
        for node in world.nodes() {
            world.power_loss(&node);
            world.restart(&node);
        }
        world.wait_whole();
        assert_eq!(world.lacking_bytes(), None);
        if answer.as_deref() == Some("200") {
            assert!(operations > 10);
            break;
        }
        assert!(operations < 60, "{answer:?}");
    }
    assert_stored(world, &upload);
});

scenario!(a_replica_without_the_parts_is_sent_their_bytes, WorldOptions::default(), |world| {
    let upload = begin(world, vec![5 << 20, 2 << 20]);
    world.run_for(5 * SECOND);
    world.kill("n2");
    let disk = world.disk("n1");
    for file in disk.upload_files().keys() {
        assert!(disk.erase_upload(file));
    }
    complete(world, &upload);
    world.restart("n2");
    world.wait_whole();
    assert_stored(world, &upload);
});

scenario!(
    a_completion_needs_only_its_own_partitions,
    WorldOptions { nodes: 12, ..Default::default() },
    |world| {
        let upload = begin(world, vec![5 << 20, 1_000]);
        let (_, id) = upload.path.split_once('=').unwrap();
        let record = SystemTable::UPLOADS.name(&format!("{BUCKET}:{id}")).unwrap();
        let mut needed = vec![record.partition(), ObjectName::new(BUCKET, "key").unwrap().partition()];
        needed.push(SystemTable::SETTINGS.name("").unwrap().partition());
        let layout = world.layout().unwrap();
        let is_spare = |pair: &&[NodeId]| {
            let keeps_quorum = |at: &Partition| !pair.iter().all(|id| layout.partition(*at).counts_on(*id));
            let serves_client = |id: &NodeId| world.node_of(*id).unwrap() == "n0";
            needed.iter().all(keeps_quorum) && !pair.iter().any(serves_client)
        };
        let pair = layout.partitions.iter().map(|place| &place.replicas[..2]).find(is_spare).unwrap();
        for id in pair {
            let node = world.node_of(*id).unwrap();
            world.kill(&node);
        }
        world.run_for(2 * SECOND);
        complete(world, &upload);
        assert_stored(world, &upload);
    }
);

fn single_node() -> WorldOptions {
    WorldOptions { nodes: 1, ..Default::default() }
}

scenario!(a_corrupt_part_replaces_no_object_on_a_single_node, single_node(), |world| {
    let upload = begin_with_corrupt_part(world);
    assert_refused(world, upload);
    assert_eq!(get_null_version(world), "intact");
});

scenario!(a_corrupt_part_replaces_no_version_behind_a_marker, single_node(), |world| {
    let upload = begin_with_corrupt_part(world);
    world.call("c0", async |client| {
        client.raw().configure_bucket(BUCKET, "versioning = true").await.unwrap();
        client.raw().delete(BUCKET, "key", DeleteOptions::default()).await.unwrap();
        client.raw().configure_bucket(BUCKET, "versioning = \"suspended\"").await.unwrap();
    });
    assert_refused(world, upload);
    assert_eq!(get_null_version(world), "intact");
});

// The restarted replica has lost the parts' hashes, and so is the only one that reads them.
scenario!(a_replica_that_reads_a_corrupt_part_is_not_outvoted, WorldOptions::default(), |world| {
    let upload = begin_with_corrupt_part(world);
    world.kill("n1");
    world.restart("n1");
    world.wait_whole();
    assert_refused(world, upload);
    assert_eq!(get_null_version(world), "intact");
});

scenario!(a_replica_with_a_corrupt_part_keeps_its_intact_chunks, WorldOptions::default(), |world| {
    let upload = begin_with_corrupt_part(world);
    let disk = world.disk("n1");
    let (_, part) = disk.upload_files().pop_first().unwrap();
    disk.edit(&part, |bytes| {
        bytes[3 << 20] ^= 1;
        bytes[1 << 20] ^= 1;
    });
    world.kill("n1");
    world.restart("n1");
    world.wait_whole();
    world
        .call("c0", async |client| client.raw().delete(BUCKET, "key", DeleteOptions::default()).await)
        .unwrap();
    complete(world, &upload);
    assert_stored(world, &upload);
});

/// The key holds an object, and one chunk of a part is corrupt on every node.
fn begin_with_corrupt_part(world: &mut World) -> Upload {
    let upload = begin(world, vec![5 << 20; 3]);
    world.call("c0", async |client| {
        client.raw().put(BUCKET, "key", "intact", PutOptions::default()).await.unwrap();
    });
    world.run_for(5 * SECOND);
    for node in world.nodes() {
        let disk = world.disk(&node);
        let (_, part) = disk.upload_files().pop_first().unwrap();
        disk.edit(&part, |bytes| bytes[3 << 20] ^= 1);
    }
    upload
}

pub(crate) fn assert_refused(world: &mut World, Upload { path, list, .. }: Upload) {
    let answer = world.call("c0", async move |client| {
        client.request("n0", Request::builder().method("POST").uri(path), list, 60 * SECOND).await.unwrap()
    });
    assert_eq!(outcome(&answer), "InvalidPart");
    assert!(element(&answer, "<Message>").unwrap().ends_with("upload it again"));
}

fn get_null_version(world: &mut World) -> Bytes {
    let get = async |client: SimClient| {
        client.raw().get_version(BUCKET, "key", "null", GetOptions::default()).await
    };
    world.call("c0", get).unwrap().body
}

pub(crate) fn complete(world: &mut World, upload: &Upload) {
    let Upload { path, list, .. } = upload.clone();
    assert_eq!(
        world.call("c0", async move |client| outcome(&send(&client, 0, "POST", &path, list).await)),
        "200"
    );
    world.run_for(5 * SECOND);
}

pub(crate) fn assert_stored(world: &mut World, upload: &Upload) {
    let got = world.call("c0", async |client| client.raw().get(BUCKET, "key", GetOptions::default()).await);
    assert!(got.unwrap().body == upload.content);
}

/// Uploads parts of these sizes, the last one first.
pub(crate) fn begin(world: &mut World, sizes: Vec<usize>) -> Upload {
    world.wait_whole();
    begin_now(world, sizes)
}

pub(crate) fn begin_now(world: &mut World, sizes: Vec<usize>) -> Upload {
    world.call("c0", async move |client| {
        send(&client, 0, "PUT", "/films", Bytes::new()).await;
        let created = send(&client, 1, "POST", "/films/key?uploads", Bytes::new()).await;
        let path = format!("/films/key?uploadId={}", element(&created, "<UploadId>").unwrap());
        let mut content = vec![0; sizes.iter().sum()];
        client.random("content").fill(&mut content);
        let content = Bytes::from(content);
        let (mut rest, mut list) = (content.clone(), String::new());
        for (number, size) in (1..sizes.len() + 1).zip(sizes).rev() {
            let stored = send(
                &client,
                number,
                "PUT",
                &format!("{path}&partNumber={number}"),
                rest.split_off(rest.len() - size),
            )
            .await;
            list = format!(
                "<Part><PartNumber>{number}</PartNumber><ETag>{}</ETag></Part>{list}",
                stored.headers()["etag"].to_str().unwrap()
            );
        }
        Upload {
            path,
            list: format!("<CompleteMultipartUpload>{list}</CompleteMultipartUpload>").into(),
            content,
        }
    })
}

/// Retries on the next node, as an SDK behind a load balancer does. A second write of the object would fail its condition.
async fn send(
    client: &SimClient,
    first_node: usize,
    method: &str,
    path: &str,
    body: Bytes,
) -> Response<Bytes> {
    for node in (first_node..).take(60) {
        let head = Request::builder().method(method).uri(path).header("if-none-match", "*");
        let response = client.request(&format!("n{}", node % 3), head, body.clone(), 8 * SECOND).await;
        if let Some(response) = response.filter(|response| {
            !["InternalError", "ServiceUnavailable", "SlowDown"].contains(&&*outcome(response))
        }) {
            return response;
        }
        sleep(SECOND / 2).await;
    }
    panic!("{method} {path} never got a final answer");
}

/// The error code, which may come inside a 200, or else the status.
pub(crate) fn outcome(response: &Response<Bytes>) -> String {
    element(response, "<Code>").unwrap_or(response.status().as_str()).to_owned()
}

fn element<'a>(response: &'a Response<Bytes>, tag: &str) -> Option<&'a str> {
    str::from_utf8(response.body()).unwrap().split_once(tag)?.1.split('<').next()
}

fn files(world: &World) -> usize {
    world
        .nodes()
        .iter()
        .flat_map(|node| world.disk(node).files())
        .filter(|file| sim::disk::FileKind::Uploads.has(file))
        .count()
}

pub(crate) fn wait_until_freed(world: &mut World) {
    let limit = world.now() + 400 * SECOND;
    while files(world) > 0 {
        assert!(world.now() < limit, "{} files stay", files(world));
        world.run_for(10 * SECOND);
    }
}
