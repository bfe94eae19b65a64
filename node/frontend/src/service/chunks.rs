//! The `Chunks` service: large objects, and what a stream of unknown length becomes.

use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::upload::OBJECT_BYTES_MAX;
use holdfast_proto::convert::{condition_from_wire, hash_from_slice};
use holdfast_proto::v1;
use node_http::answer_room::AnswerRoom;
use node_http::status::to_status;
use node_objects::{
    LargeBody, NewChunk, Put, RequestContext, StreamedPut, Uploaded, check_head, info_for, new_upload,
    object_too_large, op_id,
};
use tonic::{Request, Response, Status};

use super::ObjectsService;
use super::chunk_body::ChunkBody;
use super::objects::{answer, open};
use super::versions::version_id;

/// Which upload of an object is meant.
fn upload_of(name: &ObjectName, id: &[u8]) -> Result<UploadId, Invalid> {
    Ok(UploadId::from_slice(id)?.of_object(name))
}

impl<O: 'static> ObjectsService<O> {
    async fn complete(
        &self,
        mut request: v1::CompleteRequest,
        context: &RequestContext,
    ) -> Result<v1::PutResponse, Error> {
        let arrival = self.note(&request.op_id, request.to_life, request.attempt, request.retry);
        arrival.check()?;
        let retry = request.retry || arrival.may_be_copy();
        let carried_out = async {
            let attributes = context.principal.take_attributes(&mut request.headers);
            let mut put = put_of_upload(request, retry)?;
            put.object.headers.extend(attributes);
            let key = put.name.key.clone();
            let record = self.api.put(context, put).await?;
            Ok::<_, Error>(v1::PutResponse { info: Some(info_for(&context.principal, &key, &record)?) })
        };
        match carried_out.await {
            // The put has fenced the operation.
            Err(error) if retry && error.code == Code::ChecksumMismatch => Err(error),
            result => arrival.settle(result, |_| false),
        }
    }
}

/// The put that makes an upload an object, checked.
fn put_of_upload(request: v1::CompleteRequest, retry: bool) -> Result<Put, Error> {
    let name = ObjectName::new(&request.bucket, &request.key)?;
    let upload = upload_of(&name, &request.upload)?;
    match request.size {
        0 => return Err(Invalid::new("an empty object needs no upload: put it").into()),
        1..=OBJECT_BYTES_MAX => {}
        _ => return Err(object_too_large()),
    }
    let object = new_upload(
        check_head(&name, request.content_type, request.metadata, request.headers)?,
        Uploaded { upload, size: request.size, hash: hash_from_slice(&request.hash)? },
    );
    let condition = condition_from_wire(request.condition.as_ref())?;
    Ok(Put { name, op: op_id(&request.op_id)?, retry, condition, object })
}

#[tonic::async_trait]
impl<O: 'static> v1::chunks_server::Chunks for ObjectsService<O> {
    async fn begin(&self, request: Request<v1::BeginRequest>) -> Result<Response<v1::BeginResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                if request.size > OBJECT_BYTES_MAX {
                    return Err(object_too_large());
                }
                let head = check_head(&name, request.content_type, request.metadata, request.headers)?;
                self.api.check_headers(&head.headers)?;
                let condition = condition_from_wire(request.condition.as_ref())?;
                let put = StreamedPut { name, op: None, retry: false, condition, head };
                self.api.check_put(context, &put, request.size).await?;
                self.api.check_condition(context, &put.name, condition).await?;
                Ok(v1::BeginResponse { upload: self.api.fresh_upload_id().to_bytes().to_vec().into() })
            }
            .await,
        )
    }

    async fn write(
        &self,
        request: Request<v1::WriteChunkRequest>,
    ) -> Result<Response<v1::WriteChunkResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(
            async {
                self.metrics.count_bytes_in(request.body.len());
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let upload = upload_of(&name, &request.upload)?;
                if !(1..=CHUNK_BYTES).contains(&(request.body.len() as u64)) {
                    return Err(Invalid::new("a chunk must have 1 byte to 1 MiB").into());
                }
                if request.index >= OBJECT_BYTES_MAX / CHUNK_BYTES {
                    return Err(object_too_large());
                }
                let hash = (!request.hash.is_empty()).then(|| hash_from_slice(&request.hash)).transpose()?;
                let chunk = NewChunk { index: request.index, bytes: request.body, hash };
                let hash = self.api.write_chunk(context, name, upload, chunk).await?;
                Ok(v1::WriteChunkResponse { hash: hash.to_vec().into() })
            }
            .await,
        )
    }

    async fn list(
        &self,
        request: Request<v1::ListChunksRequest>,
    ) -> Result<Response<v1::ListChunksResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let upload = upload_of(&name, &request.upload)?;
                let chunks = self.api.uploaded(context, name, upload).await?;
                let range = |range: std::ops::Range<u64>| v1::list_chunks_response::Range {
                    first: range.start,
                    count: range.end - range.start,
                };
                Ok(v1::ListChunksResponse { chunks: chunks.into_iter().map(range).collect() })
            }
            .await,
        )
    }

    async fn complete(
        &self,
        request: Request<v1::CompleteRequest>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(Self::complete(self, request, context).await)
    }

    async fn abort(&self, request: Request<v1::AbortRequest>) -> Result<Response<v1::AbortResponse>, Status> {
        let (request, ref context) = open(request)?;
        answer(
            async {
                let name = ObjectName::new(&request.bucket, &request.key)?;
                let upload = upload_of(&name, &request.upload)?;
                self.api.abort(context, name, upload).await?;
                Ok(v1::AbortResponse {})
            }
            .await,
        )
    }

    async fn read(
        &self,
        request: Request<v1::ReadChunkRequest>,
    ) -> Result<Response<v1::ReadChunkResponse>, Status> {
        let room = AnswerRoom::of(&request);
        let (request, ref context) = open(request)?;
        let read = async {
            let name = (&*request.bucket, &*request.key);
            let body = LargeBody::from_wire(name, &request.upload, request.size, &request.hash)?;
            let id = version_id(&request.version_id)?;
            let chunk = self.api.read_version_chunk(context, &body, id, request.index).await?;
            let (bytes, body) = (chunk.bytes.len(), ChunkBody::new(chunk.bytes, &room)?);
            self.metrics.count_bytes_out(bytes);
            let proof = chunk.proof.concat().into();
            let mut response =
                Response::new(v1::ReadChunkResponse { proof, ..v1::ReadChunkResponse::default() });
            response.extensions_mut().insert(body);
            Ok(response)
        };
        read.await.map_err(|error| to_status(&error))
    }
}
