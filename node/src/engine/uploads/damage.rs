//! Chunks of large objects that are damaged on this node, or gone: known until another replica's have taken their
//! place, so that nobody is told meanwhile that all is whole.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::sometimes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::Inner;
use crate::checked_file;
use crate::env::tasks;
use crate::store::StoreError;
use crate::uploads::{LargeBody, UploadError};

/// What cannot be mended is tried again after this time, and then twice as late each time, up to the other.
const AGAIN: Duration = Duration::from_millis(500);
const AGAIN_MAX: Duration = Duration::from_secs(10);
const MENDED_AT_A_TIME: usize = 4;
/// Where nobody else has it, it may be readable here later. A disk can be busy for a minute with a bad sector.
pub(super) const LOOK_AGAIN: Duration = Duration::from_secs(600);
/// More are found again by the next who reads them.
const KNOWN_MAX: usize = 10_000;
/// For the node's next life: buckets, keys and chunks.
const FILE: &str = "damaged.json";
const FILE_BYTES_MAX: u64 = 64 << 20;

/// What is known to be damaged.
#[derive(Default)]
pub(in crate::engine) struct Damage {
    chunks: Mutex<BTreeMap<(UploadId, u64), LargeBody>>,
    /// There is something that could not be mended at once.
    remains: Notify,
}

impl Damage {
    /// Whether it is news.
    fn add(&self, body: &LargeBody, index: u64) -> bool {
        let mut chunks = self.chunks.lock();
        chunks.len() < KNOWN_MAX && chunks.insert((body.upload, index), body.clone()).is_none()
    }

    /// Of one upload nothing is damaged any more.
    fn forget(&self, upload: UploadId) {
        self.chunks.lock().retain(|(damaged, _), _| *damaged != upload);
    }

    pub(in crate::engine) fn is_nothing(&self) -> bool {
        self.chunks.lock().is_empty()
    }

    /// The partitions that lack something here.
    pub(in crate::engine) fn partitions(&self) -> PartitionSet {
        self.chunks.lock().values().map(|body| body.name.partition()).collect()
    }
}

/// Mends what could not be mended when it was found, in this life or an earlier one.
pub(in crate::engine) async fn mend_damage(inner: Weak<Inner>) {
    let Some(damage) = inner.upgrade().map(|inner| inner.bodies.damage.clone()) else { return };
    let mut kept = match inner.upgrade() {
        Some(inner) => inner.load_damage().await,
        None => return,
    };
    loop {
        let (mut pause, mut looked) = (AGAIN, None);
        loop {
            let Some(inner) = inner.upgrade() else { return };
            if inner.store.failed().is_some() {
                return;
            }
            let known: Vec<_> =
                damage.chunks.lock().iter().map(|((_, index), body)| (body.clone(), *index)).collect();
            let looks = looked.is_none_or(|at: Instant| at.elapsed() >= LOOK_AGAIN);
            if looks {
                looked = Some(Instant::now());
            }
            let mend = |(body, index)| {
                let inner = inner.clone();
                async move { inner.mend_chunk(&body, index, looks).await }
            };
            let mends = stream::iter(known).map(mend).buffer_unordered(MENDED_AT_A_TIME);
            let is_any = mends.fold(false, async |any, one| any | one).await;
            inner.keep_damage(&mut kept).await;
            if kept.is_empty() && damage.is_nothing() {
                break;
            }
            drop(inner);
            pause = if is_any { AGAIN } else { (2 * pause).min(AGAIN_MAX) };
            sleep(pause).await;
        }
        damage.remains.notified().await;
    }
}

impl Inner {
    /// Reads a chunk that nobody asks for, and mends it if it is damaged. Answers how long the disk took, and what it
    /// gave before anything was mended.
    pub(in crate::engine) async fn check_chunk(
        self: &Arc<Self>,
        body: &LargeBody,
        index: u64,
    ) -> (Duration, Result<(), UploadError>) {
        let began = Instant::now();
        let read = self.bodies.files.read_from_disk(body, index).await.map(drop);
        let took = began.elapsed();
        match &read {
            Ok(()) => {}
            Err(error @ (UploadError::Absent | UploadError::Damaged(_))) => {
                if self.names(body).await {
                    sometimes!("a scrub finds damaged bytes");
                    self.note_damage(body, index, error);
                    if !self.mend_chunk(body, index, false).await {
                        self.bodies.damage.remains.notify_one();
                    }
                }
            }
            Err(error) => drop(self.judged(error.clone())),
        }
        (took, read)
    }

    /// The same for what the file says of its owner. Answers whether that is known to be right now.
    pub(in crate::engine) async fn check_end(&self, body: &LargeBody) -> bool {
        let _claim = self.bodies.claim_of(body.upload).write_owned().await;
        if !self.names(body).await {
            return false;
        }
        let checked = self.bodies.files.mend_end(body).await.map_err(|error| self.judged(error));
        sometimes!(matches!(checked, Ok(true)), "a scrub mends what says whose an upload's bytes are");
        checked.is_ok()
    }

