//! Checkpoints: moving a frozen generation from the log and memory to the checkpointed store.
//!
//! When one is due is a pure decision. It is carried out on a thread of its own, or on a task in the simulator.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::limit::Limit;
use holdfast_core::register::DigestKey;
use holdfast_core::sometimes;
use node_env::{Blocking, Disk, real, settle, tasks};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::base::{Base, CommitError, Upkeep};
use super::legacy::{self, Pages};
use super::memtable::Generation;
use super::parts::Progress;
use super::rebuild::{self, Rebuild};
use super::recount::{Recount, Recounted};
use super::tally::Tally;
use crate::store::compactor::Stall;
use crate::store::error::StoreError;
use crate::store::shared::{CheckpointPhase, Shared, count};

/// When to begin a checkpoint.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct CheckpointPolicy {
    /// At this many bytes of log.
    pub(in crate::store) log_bytes: u64,
    /// From this many on, nothing more is taken until the checkpoint before has ended.
    pub(in crate::store) log_bytes_max: u64,
    /// When nothing was written for this long: an idle node holds nothing in memory and starts fast.
    pub(in crate::store) quiet: Duration,
}

impl CheckpointPolicy {
    /// Whether to begin one, given the active generation's log bytes and how long nothing was added to it.
    pub(in crate::store) fn is_due(&self, active_log_bytes: u64, quiet: Duration) -> bool {
        active_log_bytes > 0 && (active_log_bytes >= self.log_bytes || quiet >= self.quiet)
    }

    /// Whether the writer must wait for the running checkpoint before it takes more.
    pub(in crate::store) fn must_wait(&self, active_log_bytes: u64) -> bool {
        active_log_bytes >= self.log_bytes_max
    }

    /// How long a batch that has added so many bytes to the log should take at least, for the log's room to last while
    /// the running checkpoint needs the time `left`: many batches wait a little, instead of one for all that time. Not while the log
    /// is short: a checkpoint's first moments tell little of its speed.
    pub(in crate::store) fn delay(
        &self,
        added_bytes: u64,
        active_log_bytes: u64,
        left: Duration,
    ) -> Duration {
        if added_bytes == 0 || active_log_bytes < self.log_bytes / 4 {
            return Duration::ZERO;
        }
        let room = self.log_bytes_max.saturating_sub(active_log_bytes);
        left.mul_f64(added_bytes as f64 / (added_bytes + room) as f64)
    }
}

/// One checkpoint to be written.
pub(in crate::store) struct Job {
    pub(in crate::store) frozen: Arc<Generation>,
    /// The first log segment that is not in it.
    pub(in crate::store) wal_first: u64,
}

/// What the checkpointer, the index's only writer, is asked to do.
pub(in crate::store) enum Work {
    Checkpoint(Job),
    /// Answers whether the job is complete.
    Index(IndexJob, oneshot::Sender<Result<bool, Stall>>),
    /// One step towards digests under this key.
    Recount(DigestKey, oneshot::Sender<Result<Option<Recounted>, StoreError>>),
}

/// The compactor's changes to the index.
pub(in crate::store) enum IndexJob {
    /// Removes the legacy bodies up to `last`, then frees their pages. Incomplete if holes cannot be punched.
    RemoveLegacy { last: Bytes, pages: Pages },
    /// One step of a rebuild, which is abandoned if less than this is free.
    Rebuild { free_bytes_min: u64 },
}

/// Records in one piece of a checkpoint that found no room. Each may change a page of heads, one of live bytes and two of
/// its range, 4 KiB each: up to 16 MiB, well below what a disk keeps free for checkpoints.
const PIECE_RECORDS: Limit = Limit::new("checkpoint piece records", 1024, 2);
/// After so many that fit, one after the other, they grow: there may be room again.
const PIECES_TO_GROW: usize = 32;

/// How far a checkpoint has come that is written in pieces.
struct Pieces {
    /// Records in each.
    records: usize,
    /// Pieces of this size that have fitted.
    fitted: usize,
    /// The last key that is in redb's file. Empty: none.
    written: Bytes,
    has_tried_releases: bool,
}

impl Pieces {
    fn new() -> Self {
        Self { records: PIECE_RECORDS.get(), fitted: 0, written: Bytes::new(), has_tried_releases: false }
    }

    /// One has fitted, up to this key.
    fn fit(&mut self, written: Bytes) {
        self.written = written;
        self.fitted += 1;
        if self.fitted == PIECES_TO_GROW {
            self.fitted = 0;
            self.records = (2 * self.records).min(PIECE_RECORDS.get());
        }
    }

