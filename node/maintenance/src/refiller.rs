//! Brings back what damage to the disk has taken from this replica.
//!
//! It cannot say any more what it accepted for the keys that it has lost, and others may have counted on it. So it has
//! the other replicas promise a new term. Once so many have that no majority is without one of them, nothing that it
//! has forgotten can become chosen any more, and all that was chosen is on one of them. What they list is written again
//! then, which brings it here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::lost::{Gap, Lost, enough, must_hear};
use holdfast_core::sometimes;
use holdfast_core::term::{ConfigVersion, Term};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView};
use node_env::Workers;
use node_replication::{LocalBlobs, Promise, Proposer, Router};
use node_storage::name_of;
use node_storage::store::Store;
use tokio::time::{Instant, sleep, timeout};

use crate::fencer::Fencer;

/// How long a replica may take for a page, or for a record.
const PATIENCE: Duration = Duration::from_secs(5);
/// Pause before the next try. As long as everybody is there, and something is missing still, it is twice as long each
/// time, up to the other: each try ends the terms of leaders.
const RETRY_EVERY: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// Others have so long after the start to be there, before anything is given up because they are not.
const ACCEPTED_AFTER: Duration = Duration::from_secs(10);
/// Records that are written again at a time.
const RENEWALS_MAX: usize = 16;

/// How far it has come.
#[derive(Default)]
struct Progress {
    /// The highest terms that other replicas have told of.
    heard: BTreeMap<Partition, Term>,
    /// Whom to ask what there is: they have promised a term above all that can have been forgotten. And by which
    /// config.
    sources: BTreeMap<Partition, (ConfigVersion, Vec<NodeId>)>,
    /// It was told that too few others can be asked.
    is_told: bool,
}

impl Progress {
    /// Drops a source that has not listed everything, as when it has lost the same keys. Returns whether enough remain. If not,
    /// the partition is fenced again, because others may be there to be asked then.
    fn do_without(&mut self, node: NodeId, partition: Partition, view: &ClusterView) -> bool {
        let Some((_, sources)) = self.sources.get_mut(&partition) else { return false };
        sources.retain(|source| *source != node);
        let is_enough = enough(sources.len(), view.layout.partition(partition).replicas.len());
        sometimes!(is_enough, "lost records are refilled without a replica that cannot list them");
        if !is_enough {
            self.sources.remove(&partition);
        }
        is_enough
    }
}

/// Restores the records that disk damage has taken from this replica.
pub(crate) struct Refiller {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) router: Arc<Router>,
    pub(crate) fencer: Arc<Fencer>,
    pub(crate) blobs: Arc<LocalBlobs>,
    pub(crate) accept_loss: Arc<AtomicBool>,
}

impl Refiller {
    /// Runs until nothing is lost.
    pub(crate) async fn run(self) {
        let mut progress = Progress::default();
        let (mut was_lost, mut pause) = (false, RETRY_EVERY);
        while let Some(lost) = self.store.lost() {
            was_lost = true;
            if self.store.failed().is_some() {
                return;
            }
            if let Some(view) = self.cluster.view() {
                let is_in_vain = self.refill_once(&view, &lost, &mut progress).await;
                Workers::did("asked peers for lost records");
                pause = if is_in_vain { (2 * pause).min(RETRY_MAX) } else { RETRY_EVERY };
            }
            sleep(pause).await;
        }
        if was_lost {
            self.accept_loss.store(false, Relaxed);
            // Where a lost record was replaced, nobody knew what bytes it had named.
            self.blobs.find_unnamed().await;
        }
    }

