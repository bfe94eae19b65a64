//! The `Usage` service.

use std::sync::Arc;

use holdfast_proto::v1;
use node_objects::{AdminApi, ObjectApi};
use tonic::{Request, Response, Status};

use crate::service::objects::{answer, open};

/// `Usage`, on top of the two APIs.
pub(crate) struct UsageService {
    pub(crate) api: Arc<ObjectApi>,
    pub(crate) admin: Arc<AdminApi>,
}

#[tonic::async_trait]
impl v1::usage_server::Usage for UsageService {
    async fn get(&self, request: Request<v1::UsageRequest>) -> Result<Response<v1::UsageResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.api.usage(&context, request).await)
    }

    async fn list_uploads(
        &self,
        request: Request<v1::ListUploadsRequest>,
    ) -> Result<Response<v1::ListUploadsResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.admin.list_uploads(&context, request).await)
    }

    async fn abort_upload(
        &self,
        request: Request<v1::UnfinishedUpload>,
    ) -> Result<Response<v1::AbortResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.admin.abort_upload(&context, request).await.map(|()| v1::AbortResponse {}))
    }
}
