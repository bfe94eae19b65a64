//! Brings a replica's files into the form that its partitions ask for: it shrinks full copies in the background, and checks every body
//! before a move or a conversion may end.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use holdfast_core::coding::{Arrival, Coding, Replica};
use holdfast_core::ids::{ObjectName, Partition, UploadId};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::sometimes;
use node_cluster::ClusterView;
use node_env::Workers;
use node_storage::store::{Store, StoreError};
use node_storage::uploads::{FileState, UploadError};
use node_storage::{LargeBody, name_of};
use tokio::time::{Instant, sleep};

use super::backlog::Unshrunk;
use super::holder::{Files, Holder};
use super::shrinker::Shrinker;
use super::{are_all_up, replica_of};
use crate::RETRY_PAUSE_MAX;
use crate::kept::MissingVersions;
use crate::local::LocalBlobs;
use crate::repair::BlobRepair;

/// A new full copy waits this long, so that the other voters have its record. The pause doubles while nothing can be shrunk.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);
const BODIES_AT_ONCE: usize = 4;

/// Shrinks and restores the files of this replica.
pub struct Coder {
    pub(crate) holder: Arc<Holder>,
    pub(crate) repair: Arc<BlobRepair>,
}

/// What keeps a replica from having caught up.
#[derive(Default, Debug)]
pub struct Lag {
    /// The partitions with a body whose file could not be restored.
    pub partitions: PartitionSet,
    /// The versions that keys keep, and whose copies are not here.
    pub versions: Vec<MissingVersions>,
}

/// The records of some partitions that one call of the store reaches.
#[derive(Default)]
struct Page {
    bodies: Vec<LargeBody>,
    /// The keys that keep versions.
    versioned: Vec<ObjectName>,
    unreadable: PartitionSet,
    reached: Option<Bytes>,
}

impl Coder {
    /// Whether this node may have shards.
    pub fn is_in_use(&self) -> bool {
        self.blobs().files.has_shards()
    }

    /// What awaits shrinking here.
    pub fn unshrunk(&self) -> Unshrunk {
        self.blobs().backlog.unshrunk()
    }

    /// Rule 5: gives every body of these partitions the file that `view` asks for. It follows the comparison of their keys.
    pub async fn catch_up(&self, view: &ClusterView, partitions: &PartitionSet) -> Lag {
        let config = |partition| view.layout.partition(partition).config;
        let mut lag = Lag::default();
        let is_busy = |partition: &Partition| self.holder.is_storing_outside(*partition, config(*partition));
        if partitions.iter().any(|partition| is_busy(&partition)) {
            sleep(RETRY_PAUSE_MAX).await;
            lag.partitions = partitions.iter().filter(is_busy).collect();
        }
        let partitions = partitions - &lag.partitions;
        let mut next = (!partitions.is_empty()).then(Bytes::new);
        while let Some(after) = next {
            let Ok(page) = self.page(&partitions, after).await else {
                return Lag { partitions: &lag.partitions | &partitions, ..lag };
            };
            let covered = page.bodies.into_iter().map(|body| async move {
                (body.name.partition(), self.cover(&body).await && self.verify(view, &body).await)
            });
            let covered: Vec<_> =
                stream::iter(Vec::from_iter(covered)).buffer_unordered(BODIES_AT_ONCE).collect().await;
            let failed =
                covered.into_iter().filter_map(|(partition, is_covered)| (!is_covered).then_some(partition));
            lag.partitions = &(&lag.partitions | &page.unreadable) | &failed.collect();
            for key in page.versioned {
                match self.blobs().kept.missing_versions(&key).await {
                    Ok(missing) => lag.versions.extend(missing),
                    Err(_) => lag.partitions.insert(key.partition()),
                }
            }
            next = page.reached;
        }
        lag
    }

