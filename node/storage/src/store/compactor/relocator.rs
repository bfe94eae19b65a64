//! Finds the bodies in segments and has the writer append them again, in small batches with pauses between them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use node_env::{Env, on_disk};
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep};

use super::Stall;
use crate::store::StoreError;
use crate::store::index::checkpoint::{IndexJob, Work};
use crate::store::operation::Task;
use crate::store::shared::{CheckpointPhase, Shared};
use crate::store::wal::fact::Fact;
use crate::store::wal::frame::{SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::store::wal::{fact, frame};
use crate::store::writer::{Command, relocate};

/// A batch ends at this many bytes or keys: about what one client's put adds to a group commit.
pub(super) const BATCH_BYTES: Limit = Limit::new("relocated bytes", 1 << 20, 4 << 10);
pub(super) const BATCH_KEYS: Limit = Limit::new("relocated keys", 256, 1);
/// Rows of the index per step of a scan.
const SCAN_ROWS: Limit = Limit::new("relocator scan rows", 4096, 4);
/// How often a wait for a checkpoint looks again.
const POLL: Duration = Duration::from_millis(10);
/// Requests for a checkpoint that may go unanswered, as when the next segment cannot be created.
const CHECKPOINT_REQUESTS_MAX: usize = 50;

/// The compactor's access to the store. It keeps neither the writer nor the checkpointer alive.
pub(in crate::store) struct Relocator {
    pub(in crate::store) env: Env,
    pub(in crate::store) shared: Arc<Shared>,
    pub(in crate::store) writer: mpsc::WeakSender<Command>,
    pub(in crate::store) queue_room: Arc<Semaphore>,
    pub(in crate::store) checkpointer: mpsc::WeakUnboundedSender<Work>,
    /// Held during disk work, and by [`Store::close`](crate::store::Store::close).
    pub(in crate::store) working: Arc<Mutex<()>>,
}

impl Relocator {
    /// Takes the keys from the segment's own frames, as far as they can be read.
    pub(super) async fn empty_by_frames(&self, segment: u64, pause_factor: u32) -> Result<(), Stall> {
        let began = Instant::now();
        let keys = self.blocking(move |shared| Ok(keys_in(shared, segment).unwrap_or_default())).await?;
        pause(began, pause_factor).await;
        self.move_out(keys.into_iter().collect(), Arc::new([segment].into()), pause_factor).await
    }

    /// Takes the keys from a scan of the whole index.
    pub(super) async fn empty_by_index(
        &self,
        segments: BTreeSet<u64>,
        pause_factor: u32,
    ) -> Result<(), Stall> {
        sometimes!("a segment with a corrupt frame is compacted");
        let (segments, mut after) = (Arc::new(segments), Bytes::new());
        while let Some(keys) = self.scan(&mut after, segments.clone()).await? {
            self.move_out(keys, segments.clone(), pause_factor).await?;
        }
        Ok(())
    }

    /// Reads every live body of the suspect segments, which records the corrupt ones.
    pub(super) async fn verify_suspects(&self) -> Result<(), Stall> {
        let (segments, mut after) = (Arc::new(self.shared.bodies.damage.begin_verifying()), Bytes::new());
        while !segments.is_empty()
            && let Some(keys) = self.scan(&mut after, segments.clone()).await?
        {
            for key in keys {
                self.blocking(move |shared| {
                    Ok(shared.read_base(&shared.base(), |base| {
                        base.find(&key)?.map_or(Ok(()), |entry| shared.scrub_body(&key, &entry))
                    })?)
                })
                .await?;
            }
        }
        self.blocking(move |shared| Ok(shared.bodies.damage.on_verified(&segments)?)).await
    }

    /// The next keys with bodies in these segments. `None`: the index has ended.
    async fn scan(
        &self,
        after: &mut Bytes,
        segments: Arc<BTreeSet<u64>>,
    ) -> Result<Option<VecDeque<Bytes>>, Stall> {
        let (began, from) = (Instant::now(), after.clone());
        let rows = self
            .blocking(move |shared| {
                Ok(shared.read_base(&shared.base(), |base| base.entries_after(&from, SCAN_ROWS.get()))?)
            })
            .await?;
        pause(began, 1).await;
        let Some((last, _)) = rows.last() else { return Ok(None) };
        *after = last.clone();
        Ok(Some(
            rows.into_iter()
                .filter_map(|(key, entry)| segments.contains(&entry.location?.segment()).then_some(key))
                .collect(),
        ))
    }

    async fn move_out(
        &self,
        mut keys: VecDeque<Bytes>,
        segments: Arc<BTreeSet<u64>>,
        pause_factor: u32,
    ) -> Result<(), Stall> {
        while !keys.is_empty() {
            let (began, segments) = (Instant::now(), segments.clone());
            let batch;
            (keys, batch) = self
                .blocking(move |shared| {
                    let (mut batch, mut bytes) = (Vec::new(), 0);
                    while bytes < BATCH_BYTES.get()
                        && batch.len() < BATCH_KEYS.get()
                        && let Some(key) = keys.pop_front()
                    {
                        let task = match shared
                            .relocation(&key, |at| at.is_some_and(|at| segments.contains(&at.segment())))
                        {
                            // Its repair may be waiting for this segment's space.
                            Err(StoreError::Lost) => None,
                            task => task?,
                        };
                        bytes += task.as_ref().map_or(0, Task::log_bytes);
                        batch.push(task);
                    }
                    Ok((keys, batch.into_iter().flatten().collect()))
                })
                .await?;
            self.append(batch).await?;
            pause(began, pause_factor).await;
        }
        Ok(())
    }

    /// Returns once the relocations are durable, or were found to be obsolete.
    pub(super) async fn append(&self, batch: Vec<Task>) -> Result<(), Stall> {
        let bytes: usize = batch
            .iter()
            .map(|task| if let Task::Relocate { body, .. } = task { body.len() } else { 0 })
            .sum();
        relocate(&self.writer.upgrade().ok_or(StoreError::Closed)?, &self.queue_room, batch).await?;
        self.shared.space.lock().relocated_bytes += bytes as u64;
        Ok(())
    }

    /// Returns once everything appended so far is checkpointed.
    pub(super) async fn checkpoint(&self) -> Result<(), Stall> {
        let shared = &self.shared;
        let wanted = shared.published.read().memtable.generations_begun();
        for _ in 0..CHECKPOINT_REQUESTS_MAX {
            let phase = shared.wait_while(|phase| phase == CheckpointPhase::Running).await;
            shared.check()?;
            if shared.published.read().memtable.generations_checkpointed() >= wanted {
                return Ok(());
            }
            if phase != CheckpointPhase::Idle {
                break;
            }
            shared.wants_checkpoint.store(true, Ordering::Relaxed);
            let writer = self.writer.upgrade().ok_or(StoreError::Closed)?;
            writer.send(Command::Tick(Instant::now())).await.map_err(|_| StoreError::Closed)?;
            sleep(POLL).await;
        }
        Err(StoreError::DiskFull.into())
    }

    /// Returns whether the job is complete.
    pub(super) async fn index_job(&self, job: IndexJob) -> Result<bool, Stall> {
        let (done, answer) = oneshot::channel();
        self.checkpointer
            .upgrade()
            .and_then(|jobs| jobs.send(Work::Index(job, done)).ok())
            .ok_or(StoreError::Closed)?;
        answer.await.map_err(|_| StoreError::Closed)?
    }

    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Shared) -> Result<T, Stall> + Send + 'static,
    ) -> Result<T, Stall> {
        let (shared, working) = (self.shared.clone(), self.working.clone().lock_owned().await);
        on_disk(&self.env, move |_| {
            let _working = working;
            shared.check()?;
            work(&shared)
        })
        .await
    }
}

/// The time since `began` includes waiting behind clients, so the pause grows with their load.
pub(super) async fn pause(began: Instant, factor: u32) {
    sleep((began.elapsed() * factor).clamp(Duration::from_millis(1), Duration::from_secs(1))).await;
}

fn keys_in(shared: &Shared, segment: u64) -> Option<BTreeSet<Bytes>> {
    let file = shared.bodies.segments.open(segment).ok()?;
    let bytes = Bytes::from(file.read(0, file.len().ok()?.try_into().ok()?).ok()?);
    let (header, mut at, mut keys) = (SegmentHeader::decode(&bytes)?, SEGMENT_HEADER_BYTES, BTreeSet::new());
    while let Some(frame) = frame::open(&header, &bytes, at) {
        for fact in fact::read_all(&bytes.slice(frame.payload)).ok()? {
            if let Fact::Record(key, entry) = fact
                && entry.body.is_some()
            {
                keys.insert(Bytes::copy_from_slice(&key));
            }
        }
        at = frame.end;
    }
    Some(keys)
}
