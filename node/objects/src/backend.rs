//! [`Operations`] as a trait object, so that the APIs and the front ends are not generic and compile once.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use holdfast_core::error::Error;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_proto::v1;
use node_env::trail::{Stage, timed};
use node_replication::{ChangeFeed, UsageReader};
use node_replication::{Deleted, Mutation, NewChunk, NewObject, OutcomeAnswer};
use node_storage::{LargeBody, Proved};
use tokio::time::Instant;

use crate::operations::Operations;

macro_rules! backend {
    (
        $(async fn $call:ident($($argument:ident: $type:ty),*) -> $answer:ty;)*
        $(fn $get:ident($($parameter:ident: $of:ty),*) -> $value:ty;)*
    ) => {
        pub(crate) trait Backend: Send + Sync {
            $(fn $call<'a>(&'a self, $($argument: $type),*) -> BoxFuture<'a, $answer>;)*
            $(fn $get(&self, $($parameter: $of),*) -> $value;)*
        }

        impl<O: Operations> Backend for O {
            $(fn $call<'a>(&'a self, $($argument: $type),*) -> BoxFuture<'a, $answer> {
                Box::pin(timed(Stage::Storage, stringify!($call), Operations::$call(self, $($argument),*)))
            })*
            $(fn $get(&self, $($parameter: $of),*) -> $value {
                Operations::$get(self, $($parameter),*)
            })*
        }
    };
}

backend! {
    async fn put(name: ObjectName, mutation: Mutation, object: NewObject, deadline: Instant) -> Result<Record, Error>;
    async fn delete(name: ObjectName, mutation: Mutation, deadline: Instant) -> Result<Deleted, Error>;
    async fn get(name: ObjectName, deadline: Instant) -> Result<Record, Error>;
    async fn head(name: ObjectName, deadline: Instant) -> Result<Record, Error>;
    async fn list(query: Query, deadline: Instant) -> Result<Listing, Error>;
    async fn outcome(name: ObjectName, op: OpId, deadline: Instant) -> Result<OutcomeAnswer, Error>;
    async fn write_chunk(name: ObjectName, upload: UploadId, chunk: NewChunk, deadline: Instant) -> Result<Hash, Error>;
    async fn uploaded(name: ObjectName, upload: UploadId, deadline: Instant) -> Result<Vec<Range<u64>>, Error>;
    async fn abort(name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error>;
    async fn read_chunk(body: &'a LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error>;
    async fn buckets(deadline: Instant) -> Result<BTreeSet<BucketName>, Error>;
    async fn status(with_places: bool) -> v1::StatusResponse;
    async fn scrub(request: u64) -> Result<v1::ScrubResponse, Error>;
    async fn change_layout(change: v1::ChangeLayoutRequest) -> Result<v1::ChangeLayoutResponse, Error>;
    fn replicas(name: &ObjectName) -> Vec<NodeId>;
    fn topology() -> Option<v1::TopologyResponse>;
    fn check_headers(headers: &BTreeMap<String, String>) -> Result<(), Error>;
    fn ready() -> Result<(), Error>;
    fn life() -> u64;
    fn feature_level() -> FeatureLevel;
    fn usage() -> Option<Arc<UsageReader>>;
    fn changes() -> Option<Arc<ChangeFeed>>;
}
