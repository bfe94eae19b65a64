//! `Objects.Copy` and `Objects.Rename`.

use bytes::Bytes;
use holdfast_core::error::Code;
use holdfast_core::ids::OpId;
use holdfast_proto::v1;
use holdfast_proto::v1::objects_client::ObjectsClient;
use tonic::Status;
use tonic::transport::Channel;

use crate::service_port::bed::Bed;
use crate::service_port::grpc::{code_of, put};
use crate::service_port::memory::{OVERTAKEN_KEY, UNDELETABLE_KEY};

fn request(from: &str, to: &str) -> v1::CopyRequest {
    let (bucket, from_key, key) = ("b".to_owned(), from.to_owned(), to.to_owned());
    v1::CopyRequest { bucket, from_key, key, ..v1::CopyRequest::default() }
}

async fn copy(
    objects: &mut ObjectsClient<Channel>,
    request: v1::CopyRequest,
) -> Result<v1::ObjectInfo, Code> {
    let info = |answer: tonic::Response<v1::PutResponse>| answer.into_inner().info.unwrap();
    objects.copy(request).await.map(info).map_err(|status: Status| code_of(&status))
}

#[tokio::test]
async fn an_object_is_copied_with_all_that_belongs_to_it() {
    let bed = Bed::start().await;
    let mut objects = ObjectsClient::new(bed.channel().await);
    let colour = || [("colour".to_owned(), "red".to_owned())].into();
    let (metadata, content_type) = (colour(), "text/x-copied".to_owned());
    let old = v1::PutRequest { metadata, content_type, ..put("old", b"body") };
    let old = objects.put(old).await.unwrap().into_inner().info.unwrap();
    let new = copy(&mut objects, request("old", "new")).await.unwrap();
    assert_eq!(
        (&*new.key, &new.metadata, &new.content_type, &new.hash),
        ("new", &colour(), &old.content_type, &old.hash)
    );
    let get = bed
        .http(crate::service_port::bed::request("GET", "/o/b/new").body(Default::default()).unwrap())
        .await;
    assert_eq!(get.body(), "body");

    let condition = v1::Condition { kind: v1::condition::Kind::IfAbsent.into(), version: String::new() };
    let absent = v1::CopyRequest { condition: Some(condition), ..request("old", "new") };
    assert!(matches!(copy(&mut objects, absent).await, Err(Code::ConditionFailed(Some(_)))));
    let changed = v1::CopyRequest { from_version: new.version, ..request("old", "other") };
    assert!(matches!(copy(&mut objects, changed).await, Err(Code::ConditionFailed(Some(_)))));
    assert_eq!(copy(&mut objects, request("none", "other")).await, Err(Code::NotFound));
    assert_eq!(copy(&mut objects, request("old", "old")).await, Err(Code::Invalid));
    assert_eq!(bed.memory.len(), 2);
}

#[tokio::test]
async fn a_retry_finds_its_copy_when_the_original_is_gone() {
    let bed = Bed::start().await;
    let mut objects = ObjectsClient::new(bed.channel().await);
    // What the first try has written, as the cluster in memory remembers it.
    let copied = objects.put(put("new", b"body")).await.unwrap().into_inner().info;
    let op = |id: u128| Bytes::copy_from_slice(&OpId(id).to_bytes());
    let retry = |id| v1::CopyRequest { op_id: op(id), retry: true, ..request("old", "new") };
    assert_eq!(copy(&mut objects, retry(1)).await.ok(), copied);
    assert_eq!(copy(&mut objects, retry(2)).await, Err(Code::NotFound), "it never happened");
}

#[tokio::test]
async fn a_large_object_is_copied_chunk_by_chunk() {
    let bed = Bed::start().await;
    let mut objects = ObjectsClient::new(bed.channel().await);
    let body: Bytes = (0..(9 << 20) + 5_u32).map(|at| (at % 251) as u8).collect();
    let put = crate::service_port::bed::request("PUT", "/o/b/old").body(body.clone().into()).unwrap();
    assert_eq!(bed.http(put).await.status(), 200);
    let new = copy(&mut objects, request("old", "new")).await.unwrap();
    assert_eq!(new.hash, blake3::hash(&body).as_bytes()[..]);
    let delete = crate::service_port::bed::request("DELETE", "/o/b/old").body(Default::default()).unwrap();
    assert_eq!(bed.http(delete).await.status(), 204);
    let get = bed
        .http(crate::service_port::bed::request("GET", "/o/b/new").body(Default::default()).unwrap())
        .await;
    assert!(get.body() == &body);
}

async fn rename(objects: &mut ObjectsClient<Channel>, request: v1::CopyRequest) -> Result<String, Code> {
    let key = |answer: tonic::Response<v1::PutResponse>| answer.into_inner().info.unwrap().key;
    objects.rename(request).await.map(key).map_err(|status: Status| code_of(&status))
}

#[tokio::test]
async fn a_rename_that_is_refused_changes_nothing() {
    let bed = Bed::start().await;
    let mut objects = ObjectsClient::new(bed.channel().await);
    objects.put(put("old", b"body")).await.unwrap();
    let taken = objects.put(put("taken", b"kept")).await.unwrap().into_inner().info.unwrap();
    let condition = v1::Condition { kind: v1::condition::Kind::IfAbsent.into(), version: String::new() };
    let absent = v1::CopyRequest { condition: Some(condition), ..request("old", "taken") };
    let changed = v1::CopyRequest { from_version: taken.version, ..request("old", "new") };
    for refused in [absent, changed] {
        assert!(matches!(rename(&mut objects, refused).await, Err(Code::ConditionFailed(Some(_)))));
    }
    assert_eq!(rename(&mut objects, request("none", "new")).await, Err(Code::NotFound));
    assert_eq!(rename(&mut objects, request("old", "old")).await, Err(Code::Invalid));
    let unpinned = v1::CopyRequest { op_id: OpId(1).to_bytes().to_vec().into(), ..request("old", "new") };
    assert_eq!(rename(&mut objects, unpinned).await, Err(Code::Invalid));
    assert_eq!(bed.memory.len(), 2);

    assert_eq!(rename(&mut objects, request("old", "new")).await.as_deref(), Ok("new"));
    assert_eq!(rename(&mut objects, request("old", "other")).await, Err(Code::NotFound));
    assert_eq!(bed.memory.len(), 2);
}

#[tokio::test]
async fn a_rename_spares_what_was_written_meanwhile_and_tells_when_it_is_half_done() {
    let bed = Bed::start().await;
    let mut objects = ObjectsClient::new(bed.channel().await);
    for (old, answer) in [(OVERTAKEN_KEY, Ok(())), (UNDELETABLE_KEY, Err(Code::OutcomeUnknown))] {
        objects.put(put(old, b"body")).await.unwrap();
        let before = bed.memory.len();
        assert_eq!(rename(&mut objects, request(old, &format!("{old}, new"))).await.map(drop), answer);
        assert_eq!(bed.memory.len(), before + 1, "both keys are there");
    }
}