    fn shrink(&mut self) {
        self.fitted = 0;
        self.records = (self.records / 2).max(1);
    }
}

/// What becomes of a checkpoint that meets damage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum OnDamage {
    /// It ends the store: the next start mends it.
    Fail,
    /// There was no room to mend it, and there would be none at the next start: the log keeps what is new.
    Keep,
    /// The same, and it was met: no checkpoint can succeed any more.
    Kept,
}

/// Writes checkpoints.
pub(in crate::store) struct Checkpointer {
    base: Base,
    disk: Arc<dyn Disk>,
    shared: Arc<Shared>,
    on_damage: OnDamage,
    /// Some: the frozen generation did not fit at once, or there was little room to begin with.
    pieces: Option<Pieces>,
    /// The first segment that is not checkpointed.
    wal_first: u64,
    rebuild: Option<Rebuild>,
    /// Why a checkpoint ended the rebuild, until the compactor is told.
    rebuild_error: Option<CommitError>,
    recount: Option<Recount>,
}

impl Checkpointer {
    pub(in crate::store) fn new(
        base: Base,
        disk: Arc<dyn Disk>,
        shared: Arc<Shared>,
        on_damage: OnDamage,
        wal_first: u64,
    ) -> Self {
        Self {
            base,
            disk,
            shared,
            on_damage,
            pieces: None,
            wal_first,
            rebuild: None,
            rebuild_error: None,
            recount: None,
        }
    }

    /// Writes what it is given until nobody can ask any more.
    async fn run_all(mut self, mut jobs: mpsc::UnboundedReceiver<Work>) {
        while let Some(work) = jobs.recv().await {
            match work {
                Work::Checkpoint(job) => self.run(&job).await,
                Work::Index(job, done) => drop(done.send(self.run_index_job(job).await)),
                Work::Recount(key, done) => drop(done.send(self.advance_recount(key).await)),
            }
        }
        let shared = Arc::clone(&self.shared);
        // The file is closed before anybody is told.
        drop(self);
        shared.set_phase(CheckpointPhase::Ended);
    }

    async fn run(&mut self, job: &Job) {
        // A recount starts over unless the whole checkpoint is written.
        let recount = self
            .recount
            .take()
            .and_then(|count| count.before_checkpoint(&self.shared.base(), &job.frozen).ok());
        let phase = match self.write(job).await {
            Ok(phase) => phase,
            Err(why) => {
                self.shared.fail(&why);
                CheckpointPhase::Failed
            }
        };
        if phase == CheckpointPhase::Idle {
            self.recount = recount;
            count(&self.shared.counters.checkpoints, 1);
            let base = self.shared.base();
            for segment in std::mem::replace(&mut self.wal_first, job.wal_first)..job.wal_first {
                self.shared.bodies.segments.retire(segment, base.may_reference(segment));
            }
            drop(base);
            settle(&*self.disk).await;
        }
        if let Some(rebuild) = &self.rebuild {
            self.rebuild_error = if phase == CheckpointPhase::Idle {
                rebuild.on_checkpoint(&job.frozen).err()
            } else {
                Some(CommitError::Full)
            };
            if self.rebuild_error.is_some() {
                self.abandon_rebuild();
            }
        }
        self.shared.garbage_changed.notify_one();
        *self.shared.progress.lock() = None;
        self.shared.set_phase(phase);
    }

    async fn run_index_job(&mut self, job: IndexJob) -> Result<bool, Stall> {
        self.shared.check()?;
        if self.on_damage != OnDamage::Fail || self.pieces.is_some() {
            return Err(StoreError::DiskFull.into());
        }
        let done = match job {
            IndexJob::RemoveLegacy { last, pages } => self.remove_legacy(&last, pages).await,
            IndexJob::Rebuild { free_bytes_min } => match self.advance_rebuild(free_bytes_min) {
                Ok(Some(complete)) => self.switch_to(complete).map(|()| true).map_err(StoreError::Failed),
                Ok(None) => Ok(false),
                // The index in use is untouched.
                Err(error) => {
                    self.abandon_rebuild();
                    return Err(match error {
                        CommitError::Full => StoreError::DiskFull.into(),
                        CommitError::Damaged(why) | CommitError::Failed(why) => Stall::Rebuild(why),
                    });
                }
            },
        };
        if let Err(StoreError::Failed(why)) = &done {
            self.shared.fail(why);
        }
        settle(&*self.disk).await;
        self.shared.look_for_room();
        Ok(done?)
    }