    /// Queues a body that the scrub has met, unless its files are the ones that its partition asks for.
    pub async fn review(&self, body: &LargeBody) {
        let Some(storing) = self.holder.begin(body.name.partition()) else { return };
        let Ok(files) = self.blobs().files.files_of(body).await else { return };
        let is_minimal = match storing.replica.position() {
            None => files.shard == FileState::Absent,
            position => files.copy == FileState::Absent && files.position == position,
        };
        if !is_minimal {
            self.blobs().backlog.add(body.upload, &body.name, body.size);
        }
    }

    pub(crate) fn on_layout(&self, view: &ClusterView) {
        if !view.layout.uses_coding() {
            return;
        }
        self.blobs().files.expect_shards();
        self.blobs().backlog.set_code(view.layout.code);
        let is_converting = |partition: &Partition| {
            let place = view.layout.partition(*partition);
            place.coding == Coding::Converting && place.goal().contains(&self.holder.sealer.cluster.me)
        };
        self.blobs().backlog.add_partitions(&Partition::all().filter(is_converting).collect());
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let blobs = self.blobs();
        let stored = if self.is_in_use() { blobs.backlog.load(&blobs.env).await } else { None };
        tokio::join!(blobs.backlog.keep_stored(&blobs.env, stored), self.shrink_when_due());
    }

    async fn shrink_when_due(&self) {
        let backlog = &self.blobs().backlog;
        let mut pause = PAUSE_MIN;
        while self.blobs().store.failed().is_none() {
            if backlog.is_empty() {
                backlog.added.notified().await;
                pause = PAUSE_MIN;
            }
            sleep(pause).await;
            let shrunk = backlog.queued().into_iter().map(|queued| async move {
                let is_done = self.shrink(&queued.owner, queued.upload).await;
                if is_done {
                    backlog.on_done(&queued);
                }
                is_done
            });
            let shrunk = stream::iter(shrunk).buffer_unordered(BODIES_AT_ONCE);
            let is_any_done = shrunk.fold(false, |is_any, is_done| async move { is_any || is_done }).await;
            let has_walked = self.walk().await;
            Workers::did("looked for full copies to shrink");
            pause = if is_any_done || has_walked { PAUSE_MIN } else { (2 * pause).min(PAUSE_MAX) };
        }
    }

    /// Shrinks the bodies of the unwalked partitions. Returns whether it has finished any of them.
    async fn walk(&self) -> bool {
        let backlog = &self.blobs().backlog;
        let cluster = &self.holder.sealer.cluster;
        let partitions =
            backlog.begin_walk(|at| replica_of(cluster, at).is_some_and(|replica| self.is_ready(&replica)));
        let mut unfinished = PartitionSet::default();
        let mut next = (!partitions.is_empty()).then(Bytes::new);
        while let Some(after) = next {
            sometimes!("a replica walks its partitions for full copies");
            let began = Instant::now();
            let Ok(page) = self.page(&partitions, after).await else {
                unfinished = partitions.clone();
                break;
            };
            sleep(began.elapsed()).await;
            let shrink = |body: LargeBody| async move {
                if !self.shrink(&body.name, body.upload).await {
                    backlog.add(body.upload, &body.name, body.size);
                }
            };
            stream::iter(page.bodies).for_each_concurrent(BODIES_AT_ONCE, shrink).await;
            unfinished = &unfinished | &page.unreadable;
            next = page.reached;
        }
        backlog.end_walk(&unfinished);
        !(&partitions - &backlog.unshrunk().unwalked).is_empty()
    }

    /// Whether the partition's files can reach their final form now.
    fn is_ready(&self, replica: &Replica) -> bool {
        let cluster = &self.holder.sealer.cluster;
        let is_settled = replica.place().must_catch_up().is_empty();
        !replica.quorum().contains(cluster.me) || is_settled && are_all_up(cluster, replica)
    }

