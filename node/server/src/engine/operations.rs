//! The engine as the backend of the object and admin APIs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use holdfast_core::error::Error;
use holdfast_core::events::Notice;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, Partition, UploadId};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::Record;
use holdfast_core::versions::{Change, Changed};
use holdfast_proto::v1;
use node_env::trail::{Stage, timed};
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

    fn copy_chunk<'a>(
        &'a self,
        from: (&'a LargeBody, u64),
        name: &'a ObjectName,
        upload: UploadId,
        index: u64,
    ) -> BoxFuture<'a, Option<Hash>> {
        Box::pin(timed(Stage::Storage, "copy_chunk", async move {
            let _admitted = self.admit().ok()?;
            self.replication.replicator.copy_chunk(from, name, upload, index).await
        }))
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
    async fn check(&self, check: &v1::Check) -> Result<Option<v1::CheckResult>, Error> {
        self.maintenance.checker.check(check).await.map(Some)
    }

    async fn join(&self, name: &ObjectName, upload: UploadId, parts: &[Part]) -> Option<Hash> {
        let _admitted = self.admit().ok()?;
        timed(Stage::Storage, "join", self.replication.replicator.join(name, upload, parts)).await
    }

    async fn write(&self, name: &ObjectName, write: Write, deadline: Instant) -> Result<Changed, Error> {
        self.write(name, write, deadline).await
    }
}
