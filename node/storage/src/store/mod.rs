//! The store: a node's registers and promises on its own disk.
//!
//! A write-ahead log (one sync for many operations) stands in front of redb (written by rare checkpoints); what lies
//! between the two is in memory. Bodies stay in the log, and redb is their index.
//! One writer judges and commits all operations in order; reads go straight to what it
//! has published, which is always on disk. `docs/storage.md` has the formats and the walk of a write; why it is so is
//! in `docs/decisions/0002-write-ahead-log.md`.

mod aside;
mod ballast;
mod batch;
mod compactor;
mod error;
mod format;
mod identity;
mod index;
mod metrics;
mod open;
mod operation;
mod options;
mod releases;
mod repair;
mod room;
mod secured;
mod shared;
mod stats;
mod wal;
mod witnessed;
mod writer;

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use holdfast_core::background::Amount;
use holdfast_core::ids::{BucketName, NodeId, ObjectName, OpId, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::register::{Digest, DigestKey, Lost, Purge};
use holdfast_core::term::Term;
use node_env::{Blocking, Disk, Env, real, settle, tasks};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

pub use aside::Holds;
pub use error::{OpenError, StoreError};
pub use format::{BODY_INSIDE_BYTES_MAX, FORMAT, FORMAT_NEWEST};
pub use identity::IDENTITY_FILE;
pub use identity::{copy_identity, raise_level, stored_level, stored_node};
pub use index::base::is_guarded;
pub use index::elsewhere::{INDEX_DIR_FILE, IndexDirs};
pub use index::ranges::RangePage;
pub use index::scan::{
    BallotPage, Checked, KeptPage, OutboxPage, SCAN_ENTRIES_MAX, ScanPage, ScanStart, Tombstone,
    TombstonePage,
};
pub use operation::{ReplicaAnswer, ReplicaOp};
pub use options::{CHECKPOINT_LOG_BYTES, CHECKPOINT_QUIET_S, StoreOptions};
pub use secured::end_rotation;
pub use stats::StoreStats;

use crate::storage_key;
use aside::Aside;
pub use compactor::Space;
use compactor::{Compactor, Relocator};
use index::checkpoint::{CheckpointPolicy, Checkpoints, Work};
use index::scan::Span;
use index::{ranges, read_ahead, scan};
use open::Opened;
use operation::{Done, OnDone, Task};
use repair::lost;
pub use room::Room;
use shared::{Shared, count};
use wal::frame;
use writer::{Command, Submission, Writer};

/// Submissions that wait for the writer at most.
const QUEUE_SUBMISSIONS: usize = 4096;
/// Bytes that wait for the writer at most, in kilobytes: a few batches.
const QUEUE_KIB: u32 = 32 << 10;
/// Bytes of one submission at most. Compile-time relation: it fits the queue and a log frame.
const SUBMISSION_BYTES_MAX: usize = 16 << 20;
const _: () = assert!(SUBMISSION_BYTES_MAX <= (QUEUE_KIB as usize) << 10);
const _: () = assert!(2 * SUBMISSION_BYTES_MAX <= frame::PAYLOAD_BYTES_MAX);

/// A node's registers and promises. Cheap to clone; all methods may be called from anywhere.
#[derive(Clone)]
pub struct Store {
    node: NodeId,
    shared: Arc<Shared>,
    commands: mpsc::Sender<Command>,
    checkpointer: mpsc::WeakUnboundedSender<Work>,
    room: Arc<Semaphore>,
    aside: Arc<Aside>,
    disk: Arc<dyn Disk>,
    /// Held while the compactor uses the disk.
    compacting: Arc<tokio::sync::Mutex<()>>,
    /// The ticker and the compactor end with the last of the clones.
    _tasks: Arc<[AbortOnDropHandle<()>; 2]>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store")
            .field("node", &self.node)
            .field("stats", &self.stats())
            .finish_non_exhaustive()
    }
}

