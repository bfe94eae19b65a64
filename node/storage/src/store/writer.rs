//! The one writer: drains what is queued, judges it in order, makes it durable with one sync, publishes, answers.
//!
//! It never waits to fill a batch: while one is being synced, the next one gathers by itself.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use node_env::{Blocking, Env, real, settle, tasks};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::ballast::Ballast;
use super::batch::Batch;
use super::error::StoreError;
use super::operation::{Done, ReplicaAnswer, Task};
use super::room::Room;
use super::shared::{CheckpointPhase, Shared, count};
use crate::store::index::checkpoint::{CheckpointPolicy, Checkpoints, Job};
use crate::store::index::recount::Recounted;
use crate::store::wal::log::{Wal, WalError};

/// A batch takes no more submissions from this many bytes on: one write of a few milliseconds at most.
const BATCH_BYTES: Limit = Limit::new("bytes per commit", 4 << 20, 16 << 10);
/// Or from this many submissions on.
const BATCH_SUBMISSIONS: Limit = Limit::new("submissions per commit", 1024, 8);
/// A writer that waits longer for a checkpoint looks again how far that has come.
const PACE_AGAIN: Duration = Duration::from_millis(20);

/// What the writer is told.
pub(super) enum Command {
    Work(Submission),
    /// Some time has passed.
    Tick(Instant),
    /// Publish digests under a new key.
    Rekey(Recounted, oneshot::Sender<Result<bool, StoreError>>),
    /// Checkpoint and end.
    Close(oneshot::Sender<()>),
}

/// Some operations of one asker.
pub(super) struct Submission {
    pub(super) tasks: Vec<Task>,
    pub(super) log_bytes: usize,
    pub(super) done: Done,
    /// Its share of the queue's bytes, given back once it was answered.
    pub(super) room: OwnedSemaphorePermit,
}

/// The writer's own state.
pub(super) struct Writer {
    env: Env,
    shared: Arc<Shared>,
    wal: Wal,
    checkpoints: Checkpoints,
    policy: CheckpointPolicy,
    ballast: Ballast,
    /// The log's bytes, and since when they have not changed, at the last tick.
    quiet: Option<(u64, Instant)>,
    /// There was no room for a new log segment: tried again at the next tick.
    no_room_to_rotate: bool,
}

impl Writer {
    pub(super) fn new(
        env: Env,
        shared: Arc<Shared>,
        wal: Wal,
        checkpoints: Checkpoints,
        policy: CheckpointPolicy,
        ballast: Ballast,
    ) -> Self {
        Self { env, shared, wal, checkpoints, policy, ballast, quiet: None, no_room_to_rotate: false }
    }

    /// Starts it: on a thread of its own, or on a task. Within a tokio runtime.
    pub(super) fn start(self, commands: mpsc::Receiver<Command>) -> std::io::Result<()> {
        match self.env.blocking {
            Blocking::InPlace => {
                tasks::spawn(self.run(commands));
            }
            Blocking::Threads => {
                let shared = Arc::clone(&self.shared);
                let runtime = Handle::current();
                real::spawn_thread("store", move || {
                    let work = || runtime.block_on(self.run(commands));
                    if catch_unwind(AssertUnwindSafe(work)).is_err() {
                        shared.fail("the store's writer panicked");
                    }
                })?;
            }
        }
        Ok(())
    }

