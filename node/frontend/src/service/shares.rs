//! The `Shares` service.

use std::sync::Arc;

use holdfast_proto::v1;
use node_objects::ObjectApi;
use tonic::{Request, Response, Status};

use crate::service::objects::{answer, open};

/// `Shares`, on top of [`ObjectApi`].
pub(crate) struct SharesService(pub(crate) Arc<ObjectApi>);

#[tonic::async_trait]
impl v1::shares_server::Shares for SharesService {
    async fn create(&self, request: Request<v1::CreateShareRequest>) -> Result<Response<v1::Share>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.shares().create(&context, request).await)
    }

    async fn list(
        &self,
        request: Request<v1::ListSharesRequest>,
    ) -> Result<Response<v1::ListSharesResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.shares().list(&context, request).await)
    }

    async fn create_folder(
        &self,
        request: Request<v1::CreateFolderShareRequest>,
    ) -> Result<Response<v1::Share>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.shares().create_folder(&context, request).await)
    }

    async fn list_all(
        &self,
        request: Request<v1::ListSharesRequest>,
    ) -> Result<Response<v1::ListSharesResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.shares().list_all(&context, request).await)
    }

    async fn revoke(
        &self,
        request: Request<v1::RevokeShareRequest>,
    ) -> Result<Response<v1::RevokeShareResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.shares().revoke(&context, request).await)
    }
}
