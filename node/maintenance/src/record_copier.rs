//! Compares this replica's keys with what others list, page by page, and fetches what it lacks: for a partition that
//! moves here, and where the census has found a difference. Where the digest of a page is theirs, nothing is listed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use holdfast_core::background::Amount;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::limit::Limit;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::{Body, Record, State};
use holdfast_core::register::Digest;
use holdfast_core::register::compare::{Lack, Listed, Told, compare};
use holdfast_core::register::ranges::KeyRange;
use holdfast_core::sometimes;
use holdfast_core::term::{Ballot, Term};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView, Purpose};
use node_replication::{Acceptor, CopyPacer, Found, NotFetched, QuorumReader, Router, copy_of, digest_of};
use node_storage::name_of;
use node_storage::store::{BODY_INSIDE_BYTES_MAX, BallotPage, ReplicaAnswer, ReplicaOp, Store, StoreError};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::body_repair::BodyRepair;
use crate::misses::Misses;

/// How long a replica may take for a page, or a record.
const PATIENCE: Duration = Duration::from_secs(5);
/// Pause before what could not be copied is tried again.
pub(crate) const RETRY_EVERY: Duration = Duration::from_millis(500);
/// Where there was no room for it, the pause is twice as long each time, up to this: every look fetches records that
/// are then refused.
const RETRY_MAX: Duration = Duration::from_secs(60);
/// What a full page of keys takes of the nodes that walk over it, beside copies. Only moves give way for it.
const PAGE_COSTS: Amount = Amount { records: 16, bytes: 0 };
/// Records on their way here at a time.
const FETCHES_MAX: Limit = Limit::new("record fetches", 16, 2);
/// How often a record that cannot be judged is looked at in a row.
const TRIES: usize = 5;

/// The replicas that a partition is copied from, of a move the old ones. More than half, this node counted where it is
/// one of them.
pub(crate) type Sources = BTreeMap<Partition, Vec<NodeId>>;

/// What became of a comparison of keys.
pub(crate) struct Copied {
    /// The partitions of which nothing is lacking any more.
    pub(crate) complete: Vec<Partition>,
    /// The replicas that have answered to the end, for each of those.
    pub(crate) sources: Sources,
    /// The partitions that were compared to the end, and lack only these records. Empty after a refusal.
    pub(crate) missed: BTreeMap<Partition, Misses>,
    /// Pages of keys that were walked over: what it cost, however long some disk or peer was waited for.
    pub(crate) pages: u32,
    /// The disk has refused a record for lack of room.
    pub(crate) is_refused: bool,
}

/// How a walk treats a record that no quorum can read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unavailable {
    /// Tries again for some seconds.
    Wait,
    /// Goes on at once. After a first miss there may be thousands, and waiting for each would stall the worker.
    Skip,
}

/// For what the disk had no room.
#[derive(Default)]
struct NoRoom {
    records: AtomicBool,
    /// Those of large objects. Small records may still fit.
    files: AtomicBool,
}

impl NoRoom {
    fn is_for_records(&self) -> bool {
        self.records.load(Ordering::Relaxed)
    }

    fn is_for_some(&self) -> bool {
        self.is_for_records() || self.files.load(Ordering::Relaxed)
    }
}

/// When records are fetched again for which there was no room.
#[derive(Default)]
pub(crate) struct Refusals {
    pause: Duration,
    until: Option<Instant>,
}

impl Refusals {
    pub(crate) fn is_over(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() >= until)
    }

    /// Records were fetched, and there was no room for one, or there was for all.
    pub(crate) fn on_fetched(&mut self, is_refused: bool) {
        if !is_refused {
            *self = Self::default();
            return;
        }
        self.pause = (2 * self.pause).clamp(RETRY_EVERY, RETRY_MAX);
        self.until = Some(Instant::now() + self.pause);
    }
}

/// Copies the records that this replica lacks.
pub(crate) struct RecordCopier {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) acceptor: Arc<Acceptor>,
    pub(crate) reader: Arc<QuorumReader>,
    pub(crate) router: Arc<Router>,
    pub(crate) pacer: Arc<CopyPacer>,
    pub(crate) bodies: Arc<BodyRepair>,
}