    /// Runs until it is closed or nobody can ask any more.
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        while let Some(first) = commands.recv().await {
            if let Some(closed) = self.on_commands(first, &mut commands).await {
                return self.end(closed, commands).await;
            }
        }
    }

    /// Carries out `first` and what else is queued, as one batch. Some: the store was closed.
    async fn on_commands(
        &mut self,
        first: Command,
        commands: &mut mpsc::Receiver<Command>,
    ) -> Option<oneshot::Sender<()>> {
        let (mut batch, mut log_bytes) = (Vec::new(), 0);
        let mut next = Some(first);
        let mut closed = None;
        while let Some(command) = next.take() {
            match command {
                Command::Work(submission) => {
                    log_bytes += submission.log_bytes;
                    batch.push(submission);
                }
                Command::Tick(now) => self.on_tick(now).await,
                Command::Rekey(counted, done) => drop(done.send(counted.publish(&self.shared))),
                Command::Close(sender) => {
                    closed = Some(sender);
                    break;
                }
            }
            if log_bytes < BATCH_BYTES.get() && batch.len() < BATCH_SUBMISSIONS.get() {
                next = commands.try_recv().ok();
            }
        }
        if !batch.is_empty() {
            let (began, before) = (Instant::now(), self.active_log_bytes());
            self.on_batch(batch, log_bytes).await;
            self.keep_pace(began, before).await;
            self.checkpoint_if_due(Duration::ZERO).await;
        }
        closed
    }

    /// Waits after a batch where more like it would fill the log before the running checkpoint ends. `before`: the log's
    /// bytes when the batch `began`.
    async fn keep_pace(&self, began: Instant, before: u64) {
        loop {
            let Some(progress) = *self.shared.progress.lock() else { return };
            let (now, active) = (Instant::now(), self.active_log_bytes());
            let until = began + self.policy.delay(active.saturating_sub(before), active, progress.left(now));
            if until <= now {
                return;
            }
            sometimes!("the writer slows down for a checkpoint");
            let ended = self.shared.wait_while(|phase| phase == CheckpointPhase::Running);
            if timeout_at(until.min(now + PACE_AGAIN), ended).await.is_ok() || until <= now + PACE_AGAIN {
                return;
            }
        }
    }

    async fn on_batch(&mut self, batch: Vec<Submission>, log_bytes: usize) {
        sometimes!(batch.len() > 1, "several askers share one sync of the log");
        let room = self.wait_for_room().await;
        if let Err(error) = self.shared.check() {
            return batch.into_iter().for_each(|submission| submission.done.refuse(&error));
        }
        let shared = Arc::clone(&self.shared);
        let judged = judge(
            &shared,
            self.wal.segment(),
            batch.iter().flat_map(|submission| &submission.tasks),
            log_bytes,
        );
        match self.commit(judged, room).await {
            Ok(answers) => {
                let mut answers = answers.into_iter();
                for Submission { tasks, done, room, .. } in batch {
                    drop(room);
                    done.answer(answers.by_ref().take(tasks.len()).collect());
                }
                assert!(answers.next().is_none(), "each answer belongs to one operation");
            }
            // What needs no room, or less, still goes: each for itself.
            Err(StoreError::DiskFull) => {
                sometimes!("a commit finds no room, so each of its operations is tried for itself");
                for Submission { tasks, done, .. } in batch {
                    let mut each = Vec::with_capacity(tasks.len());
                    for task in &tasks {
                        let judged = judge(&shared, self.wal.segment(), [task], task.log_bytes());
                        let answers = self.commit(judged, room).await;
                        each.push(answers.and_then(|answers| {
                            answers.into_iter().next().expect("one task has one answer")
                        }));
                    }
                    done.answer(each);
                }
            }
            Err(error) => batch.into_iter().for_each(|submission| submission.done.refuse(&error)),
        }
    }

    /// One group commit. Without `room` only what changes nothing is carried out.
    async fn commit(
        &mut self,
        mut batch: Batch<'_>,
        room: bool,
    ) -> Result<Vec<Result<ReplicaAnswer, StoreError>>, StoreError> {
        self.shared.check()?;
        let (counters, position) = (&self.shared.counters, self.wal.position());
        if batch.has_facts() {
            let appended = match room {
                true => self.wal.append(&*self.env.disk, batch.body_bytes_max(), batch.frame()).await,
                false => Err(WalError::Full),
            };
            match appended {
                Ok(()) => {}
                Err(WalError::Full) => {
                    count(&counters.disk_full, 1);
                    return Err(StoreError::DiskFull);
                }
                Err(WalError::Failed(why)) => {
                    self.shared.fail(&why);
                    return Err(StoreError::Failed(why));
                }
            }
            count(&counters.commits, 1);
            count(&counters.log_bytes, batch.frame().len() as u64);
        }
        let has_facts = batch.has_facts();
        assert_eq!(
            has_facts,
            self.wal.position() != position,
            "a change is published once its frame is synced"
        );
        let answers = batch.publish(position);
        if has_facts {
            self.shared.look_for_room();
            self.shared.pending.start();
        }
        count(&self.shared.counters.operations, answers.len() as u64);
        Ok(answers)
    }

    /// Waits for the running checkpoint when the log is at its limit, and begins the next. `false`: there is no room
    /// for one of them, so nothing more can be taken until there is.
    async fn wait_for_room(&mut self) -> bool {
        if !self.policy.must_wait(self.active_log_bytes()) {
            return true;
        }
        if self.shared.wait_while(|phase| phase == CheckpointPhase::Running).await == CheckpointPhase::Full {
            return false;
        }
        self.checkpoint_if_due(Duration::ZERO).await;
        !self.no_room_to_rotate
    }

    fn active_log_bytes(&self) -> u64 {
        self.shared.published.read().memtable.active.log_bytes
    }

    async fn on_tick(&mut self, now: Instant) {
        sometimes!(self.no_room_to_rotate, "a new log segment that found no room is tried again");
        self.no_room_to_rotate = false;
        self.ballast.refill();
        self.shared.look_for_room();
        if self.shared.phase() == CheckpointPhase::Full {
            self.retry_checkpoint();
        }
        // Deletes take little of the log, and free nothing before their checkpoint.
        let released = self.shared.published.read().memtable.active.released_bytes;
        let frees_space =
            released >= self.policy.log_bytes || released > 0 && *self.shared.room.borrow() != Room::Enough;
        if self.shared.wants_checkpoint.swap(false, Ordering::Relaxed) || frees_space {
            self.checkpoint_if_due(self.policy.quiet).await;
        }
        let log_bytes = self.active_log_bytes();
        match self.quiet {
            Some((before, since)) if before == log_bytes => {
                sometimes!(
                    now.saturating_duration_since(since) >= self.policy.quiet,
                    "a store that is quiet is checkpointed"
                );
                self.checkpoint_if_due(now.saturating_duration_since(since)).await;
            }
            _ => self.quiet = Some((log_bytes, now)),
        }
    }

    async fn checkpoint_if_due(&mut self, quiet: Duration) {
        if self.policy.is_due(self.active_log_bytes(), quiet)
            && self.shared.phase() == CheckpointPhase::Idle
            && !self.no_room_to_rotate
        {
            self.begin_checkpoint().await;
        }
    }

    async fn begin_checkpoint(&mut self) {
        if self.shared.check().is_err() {
            return;
        }
        let rotated = self.wal.rotate(&self.env);
        settle(&*self.env.disk).await;
        match rotated {
            Ok(()) => {
                let frozen = self.shared.published.write().memtable.freeze();
                let job = Job { frozen, wal_first: self.wal.segment() };
                self.checkpoints.begin(&self.shared, job);
            }
            Err(WalError::Full) => {
                sometimes!("there is no room for a new log segment");
                count(&self.shared.counters.disk_full, 1);
                self.no_room_to_rotate = true;
            }
            Err(WalError::Failed(why)) => self.shared.fail(&why),
        }
    }

    /// The frozen generation once more. The segments after it are those of the active one.
    fn retry_checkpoint(&mut self) {
        let frozen = self.shared.published.read().memtable.frozen.clone();
        if let (Some(frozen), Ok(())) = (frozen, self.shared.check()) {
            sometimes!("a checkpoint that found no room is tried again");
            let job = Job { frozen, wal_first: self.wal.segment() };
            self.checkpoints.begin(&self.shared, job);
        }
    }

    /// The last checkpoint, so that the next start has nothing to replay. Without room the log keeps it.
    async fn end(mut self, closed: oneshot::Sender<()>, mut commands: mpsc::Receiver<Command>) {
        commands.close();
        while let Ok(command) = commands.try_recv() {
            if let Command::Work(submission) = command {
                submission.done.refuse(&StoreError::Closed);
            }
        }
        let running = |phase| phase == CheckpointPhase::Running;
        if self.shared.wait_while(running).await == CheckpointPhase::Idle
            && !self.shared.published.read().memtable.active.is_empty()
        {
            sometimes!("a store that is closed writes its last checkpoint");
            self.begin_checkpoint().await;
            self.shared.wait_while(running).await;
        }
        self.checkpoints.end(&self.shared).await;
        self.shared.close();
        // Whoever asked for it may have gone.
        let _ = closed.send(());
    }
}

