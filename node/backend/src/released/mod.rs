//! The released traits with which a program supplies its own backend. They are frozen, and a node does not use them: a new call goes on
//! [`Backend`](crate::backend::Backend).

mod adapter;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use holdfast_core::error::{Code, Error};
use holdfast_core::events::Notice;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::part_hashes::PartHashes;
use holdfast_core::record::Record;
use holdfast_core::versions::{Change, Changed};
use holdfast_proto::v1;
use node_replication::{
    ChangeFeed, Deleted, EventStore, Mutation, NewChunk, NewObject, OutcomeAnswer, UsageReader, VersionStore,
    Write,
};
use node_storage::uploads::Part;
use node_storage::{LargeBody, Proved};
use tokio::time::Instant;

pub use adapter::backend_of;

/// The calls that [`Operations`] lacks. Each has a default, for backends that were written before it.
pub trait Extensions: Send + Sync {
    /// The cluster's feature level.
    fn feature_level(&self) -> FeatureLevel {
        FeatureLevel::SUPPORTED
    }

    /// Whether every member's data folder is encrypted.
    fn is_encrypted(&self) -> bool {
        false
    }

    /// Whether a node's client URL has this host name.
    fn advertises_host(&self, _host: &str) -> bool {
        false
    }

    /// How long a deleted key leaves a record, at least.
    fn tombstone_expiry_ms(&self) -> u64 {
        0
    }

    /// Tells this cluster from another with its name.
    fn cluster_id(&self) -> u64 {
        0
    }

    /// Whether every partition has a majority of registered nodes, not counting this one if it `is_leaving`.
    fn has_quorums(&self, _is_leaving: bool) -> bool {
        true
    }

    /// Whether some node advertises a URL of this origin, and so serves the console there.
    fn advertises(&self, _origin: &str) -> bool {
        false
    }

    /// The usage counters. `None`: there are none, and prefixes are counted by listing them.
    fn usage(&self) -> Option<Arc<UsageReader>> {
        None
    }

    /// The reader of old versions. `None`: there are none.
    fn versions(&self) -> Option<Arc<VersionStore>> {
        None
    }

    /// The events of writes. `None`: there are none.
    fn events(&self) -> Option<Arc<EventStore>> {
        None
    }

    /// Keeps a body for another 30 s if its object is replaced.
    fn hold(&self, _body: &LargeBody) {}

    /// Has the replicas of `name` write a chunk of an upload from a stored chunk that they hold, and answers its hash.
    /// `None`: the caller must read the bytes and write them.
    fn copy_chunk<'a>(
        &'a self,
        _from: (&'a LargeBody, u64),
        _name: &'a ObjectName,
        _upload: UploadId,
        _index: u64,
    ) -> BoxFuture<'a, Option<Hash>> {
        Box::pin(ready(None))
    }

    /// Changes a key's versions, and records the event that the notice asks for.
    ///
    /// A delete of nothing errors with `NotFound`, and an outdated change with `ConditionFailed`.
    fn change(
        &self,
        _name: ObjectName,
        _mutation: Mutation,
        _change: Change,
        _notice: Option<Arc<Notice>>,
        _deadline: Instant,
    ) -> BoxFuture<'_, Result<Changed, Error>> {
        Box::pin(ready(Err(Error::new(Code::Invalid, "this backend keeps no versions"))))
    }
}

/// The calls that only the engine has.
#[doc(hidden)]
#[async_trait::async_trait]
pub trait EngineCalls: Send + Sync {
    async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash>;
    fn send_part_hashes(&self, part: &LargeBody, hashes: &PartHashes);
    async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error>;
}

impl Extensions for () {}

