//! The `Cluster` service: who the nodes are and how they do.

use std::marker::PhantomData;
use std::sync::Arc;

use holdfast_core::error::{Code, Error};
use holdfast_proto::v1;
use node_http::caller::context_of;
use node_http::status::to_status;
use node_objects::{AdminApi, ObjectApi, Operations};
use tonic::{Request, Response, Status};

use crate::service::objects::answer;

/// `Cluster`, on top of [`AdminApi`]. Cheap to clone. `O` only records what [`Self::new`] was given.
#[derive(Clone)]
pub struct ClusterService<O = ()> {
    admin: Arc<AdminApi>,
    backend: PhantomData<fn() -> O>,
}

impl<O: Operations> ClusterService<O> {
    /// Over `operations`.
    pub fn new(operations: O) -> Self {
        let objects = ObjectApi::new(operations, Arc::new(node_env::real::RealAmbient), None);
        Self { admin: Arc::new(AdminApi::new(&objects, None)), backend: PhantomData }
    }
}

impl ClusterService {
    pub(crate) fn over(admin: Arc<AdminApi>) -> Self {
        Self { admin, backend: PhantomData }
    }
}

#[tonic::async_trait]
impl<O: 'static> v1::cluster_server::Cluster for ClusterService<O> {
    async fn topology(
        &self,
        _request: Request<v1::TopologyRequest>,
    ) -> Result<Response<v1::TopologyResponse>, Status> {
        self.admin.topology().map(Response::new).ok_or_else(|| {
            to_status(&Error::new(
                Code::Unavailable,
                "this node has no layout yet: it is waiting for the registry, or for more nodes to register",
            ))
        })
    }

    async fn status(
        &self,
        request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        let context = context_of(request.extensions());
        let v1::StatusRequest { with_places, check, with_retirements } = request.into_inner();
        let status = async {
            let check = match check {
                Some(check) => self.admin.check(&context, &check).await?,
                None => None,
            };
            let mut status = v1::StatusResponse { check, ..self.admin.status(&context, with_places).await? };
            if with_retirements {
                status.retirements.extend(self.admin.retirements(&context).await?.into_ids());
            }
            Ok(status)
        };
        answer(status.await)
    }

    async fn change_layout(
        &self,
        request: Request<v1::ChangeLayoutRequest>,
    ) -> Result<Response<v1::ChangeLayoutResponse>, Status> {
        let changed = self.admin.change_layout(&context_of(request.extensions()), request.into_inner()).await;
        changed.map(Response::new).map_err(|error| to_status(&error))
    }

    async fn scrub(&self, request: Request<v1::ScrubRequest>) -> Result<Response<v1::ScrubResponse>, Status> {
        let told = self.admin.scrub(&context_of(request.extensions()), request.get_ref().id).await;
        told.map(Response::new).map_err(|error| to_status(&error))
    }
}