    /// Whether the own replica's record is known to name other bytes by now, or none.
    pub(in crate::engine) async fn is_replaced(&self, body: &LargeBody) -> bool {
        self.body_of(&body.name).await.is_ok_and(|named| named.as_ref() != Some(body))
    }

    /// Somebody has asked for a chunk that is damaged here.
    pub(super) fn on_damaged(self: &Arc<Self>, body: LargeBody, index: u64, error: &UploadError) {
        if !self.note_damage(&body, index, error) {
            return;
        }
        let Ok(permit) = self.repairs.clone().try_acquire_owned() else {
            return self.bodies.damage.remains.notify_one();
        };
        let inner = self.clone();
        tasks::spawn(async move {
            if !inner.mend_chunk(&body, index, false).await {
                inner.bodies.damage.remains.notify_one();
            }
            drop(permit);
        });
    }

    /// Whether it is news.
    fn note_damage(&self, body: &LargeBody, index: u64, error: &UploadError) -> bool {
        let is_news = self.bodies.damage.add(body, index);
        if is_news {
            sometimes!("a replica finds its own bytes of a large object damaged");
            self.store.count_damage();
            tracing::error!(name = %body.name, chunk = index, %error, "the bytes of a large object are damaged: they are fetched anew");
            // The others are told.
            self.comparing.notify_one();
        }
        is_news
    }

    /// Replaces a chunk that is damaged here by another replica's. `looks`: where nobody has it, the own one is read
    /// again. Answers whether nothing is wrong with it any more.
    async fn mend_chunk(self: &Arc<Self>, body: &LargeBody, index: u64, looks: bool) -> bool {
        // Whoever has it may be restoring the whole file.
        let Ok(_claim) = self.bodies.claim_of(body.upload).try_write_owned() else { return false };
        match self.body_of(&body.name).await {
            Ok(named) if named.as_ref() == Some(body) => {}
            Ok(_) => {
                self.bodies.damage.forget(body.upload);
                return true;
            }
            Err(_) => return false,
        }
        if let Some(good) = self.fetch_chunk(body, index, true, Duration::ZERO).await {
            let mended = match self.bodies.files.mend(body, index, good).await {
                // The file itself is gone, or a part of it.
                Err(UploadError::Absent) => {
                    let restored = self.restore(body, true).await;
                    if restored.is_ok() {
                        self.on_named(body).await;
                        self.bodies.damage.forget(body.upload);
                    }
                    restored
                }
                mended => mended,
            };
            if let Err(error) = mended {
                drop(self.judged(error));
                return false;
            }
            sometimes!("a damaged chunk is replaced by another replica's");
        } else if !looks || self.bodies.files.read(body, index).await.is_err() {
            return false;
        }
        self.bodies.damage.chunks.lock().remove(&(body.upload, index));
        true
    }

    /// The bytes that the own replica's record of an object names.
    pub(super) async fn body_of(&self, name: &ObjectName) -> Result<Option<LargeBody>, StoreError> {
        let held = self.store.read_aside(name, false).await?;
        Ok(held.and_then(|(_, record)| LargeBody::of(name, record.object()?)))
    }

    /// What an earlier life could not mend. Answers the file's text.
    async fn load_damage(&self) -> String {
        let disk = self.env.disk.clone();
        let text = self.store.ask_aside(move |_| checked_file::read(&*disk, FILE, FILE_BYTES_MAX)).await;
        // Best effort: without it the next scrub finds the same.
        let text = text.ok().and_then(Result::ok).flatten().unwrap_or_default();
        let known: Vec<(String, String, u64)> = serde_json::from_str(&text).unwrap_or_default();
        for (bucket, key, index) in known {
            if let Ok(name) = ObjectName::new(&bucket, &key)
                && let Ok(Some(body)) = self.body_of(&name).await
                && index < body.shape().chunks()
            {
                self.bodies.damage.add(&body, index);
            }
        }
        text
    }

    /// Writes down what is known, if that is not `kept`.
    async fn keep_damage(&self, kept: &mut String) {
        let text = {
            let chunks = self.bodies.damage.chunks.lock();
            let known: Vec<_> = chunks
                .iter()
                .map(|((_, index), body)| (body.name.bucket.as_str(), body.name.key.as_str(), index))
                .collect();
            if known.is_empty() { String::new() } else { serde_json::to_string(&known).expect("it is text") }
        };
        if text != *kept {
            let (disk, written) = (self.env.disk.clone(), text.clone());
            match self.store.ask_aside(move |_| checked_file::write(&*disk, FILE, &written)).await {
                Ok(Ok(())) => *kept = text,
                Ok(Err(error)) => tracing::warn!(%error, "what is damaged could not be written down"),
                Err(_) => {}
            }
        }
    }
}
