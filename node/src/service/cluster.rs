//! The `Cluster` service: who the nodes are and how they do.

use holdfast_core::error::{Code, Error};
use holdfast_proto::v1;
use tonic::{Request, Response, Status};

use super::{Operations, to_status};

/// `Cluster`, on top of the engine. Cheap to clone.
#[derive(Clone)]
pub struct ClusterService<O> {
    operations: O,
}

impl<O: Operations> ClusterService<O> {
    /// Over `operations`.
    pub fn new(operations: O) -> Self {
        Self { operations }
    }
}

#[tonic::async_trait]
impl<O: Operations> v1::cluster_server::Cluster for ClusterService<O> {
    async fn topology(
        &self,
        _request: Request<v1::TopologyRequest>,
    ) -> Result<Response<v1::TopologyResponse>, Status> {
        self.operations.topology().map(Response::new).ok_or_else(|| {
            to_status(&Error::new(
                Code::Unavailable,
                "this node has no layout yet: it waits for the registry, or for more nodes to make the first one",
            ))
        })
    }

    async fn status(
        &self,
        request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        Ok(Response::new(self.operations.status(request.get_ref().with_places).await))
    }

    async fn change_layout(
        &self,
        request: Request<v1::ChangeLayoutRequest>,
    ) -> Result<Response<v1::ChangeLayoutResponse>, Status> {
        refuse_pages(&request)?;
        let changed = self.operations.change_layout(request.into_inner()).await;
        changed.map(Response::new).map_err(|error| to_status(&error))
    }

    async fn scrub(&self, request: Request<v1::ScrubRequest>) -> Result<Response<v1::ScrubResponse>, Status> {
        refuse_pages(&request)?;
        let told = self.operations.scrub(request.get_ref().id).await;
        told.map(Response::new).map_err(|error| to_status(&error))
    }
}

/// Browsers name the page that asks. Any page that is open where this port can be reached might.
fn refuse_pages<T>(request: &Request<T>) -> Result<(), Status> {
    if request.metadata().contains_key("origin") {
        return Err(Status::permission_denied("a page may not operate the cluster: use `node cluster`"));
    }
    Ok(())
}
