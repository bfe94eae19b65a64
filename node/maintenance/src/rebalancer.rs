//! Copies partitions that move to this node: what it must hold before their moves may end.
//!
//! First more than half of the old replicas promise to follow no leader of an older config any more. From then on all
//! that was chosen before the move is on one of these, and all that is chosen since comes here by itself. So this node
//! compares what it holds with what they list, and fetches what it lacks ([`RecordCopier`]).
//!
//! A partition that converts to or from erasure coding is caught up with in the same way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use holdfast_core::background::Amount;
use holdfast_core::coding::Replica;
use holdfast_core::ids::{NodeId, ObjectName, Partition};
use holdfast_core::limit::Limit;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::Digest;
use holdfast_core::register::ranges::KeyRange;
use holdfast_core::sometimes;
use holdfast_core::term::{ConfigVersion, Term};
use node_cluster::{Cluster, ClusterView, Purpose};
use node_env::Workers;
use node_replication::CopyPacer;
use node_storage::name_of;
use node_storage::store::{ReplicaOp, Store};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::corruption::Corruption;
use crate::fencer::Fencer;
use crate::file_check::FileCheck;
use crate::misses::Misses;
use crate::progress::Progress;
use crate::record_copier::{RETRY_EVERY, RecordCopier, Refusals, Sources};

/// A replica that stays compares digests so often, with such pauses, before it walks over all keys: mostly they differ
/// only by a write that is under way.
const LOOKS: usize = 4;
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(30);
/// Partitions that are copied together. All keys are walked over for them; and what has arrived counts at once, also
/// when the rest is broken off.
const PARTITIONS_MAX: Limit = Limit::new("copied partitions", 128, 48);
/// Partitions whose misses are retried at a time.
const RETRIES_MAX: usize = 16;
/// Rebalancing waits for this many attempts at a repair whose sources do not answer.
const REPAIR_RETRIES_MAX: usize = 10;

/// Keys given up in one commit.
const KEYS_AT_ONCE: Limit = Limit::new("dropped keys", 32, 1);
/// So many are given up for what one costs to copy.
const KEYS_PER_COPY: u64 = 8;

/// The outcome of one pass over the arriving partitions.
#[derive(Default)]
struct Pass {
    /// The disk had no space for something.
    is_refused: bool,
    /// A repair is due, and comes before anything else.
    is_interrupted: bool,
}

/// Copies partitions that move here, and drops those that have moved away.
pub(crate) struct Rebalancer {
    cluster: Arc<Cluster>,
    store: Store,
    fencer: Arc<Fencer>,
    copier: Arc<RecordCopier>,
    pacer: Arc<CopyPacer>,
    corruption: Arc<Corruption>,
    files: FileCheck,
    /// There may be something to copy or drop.
    moving: Notify,
    progress: Mutex<Progress>,
    /// The configs in which this node holds everything of partitions that move here.
    caught_up: Mutex<BTreeMap<Partition, ConfigVersion>>,
    /// The arriving partitions whose keys were all compared in this config, with the records that could not be copied.
    missed: Mutex<BTreeMap<Partition, (ConfigVersion, Misses)>>,
}