impl Store {
    /// Opens the environment's data folder; an empty one becomes a new node's.
    pub async fn open(env: &Env, options: StoreOptions) -> Result<Self, OpenError> {
        let policy = CheckpointPolicy {
            log_bytes: options.checkpoint_log_bytes,
            log_bytes_max: options.checkpoint_log_bytes.saturating_mul(2),
            quiet: options.checkpoint_quiet,
        };
        let opened = match env.blocking {
            Blocking::InPlace => {
                let opened = open::open(env, &options)?;
                settle(&*env.disk).await;
                opened
            }
            Blocking::Threads => {
                let (sender, receiver) = oneshot::channel();
                let (env, options) = (env.clone(), options.clone());
                real::spawn_thread("store-open", move || {
                    let _ = sender.send(open::open(&env, &options));
                })?;
                let ended = |_| OpenError::Damaged("opening it panicked: see the log".to_owned());
                receiver.await.map_err(ended)??
            }
        };
        let Opened { node, shared, wal, checkpointer, ballast } = opened;
        let env = &Env { disk: Arc::clone(&shared.disk), ..env.clone() };
        let checkpoints = Checkpoints::start(env.blocking, checkpointer)?;
        let (commands, receiver) = mpsc::channel(QUEUE_SUBMISSIONS);
        let (room, compacting) = (Arc::new(Semaphore::new(QUEUE_KIB as usize)), Arc::default());
        let relocator = Relocator {
            env: env.clone(),
            shared: Arc::clone(&shared),
            writer: commands.downgrade(),
            queue_room: Arc::clone(&room),
            checkpointer: checkpoints.downgrade(),
            working: Arc::clone(&compacting),
        };
        let checkpointer = checkpoints.downgrade();
        Writer::new(env.clone(), Arc::clone(&shared), wal, checkpoints, policy, ballast).start(receiver)?;
        let ticker = tasks::spawn(tick(Arc::clone(&shared), commands.downgrade()));
        let compactor = tasks::spawn(Compactor::new(relocator, &options).run());
        let tasks = Arc::new([ticker, compactor].map(AbortOnDropHandle::new));
        let aside = Arc::new(Aside::new(env.blocking));
        Ok(Self {
            node,
            shared,
            commands,
            checkpointer,
            room,
            aside,
            disk: Arc::clone(&env.disk),
            compacting,
            _tasks: tasks,
        })
    }

    /// The node that this folder is of.
    pub fn node_id(&self) -> NodeId {
        self.node
    }

    /// The highest term that this replica has durably promised in a partition.
    pub fn promised(&self, partition: Partition) -> Term {
        self.shared.promised(partition)
    }

    /// Which tombstones of a partition have gone from this replica.
    pub fn purged(&self, partition: Partition) -> Purge {
        self.shared.purged(partition)
    }

    /// What this replica durably holds of a partition.
    pub fn digest(&self, partition: Partition) -> Digest {
        self.shared.digest(partition)
    }

    /// The same of all partitions, at one moment.
    pub fn digests(&self) -> Box<[Digest]> {
        let published = self.shared.published.read();
        let tallies = published.tallies.iter().zip(Partition::all());
        tallies.map(|(tally, at)| self.shared.marked(published.lost.as_deref(), at, tally.digest)).collect()
    }

    /// How much this replica durably holds of each partition.
    pub fn amounts(&self) -> Box<[Amount]> {
        self.shared.published.read().tallies.iter().map(|tally| tally.amount).collect()
    }

    /// The digest key that it was opened with. See [`Self::current_digest_key`].
    pub fn digest_key(&self) -> &DigestKey {
        &self.shared.opening_digest_key
    }

    /// The free bytes below which it refuses new objects.
    pub fn reserve_bytes(&self) -> u64 {
        self.shared.reserve_bytes
    }

