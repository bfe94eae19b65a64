//! A program that has gRPC and no Holdfast library moves a large object in one call each way, while nodes die.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_proto::v1::byte_range::Start;
use holdfast_proto::v1::put_stream_request::{End, Part};
use holdfast_proto::v1::streams_client::StreamsClient;
use holdfast_proto::v1::{ByteRange, GetStreamRequest, ObjectInfo, PutRequest, PutStreamRequest};
use holdfast_tests::cluster::{Cluster, RegistryKind};

use crate::large_objects::{Noise, restart};
use crate::scale;
use crate::scene::{BUCKET, counted, play, three_nodes, until};

const KEY: &str = "film";

#[test]
fn streams_outlive_a_replica_and_a_get_goes_on_at_another_node() {
    let mut cluster = three_nodes(RegistryKind::Embedded);
    let size = scale::choose(32, 1024) << 20;
    play(async {
        let info = put_while_a_replica_dies(&mut cluster, size).await;
        assert_eq!(info.hash, Noise::hash(1, size).as_bytes()[..]);
        restart(&mut cluster, 1);

        // What node 1 has not caught up with yet it has from the others, of which one dies. Then it dies itself.
        let mut hasher = blake3::Hasher::new();
        let mut messages = get_from(&cluster, 1, 0, &info).await;
        while hasher.count() < size / 2 {
            if hasher.count() == size / 4 {
                cluster.nodes[0].kill().unwrap();
            }
            hasher.update(&messages.message().await.unwrap().unwrap().body);
        }
        restart(&mut cluster, 0);
        cluster.nodes[1].kill().unwrap();
        while let Ok(message) = messages.message().await {
            hasher.update(&message.expect("a stream that breaks off does not end well").body);
        }
        let mut messages = get_from(&cluster, 2, hasher.count(), &info).await;
        while let Some(message) = messages.message().await.unwrap() {
            assert_eq!(message.offset, hasher.count());
            hasher.update(&message.body);
        }
        assert_eq!(info.hash, hasher.finalize().as_bytes()[..]);
    });
}

/// Through node 0; node 1 is killed at half of it.
async fn put_while_a_replica_dies(cluster: &mut Cluster, size: u64) -> ObjectInfo {
    let mut noise = Noise::new(1, size);
    let bodies = std::iter::from_fn(move || {
        let mut bytes = vec![0; 60_000];
        let length = noise.fill(&mut bytes)?;
        bytes.truncate(length);
        Some(Part::Body(bytes.into()))
    });
    let begin = PutRequest { bucket: BUCKET.to_owned(), key: KEY.to_owned(), ..PutRequest::default() };
    let (killed, after_the_kill) = tokio::sync::oneshot::channel::<()>();
    let end = stream::once(after_the_kill).map(|_| Part::End(End::default()));
    let parts = stream::iter([Part::Begin(begin)].into_iter().chain(bodies)).chain(end);
    let mut node = StreamsClient::connect(cluster.nodes[0].url()).await.unwrap();
    let putting = node.put(parts.map(|part| PutStreamRequest { part: Some(part) }));
    let killing = async {
        let is_half = || async { counted(&cluster.nodes[0], "object_bytes_in") > size / 2 };
        until("half is sent", Duration::from_secs(120), is_half).await;
        cluster.nodes[1].kill().unwrap();
        drop(killed);
    };
    tokio::join!(putting, killing).0.unwrap().into_inner().info.unwrap()
}

async fn get_from(
    cluster: &Cluster,
    node: usize,
    first: u64,
    info: &ObjectInfo,
) -> tonic::Streaming<holdfast_proto::v1::GetStreamResponse> {
    let request = GetStreamRequest {
        bucket: BUCKET.to_owned(),
        key: KEY.to_owned(),
        range: Some(ByteRange { start: Some(Start::First(first)), last: None }),
        if_version: info.version.clone(),
    };
    let mut node = StreamsClient::connect(cluster.nodes[node].url()).await.unwrap();
    node.get(request).await.unwrap().into_inner()
}
