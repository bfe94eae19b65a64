//! `Streams`: an object of any size in one call.

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::error::Code;
use holdfast_core::hash_tree::HashTree;
use holdfast_proto::convert::hash_from_slice;
use holdfast_proto::v1;
use holdfast_proto::v1::byte_range::Start;
use holdfast_proto::v1::put_stream_request::{End, Part};
use holdfast_proto::v1::streams_client::StreamsClient;
use tonic::transport::Channel;

use crate::service_port::bed::{Bed, PATIENCE};
use crate::service_port::grpc::code_of;

const MIB: usize = 1 << 20;
/// The most that one message may bring.
const PART: usize = 64 << 10;

fn body(size: usize) -> Bytes {
    (0..size).map(|at| (at % 251) as u8).collect()
}

fn begin() -> Part {
    Part::Begin(crate::service_port::grpc::put("k", b""))
}

fn end(of: &[u8]) -> Part {
    Part::End(End { hash: blake3::hash(of).as_bytes().to_vec().into() })
}

fn parts(body: &Bytes, each: usize) -> Vec<Part> {
    let bodies = body.chunks(each).map(|bytes| Part::Body(body.slice_ref(bytes)));
    [begin()].into_iter().chain(bodies).chain([end(body)]).collect()
}

fn message(part: Part) -> v1::PutStreamRequest {
    v1::PutStreamRequest { part: Some(part) }
}

async fn put(streams: &mut StreamsClient<Channel>, parts: Vec<Part>) -> Result<v1::ObjectInfo, Code> {
    let answer = streams.put(stream::iter(parts).map(message)).await;
    answer.map(|answer| answer.into_inner().info.unwrap()).map_err(|status| code_of(&status))
}

async fn get(
    streams: &mut StreamsClient<Channel>,
    bytes: Option<(u64, Option<u64>)>,
    if_version: &str,
) -> Result<Vec<v1::GetStreamResponse>, Code> {
    let request = v1::GetStreamRequest {
        bucket: "b".to_owned(),
        key: "k".to_owned(),
        range: bytes.map(|(first, last)| v1::ByteRange { start: Some(Start::First(first)), last }),
        if_version: if_version.to_owned(),
    };
    let messages = async { streams.get(request).await?.into_inner().try_collect().await };
    messages.await.map_err(|status| code_of(&status))
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let looks = async {
        while !is_so() {
            tokio::time::sleep(PATIENCE / 2_000).await;
        }
    };
    tokio::time::timeout(PATIENCE, looks).await.expect(what);
}

#[tokio::test]
async fn what_goes_in_in_any_portions_comes_out_in_chunks_that_its_hash_proves() {
    let bed = Bed::start().await;
    let mut streams = StreamsClient::new(bed.channel().await);
    for (size, each) in [(0, 1), (5, 2), (MIB, PART), (MIB + 1, 60_001), (3 * MIB, PART), (3 * MIB + 7, 999)]
    {
        let body = body(size);
        let info = put(&mut streams, parts(&body, each)).await.unwrap();
        assert_eq!((info.size, &info.hash[..]), (size as u64, &blake3::hash(&body).as_bytes()[..]));
        let messages = get(&mut streams, None, "").await.unwrap();
        assert_eq!(messages[0], v1::GetStreamResponse { info: Some(info.clone()), ..Default::default() });
        assert_eq!(messages.len(), 1 + size.div_ceil(MIB));
        let (shape, root) = (HashTree::new(info.size), hash_from_slice(&info.hash).unwrap());
        for (index, chunk) in messages[1..].iter().enumerate() {
            let proof: Vec<_> = chunk.proof.chunks(32).map(|hash| hash_from_slice(hash).unwrap()).collect();
            assert_eq!(chunk.offset, (index * MIB) as u64);
            assert!(shape.has(&root, index as u64, &chunk.body, &proof), "chunk {index} of {size} bytes");
        }
    }
}