    /// One step of a recount. Returns the tallies once the index has them under `key`.
    async fn advance_recount(&mut self, key: DigestKey) -> Result<Option<Recounted>, StoreError> {
        self.shared.check()?;
        if self.on_damage != OnDamage::Fail || self.pieces.is_some() {
            return Err(StoreError::DiskFull);
        }
        let begun = self.recount.take().filter(|count| count.key == key);
        if *self.base.digest_key() != key {
            let mut count = begun.unwrap_or_else(|| Recount::new(key, Tally::none()));
            if !count.advance(&self.shared, self.base.rebuild_records())? {
                self.recount = Some(count);
                settle(&*self.disk).await;
                return Ok(None);
            }
            // A copy in progress has its tallies under the old key.
            if self.rebuild.is_some() {
                self.abandon_rebuild();
            }
            let wal_first = self.wal_first;
            let stored = self.change_index(|base| base.rekey(key, &count.tallies, wal_first)).await;
            if let Err(StoreError::Failed(why)) = &stored {
                self.shared.fail(why);
            }
            stored?;
        }
        let tallies = self.base.sound_meta().ok().and_then(|meta| meta.tallies);
        let tallies =
            tallies.ok_or_else(|| StoreError::Integrity("the stored digests are unreadable".to_owned()))?;
        Ok(Some(Recounted { count: Recount::new(key, tallies), base: Arc::downgrade(&self.shared.base()) }))
    }

    /// Commits and publishes a change that touches no head.
    async fn change_index(
        &mut self,
        commit: impl FnOnce(&mut Base) -> Result<(), CommitError>,
    ) -> Result<(), StoreError> {
        let shared = Arc::clone(&self.shared);
        {
            let _writing = shared.base_writing.lock();
            match commit(&mut self.base) {
                Ok(()) => {}
                Err(CommitError::Full) => {
                    return Err(self.reopen().map_or_else(StoreError::Failed, |()| StoreError::DiskFull));
                }
                Err(CommitError::Damaged(why)) => {
                    shared.on_damage(&why);
                    return Err(StoreError::Failed(why));
                }
                Err(CommitError::Failed(why)) => return Err(StoreError::Failed(why)),
            }
        }
        settle(&*self.disk).await;
        self.publish(CheckpointPhase::Running).map_err(StoreError::Failed)
    }

    async fn remove_legacy(&mut self, last: &[u8], pages: Pages) -> Result<bool, StoreError> {
        self.change_index(|base| base.commit_other(|transaction| legacy::remove_through(transaction, last)))
            .await?;
        // The old snapshot kept that commit from reusing the pages. No other commit may come before the holes.
        self.shared.until_old_snapshots_are_dropped().await;
        Ok(self
            .base
            .backend()
            .punch_holes(pages)
            .err()
            .is_none_or(|error| error.kind() != std::io::ErrorKind::Unsupported))
    }

    /// Returns the copy once it is complete.
    fn advance_rebuild(&mut self, free_bytes_min: u64) -> Result<Option<Rebuild>, CommitError> {
        self.rebuild_error.take().map_or(Ok(()), Err)?;
        if super::elsewhere::index_free(&*self.disk)? < free_bytes_min {
            return Err(CommitError::Full);
        }
        let rebuild = match &mut self.rebuild {
            Some(rebuild) => rebuild,
            none => none.insert(Rebuild::begin(&*self.disk, &self.base)?),
        };
        Ok(if rebuild.advance(&self.base, &self.shared)? { self.rebuild.take() } else { None })
    }

    fn switch_to(&mut self, complete: Rebuild) -> Result<(), String> {
        let _writing = self.shared.base_writing.lock();
        self.base.backend().seal();
        let new =
            complete.switch(&*self.disk).map_err(|error| format!("replacing the index failed: {error}"))?;
        let _closed_after_publishing = std::mem::replace(&mut self.base, new);
        self.shared.given_back.store(0, Ordering::Relaxed);
        count(&self.shared.counters.reopenings, 1);
        self.publish(CheckpointPhase::Running)
    }

    fn abandon_rebuild(&mut self) {
        self.rebuild = None;
        if let Err(error) = rebuild::remove_files(&*self.disk) {
            tracing::warn!(%error, "cannot remove an unfinished copy of the index");
        }
    }

