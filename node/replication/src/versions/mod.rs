//! Old versions: the leader's [steps](reviser), and what any node reads and cleans up. The decisions are in
//! [`holdfast_core::versions`].

pub(crate) mod reviser;
mod turns;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::client::OpClock;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectKey, ObjectName, OpId, Partition, SHADOW};
use holdfast_core::limit::Limit;
use holdfast_core::listing::{Keys, Listing, Query};
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::versions::{Clock, Numbers, Versions, is_garbage};
use node_cluster::Cluster;
use node_env::Ambient;
use node_storage::store::{SCAN_ENTRIES_MAX, ScanStart, Store};
use tokio::time::Instant;

use crate::lister::Lister;
use crate::mutation::Mutation;
use crate::quorum_reader::QuorumReader;
use crate::router::Router;

/// Copies of one key that are collected at a time.
const COLLECTED_AT_ONCE: Limit = Limit::new("collected copies", 16, 1);
const LOCAL_PAGE_ROWS: Limit = Limit::new("expiry scan rows", SCAN_ENTRIES_MAX, 2);

/// The versions of the listed keys that have any.
pub type ListedVersions = BTreeMap<ObjectKey, Box<Versions>>;

/// Reads keys with their versions, and deletes copies that none needs. Needs feature level 3.
pub struct VersionStore {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) ambient: Arc<dyn Ambient>,
    pub(crate) router: Arc<Router>,
    pub(crate) reader: Arc<QuorumReader>,
    pub(crate) lister: Arc<Lister>,
    pub(crate) hints: Arc<crate::changes::hints::Hints>,
}

impl VersionStore {
    /// A key's record without its body, also if it is a tombstone. Linearizable.
    pub async fn head(&self, name: &ObjectName, deadline: Instant) -> Result<Option<Record>, Error> {
        self.reader.inspect(name, deadline).await
    }

    /// One page of keys, with their versions.
    pub async fn list(&self, query: Query, deadline: Instant) -> Result<(Listing, ListedVersions), Error> {
        self.lister.list_with_versions(query, deadline).await
    }

    /// The time by the clocks of a partition's replicas.
    pub fn clock(&self, partition: Partition) -> Clock {
        self.cluster.clock(partition)
    }

    /// What the own replica holds. It may be stale or never be chosen, so it can only suggest work.
    pub async fn local_head(&self, name: &ObjectName) -> Result<Option<Record>, Error> {
        Ok(self.store.read_aside(name, false).await?.map(|(_, record)| record))
    }

    /// Whether the own replica holds an old version of any key, which shows that the cluster keeps some.
    pub async fn holds_copies(&self) -> bool {
        let page = self
            .store
            .ask_aside(|store| store.ballots(&Partition::all().collect(), SHADOW.as_bytes(), None, true))
            .await;
        matches!(page, Ok(Ok(page)) if !page.entries.is_empty())
    }

    /// As [`Self::local_head`], for a page of the keys that this node [tends](Self::tends) and that have a version. Also answers the key after
    /// which the next page starts.
    pub async fn local_page(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: &str,
    ) -> Result<(Vec<(ObjectName, Record)>, Option<String>), Error> {
        let asked = (bucket.clone(), prefix.to_owned(), after.to_owned());
        let scan = move |store: &Store| {
            store.scan(&asked.0, &asked.1, ScanStart::After(&asked.2), LOCAL_PAGE_ROWS.get())
        };
        let page = self.store.ask_aside(scan).await??;
        let next = page.entries.last().filter(|_| !page.complete).map(|last| last.key.to_string());
        let keys = page
            .entries
            .into_iter()
            .map(|it| (ObjectName { bucket: bucket.clone(), key: it.key }, it.record));
        let is_wanted = |(name, record): &(ObjectName, Record)| {
            Keys::Versioned.include(record) && self.tends(name.partition())
        };
        Ok((keys.filter(is_wanted).collect(), next))
    }

    /// The next keys that the own replica has stored from `position` on, and the position after them. `None`: some are missing.
    pub fn written_since(&self, position: Option<u64>) -> (u64, Option<Vec<ObjectName>>) {
        self.hints.since(position)
    }

    /// As [`Self::local_page`], for these keys.
    pub async fn local_records(
        &self,
        mut names: Vec<ObjectName>,
    ) -> Result<Vec<(ObjectName, Record)>, Error> {
        names.retain(|name| self.tends(name.partition()));
        let read = move |store: &Store| {
            let mut records = Vec::new();
            for name in names {
                let record = store.read(&name, false)?.map(|(_, record)| record);
                records.extend(
                    record.filter(|record| Keys::Versioned.include(record)).map(|record| (name, record)),
                );
            }
            Ok::<_, Error>(records)
        };
        self.store.ask_aside(read).await?
    }

    /// Whether this node is the partition's first reachable replica. An idle partition may have no leader, and two nodes that
    /// both think so only repeat each other's work.
    pub fn tends(&self, partition: Partition) -> bool {
        let (me, links) = (self.cluster.me, &self.cluster.peers.links);
        self.cluster.view().is_some_and(|view| {
            view.layout
                .partition(partition)
                .replicas
                .iter()
                .find(|node| **node == me || links.is_healthy(**node))
                == Some(&me)
        })
    }

    /// Deletes the copies of those of these versions that the key does not need. `timeout` is for each.
    pub async fn collect(
        &self,
        name: &ObjectName,
        numbers: &Numbers,
        timeout: Duration,
    ) -> Result<(), Error> {
        let numbers = stream::iter(Vec::from_iter(numbers.iter()));
        let collected = numbers.map(|number| self.collect_one(name, number, Instant::now() + timeout));
        collected.buffer_unordered(COLLECTED_AT_ONCE.get()).try_collect().await
    }

    async fn collect_one(&self, name: &ObjectName, number: u64, deadline: Instant) -> Result<(), Error> {
        let side = name.side(number);
        // In this order: see `is_garbage`.
        let (copy, key) = (self.head(&side, deadline).await?, self.head(name, deadline).await?);
        let Some(copy) =
            copy.filter(|copy| copy.object().is_some_and(|it| is_garbage(number, it, key.as_ref())))
        else {
            return Ok(());
        };
        sometimes!("a copy of a version is found to be garbage");
        let (condition, mut floor) = (Condition::IfVersion(copy.version), OpId::default());
        loop {
            let mut random = [0; 10];
            self.ambient.random(&mut random);
            let op = OpClock::new().op_id(self.clock(name.partition()).stamp_unix_ms, random, floor);
            match self.router.delete(&side, Mutation { op, condition, retry: false }, deadline).await {
                Err(Error { code: Code::StaleOpId(higher), .. }) if higher > floor => floor = higher,
                Err(Error { code: Code::ConditionFailed(_), .. }) | Ok(_) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }
}
