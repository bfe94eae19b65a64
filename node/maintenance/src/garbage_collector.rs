//! Has the tombstones of deleted keys go once they are old.
//!
//! Each leader does it for its partitions: `core::register::purge` says when it may, and why that is safe.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use holdfast_core::ids::{NodeId, ObjectName, OpId, Partition};
use holdfast_core::limit::Limit;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::{Purge, Quorum};
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::Cluster;
use node_env::{Ambient, Workers};
use node_replication::{Acceptor, Proposer};
use node_storage::storage_key;
use node_storage::store::{Store, Tombstone};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::fencer::Fencer;
use crate::led_scan::LedScan;

/// A round begins so often within the time that tombstones are kept for.
const ROUNDS: u32 = 4;
const EVERY_MIN: Duration = Duration::from_millis(500);
/// Keys in one message: what one commit of the store is held up by.
const KEYS_AT_ONCE: Limit = Limit::new("purged keys", 128, 1);
/// Partitions that are seen to at the same time.
const PARTITIONS_AT_ONCE: Limit = Limit::new("purged partitions", 8, 1);
/// How often it is tried, until a term has ended in which tombstones were written.
const TRIES: u32 = 5;
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How long a replica may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// The pause between two rounds.
pub(crate) fn period(expiry: Duration) -> Duration {
    (expiry / ROUNDS).max(EVERY_MIN)
}

/// What may go, by partition.
type Old = BTreeMap<Partition, Vec<Tombstone>>;

/// Purges old tombstones from the partitions that this node leads.
pub(crate) struct GarbageCollector {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) ambient: Arc<dyn Ambient>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) acceptor: Arc<Acceptor>,
    pub(crate) fencer: Arc<Fencer>,
}

impl GarbageCollector {
    pub(crate) async fn run(self, expiry: Duration) {
        loop {
            sleep(period(expiry)).await;
            if self.store.failed().is_some() {
                return;
            }
            self.purge_once(expiry).await;
            Workers::did("looked for expired tombstones");
        }
    }

    async fn purge_once(&self, expiry: Duration) {
        let expiry_ms = u64::try_from(expiry.as_millis()).unwrap_or(u64::MAX);
        let until = OpId::from_parts(self.ambient.unix_ms().saturating_sub(expiry_ms), [u8::MAX; 10]);
        let is_there = |node: &NodeId| *node == self.cluster.me || self.cluster.peers.links.is_healthy(*node);
        let is_possible = |quorum: &Quorum| !quorum.is_moving() && quorum.voters().iter().all(is_there);
        let page = move |store: &Store, partitions: &PartitionSet, after: &[u8]| {
            store.tombstones(partitions, after, until).map(|page| (page.entries, page.reached))
        };
        let (mut scan, mut purged) = (LedScan::new(&self.cluster, &self.proposer, &self.store), 0);
        while let Some(tombstones) = scan.next(is_possible, page).await {
            let mut old = Old::new();
            for tombstone in tombstones {
                old.entry(tombstone.name.partition()).or_default().push(tombstone);
            }
            for left in (0..TRIES).rev() {
                self.begin_terms(&old, left == 1);
                purged += self.purge(&mut old).await;
                if old.is_empty() {
                    break;
                }
                sleep(RETRY_AFTER).await;
            }
        }
        sometimes!(purged > 0, "the tombstones of keys that were deleted long ago go");
        if purged > 0 {
            tracing::info!(keys = purged, "garbage-collected expired tombstones");
        }
    }

    /// Tombstones go in a later term than they were written in. Where that still lasts, another one begins: when
    /// nothing is under way, or `at_once`.
    fn begin_terms(&self, old: &Old, at_once: bool) {
        let lasts = |(partition, tombstones): &(&Partition, &Vec<Tombstone>)| {
            let led = self.proposer.leads(**partition);
            led.is_some_and(|(term, _)| tombstones.iter().any(|tombstone| tombstone.ballot.term >= term))
        };
        let ended = old.iter().filter(lasts).map(|(partition, _)| *partition);
        self.proposer.campaign(
            ended.filter(|partition| self.proposer.end_term(*partition, at_once)).collect::<Vec<_>>(),
        );
    }

