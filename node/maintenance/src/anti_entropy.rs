//! Compares what replicas hold, so that one that missed something gets it although nobody reads it, and so that who
//! asks how the cluster does is told the truth.
//!
//! A node compares digests of the partitions that it is to hold. As long as nothing is lacking, that takes a message of
//! some hundred bytes to each other node. Where a digest stays another one, those of its ranges of keys tell
//! where ([`crate::range_diff`]), and the keys there are compared as for a partition that moves here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::limit::{Limit, Period};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::Digest;
use holdfast_core::register::ranges::KeyRange;
use holdfast_core::sometimes;
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node_cluster::{Cluster, ClusterView};
use node_env::Workers;
use node_storage::store::Store;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::corruption::Corruption;
use crate::range_diff::RangeDiff;
use crate::rebalancer::Rebalancer;
use crate::record_copier::{Copied, RecordCopier, Refusals, Sources};

/// Where nothing is lacking.
const EVERY: Period = Period::of_seconds("anti-entropy round", 30, 5);
/// Where a digest was another one: whether it stays so.
const AGAIN: Period = Period::of_seconds("anti-entropy recheck", 10, 2);
/// Where something is: then twice as late each time.
const SOON_MS: Limit = Limit::new("anti-entropy pause", 100, 1000);
const SOON_MAX: Duration = Duration::from_secs(5);
/// How long a node may take for its answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// Writes under way make digests differ for moments: keys are compared when they do so often in a row.
const DIFFERENT_MAX: u8 = 3;
/// After the keys were compared it rests so many times as long: some partitions are written all the time.
const RESTS: u32 = 20;
/// No page of keys takes longer to walk over. What took longer waited, for a disk that did nothing or a peer that was
/// away: to rest for that too would leave a replica without what it missed for minutes.
const PAGE_TAKES_MAX: Duration = Duration::from_millis(100);
/// How long a comparison of keys counts where digests cannot match. The manual promises a status of at most 90 s ago.
const KEYS_COMPARED_FOR: Duration = Duration::from_secs(45);
const DIGEST_BYTES: usize = 16;

/// What is known of who holds everything.
#[derive(Default)]
struct Census {
    /// The partitions of which this node held everything when it looked last.
    complete: PartitionSet,
    /// And the other nodes, as they said last, each with the life that it was in then: what a node held before it
    /// stopped says nothing of what it has missed.
    of_others: BTreeMap<NodeId, (u64, PartitionSet)>,
    /// Those who said last that they are cut off from most others.
    cut_off: BTreeSet<NodeId>,
    /// When this node compared its digests last.
    ended: Option<Instant>,
    /// When the last look began that found each partition to lack nothing. Unlike `complete`, this has no verdict that was
    /// merely kept.
    confirmed: Vec<Option<Instant>>,
}

impl Census {
    /// A look that `began` then has found nothing to be lacking of these.
    fn confirm(&mut self, began: Instant, partitions: &PartitionSet) {
        self.confirmed.resize(Partition::COUNT.into(), None);
        partitions.iter().for_each(|partition| self.confirmed[partition.index()] = Some(began));
    }

    fn confirmed_within(&self, age: Duration) -> PartitionSet {
        let now = Instant::now();
        let recent =
            Partition::all().zip(&self.confirmed).filter(|(_, at)| at.is_some_and(|at| now - at < age));
        recent.map(|(partition, _)| partition).collect()
    }
}

/// What only the rounds themselves need.
#[derive(Default)]
struct Rounds {
    /// How often in a row the digest of a partition was not that of a majority.
    different: BTreeMap<Partition, u8>,
    /// The own digests in the last round.
    own: Box<[Digest]>,
    /// How often the keys of a partition were compared with nothing found to fetch, while it had this digest here.
    in_vain: BTreeMap<Partition, (Digest, u8)>,
    rests_until: Option<Instant>,
    /// The last comparison of keys has completed no partition: the next is in no hurry.
    is_stuck: bool,
    refusals: Refusals,
    /// When all nodes were asked last, also those that share no partition with this one.
    all_asked: Option<Instant>,
    /// What was left here of partitions that have moved away.
    left_behind: Vec<(Partition, Digest)>,
}

