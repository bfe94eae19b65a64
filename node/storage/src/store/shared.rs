//! What readers, the writer and the checkpointer share: the published state, and how the store is.
//!
//! Everything in [`Published`] is on disk: the writer publishes after its sync.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::record::Record;
use holdfast_core::register::{Digest, DigestKey, Lost, Purge};
use holdfast_core::sometimes;
use holdfast_core::term::Term;
use node_env::pulse::Pulse;
use node_env::witness::Witness;
use node_env::{Disk, Env};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::compactor::Space;
use super::error::StoreError;
use super::operation::Task;
use super::room::Room;
use super::{Holds, StoreOptions, format};
use crate::store::index::at_once;
use crate::store::index::counter_scan::UsageCounters;
use crate::store::index::memtable::{Entry, Held, Memtable};
use crate::store::index::parts::Progress;
use crate::store::index::read_ahead::Expected;
use crate::store::index::released::Released;
use crate::store::index::snapshot::Snapshot;
use crate::store::index::tally::Tally;
use crate::store::repair::unmended;
use crate::store::wal::bodies::{Bodies, Source};
use crate::store::wal::location::Location;

/// The durable state, for readers.
pub(super) struct Published {
    pub(super) memtable: Memtable,
    pub(super) base: Arc<Snapshot>,
    /// Earlier snapshots, which readers may still hold.
    pub(super) replaced: Vec<Weak<Snapshot>>,
    /// By partition.
    pub(super) promised: Box<[Term]>,
    /// By partition.
    pub(super) purged: Box<[Purge]>,
    /// What is held, by partition.
    pub(super) tallies: Box<[Tally]>,
    /// The key of their digests.
    pub(super) digest_key: DigestKey,
    /// What damage has taken.
    pub(super) lost: Option<Arc<Lost>>,
}

/// Where the one checkpoint stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CheckpointPhase {
    /// None is under way: nothing is frozen.
    Idle,
    /// The frozen generation is being written.
    Running,
    /// It found no room. The frozen generation waits to be tried again.
    Full,
    /// It has failed, and the store with it.
    Failed,
    /// The checkpointer has ended.
    Ended,
}

/// How often the writer looks whether it is quiet. Only while there is something to be checkpointed.
const TICK: Duration = Duration::from_secs(1);
/// Bounds the system calls that puts cause.
const ROOM_FRESH_FOR: Duration = Duration::from_millis(10);

/// Counters, for the status and the tests. They only rise.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) operations: AtomicU64,
    pub(super) commits: AtomicU64,
    pub(super) log_bytes: AtomicU64,
    pub(super) checkpoints: AtomicU64,
    pub(super) integrity_errors: Arc<AtomicU64>,
    pub(super) disk_full: AtomicU64,
    pub(super) reopenings: AtomicU64,
    /// Rows that searches for tombstones have read.
    pub(super) tombstone_scan_rows: AtomicU64,
}

/// Adds to a counter.
pub(super) fn count(counter: &AtomicU64, by: u64) {
    counter.fetch_add(by, Ordering::Relaxed);
}