    async fn write(&mut self, job: &Job) -> Result<CheckpointPhase, String> {
        // A job of the compactor may have failed the store since this one was queued.
        if let Some(why) = self.shared.failure() {
            return Err(why.to_owned());
        }
        if self.on_damage == OnDamage::Kept {
            return Ok(CheckpointPhase::Full);
        }
        {
            let shared = Arc::clone(&self.shared);
            let writing = shared.base_writing.lock();
            match self.commit(job) {
                Ok(()) => self.pieces = None,
                Err(CommitError::Full) => {
                    sometimes!("a checkpoint finds no room");
                    count(&self.shared.counters.disk_full, 1);
                    tracing::warn!("the disk is full: a checkpoint is waiting for free space");
                    match &mut self.pieces {
                        Some(pieces) => pieces.shrink(),
                        none => *none = Some(Pieces::new()),
                    }
                    self.reopen()?;
                    return Ok(CheckpointPhase::Full);
                }
                Err(CommitError::Damaged(why)) if self.on_damage == OnDamage::Keep => {
                    tracing::error!(
                        why,
                        "records are corrupt and there was no free space to repair them: new writes \
                         stay in the log, and are refused once it is full. Free some space and \
                         restart the node"
                    );
                    // redb has taken back what it had begun. Nothing is written there any more, so readers go on.
                    self.on_damage = OnDamage::Kept;
                    return Ok(CheckpointPhase::Full);
                }
                Err(CommitError::Damaged(why)) => {
                    self.shared.on_damage(&why);
                    return Err(why);
                }
                Err(CommitError::Failed(why)) => return Err(why),
            }
            drop(writing);
        }
        settle(&*self.disk).await;
        self.publish(CheckpointPhase::Idle)?;
        Ok(CheckpointPhase::Idle)
    }

    /// After a commit that found no room.
    fn reopen(&mut self) -> Result<(), String> {
        count(&self.shared.counters.reopenings, 1);
        self.base.reopen().map_err(|error| format!("opening it after a full disk failed: {error}"))?;
        self.publish(CheckpointPhase::Full)
    }

    /// Writes what is frozen: at once, or in pieces where that has found no room, or there is little.
    ///
    /// redb copies each page that it changes, and frees the old ones: scattered deletes need more room at once than
    /// they take in the log. Until the last piece the log stays in force, and so does what is frozen: a crash has all
    /// of it replayed over the pieces, and readers look there first.
    fn commit(&mut self, job: &Job) -> Result<(), CommitError> {
        // redb's file does not shrink: all at once would take the reserve for good, and new objects stay refused.
        if self.pieces.is_none() && !self.shared.look_for_room() {
            self.pieces = Some(Pieces::new());
        }
        // Before the heads: a replay would not see what a written piece has replaced. They are only hints, and get one attempt.
        if self.pieces.as_mut().is_some_and(|pieces| !std::mem::replace(&mut pieces.has_tried_releases, true))
        {
            for rows in Vec::from_iter(job.frozen.released.clone()).chunks(PIECE_RECORDS.get()) {
                let released = rows.iter().copied().collect();
                self.commit_some(&Generation { released, ..Generation::default() }, None)?;
                self.publish(CheckpointPhase::Running).map_err(CommitError::Failed)?;
            }
        }
        while let Some(Pieces { records: limit, written, .. }) = &self.pieces {
            // What a commit has freed can be used from the second one after it on.
            self.commit_some(&Generation::default(), None)?;
            let records = job.frozen.records_after(written, *limit);
            let last = records.last_key_value().map(|(key, _)| key.clone());
            let mut piece = Generation { records, ..Generation::default() };
            let Some(last) = last.filter(|_| piece.records.len() == *limit) else {
                piece.promises.clone_from(&job.frozen.promises);
                piece.purges.clone_from(&job.frozen.purges);
                sometimes!("a checkpoint that found no room is written in pieces");
                return self.commit_some(&piece, Some(job.wal_first));
            };
            self.commit_some(&piece, None)?;
            if let Some(pieces) = &mut self.pieces {
                pieces.fit(last);
            }
            // The snapshot before this one holds on to the pages that were freed.
            self.publish(CheckpointPhase::Running).map_err(CommitError::Failed)?;
        }
        self.commit_some(&job.frozen, Some(job.wal_first))
    }

    fn commit_some(&self, some: &Generation, wal_first: Option<u64>) -> Result<(), CommitError> {
        let given_back = &self.shared.given_back;
        let is_at_ease = self.pieces.is_none() && self.on_damage == OnDamage::Fail;
        let upkeep = if is_at_ease { Upkeep::Now } else { Upkeep::Later };
        let (began, all) = (Instant::now(), some.records.len());
        let on_part = |done| *self.shared.progress.lock() = Some(Progress { began, done, all });
        let after = self.base.commit(some, wal_first, given_back.load(Ordering::Relaxed), upkeep, on_part)?;
        given_back.store(after, Ordering::Relaxed);
        Ok(())
    }