impl Rebalancer {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        store: Store,
        fencer: Arc<Fencer>,
        copier: Arc<RecordCopier>,
        pacer: Arc<CopyPacer>,
        corruption: Arc<Corruption>,
        files: FileCheck,
    ) -> Self {
        Self {
            moving: Notify::default(),
            progress: Mutex::default(),
            caught_up: Mutex::default(),
            missed: Mutex::default(),
            cluster,
            store,
            fencer,
            copier,
            pacer,
            corruption,
            files,
        }
    }

    pub(crate) fn on_layout(&self, view: &ClusterView) {
        self.progress.lock().on_layout(&view.layout, Instant::now());
        self.wake();
    }

    pub(crate) fn wake(&self) {
        self.moving.notify_one();
    }

    /// See [`Progress::told`].
    pub(crate) fn progress(&self) -> (u32, u64) {
        self.progress.lock().told(Instant::now())
    }

    /// Goes on as long as partitions move here.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut refusals = Refusals::default();
        let mut passes = 0;
        let mut repair_retries = 0;
        loop {
            self.moving.notified().await;
            loop {
                if self.store.failed().is_some() {
                    return;
                }
                // One after the other: what is given up is never what was just copied. What cannot arrive for want of room
                // may be able to then.
                let arriving = self.arriving();
                if refusals.is_over() {
                    let pass = self.copy_once(&arriving, passes, &mut repair_retries).await;
                    refusals.on_fetched(pass.is_refused);
                    passes += 1;
                    if pass.is_interrupted {
                        sleep(RETRY_EVERY).await;
                        continue;
                    }
                }
                if self.give_up_left_behind().await && arriving.is_empty() {
                    break;
                }
                sleep(RETRY_EVERY).await;
            }
        }
    }

    /// Goes once through the arriving partitions. `repair_retries` counts the passes that were ended for the same repairs.
    async fn copy_once(&self, arriving: &[Partition], number: usize, repair_retries: &mut usize) -> Pass {
        let mut pass = Pass::default();
        let repairs = self.repairs_among(arriving);
        if repairs.is_empty() {
            *repair_retries = 0;
        }
        for some in &self.batches(arriving, &repairs, number) {
            if some.iter().any(|partition| repairs.contains(*partition)) {
                pass.is_refused |= self.catch_up(some).await;
            } else {
                let left = self.repairs_among(&self.arriving());
                let is_untried = |partition| !self.missed.lock().contains_key(&partition);
                if left.iter().any(is_untried) && *repair_retries < REPAIR_RETRIES_MAX {
                    *repair_retries += 1;
                    return Pass { is_interrupted: true, ..pass };
                }
                tokio::select! {
                    biased;
                    is_refused = self.catch_up(some) => pass.is_refused |= is_refused,
                    () = self.until_repair_beyond(&left) => {
                        *repair_retries = 0;
                        return Pass { is_interrupted: true, ..pass };
                    }
                }
            }
            Workers::did("copied partitions");
        }
        pass
    }

    /// The partitions whose moves restore redundancy.
    fn repairs_among(&self, arriving: &[Partition]) -> PartitionSet {
        let Some(view) = self.cluster.view() else { return PartitionSet::default() };
        arriving.iter().copied().filter(|partition| self.copier.is_repair(&view, *partition)).collect()
    }

    /// Ends when a degraded partition begins to move here that is not among the `known` ones. A walk for rebalancing can take
    /// hours, and is given up for it.
    async fn until_repair_beyond(&self, known: &PartitionSet) {
        loop {
            sleep(RETRY_EVERY).await;
            if !(&self.repairs_among(&self.arriving()) - known).is_empty() {
                sometimes!("rebalancing is interrupted for a repair");
                return;
            }
        }
    }

    /// The groups of partitions that this pass copies, `repairs` first. Retries are slow and mostly fail again, so a pass makes
    /// only one group of them, and that last.
    fn batches(&self, arriving: &[Partition], repairs: &PartitionSet, pass: usize) -> Vec<Vec<Partition>> {
        let Some(view) = self.cluster.view() else { return Vec::new() };
        let mut missed = self.missed.lock();
        missed.retain(|partition, (config, _)| view.layout.partition(*partition).config == *config);
        let (retried, new): (Vec<_>, Vec<_>) =
            arriving.iter().partition(|partition| missed.contains_key(partition));
        let mut retries = retried.chunks(RETRIES_MAX);
        let turn = pass % retries.len().max(1);
        let (urgent, other): (Vec<Partition>, Vec<_>) =
            new.into_iter().partition(|partition| repairs.contains(*partition));
        let new = urgent.chunks(PARTITIONS_MAX.get()).chain(other.chunks(PARTITIONS_MAX.get()));
        new.chain(retries.nth(turn)).map(<[_]>::to_vec).collect()
    }

    pub(crate) fn left_behind(&self, view: &ClusterView) -> Vec<Partition> {
        let digests = self.store.digests();
        let is_left = |partition: &Partition| {
            digests[partition.index()] != Digest::default()
                && !view.quorum(*partition).contains(self.cluster.me)
        };
        Partition::all().filter(is_left).collect()
    }

    /// Gives up all that it may. `false`: more later, once a majority of a partition's new replicas follows no older
    /// config: until then somebody who does not know of the move yet may read here.
    async fn give_up_left_behind(&self) -> bool {
        let Some(view) = self.cluster.view() else { return true };
        let left = self.left_behind(&view);
        if left.is_empty() {
            return true;
        }
        let promised = self.fencer.close_older_configs(&view, &left).await;
        let is_free = |partition: &Partition| {
            let by = promised.get(partition).map_or(0, |digests| digests.len());
            by * 2 > view.layout.partition(*partition).replicas.len()
        };
        let free: Vec<Partition> = left.iter().copied().filter(is_free).collect();
        // A registry that forgets this layout can give a partition back under a lower config. Who has given up what was
        // there must not vote on it then.
        let opening = |partition: Partition| Term::opening(view.layout.partition(partition).config);
        let own = self
            .fencer
            .promise(free.into_iter().map(|partition| (partition, opening(partition))).collect())
            .await;
        let free: PartitionSet = own.into_iter().map(|own| own.partition).collect();
        if free.is_empty() {
            return false;
        }
        let (mut after, mut keys) = (Bytes::new(), 0);
        while let Some(page) = self.copier.ballots_here(free.clone(), after, None).await {
            let forget = |(key, ballot): &(Bytes, Option<_>)| {
                let config = view.layout.partition(Partition::of_name(key)).config;
                Some(ReplicaOp::Forget { name: name_of(key)?, ballot: (*ballot)?, config })
            };
            let forgotten: Vec<_> = page.entries.iter().filter_map(forget).collect();
            keys += forgotten.len();
            for some in forgotten.chunks(KEYS_AT_ONCE.get()) {
                self.pacer
                    .pace_copy(
                        Amount { records: some.len() as u64 / KEYS_PER_COPY, bytes: 0 },
                        Purpose::Rebalancing,
                    )
                    .await;
                self.store.apply_all(some.to_vec()).await;
            }
            let Some(reached) = page.reached else { break };
            after = reached;
        }
        sometimes!(keys > 0, "a node gives up what it keeps of partitions that have moved away");
        tracing::info!(keys, "removed records of partitions that moved to other nodes");
        left.iter().all(|partition| free.contains(*partition))
    }

    /// Partitions that move here and of which this node does not hold everything yet.
    fn arriving(&self) -> Vec<Partition> {
        let Some(view) = self.cluster.view().filter(|view| !view.layout.paused) else { return Vec::new() };
        let caught_up = self.caught_up.lock();
        let is_arriving = |partition: &Partition| {
            let place = view.layout.partition(*partition);
            place.must_catch_up().contains(&self.cluster.me)
                && caught_up.get(partition) != Some(&place.config)
        };
        Partition::all().filter(is_arriving).collect()
    }

    /// The moving partitions that this node holds everything of, under that layout.
    pub(crate) fn has_caught_up(&self, view: &ClusterView) -> PartitionSet {
        if self.store.has_damage() {
            return PartitionSet::default();
        }
        let caught_up = self.caught_up.lock();
        let has = |partition: &Partition| {
            let place = view.layout.partition(*partition);
            !place.must_catch_up().is_empty() && caught_up.get(partition) == Some(&place.config)
        };
        // What moves here has arrived when the bytes of its large objects are whole, too: others remove theirs then.
        let damaged = self.corruption.holding_moves(&view.layout);
        &caught_up.keys().copied().filter(has).collect() - &damaged
    }

    /// The partitions that move here, and whose moves cannot end because of single objects: these could not be copied, or are
    /// corrupt here.
    pub(crate) fn stuck(&self, view: &ClusterView) -> PartitionSet {
        let is_current = |partition: Partition, config: ConfigVersion| {
            let place = view.layout.partition(partition);
            !place.must_catch_up().is_empty() && place.config == config
        };
        let mut stuck = PartitionSet::default();
        if view.layout.partitions.iter().all(|place| place.must_catch_up().is_empty()) {
            return stuck;
        }
        for (partition, (config, _)) in &*self.missed.lock() {
            if is_current(*partition, *config) {
                stuck.insert(*partition);
            }
        }
        for partition in self.corruption.objects().iter().map(ObjectName::partition) {
            if self.caught_up.lock().get(&partition).is_some_and(|config| is_current(partition, *config)) {
                stuck.insert(partition);
            }
        }
        stuck
    }

    /// Copies what is lacking of these partitions, as far as that is possible now. Answers whether the disk has refused
    /// some of it for lack of room.
    async fn catch_up(&self, partitions: &[Partition]) -> bool {
        let Some(view) = self.cluster.view() else { return false };
        let began = Instant::now();
        // Others may have taken the time until there was another layout.
        let still = self.arriving();
        let partitions: Vec<_> = partitions.iter().copied().filter(|one| still.contains(one)).collect();
        // From before the move it follows nobody either, though it may have had the partition then.
        let opening =
            |partition: &Partition| (*partition, Term::opening(view.layout.partition(*partition).config));
        let promised = self.fencer.promise(partitions.iter().map(opening).collect()).await;
        let partitions: Vec<_> = promised.into_iter().map(|promise| promise.partition).collect();
        let config = |partition: Partition| view.layout.partition(partition).config;
        let (mut held, mut sources) = self.sort_out(&view, partitions).await;
        let mut retried = Vec::new();
        for (partition, (walked_in, misses)) in &*self.missed.lock() {
            if let Misses::Keys(keys) = misses
                && *walked_in == config(*partition)
                && let Some(nodes) = sources.remove(partition)
            {
                retried.push((*partition, nodes, keys.clone()));
            }
        }
        let copied = sources.len();
        let mut is_refused = false;
        if copied > 0 {
            // All keys: others give up their copies on this word, which short digests are not good enough for.
            let copied = self.copier.copy(&view, sources, vec![KeyRange::default()]).await;
            let is_enough = |partition: &Partition| {
                self.is_enough(&view, *partition, |node| copied.sources[partition].contains(&node))
            };
            held.extend(copied.complete.iter().copied().filter(is_enough));
            is_refused = copied.is_refused;
            let missed = copied.missed.into_iter();
            self.missed
                .lock()
                .extend(missed.map(|(partition, misses)| (partition, (config(partition), misses))));
        }
        let retries = retried.into_iter().map(|(partition, nodes, mut keys)| {
            let view = &view;
            async move {
                sometimes!("a move retries only the records that it has missed");
                let is_refused =
                    self.copier.retry(view, &Sources::from([(partition, nodes)]), &mut keys).await;
                (partition, keys, is_refused)
            }
        });
        let mut retries = stream::iter(Vec::from_iter(retries)).buffer_unordered(RETRIES_MAX);
        while let Some((partition, keys, was_refused)) = retries.next().await {
            is_refused |= was_refused;
            if keys.is_empty() {
                // Only another walk may complete it: a missed body may have moved to another key, as an old version.
                self.missed.lock().remove(&partition);
            } else {
                self.missed.lock().insert(partition, (config(partition), Misses::Keys(keys)));
            }
        }
        let lagging = self.files.lagging(&view, &held.iter().copied().collect()).await;
        held.retain(|partition| !lagging.contains(*partition));
        self.missed
            .lock()
            .extend(lagging.iter().map(|partition| (partition, (config(partition), Misses::Many))));
        self.missed.lock().retain(|partition, _| !held.contains(partition));
        if !held.is_empty() {
            tracing::info!(
                partitions = held.len(),
                compared = copied,
                ms = began.elapsed().as_millis(),
                "rebalancing: finished copying incoming partitions"
            );
        }
        self.caught_up.lock().extend(held.into_iter().map(|partition| (partition, config(partition))));
        is_refused
    }

    /// Whether a comparison with these sources suffices. A coded partition needs every staying replica.
    fn is_enough(
        &self,
        view: &ClusterView,
        partition: Partition,
        is_source: impl Fn(NodeId) -> bool,
    ) -> bool {
        Replica::new(self.cluster.me, view.layout.partition(partition)).has_compared_enough(is_source)
    }

    /// Those of which this node holds what the old replicas do, and whom it must compare the others with. In neither:
    /// too few of them answer.
    async fn sort_out(
        &self,
        view: &ClusterView,
        mut partitions: Vec<Partition>,
    ) -> (Vec<Partition>, Sources) {
        let (mut held, mut sources) = (Vec::new(), Sources::new());
        for looks_left in (0..LOOKS).rev() {
            for (partition, digests) in
                self.fencer.close_older_configs(view, &std::mem::take(&mut partitions)).await
            {
                let replicas = &view.layout.partition(partition).replicas;
                if digests.len() * 2 <= replicas.len()
                    || !self.is_enough(view, partition, |node| digests.contains_key(&node))
                {
                    sometimes!("too few of a moving partition's replicas answer for it to be copied");
                    continue;
                }
                // The own digest last: it may have more by then, never less.
                let own = self.store.digest(partition);
                if digests.values().all(|digest| *digest == own) {
                    held.push(partition);
                } else if looks_left > 0
                    && digests.len() == replicas.len()
                    && replicas.contains(&self.cluster.me)
                {
                    partitions.push(partition);
                } else {
                    sources.insert(partition, digests.into_keys().collect());
                }
            }
            if partitions.is_empty() {
                break;
            }
            sleep(LOOK_AGAIN_AFTER).await;
        }
        (held, sources)
    }
}