    /// What is durably accepted for a key; the body only when it is asked for. Does not wait for the writer.
    pub fn read(&self, name: &ObjectName, with_body: bool) -> Holds {
        self.shared.check()?;
        self.told(name, self.shared.record(&storage_key(name), with_body))
    }

    fn told(&self, name: &ObjectName, holds: Holds) -> Holds {
        holds.inspect(|holds| witnessed::told(&self.shared, name, holds.as_ref().map(|(ballot, _)| *ballot)))
    }

    /// The heads of a bucket in key order, from `start`, those with `prefix`: at most `limit` (and never more than
    /// [`SCAN_ENTRIES_MAX`]).
    pub fn scan(
        &self,
        bucket: &BucketName,
        prefix: &str,
        start: ScanStart<'_>,
        limit: usize,
    ) -> Result<ScanPage, StoreError> {
        self.scan_span(Span::new(bucket, prefix, start, limit, false))
    }

    /// The same, with the keys that have no object in [`ScanPage::tombstones`].
    pub fn scan_split(
        &self,
        bucket: &BucketName,
        prefix: &str,
        start: ScanStart<'_>,
        limit: usize,
    ) -> Result<ScanPage, StoreError> {
        self.scan_span(Span::new(bucket, prefix, start, limit, true))
    }

    /// A key below which nothing with `prefix` has an object, from `start` on. `None`: nothing has one.
    pub fn first_live(
        &self,
        bucket: &BucketName,
        prefix: &str,
        start: ScanStart<'_>,
    ) -> Result<Option<String>, StoreError> {
        self.shared.check()?;
        Span::new(bucket, prefix, start, 1, true)
            .map_or(Ok(None), |span| scan::first_live(&self.shared, span))
    }

    /// As [`Self::ballots`] to the last key, without the keys that have neither an object nor versions.
    pub fn live_ballots(&self, partitions: &PartitionSet, after: &[u8]) -> Result<BallotPage, StoreError> {
        self.shared.check()?;
        scan::ballots(&self.shared, partitions, after, None, false, true)
    }

    fn scan_span(&self, span: Option<Span>) -> Result<ScanPage, StoreError> {
        self.shared.check()?;
        let Some(span) = span else {
            return Ok(ScanPage { entries: Vec::new(), tombstones: Default::default(), complete: true });
        };
        let (page, next) = read_ahead::page(&self.shared, &span)?;
        if let Some(next) = next {
            self.meanwhile(move |store| next.read(&store.shared));
        }
        Ok(page)
    }

    /// The digests of what is durably held of some partitions, in the ranges of keys from the bound `from` on (empty:
    /// from the first); as many as one call looks at. Errors with [`StoreError::Lost`] where something may be missing.
    pub fn ranges(&self, partitions: &PartitionSet, from: &[u8]) -> Result<RangePage, StoreError> {
        self.shared.check()?;
        ranges::page(&self.shared, partitions, from)
    }

    /// What is accepted in some partitions, after the stored key `after`, up to and with `until` (`None`: to the last);
    /// as much of it as one call looks at. Where something of it is lost that is an error, or, `despite_loss`, what is
    /// left.
    pub fn ballots(
        &self,
        partitions: &PartitionSet,
        after: &[u8],
        until: Option<&[u8]>,
        despite_loss: bool,
    ) -> Result<BallotPage, StoreError> {
        self.shared.check()?;
        scan::ballots(&self.shared, partitions, after, until, despite_loss, false)
    }

    /// The tombstones of some partitions after the stored key `after`, of which no operation is above `until`; as much
    /// of it as one call looks at.
    pub fn tombstones(
        &self,
        partitions: &PartitionSet,
        after: &[u8],
        until: OpId,
    ) -> Result<TombstonePage, StoreError> {
        self.shared.check()?;
        index::tombstone_scan::page(&self.shared, partitions, after, until)
    }

