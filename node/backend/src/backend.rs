//! The one interface beneath the object API. It is a trait object, so that the APIs and the front ends compile once.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use holdfast_core::error::Error;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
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

use crate::backend_call::call;
use crate::operations::Operations;
use crate::request::object_of;

/// Declares the trait, and passes the listed calls on to those of the same name.
macro_rules! backend {
    (
        timed { $(fn $call:ident($($argument:ident: $type:ty),*) -> $answer:ty;)* }
        operations { $(fn $get:ident($($parameter:ident: $of:ty),*) -> $value:ty;)* }
        extensions { $(fn $extension:ident($($input:ident: $kind:ty),*) $(-> $output:ty)?;)* }
    ) => {
        /// Carries out calls for any caller. They are documented at [`Operations`] and [`crate::operations::Extensions`].
        #[async_trait::async_trait]
        pub trait Backend: Send + Sync {
            /// Every put, delete and change of versions. A delete of nothing errors with `NotFound`.
            async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error>;
            async fn copy_chunk(&self, from: (&LargeBody, u64), to: (&ObjectName, UploadId, u64)) -> Option<Hash>;
            /// Seals an upload made of these parts, without copying them. `None`: the caller must copy.
            async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash>;
            /// An operator's check of the cluster. `None`: this backend cannot check.
            async fn check(&self, check: &v1::Check) -> Result<Option<v1::CheckResult>, Error>;
            /// This node's clock and randomness.
            fn ambient(&self) -> &Arc<dyn Ambient>;
            $(async fn $call(&self, $($argument: $type),*) -> $answer;)*
            $(fn $get(&self, $($parameter: $of),*) -> $value;)*
            $(fn $extension(&self, $($input: $kind),*) $(-> $output)?;)*
        }

        #[async_trait::async_trait]
        impl<O: Operations> Backend for Adapter<O> {
            async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error> {
                let kind = if !write.is_plain() { "change" } else { write.object().map_or("delete", |_| "put") };
                let mut written = match self.0.engine() {
                    Some(engine) => engine.write(name, write, deadline),
                    None => Box::pin(write_released(&self.0, name.clone(), write, deadline)),
                };
                call(kind, written.as_mut()).await
            }
            async fn copy_chunk(&self, from: (&LargeBody, u64), to: (&ObjectName, UploadId, u64)) -> Option<Hash> {
                self.0.extensions().copy_chunk(from, to.0, to.1, to.2).await
            }
            async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash> {
                self.0.engine()?.join(name, upload, parts).await
            }
            async fn check(&self, check: &v1::Check) -> Result<Option<v1::CheckResult>, Error> {
                let Some(engine) = self.0.engine() else { return Ok(None) };
                engine.check(check).await
            }
            fn ambient(&self) -> &Arc<dyn Ambient> {
                &self.1
            }
            $(async fn $call(&self, $($argument: $type),*) -> $answer {
                call(stringify!($call), pin!(self.0.$call($($argument),*))).await
            })*
            $(fn $get(&self, $($parameter: $of),*) -> $value { self.0.$get($($parameter),*) })*
            $(fn $extension(&self, $($input: $kind),*) $(-> $output)? { self.0.extensions().$extension($($input),*) })*
        }
    };
}

backend! {
    timed {
        fn get(name: ObjectName, deadline: Instant) -> Result<Record, Error>;
        fn head(name: ObjectName, deadline: Instant) -> Result<Record, Error>;
        fn list(query: Query, deadline: Instant) -> Result<Listing, Error>;
        fn outcome(name: ObjectName, op: OpId, deadline: Instant) -> Result<OutcomeAnswer, Error>;
        fn write_chunk(name: ObjectName, upload: UploadId, chunk: NewChunk, deadline: Instant) -> Result<Hash, Error>;
        fn uploaded(name: ObjectName, upload: UploadId, deadline: Instant) -> Result<Vec<Range<u64>>, Error>;
        fn abort(name: ObjectName, upload: UploadId, deadline: Instant) -> Result<(), Error>;
        fn read_chunk(body: &LargeBody, index: u64, deadline: Instant) -> Result<Proved, Error>;
        fn buckets(deadline: Instant) -> Result<BTreeSet<BucketName>, Error>;
        fn status(with_places: bool) -> v1::StatusResponse;
        fn scrub(request: u64) -> Result<v1::ScrubResponse, Error>;
        fn change_layout(change: v1::ChangeLayoutRequest) -> Result<v1::ChangeLayoutResponse, Error>;
    }
    operations {
        fn replicas(name: &ObjectName) -> Vec<NodeId>;
        fn topology() -> Option<v1::TopologyResponse>;
        fn check_headers(headers: &BTreeMap<String, String>) -> Result<(), Error>;
        fn ready() -> Result<(), Error>;
        fn life() -> u64;
        fn changes() -> Option<Arc<ChangeFeed>>;
    }
    extensions {
        fn feature_level() -> FeatureLevel;
        fn is_encrypted() -> bool;
        fn cluster_id() -> u64;
        fn tombstone_expiry_ms() -> u64;
        fn has_quorums(is_leaving: bool) -> bool;
        fn advertises(origin: &str) -> bool;
        fn advertises_host(host: &str) -> bool;
        fn usage() -> Option<Arc<UsageReader>>;
        fn versions() -> Option<Arc<VersionStore>>;
        fn events() -> Option<Arc<EventStore>>;
        fn hold(body: &LargeBody);
    }
}

/// The backend over these operations.
pub fn backend_of(operations: impl Operations, ambient: Arc<dyn Ambient>) -> Arc<dyn Backend> {
    Arc::new(Adapter(operations, ambient))
}

struct Adapter<O>(O, Arc<dyn Ambient>);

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
