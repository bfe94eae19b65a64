//! The engine as the backend of the object and admin APIs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, Partition, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::part_hashes::PartHashes;
use holdfast_core::record::Record;
use holdfast_core::versions::Changed;
use holdfast_proto::v1;
use node_backend::backend::Backend;
use node_backend::backend_call::{call, kind_of};
use node_env::Ambient;
use node_env::trail::{Stage, timed};
use node_replication::{ChangeFeed, EventStore, NewChunk, OutcomeAnswer, UsageReader, VersionStore, Write};
use node_storage::uploads::Part;
use node_storage::{LargeBody, Proved};
use tokio::time::Instant;

use super::Engine;

impl Engine {
    /// The buckets that have a record, perhaps only a tombstone.
    pub async fn buckets(&self, deadline: Instant) -> Result<BTreeSet<BucketName>, Error> {
        self.replication.lister.buckets(deadline).await
    }

    /// The source of hints for watches. A backend without one cannot be watched.
    pub fn changes(&self) -> Option<Arc<ChangeFeed>> {
        Some(self.replication.changes.clone())
    }

    /// This process's number, as the topology tells it.
    pub fn life(&self) -> u64 {
        self.identity().life
    }
}

#[async_trait::async_trait]
impl Backend for Engine {
    async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error> {
        call(kind_of(&write), pin!(Self::write(self, name, write, deadline))).await
    }

    async fn copy_chunk(
        &self,
        from: (&LargeBody, u64),
        (name, upload, index): (&ObjectName, UploadId, u64),
    ) -> Option<Hash> {
        let _admitted = self.admit().ok()?;
        timed(Stage::Storage, "copy_chunk", self.replication.replicator.copy_chunk(from, name, upload, index))
            .await
    }

    fn send_part_hashes(&self, part: &LargeBody, hashes: &PartHashes) {
        self.replication.replicator.send_part_hashes(part, hashes);
    }

    async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash> {
        let _admitted = self.admit().ok()?;
        timed(Stage::Storage, "join", self.replication.replicator.join(name, upload, parts)).await
    }

    async fn check(&self, check: &v1::Check) -> Result<Option<v1::CheckResult>, Error> {
        self.maintenance.checker.check(check).await.map(Some)
    }

    fn ambient(&self) -> &Arc<dyn Ambient> {
        &self.ambient
    }

    async fn get(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        call("get", pin!(Self::get(self, name, deadline))).await
    }

    async fn head(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        call("head", pin!(Self::head(self, name, deadline))).await
    }

    async fn list(&self, query: Query, deadline: Instant) -> Result<Listing, Error> {
        call("list", pin!(Self::list(self, query, deadline))).await
    }

    async fn outcome(&self, name: ObjectName, op: OpId, deadline: Instant) -> Result<OutcomeAnswer, Error> {
        call("outcome", pin!(Self::outcome(self, name, op, deadline))).await
    }

    async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> Result<Hash, Error> {
        call("write_chunk", pin!(Self::write_chunk(self, name, upload, chunk, deadline))).await
    }

    async fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error> {
        call("uploaded", pin!(Self::uploaded(self, name, upload, deadline))).await
    }

    async fn abort(&self, name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error> {
        call("abort", pin!(Self::abort(self, name, upload, deadline))).await
    }

    async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error> {
        call("read_chunk", pin!(Self::read_chunk(self, body, index, deadline))).await
    }

    async fn buckets(&self, deadline: Instant) -> Result<BTreeSet<BucketName>, Error> {
        call("buckets", pin!(Self::buckets(self, deadline))).await
    }

    async fn status(&self, with_places: bool) -> v1::StatusResponse {
        call("status", pin!(Self::status(self, with_places))).await
    }

    async fn scrub(&self, request: u64) -> Result<v1::ScrubResponse, Error> {
        call("scrub", pin!(Self::scrub(self, request))).await
    }

    async fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        call("change_layout", pin!(Self::change_layout(self, change))).await
    }

    fn replicas(&self, name: &ObjectName) -> Vec<NodeId> {
        Self::replicas(self, name)
    }

    fn topology(&self) -> Option<v1::TopologyResponse> {
        Self::topology(self)
    }

    fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error> {
        Self::check_headers(self, headers)
    }

    fn ready(&self) -> Result<(), Error> {
        Self::ready(self)
    }

    fn life(&self) -> u64 {
        Self::life(self)
    }

    fn changes(&self) -> Option<Arc<ChangeFeed>> {
        Self::changes(self)
    }

    fn feature_level(&self) -> FeatureLevel {
        self.cluster.peers.identity.gate.level()
    }

    fn cluster_id(&self) -> u64 {
        self.cluster.view().map_or(0, |view| view.layout.cluster)
    }

    fn tombstone_expiry_ms(&self) -> u64 {
        self.tombstone_expiry.as_millis() as u64
    }

    fn is_encrypted(&self) -> bool {
        self.cluster.view().is_some_and(|view| {
            view.layout
                .nodes
                .keys()
                .filter(|node| !view.is_given_up(**node))
                .all(|node| view.nodes.get(node).is_some_and(|it| it.is_encrypted))
        })
    }

    fn has_quorums(&self, is_leaving: bool) -> bool {
        let (Some(view), peers) = (self.cluster.view(), &self.cluster.peers) else { return false };
        let is_up = |node| {
            if node == peers.identity.node {
                !is_leaving
            } else {
                view.registered.contains(&node) || peers.is_reachable(node)
            }
        };
        Partition::all().all(|partition| view.quorum(partition).is_majority(is_up))
    }

    fn advertises_host(&self, host: &str) -> bool {
        let is_of =
            |url: &str| url.split(['/', ':']).nth(3).is_some_and(|own| own.eq_ignore_ascii_case(host));
        self.cluster.view().is_some_and(|view| view.nodes.values().any(|node| is_of(&node.client_url)))
    }

    fn advertises(&self, origin: &str) -> bool {
        let origins = [origin, &origin.replace("//localhost:", "//127.0.0.1:")];
        let is_of = |url: &str, origin: &str| {
            url.strip_prefix(origin).is_some_and(|path| path.is_empty() || path.starts_with('/'))
        };
        self.cluster.view().is_some_and(|view| {
            view.nodes.values().any(|node| origins.iter().any(|origin| is_of(&node.client_url, origin)))
        })
    }

    fn usage(&self) -> Option<Arc<UsageReader>> {
        (self.feature_level() >= FeatureLevel::USAGE).then(|| self.replication.usage.clone())
    }

    fn versions(&self) -> Option<Arc<VersionStore>> {
        (self.feature_level() >= FeatureLevel::USAGE).then(|| self.replication.versions.clone())
    }

    fn events(&self) -> Option<Arc<EventStore>> {
        Some(self.replication.events.clone())
    }

    fn hold(&self, body: &LargeBody) {
        self.replication.replicator.hold(body);
    }
}
