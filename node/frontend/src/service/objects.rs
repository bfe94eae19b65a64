//! The `Objects` service.

use std::marker::PhantomData;
use std::sync::Arc;

use holdfast_core::byte_range::bytes_wanted;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::term::Version;
use holdfast_core::versions::VersionId;
use holdfast_proto::convert::{condition_from_wire, upload_to_wire};
use holdfast_proto::v1;
use node_env::Ambient;
use node_http::answer_room::AnswerRoom;
use node_http::caller::context_of;
use node_http::metrics::Metrics;
use node_http::status::to_status;
use node_objects::{
    CopyObject, ObjectApi, Operations, OutcomeAnswer, Put, RequestContext, encode_page_token, info_for,
    infos_for, list_query, op_id, range_from_wire, shorten_page,
};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::arrivals::{Arrival, Arrivals, Attempt};
use super::deadline::answer_by;
use super::many::{get_many, put_many};

/// `Objects` and `Chunks`, on top of [`ObjectApi`]. Cheap to clone. `O` only records what [`Self::new`] was given.
#[derive(Clone)]
pub struct ObjectsService<O = ()> {
    pub(super) api: Arc<ObjectApi>,
    ambient: Arc<dyn Ambient>,
    arrivals: Arc<Arrivals>,
    pub(super) metrics: Metrics,
    backend: PhantomData<fn() -> O>,
}

impl<O: Operations> ObjectsService<O> {
    /// Over `operations`, with op ids for clients that send none from `ambient`.
    pub fn new(operations: O, ambient: Arc<dyn Ambient>, metrics: Metrics) -> Self {
        Self::over(Arc::new(ObjectApi::new(operations, ambient.clone(), None)), ambient, metrics)
    }
}

impl<O: 'static> ObjectsService<O> {
    pub(crate) fn over(api: Arc<ObjectApi>, ambient: Arc<dyn Ambient>, metrics: Metrics) -> Self {
        Self { arrivals: Arc::new(Arrivals::new(api.life())), api, ambient, metrics, backend: PhantomData }
    }

    pub(super) async fn put_one(
        &self,
        mut request: v1::PutRequest,
        arrival: Arrival,
        context: &RequestContext,
    ) -> Result<v1::ObjectInfo, Error> {
        self.metrics.count_bytes_in(request.body.len());
        arrival.check()?;
        request.retry |= arrival.may_be_copy();
        let carried_out = async {
            let attributes = context.principal.take_attributes(&mut request.headers);
            let mut put = Put::from_wire(request)?;
            put.object.headers.extend(attributes);
            let key = put.name.key.clone();
            let record = self.api.put(context, put).await?;
            info_for(&context.principal, &key, &record)
        };
        arrival.settle(carried_out.await, |_| false)
    }

    /// A put came: before any that came with it is carried out.
    pub(super) fn note_put(&self, request: &v1::PutRequest) -> Arrival {
        self.note(&request.op_id, request.to_life, request.attempt, request.retry)
    }

    pub(super) fn note(&self, op: &[u8], to_life: Option<u64>, number: u32, retry: bool) -> Arrival {
        // One whose op id is broken is refused in a moment.
        let attempt = Attempt { op: op_id(op).ok().flatten(), to_life, number, retry };
        self.arrivals.note(attempt, Instant::now(), self.ambient.unix_ms())
    }

    async fn delete_one(
        &self,
        request: v1::DeleteRequest,
        context: &RequestContext,
    ) -> Result<v1::DeleteResponse, Error> {
        let arrival = self.note(&request.op_id, request.to_life, request.attempt, request.retry);
        arrival.check()?;
        let retry = request.retry || arrival.may_be_copy();
        let carried_out = async {
            let name = ObjectName::new(&request.bucket, &request.key)?;
            let op = op_id(&request.op_id)?;
            let condition = condition_from_wire(request.condition.as_ref())?;
            let deleted = self.api.delete(context, name, op, condition, retry).await?;
            Ok(deleted.to_wire())
        };
        arrival.settle(carried_out.await, |answer| !answer.deleted)
    }

    pub(super) async fn get_one(
        &self,
        request: v1::GetRequest,
        body_bytes_max: u64,
        context: &RequestContext,
        room: &AnswerRoom,
    ) -> Result<v1::GetResponse, Error> {
        self.get_version(request, None, body_bytes_max, context, room).await
    }

    /// Without `id`: the current object.
    pub(super) async fn get_version(
        &self,
        request: v1::GetRequest,
        id: Option<VersionId>,
        body_bytes_max: u64,
        context: &RequestContext,
        room: &AnswerRoom,
    ) -> Result<v1::GetResponse, Error> {
        let name = ObjectName::new(&request.bucket, &request.key)?;
        let range = range_from_wire(request.range)?;
        let if_none_match: Option<Version> = match request.if_none_match.as_str() {
            "" => None,
            version => Some(version.parse()?),
        };
        let opened = match id {
            None => self.api.open(context, name).await?,
            Some(id) => Box::pin(self.api.versions(context).open(&name, id)).await?,
        };
        let (object, info) = (opened.object(), Some(opened.info()?));
        if if_none_match == Some(opened.record().version) {
            return Ok(v1::GetResponse { info, not_modified: true, ..v1::GetResponse::default() });
        }
        let span = bytes_wanted(range, object.size)?;
        let offset = span.start;
        let Some(body) = opened.at_hand(span)? else {
            let upload = upload_to_wire(object.body().upload());
            return Ok(v1::GetResponse { info, offset, upload, ..v1::GetResponse::default() });
        };
        if body.len() as u64 > body_bytes_max {
            return Err(Error::new(
                Code::TooLarge(body_bytes_max),
                "the body is over body_bytes_max: get it separately",
            ));
        }
        let body = room.take_in(body)?;
        self.metrics.count_bytes_out(body.len());
        Ok(v1::GetResponse { info, offset, body, ..v1::GetResponse::default() })
    }

    async fn copy_one(
        &self,
        request: v1::CopyRequest,
        original: Original,
        context: &RequestContext,
    ) -> Result<v1::PutResponse, Error> {
        let arrival = self.note(&request.op_id, request.to_life, request.attempt, request.retry);
        arrival.check()?;
        let retry = request.retry || arrival.may_be_copy();
        let carried_out = async {
            let copy = CopyObject::from_wire(&request, retry)?;
            let key = copy.to.key.clone();
            let record = match original {
                Original::Stays => self.api.copy(context, copy).await?,
                Original::Goes => self.api.rename(context, copy).await?,
            };
            Ok(v1::PutResponse { info: Some(info_for(&context.principal, &key, &record)?) })
        };
        arrival.settle(carried_out.await, |_| false)
    }

    async fn list_page(
        &self,
        request: v1::ListRequest,
        context: &RequestContext,
    ) -> Result<v1::ListResponse, Error> {
        let v1::ListRequest { bucket, prefix, delimiter, page_token, page_size } = request;
        let query = list_query(&bucket, &prefix, &delimiter, &page_token, page_size)?;
        let page = self.api.list(context, query).await?;
        let mut response = v1::ListResponse {
            objects: infos_for(&context.principal, page.objects),
            prefixes: page.prefixes,
            next_page_token: String::new(),
        };
        if let Some(after) = shorten_page(&mut response).or(page.next_after) {
            response.next_page_token = encode_page_token(&bucket, &prefix, &delimiter, &after);
        }
        Ok(response)
    }
}

