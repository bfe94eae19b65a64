//! The `Grants` service.

use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_proto::v1;
use node_objects::{AdminApi, Grants, ObjectApi, RequestContext};
use tonic::{Request, Response, Status};

use crate::service::objects::{answer, open};

/// `Grants`, on top of [`ObjectApi`].
pub(crate) struct GrantsService {
    pub(crate) api: Arc<ObjectApi>,
    pub(crate) admin: Arc<AdminApi>,
}

impl GrantsService {
    async fn grants<'a>(&'a self, context: &'a RequestContext, bucket: &str) -> Result<Grants<'a>, Error> {
        self.api.delegations().grants(context, bucket).await
    }
}

#[tonic::async_trait]
impl v1::grants_server::Grants for GrantsService {
    async fn create(&self, request: Request<v1::CreateGrantRequest>) -> Result<Response<v1::Grant>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.create(request).await }.await)
    }

    async fn accept(&self, request: Request<v1::AcceptGrantRequest>) -> Result<Response<v1::Grant>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.accept(request).await }.await)
    }

    async fn list(
        &self,
        request: Request<v1::ListGrantsRequest>,
    ) -> Result<Response<v1::ListGrantsResponse>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.list(request).await }.await)
    }

    async fn received(
        &self,
        request: Request<v1::ListGrantsRequest>,
    ) -> Result<Response<v1::ListGrantsResponse>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.received(request).await }.await)
    }

    async fn revoke(
        &self,
        request: Request<v1::RevokeGrantRequest>,
    ) -> Result<Response<v1::RevokeGrantResponse>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.revoke(request).await }.await)
    }

    async fn export(
        &self,
        request: Request<v1::ListGrantsRequest>,
    ) -> Result<Response<v1::ExportedGrants>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.export(request).await }.await)
    }

    async fn import(
        &self,
        request: Request<v1::ImportGrantsRequest>,
    ) -> Result<Response<v1::ImportGrantsResponse>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.import(request).await }.await)
    }

    async fn who_am_i(
        &self,
        request: Request<v1::WhoAmIRequest>,
    ) -> Result<Response<v1::WhoAmIResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.grants(&context, &request.bucket).await.map(|grants| grants.whoami()))
    }

    async fn explain(
        &self,
        request: Request<v1::ExplainGrantRequest>,
    ) -> Result<Response<v1::ExplainResponse>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.admin.settings(&context)?.explain_grant(request).await }.await)
    }

    async fn set_role(
        &self,
        request: Request<v1::SetGrantRoleRequest>,
    ) -> Result<Response<v1::Grant>, Status> {
        let (request, context) = open(request)?;
        answer(async { self.grants(&context, &request.bucket).await?.set_role(request).await }.await)
    }
}
