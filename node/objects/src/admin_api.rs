//! Every call that a front end can make on the cluster.

use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_proto::v1;

use crate::backend::Backend;
use crate::context::RequestContext;
use crate::operations::Operations;

/// The only way from a front end to the cluster's state.
pub struct AdminApi {
    backend: Arc<dyn Backend>,
}

impl AdminApi {
    /// Over `operations`.
    pub fn new(operations: impl Operations) -> Self {
        Self { backend: Arc::new(operations) }
    }

    /// The nodes and the placement, which every client needs; `None` until there is a layout.
    pub fn topology(&self) -> Option<v1::TopologyResponse> {
        self.backend.topology()
    }

    /// Errors unless this node can serve.
    pub fn ready(&self) -> Result<(), Error> {
        self.backend.ready()
    }

    /// The cluster's health, as this node sees it.
    pub async fn status(&self, _context: &RequestContext, with_places: bool) -> v1::StatusResponse {
        self.backend.status(with_places).await
    }

    /// Starts the scrub with this id, or reports its progress.
    pub async fn scrub(&self, _context: &RequestContext, id: u64) -> Result<v1::ScrubResponse, Error> {
        self.backend.scrub(id).await
    }

    /// Plans a layout change and, unless it is a dry run, applies it.
    pub async fn change_layout(
        &self,
        _context: &RequestContext,
        change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        self.backend.change_layout(change).await
    }
}