impl RecordCopier {
    /// Walks over the keys of the partitions within `ranges`, and fetches what this node lacks of them. Once the disk
    /// has refused a record for lack of room, only tombstones of what it holds: these give room. A record that cannot be
    /// copied keeps its partition incomplete, but does not end the walk.
    pub(crate) async fn copy(
        &self,
        view: &ClusterView,
        mut sources: Sources,
        mut ranges: Vec<KeyRange>,
    ) -> Copied {
        let no_room = &NoRoom::default();
        let mut missed = BTreeMap::<Partition, Misses>::new();
        let mut pages = 0;
        ranges.reverse();
        let mut compared = loop {
            let Some(range) = ranges.pop() else { break Vec::from_iter(sources.keys().copied()) };
            let Some(now) = self.cluster.view() else { break Vec::new() };
            // Of what damage has taken, this node cannot tell what it lacks: that comes back another way, or waits.
            let lost = self.store.lost();
            sources.retain(|partition, _| {
                if lost.as_ref().is_some_and(|lost| lost.partitions.contains(*partition)) {
                    return false;
                }
                let (place, planned) = (now.layout.partition(*partition), view.layout.partition(*partition));
                place.config == planned.config && !(now.layout.paused && place.next.is_some())
            });
            if sources.is_empty() {
                break Vec::new();
            }
            pages += 1;
            let wanted: PartitionSet = sources.keys().copied().collect();
            // What is listed from here on is not from before these.
            let purged: BTreeMap<Partition, Term> =
                wanted.iter().map(|partition| (partition, self.store.purged(partition).term)).collect();
            let purged = &purged;
            let own = self.ballots_here(wanted, range.after.clone(), range.until.clone());
            let Some(own) = own.await else { break Vec::new() };
            let told = self.ask_ballots(&mut sources, view, &range, &own).await;
            let quorum = |key: &[u8]| &**view.quorum(Partition::of_name(key));
            let (reached, lacks) = compare(self.cluster.me, &own.entries, &told, quorum);
            let lacks = lacks.into_iter().filter(|lack| sources.contains_key(&Partition::of_name(&lack.key)));
            let own_keys = &own.entries;
            let on_unavailable = if missed.is_empty() { Unavailable::Wait } else { Unavailable::Skip };
            let bring = |lack: Lack| async move {
                let partition = Partition::of_name(&lack.key);
                let is_held = || own_keys.binary_search_by(|(key, _)| key.cmp(&lack.key)).is_ok();
                if no_room.is_for_records() && !is_held() {
                    return (lack.key, false);
                }
                let is_here = self.bring(&lack, purged[&partition], no_room, on_unavailable).await;
                (lack.key, is_here)
            };
            let mut brought =
                futures_util::stream::iter(lacks.map(bring)).buffer_unordered(FETCHES_MAX.get());
            while let Some((key, is_here)) = brought.next().await {
                if !is_here {
                    missed.entry(Partition::of_name(&key)).or_default().add(&key);
                }
            }
            drop(brought);
            sometimes!(!missed.is_empty(), "a record that a replica lacks cannot be copied yet");
            if no_room.is_for_records() {
                // Only tombstones fit now, and an empty partition needs none.
                let is_empty = |partition| self.store.digest(partition) == Digest::default();
                sources.retain(|partition, _| !(missed.contains_key(partition) && is_empty(*partition)));
            }
            let Some(after) = reached.or(own.reached) else { continue };
            ranges.push(KeyRange { after, ..range });
            if let Some(first) = sources.keys().next()
                && sources.keys().all(|partition| view.layout.partition(*partition).next.is_some())
            {
                let purpose =
                    if self.is_repair(view, *first) { Purpose::Repair } else { Purpose::Rebalancing };
                self.pacer.pace_copy(PAGE_COSTS, purpose).await;
            }
        };
        let is_refused = no_room.is_for_some();
        let incomplete = Vec::from_iter(compared.extract_if(.., |partition| missed.contains_key(partition)));
        missed.retain(|partition, _| incomplete.contains(partition) && !is_refused);
        Copied { complete: compared, sources, missed, pages, is_refused }
    }

    /// Whether the move of this partition restores redundancy.
    pub(crate) fn is_repair(&self, view: &ClusterView, partition: Partition) -> bool {
        view.layout.is_repair(partition, |node| self.cluster.peers.links.is_healthy(node))
    }

    /// Copies the missed `keys` of the one partition in `sources`, and removes them. The first that fails again goes to the end,
    /// and ends this attempt: each failure takes seconds. Returns whether the disk has refused it for lack of space.
    pub(crate) async fn retry(
        &self,
        view: &ClusterView,
        sources: &Sources,
        keys: &mut VecDeque<Bytes>,
    ) -> bool {
        while let Some(key) = keys.pop_front() {
            let copied = self.copy(view, sources.clone(), vec![KeyRange::only(key.clone())]).await;
            if copied.complete.is_empty() {
                keys.push_back(key);
                return copied.is_refused;
            }
        }
        false
    }

    pub(crate) async fn ballots_here(
        &self,
        partitions: PartitionSet,
        after: Bytes,
        until: Option<Bytes>,
    ) -> Option<BallotPage> {
        self.store
            .ask_aside(move |store| store.ballots(&partitions, &after, until.as_deref(), false))
            .await
            .ok()?
            .ok()
    }

