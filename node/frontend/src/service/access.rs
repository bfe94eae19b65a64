//! The `Access` service.

use std::sync::Arc;

use holdfast_proto::v1;
use node_objects::{AdminApi, ObjectApi};
use tonic::{Request, Response, Status};

use crate::service::objects::{answer, open};

/// `Access`, on top of the two APIs.
pub(crate) struct AccessService {
    pub(crate) api: Arc<ObjectApi>,
    pub(crate) admin: Arc<AdminApi>,
}

/// Each RPC in the list is the method of that name of [`node_objects::SettingsEditor`].
macro_rules! serve {
    ($($rpc:ident($($message:ident)?): $request:ty => $response:ty;)*) => {
        #[tonic::async_trait]
        impl v1::access_server::Access for AccessService {
            async fn sign(&self, request: Request<v1::SignRequest>) -> Result<Response<v1::SignResponse>, Status> {
                let (request, context) = open(request)?;
                answer(self.api.delegations().sign(&context, request).await)
            }

            async fn create_signer(
                &self,
                request: Request<v1::CreateSignerRequest>,
            ) -> Result<Response<v1::CreateSignerResponse>, Status> {
                let (request, context) = open(request)?;
                answer(self.api.delegations().create_signer(&context, request).await)
            }

            async fn list_buckets(
                &self,
                request: Request<v1::ListBucketsRequest>,
            ) -> Result<Response<v1::ListBucketsResponse>, Status> {
                answer(self.admin.list_buckets(&open(request)?.1).await)
            }

            async fn delete_bucket(&self, request: Request<v1::DeleteByName>) -> Result<Response<v1::Changed>, Status> {
                let (request, context) = open(request)?;
                answer(self.admin.delete_bucket(&context, request).await)
            }

            async fn export_settings(&self, request: Request<v1::ExportSettingsRequest>) -> Result<Response<v1::ExportedSettings>, Status> {
                let (request, context) = open(request)?;
                answer(self.admin.export_settings(&context, request).await)
            }

            async fn record_backup(&self, request: Request<v1::RecordBackupRequest>) -> Result<Response<v1::Changed>, Status> {
                let (request, context) = open(request)?;
                answer(self.admin.record_backup(&context, request).await)
            }

            $(async fn $rpc(&self, request: Request<$request>) -> Result<Response<$response>, Status> {
                let ($($message,)? .., context) = open(request)?;
                answer(async { self.admin.settings(&context)?.$rpc($($message)?).await }.await)
            })*
        }
    };
}

serve! {
    put_bucket(message): v1::PutBucketRequest => v1::Changed;
    create_key(message): v1::CreateKeyRequest => v1::CreateKeyResponse;
    import_key(message): v1::ImportKeyRequest => v1::CreateKeyResponse;
    list_keys(): v1::ListKeysRequest => v1::ListKeysResponse;
    revoke_key(message): v1::DeleteByName => v1::Changed;
    put_issuer(message): v1::PutIssuerRequest => v1::Changed;
    list_issuers(): v1::ListIssuersRequest => v1::ListIssuersResponse;
    delete_issuer(message): v1::DeleteByName => v1::Changed;
    import_settings(message): v1::ImportSettingsRequest => v1::ImportSettingsResponse;
    explain(message): v1::ExplainRequest => v1::ExplainResponse;
}
