//! The `Watch` service.

use std::sync::Arc;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast_core::error::Error;
use holdfast_proto::v1;
use node_http::status::{to_status, told};
use node_objects::ObjectApi;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status};

use super::objects::{answer, open};

pub(crate) struct WatchService(pub(crate) Arc<ObjectApi>);

#[tonic::async_trait]
impl v1::watch_server::Watch for WatchService {
    type WatchStream = BoxStream<'static, Result<v1::WatchResponse, Status>>;

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.admit_batch(&context, request.scopes.len()))?;
        let mut response = answer(self.0.watches().open(context, request).await)?;
        // By default nginx holds a response back until its buffer is full.
        response.metadata_mut().insert("x-accel-buffering", MetadataValue::from_static("no"));
        Ok(response
            .map(|messages| messages.inspect_ok(note_refusal).map_err(|error| to_status(&error)).boxed()))
    }
}

/// The stream goes on for its other scopes, and is logged when it ends.
fn note_refusal(message: &v1::WatchResponse) {
    if let Some(Ok(error)) = message.error.clone().map(Error::try_from) {
        told(&error);
    }
}