    /// The keys with events in their outbox, among up to `limit` keys from `from` on.
    pub fn outboxes(&self, from: Option<&ObjectName>, limit: usize) -> Result<OutboxPage, StoreError> {
        self.shared.check()?;
        scan::outboxes(&self.shared, from, limit)
    }

    /// The large bodies in up to `limit` side registers of a key, with numbers below `below`.
    pub fn kept_bodies(&self, owner: &ObjectName, below: u64, limit: usize) -> Result<KeptPage, StoreError> {
        self.shared.check()?;
        scan::kept_bodies(&self.shared, owner, below, limit)
    }

    /// Reads some records with their bodies, for nobody, from after the stored key `after` on. `None`: there are no
    /// more.
    pub fn check_some(&self, after: &[u8]) -> Result<Option<Checked>, StoreError> {
        self.shared.check()?;
        scan::check_some(&self.shared, after)
    }

    /// Reads again some of what lies on the disk of records that may be in memory too, from a place in the file on.
    /// Answers where to go on; `None`: there is no more.
    pub fn check_seen(&self, from: u64) -> Result<Option<u64>, StoreError> {
        self.shared.check()?;
        scan::check_seen(&self.shared, from)
    }

    /// Carries out one operation. When this is dropped before it answers, the operation may still happen.
    pub async fn apply(&self, operation: ReplicaOp) -> Result<ReplicaAnswer, StoreError> {
        let mut answers = self.apply_all(vec![operation]).await;
        answers.pop().unwrap_or(Err(StoreError::Closed))
    }

    /// Carries out some operations, in their order and mostly in one commit. One answer for each.
    pub async fn apply_all(&self, operations: Vec<ReplicaOp>) -> Vec<Result<ReplicaAnswer, StoreError>> {
        let count = operations.len();
        let (sender, receiver) = oneshot::channel();
        self.submit(operations, move |answers| {
            // Whoever asked may have gone.
            let _ = sender.send(answers);
        })
        .await;
        receiver.await.unwrap_or_else(|_| vec![Err(StoreError::Closed); count])
    }

    /// Queues operations, waiting for room in the queue, and has `on_done` called exactly once with one answer for
    /// each. It is called on the writer's thread (or on this task, when they cannot be queued): it must not block.
    pub async fn submit(
        &self,
        operations: Vec<ReplicaOp>,
        on_done: impl FnOnce(Vec<Result<ReplicaAnswer, StoreError>>) + Send + 'static,
    ) {
        let Some(prepared) = self.prepare(operations, Box::new(on_done)) else { return };
        let Ok(room) = Arc::clone(&self.room).acquire_many_owned(prepared.kib).await else { return };
        // A writer that has ended drops the submission, which calls back with an error.
        let _ = self.commands.send(Command::Work(prepared.submission(room))).await;
    }

    /// As [`Self::submit`], but refuses at once with [`StoreError::Overloaded`] when the queue is full.
    pub fn try_submit(
        &self,
        operations: Vec<ReplicaOp>,
        on_done: impl FnOnce(Vec<Result<ReplicaAnswer, StoreError>>) + Send + 'static,
    ) {
        let Some(prepared) = self.prepare(operations, Box::new(on_done)) else { return };
        let room = Arc::clone(&self.room).try_acquire_many_owned(prepared.kib);
        match (room, self.commands.try_reserve()) {
            (Ok(room), Ok(place)) => place.send(Command::Work(prepared.submission(room))),
            (_, Err(mpsc::error::TrySendError::Closed(()))) => drop(prepared),
            _ => prepared.done.refuse(&StoreError::Overloaded),
        }
    }

