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
        answer(self.0.delegations().links().create(&context, request).await)
    }

    async fn list(
        &self,
        request: Request<v1::ListSharesRequest>,
    ) -> Result<Response<v1::ListSharesResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().links().list(&context, request).await)
    }

    async fn create_folder(
        &self,
        request: Request<v1::CreateFolderShareRequest>,
    ) -> Result<Response<v1::Share>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().links().create_folder(&context, request).await)
    }

    async fn list_all(
        &self,
        request: Request<v1::ListSharesRequest>,
    ) -> Result<Response<v1::ListSharesResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().links().list_all(&context, request).await)
    }

    async fn revoke(
        &self,
        request: Request<v1::RevokeShareRequest>,
    ) -> Result<Response<v1::RevokeShareResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().links().revoke(&context, request).await)
    }

    async fn create_resized_folder(
        &self,
        request: Request<v1::CreateResizedFolderShareRequest>,
    ) -> Result<Response<v1::Share>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().links().create_resized_folder(&context, request).await)
    }

    async fn export(
        &self,
        request: Request<v1::ListSharesRequest>,
    ) -> Result<Response<v1::ExportedShares>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().links().export(&context, request).await)
    }

    async fn import(
        &self,
        request: Request<v1::ImportSharesRequest>,
    ) -> Result<Response<v1::ImportSharesResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().links().import(&context, request).await)
    }
}
