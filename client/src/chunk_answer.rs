//! A chunk stays in the memory that the connection has read it into. tonic copies every message into a buffer of its own,
//! which for a chunk is a seventh of the client's work. So the message is taken out of the answer, and tonic is given an
//! empty one: statuses, and all that is not one whole message, remain its business.

use std::mem;
use std::sync::{Arc, OnceLock};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures_util::stream;
use holdfast_proto::v1::chunks_client::ChunksClient;
use holdfast_proto::v1::{ReadChunkRequest, ReadChunkResponse};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::body::Frame;
use prost::Message as _;
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt as _;

use crate::connect::NodeChannel;

/// Before each gRPC message: a flag, and its length as four bytes, big-endian.
const PREFIX_BYTES: usize = 5;
/// A proof has 544 bytes at most. A longer frame after it may be the whole chunk.
const BEFORE_CHUNK_BYTES_MAX: usize = 1 << 10;
/// A chunk, its proof, and room for what later versions may add.
const ANSWER_BYTES_MAX: usize = 2 << 20;

/// `Chunks.Read`.
pub(crate) async fn read_chunk(
    channel: NodeChannel,
    request: tonic::Request<ReadChunkRequest>,
) -> Result<ReadChunkResponse, Status> {
    let taken = Arc::new(OnceLock::new());
    let aside = taken.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (channel, aside) = (channel.clone(), aside.clone());
        async move { take_message(channel.oneshot(request).await?, &aside).await }
    });
    let decoded = ChunksClient::new(service).read(request).await?.into_inner();
    Ok(taken.get().cloned().unwrap_or(decoded))
}

async fn take_message(
    response: Response<Body>,
    aside: &OnceLock<ReadChunkResponse>,
) -> Result<Response<Body>, Status> {
    let (parts, body) = response.into_parts();
    let mut body = Limited::new(body, ANSWER_BYTES_MAX);
    let (mut gathered, mut last, mut trailers) = (BytesMut::new(), Bytes::new(), None);
    while let Some(frame) = body.frame().await {
        match frame.map_err(Status::from_error)?.into_data() {
            Ok(data)
                if data.len() > BEFORE_CHUNK_BYTES_MAX
                    && gathered.len() <= BEFORE_CHUNK_BYTES_MAX
                    && last.is_empty() =>
            {
                last = data;
            }
            // It comes in pieces after all.
            Ok(data) if !data.is_empty() => gathered.put(mem::take(&mut last).chain(data)),
            Ok(_) => {}
            Err(other) => trailers = other.into_trailers().ok(),
        }
    }
    let mut bytes = gathered.freeze().chain(last);
    let prefix = bytes.copy_to_bytes(bytes.remaining().min(PREFIX_BYTES));
    let length = u32::try_from(bytes.remaining()).expect("it is limited").to_be_bytes();
    let rest = if prefix.split_first() == Some((&0, &length)) {
        let message =
            ReadChunkResponse::decode(bytes).map_err(|error| Status::internal(error.to_string()))?;
        aside.get_or_init(|| message);
        Bytes::from_static(&[0; PREFIX_BYTES])
    } else {
        let mut all = prefix.chain(bytes);
        all.copy_to_bytes(all.remaining())
    };
    let frames = [Frame::data(rest)].into_iter().chain(trailers.map(Frame::trailers));
    Ok(Response::from_parts(parts, Body::new(StreamBody::new(stream::iter(frames.map(Ok::<_, Status>))))))
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use tonic::Code;

    use super::*;

    /// As a node that answers with these frames and this status.
    async fn read(data: &[&Bytes], code: Code) -> Result<ReadChunkResponse, Code> {
        let data: Vec<Bytes> = data.iter().map(|&bytes| bytes.clone()).collect();
        let node = tower::service_fn(move |_| {
            let mut trailers = HeaderMap::new();
            trailers.insert(Status::GRPC_STATUS, (code as i32).into());
            let frames = data.clone().into_iter().map(Frame::data).chain([Frame::trailers(trailers)]);
            let body = StreamBody::new(stream::iter(frames.map(Ok::<_, Status>)));
            async { Ok(Response::new(Body::new(body))) }
        });
        let request = tonic::Request::new(ReadChunkRequest::default());
        read_chunk(NodeChannel::new(node), request).await.map_err(|status| status.code())
    }

    #[tokio::test]
    async fn a_chunk_in_one_frame_is_not_copied_and_what_is_not_whole_is_refused() {
        let message =
            ReadChunkResponse { proof: vec![1; 64].into(), hash: Bytes::new(), body: vec![2; 1_999].into() };
        let length = (message.encoded_len() as u32).to_be_bytes();
        let framed = Bytes::from([&[0][..], &length, &message.encode_to_vec()].concat());
        for cut in 0..=framed.len() {
            let (head, rest) = (framed.slice(..cut), framed.slice(cut..));
            let whole = read(&[&head, &rest], Code::Ok).await.unwrap();
            assert_eq!(whole, message);
            assert!(rest.len() < 1_999 || whole.body.as_ptr_range().end == framed.as_ptr_range().end);
            assert!(rest.is_empty() || read(&[&head], Code::Ok).await.is_err(), "cut off at {cut}");
        }
        let drops: Vec<Bytes> = framed.chunks(1).map(Bytes::copy_from_slice).collect();
        assert_eq!(read(&drops.iter().collect::<Vec<_>>(), Code::Ok).await.as_ref(), Ok(&message));
        assert_eq!(read(&[&framed], Code::Unavailable).await, Err(Code::Unavailable));
        assert_eq!(read(&[], Code::NotFound).await, Err(Code::NotFound));
        assert!(read(&[&vec![0; ANSWER_BYTES_MAX + 1].into()], Code::Ok).await.is_err());
    }
}