    /// Checks and encodes here, where it holds nobody up. `None`: `on_done` was called with errors.
    fn prepare(&self, operations: Vec<ReplicaOp>, on_done: OnDone) -> Option<Prepared> {
        let done = Done::new(operations.len(), on_done);
        if let Err(error) = self.shared.check() {
            done.refuse(&error);
            return None;
        }
        let tasks: Vec<Task> = operations.into_iter().map(Task::new).collect();
        let log_bytes: usize = tasks.iter().map(Task::log_bytes).sum();
        if log_bytes > SUBMISSION_BYTES_MAX {
            done.refuse(&StoreError::NotWhole("operations submitted together are over 16 MiB: split them"));
            return None;
        }
        let kib = u32::try_from(log_bytes.div_ceil(1024)).expect("bounded by the limit above");
        Some(Prepared { tasks, log_bytes, kib, done })
    }

    /// The disk has failed with something else that is kept beside the records: the store fails too.
    pub fn fail(&self, why: &str) {
        self.shared.fail(why);
    }

    /// Whether it has failed because of damage that can be mended: by opening it again with [`StoreOptions::mend`].
    pub fn is_damaged(&self) -> bool {
        self.shared.is_damaged()
    }

    /// Whether records here cannot be read, which nobody has mended yet: nor can anybody tell which ones they are.
    pub fn has_damage(&self) -> bool {
        self.shared.has_damage()
    }

    /// The same, without what is merely [unreadable](Self::is_unreadable): only mending ends this.
    pub fn has_damaged_records(&self) -> bool {
        self.shared.has_damaged_records()
    }

    /// Until more such damage is met. For one caller.
    pub async fn until_damage(&self) {
        self.shared.damage_met.notified().await;
    }

    /// Whether the disk could not read something at the last look that is in memory still.
    pub fn is_unreadable(&self) -> bool {
        self.shared.is_unreadable()
    }

    /// Has damage mended that was met too soon after the last time, once that is over: the store fails, as when damage
    /// is met.
    pub fn mend_if_due(&self) {
        self.shared.mend_if_due("the corruption was detected earlier");
    }

    /// What damage has taken and other replicas have not told yet.
    pub fn lost(&self) -> Option<Arc<Lost>> {
        self.shared.lost()
    }

    /// Promises terms that [`enough`](holdfast_core::register::lost::enough) other replicas have promised: from then on
    /// this one votes in these partitions, and takes records for keys that it has lost.
    pub async fn fence_lost(&self, terms: &[(Partition, Term)]) -> Result<(), StoreError> {
        let promise =
            |(partition, term): &(Partition, Term)| ReplicaOp::Fence { partition: *partition, term: *term };
        self.apply_all(terms.iter().map(promise).collect())
            .await
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?;
        let partitions = terms.iter().map(|(partition, _)| *partition).collect();
        self.shared.change_lost(|lost| {
            lost.fence(&partitions);
            true
        });
        // Or it could not vote after a restart until all others are there.
        self.keep_lost().await;
        Ok(())
    }

    /// Everything that was chosen for these partitions is here again.
    pub async fn refilled(&self, partitions: &PartitionSet) {
        // Who asked it what is here may have taken a failure for an answer.
        if self.shared.check().is_err() {
            return;
        }
        witnessed::refilled(&self.shared, partitions);
        self.shared.change_lost(|lost| lost.refill(partitions));
        self.keep_lost().await;
    }

    /// Sees to it that what is lost has room here. Only where enough others have all of it.
    pub async fn make_room_for_lost(&self) {
        self.change_files(|disk, store| lost::make_room(disk, store.space().garbage_bytes)).await;
    }

    /// Writes down what is lost still.
    async fn keep_lost(&self) {
        self.change_files(|disk, store| match store.lost() {
            Some(lost) => lost::keep(disk, &lost, lost::Change::None),
            None => lost::forget(disk),
        })
        .await;
    }

    /// Changes what is kept of the damage, while the store is sound.
    async fn change_files(&self, change: impl FnOnce(&dyn Disk, &Self) -> io::Result<()> + Send + 'static) {
        let disk = Arc::clone(&self.disk);
        let (sender, receiver) = oneshot::channel();
        self.aside(move |store| {
            let changed = if store.shared.check().is_ok() { change(&*disk, store) } else { Ok(()) };
            store.shared.garbage_changed.notify_one();
            // Whoever asked may have gone.
            let _ = sender.send(changed);
        });
        if let Ok(Err(error)) = receiver.await {
            // It is looked for again after the next start.
            tracing::warn!(%error, "cannot persist the repair progress of lost records");
        }
    }