    /// Has the tombstones go where that is possible now. Those stay in `old` for which another term has just begun, or
    /// must. Answers how many went.
    async fn purge(&self, old: &mut Old) -> usize {
        old.retain(|partition, _| self.proposer.leadership(*partition).active);
        let Some(view) = self.cluster.view() else { return 0 };
        let led: BTreeMap<Partition, (Term, Arc<Quorum>)> =
            old.keys().filter_map(|partition| Some((*partition, self.proposer.leads(*partition)?))).collect();
        // Some may not have heard of the leader yet.
        let terms = led.iter().map(|(partition, (term, _))| (*partition, *term)).collect();
        self.fencer.ask_others(&view, &terms).await;
        let mut due = Vec::new();
        for (partition, (term, quorum)) in led {
            let tombstones = old.remove(&partition).unwrap_or_default();
            let (earlier, own): (Vec<_>, _) =
                tombstones.into_iter().partition(|tombstone| tombstone.ballot.term < term);
            if !own.is_empty() {
                old.insert(partition, own);
            }
            due.push(self.purge_partition(partition, term, quorum, earlier));
        }
        futures_util::stream::iter(due)
            .buffer_unordered(PARTITIONS_AT_ONCE.get())
            .fold(0, async |purged, some| purged + some)
            .await
    }

    /// As long as every voter takes part: one that has missed it would have the tombstones still, and they would be
    /// written again everywhere.
    async fn purge_partition(
        &self,
        partition: Partition,
        term: Term,
        quorum: Arc<Quorum>,
        tombstones: Vec<Tombstone>,
    ) -> usize {
        let mut purged = 0;
        for some in tombstones.chunks(KEYS_AT_ONCE.get()) {
            let forgotten = some.iter().map(|tombstone| tombstone.newest).max().unwrap_or_default();
            let purge = Purge { term, forgotten };
            let some: Vec<_> =
                some.iter().map(|tombstone| (tombstone.name.clone(), tombstone.ballot)).collect();
            let Some(lacking) = self.ask_to_purge(&quorum, partition, purge, &some, true).await else {
                break;
            };
            let held = some.into_iter().zip(0..).filter(|(_, at)| !lacking.contains(at));
            let held = held.map(|(tombstone, _)| tombstone).collect();
            let Some(held) = self.proposer.may_purge(partition, purge, held) else { break };
            if held.is_empty() {
                continue;
            }
            if self.ask_to_purge(&quorum, partition, purge, &held, false).await.is_none() {
                sometimes!("a replica does not say that it has dropped its tombstones");
                break;
            }
            purged += held.len();
        }
        purged
    }

    /// Asks every voter whether it holds these tombstones (`only_ask`), or has it drop them. Answers which of them some
    /// voter does not hold; `None`: not every voter has answered, or follows this leader.
    async fn ask_to_purge(
        &self,
        quorum: &Quorum,
        partition: Partition,
        purge: Purge,
        tombstones: &[(ObjectName, Ballot)],
        only_ask: bool,
    ) -> Option<Vec<u32>> {
        let tombstone = |(name, ballot): &(ObjectName, Ballot)| v1::purge::Tombstone {
            key: storage_key(name).into(),
            ballot: Some((*ballot).into()),
        };
        let message = v1::Purge {
            partition: u32::from(partition.number()),
            term: Some(purge.term.into()),
            forgotten: Bytes::copy_from_slice(&purge.forgotten.to_bytes()),
            tombstones: tombstones.iter().map(tombstone).collect(),
            only_ask,
        };
        let asks = quorum.voters().iter().map(async |node| {
            let reply = if *node == self.cluster.me {
                let (sender, receiver) = oneshot::channel();
                self.acceptor.on_purge(message.clone(), move |reply| drop(sender.send(reply)));
                receiver.await.ok()?
            } else {
                let link = self.cluster.peers.links.get(*node)?;
                timeout(PATIENCE, link.ask(Ask::Purge(message.clone()))).await.ok()?.ok()?
            };
            let Reply::Purge(reply) = reply else { return None };
            Some(reply.lacking)
        });
        let lacking: Option<Vec<_>> = join_all(asks).await.into_iter().collect();
        Some(lacking?.concat())
    }
}
