//! The `Streams` service. It is here and not among the services because it is plain `PUT` and `GET` in gRPC's words: it
//! shares their memory, and their patience with slow clients.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::byte_range::bytes_wanted;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_proto::convert::{condition_from_wire, hash_from_slice, optional_version};
use holdfast_proto::v1;
use holdfast_proto::v1::put_stream_request::Part;
use http_body::Frame;
use http_body_util::StreamBody;
use node_http::body::{BEHIND_MAX, MESSAGE_BYTES_MAX, Refused, stalled, too_large};
use node_http::caller::context_of;
use node_http::metrics::Metrics;
use node_http::pieces::{FRAME_BYTES, Room, in_pieces};
use node_http::status::to_status;
use node_http::streamed_put::store_pieces;
use node_objects::{
    ObjectApi, Proved, RequestContext, StreamedPut, check_head, info_for, op_id, range_from_wire,
};
use tokio::task::coop::consume_budget;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

/// Largest message of a put: a body as a connection hands it over, or a head. Nobody sees a message move before it is
/// whole, and the slowest line that is allowed brings one of these in time.
pub(super) const STREAM_MESSAGE_BYTES_MAX: usize = FRAME_BYTES + 64;

const OUT_OF_ORDER: Invalid =
    Invalid::new("a put is one `begin`, then `body` any number of times, then one `end`: nothing was stored");

/// `Streams`, on top of the engine.
pub(super) struct StreamsService {
    pub(super) api: Arc<ObjectApi>,
    pub(super) metrics: Metrics,
}

impl StreamsService {
    async fn put(
        &self,
        context: RequestContext,
        mut messages: Streaming<v1::PutStreamRequest>,
    ) -> Result<v1::PutResponse, Error> {
        // tonic gathers each message before anybody can count it, and HTTP/2 a window of them.
        let charge = self.api.budgets().streams.charge(&context.principal);
        charge.reserve(MESSAGE_BYTES_MAX).await?;
        let Part::Begin(begin) = timeout(BEHIND_MAX, next(&mut messages)).await.map_err(|_| stalled())??
        else {
            return Err(OUT_OF_ORDER.into());
        };
        let put = checked(begin)?;
        self.api.check_put(&context.renewed(), &put, 0).await?;
        let (key, hash) = (put.name.key.clone(), Arc::new(OnceLock::new()));
        let metrics = self.metrics.clone();
        let body =
            body_of(messages, hash.clone()).inspect_ok(move |bytes| metrics.count_bytes_in(bytes.len()));
        let body = StreamBody::new(Box::pin(body.map_ok(Frame::data).map_err(Refused::boxed)));
        let mut pieces = Box::pin(in_pieces(body, BODY_BYTES_MAX, &Room::of(&self.api, &context.principal)));
        let first = pieces.try_next().await?;
        // A retry has to fence the tries before it.
        if !put.retry && first.as_ref().is_some_and(|first| !first.is_last) {
            self.api.check_condition(&context.renewed(), &put.name, put.condition).await?;
        }
        let record = store_pieces(&self.api, &context, put, first, pieces, &|| hash.get().copied()).await?;
        Ok(v1::PutResponse { info: Some(info_for(&context.principal, &key, &record)?) })
    }

    async fn get(
        &self,
        context: RequestContext,
        request: v1::GetStreamRequest,
    ) -> Result<impl Stream<Item = Result<v1::GetStreamResponse, Error>> + use<>, Error> {
        let name = ObjectName::new(&request.bucket, &request.key)?;
        let (range, if_version) = (range_from_wire(request.range)?, optional_version(&request.if_version)?);
        let opened = self.api.open(&context, name).await?;
        let (record, object) = (opened.record(), opened.object());
        if if_version.is_some_and(|version| version != record.version) {
            let message = "the object changed: read it again from the start";
            return Err(Error::new(Code::ConditionFailed(Some(record.version)), message));
        }
        let bytes = bytes_wanted(range, object.size)?;
        let (info, mut offset) = (Some(opened.info()?), bytes.start);
        let head = v1::GetStreamResponse { info, offset, ..v1::GetStreamResponse::default() };
        let metrics = self.metrics.clone();
        let messages = opened.chunks(bytes).map_ok(move |Proved { bytes: body, proof }| {
            metrics.count_bytes_out(body.len());
            let message = v1::GetStreamResponse { info: None, offset, proof: proof.concat().into(), body };
            offset += message.body.len() as u64;
            message
        });
        Ok(stream::iter([Ok(head)]).chain(messages))
    }
}

#[tonic::async_trait]
impl v1::streams_server::Streams for StreamsService {
    type GetStream = BoxStream<'static, Result<v1::GetStreamResponse, Status>>;

    async fn put(
        &self,
        request: Request<Streaming<v1::PutStreamRequest>>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        Self::put(self, context_of(request.extensions()), request.into_inner())
            .await
            .map(Response::new)
            .map_err(|error| to_status(&error))
    }

    async fn get(&self, request: Request<v1::GetStreamRequest>) -> Result<Response<Self::GetStream>, Status> {
        let messages = Self::get(self, context_of(request.extensions()), request.into_inner())
            .await
            .map_err(|error| to_status(&error))?;
        Ok(Response::new(messages.map_err(|error| to_status(&error)).boxed()))
    }
}

fn checked(begin: v1::PutRequest) -> Result<StreamedPut, Error> {
    if !begin.body.is_empty() || !begin.hash.is_empty() || begin.to_life.is_some() {
        return Err(
            Invalid::new("`begin` takes no `to_life`; send `body` after it, and `hash` with `end`").into()
        );
    }
    let name = ObjectName::new(&begin.bucket, &begin.key)?;
    Ok(StreamedPut {
        op: op_id(&begin.op_id)?,
        retry: begin.retry,
        condition: condition_from_wire(begin.condition.as_ref())?,
        head: check_head(&name, begin.content_type, begin.metadata, begin.headers)?,
        name,
    })
}

/// The bytes up to `end`, whose hash is left in `hash`. What follows it is not read.
fn body_of(
    messages: Streaming<v1::PutStreamRequest>,
    hash: Arc<OnceLock<Hash>>,
) -> impl Stream<Item = Result<Bytes, Error>> {
    stream::try_unfold((messages, hash), |(mut messages, hash)| async move {
        match next(&mut messages).await? {
            // They would keep a call alive that brings nothing.
            Part::Body(bytes) if bytes.is_empty() => {
                Err(Invalid::new("a `body` must have 1 byte to 64 KiB").into())
            }
            Part::Body(bytes) => Ok(Some((bytes, (messages, hash)))),
            Part::End(end) if end.hash.is_empty() => Ok(None),
            Part::End(end) => {
                hash.set(hash_from_slice(&end.hash)?).expect("a body ends once");
                Ok(None)
            }
            Part::Begin(_) => Err(OUT_OF_ORDER.into()),
        }
    })
}

/// Errors also at the stream's end: tonic takes a call that was cancelled for one that has ended.
async fn next(messages: &mut Streaming<v1::PutStreamRequest>) -> Result<Part, Error> {
    // One window holds very many short ones.
    consume_budget().await;
    match messages.message().await {
        Ok(message) => message.and_then(|message| message.part).ok_or(OUT_OF_ORDER.into()),
        Err(status) if status.code() == tonic::Code::OutOfRange => Err(too_large(FRAME_BYTES)),
        Err(status) => {
            Err(Error::owned(Code::Invalid, format!("the stream was interrupted: {}", status.message())))
        }
    }
}