    /// Why the store has failed for good, if it has: the node must stop.
    pub fn failed(&self) -> Option<&str> {
        self.shared.failure()
    }

    /// Until it has failed for good, if ever: why.
    pub async fn until_failed(&self) -> &str {
        self.shared.until_failed().await
    }

    /// What the disk has room for, as it changes.
    pub fn room(&self) -> watch::Receiver<Room> {
        self.shared.room.subscribe()
    }

    /// Whether nobody should begin to write a new object here.
    pub fn is_full(&self) -> bool {
        self.shared.look_for_room_if_stale();
        *self.shared.room.borrow() != Room::Enough
    }

    /// Makes it count as full while less than so many bytes are free beyond its reserve.
    pub fn hold_back(&self, bytes: u64) {
        self.shared.held_back.store(bytes, Ordering::Relaxed);
    }

    /// Whether the disk, as it is now, has room for files beside the store's own.
    pub fn has_room_for_files(&self) -> bool {
        self.shared.look_for_room()
    }

    /// Has the log checkpointed within a moment, unless a checkpoint is under way then.
    pub fn checkpoint_soon(&self) {
        self.shared.wants_checkpoint.store(true, Ordering::Relaxed);
    }

    /// The device that holds the index, unless that is the data folder's.
    pub fn index_disk(&self) -> Option<&dyn Disk> {
        self.shared.disk.index_disk()
    }

    /// The rows that searches for tombstones have read.
    pub fn tombstone_scan_rows(&self) -> u64 {
        self.shared.counters.tombstone_scan_rows.load(Ordering::Relaxed)
    }

    /// Counts damaged bytes that were found in files beside the store's own.
    pub fn count_damage(&self) {
        count(&self.shared.counters.integrity_errors, 1);
    }

    /// The space that bodies take, and the state of compaction.
    pub fn space(&self) -> Space {
        *self.shared.space.lock()
    }

    /// Carries out what is queued, checkpoints, and gives the folder free. Later operations are refused.
    pub async fn close(&self) -> Result<(), StoreError> {
        // A page that is read ahead would take the closed file for one that has failed.
        let _no_reads = self.aside.stop().await;
        let _no_compaction = self.compacting.lock().await;
        let (sender, receiver) = oneshot::channel();
        let _ = self.commands.send(Command::Close(sender)).await;
        // The sender is dropped when the writer has ended, or had before.
        let _ = receiver.await;
        self.shared.close();
        self.shared.failure().map_or(Ok(()), |why| Err(StoreError::Failed(why.to_owned())))
    }
}

/// Operations ready to be queued.
struct Prepared {
    tasks: Vec<Task>,
    log_bytes: usize,
    kib: u32,
    done: Done,
}

impl Prepared {
    fn submission(self, room: tokio::sync::OwnedSemaphorePermit) -> Submission {
        Submission { tasks: self.tasks, log_bytes: self.log_bytes, done: self.done, room }
    }
}

/// Tells the writer the time, while it has something to be checkpointed or waits for room, until nobody holds the
/// store.
async fn tick(shared: Arc<Shared>, commands: mpsc::WeakSender<Command>) {
    // What the start has replayed.
    let mut pending = shared.needs_ticks();
    loop {
        if pending {
            shared.pending.start();
        }
        shared.pending.tick().await;
        let Some(commands) = commands.upgrade() else { return };
        if commands.is_closed() {
            return;
        }
        pending = shared.needs_ticks();
        if pending {
            // A full queue means that the writer is awake anyway.
            let _ = commands.try_send(Command::Tick(Instant::now()));
        }
    }
}