pub(super) struct Shared {
    pub(super) published: RwLock<Published>,
    pub(super) counters: Counters,
    pub(super) released: Released,
    /// See [`super::Store::is_salvaged`].
    pub(super) is_salvaged: bool,
    /// The segments whose live bytes have changed in the published index since the compactor last looked.
    pub(super) changed_segments: Mutex<BTreeSet<u64>>,
    pub(super) usage: UsageCounters,
    pub(super) deleted_runs: Mutex<crate::store::index::deleted_runs::DeletedRuns>,
    pub(super) live_runs: Mutex<crate::store::index::live_runs::LiveRuns>,
    pub(super) expected: Expected,
    pub(super) room: watch::Sender<Room>,
    /// Bytes that were given back within redb's file and not taken again.
    pub(super) given_back: AtomicU64,
    /// What new objects must leave free beyond the reserve.
    pub(super) held_back: AtomicU64,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) bodies: Bodies,
    pub(super) space: Mutex<Space>,
    /// Wakes the compactor.
    pub(super) garbage_changed: Notify,
    /// Bytes of the disk that new objects leave free.
    pub(super) reserve_bytes: u64,
    /// When the free space was last measured.
    looked_at: Mutex<Instant>,
    pub(super) opening_digest_key: DigestKey,
    /// Ticks while there is something to be checkpointed.
    pub(super) pending: Pulse,
    node: NodeId,
    /// Damage that is met from then on ends the use of this store, so that it can be mended.
    mend_from: Option<Instant>,
    /// Damage was met at any time.
    has_damage: AtomicBool,
    /// Whenever damage is met, or something that cannot be read.
    pub(super) damage_met: Notify,
    /// A part of the file cannot be read.
    is_unreadable: AtomicBool,
    /// The same, in the look that goes on.
    meets_unreadable: AtomicBool,
    /// The log is to be checkpointed at the next tick, however short it is.
    pub(super) wants_checkpoint: AtomicBool,
    /// Damage has ended the use of this store.
    damaged: AtomicBool,
    failure: OnceLock<String>,
    /// Cancelled once `failure` is set.
    failed: CancellationToken,
    closed: AtomicBool,
    phase: watch::Sender<CheckpointPhase>,
    /// Of the running checkpoint.
    pub(super) progress: Mutex<Option<Progress>>,
    /// Held while redb's file is written, and perhaps opened again.
    pub(super) base_writing: Mutex<()>,
    /// Is told what has become durable.
    pub(super) witness: Arc<dyn Witness>,
    /// Claims the data folder.
    claim: Mutex<Option<Box<dyn Send + Sync>>>,
}

impl Shared {
    pub(super) fn new(
        published: Published,
        claim: Box<dyn Send + Sync>,
        env: &Env,
        node: NodeId,
        given_back: u64,
        options: &StoreOptions,
    ) -> Self {
        Self {
            published: RwLock::new(published),
            counters: Counters {
                integrity_errors: Arc::clone(&options.integrity_errors),
                ..Counters::default()
            },
            released: Released::default(),
            is_salvaged: false,
            changed_segments: Mutex::default(),
            usage: UsageCounters::default(),
            deleted_runs: Default::default(),
            live_runs: Mutex::default(),
            expected: Expected::default(),
            room: watch::Sender::new(Room::Enough),
            given_back: AtomicU64::new(given_back),
            held_back: AtomicU64::new(0),
            disk: Arc::clone(&env.disk),
            bodies: Bodies::new(&env.disk, Arc::clone(&options.integrity_errors)),
            space: Mutex::default(),
            garbage_changed: Notify::new(),
            reserve_bytes: options.reserve_bytes,
            looked_at: Mutex::new(Instant::now()),
            opening_digest_key: options.digest_key,
            node,
            mend_from: options.mend_after.map(|after| Instant::now() + after),
            has_damage: AtomicBool::new(false),
            damage_met: Notify::new(),
            is_unreadable: AtomicBool::new(false),
            meets_unreadable: AtomicBool::new(false),
            wants_checkpoint: AtomicBool::new(false),
            damaged: AtomicBool::new(false),
            pending: Pulse::new(TICK),
            failure: OnceLock::new(),
            failed: CancellationToken::new(),
            closed: AtomicBool::new(false),
            phase: watch::Sender::new(CheckpointPhase::Idle),
            progress: Mutex::new(None),
            base_writing: Mutex::new(()),
            witness: Arc::clone(&env.witness),
            claim: Mutex::new(Some(claim)),
        }
    }

    /// Another program may have filled the disk of an idle store. A busy one looks after each commit.
    pub(super) fn look_for_room_if_stale(&self) {
        if self.looked_at.lock().elapsed() >= ROOM_FRESH_FOR {
            self.look_for_room();
        }
    }