/// Compares this replica with the others, and fetches what it lacks.
pub(crate) struct AntiEntropy {
    cluster: Arc<Cluster>,
    store: Store,
    ranges: RangeDiff,
    copier: Arc<RecordCopier>,
    rebalancer: Arc<Rebalancer>,
    corruption: Arc<Corruption>,
    census: Mutex<Census>,
    comparing: Notify,
}

impl AntiEntropy {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        store: Store,
        ranges: RangeDiff,
        copier: Arc<RecordCopier>,
        rebalancer: Arc<Rebalancer>,
        corruption: Arc<Corruption>,
    ) -> Self {
        Self {
            census: Mutex::default(),
            comparing: Notify::default(),
            cluster,
            store,
            ranges,
            copier,
            rebalancer,
            corruption,
        }
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let soonest = Duration::from_millis(SOON_MS.get() as u64);
        let (mut rounds, mut soon) = (Rounds::default(), soonest);
        loop {
            if self.store.failed().is_some() {
                return;
            }
            let lacking = self.compare_once(&mut rounds).await;
            Workers::did("compared replicas");
            let pause = if rounds.different.is_empty() { EVERY.get() } else { AGAIN.get() };
            if lacking {
                // What waits for the rest to end need not wait for another pause.
                let rest = rounds.rests_until.and_then(|until| until.checked_duration_since(Instant::now()));
                sleep(rest.filter(|_| !rounds.is_stuck).map_or(soon, |rest| rest.clamp(soonest, soon))).await;
                soon = (2 * soon).min(SOON_MAX);
            } else if timeout(pause, self.comparing.notified()).await.is_ok() {
                soon = soonest;
                // Whatever it was, more of it may come in a moment.
                sleep(soonest).await;
            }
        }
    }

    /// Starts a round whenever damage is found: until then the other nodes report these partitions as healthy.
    pub(crate) async fn watch_damage(self: Arc<Self>) {
        let mut bodies = self.store.watch_corrupt_bodies();
        loop {
            tokio::select! {
                biased;
                _ = self.store.until_failed() => return,
                () = self.store.until_damage() => self.compare_soon(),
                _ = bodies.changed() => self.compare_soon(),
                () = self.corruption.large.found.notified() => self.compare_soon(),
            }
        }
    }

    pub(crate) fn compare_soon(&self) {
        self.comparing.notify_one();
    }

    /// The nodes that last reported being cut off from most others.
    pub(crate) fn cut_off(&self) -> BTreeSet<NodeId> {
        self.census.lock().cut_off.clone()
    }

    /// When digests were last compared.
    pub(crate) fn last_round(&self) -> Option<Instant> {
        self.census.lock().ended
    }

    /// One round. Answers whether anything is lacking here, or may be on a node that is up.
    async fn compare_once(&self, rounds: &mut Rounds) -> bool {
        let Some(view) = self.cluster.view() else { return false };
        self.store.mend_if_due();
        self.forget_missed();
        let (began, own) = (Instant::now(), self.store.digests());
        let all = rounds.all_asked.is_none_or(|at| at.elapsed() >= EVERY.get());
        if all {
            rounds.all_asked = Some(Instant::now());
        }
        let held = view.held_by(self.cluster.me);
        let others = view.layout.nodes.keys().filter(|node| **node != self.cluster.me);
        let shared = others.map(|node| (*node, &held & &view.held_by(*node)));
        // The disks of one machine share nothing, and would report each other's partitions as degraded until the next full round.
        let zone_of = |node: &NodeId| view.layout.nodes.get(node).map(|member| &member.zone);
        let shared: Vec<_> = shared
            .filter(|(node, shared)| all || !shared.is_empty() || zone_of(node) == zone_of(&self.cluster.me))
            .collect();
        let asked = shared.iter().map(async |(node, shared)| {
            let told = self.compare_with(*node, shared, &own).await;
            told.map(|told| (*node, told))
        });
        let answers: BTreeMap<NodeId, Compared> = join_all(asked).await.into_iter().flatten().collect();
        let nothing = PartitionSet::default();
        let unsure = shared.iter().fold(nothing.clone(), |unsure, (node, shared)| {
            &unsure | &(shared - answers.get(node).map_or(&nothing, |told| &told.same))
        });
        rounds.different.retain(|partition, _| unsure.contains(*partition));
        rounds.in_vain.retain(|partition, _| unsure.contains(*partition));
        let mut doubtful = BTreeMap::new();
        let incomparable = self.incomparable(&view);
        let (mut mine, mut kept) = (&held - &unsure, nothing.clone());
        for partition in unsure.iter() {
            let replicas = &view.layout.partition(partition).replicas;
            let count = |is_one: &dyn Fn(&Compared) -> bool| {
                1 + replicas.iter().filter_map(|node| answers.get(node)).filter(|told| is_one(told)).count()
            };
            // What was chosen before is on one of a majority that holds the same, and so on all of it.
            if 2 * count(&|told| told.same.contains(partition)) > replicas.len() {
                rounds.different.remove(&partition);
                rounds.in_vain.remove(&partition);
                mine.insert(partition);
                continue;
            }
            let different = rounds.different.entry(partition).or_default();
            *different = different.saturating_add(1);
            let mut is_verdict_kept = *different < DIFFERENT_MAX;
            if !is_verdict_kept && 2 * count(&|_| true) > replicas.len() {
                let answer = |node: &&NodeId| **node == self.cluster.me || answers.contains_key(node);
                doubtful.insert(partition, replicas.iter().filter(answer).copied().collect());
                // Digests of what is written all the time hardly ever match, since they are taken at different moments:
                // only its keys can tell.
                is_verdict_kept = incomparable.contains(partition)
                    || rounds.own.get(partition.index()) != Some(&own[partition.index()]);
            }
            if is_verdict_kept && self.census.lock().complete.contains(partition) {
                kept.insert(partition);
            }
        }
        self.on_confirmed(&view, began, &mine);
        mine = &mine | &kept;
        let lacks_there = shared.iter().any(|(node, _)| match answers.get(node) {
            Some(told) => {
                told.life != self.cluster.peers.life_of(*node)
                    || !(&view.held_by(*node) - &told.complete).is_empty()
            }
            // A suspected peer starts a round when it is back. Nothing would start one for a peer that only missed this question.
            None => self.cluster.peers.links.is_healthy(*node),
        });
        {
            let mut census = self.census.lock();
            census.complete = mine.clone();
            census.ended = Some(Instant::now());
            census.of_others.retain(|node, _| view.layout.nodes.contains_key(node));
            census.cut_off.retain(|node| view.layout.nodes.contains_key(node) && !answers.contains_key(node));
            census.cut_off.extend(answers.iter().filter(|(_, told)| told.cut_off).map(|(node, _)| *node));
            census
                .of_others
                .extend(answers.into_iter().map(|(node, told)| (node, (told.life, told.complete))));
        }
        let is_rested = rounds.rests_until.is_none_or(|until| Instant::now() >= until);
        if !doubtful.is_empty() && is_rested && rounds.refusals.is_over() {
            self.compare_keys(&view, doubtful, rounds, &mut mine).await;
        }
        let left_behind =
            self.rebalancer.left_behind(&view).into_iter().map(|at| (at, own[at.index()])).collect();
        rounds.own = own;
        if left_behind != rounds.left_behind {
            // It came when its partition had moved away. What cannot be read stays.
            rounds.left_behind = left_behind;
            self.rebalancer.wake();
        }
        lacks_there || !(&held - &self.complete_here(&self.census.lock())).is_empty()
    }

    /// The lately confirmed partitions of which some replica hashes its digests with another data key, as during a rotation. Their
    /// digests differ whatever they hold, so that is no reason to report them as degraded until their keys are compared again.
    fn incomparable(&self, view: &ClusterView) -> PartitionSet {
        let key_of = |node: &NodeId| view.nodes.get(node)?.data_keys.first();
        let own = key_of(&self.cluster.me);
        let others = view
            .layout
            .nodes
            .keys()
            .filter(|node| own.zip(key_of(node)).is_some_and(|(own, theirs)| own != theirs));
        let shared = others.fold(PartitionSet::default(), |shared, node| &shared | &view.held_by(*node));
        &shared & &self.census.lock().confirmed_within(KEYS_COMPARED_FOR)
    }

    /// A digest that differs once is usually a write under way, but not where this replica has refused one.
    fn forget_missed(&self) {
        let mut census = self.census.lock();
        census.complete = &census.complete - &self.corruption.large.take_missed();
    }

    async fn compare_keys(
        &self,
        view: &ClusterView,
        mut doubtful: Sources,
        rounds: &mut Rounds,
        mine: &mut PartitionSet,
    ) {
        sometimes!("replicas hold different things for long, so that their keys are compared");
        let began = Instant::now();
        // Whatever was known of them before.
        *mine = &*mine - &doubtful.keys().copied().collect();
        let before = self.store.digests();
        let times_in_vain = |rounds: &Rounds, at: Partition| match rounds.in_vain.get(&at) {
            Some((digest, times)) if *digest == before[at.index()] => *times,
            _ => 0,
        };
        // The short digests of ranges may have hidden it. Only once: else it is the others who lack something.
        let ranges = match doubtful.keys().any(|at| times_in_vain(rounds, *at) == 1) {
            true => vec![KeyRange::default()],
            false => self.ranges.differing_ranges(view, &mut doubtful).await,
        };
        let Copied { complete, pages, is_refused, .. } = self.copier.copy(view, doubtful, ranges).await;
        let ms = began.elapsed().as_millis();
        tracing::debug!(
            complete = complete.len(),
            pages,
            ms,
            "anti-entropy compared keys with other replicas"
        );
        rounds.refusals.on_fetched(is_refused);
        rounds.is_stuck = complete.is_empty();
        self.on_confirmed(view, began, &complete.iter().copied().collect());
        for partition in complete {
            rounds.different.remove(&partition);
            let digest = self.store.digest(partition);
            if digest == before[partition.index()] {
                let times = times_in_vain(rounds, partition).saturating_add(1);
                rounds.in_vain.insert(partition, (digest, times));
            }
            mine.insert(partition);
        }
        self.census.lock().complete = mine.clone();
        rounds.rests_until = Some(Instant::now() + RESTS * began.elapsed().min((pages + 1) * PAGE_TAKES_MAX));
    }

    /// A comparison that `began` then has found nothing missing in these partitions. `cluster wait` and `ok-to-stop` rely on that.
    fn on_confirmed(&self, view: &ClusterView, began: Instant, partitions: &PartitionSet) {
        self.cluster.witness().sees_confirmed(&view.layout, partitions, began.elapsed());
        self.census.lock().confirm(began, partitions);
    }

    /// `None`: it does not answer.
    async fn compare_with(&self, node: NodeId, shared: &PartitionSet, own: &[Digest]) -> Option<Compared> {
        let ask = Ask::Census(v1::Census {
            partitions: Bytes::copy_from_slice(shared.as_bytes()),
            digest: Bytes::copy_from_slice(&sum(own, shared).0.to_be_bytes()),
            damaged: self.store.has_damage() || !self.corruption.partitions().is_empty(),
            confirm_within_ms: None,
        });
        let link = self.cluster.peers.links.get(node)?;
        // Before it is asked: if it starts again meanwhile, its answer counts as that of the earlier life.
        let life = link.life();
        let reply = timeout(ANSWER_WITHIN, link.ask(ask)).await.ok()?.ok()?;
        let Reply::Census(reply) = reply else { return None };
        if self.cluster.view().is_some_and(|view| view.placement_id() != reply.placement_id) {
            // One of the two may not reach the registry, and what moves to it would never arrive.
            self.cluster.exchange_layouts(node);
        }
        let complete = PartitionSet::from_bytes(&reply.complete).ok()?;
        if reply.digests.is_empty() {
            return Some(Compared { life, same: shared.clone(), complete, cut_off: reply.cut_off });
        }
        let theirs = reply.digests.chunks(DIGEST_BYTES);
        let same = shared
            .iter()
            .zip(theirs)
            .filter(|(partition, digest)| own[partition.index()].0.to_be_bytes()[..] == **digest);
        let same = same.map(|(partition, _)| partition).collect();
        Some(Compared { life, same, complete, cut_off: reply.cut_off })
    }

    /// What a peer asks.
    pub(crate) fn on_census(&self, asked: &v1::Census) -> v1::CensusReply {
        if asked.damaged {
            self.comparing.notify_one();
        }
        let (own, view) = (self.store.digests(), self.cluster.view());
        let partitions = PartitionSet::from_bytes(&asked.partitions).unwrap_or_default();
        let mut digests = Vec::new();
        if sum(&own, &partitions).0.to_be_bytes()[..] != asked.digest[..] {
            let each = partitions.iter().flat_map(|partition| own[partition.index()].0.to_be_bytes());
            digests.extend(each);
        }
        let caught_up = view.as_ref().map(|view| self.rebalancer.has_caught_up(view)).unwrap_or_default();
        view.iter().for_each(|view| self.cluster.witness().sees_copied(&view.layout, &caught_up));
        let stuck = view.as_ref().map(|view| self.rebalancer.stuck(view)).filter(|stuck| !stuck.is_empty());
        let checked = asked.confirm_within_ms.map(|ms| self.on_check(Duration::from_millis(ms)));
        v1::CensusReply {
            layout_version: view.as_ref().map_or(0, |view| view.layout.version),
            placement_id: view.as_ref().map_or(0, |view| view.placement_id()),
            complete: Bytes::copy_from_slice(self.complete_here(&self.census.lock()).as_bytes()),
            caught_up: Bytes::copy_from_slice(caught_up.as_bytes()),
            stuck: stuck.map(|stuck| Bytes::copy_from_slice(stuck.as_bytes())).unwrap_or_default(),
            digests: digests.into(),
            full: self.store.is_full(),
            cut_off: view.is_some_and(|view| {
                !view.registered.is_empty() && !self.cluster.peers.hears_most(&view.registered)
            }),
            ..checked.unwrap_or_default()
        }
    }

    /// Whether each partition here was found to lack nothing within this time. If not, a round begins soon.
    pub(crate) fn confirm(&self, within: Duration) -> bool {
        let Some(held) = self.cluster.view().map(|view| view.held_by(self.cluster.me)) else { return false };
        let is_confirmed = (&held - &self.census.lock().confirmed_within(within)).is_empty();
        if !is_confirmed {
            self.compare_soon();
        }
        is_confirmed
    }

    /// The fields of a reply that only an operator's check asks for.
    fn on_check(&self, within: Duration) -> v1::CensusReply {
        self.confirm(within);
        // No node's absence makes an unrecoverable body worse.
        let repairable = match self.cluster.view() {
            Some(view) => self.with_corrupt_records(self.corruption.repairable_partitions(&view.layout)),
            None => self.corrupt(),
        };
        let census = self.census.lock();
        let confirmed = &(&census.complete - &repairable) & &census.confirmed_within(within);
        drop(census);
        let mut suspected = self.cluster.view().map(|view| view.known_nodes()).unwrap_or_default();
        suspected.retain(|node| !self.cluster.peers.links.is_healthy(*node));
        v1::CensusReply {
            confirmed: Some(Bytes::copy_from_slice(confirmed.as_bytes())),
            suspected: suspected.iter().map(|node| node.to_bytes().to_vec().into()).collect(),
            unix_ms: Some(self.cluster.unix_ms()),
            ..v1::CensusReply::default()
        }
    }

    /// The partitions of which each node held everything when it looked last, in the life that it is in now.
    pub(crate) fn complete_on(&self) -> BTreeMap<NodeId, PartitionSet> {
        let census = &*self.census.lock();
        let others =
            census.of_others.iter().filter(|(node, (life, _))| *life == self.cluster.peers.life_of(**node));
        let others = others.map(|(node, (_, complete))| (*node, complete.clone()));
        others.chain([(self.cluster.me, self.complete_here(census))]).collect()
    }

    /// Records are compared by their digests, which say nothing of what lies on the disk. Of that only those who read
    /// it can tell.
    fn complete_here(&self, census: &Census) -> PartitionSet {
        &census.complete - &self.corrupt()
    }

    /// The partitions with corruption that is known and not repaired yet.
    pub(crate) fn corrupt(&self) -> PartitionSet {
        self.with_corrupt_records(self.corruption.partitions())
    }

    /// Adds the partitions with corrupt or lost records to those with `damaged` bodies.
    fn with_corrupt_records(&self, damaged: PartitionSet) -> PartitionSet {
        if self.store.has_damage() {
            return Partition::all().collect();
        }
        match self.store.lost() {
            Some(lost) => &damaged | &lost.partitions,
            None => damaged,
        }
    }
}

/// What another node said.
struct Compared {
    /// Which process it was, or one before it.
    life: u64,
    /// The partitions of which it holds the very same.
    same: PartitionSet,
    /// Those of which it holds everything, as far as it knows.
    complete: PartitionSet,
    /// It does not hear from most registered nodes.
    cut_off: bool,
}

/// The digest of all that is held of some partitions.
fn sum(digests: &[Digest], partitions: &PartitionSet) -> Digest {
    partitions.iter().map(|partition| digests[partition.index()]).sum()
}
