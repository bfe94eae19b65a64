//! The engine as the backend of the object and admin APIs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_proto::v1;
use node_objects::{Deleted, LargeBody, Mutation, NewChunk, NewObject, Operations, OutcomeAnswer, Proved};
use node_replication::{ChangeFeed, UsageReader};
use tokio::time::Instant;

use crate::engine::Engine;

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

    async fn buckets(&self, deadline: Instant) -> Result<BTreeSet<BucketName>, Error> {
        self.replication.lister.buckets(deadline).await
    }

    fn changes(&self) -> Option<Arc<ChangeFeed>> {
        Some(self.replication.changes.clone())
    }

    fn feature_level(&self) -> FeatureLevel {
        self.cluster.peers.identity.gate.level()
    }

    fn usage(&self) -> Option<Arc<UsageReader>> {
        (self.feature_level() >= FeatureLevel::USAGE).then(|| self.replication.usage.clone())
    }

    fn life(&self) -> u64 {
        self.identity().life
    }
}