/// Gives the calls of [`Operations`] to the macro `$then`. The types that they name must be in scope.
#[doc(hidden)]
#[macro_export]
macro_rules! with_operations {
    ($then:ident) => {
        $then! {
            async fn put(name: ObjectName, mutation: Mutation, object: NewObject, deadline: Instant) -> Result<Record, Error>;
            async fn delete(name: ObjectName, mutation: Mutation, deadline: Instant) -> Result<Deleted, Error>;
            async fn get(name: ObjectName, deadline: Instant) -> Result<Record, Error>;
            async fn head(name: ObjectName, deadline: Instant) -> Result<Record, Error>;
            async fn list(query: Query, deadline: Instant) -> Result<Listing, Error>;
            async fn outcome(name: ObjectName, op: OpId, deadline: Instant) -> Result<OutcomeAnswer, Error>;
            async fn write_chunk(name: ObjectName, upload: UploadId, chunk: NewChunk, deadline: Instant) -> Result<Hash, Error>;
            async fn uploaded(name: ObjectName, upload: UploadId, deadline: Instant) -> Result<Vec<Range<u64>>, Error>;
            async fn abort(name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error>;
            async fn read_chunk(body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error>;
            async fn buckets(_deadline: Instant) -> Result<BTreeSet<BucketName>, Error> { ready(Ok(BTreeSet::new())) };
            async fn status(with_places: bool) -> v1::StatusResponse;
            async fn scrub(request: u64) -> Result<v1::ScrubResponse, Error>;
            async fn change_layout(change: v1::ChangeLayoutRequest) -> Result<v1::ChangeLayoutResponse, Error>;
            fn replicas(name: &ObjectName) -> Vec<NodeId>;
            fn topology() -> Option<v1::TopologyResponse>;
            fn check_headers(_headers: &BTreeMap<String, String>) -> Result<(), Error> { Ok(()) };
            fn ready() -> Result<(), Error>;
            fn life() -> u64;
            fn changes() -> Option<Arc<ChangeFeed>> { None };
            fn extensions() -> &dyn Extensions { &() };
            fn engine() -> Option<&dyn $crate::released::EngineCalls> { None };
        }
    };
}

/// The engine's operations. Each is documented at the method of its name of `node::engine::Engine`.
pub trait Operations: Clone + Send + Sync + 'static {
    fn put(
        &self,
        name: ObjectName,
        mutation: Mutation,
        object: NewObject,
        deadline: Instant,
    ) -> impl Future<Output = Result<Record, Error>> + Send;
    fn delete(
        &self,
        name: ObjectName,
        mutation: Mutation,
        deadline: Instant,
    ) -> impl Future<Output = Result<Deleted, Error>> + Send;
    fn get(&self, name: ObjectName, deadline: Instant) -> impl Future<Output = Result<Record, Error>> + Send;
    fn head(&self, name: ObjectName, deadline: Instant)
    -> impl Future<Output = Result<Record, Error>> + Send;
    fn list(&self, query: Query, deadline: Instant) -> impl Future<Output = Result<Listing, Error>> + Send;
    fn outcome(
        &self,
        name: ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> impl Future<Output = Result<OutcomeAnswer, Error>> + Send;
    fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> impl Future<Output = Result<Hash, Error>> + Send;
    fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> impl Future<Output = Result<Vec<Range<u64>>, Error>> + Send;
    fn abort(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> impl Future<Output = Result<(), Error>> + Send;
    fn read_chunk(
        &self,
        body: &LargeBody,
        index: u64,
        deadline: Instant,
    ) -> impl Future<Output = Result<Proved, Error>> + Send;
    fn buckets(
        &self,
        _deadline: Instant,
    ) -> impl Future<Output = Result<BTreeSet<BucketName>, Error>> + Send {
        ready(Ok(BTreeSet::new()))
    }
    fn status(&self, with_places: bool) -> impl Future<Output = v1::StatusResponse> + Send;
    fn scrub(&self, request: u64) -> impl Future<Output = Result<v1::ScrubResponse, Error>> + Send;
    fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> impl Future<Output = Result<v1::ChangeLayoutResponse, Error>> + Send;
    fn replicas(&self, name: &ObjectName) -> Vec<NodeId>;
    fn topology(&self) -> Option<v1::TopologyResponse>;
    fn check_headers(&self, _headers: &BTreeMap<String, String>) -> Result<(), Error> {
        Ok(())
    }
    fn ready(&self) -> Result<(), Error>;
    fn life(&self) -> u64;
    fn changes(&self) -> Option<Arc<ChangeFeed>> {
        None
    }
    fn extensions(&self) -> &dyn Extensions {
        &()
    }
    fn engine(&self) -> Option<&dyn EngineCalls> {
        None
    }
}
