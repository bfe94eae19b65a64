//! Has the tombstones of deleted keys go once they are old.
//!
//! Each leader does it for its partitions: `core::register::purge` says when it may, and why that is safe.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::ids::{NodeId, ObjectName, OpId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::{Purge, Quorum};
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::Inner;
use crate::env::tasks;
use crate::store::{ReplicaAnswer, ReplicaOp, Tombstone, TombstonePage, name_of, storage_key};

/// A round begins so often within the time that tombstones are kept for.
const ROUNDS: u32 = 4;
const EVERY_MIN: Duration = Duration::from_millis(500);
/// After a look at some records it rests so many times as long.
const RESTS: u32 = 10;
/// Tombstones that are seen to together, about: what is kept of them in memory.
const KEYS_MAX: usize = 100_000;
/// Keys in one message: what one commit of the store is held up by.
const KEYS_AT_ONCE: usize = 128;
/// Partitions that are seen to at the same time.
const PARTITIONS_AT_ONCE: usize = 8;
/// How often it is tried, until a term has ended in which tombstones were written.
const TRIES: u32 = 5;
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How long a replica may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// What may go, by partition.
type Old = BTreeMap<Partition, Vec<Tombstone>>;

/// Keys, and the ballots of their tombstones.
pub(super) type Tombstones = Vec<(ObjectName, Ballot)>;

pub(super) async fn purge_tombstones(inner: Weak<Inner>, expiry: Duration) {
    loop {
        sleep((expiry / ROUNDS).max(EVERY_MIN)).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.store.failed().is_some() {
            return;
        }
        inner.purge_once(expiry).await;
    }
}

impl Inner {
    async fn purge_once(self: &Arc<Self>, expiry: Duration) {
        let expiry_ms = u64::try_from(expiry.as_millis()).unwrap_or(u64::MAX);
        let until = OpId::from_parts(self.env.ambient.unix_ms().saturating_sub(expiry_ms), [u8::MAX; 10]);
        let is_there = |node: &NodeId| *node == self.me || self.links.is_healthy(*node);
        let is_possible = |partition: &Partition| {
            let led = self.leads(*partition);
            led.is_some_and(|(_, quorum)| !quorum.is_moving() && quorum.voters().iter().all(is_there))
        };
        let (mut after, mut purged) = (Some(Bytes::new()), 0);
        while let Some(from) = after {
            let held = self.view().map(|view| view.held_by(self.me)).unwrap_or_default();
            let partitions: PartitionSet = held.iter().filter(is_possible).collect();
            if partitions.is_empty() {
                break;
            }
            let mut old;
            (old, after) = self.old_tombstones(&partitions, from, until).await;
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
            tracing::info!(keys = purged, "the tombstones of keys that were deleted long ago have gone");
        }
    }

    /// What the own replica holds of them after a stored key. And how far it has looked; `None`: to the end.
    async fn old_tombstones(
        &self,
        partitions: &PartitionSet,
        mut after: Bytes,
        until: OpId,
    ) -> (Old, Option<Bytes>) {
        let (mut old, mut found) = (Old::new(), 0);
        while found < KEYS_MAX {
            let began = Instant::now();
            let partitions = partitions.clone();
            let page = self.store.ask_aside(move |store| store.tombstones(&partitions, &after, until)).await;
            let Ok(Ok(TombstonePage { entries, reached })) = page else { return (old, None) };
            found += entries.len();
            for tombstone in entries {
                old.entry(tombstone.name.partition()).or_default().push(tombstone);
            }
            let Some(reached) = reached else { return (old, None) };
            after = reached;
            sleep(RESTS * began.elapsed()).await;
        }
        (old, Some(after))
    }

    /// Tombstones go in a later term than they were written in. Where that still lasts, another one begins: when
    /// nothing is under way, or `at_once`.
    fn begin_terms(self: &Arc<Self>, old: &Old, at_once: bool) {
        let lasts = |(partition, tombstones): &(&Partition, &Vec<Tombstone>)| {
            let led = self.leads(**partition);
            led.is_some_and(|(term, _)| tombstones.iter().any(|tombstone| tombstone.ballot.term >= term))
        };
        let ended = old.iter().filter(lasts).map(|(partition, _)| *partition);
        self.campaign(ended.filter(|partition| self.end_term(*partition, at_once)).collect::<Vec<_>>());
    }

