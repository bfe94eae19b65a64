//! Uploads that go wrong, as a client of another make sends them: each gets its code, loses nothing and leaves nothing.

use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use holdfast::{Code, Condition, GetOptions, PutOptions, UploadId, node_error};
use holdfast_proto::convert::condition_to_wire;
use holdfast_proto::v1::byte_range::Start;
use holdfast_proto::v1::chunks_client::ChunksClient;
use holdfast_proto::v1::objects_client::ObjectsClient;
use holdfast_proto::v1::{
    AbortRequest, BeginRequest, ByteRange, CompleteRequest, GetRequest, WriteChunkRequest,
};
use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http::request;
use holdfast_tests::upload_files;
use tonic::Status;
use tonic::transport::Channel;

use crate::large_objects::Noise;
use crate::scene::{BUCKET, client_of, counted_by_all, play, restart_with, three_nodes, until};

const MIB: usize = 1 << 20;
const SIZE: usize = 2 * MIB + 77;
const PATIENCE: Duration = Duration::from_secs(60);

fn body() -> Vec<u8> {
    let mut body = vec![0; SIZE];
    Noise::new(1, SIZE as u64).fill(&mut body);
    body
}

fn chunk(upload: u128, index: usize) -> WriteChunkRequest {
    WriteChunkRequest {
        bucket: BUCKET.to_owned(),
        key: "film".to_owned(),
        upload: UploadId(upload).to_bytes().to_vec().into(),
        index: index as u64,
        body: body().chunks(MIB).nth(index).unwrap().to_vec().into(),
        ..WriteChunkRequest::default()
    }
}

fn complete(upload: u128) -> CompleteRequest {
    let WriteChunkRequest { bucket, key, upload, .. } = chunk(upload, 0);
    let hash = blake3::hash(&body()).as_bytes().to_vec().into();
    CompleteRequest { bucket, key, upload, hash, size: SIZE as u64, ..CompleteRequest::default() }
}

fn abort(upload: u128) -> AbortRequest {
    let WriteChunkRequest { bucket, key, upload, .. } = chunk(upload, 0);
    AbortRequest { bucket, key, upload }
}

async fn connect(cluster: &Cluster) -> ChunksClient<Channel> {
    ChunksClient::connect(cluster.nodes[0].url()).await.unwrap()
}

#[track_caller]
fn assert_refused<T>(answer: Result<T, Status>, code: &Code, says: &str) {
    let error = node_error(&answer.map(drop).expect_err(says)).expect("a node says why");
    assert!(error.code == *code && error.message.contains(says), "{error}");
}

/// Of all nodes.
fn files(cluster: &Cluster) -> Vec<PathBuf> {
    cluster.nodes.iter().flat_map(|node| upload_files::all(&node.options().data)).collect()
}

async fn files_become(cluster: &Cluster, count: usize) {
    until(&format!("{count} files in all"), PATIENCE, || async { files(cluster).len() == count }).await;
}

/// Until each node has the first chunk of the first upload. A write promises a majority only, and a node that has just
/// started may have no line to the third yet. Not sent again at once: a late copy would touch files that a test looks at.
async fn begin_everywhere(cluster: &Cluster) {
    until("each node has the first chunk", PATIENCE, || async {
        connect(cluster).await.write(chunk(1, 0)).await.unwrap();
        let all_have = tokio::time::timeout(PATIENCE / 20, files_become(cluster, 3));
        all_have.await.is_ok()
    })
    .await;
}