    /// Returns whether nothing is left to do for this upload.
    async fn shrink(&self, owner: &ObjectName, upload: UploadId) -> bool {
        let cluster = &self.holder.sealer.cluster;
        let Ok(_claim) = self.blobs().claim_of(upload).try_write_owned() else { return false };
        let Some(replica) = replica_of(cluster, owner.partition()).filter(|it| self.is_ready(it)) else {
            return false;
        };
        if !replica.quorum().contains(cluster.me) {
            return true;
        }
        match self.blobs().named(owner, upload).await {
            Ok(Some(body)) => self.reduce(&replica, &body).await,
            Ok(None) => true,
            Err(_) => false,
        }
    }

    async fn reduce(&self, replica: &Replica, body: &LargeBody) -> bool {
        let shrinker = Shrinker { holder: &self.holder, repair: &self.repair, replica, body };
        Box::pin(shrinker.run()).await.map_err(|error| self.blobs().judged(error)).unwrap_or(false)
    }

    /// Returns whether this replica has the file that it needs of a body, or no longer names it.
    async fn cover(&self, body: &LargeBody) -> bool {
        let blobs = self.blobs();
        let _claim = blobs.claim_of(body.upload).write_owned().await;
        match blobs.named(&body.name, body.upload).await {
            Ok(named) if named.as_ref() == Some(body) => {}
            named => return named.is_ok(),
        }
        let Some(storing) = self.holder.begin(body.name.partition()) else { return false };
        let replica = &storing.replica;
        let files =
            match Box::pin(self.holder.provide(replica, body, replica.need(Arrival::Install), true)).await {
                Err(error) => Box::pin(self.repair.salvage(body, error)).await.map(|()| Files::Excess),
                provided => provided,
            };
        let Ok(files) = files.map_err(|error| blobs.judged(error)) else { return false };
        if blobs.files.is_coming(body.upload) {
            blobs.on_named(body, &body.name).await;
        }
        // The space of a shard is needed for the next full copy.
        if files == Files::Excess && !(replica.position().is_none() && self.reduce(replica, body).await) {
            blobs.backlog.add(body.upload, &body.name, body.size);
        }
        true
    }

    /// Reads a full copy before its partition gets slots, and repairs it. Another replica may otherwise shrink the last intact one.
    /// Returns whether each chunk is intact or known to be corrupt, which forbids that.
    async fn verify(&self, view: &ClusterView, body: &LargeBody) -> bool {
        let place = view.layout.partition(body.name.partition());
        if place.coding != Coding::Converting || place.next.is_some() || view.layout.code.is_none() {
            return true;
        }
        for index in 0..body.shape().chunks() {
            self.holder.sealer.pace_copy(body, index).await;
            match self.repair.check_chunk(body, index).await.1 {
                Ok(()) | Err(UploadError::Damaged(_)) => {}
                Err(UploadError::Absent) => break,
                Err(_) => return false,
            }
        }
        true
    }

    async fn page(&self, partitions: &PartitionSet, after: Bytes) -> Result<Page, StoreError> {
        let partitions = partitions.clone();
        self.blobs().store.ask_aside(move |store| read_page(store, &partitions, &after)).await?
    }

    fn blobs(&self) -> &LocalBlobs {
        &self.holder.sealer.blobs
    }
}

fn read_page(store: &Store, partitions: &PartitionSet, after: &[u8]) -> Result<Page, StoreError> {
    let ballots = store.ballots(partitions, after, None, false)?;
    let mut page = Page { reached: ballots.reached, ..Page::default() };
    for (key, _) in ballots.entries {
        let read = name_of(&key).map(|name| (store.read(&name, false), name));
        let Some((Ok(held), name)) = read else {
            page.unreadable.insert(Partition::of_name(&key));
            continue;
        };
        let Some((_, record)) = held else { continue };
        page.bodies.extend(record.object().and_then(|object| LargeBody::of(&name, object)));
        if record.versions.is_some_and(|versions| !versions.kept.is_empty()) {
            page.versioned.push(name);
        }
    }
    Ok(page)
}
