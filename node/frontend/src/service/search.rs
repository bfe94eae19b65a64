//! The `Search` service.

use std::sync::Arc;

use holdfast_proto::v1;
use node_objects::ObjectApi;
use tonic::{Request, Response, Status};

use crate::service::objects::{answer, open};

/// `Search`, on top of [`ObjectApi`].
pub(crate) struct SearchService(pub(crate) Arc<ObjectApi>);

#[tonic::async_trait]
impl v1::search_server::Search for SearchService {
    async fn find(&self, request: Request<v1::FindRequest>) -> Result<Response<v1::FindResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.find(&context, request).await)
    }
}