    /// Sees how much room the disk has now. Whether it has enough for files beside redb's: what was given back within
    /// that is of no use to them.
    pub(super) fn look_for_room(&self) -> bool {
        if self.reserve_bytes == 0 {
            return true;
        }
        *self.looked_at.lock() = Instant::now();
        // What a disk does not tell, its errors will.
        let Ok(free) = self.disk.free() else { return true };
        let given_back = self.given_back.load(Ordering::Relaxed);
        let index_free = self.disk.index_disk().and_then(|index| index.free().ok());
        let held_back = self.held_back.load(Ordering::Relaxed);
        let is_short = held_back > 0 && free < self.reserve_bytes.saturating_add(held_back);
        let changed = self.room.send_if_modified(|room| {
            let before = *room;
            *room = match index_free {
                None => before.next(free, given_back, self.reserve_bytes),
                Some(index_free) => before.next(free, 0, self.reserve_bytes).max(before.next(
                    index_free,
                    given_back,
                    self.reserve_bytes,
                )),
            };
            if is_short {
                *room = Room::Short.max(*room);
            }
            match (before, *room) {
                (Room::Enough, Room::Short | Room::Scarce) => {
                    tracing::warn!(
                        free,
                        index_free,
                        reserve = self.reserve_bytes,
                        "the disk is nearly full: refusing new objects until there is more free space"
                    );
                }
                (Room::Short | Room::Scarce, Room::Enough) => {
                    sometimes!("a disk that was nearly full has room again");
                    tracing::info!(free, "the disk has free space again");
                }
                _ => {}
            }
            before != *room
        });
        if changed {
            self.pending.start();
        }
        free.min(index_free.unwrap_or(free)) >= self.reserve_bytes
    }

    /// Whether something is not checkpointed yet, or the disk is watched for room.
    pub(super) fn needs_ticks(&self) -> bool {
        let memtable = &self.published.read().memtable;
        memtable.active.log_bytes > 0 || memtable.frozen.is_some() || *self.room.borrow() != Room::Enough
    }

    /// What memory has of a key, and where to look otherwise.
    fn look_up(&self, key: &[u8]) -> Result<LookedUp, StoreError> {
        let published = self.published.read();
        match &published.lost {
            // Who does not know by which config it is a voter does not answer those who count.
            Some(lost) if !lost.votes(Partition::of_name(key)) => Err(StoreError::Lost),
            lost => Ok((published.memtable.find(key), Arc::clone(&published.base), lost.clone())),
        }
    }

    pub(super) fn base(&self) -> Arc<Snapshot> {
        Arc::clone(&self.published.read().base)
    }

