//! What the services need of the engine, as a trait: the tests put a small in-memory implementation behind the same
//! services, so that parsing, limits and transport are tested without a cluster.

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::Range;

use holdfast_core::error::Error;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_proto::v1;
use tokio::time::Instant;

use crate::engine::{Deleted, Engine, Mutation, NewChunk, NewObject, OutcomeAnswer};
use crate::uploads::{LargeBody, Proved};

/// The engine's operations. See [`Engine`] for what each does.
pub trait Operations: Clone + Send + Sync + 'static {
    /// See [`Engine::put`].
    fn put(
        &self,
        name: ObjectName,
        mutation: Mutation,
        object: NewObject,
        deadline: Instant,
    ) -> impl Future<Output = Result<Record, Error>> + Send;

    /// See [`Engine::delete`].
    fn delete(
        &self,
        name: ObjectName,
        mutation: Mutation,
        deadline: Instant,
    ) -> impl Future<Output = Result<Deleted, Error>> + Send;

    /// See [`Engine::get`].
    fn get(&self, name: ObjectName, deadline: Instant) -> impl Future<Output = Result<Record, Error>> + Send;

    /// See [`Engine::head`].
    fn head(&self, name: ObjectName, deadline: Instant)
    -> impl Future<Output = Result<Record, Error>> + Send;

    /// See [`Engine::list`].
    fn list(&self, query: Query, deadline: Instant) -> impl Future<Output = Result<Listing, Error>> + Send;

    /// See [`Engine::outcome`].
    fn outcome(
        &self,
        name: ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> impl Future<Output = Result<OutcomeAnswer, Error>> + Send;

    /// See [`Engine::write_chunk`].
    fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> impl Future<Output = Result<Hash, Error>> + Send;

    /// See [`Engine::uploaded`].
    fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> impl Future<Output = Result<Vec<Range<u64>>, Error>> + Send;

    /// See [`Engine::abort`].
    fn abort(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// See [`Engine::read_chunk`].
    fn read_chunk(
        &self,
        body: &LargeBody,
        index: u64,
        deadline: Instant,
    ) -> impl Future<Output = Result<Proved, Error>> + Send;

    /// See [`Engine::replicas`].
    fn replicas(&self, name: &ObjectName) -> Vec<NodeId>;

    /// See [`Engine::topology`].
    fn topology(&self) -> Option<v1::TopologyResponse>;

    /// See [`Engine::status`].
    fn status(&self, with_places: bool) -> impl Future<Output = v1::StatusResponse> + Send;

    /// See [`Engine::scrub`].
    fn scrub(&self, request: u64) -> impl Future<Output = Result<v1::ScrubResponse, Error>> + Send;

    /// See [`Engine::change_layout`].
    fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> impl Future<Output = Result<v1::ChangeLayoutResponse, Error>> + Send;

    /// See [`Engine::check_headers`].
    fn check_headers(&self, _headers: &BTreeMap<String, String>) -> Result<(), Error> {
        Ok(())
    }

    /// See [`Engine::ready`].
    fn ready(&self) -> Result<(), Error>;

    /// This process's number, as the topology tells it.
    fn life(&self) -> u64;
}

impl Operations for Engine {
    async fn put(
        &self,
        name: ObjectName,
        mutation: Mutation,
        object: NewObject,
        deadline: Instant,
    ) -> Result<Record, Error> {
        Self::put(self, name, mutation, object, deadline).await
    }

    async fn delete(
        &self,
        name: ObjectName,
        mutation: Mutation,
        deadline: Instant,
    ) -> Result<Deleted, Error> {
        Self::delete(self, name, mutation, deadline).await
    }

    async fn get(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        Self::get(self, name, deadline).await
    }

    async fn head(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        Self::head(self, name, deadline).await
    }

    async fn list(&self, query: Query, deadline: Instant) -> Result<Listing, Error> {
        Self::list(self, query, deadline).await
    }

    async fn outcome(&self, name: ObjectName, op: OpId, deadline: Instant) -> Result<OutcomeAnswer, Error> {
        Self::outcome(self, name, op, deadline).await
    }

    async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> Result<Hash, Error> {
        Self::write_chunk(self, name, upload, chunk, deadline).await
    }

    async fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error> {
        Self::uploaded(self, name, upload, deadline).await
    }

    async fn abort(&self, name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error> {
        Self::abort(self, name, upload, deadline).await
    }

    async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error> {
        Self::read_chunk(self, body, index, deadline).await
    }

    fn replicas(&self, name: &ObjectName) -> Vec<NodeId> {
        Self::replicas(self, name)
    }

    fn topology(&self) -> Option<v1::TopologyResponse> {
        Self::topology(self)
    }

    async fn status(&self, with_places: bool) -> v1::StatusResponse {
        Self::status(self, with_places).await
    }

    async fn scrub(&self, request: u64) -> Result<v1::ScrubResponse, Error> {
        Self::scrub(self, request).await
    }

    async fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        Self::change_layout(self, change).await
    }

    fn ready(&self) -> Result<(), Error> {
        Self::ready(self)
    }

    fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error> {
        Self::check_headers(self, headers)
    }

    fn life(&self) -> u64 {
        self.identity().life
    }
}