    /// Answers whether something is missing still though everybody was there.
    async fn refill_once(&self, view: &ClusterView, lost: &Lost, progress: &mut Progress) -> bool {
        let (held, others): (Vec<_>, Vec<_>) =
            lost.partitions.iter().partition(|partition| view.quorum(*partition).contains(self.cluster.me));
        self.leave_lost(view, others).await;
        let config = |partition: &Partition| view.layout.partition(*partition).config;
        let is_fenced = |partition: &Partition, progress: &Progress| {
            progress.sources.get(partition).is_some_and(|(of, _)| *of == config(partition))
        };
        let open: Vec<_> = held.iter().copied().filter(|partition| !is_fenced(partition, progress)).collect();
        self.fence_lost(view, lost, &open, progress).await;
        let is_all = held.iter().all(|partition| is_fenced(partition, progress));
        let fenced = held.into_iter().filter(|partition| is_fenced(partition, progress));
        // Without enough sources no leader could learn what to write again. What they have counts from now on.
        let (fenced, given_up): (Vec<_>, Vec<_>) = fenced.partition(|partition| {
            let sources = progress.sources[partition].1.len();
            enough(sources, view.layout.partition(*partition).replicas.len())
        });
        if !given_up.is_empty() {
            tracing::warn!(
                partitions = given_up.len(),
                "possible data loss: too few replicas to recover corrupt records; continuing because of \
             --accept-loss"
            );
            self.store.refilled(&given_up.into_iter().collect()).await;
        } else if is_all {
            self.store.make_room_for_lost().await;
        }
        let fenced: PartitionSet = fenced.into_iter().collect();
        if fenced.is_empty() {
            return false;
        }
        let mut asked: BTreeMap<NodeId, PartitionSet> = BTreeMap::new();
        for partition in fenced.iter() {
            for node in &progress.sources[&partition].1 {
                asked.entry(*node).or_default().insert(partition);
            }
        }
        let mut missed = BTreeSet::new();
        for (node, partitions) in &asked {
            for gap in lost.gaps() {
                if !self.refill_gap(*node, partitions, gap, &mut missed).await {
                    tracing::info!(%node, "a replica's listing of the records to repair is incomplete");
                    missed.extend(partitions.iter().filter(|one| !progress.do_without(*node, *one, view)));
                    break;
                }
            }
        }
        let keys = lost.keys().iter().map(|key| Bytes::copy_from_slice(key.as_bytes()));
        let keys = keys.filter(|key| fenced.contains(Partition::of_name(key))).collect();
        self.renew(keys, &mut missed).await;
        let is_in_vain =
            !missed.is_empty() && asked.keys().all(|node| self.cluster.peers.links.is_healthy(*node));
        // Those without sources are asked for again.
        if self.accepts_loss() {
            missed.retain(|partition| !progress.sources.contains_key(partition));
        }
        sometimes!(!missed.is_empty(), "a record that a replica has lost cannot be brought back yet");
        let is_same = |partition: &Partition| {
            let now = self.cluster.view();
            now.is_some_and(|now| now.layout.partition(*partition) == view.layout.partition(*partition))
        };
        let whole = fenced.iter().filter(|partition| !missed.contains(partition)).filter(is_same).collect();
        let whole = self.without_moved(view, whole, progress).await;
        if !whole.is_empty() {
            sometimes!("everything that damage has taken from a replica is back");
            tracing::info!(partitions = whole.iter().count(), "corrupt records repaired");
            self.store.refilled(&whole).await;
        }
        is_in_vain
    }

    /// Those of these partitions that have not moved since their sources were asked. Who has learnt of a move, and
    /// promised its config, may have given up what it held before it told that there is nothing.
    async fn without_moved(
        &self,
        view: &ClusterView,
        partitions: PartitionSet,
        progress: &mut Progress,
    ) -> PartitionSet {
        let opening = |partition| (partition, Term::opening(view.layout.partition(partition).config));
        let told = self.fencer.ask_others(view, &partitions.iter().map(opening).collect()).await;
        let (same, moved): (Vec<_>, Vec<_>) = partitions.iter().partition(|partition| {
            let config = view.layout.partition(*partition).config;
            progress.sources[partition].1.iter().all(|node| {
                let promise = told.get(node).and_then(|told| told.promises.get(partition));
                promise.is_some_and(|promise| promise.term.config == config)
            })
        });
        for partition in moved {
            sometimes!("a partition moves while others tell what a replica has lost of it");
            progress.sources.remove(&partition);
            for promise in told.values().filter_map(|told| told.promises.get(&partition)) {
                self.cluster.note_term(partition, promise.term);
            }
        }
        same.into_iter().collect()
    }

