//! A chunk leaves from the memory that it was read into. tonic copies every message into a buffer of its own, which for
//! a chunk is a tenth of a node's work and as much memory again. So tonic is given the answer without its body, and the
//! body follows as the message's last field.

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::error::Error;
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use node_http::answer_room::AnswerRoom;
use prost::encoding::{WireType, encode_key, encode_varint};
use tonic::body::Body;

/// The number of `body` in ReadChunkResponse.
const BODY_FIELD: u32 = 15;
/// Before each gRPC message: a flag, and its length as four bytes, big-endian.
const PREFIX_BYTES: usize = 5;

/// Among the extensions of an answer that lacks its body.
#[derive(Clone)]
pub(super) struct ChunkBody {
    bytes: Bytes,
    /// Counts them until the connection takes them, which counts by itself.
    _room: Bytes,
}

impl ChunkBody {
    /// Errors with `Overloaded` where there is no room.
    pub(super) fn new(bytes: Bytes, room: &AnswerRoom) -> Result<Self, Error> {
        Ok(Self { _room: room.take_in(bytes.clone())?, bytes })
    }

    /// `encoded`, a message behind its prefix, with the beginning of one more field: these bytes come next.
    fn announced_in(&self, encoded: &[u8]) -> Bytes {
        let mut head = BytesMut::from(encoded);
        encode_key(BODY_FIELD, WireType::LengthDelimited, &mut head);
        encode_varint(self.bytes.len() as u64, &mut head);
        let length = u32::try_from(head.len() - PREFIX_BYTES + self.bytes.len()).expect("a chunk is short");
        (&mut head[1..PREFIX_BYTES]).put_u32(length);
        head.freeze()
    }
}

/// Whoever carries the answers of the `Chunks` service passes them through this, before grpc-web does anything to them.
/// Other answers stay as they are.
pub(crate) fn with_chunk_body(mut response: http::Response<Body>) -> http::Response<Body> {
    let mut body = response.extensions_mut().remove::<ChunkBody>();
    if body.is_none() {
        return response;
    }
    // tonic gives the one message as one frame, and then the trailers.
    let join = move |frame: Frame<Bytes>| {
        let body =
            frame.data_ref().and_then(|encoded| body.take().map(|body| (body.announced_in(encoded), body)));
        let (head, body) = body.map_or((frame, None), |(head, body)| (Frame::data(head), Some(body)));
        stream::iter([head])
            .chain(stream::iter(body).map(|body| Frame::data(body.bytes)))
            .map(Ok::<_, tonic::Status>)
    };
    response.map(|frames| Body::new(StreamBody::new(BodyStream::new(frames).map_ok(join).try_flatten())))
}

#[cfg(test)]
mod tests {
    use holdfast_proto::v1::ReadChunkResponse;
    use http_body_util::BodyExt as _;
    use prost::Message as _;

    use super::*;

    fn framed(message: &ReadChunkResponse) -> Vec<u8> {
        [&[0][..], &(message.encoded_len() as u32).to_be_bytes(), &message.encode_to_vec()].concat()
    }

    #[tokio::test]
    async fn the_message_is_what_prost_would_have_written() {
        for (proof, body) in [(0, 1), (64, 300), (544, 1 << 20)] {
            let head = ReadChunkResponse { proof: vec![1; proof].into(), ..ReadChunkResponse::default() };
            let whole = ReadChunkResponse { body: vec![2; body].into(), ..head.clone() };
            let frames = [Frame::data(Bytes::from(framed(&head))), Frame::trailers(http::HeaderMap::new())];
            let frames = StreamBody::new(stream::iter(frames).map(Ok::<_, tonic::Status>));
            let mut response = http::Response::new(Body::new(frames));
            response
                .extensions_mut()
                .insert(ChunkBody::new(whole.body.clone(), &AnswerRoom::default()).unwrap());
            let sent = with_chunk_body(response).into_body().collect().await.unwrap();
            assert!(sent.trailers().is_some());
            assert!(sent.to_bytes() == framed(&whole));
        }
    }
}