/// Judges operations in their order.
fn judge<'s, 't>(
    shared: &'s Shared,
    segment: u64,
    tasks: impl IntoIterator<Item = &'t Task>,
    log_bytes: usize,
) -> Batch<'s> {
    let mut batch = Batch::new(shared, segment, log_bytes);
    for task in tasks {
        batch.on_task(task);
    }
    batch
}

/// Submits [`Task::Relocate`]s and waits for their commit.
pub(super) async fn relocate(
    commands: &mpsc::Sender<Command>,
    room: &Arc<Semaphore>,
    tasks: Vec<Task>,
) -> Result<(), StoreError> {
    if tasks.is_empty() {
        return Ok(());
    }
    let log_bytes: usize = tasks.iter().map(Task::log_bytes).sum();
    let kib = u32::try_from(log_bytes.div_ceil(1024)).expect("a batch of relocations is a few MiB");
    let room = Arc::clone(room).acquire_many_owned(kib).await.map_err(|_| StoreError::Closed)?;
    let (sender, answers) = oneshot::channel();
    let done = Done::new(tasks.len(), Box::new(move |answers| drop(sender.send(answers))));
    commands
        .send(Command::Work(Submission { tasks, log_bytes, done, room }))
        .await
        .map_err(|_| StoreError::Closed)?;
    answers.await.map_err(|_| StoreError::Closed)?.into_iter().try_for_each(|answer| answer.map(drop))
}
