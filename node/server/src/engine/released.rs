//! The released traits, for programs that pass an engine to `ObjectApi::new`. A node does not use them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use holdfast_core::error::Error;
use holdfast_core::events::Notice;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::part_hashes::PartHashes;
use holdfast_core::record::Record;
use holdfast_core::versions::{Change, Changed};
use holdfast_proto::v1;
use node_backend::backend;
use node_objects::{
    Deleted, EngineCalls, Extensions, LargeBody, Mutation, NewChunk, NewObject, Operations, OutcomeAnswer,
    Proved,
};
use node_replication::{ChangeFeed, EventStore, UsageReader, VersionStore, Write};
use node_storage::uploads::Part;
use tokio::time::Instant;

use crate::engine::Engine;

/// Each call is the engine's own method of that name.
macro_rules! delegate {
    (
        $(async fn $call:ident($($argument:ident: $type:ty),*) -> $answer:ty $($answered:block)?;)*
        $(fn $get:ident($($parameter:ident: $of:ty),*) -> $value:ty $($default:block)?;)*
    ) => {
        #[deny(unconditional_recursion)]
        impl Operations for Engine {
            $(fn $call(&self, $($argument: $type),*) -> impl Future<Output = $answer> + Send {
                Self::$call(self, $($argument),*)
            })*
            $(fn $get(&self, $($parameter: $of),*) -> $value {
                Self::$get(self, $($parameter),*)
            })*
        }
    };
}

node_objects::with_operations!(delegate);

impl Engine {
    fn engine(&self) -> Option<&dyn EngineCalls> {
        Some(self)
    }

    /// The calls that [`Operations`] lacks.
    pub fn extensions(&self) -> &dyn Extensions {
        self
    }
}

impl Extensions for Engine {
    fn feature_level(&self) -> FeatureLevel {
        backend::Backend::feature_level(self)
    }

    fn is_encrypted(&self) -> bool {
        backend::Backend::is_encrypted(self)
    }

    fn cluster_id(&self) -> u64 {
        backend::Backend::cluster_id(self)
    }

    fn tombstone_expiry_ms(&self) -> u64 {
        backend::Backend::tombstone_expiry_ms(self)
    }

    fn has_quorums(&self, is_leaving: bool) -> bool {
        backend::Backend::has_quorums(self, is_leaving)
    }

    fn advertises(&self, origin: &str) -> bool {
        backend::Backend::advertises(self, origin)
    }

    fn advertises_host(&self, host: &str) -> bool {
        backend::Backend::advertises_host(self, host)
    }

    fn usage(&self) -> Option<Arc<UsageReader>> {
        backend::Backend::usage(self)
    }

    fn versions(&self) -> Option<Arc<VersionStore>> {
        backend::Backend::versions(self)
    }

    fn events(&self) -> Option<Arc<EventStore>> {
        backend::Backend::events(self)
    }

    fn hold(&self, body: &LargeBody) {
        backend::Backend::hold(self, body);
    }

    fn copy_chunk<'a>(
        &'a self,
        from: (&'a LargeBody, u64),
        name: &'a ObjectName,
        upload: UploadId,
        index: u64,
    ) -> BoxFuture<'a, Option<Hash>> {
        backend::Backend::copy_chunk(self, from, (name, upload, index))
    }

    fn change(
        &self,
        name: ObjectName,
        mutation: Mutation,
        change: Change,
        notice: Option<Arc<Notice>>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Changed, Error>> {
        Box::pin(async move { self.write(&name, Write { mutation, change, notice }, deadline).await })
    }
}

#[async_trait::async_trait]
impl EngineCalls for Engine {
    fn send_part_hashes(&self, part: &LargeBody, hashes: &PartHashes) {
        backend::Backend::send_part_hashes(self, part, hashes);
    }

    async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash> {
        backend::Backend::join(self, name, upload, parts).await
    }

    async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error> {
        self.write(name, write, deadline).await
    }
}