#[test]
fn bad_parts_are_refused_and_the_upload_goes_on() {
    let cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let mut raw = connect(&cluster).await;
        begin_everywhere(&cluster).await;
        raw.write(chunk(1, 2)).await.unwrap();
        let wrong_hash = WriteChunkRequest { hash: vec![0; 32].into(), ..chunk(1, 1) };
        assert_refused(raw.write(wrong_hash).await, &Code::ChecksumMismatch, "send it again");
        assert!(counted_by_all(&cluster, "wrong_chunks") >= 2);
        let other_bytes = WriteChunkRequest { index: 0, ..chunk(1, 1) };
        assert_refused(raw.write(other_bytes).await, &Code::Invalid, "different data");
        let beyond = WriteChunkRequest { index: u64::MAX, ..chunk(1, 1) };
        assert_refused(raw.write(beyond).await, &Code::TooLarge(100 << 30), "100 GiB");
        let empty = WriteChunkRequest { body: Vec::new().into(), ..chunk(1, 1) };
        assert_refused(raw.write(empty).await, &Code::Invalid, "1 byte to 1 MiB");
        assert_refused(raw.complete(complete(1)).await, &Code::Invalid, "send chunk 1 again");

        raw.write(chunk(1, 1)).await.unwrap();
        let shorter = CompleteRequest { size: 2 * MIB as u64 - 1, ..complete(1) };
        assert_refused(raw.complete(shorter).await, &Code::Invalid, "an object of that size");
        // The same id names another upload there, of which nothing has come.
        let elsewhere = CompleteRequest { bucket: "other".to_owned(), ..complete(1) };
        assert_refused(raw.complete(elsewhere).await, &Code::Invalid, "upload");
        raw.abort(AbortRequest { bucket: "other".to_owned(), ..abort(1) }).await.unwrap();

        raw.complete(complete(1)).await.unwrap();
        // Beyond its end, and other bytes within it.
        for index in [3, 0] {
            let late = WriteChunkRequest { index, ..chunk(1, 1) };
            assert_refused(raw.write(late).await, &Code::Invalid, "");
        }
        raw.abort(abort(1)).await.unwrap();
        // It would expire in a day.
        raw.write(chunk(2, 0)).await.unwrap();
        files_become(&cluster, 6).await;
        raw.abort(abort(2)).await.unwrap();
        files_become(&cluster, 3).await;
        let got = client_of(&cluster).get(BUCKET, "film", GetOptions::default()).await.unwrap();
        assert!(got.body == body());
    });
}

#[test]
fn what_is_refused_at_its_beginning_leaves_no_file() {
    let cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let mut raw = connect(&cluster).await;
        let begin =
            BeginRequest { bucket: BUCKET.to_owned(), key: "film".to_owned(), ..BeginRequest::default() };
        let huge = BeginRequest { size: (100 << 30) + 1, ..begin.clone() };
        assert_refused(raw.begin(huge).await, &Code::TooLarge(100 << 30), "100 GiB");
        let untyped = BeginRequest { content_type: "a\nb".to_owned(), ..begin.clone() };
        assert_refused(raw.begin(untyped).await, &Code::Invalid, "content type");
        let present = BeginRequest { condition: condition_to_wire(Condition::IfPresent), ..begin.clone() };
        assert_refused(raw.begin(present).await, &Code::ConditionFailed(None), "nothing was stored");
        let upload = raw.begin(begin).await.unwrap().into_inner().upload;
        let upload = UploadId::from_slice(&upload).unwrap().0;
        let wrong_hash = WriteChunkRequest { hash: vec![0; 32].into(), ..chunk(upload, 0) };
        assert_refused(raw.write(wrong_hash).await, &Code::ChecksumMismatch, "send it again");
        assert_eq!(files(&cluster), [] as [PathBuf; 0]);

        for index in [2, 0, 1] {
            raw.write(chunk(upload, index)).await.unwrap();
        }
        raw.complete(complete(upload)).await.unwrap();
    });
}