    /// What the sources hold of a range, as far as `own` reaches. Partitions of which too few answer are given up.
    async fn ask_ballots(
        &self,
        sources: &mut Sources,
        view: &ClusterView,
        range: &KeyRange,
        own: &BallotPage,
    ) -> Vec<(NodeId, Told)> {
        let asks = asked_of(sources, self.cluster.me).into_iter().map(async |(node, partitions)| {
            let list = v1::ListBallots {
                skip_deleted: false,
                digest: Bytes::copy_from_slice(
                    &digest_of(&self.store, &own.entries, &partitions).0.to_be_bytes(),
                ),
                partitions: Bytes::copy_from_slice(partitions.as_bytes()),
                after: range.after.clone(),
                until: own.reached.clone().or_else(|| range.until.clone()).unwrap_or_default(),
                despite_loss: false,
            };
            let Some(link) = self.cluster.peers.byte_links.get(node) else { return (node, None) };
            match timeout(PATIENCE, link.ask(Ask::ListBallots(list))).await {
                Ok(Ok(Reply::ListBallots(reply))) => (node, told(reply)),
                _ => (node, None),
            }
        });
        without_silent(sources, view, join_all(asks).await)
    }

    /// Gives the own replica what is chosen for a key. `known`: the last purge that was known before the look.
    /// `false`: that is not possible now.
    async fn bring(&self, lack: &Lack, known: Term, no_room: &NoRoom, on_unavailable: Unavailable) -> bool {
        let Some(name) = name_of(&lack.key) else { return false };
        let (holder, ballot) = lack.highest;
        if no_room.is_for_records() {
            let head = self.copy_from(holder, &name, ballot, false).await;
            if head.is_none_or(|head| head.object().is_some()) {
                return false;
            }
        }
        if lack.is_chosen {
            if let Some(record) = self.copy_from(holder, &name, ballot, true).await {
                return self.install(&name, ballot, record, known, no_room).await;
            }
            if let Some(is_stored) = Box::pin(self.salvage(&name, lack, known, no_room)).await {
                return is_stored;
            }
        }
        sometimes!("a record that a replica lacks is half written, or changes while it is copied");
        for _ in 0..TRIES {
            let Some(view) = self.cluster.view() else { return false };
            let quorum = view.quorum(name.partition());
            let deadline = Instant::now() + PATIENCE;
            let known = self.store.purged(name.partition()).term;
            let mut found = self.reader.quorum_read(quorum, &name, false, deadline).await;
            // A replica with a corrupt body answers only for its head.
            if matches!(found, Found::Unavailable)
                && view.layout.completes_unrecoverable(name.partition())
                && matches!(self.reader.quorum_read(quorum, &name, true, deadline).await, Found::Resolve)
            {
                found = Found::Resolve;
            }
            match found {
                Found::Chosen(Some((chosen, record))) if chosen >= ballot => {
                    return self.install(&name, chosen, record, known, no_room).await;
                }
                // What a minority holds would stay there, and each look find it again.
                Found::Chosen(_) | Found::Resolve => {
                    sometimes!("a half written record is written again, so that every replica gets it");
                    // Whatever comes of it, the next look tells.
                    let _ = self.router.renew(&name, deadline).await;
                    if Instant::now() >= deadline {
                        // Its body may be corrupt, and the rest of the walk must not wait for it five times.
                        return false;
                    }
                }
                Found::Unavailable if on_unavailable == Unavailable::Skip => return false,
                Found::Unavailable => sleep(RETRY_EVERY).await,
            }
        }
        false
    }

    async fn copy_from(
        &self,
        node: NodeId,
        name: &ObjectName,
        ballot: Ballot,
        with_body: bool,
    ) -> Option<Record> {
        let (held, record) = read_from(&self.cluster, node, name, with_body).await.ok()??;
        (held == ballot && (record.is_whole() || !with_body)).then_some(record)
    }

    /// Installs a chosen record whose holder has not sent its small body. If that is unrecoverable, zeros take its place, so that
    /// this replica can vote on the key. Like any corrupt body, they are never served, and a repair replaces them.
    async fn salvage(&self, name: &ObjectName, lack: &Lack, known: Term, no_room: &NoRoom) -> Option<bool> {
        let (holder, ballot) = lack.highest;
        let mut record = self.copy_from(holder, name, ballot, false).await?;
        if record.object()?.body() != Body::Omitted {
            return None;
        }
        let fetched = self.bodies.fetch(name, &record).await;
        let State::Object(object) = &mut record.state else { return None };
        match fetched {
            Ok(body) => object.set_body(Body::Inline(&body)),
            // A shorter body is a part of its head, and no read would compare it with its hash.
            Err(NotFetched::Unrecoverable(_)) if object.size > BODY_INSIDE_BYTES_MAX as u64 => {
                sometimes!("a record is copied without its unrecoverable body");
                object.set_placeholder();
            }
            Err(_) => return None,
        }
        Some(self.install(name, ballot, record, known, no_room).await)
    }