#[tokio::test]
async fn a_get_goes_on_at_any_byte_while_the_version_is_the_same() {
    let bed = Bed::start().await;
    let mut streams = StreamsClient::new(bed.channel().await);
    let body = body(3 * MIB + 7);
    let version = put(&mut streams, parts(&body, PART)).await.unwrap().version;
    let (first, last) = (MIB - 3, 2 * MIB + 4);
    let messages = get(&mut streams, Some((first as u64, Some(last as u64))), &version).await.unwrap();
    let shapes = messages.iter().map(|one| (one.offset as usize, one.body.len(), one.proof.is_empty()));
    assert!(shapes.eq([(first, 0, true), (first, 3, true), (MIB, MIB, false), (2 * MIB, 5, true)]));
    assert!(messages.iter().flat_map(|one| &one.body).eq(&body[first..=last]));
    let outside = get(&mut streams, Some((u64::MAX, None)), "").await;
    assert_eq!(outside, Err(Code::Range(body.len() as u64)));
    assert_eq!(get(&mut streams, Some((9, Some(8))), "").await, Err(Code::Invalid));

    // Not "outside the object", which would say nothing of why.
    let newer = put(&mut streams, parts(&body.slice(..9), 9)).await.unwrap().version;
    let refusal = get(&mut streams, Some((first as u64, None)), &version).await;
    assert_eq!(refusal, Err(Code::ConditionFailed(Some(newer.parse().unwrap()))));
    assert_eq!(get(&mut streams, Some((7, None)), &newer).await.unwrap()[1].body, body[7..9]);
}

#[tokio::test]
async fn a_put_that_breaks_a_rule_stores_nothing_and_leaves_nothing() {
    let bed = Bed::start().await;
    let mut streams = StreamsClient::new(bed.channel().await);
    for size in [5, 2 * MIB + 5] {
        let good = parts(&body(size), PART);
        let ending = |last: &[Part]| [&good[..good.len() - 1], last].concat();
        let with_body = Part::Begin(crate::service_port::grpc::put("k", b"x"));
        let short_hash = Part::End(End { hash: vec![0; 31].into() });
        let too_long = Part::Body(body(PART + 100));
        for (what, parts, code) in [
            ("nothing", Vec::new(), Code::Invalid),
            ("no begin", good[1..].to_vec(), Code::Invalid),
            ("no end", ending(&[]), Code::Invalid),
            ("begin again", ending(&[begin(), end(b"")]), Code::Invalid),
            ("a body with begin", [&[with_body], &good[1..]].concat(), Code::Invalid),
            ("an empty body", ending(&[Part::Body(Bytes::new()), end(&body(size))]), Code::Invalid),
            ("no hash", ending(&[short_hash]), Code::Invalid),
            ("another hash", ending(&[end(b"other")]), Code::ChecksumMismatch),
            ("too long", ending(&[too_long]), Code::TooLarge(PART as u64)),
        ] {
            assert_eq!(put(&mut streams, parts).await, Err(code), "{what}, {size} bytes");
        }
    }
    assert_eq!(bed.memory.len(), 0);
    until("all uploads are given up", || bed.memory.uploads() == 0).await;
}

#[tokio::test]
async fn half_of_a_put_whose_client_goes_is_given_up() {
    let bed = Bed::start().await;
    let mut streams = StreamsClient::new(bed.channel().await);
    let half = parts(&body(6 * MIB), PART).into_iter().take(3 * MIB / PART);
    let (stay, gone) = tokio::sync::oneshot::channel::<()>();
    let half = stream::iter(half).map(message).chain(stream::pending()).take_until(gone);
    tokio::select! {
        answer = streams.put(half) => panic!("{answer:?}"),
        () = until("chunks come", || bed.memory.uploads() == 1) => drop(stay),
    }
    until("they are given up", || bed.memory.uploads() == 0).await;
    assert_eq!(bed.memory.len(), 0);
}

/// More than all requests together may hold.
#[tokio::test]
async fn what_has_been_stored_of_a_put_does_not_count_as_held() {
    let bed = Bed::start().await;
    let mut streams = StreamsClient::new(bed.channel().await);
    let bodies = std::iter::repeat_n(Part::Body(body(PART)), 520 * MIB / PART);
    let parts = [begin()].into_iter().chain(bodies).chain([Part::End(End::default())]).collect();
    assert_eq!(put(&mut streams, parts).await.unwrap().size, 520 << 20);
}

#[tokio::test]
async fn a_condition_that_is_false_is_told_before_the_end() {
    let bed = Bed::start().await;
    let mut streams = StreamsClient::new(bed.channel().await);
    let condition =
        Some(v1::Condition { kind: v1::condition::Kind::IfPresent.into(), version: String::new() });
    let begin = Part::Begin(v1::PutRequest { condition, ..crate::service_port::grpc::put("k", b"") });
    let endless =
        stream::iter([begin]).chain(stream::repeat(Part::Body(body(PART))).take(99)).chain(stream::pending());
    assert_eq!(code_of(&streams.put(endless.map(message)).await.unwrap_err()), Code::ConditionFailed(None));
}