#[test]
fn ranges_of_a_large_object_are_exact_or_refused() {
    let cluster = three_nodes(RegistryKind::Embedded);
    let (url, body) = (format!("{}/o/{BUCKET}/film", cluster.nodes[0].url()), body());
    assert_eq!(request("PUT", &url, &[], &body, PATIENCE).unwrap().status, 200);
    let get = |range: &str| request("GET", &url, &[("range", range)], &[], PATIENCE).unwrap();
    let huge = get("bytes=1048570-99999999999999999999999");
    assert!(huge.status == 206 && huge.body == body[1_048_570..]);
    let outside = get(&format!("bytes={SIZE}-"));
    assert_eq!((outside.status, outside.header("content-range")), (416, Some(&*format!("bytes */{SIZE}"))));
    let several = get("bytes=1048570-1048580,-100");
    assert_eq!(several.status, 206);
    for part in [1_048_570..1_048_581, SIZE - 100..SIZE] {
        let head = format!("bytes {}-{}/{SIZE}\r\n\r\n", part.start, part.end - 1);
        let part = [head.as_bytes(), &body[part], b"\r\n--"].concat();
        assert!(several.body.windows(part.len()).any(|there| there == part), "{head}");
    }
    play(async {
        let mut raw = ObjectsClient::connect(cluster.nodes[0].url()).await.unwrap();
        let get = |first, last| GetRequest {
            bucket: BUCKET.to_owned(),
            key: "film".to_owned(),
            range: Some(ByteRange { start: Some(Start::First(first)), last }),
            ..GetRequest::default()
        };
        assert_refused(raw.get(get(9, Some(8))).await, &Code::Invalid, "before its first");
        assert_refused(raw.get(get(u64::MAX, None)).await, &Code::Range(SIZE as u64), "outside");
    });
}

#[test]
fn disks_that_fill_up_in_mid_upload_say_so_and_keep_nothing_of_it() {
    let mut cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        client_of(&cluster).put(BUCKET, "film", "the old one", PutOptions::default()).await.unwrap();
        begin_everywhere(&cluster).await;
    });
    // The disk of a test is not filled up: nodes are told to keep more of it free than there is.
    restart_with(&mut cluster, &["--reserve", "8000Ti"]);
    play(async {
        let (client, upload_id) = (client_of(&cluster), Some(UploadId(1)));
        let put = client.put(BUCKET, "film", body(), PutOptions { upload_id, ..PutOptions::default() }).await;
        assert_eq!(*put.unwrap_err().code(), Code::DiskFull);
        files_become(&cluster, 0).await;
        assert_eq!(client.get(BUCKET, "film", GetOptions::default()).await.unwrap().body, "the old one");
    });
}

/// Its time does not begin again with each start of its node.
#[test]
fn what_a_client_has_left_goes_though_nodes_are_started_more_often() {
    let mut cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        begin_everywhere(&cluster).await;
        let old = files(&cluster);
        connect(&cluster).await.write(chunk(2, 0)).await.unwrap();
        files_become(&cluster, 6).await;
        for path in &old {
            File::open(path).unwrap().set_modified(SystemTime::now() - Duration::from_secs(300)).unwrap();
        }
        tokio::task::block_in_place(|| restart_with(&mut cluster, &["--upload-expiry-s", "300"]));
        files_become(&cluster, 3).await;
        assert!(!old.iter().any(|path| path.exists()));
    });
}

#[test]
fn a_retried_completion_with_a_wrong_hash_is_refused_and_a_deleted_bucket_keeps_no_upload() {
    let cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let client = client_of(&cluster);
        client.create_bucket(BUCKET, "").await.unwrap();
        let mut raw = connect(&cluster).await;
        begin_everywhere(&cluster).await;
        for index in [1, 2] {
            raw.write(chunk(1, index)).await.unwrap();
        }
        let now_unix_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
        let op_id = ((now_unix_ms << 80) | (7 << 76) | (2 << 62) | 1).to_be_bytes().to_vec().into();
        let retried = CompleteRequest { hash: vec![0; 32].into(), op_id, retry: true, ..complete(1) };
        assert_refused(raw.complete(retried).await, &Code::ChecksumMismatch, "");

        raw.write(chunk(2, 0)).await.unwrap();
        assert!(!client.unfinished_uploads(BUCKET, "").await.unwrap().uploads.is_empty());
        client.delete_bucket(BUCKET).await.unwrap();
        assert!(client.unfinished_uploads(BUCKET, "").await.unwrap().uploads.is_empty());
    });
}