    /// Until no reader holds a snapshot older than the current one.
    pub(super) async fn until_old_snapshots_are_dropped(&self) {
        let old = self.published.read().replaced.clone();
        while old.iter().any(|snapshot| snapshot.strong_count() > 0) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Reads a key's body for relocation, if it has one beside the head at a location that `is_wanted`.
    pub(super) fn relocation(
        &self,
        key: &[u8],
        is_wanted: impl Fn(Option<Location>) -> bool,
    ) -> Result<Option<Task>, StoreError> {
        let Some(entry) =
            self.find(key)?.filter(|entry| entry.has_body_beside() && is_wanted(entry.location))
        else {
            return Ok(None);
        };
        // If this is a later record already, the writer finds that the location has changed.
        let body = self.record(key, true)?.and_then(|(_, record)| record.object()?.body().inline().cloned());
        Ok(body.map(|body| Task::Relocate { key: key.to_vec(), from: entry.location, body }))
    }

    /// Verifies a checkpointed entry's body on the device. Corruption is recorded for repair, and is no error.
    pub(super) fn scrub_body(&self, key: &[u8], entry: &Entry) -> Result<(), StoreError> {
        let Some(location) = entry.location.filter(|_| self.published.read().memtable.find(key).is_none())
        else {
            return Ok(());
        };
        match self.bodies.read(key, entry, location, Source::Device) {
            Ok(_) | Err(StoreError::Integrity(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// What a key holds, durably. The body may be left out.
    pub(super) fn find(&self, key: &[u8]) -> Result<Option<Entry>, StoreError> {
        let (entry, base, lost) = self.look_up(key)?;
        match entry {
            Some(held) => Ok(held),
            None => found_or_lost(key, lost, self.read_base(&base, |base| base.find(key))?),
        }
    }

    /// A key's record, durably.
    pub(super) fn record(&self, key: &[u8], with_body: bool) -> Holds {
        let (entry, base, lost) = self.look_up(key)?;
        match entry {
            Some(held) => self.decoded(key, held, with_body),
            None => {
                let body = with_body.then_some((&self.bodies, Source::Any));
                found_or_lost(key, lost, self.read_base(&base, |base| base.record(key, body))??)
            }
        }
    }

    /// The same, if it can be had without waiting for the disk. `tries_file`: from the system's cache, too.
    pub(super) fn record_at_once(&self, key: &[u8], with_body: bool, tries_file: bool) -> Option<Holds> {
        let (entry, base, lost) = match self.look_up(key) {
            Ok(looked_up) => looked_up,
            Err(error) => return Some(Err(error)),
        };
        let found = match entry {
            Some(held) => return Some(self.decoded(key, held, with_body)),
            None if tries_file => at_once::attempt(|| {
                base.record(key, with_body.then_some((&self.bodies, Source::PageCache)))?
            })?,
            None => Some(base.cached(key, with_body)?),
        };
        Some(found_or_lost(key, lost, found))
    }

    fn decoded(&self, key: &[u8], held: Held, with_body: bool) -> Holds {
        let Some(entry) = held else { return Ok(None) };
        Ok(Some((entry.ballot, self.decode_logged(key, &entry, with_body)?)))
    }

    /// Decodes an entry that is not checkpointed yet. A body that does not match an intact head is the placeholder of an
    /// unrecoverable one, and no damage to the index.
    pub(super) fn decode_logged(
        &self,
        key: &[u8],
        entry: &Entry,
        with_body: bool,
    ) -> Result<Record, StoreError> {
        if !with_body {
            return self.counted(format::decode_entry(key, entry, false));
        }
        match (format::decode_whole(key, entry, Some(&self.bodies.checksums)), entry.location) {
            (Err(_), Some(location)) if format::decode_entry(key, entry, false).is_ok() => {
                Err(self.bodies.on_mismatch(key, location))
            }
            (decoded, _) => self.counted(decoded),
        }
    }

    /// Reads from a snapshot, and again from its successor as often as redb's file was opened anew meanwhile: after
    /// each checkpoint that found no room. What fails twice in the same is broken.
    pub(super) fn read_base<T>(
        &self,
        base: &Arc<Snapshot>,
        read: impl Fn(&Snapshot) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut base = Arc::clone(base);
        let mut result = read(&base);
        while let Err(StoreError::Failed(_)) = result {
            drop(self.base_writing.lock());
            let newest = Arc::clone(&self.published.read().base);
            let is_same = Arc::ptr_eq(&newest, &base);
            base = newest;
            result = read(&base);
            if let (true, Err(StoreError::Failed(why))) = (is_same, &result) {
                self.fail(why);
                break;
            }
        }
        self.counted(result)
    }

    /// Notes an integrity error.
    pub(super) fn counted<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Err(StoreError::Integrity(what)) = &result {
            sometimes!("stored bytes are found to be damaged");
            tracing::error!(what, "stored data is corrupt");
            self.on_damage(what);
        }
        result
    }

    /// Something was met that cannot be read.
    pub(super) fn on_damage(&self, what: &str) {
        count(&self.counters.integrity_errors, 1);
        if !self.has_damage.swap(true, Ordering::AcqRel)
            && self.mend_from.is_some()
            && let Err(error) = unmended::note(&*self.disk)
        {
            tracing::error!(%error, "cannot mark the records as corrupt for the next start");
        }
        self.damage_met.notify_one();
        self.mend_if_due(what);
    }

    /// The disk cannot read something that is in memory still.
    pub(super) fn on_unreadable(&self) {
        self.is_unreadable.store(true, Ordering::Release);
        self.meets_unreadable.store(true, Ordering::Release);
        self.damage_met.notify_one();
    }

    /// All that is in memory was compared with the disk.
    pub(super) fn seen_all(&self) {
        self.is_unreadable.store(self.meets_unreadable.swap(false, Ordering::AcqRel), Ordering::Release);
    }

    /// Ends the use of this store where it has damage, so that the next opening mends it: a checkpoint would fail there
    /// sooner or later. Not so soon after the last time.
    pub(super) fn mend_if_due(&self, what: &str) {
        if self.has_damage.load(Ordering::Acquire)
            && self.mend_from.is_some_and(|from| Instant::now() >= from)
        {
            self.damaged.store(true, Ordering::Release);
            self.fail(&format!("stored records are corrupt and will be repaired at the next start: {what}"));
        }
    }

    /// Whether the last look at what is in memory has met something that the disk cannot read.
    pub(super) fn is_unreadable(&self) -> bool {
        self.is_unreadable.load(Ordering::Acquire)
    }

    /// Whether some record cannot be read, and is not known to be lost yet.
    pub(super) fn has_damage(&self) -> bool {
        self.has_damaged_records() || self.is_unreadable()
    }

    pub(super) fn has_damaged_records(&self) -> bool {
        self.has_damage.load(Ordering::Acquire)
    }

    /// Whether it has failed because of damage that the next opening can mend.
    pub(super) fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::Acquire)
    }

    pub(super) fn promised(&self, partition: Partition) -> Term {
        self.published.read().promised[partition.index()]
    }

    pub(super) fn purged(&self, partition: Partition) -> Purge {
        self.published.read().purged[partition.index()]
    }

    pub(super) fn digest(&self, partition: Partition) -> Digest {
        let published = self.published.read();
        self.marked(published.lost.as_deref(), partition, published.tallies[partition.index()].digest)
    }

    /// The digest as others may see it.
    pub(super) fn marked(&self, lost: Option<&Lost>, partition: Partition, mut digest: Digest) -> Digest {
        if let Some(lost) = lost {
            lost.mark(self.node, partition, &mut digest);
        }
        digest
    }

    pub(super) fn lost(&self) -> Option<Arc<Lost>> {
        self.published.read().lost.clone()
    }

    /// Changes what is known to be lost.
    pub(super) fn change_lost(&self, change: impl FnOnce(&mut Lost) -> bool) {
        let mut published = self.published.write();
        if let Some(lost) = published.lost.as_mut()
            && !change(Arc::make_mut(lost))
        {
            published.lost = None;
        }
    }

    /// Fails for good.
    pub(super) fn fail(&self, why: &str) {
        if self.failure.set(why.to_owned()).is_ok() {
            self.failed.cancel();
            if !self.closed.load(Ordering::Acquire) {
                sometimes!("the store fails for good");
                tracing::error!(why, "the store has failed: the node must stop");
            }
        }
    }

    /// Until it has failed, if ever: why.
    pub(super) async fn until_failed(&self) -> &str {
        self.failed.cancelled().await;
        self.failure().expect("it is set before the token is cancelled")
    }

    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Whether operations are still taken.
    pub(super) fn check(&self) -> Result<(), StoreError> {
        if let Some(why) = self.failure.get() {
            return Err(StoreError::Failed(why.clone()));
        }
        if self.closed.load(Ordering::Acquire) { Err(StoreError::Closed) } else { Ok(()) }
    }

    /// Ends all use, and lets another process have the folder.
    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.claim.lock().take();
    }

    pub(super) fn phase(&self) -> CheckpointPhase {
        *self.phase.borrow()
    }

    pub(super) fn set_phase(&self, phase: CheckpointPhase) {
        self.phase.send_replace(phase);
    }

    /// Waits while a checkpoint is running.
    pub(super) async fn wait_while(&self, waiting: impl Fn(CheckpointPhase) -> bool) -> CheckpointPhase {
        let mut phase = self.phase.subscribe();
        let phase = phase.wait_for(|phase| !waiting(*phase)).await;
        *phase.expect("its sender is in here")
    }
}

/// What memory has of a key, the checkpointed store, and what is lost.
type LookedUp = (Option<Held>, Arc<Snapshot>, Option<Arc<Lost>>);

/// What is found nowhere was never written, or is lost.
fn found_or_lost<T>(key: &[u8], lost: Option<Arc<Lost>>, found: Option<T>) -> Result<Option<T>, StoreError> {
    if found.is_none() && lost.is_some_and(|lost| lost.has(key)) {
        sometimes!("a replica does not say that it holds nothing where it has lost something");
        return Err(StoreError::Lost);
    }
    Ok(found)
}