/// What becomes of the object that is copied.
#[derive(Clone, Copy)]
enum Original {
    Stays,
    Goes,
}

/// Takes a request apart: the message, and its context with the deadline that it asks for.
pub(super) fn open<T>(request: Request<T>) -> Result<(T, RequestContext), Status> {
    let deadline =
        answer_by(request.metadata().as_ref(), Instant::now()).map_err(|error| to_status(&error))?;
    let context = context_of(request.extensions()).until(deadline);
    Ok((request.into_inner(), context))
}

/// Puts an answer into gRPC's form.
pub(super) fn answer<T>(result: Result<T, Error>) -> Result<Response<T>, Status> {
    result.map(Response::new).map_err(|error| to_status(&error))
}

#[tonic::async_trait]
impl<O: 'static> v1::objects_server::Objects for ObjectsService<O> {
    async fn put(&self, request: Request<v1::PutRequest>) -> Result<Response<v1::PutResponse>, Status> {
        let (request, ref context) = open(request)?;
        let arrival = self.note_put(&request);
        answer(self.put_one(request, arrival, context).await.map(|info| v1::PutResponse { info: Some(info) }))
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::GetResponse>, Status> {
        let room = AnswerRoom::of(&request);
        let (request, ref context) = open(request)?;
        answer(self.get_one(request, u64::MAX, context, &room).await)
    }

    async fn head(&self, request: Request<v1::HeadRequest>) -> Result<Response<v1::HeadResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let replicas = self.api.replicas(&name);
                let key = name.key.clone();
                let record = self.api.head(context, name).await?;
                let info = info_for(&context.principal, &key, &record)?;
                let replicas = replicas.iter().map(ToString::to_string).collect();
                Ok(v1::HeadResponse { info: Some(info), replicas })
            }
            .await,
        )
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteRequest>,
    ) -> Result<Response<v1::DeleteResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.delete_one(request, context).await)
    }

    async fn copy(&self, request: Request<v1::CopyRequest>) -> Result<Response<v1::PutResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.copy_one(request, Original::Stays, context).await)
    }

    async fn rename(&self, request: Request<v1::CopyRequest>) -> Result<Response<v1::PutResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.copy_one(request, Original::Goes, context).await)
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(self.list_page(request, context).await)
    }

    async fn outcome(
        &self,
        request: Request<v1::OutcomeRequest>,
    ) -> Result<Response<v1::OutcomeResponse>, Status> {
        use v1::outcome_response::Kind;
        let (request, ref context) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let op = op_id(&request.op_id)?
                    .ok_or(Error::new(Code::Invalid, "op_id is empty: name the operation to resolve"))?;
                let (kind, version) = match self.api.outcome(context, name, op).await? {
                    OutcomeAnswer::Committed(version) => (Kind::Committed, version.to_text()),
                    OutcomeAnswer::Fenced => (Kind::Fenced, String::new()),
                    OutcomeAnswer::Unknown => (Kind::Unknown, String::new()),
                };
                Ok(v1::OutcomeResponse { kind: kind.into(), version })
            }
            .await,
        )
    }

    async fn put_many(
        &self,
        request: Request<v1::PutManyRequest>,
    ) -> Result<Response<v1::PutManyResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(put_many(self, request, context).await)
    }

    async fn get_many(
        &self,
        request: Request<v1::GetManyRequest>,
    ) -> Result<Response<v1::GetManyResponse>, Status> {
        let room = AnswerRoom::of(&request);
        let (request, ref context) = open(request)?;
        answer(get_many(self, request, context, &room).await)
    }
}
