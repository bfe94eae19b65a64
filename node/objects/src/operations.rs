//! The backend beneath the two APIs. The engine implements it; front-end tests use an in-memory one.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::ready;
use holdfast_core::error::Error;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_proto::v1;
use node_replication::{ChangeFeed, UsageReader};
use node_replication::{Deleted, Mutation, NewChunk, NewObject, OutcomeAnswer};
use node_storage::{LargeBody, Proved};
use tokio::time::Instant;

/// The engine's operations. See `node::engine::Engine` for what each does.
pub trait Operations: Clone + Send + Sync + 'static {
    /// See `node::engine::Engine::put`.
    fn put(
        &self,
        name: ObjectName,
        mutation: Mutation,
        object: NewObject,
        deadline: Instant,
    ) -> impl Future<Output = Result<Record, Error>> + Send;

    /// See `node::engine::Engine::delete`.
    fn delete(
        &self,
        name: ObjectName,
        mutation: Mutation,
        deadline: Instant,
    ) -> impl Future<Output = Result<Deleted, Error>> + Send;

    /// See `node::engine::Engine::get`.
    fn get(&self, name: ObjectName, deadline: Instant) -> impl Future<Output = Result<Record, Error>> + Send;

    /// See `node::engine::Engine::head`.
    fn head(&self, name: ObjectName, deadline: Instant)
    -> impl Future<Output = Result<Record, Error>> + Send;

    /// See `node::engine::Engine::list`.
    fn list(&self, query: Query, deadline: Instant) -> impl Future<Output = Result<Listing, Error>> + Send;

    /// See `node::engine::Engine::outcome`.
    fn outcome(
        &self,
        name: ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> impl Future<Output = Result<OutcomeAnswer, Error>> + Send;

    /// See `node::engine::Engine::write_chunk`.
    fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> impl Future<Output = Result<Hash, Error>> + Send;

    /// See `node::engine::Engine::uploaded`.
    fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> impl Future<Output = Result<Vec<Range<u64>>, Error>> + Send;

    /// See `node::engine::Engine::abort`.
    fn abort(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// See `node::engine::Engine::read_chunk`.
    fn read_chunk(
        &self,
        body: &LargeBody,
        index: u64,
        deadline: Instant,
    ) -> impl Future<Output = Result<Proved, Error>> + Send;

    /// See `node::engine::Engine::replicas`.
    fn replicas(&self, name: &ObjectName) -> Vec<NodeId>;

    /// See `node::engine::Engine::topology`.
    fn topology(&self) -> Option<v1::TopologyResponse>;

    /// See `node::engine::Engine::status`.
    fn status(&self, with_places: bool) -> impl Future<Output = v1::StatusResponse> + Send;

    /// See `node::engine::Engine::scrub`.
    fn scrub(&self, request: u64) -> impl Future<Output = Result<v1::ScrubResponse, Error>> + Send;

    /// See `node::engine::Engine::change_layout`.
    fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> impl Future<Output = Result<v1::ChangeLayoutResponse, Error>> + Send;

    /// See `node::engine::Engine::check_headers`.
    fn check_headers(&self, _headers: &BTreeMap<String, String>) -> Result<(), Error> {
        Ok(())
    }

    /// See `node::engine::Engine::ready`.
    fn ready(&self) -> Result<(), Error>;

    /// The buckets that have a record, perhaps only a tombstone.
    fn buckets(
        &self,
        _deadline: Instant,
    ) -> impl Future<Output = Result<BTreeSet<BucketName>, Error>> + Send {
        ready(Ok(BTreeSet::new()))
    }

    /// The source of hints for watches. `None`: this backend cannot be watched.
    fn changes(&self) -> Option<Arc<ChangeFeed>> {
        None
    }

    /// The cluster's feature level.
    fn feature_level(&self) -> FeatureLevel {
        FeatureLevel::SUPPORTED
    }

    /// The usage counters. `None`: there are none, and prefixes are counted by listing them.
    fn usage(&self) -> Option<Arc<UsageReader>> {
        None
    }

    /// This process's number, as the topology tells it.
    fn life(&self) -> u64;
}
