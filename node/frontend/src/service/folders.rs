//! The `Folders` service.

use std::sync::Arc;

use holdfast_proto::v1;
use node_objects::ObjectApi;
use tonic::{Request, Response, Status};

use crate::service::objects::{answer, open};

/// `Folders`, on top of [`ObjectApi`].
pub(crate) struct FoldersService(pub(crate) Arc<ObjectApi>);

#[tonic::async_trait]
impl v1::folders_server::Folders for FoldersService {
    async fn unshare(
        &self,
        request: Request<v1::UnshareRequest>,
    ) -> Result<Response<v1::UnshareResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().unshare(&context, request).await)
    }

    async fn rename(
        &self,
        request: Request<v1::RenameFolderRequest>,
    ) -> Result<Response<v1::RenameFolderResponse>, Status> {
        let (request, context) = open(request)?;
        answer(self.0.delegations().rename_folder(&context, request).await)
    }
}