    /// Shows readers what is in the file now; once a checkpoint has ended, the frozen generation goes.
    fn publish(&self, phase: CheckpointPhase) -> Result<(), String> {
        let snapshot = Arc::new(self.base.snapshot().map_err(|error| error.to_string())?);
        // Dropped after the lock: freeing a generation takes a while.
        let (_old_base, _frozen) = {
            let mut published = self.shared.published.write();
            let old = std::mem::replace(&mut published.base, snapshot);
            published.replaced.retain(|snapshot| snapshot.strong_count() > 0);
            published.replaced.push(Arc::downgrade(&old));
            let frozen = if phase == CheckpointPhase::Idle { published.memtable.frozen.take() } else { None };
            (old, frozen)
        };
        self.shared.changed_segments.lock().append(&mut self.base.changed_segments.lock());
        Ok(())
    }
}

/// Where checkpoints are asked for.
pub(in crate::store) struct Checkpoints(mpsc::UnboundedSender<Work>);

impl Checkpoints {
    /// Starts what writes them. Within a tokio runtime.
    pub(in crate::store) fn start(blocking: Blocking, checkpointer: Checkpointer) -> std::io::Result<Self> {
        let (jobs, receiver) = mpsc::unbounded_channel::<Work>();
        match blocking {
            Blocking::InPlace => {
                tasks::spawn(checkpointer.run_all(receiver));
            }
            Blocking::Threads => {
                let runtime = Handle::current();
                real::spawn_thread("checkpoint", move || {
                    let shared = Arc::clone(&checkpointer.shared);
                    let work = || runtime.block_on(checkpointer.run_all(receiver));
                    if catch_unwind(AssertUnwindSafe(work)).is_err() {
                        shared.fail("a checkpoint panicked");
                        shared.set_phase(CheckpointPhase::Ended);
                    }
                })?;
            }
        }
        Ok(Self(jobs))
    }

    pub(in crate::store) fn downgrade(&self) -> mpsc::WeakUnboundedSender<Work> {
        self.0.downgrade()
    }

    /// Starts one.
    pub(in crate::store) fn begin(&self, shared: &Shared, job: Job) {
        shared.set_phase(CheckpointPhase::Running);
        if self.0.send(Work::Checkpoint(job)).is_err() {
            shared.fail("the checkpoint thread has ended");
            shared.set_phase(CheckpointPhase::Ended);
        }
    }

    /// Closes the checkpointed store.
    pub(in crate::store) async fn end(self, shared: &Shared) {
        drop(self.0);
        shared.wait_while(|phase| phase != CheckpointPhase::Ended).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_due_by_size_or_by_quiet() {
        let quiet = Duration::from_secs(5);
        let policy = CheckpointPolicy { log_bytes: 100, log_bytes_max: 200, quiet };
        let nearly = quiet - Duration::from_millis(1);
        let due = [(0, quiet), (1, nearly), (1, quiet), (99, nearly), (100, Duration::ZERO)]
            .map(|(log_bytes, quiet)| policy.is_due(log_bytes, quiet));
        assert_eq!(due, [false, false, true, false, true]);
        assert_eq!([199, 200].map(|log_bytes| policy.must_wait(log_bytes)), [false, true]);
    }

    #[test]
    fn a_writer_that_is_faster_than_the_checkpoint_is_slowed_evenly_and_never_stopped() {
        let policy = CheckpointPolicy { log_bytes: 1000, log_bytes_max: 2000, quiet: Duration::MAX };
        let (mut left, mut active, mut longest) = (Duration::from_secs(10), 0, Duration::ZERO);
        while !left.is_zero() {
            assert!(!policy.must_wait(active), "{left:?} are left");
            active += 10;
            let took = policy.delay(10, active, left).max(Duration::from_millis(1));
            (left, longest) = (left.saturating_sub(took), longest.max(took));
        }
        // It has used all the room there is.
        assert_eq!(active, 2000);
        assert!(longest < Duration::from_millis(60), "{longest:?}");
        assert_eq!(policy.delay(0, 2000, Duration::from_secs(10)), Duration::ZERO);
    }

    #[test]
    fn pieces_shrink_to_one_record_and_grow_again() {
        let mut pieces = Pieces::new();
        (0..20).for_each(|_| pieces.shrink());
        assert_eq!(pieces.records, 1);
        let mut fit = |times| {
            (0..times).for_each(|_| pieces.fit(Bytes::new()));
            pieces.records
        };
        assert_eq!([fit(PIECES_TO_GROW - 1), fit(1), fit(PIECES_TO_GROW)], [1, 2, 4]);
        assert_eq!(fit(20 * PIECES_TO_GROW), PIECE_RECORDS.get());
    }
}
