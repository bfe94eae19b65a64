//! The `Hooks` service.

use std::sync::Arc;

use holdfast_proto::v1;
use node_objects::ObjectApi;
use tonic::{Request, Response, Status};

use crate::service::objects::{answer, open};

pub(crate) struct HooksService(pub(crate) Arc<ObjectApi>);

/// Each RPC is the method of that name of [`node_objects::HookApi`].
macro_rules! serve {
    ($($rpc:ident: $request:ty => $response:ty;)*) => {
        #[tonic::async_trait]
        impl v1::hooks_server::Hooks for HooksService {
            $(async fn $rpc(&self, request: Request<$request>) -> Result<Response<$response>, Status> {
                let (request, context) = open(request)?;
                answer(async { self.0.hooks(&context)?.$rpc(request).await }.await)
            })*
        }
    };
}

serve! {
    put: v1::PutHookRequest => v1::PutHookResponse;
    list: v1::ListHooksRequest => v1::ListHooksResponse;
    delete: v1::DeleteByName => v1::Changed;
    secret: v1::HookSecretRequest => v1::HookSecret;
    test: v1::TestHookRequest => v1::HookAnswer;
    list_deliveries: v1::ListDeliveriesRequest => v1::ListDeliveriesResponse;
    replay: v1::DeliveriesRequest => v1::DeliveriesResponse;
    discard: v1::DeliveriesRequest => v1::DeliveriesResponse;
}
