//! Chunks of large objects that are damaged on this node, or gone: known until another replica's have taken their
//! place, so that nobody is told meanwhile that all is whole.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::coding::Arrival;
use holdfast_core::ids::{ObjectName, Partition, UploadId};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use holdfast_core::sometimes;
use node_env::{Disk, Workers, checked_file, tasks};
use node_storage::LargeBody;
use node_storage::store::Store;
use node_storage::uploads::{BodyFiles, FileState, UploadError};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep};

use crate::LOOK_AGAIN;
use crate::coding::holder::{Files, Holder};
use crate::fetcher::{ChunkFetcher, NotFetched};
use crate::local::LocalBlobs;
use crate::salvage::salvage;

/// What cannot be mended is tried again after this time, and then twice as late each time, up to the other.
const AGAIN: Duration = Duration::from_millis(500);
const AGAIN_MAX: Duration = Duration::from_secs(10);
const MENDED_AT_A_TIME: usize = 4;
/// More are found again by the next who reads them.
const KNOWN_MAX: usize = 10_000;
/// For the node's next start.
const FILE: &str = "damaged.json";
const FILE_BYTES_MAX: u64 = 64 << 20;

/// An entry of [`FILE`]: bucket, key, chunk and upload. Up to 0.3.0 it has no upload, and is of the current version.
#[derive(serde::Deserialize)]
struct StoredChunk(String, String, u64, #[serde(default)] String);

/// What is known to be damaged.
#[derive(Default)]
pub struct Damage {
    chunks: Mutex<BTreeMap<(UploadId, u64), CorruptChunk>>,
    /// There is something that could not be mended at once.
    remains: Notify,
}

struct CorruptChunk {
    body: LargeBody,
    /// How the last attempt to fetch it ended.
    fetched: NotFetched,
}

impl Damage {
    /// Whether it is news.
    fn add(&self, body: &LargeBody, index: u64) -> bool {
        let mut chunks = self.chunks.lock();
        let is_news = chunks.len() < KNOWN_MAX && !chunks.contains_key(&(body.upload, index));
        if is_news {
            let chunk = CorruptChunk { body: body.clone(), fetched: NotFetched::ForNow };
            chunks.insert((body.upload, index), chunk);
        }
        is_news
    }

    fn contains(&self, upload: UploadId, index: u64) -> bool {
        self.chunks.lock().contains_key(&(upload, index))
    }

    /// Whether any chunk of this upload waits for repair.
    pub(crate) fn has_upload(&self, upload: UploadId) -> bool {
        self.chunks.lock().range((upload, 0)..=(upload, u64::MAX)).next().is_some()
    }

    /// Each corrupt body, with its corrupt chunks.
    fn by_upload(&self) -> Vec<(LargeBody, Vec<u64>)> {
        let mut bodies: Vec<(LargeBody, Vec<u64>)> = Vec::new();
        for ((upload, index), chunk) in &*self.chunks.lock() {
            match bodies.last_mut().filter(|(body, _)| body.upload == *upload) {
                Some((_, indexes)) => indexes.push(*index),
                None => bodies.push((chunk.body.clone(), vec![*index])),
            }
        }
        bodies
    }

    /// Whether some chunk of this upload was unrecoverable at the last attempt to repair it.
    pub fn is_unrecoverable(&self, upload: UploadId) -> bool {
        let chunks = self.chunks.lock();
        chunks.range((upload, 0)..=(upload, u64::MAX)).any(|(_, chunk)| chunk.fetched != NotFetched::ForNow)
    }

    fn on_not_fetched(&self, upload: UploadId, index: u64, why: NotFetched) {
        self.chunks.lock().entry((upload, index)).and_modify(|chunk| chunk.fetched = why);
    }

    /// Of one upload nothing is damaged any more.
    fn forget(&self, upload: UploadId) {
        self.chunks.lock().retain(|(damaged, _), _| *damaged != upload);
    }

    /// Whether no chunk waits for repair.
    pub fn is_nothing(&self) -> bool {
        self.chunks.lock().is_empty()
    }

    /// The objects that have such chunks.
    pub fn objects(&self) -> BTreeSet<ObjectName> {
        self.chunks.lock().values().map(|chunk| chunk.body.name.clone()).collect()
    }

    /// The partitions that lack something here.
    pub fn partitions(&self) -> PartitionSet {
        self.chunks.lock().values().map(|chunk| chunk.body.name.partition()).collect()
    }

    /// The partitions with a corrupt chunk that a voter of this layout may still supply.
    pub fn repairable_partitions(&self, layout: &Layout) -> PartitionSet {
        let repairable = |chunk: &CorruptChunk| {
            let partition = chunk.body.name.partition();
            (chunk.fetched != NotFetched::Unrecoverable(layout.partition(partition).config))
                .then_some(partition)
        };
        self.chunks.lock().values().filter_map(repairable).collect()
    }
}

/// Tracks damaged chunks, and replaces them from other replicas.
pub struct BlobRepair {
    disk: Arc<dyn Disk>,
    store: Store,
    blobs: Arc<LocalBlobs>,
    holder: Arc<Holder>,
    fetcher: Arc<ChunkFetcher>,
    repairs: Arc<Semaphore>,
    /// The chunks that wait for repair.
    pub damage: Damage,
    /// The partitions in which this replica has refused a proposal for lack of its body.
    missed: Mutex<PartitionSet>,
    /// New damage was found, or a body was missed.
    pub found: Notify,
}

impl BlobRepair {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        store: Store,
        blobs: Arc<LocalBlobs>,
        holder: Arc<Holder>,
        fetcher: Arc<ChunkFetcher>,
        repairs: Arc<Semaphore>,
    ) -> Self {
        Self {
            damage: Damage::default(),
            missed: Mutex::default(),
            found: Notify::default(),
            disk,
            store,
            blobs,
            holder,
            fetcher,
            repairs,
        }
    }

    /// Mends what could not be mended when it was found, in this life or an earlier one.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut kept = self.load_damage().await;
        loop {
            let (mut pause, mut looked) = (AGAIN, None);
            loop {
                if self.store.failed().is_some() {
                    return;
                }
                let known = self.damage.by_upload();
                let looks = looked.is_none_or(|at: Instant| at.elapsed() >= LOOK_AGAIN.get());
                if looks {
                    looked = Some(Instant::now());
                }
                // The chunks of one upload go in turn, since each needs its claim.
                let mend = |(body, indexes): (LargeBody, Vec<u64>)| {
                    let this = self.clone();
                    async move {
                        let mut is_any = false;
                        for index in indexes {
                            is_any |= this.damage.contains(body.upload, index)
                                && this.mend_chunk(&body, index, looks).await;
                        }
                        is_any
                    }
                };
                let mends = stream::iter(known).map(mend).buffer_unordered(MENDED_AT_A_TIME);
                let is_any = mends.fold(false, async |any, one| any | one).await;
                self.keep_damage(&mut kept).await;
                if kept.is_empty() && self.damage.is_nothing() {
                    break;
                }
                Workers::did("tried to repair corrupt chunks");
                pause = if is_any { AGAIN } else { (2 * pause).min(AGAIN_MAX) };
                sleep(pause).await;
            }
            self.damage.remains.notified().await;
        }
    }

    /// Reads a chunk that nobody asks for, and mends it if it is damaged. Answers how long the disk took, and what it
    /// gave before anything was mended.
    pub async fn check_chunk(
        self: &Arc<Self>,
        body: &LargeBody,
        index: u64,
    ) -> (Duration, Result<(), UploadError>) {
        let began = Instant::now();
        let read = self.blobs.files.check(body, index).await;
        let took = began.elapsed();
        match &read {
            Ok(()) => {}
            Err(error @ (UploadError::Absent | UploadError::Damaged(_))) => {
                if self.blobs.names(body).await {
                    sometimes!("a scrub finds damaged bytes");
                    self.note_damage(body, index, error);
                    if !self.mend_chunk(body, index, false).await {
                        self.damage.remains.notify_one();
                    }
                }
            }
            Err(error) => drop(self.blobs.judged(error.clone())),
        }
        (took, read)
    }

    /// The same for what the file says of its owner and its slot. Answers whether that is known to be right now.
    pub async fn check_end(&self, body: &LargeBody) -> bool {
        let _claim = self.blobs.claim_of(body.upload).write_owned().await;
        if !self.blobs.names(body).await {
            return false;
        }
        if self.lacks_own_file(body).await {
            self.note_damage(body, 0, &UploadError::Absent);
            self.damage.remains.notify_one();
            return false;
        }
        let checked = self.blobs.files.mend_end(body).await.map_err(|error| self.blobs.judged(error));
        sometimes!(matches!(checked, Ok(true)), "a scrub mends what says whose an upload's bytes are");
        checked.is_ok()
    }

    /// Whether it is known that no record of the own replica names these bytes any more.
    pub async fn is_replaced(&self, body: &LargeBody) -> bool {
        self.blobs.named(&body.name, body.upload).await.is_ok_and(|named| named.as_ref() != Some(body))
    }

    pub(crate) fn on_missed(&self, partition: Partition) {
        self.missed.lock().insert(partition);
        self.found.notify_one();
    }

    /// The partitions that have missed a body since the last call. They are not complete here until a comparison says so.
    pub fn take_missed(&self) -> PartitionSet {
        std::mem::take(&mut self.missed.lock())
    }

    /// Somebody has asked for a chunk that is damaged here.
    pub(crate) fn on_damaged(self: &Arc<Self>, body: LargeBody, index: u64, error: &UploadError) {
        if !self.note_damage(&body, index, error) {
            return;
        }
        let Ok(permit) = self.repairs.clone().try_acquire_owned() else {
            return self.damage.remains.notify_one();
        };
        let this = self.clone();
        tasks::spawn(async move {
            if !this.mend_chunk(&body, index, false).await {
                this.damage.remains.notify_one();
            }
            drop(permit);
        });
    }

    /// Copies what is left of a body whose copy has failed with `error`, and tracks the missing chunks as corrupt.
    pub(crate) async fn salvage(&self, body: &LargeBody, error: UploadError) -> Result<(), UploadError> {
        if self.damage.chunks.lock().len() >= KNOWN_MAX {
            // An untracked gap would let its partition count as intact.
            return Err(error);
        }
        let unrecoverable = salvage(&self.holder.sealer, body, error).await?;
        self.damage.forget(body.upload);
        for &index in &unrecoverable {
            self.damage.add(body, index);
        }
        tracing::error!(name = %body.name, chunks = unrecoverable.len(), "copied a large object without the chunks that are corrupt on every replica");
        self.found.notify_one();
        self.damage.remains.notify_one();
        Ok(())
    }

    /// Whether it is news.
    fn note_damage(&self, body: &LargeBody, index: u64, error: &UploadError) -> bool {
        self.blobs.files.forget_part_hashes(body.upload);
        let is_news = self.damage.add(body, index);
        if is_news {
            sometimes!("a replica finds its own bytes of a large object damaged");
            self.store.count_damage();
            tracing::error!(name = %body.name, chunk = index, %error, "a large object is corrupt: repairing it from other replicas");
            // The others are told.
            self.found.notify_one();
        }
        is_news
    }

    /// Replaces a chunk that is damaged here by another replica's. `looks`: where nobody has it, the own one is read
    /// again. Answers whether nothing is wrong with it any more.
    async fn mend_chunk(self: &Arc<Self>, body: &LargeBody, index: u64, looks: bool) -> bool {
        // Whoever has it may be restoring the whole file.
        let Ok(_claim) = self.blobs.claim_of(body.upload).try_write_owned() else { return false };
        match self.blobs.named(&body.name, body.upload).await {
            Ok(named) if named.as_ref() == Some(body) => {}
            Ok(_) => {
                self.damage.forget(body.upload);
                return true;
            }
            Err(_) => return false,
        }
        let fetched = self.fetcher.fetch_chunk(body, index, true, Duration::ZERO).await;
        self.damage.on_not_fetched(
            body.upload,
            index,
            fetched.as_ref().err().copied().unwrap_or(NotFetched::ForNow),
        );
        if let Ok(good) = fetched {
            let mended = match self.blobs.files.mend(body, index, good).await {
                // A shard of another slot counts as nothing.
                Ok(()) if self.lacks_own_file(body).await => self.restore(body).await,
                // The file itself is gone, or a part of it.
                Err(UploadError::Absent) => self.restore(body).await,
                mended => mended,
            };
            if let Err(error) = mended {
                drop(self.blobs.judged(error));
                return false;
            }
            sometimes!("a damaged chunk is replaced by another replica's");
        } else if !looks || self.blobs.files.check(body, index).await.is_err() {
            return false;
        }
        self.damage.chunks.lock().remove(&(body.upload, index));
        true
    }

    /// Copies the whole file of a named body.
    async fn restore(&self, body: &LargeBody) -> Result<(), UploadError> {
        match Box::pin(self.restore_form(body)).await {
            Ok(()) => self.damage.forget(body.upload),
            Err(error) => self.salvage(body, error).await?,
        }
        self.blobs.on_named(body, &body.name).await;
        Ok(())
    }

    /// The lost file may have been a full copy that others rely on. So a shard is enough only if every voter holds its own.
    async fn restore_form(&self, body: &LargeBody) -> Result<(), UploadError> {
        let Some(storing) = self.holder.begin(body.name.partition()) else {
            return self.holder.sealer.restore(body, true).await;
        };
        let replica = &storing.replica;
        for arrival in [Arrival::Install, Arrival::Proposal(replica.quorum().config())] {
            if self.holder.provide(replica, body, replica.need(arrival), true).await? == Files::Excess {
                self.blobs.backlog.add(body.upload, &body.name, body.size);
            }
        }
        Ok(())
    }

    /// Whether the partition asks for another file than the one that is here. A move or a conversion restores that in its own time.
    async fn lacks_own_file(&self, body: &LargeBody) -> bool {
        let Some(storing) = self.holder.begin(body.name.partition()) else { return false };
        let replica = &storing.replica;
        let is_settled = replica.place().must_catch_up().is_empty()
            && replica.quorum().contains(self.holder.sealer.cluster.me);
        let is_other = |files: BodyFiles| {
            files.copy != FileState::Sealed
                && (files.position.is_none() || files.position != replica.position())
        };
        is_settled && self.blobs.files.files_of(body).await.is_ok_and(is_other)
    }

    /// What an earlier life could not mend. Answers the file's text.
    async fn load_damage(&self) -> String {
        let disk = self.disk.clone();
        let text = self.store.ask_aside(move |_| checked_file::read(&*disk, FILE, FILE_BYTES_MAX)).await;
        // Best effort: without it the next scrub finds the same.
        let text = text.ok().and_then(Result::ok).flatten().unwrap_or_default();
        let known: Vec<StoredChunk> = serde_json::from_str(&text).unwrap_or_default();
        for StoredChunk(bucket, key, index, upload) in known {
            let Ok(name) = ObjectName::new(&bucket, &key) else { continue };
            let body = match upload.parse() {
                Ok(upload) => self.blobs.named(&name, upload).await,
                Err(_) => self.blobs.body_of(&name).await,
            };
            if let Ok(Some(body)) = body
                && index < body.shape().chunks()
            {
                self.damage.add(&body, index);
            }
        }
        text
    }

    /// Writes down what is known, if that is not `kept`.
    async fn keep_damage(&self, kept: &mut String) {
        let text = {
            let chunks = self.damage.chunks.lock();
            let known: Vec<_> = chunks
                .iter()
                .map(|((upload, index), chunk)| {
                    let ObjectName { bucket, key } = &chunk.body.name;
                    // Only a folder with bins is never read by an older release.
                    if self.blobs.files.is_binned() {
                        serde_json::json!([bucket.as_str(), key.as_str(), index, upload.to_string()])
                    } else {
                        serde_json::json!([bucket.as_str(), key.as_str(), index])
                    }
                })
                .collect();
            if known.is_empty() { String::new() } else { serde_json::to_string(&known).expect("it is text") }
        };
        if text != *kept {
            let (disk, written) = (self.disk.clone(), text.clone());
            match self.store.ask_aside(move |_| checked_file::write(&*disk, FILE, &written)).await {
                Ok(Ok(())) => *kept = text,
                Ok(Err(error)) => tracing::warn!(%error, "cannot persist the list of corrupt objects"),
                Err(_) => {}
            }
        }
    }
}