    /// Has the tombstones go where that is possible now. Those stay in `old` for which another term has just begun, or
    /// must. Answers how many went.
    async fn purge(self: &Arc<Self>, old: &mut Old) -> usize {
        old.retain(|partition, _| self.leadership(*partition).active);
        let Some(view) = self.view() else { return 0 };
        let led: BTreeMap<Partition, (Term, Arc<Quorum>)> =
            old.keys().filter_map(|partition| Some((*partition, self.leads(*partition)?))).collect();
        // Some may not have heard of the leader yet.
        let terms = led.iter().map(|(partition, (term, _))| (*partition, *term)).collect();
        self.ask_others(&view, &terms).await;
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
            .buffer_unordered(PARTITIONS_AT_ONCE)
            .fold(0, async |purged, some| purged + some)
            .await
    }

    /// As long as every voter takes part: one that has missed it would have the tombstones still, and they would be
    /// written again everywhere.
    async fn purge_partition(
        self: &Arc<Self>,
        partition: Partition,
        term: Term,
        quorum: Arc<Quorum>,
        tombstones: Vec<Tombstone>,
    ) -> usize {
        let mut purged = 0;
        for some in tombstones.chunks(KEYS_AT_ONCE) {
            let forgotten = some.iter().map(|tombstone| tombstone.newest).max().unwrap_or_default();
            let purge = Purge { term, forgotten };
            let some: Vec<_> =
                some.iter().map(|tombstone| (tombstone.name.clone(), tombstone.ballot)).collect();
            let Some(lacking) = self.ask_to_purge(&quorum, partition, purge, &some, true).await else {
                break;
            };
            let held = some.into_iter().zip(0..).filter(|(_, at)| !lacking.contains(at));
            let held = held.map(|(tombstone, _)| tombstone).collect();
            let Some(held) = self.may_purge(partition, purge, held) else { break };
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
        self: &Arc<Self>,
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
            let reply = if *node == self.me {
                let (sender, receiver) = oneshot::channel();
                self.on_purge(message.clone(), move |reply| drop(sender.send(reply)));
                receiver.await.ok()?
            } else {
                let link = self.links.get(*node)?;
                timeout(PATIENCE, link.ask(Ask::Purge(message.clone()))).await.ok()?.ok()?
            };
            let Reply::Purge(reply) = reply else { return None };
            Some(reply.lacking)
        });
        let lacking: Option<Vec<_>> = join_all(asks).await.into_iter().collect();
        Some(lacking?.concat())
    }

    /// What a leader asks of this replica.
    pub(super) fn on_purge(self: &Arc<Self>, asked: v1::Purge, reply: impl FnOnce(Reply) + Send + 'static) {
        let only_ask = asked.only_ask;
        let (partition, purge, tombstones) = match purge_of(asked) {
            Ok(purge) => purge,
            Err(invalid) => return reply(Reply::Error((&Error::from(invalid)).into())),
        };
        let refused = || {
            let error = Error::new(Code::Unavailable, "this replica follows another leader");
            Reply::Error((&error).into())
        };
        if only_ask {
            let inner = self.clone();
            tasks::spawn(async move {
                let mut lacking = Vec::new();
                for ((name, tombstone), at) in tombstones.iter().zip(0..) {
                    let held = inner.store.read_aside(name, false).await;
                    if !held.is_ok_and(|held| held.is_some_and(|(held, _)| held == *tombstone)) {
                        lacking.push(at);
                    }
                }
                // Now, after the look: from here on no proposal from before these tombstones is taken.
                let is_due = purge.is_due(inner.store.promised(partition));
                reply(if is_due { Reply::Purge(v1::PurgeReply { lacking }) } else { refused() });
            });
            return;
        }
        self.submit(ReplicaOp::Purge { partition, purge, tombstones }, move |answer| {
            reply(match answer {
                Ok(ReplicaAnswer::Stored) => Reply::Purge(v1::PurgeReply::default()),
                Ok(_) => refused(),
                Err(error) => Reply::Error((&Error::from(error)).into()),
            });
        });
    }
}

fn purge_of(asked: v1::Purge) -> Result<(Partition, Purge, Tombstones), Invalid> {
    let partition = Partition::new(asked.partition)?;
    let term = asked.term.ok_or(Invalid::new("a purge without a term"))?.try_into()?;
    let tombstones = asked.tombstones.into_iter().map(|tombstone| {
        let name = name_of(&tombstone.key).filter(|name| name.partition() == partition);
        let name = name.ok_or(Invalid::new("a purge of what is no key of its partition"))?;
        let ballot = tombstone.ballot.ok_or(Invalid::new("a tombstone without a ballot"))?;
        Ok((name, ballot.try_into()?))
    });
    let purge = Purge { term, forgotten: OpId::from_slice(&asked.forgotten)? };
    Ok((partition, purge, tombstones.collect::<Result<_, Invalid>>()?))
}
