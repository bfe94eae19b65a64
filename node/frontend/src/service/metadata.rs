//! The `Metadata` service.

use holdfast_core::condition::Condition;
use holdfast_core::error::{Error, Invalid};
use holdfast_core::ids::ObjectName;
use holdfast_proto::convert::condition_from_wire;
use holdfast_proto::v1;
use node_objects::{ObjectApi, RequestContext, StreamedPut, check_head, info_for, op_id};
use tonic::{Request, Response, Status};

use super::objects::{ObjectsService, answer, open};

#[tonic::async_trait]
impl<O: 'static> v1::metadata_server::Metadata for ObjectsService<O> {
    async fn replace(&self, request: Request<v1::PutRequest>) -> Result<Response<v1::PutResponse>, Status> {
        let (mut request, context) = open(request)?;
        let arrival = self.note_put(&request);
        answer(arrival.check())?;
        request.retry |= arrival.may_be_copy();
        answer(arrival.settle(replace(&self.api, &context, request).await, |_| false))
    }
}

async fn replace(
    api: &ObjectApi,
    context: &RequestContext,
    request: v1::PutRequest,
) -> Result<v1::PutResponse, Error> {
    let (name, condition) =
        (ObjectName::new(&request.bucket, &request.key)?, condition_from_wire(request.condition.as_ref())?);
    if !request.body.is_empty() || !matches!(condition, Condition::IfVersion(_)) {
        return Err(Invalid::new(
            "replacing metadata takes the object's version as its condition, and no body",
        )
        .into());
    }
    let head = check_head(&name, request.content_type, request.metadata, request.headers)?;
    let key = name.key.clone();
    let record = api
        .edit_head(
            context,
            StreamedPut { name, op: op_id(&request.op_id)?, retry: request.retry, condition, head },
        )
        .await?;
    Ok(v1::PutResponse { info: Some(info_for(&context.principal, &key, &record)?) })
}
