//! The client port's gRPC services, each with its limit on messages and its metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use holdfast_proto::v1::access_server::AccessServer;
use holdfast_proto::v1::chunks_server::ChunksServer;
use holdfast_proto::v1::cluster_server::ClusterServer;
use holdfast_proto::v1::folders_server::FoldersServer;
use holdfast_proto::v1::grants_server::GrantsServer;
use holdfast_proto::v1::hooks_server::HooksServer;
use holdfast_proto::v1::metadata_server::MetadataServer;
use holdfast_proto::v1::objects_server::ObjectsServer;
use holdfast_proto::v1::search_server::SearchServer;
use holdfast_proto::v1::shares_server::SharesServer;
use holdfast_proto::v1::streams_server::StreamsServer;
use holdfast_proto::v1::usage_server::UsageServer;
use holdfast_proto::v1::versions_server::VersionsServer;
use holdfast_proto::v1::watch_server::WatchServer;
use http::{Request, Response};
use node_env::Ambient;
use node_http::body::{MANY_MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX};
use node_http::grpc;
use node_http::metrics::{MethodMetrics, Metrics};
use node_http::route::{Route, Rpc};
use node_objects::{AdminApi, Charge, ObjectApi};
use tonic::body::Body;
use tonic::service::Routes;
use tower::ServiceExt;

use super::streams::{STREAM_MESSAGE_BYTES_MAX, StreamsService};
use crate::service::{
    AccessService, ClusterService, FoldersService, GrantsService, HooksService, ObjectsService,
    SearchService, SharesService, UsageService, VersionsService, WatchService, with_chunk_body,
};

/// A request with 64 of the longest prefixes.
const WATCH_BYTES_MAX: usize = 72 << 10;

pub(super) struct GrpcServices {
    /// For messages with one body, and for those with many.
    one: ObjectsServer<ObjectsService>,
    many: ObjectsServer<ObjectsService>,
    chunks: ChunksServer<ObjectsService>,
    streams: StreamsServer<StreamsService>,
    others: Routes,
    rpcs: [MethodMetrics; Rpc::ALL.len()],
    /// By `Service/Method`. Each gets its time series with its first call.
    other_rpcs: BTreeMap<&'static str, OnceLock<MethodMetrics>>,
    /// Health, reflection, and what is unknown.
    other_grpc: MethodMetrics,
}

impl GrpcServices {
    /// `extra` has further services, such as health and reflection.
    pub(super) fn new(
        api: &Arc<ObjectApi>,
        admin: &Arc<AdminApi>,
        ambient: &Arc<dyn Ambient>,
        metrics: &Metrics,
        extra: Routes,
    ) -> Self {
        let objects = ObjectsService::over(api.clone(), ambient.clone(), metrics.clone());
        let server = ObjectsServer::new(objects.clone()).max_encoding_message_size(usize::MAX);
        let streams = StreamsService { api: api.clone(), metrics: metrics.clone() };
        Self {
            streams: StreamsServer::new(streams).max_decoding_message_size(STREAM_MESSAGE_BYTES_MAX),
            one: server.clone().max_decoding_message_size(MESSAGE_BYTES_MAX),
            many: server.max_decoding_message_size(MANY_MESSAGE_BYTES_MAX),
            chunks: ChunksServer::new(objects.clone())
                .max_encoding_message_size(usize::MAX)
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
            others: extra
                .add_service(
                    WatchServer::new(WatchService(api.clone())).max_decoding_message_size(WATCH_BYTES_MAX),
                )
                .add_service(
                    MetadataServer::new(objects.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX),
                )
                .add_service(ClusterServer::new(ClusterService::over(admin.clone())))
                .add_service(
                    AccessServer::new(AccessService { api: api.clone(), admin: admin.clone() })
                        .max_decoding_message_size(MESSAGE_BYTES_MAX),
                )
                .add_service(UsageServer::new(UsageService { api: api.clone(), admin: admin.clone() }))
                .add_service(HooksServer::new(HooksService(api.clone())))
                .add_service(GrantsServer::new(GrantsService { api: api.clone(), admin: admin.clone() }))
                .add_service(FoldersServer::new(FoldersService(api.clone())))
                .add_service(SearchServer::new(SearchService(api.clone())))
                .add_service(SharesServer::new(SharesService(api.clone())))
                .add_service(
                    VersionsServer::new(VersionsService { objects: objects.clone(), admin: admin.clone() })
                        .max_decoding_message_size(MESSAGE_BYTES_MAX),
                )
                .prepare(),
            rpcs: Rpc::ALL.map(|(_, name)| metrics.method(name)),
            other_rpcs: holdfast_proto::RPCS.iter().map(|name| (*name, OnceLock::new())).collect(),
            other_grpc: metrics.method("other-grpc"),
        }
    }

    /// Answers an admitted gRPC or grpc-web request.
    pub(super) async fn call(
        &self,
        route: Route,
        mut request: Request<Body>,
        charge: &Arc<Charge>,
    ) -> Response<Body> {
        match route {
            Route::Objects(rpc) if rpc.is_many() => {
                grpc::call(self.many.clone(), request, MANY_MESSAGE_BYTES_MAX, charge).await
            }
            Route::Objects(Rpc::Watch) => {
                grpc::call(self.others.clone(), request, WATCH_BYTES_MAX, charge).await
            }
            Route::Objects(rpc) if rpc.is_of_chunks() => {
                let chunks = ServiceExt::<Request<Body>>::map_response(self.chunks.clone(), with_chunk_body);
                grpc::call(chunks, request, MESSAGE_BYTES_MAX, charge).await
            }
            Route::Objects(rpc @ (Rpc::PutStream | Rpc::GetStream)) => {
                if rpc == Rpc::PutStream {
                    request.extensions_mut().insert(grpc::ClientStreaming);
                }
                grpc::call(self.streams.clone(), request, MESSAGE_BYTES_MAX, charge).await
            }
            Route::Objects(_) => grpc::call(self.one.clone(), request, MESSAGE_BYTES_MAX, charge).await,
            _ => grpc::call(self.others.clone(), request, MESSAGE_BYTES_MAX, charge).await,
        }
    }

    /// The time series of the RPC at `path`.
    pub(super) fn method(&self, route: Route, path: &str, metrics: &Metrics) -> &MethodMetrics {
        if let Route::Objects(rpc) = route {
            return &self.rpcs[rpc as usize];
        }
        let known = path.strip_prefix("/holdfast.v1.").and_then(|name| self.other_rpcs.get_key_value(name));
        known.map_or(&self.other_grpc, |(name, method)| method.get_or_init(|| metrics.method(name)))
    }
}