    /// Whether what nobody can tell now is given up.
    fn accepts_loss(&self) -> bool {
        self.accept_loss.load(Relaxed) && self.cluster.started.elapsed() >= ACCEPTED_AFTER
    }

    /// Of partitions that are elsewhere nothing need come back: were they to come here again, everything would be
    /// copied. But an older config's leader that has missed their move may not be followed.
    async fn leave_lost(&self, view: &ClusterView, partitions: Vec<Partition>) {
        let opening =
            |partition: &Partition| (*partition, Term::opening(view.layout.partition(*partition).config));
        let terms: Vec<_> = partitions.iter().map(opening).collect();
        if !terms.is_empty() && self.store.fence_lost(&terms).await.is_ok() {
            self.store.refilled(&partitions.into_iter().collect()).await;
        }
    }

    /// Ends the terms of all who lead these partitions: they begin new ones. From then on nothing forgotten can become
    /// chosen any more.
    async fn fence_lost(
        &self,
        view: &ClusterView,
        lost: &Lost,
        partitions: &[Partition],
        progress: &mut Progress,
    ) {
        let replicas = |partition: &Partition| &view.layout.partition(*partition).replicas;
        let is_enough = |partition: &Partition, is_one: &dyn Fn(&NodeId) -> bool| {
            let others =
                replicas(partition).iter().filter(|node| **node != self.cluster.me && is_one(node)).count();
            self.accepts_loss() || enough(others, replicas(partition).len())
        };
        let can_be =
            |partition: &&Partition| is_enough(partition, &|node| self.cluster.peers.links.is_healthy(*node));
        let (can_be, cannot): (Vec<Partition>, Vec<_>) = partitions.iter().partition(can_be);
        if !cannot.is_empty() && !std::mem::replace(&mut progress.is_told, true) {
            tracing::warn!(
                partitions = cannot.len(),
                "repair of corrupt records is waiting for enough reachable replicas"
            );
        }
        // Who has lost its own promise gives none. So it is asked first who does, for a term that deposes nobody.
        let opening = can_be.iter().map(|one| (*one, Term::opening(view.layout.partition(*one).config)));
        let told = self.fencer.ask_others(view, &opening.collect()).await;
        let has_told = |node: &NodeId, partition: &Partition| {
            told.get(node).is_some_and(|told| told.promises.contains_key(partition))
        };
        // A replica that has lost its promise too has restarted since, so it is no candidate that counts on this one's.
        let has_lost_too = |node: &NodeId, partition: &Partition| {
            let has_lost = told.get(node).is_some_and(|told| told.promise_lost.contains(*partition));
            sometimes!(has_lost, "two replicas of a partition have lost their promises");
            has_lost
        };
        let can_be = can_be.into_iter().filter(|one| is_enough(one, &|node| has_told(node, one)));
        let can_be: Vec<_> = can_be.collect();
        // Where the own promise is lost, the others' tell below which term it was: not the one that they are about to
        // give.
        for partition in can_be.iter().filter(|one| !lost.votes(**one)) {
            let place = view.layout.partition(*partition);
            let voters = view.quorum(*partition).voters().iter();
            // A node that the operator has declared lost never runs again, so it is no candidate either.
            let mut needed = voters
                .filter(|node| must_hear(place, self.cluster.me, **node) && !view.layout.is_lost(**node));
            let is_known = progress.heard.contains_key(partition);
            let is_heard = |node| has_told(node, partition) || has_lost_too(node, partition);
            if !is_known && (self.accepts_loss() || needed.all(is_heard)) {
                let promised = told.values().filter_map(|told| told.promises.get(partition));
                let highest = promised.map(|promise| promise.term).max();
                progress.heard.insert(*partition, highest.unwrap_or(Term::ZERO));
            }
        }
        let above = |partition: &Partition| {
            let (quorum, known) = (view.quorum(*partition), self.proposer.leadership(*partition).highest);
            let known = match progress.heard.get(partition) {
                Some(heard) => known.max(*heard),
                None if lost.votes(*partition) => known,
                None => return None,
            };
            if known.config > quorum.config() {
                sometimes!("a replica that has lost something has missed a layout, too");
                self.cluster.note_term(*partition, known);
                return None;
            }
            // That of the usual leader: whoever hears of the term asks there.
            let leader = quorum.voters().first().copied().unwrap_or(self.cluster.me);
            Some((*partition, known.next(quorum.config(), leader)))
        };
        let terms: BTreeMap<_, _> = can_be.iter().filter_map(above).collect();
        let promised = self.fencer.ask_others(view, &terms).await;
        let all = || promised.values().flat_map(|answer| answer.promises.values());
        for Promise { partition, term, .. } in all() {
            if terms.get(partition).is_some_and(|asked| asked != term) {
                sometimes!("a replica that has lost something hears of a higher term than it asks for");
                let heard = progress.heard.entry(*partition).or_insert(*term);
                *heard = (*term).max(*heard);
            }
        }
        // Which tombstones have gone may be lost, too.
        if !self.fencer.note_purges(all()).await {
            return;
        }
        let has_promised = |node: &NodeId, partition: &Partition| {
            let promise = promised.get(node).and_then(|answer| answer.promises.get(partition));
            promise.map(|promise| &promise.term) == terms.get(partition)
        };
        let fenced = |partition: &Partition| is_enough(partition, &|node| has_promised(node, partition));
        let own: Vec<_> =
            terms.iter().filter(|(one, _)| fenced(one)).map(|(one, term)| (*one, *term)).collect();
        if own.is_empty() || self.store.fence_lost(&own).await.is_err() {
            return;
        }
        let sources = own.iter().map(|(partition, _)| {
            let sources = replicas(partition).iter().filter(|node| has_promised(node, partition)).copied();
            (*partition, (view.layout.partition(*partition).config, sources.collect()))
        });
        progress.sources.extend(sources.collect::<Vec<_>>());
    }

