//! The one interface beneath the object API. It is a trait object, so that the APIs and the front ends compile once.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::part_hashes::PartHashes;
use holdfast_core::record::Record;
use holdfast_core::versions::Changed;
use holdfast_proto::v1;
use node_env::Ambient;
use node_replication::{ChangeFeed, EventStore, NewChunk, OutcomeAnswer, UsageReader, VersionStore, Write};
use node_storage::uploads::Part;
use node_storage::{LargeBody, Proved};
use tokio::time::Instant;

/// Carries out calls for any caller. The engine implements it, and a new call goes here.
#[async_trait::async_trait]
pub trait Backend: Send + Sync {
    /// Every put, delete and change of versions. A delete of nothing errors with `NotFound`.
    async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error>;
    /// Has the target's replicas copy a chunk that they hold. `None`: the caller must read and write the bytes.
    async fn copy_chunk(&self, from: (&LargeBody, u64), to: (&ObjectName, UploadId, u64)) -> Option<Hash>;
    /// Seals an upload made of these parts, without copying them. `None`: the caller must copy.
    async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash>;
    /// Tells the replicas of a stored part its hashes, so that a join need not read it.
    fn send_part_hashes(&self, part: &LargeBody, hashes: &PartHashes);
    /// An operator's check of the cluster. `None`: this backend cannot check.
    async fn check(&self, check: &v1::Check) -> Result<Option<v1::CheckResult>, Error>;
    /// This node's clock and randomness.
    fn ambient(&self) -> &Arc<dyn Ambient>;
    /// The whole object, linearizable.
    async fn get(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error>;
    /// The object without its body, linearizable.
    async fn head(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error>;
    /// One page of a listing.
    async fn list(&self, query: Query, deadline: Instant) -> Result<Listing, Error>;
    /// Settles what became of `op`.
    async fn outcome(&self, name: ObjectName, op: OpId, deadline: Instant) -> Result<OutcomeAnswer, Error>;
    /// Stores a chunk of an upload on a majority, not yet durably. Answers its hash.
    async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> Result<Hash, Error>;
    /// The chunks of an upload that a majority has.
    async fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error>;
    /// Frees an upload's space, unless it has become an object.
    async fn abort(&self, name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error>;
    /// One verified chunk of a large object.
    async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error>;
    /// The buckets that have a record, perhaps only a tombstone.
    async fn buckets(&self, deadline: Instant) -> Result<BTreeSet<BucketName>, Error>;
    /// Answers `Cluster.Status`.
    async fn status(&self, with_places: bool) -> v1::StatusResponse;
    /// Answers `Cluster.Scrub`.
    async fn scrub(&self, request: u64) -> Result<v1::ScrubResponse, Error>;
    /// Answers `Cluster.ChangeLayout`.
    async fn change_layout(&self, change: v1::ChangeLayoutRequest)
    -> Result<v1::ChangeLayoutResponse, Error>;
    /// The replicas of a name's partition, preferred leader first.
    fn replicas(&self, name: &ObjectName) -> Vec<NodeId>;
    /// Answers `Cluster.Topology`, once there is a layout.
    fn topology(&self) -> Option<v1::TopologyResponse>;
    /// Errors unless every node would keep these headers.
    fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error>;
    /// Errors unless this node has a layout and a working store.
    fn ready(&self) -> Result<(), Error>;
    /// This process's incarnation.
    fn life(&self) -> u64;
    /// The source of hints for watches. `None`: nothing can be watched.
    fn changes(&self) -> Option<Arc<ChangeFeed>>;
    /// The cluster's feature level.
    fn feature_level(&self) -> FeatureLevel;
    /// Whether every member's data folder is encrypted.
    fn is_encrypted(&self) -> bool;
    /// Tells this cluster from another with its name.
    fn cluster_id(&self) -> u64;
    /// How long a deleted key leaves a record, at least.
    fn tombstone_expiry_ms(&self) -> u64;
    /// Whether every partition has a majority of registered nodes, not counting this one if it `is_leaving`.
    fn has_quorums(&self, is_leaving: bool) -> bool;
    /// Whether some node advertises a URL of this origin, and so serves the console there.
    fn advertises(&self, origin: &str) -> bool;
    /// Whether a node's client URL has this host name.
    fn advertises_host(&self, host: &str) -> bool;
    /// The usage counters. `None`: there are none, and prefixes are counted by listing them.
    fn usage(&self) -> Option<Arc<UsageReader>>;
    /// The reader of old versions. `None`: there are none.
    fn versions(&self) -> Option<Arc<VersionStore>>;
    /// The events of writes. `None`: there are none.
    fn events(&self) -> Option<Arc<EventStore>>;
    /// Keeps a body for another 30 s if its object is replaced.
    fn hold(&self, body: &LargeBody);
}
