//! Makes a [`Backend`] of a program's own implementation of the released traits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::pin;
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
use node_replication::{
    ChangeFeed, EventStore, NewChunk, NewObject, OutcomeAnswer, UsageReader, VersionStore, Write,
};
use node_storage::uploads::Part;
use node_storage::{LargeBody, Proved};
use tokio::time::Instant;

use super::Operations;
use crate::backend::Backend;
use crate::backend_call::{call, kind_of};
use crate::request::object_of;

/// The backend over these operations.
pub fn backend_of(operations: impl Operations, ambient: Arc<dyn Ambient>) -> Arc<dyn Backend> {
    Arc::new(Adapter { operations, ambient })
}

struct Adapter<O> {
    operations: O,
    ambient: Arc<dyn Ambient>,
}

#[async_trait::async_trait]
impl<O: Operations> Backend for Adapter<O> {
    async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error> {
        let kind = kind_of(&write);
        let mut written = match self.operations.engine() {
            Some(engine) => engine.write(name, write, deadline),
            None => Box::pin(write_released(&self.operations, name.clone(), write, deadline)),
        };
        call(kind, written.as_mut()).await
    }

    async fn copy_chunk(
        &self,
        from: (&LargeBody, u64),
        (name, upload, index): (&ObjectName, UploadId, u64),
    ) -> Option<Hash> {
        self.operations.extensions().copy_chunk(from, name, upload, index).await
    }

    fn send_part_hashes(&self, part: &LargeBody, hashes: &PartHashes) {
        if let Some(engine) = self.operations.engine() {
            engine.send_part_hashes(part, hashes);
        }
    }

    async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash> {
        self.operations.engine()?.join(name, upload, parts).await
    }

    async fn check(&self, _: &v1::Check) -> Result<Option<v1::CheckResult>, Error> {
        Ok(None)
    }

    fn ambient(&self) -> &Arc<dyn Ambient> {
        &self.ambient
    }

    async fn get(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        call("get", pin!(self.operations.get(name, deadline))).await
    }

    async fn head(&self, name: ObjectName, deadline: Instant) -> Result<Record, Error> {
        call("head", pin!(self.operations.head(name, deadline))).await
    }

    async fn list(&self, query: Query, deadline: Instant) -> Result<Listing, Error> {
        call("list", pin!(self.operations.list(query, deadline))).await
    }

    async fn outcome(&self, name: ObjectName, op: OpId, deadline: Instant) -> Result<OutcomeAnswer, Error> {
        call("outcome", pin!(self.operations.outcome(name, op, deadline))).await
    }

    async fn write_chunk(
        &self,
        name: ObjectName,
        upload: UploadId,
        chunk: NewChunk,
        deadline: Instant,
    ) -> Result<Hash, Error> {
        call("write_chunk", pin!(self.operations.write_chunk(name, upload, chunk, deadline))).await
    }

    async fn uploaded(
        &self,
        name: ObjectName,
        upload: UploadId,
        deadline: Instant,
    ) -> Result<Vec<Range<u64>>, Error> {
        call("uploaded", pin!(self.operations.uploaded(name, upload, deadline))).await
    }

    async fn abort(&self, name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error> {
        call("abort", pin!(self.operations.abort(name, upload, deadline))).await
    }

    async fn read_chunk(&self, body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error> {
        call("read_chunk", pin!(self.operations.read_chunk(body, index, deadline))).await
    }

    async fn buckets(&self, deadline: Instant) -> Result<BTreeSet<BucketName>, Error> {
        call("buckets", pin!(self.operations.buckets(deadline))).await
    }

    async fn status(&self, with_places: bool) -> v1::StatusResponse {
        call("status", pin!(self.operations.status(with_places))).await
    }

    async fn scrub(&self, request: u64) -> Result<v1::ScrubResponse, Error> {
        call("scrub", pin!(self.operations.scrub(request))).await
    }

    async fn change_layout(
        &self,
        change: v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        call("change_layout", pin!(self.operations.change_layout(change))).await
    }

    fn replicas(&self, name: &ObjectName) -> Vec<NodeId> {
        self.operations.replicas(name)
    }

    fn topology(&self) -> Option<v1::TopologyResponse> {
        self.operations.topology()
    }

    fn check_headers(&self, headers: &BTreeMap<String, String>) -> Result<(), Error> {
        self.operations.check_headers(headers)
    }

    fn ready(&self) -> Result<(), Error> {
        self.operations.ready()
    }

    fn life(&self) -> u64 {
        self.operations.life()
    }

    fn changes(&self) -> Option<Arc<ChangeFeed>> {
        self.operations.changes()
    }

    fn feature_level(&self) -> FeatureLevel {
        self.operations.extensions().feature_level()
    }

    fn is_encrypted(&self) -> bool {
        self.operations.extensions().is_encrypted()
    }

    fn cluster_id(&self) -> u64 {
        self.operations.extensions().cluster_id()
    }

    fn tombstone_expiry_ms(&self) -> u64 {
        self.operations.extensions().tombstone_expiry_ms()
    }

    fn has_quorums(&self, is_leaving: bool) -> bool {
        self.operations.extensions().has_quorums(is_leaving)
    }

    fn advertises(&self, origin: &str) -> bool {
        self.operations.extensions().advertises(origin)
    }

    fn advertises_host(&self, host: &str) -> bool {
        self.operations.extensions().advertises_host(host)
    }

    fn usage(&self) -> Option<Arc<UsageReader>> {
        self.operations.extensions().usage()
    }

    fn versions(&self) -> Option<Arc<VersionStore>> {
        self.operations.extensions().versions()
    }

    fn events(&self) -> Option<Arc<EventStore>> {
        self.operations.extensions().events()
    }

    fn hold(&self, body: &LargeBody) {
        self.operations.extensions().hold(body);
    }
}

/// A released program's backend has one call for each kind of write.
async fn write_released(
    to: &impl Operations,
    name: ObjectName,
    write: Write,
    deadline: Instant,
) -> Result<Changed, Error> {
    if !write.is_plain() {
        return to.extensions().change(name, write.mutation, write.change, write.notice, deadline).await;
    }
    let Some(object) = write.object() else {
        return to.delete(name, write.mutation, deadline).await?.into_written();
    };
    let record = to.put(name, write.mutation, NewObject::of(object), deadline).await?;
    Ok(Changed::of(record.version, object_of(&record)?))
}