    async fn install(
        &self,
        name: &ObjectName,
        ballot: Ballot,
        record: Record,
        known: Term,
        no_room: &NoRoom,
    ) -> bool {
        let purpose = self.pacer.purpose_of(name.partition());
        self.pacer.pace_copy(Amount::record(record.body_len() as u64), purpose).await;
        let (sender, receiver) = oneshot::channel();
        let op = ReplicaOp::Install { name: name.clone(), ballot, record: Arc::new(record), known };
        self.acceptor.submit_record(op, move |answer| {
            let _ = sender.send(answer);
        });
        match receiver.await {
            Ok(Ok(ReplicaAnswer::Stored)) => true,
            // Of a large object it is the bytes that have no room, and the answer does not say why they are not here.
            Ok(Err(StoreError::NotWhole(_))) => {
                no_room.files.fetch_or(!self.store.has_room_for_files(), Ordering::Relaxed);
                false
            }
            Ok(Err(StoreError::DiskFull)) => {
                no_room.records.store(true, Ordering::Relaxed);
                false
            }
            _ => false,
        }
    }
}

/// What a peer holds of a key, chosen or not. Errors with the peer's code, or as unavailable.
pub(crate) async fn read_from(
    cluster: &Cluster,
    node: NodeId,
    name: &ObjectName,
    with_body: bool,
) -> Result<Option<(Ballot, Record)>, Code> {
    let read = v1::Read {
        bucket: name.bucket.as_str().to_owned(),
        key: name.key.as_str().to_owned(),
        config: u64::MAX,
        term: None,
        with_body,
    };
    let link = cluster.peers.byte_links.get(node).ok_or(Code::Unavailable)?;
    match timeout(PATIENCE, link.ask(Ask::Read(read))).await {
        Ok(Ok(Reply::Read(reply))) => copy_of(reply).map_err(|_| Code::Unavailable),
        Ok(Ok(Reply::Error(detail))) => {
            Err(Error::try_from(detail).map_or(Code::Unavailable, |error| error.code))
        }
        _ => Err(Code::Unavailable),
    }
}

/// The partitions that each other node is a source of.
pub(crate) fn asked_of(sources: &Sources, me: NodeId) -> BTreeMap<NodeId, PartitionSet> {
    let mut asked: BTreeMap<NodeId, PartitionSet> = BTreeMap::new();
    for (partition, nodes) in sources {
        nodes.iter().for_each(|node| asked.entry(*node).or_default().insert(*partition));
    }
    asked.remove(&me);
    asked
}

/// The answers that there are. Who gave none is no source any more, and partitions that have too few then are given up.
pub(crate) fn without_silent<T>(
    sources: &mut Sources,
    view: &ClusterView,
    answers: Vec<(NodeId, Option<T>)>,
) -> Vec<(NodeId, T)> {
    let mut told = Vec::new();
    for (node, answer) in answers {
        match answer {
            Some(answer) => told.push((node, answer)),
            None => sources.values_mut().for_each(|nodes| nodes.retain(|source| *source != node)),
        }
    }
    sources.retain(|partition, nodes| nodes.len() * 2 > view.layout.partition(*partition).replicas.len());
    told
}

fn told(reply: v1::ListBallotsReply) -> Option<Told> {
    if reply.same {
        return Some(Told::Same);
    }
    let entry = |entry: v1::list_ballots_reply::Entry| match entry.ballot {
        Some(ballot) => Some((entry.key, Some(Ballot::try_from(ballot).ok()?))),
        None => Some((entry.key, None)),
    };
    let entries: Option<Vec<Listed>> = reply.entries.into_iter().map(entry).collect();
    Some(Told::Holds(entries?, (!reply.reached.is_empty()).then_some(reply.reached)))
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_pause_doubles_up_to_a_minute_while_there_is_no_room() {
        let mut refusals = Refusals::default();
        assert!(refusals.is_over());
        for ms in [500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000] {
            refusals.on_fetched(true);
            advance(Duration::from_millis(ms - 1)).await;
            assert!(!refusals.is_over(), "{ms}");
            advance(Duration::from_millis(1)).await;
            assert!(refusals.is_over(), "{ms}");
        }
        refusals.on_fetched(false);
        refusals.on_fetched(true);
        advance(RETRY_EVERY).await;
        assert!(refusals.is_over(), "it begins anew once there was room");
    }
}