    /// Has what `node` lists of a gap written again, where it is missing here. `missed`: partitions of which something
    /// still is. Answers whether it told everything.
    async fn refill_gap(
        &self,
        node: NodeId,
        partitions: &PartitionSet,
        gap: &Gap,
        missed: &mut BTreeSet<Partition>,
    ) -> bool {
        let mut after = Bytes::copy_from_slice(gap.after.as_bytes());
        loop {
            let list = v1::ListBallots {
                skip_deleted: false,
                // Whatever it is, it is not the same.
                digest: Bytes::new(),
                partitions: Bytes::copy_from_slice(partitions.as_bytes()),
                after,
                until: gap.before.clone().map(Bytes::from).unwrap_or_default(),
                // Two that have lost something would otherwise give up what either of them still has.
                despite_loss: self.accepts_loss(),
            };
            let Some(link) = self.cluster.peers.byte_links.get(node) else { return false };
            let Ok(Ok(Reply::ListBallots(page))) = timeout(PATIENCE, link.ask(Ask::ListBallots(list))).await
            else {
                return false;
            };
            self.renew(page.entries.into_iter().map(|entry| entry.key).collect(), missed).await;
            if page.reached.is_empty() {
                return true;
            }
            after = page.reached;
        }
    }

    async fn renew(&self, keys: Vec<Bytes>, missed: &mut BTreeSet<Partition>) {
        let renew = |key: Bytes| async move {
            let partition = Partition::of_name(&key);
            let Some(name) = name_of(&key) else { return (partition, false) };
            let is_here = async || self.store.read_aside(&name, false).await.is_ok();
            if !is_here().await {
                // Whatever comes of it, the next look tells.
                let _ = self.router.renew(&name, Instant::now() + PATIENCE).await;
            }
            (partition, is_here().await)
        };
        let refused = || self.store.stats().disk_full;
        let (before, all) = (refused(), keys.iter().map(|key| Partition::of_name(key)).collect::<Vec<_>>());
        let mut renewed =
            futures_util::stream::iter(keys.into_iter().map(renew)).buffer_unordered(RENEWALS_MAX);
        while let Some((partition, is_here)) = renewed.next().await {
            if !is_here {
                missed.insert(partition);
                if refused() > before && !self.accepts_loss() {
                    // The others would write the rest again for nothing.
                    return missed.extend(all);
                }
            }
        }
    }
}
