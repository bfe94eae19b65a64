//! Reads that may have to wait for the disk, kept away from those whom many wait for.
//!
//! From memory, or from the system's cache, a read takes less time than changing the thread. From a disk that must be
//! asked it takes milliseconds, and a peer's stream that carries out many of them would look as if its node hung. So a
//! record is read in place as far as that needs no waiting ([`crate::store::index::at_once`]), and else on a thread that may block.
//! Work that reads much is carried out in place until a read was slow; for a while after it, it goes there too.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::ids::ObjectName;
use holdfast_core::record::Record;
use holdfast_core::term::Ballot;
use node_env::{Blocking, real, tasks};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit, oneshot};
use tokio::time::{Instant, timeout};

use super::{Store, StoreError};
use crate::storage_key;

/// What a key holds, or why nobody can tell.
pub type Holds = Result<Option<(Ballot, Record)>, StoreError>;

/// A read that takes longer has waited for the disk.
const QUICK: Duration = Duration::from_millis(1);
/// The disk is taken to be slow for so long after such a read.
const SLOW_FOR: Duration = Duration::from_millis(500);
/// Reads that wait for the disk at a time; more wait for their turn. Half of the runtime's threads for such work:
/// others need some too.
const ASIDE_MAX: usize = 32;
/// Reads of records that may wait for their turn after their askers have gone; more are refused. Peers would add to
/// them for as long as the disk hangs. Twice what one peer may have under way.
const WAITING_MAX: usize = 32_768;

/// Whether reads are quick, and where they go when they are not.
pub(super) struct Aside {
    blocking: Blocking,
    /// For those who read in place: all of the runtime's threads but one, as the disk may hang.
    places: Semaphore,
    start: Instant,
    /// In milliseconds since `start`.
    slow_until: AtomicU64,
    /// When the oldest read in place began, and 1; 0: there is none.
    reading_since: AtomicU64,
    room: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
    /// Work that takes long has one of those places at a time: clients need the others.
    long: Semaphore,
}

impl Aside {
    pub(super) fn new(blocking: Blocking) -> Self {
        let room = Arc::new(Semaphore::new(ASIDE_MAX));
        let places = Semaphore::new(match blocking {
            Blocking::InPlace => Semaphore::MAX_PERMITS,
            Blocking::Threads => Handle::current().metrics().num_workers() - 1,
        });
        let (slow_until, reading_since) = (AtomicU64::new(0), AtomicU64::new(0));
        Self {
            blocking,
            places,
            start: Instant::now(),
            slow_until,
            reading_since,
            room,
            waiting: Arc::new(Semaphore::new(WAITING_MAX)),
            long: Semaphore::new(1),
        }
    }

    /// Waits for the reads on other threads, unless the disk hangs, and lets no more begin while this is kept.
    pub(super) async fn stop(&self) -> Option<SemaphorePermit<'_>> {
        timeout(SLOW_FOR, self.room.acquire_many(ASIDE_MAX as u32)).await.ok()?.ok()
    }

    fn ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// A place for a read that need not go elsewhere.
    fn place(&self) -> Option<SemaphorePermit<'_>> {
        let (now, since) = (self.ms(), self.reading_since.load(Ordering::Relaxed));
        // One that has not ended yet is slow, too.
        let is_quick = now >= self.slow_until.load(Ordering::Relaxed) && (since == 0 || now <= since);
        if !is_quick && self.blocking == Blocking::Threads {
            return None;
        }
        self.places.try_acquire().ok()
    }

    fn watch<T>(&self, read: impl FnOnce() -> T) -> T {
        let (began, mine) = (Instant::now(), self.ms() + 1);
        let is_oldest = self.reading_since.compare_exchange(0, mine, Ordering::Relaxed, Ordering::Relaxed);
        let result = read();
        if is_oldest.is_ok() {
            self.reading_since.store(0, Ordering::Relaxed);
        }
        if began.elapsed() > QUICK {
            self.slow_until.store(self.ms() + SLOW_FOR.as_millis() as u64, Ordering::Relaxed);
        }
        result
    }
}

impl Store {
    /// As [`Self::read`], without keeping the caller waiting for a slow disk. `on_done` is called exactly once,
    /// possibly before this returns; it must not block. [`StoreError::Overloaded`]: thousands wait for the disk already.
    pub fn read_then(&self, name: ObjectName, with_body: bool, on_done: impl FnOnce(Holds) + Send + 'static) {
        if let Some(holds) = self.read_here(&name, with_body) {
            return on_done(holds);
        }
        let Ok(place) = self.aside.waiting.clone().try_acquire_owned() else {
            return on_done(Err(StoreError::Overloaded));
        };
        self.elsewhere(move |store| {
            drop(place);
            on_done(store.aside.watch(|| store.read(&name, with_body)));
        });
    }

    /// The same, for one who has nothing else to do. Who gives up before its turn comes leaves no read behind.
    pub async fn read_aside(&self, name: &ObjectName, with_body: bool) -> Holds {
        if let Some(holds) = self.read_here(name, with_body) {
            return holds;
        }
        let Ok(turn) = self.aside.room.clone().acquire_owned().await else { return Err(StoreError::Closed) };
        let (sender, receiver) = oneshot::channel();
        let name = name.clone();
        // Nobody waits for it any more, perhaps.
        self.begin(turn, move |store| drop(sender.send(store.aside.watch(|| store.read(&name, with_body)))));
        receiver.await.unwrap_or(Err(StoreError::Closed))
    }

    /// `None`: it takes another thread.
    fn read_here(&self, name: &ObjectName, with_body: bool) -> Option<Holds> {
        if let Err(error) = self.shared.check() {
            return Some(Err(error));
        }
        // An attempt may set the disk to work. One that is behind gets no more: when its queue is full, that waits too.
        let tries_file = self.aside.room.available_permits() > 0;
        match self.shared.record_at_once(&storage_key(name), with_body, tries_file) {
            Some(holds) => Some(self.told(name, holds)),
            None => (self.aside.blocking == Blocking::InPlace).then(|| self.read(name, with_body)),
        }
    }

    /// As [`Self::aside`], with an answer. Errors with [`StoreError::Closed`] where the work panicked.
    pub async fn ask_aside<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        let (sender, receiver) = oneshot::channel();
        // Whoever asked may have gone.
        self.aside(move |store| drop(sender.send(work(store))));
        receiver.await.map_err(|_| StoreError::Closed)
    }

    /// Has work that nobody needs yet carried out on another thread, where there are threads and the disk is not
    /// waited for by many. Else it is dropped.
    pub(super) fn meanwhile(&self, work: impl FnOnce(&Self) + Send + 'static) {
        if self.aside.blocking == Blocking::InPlace {
            return work(self);
        }
        if let (Ok(_), Ok(turn)) = (Handle::try_current(), self.aside.room.clone().try_acquire_owned()) {
            self.begin(turn, work);
        }
    }

    /// Has work that reads much carried out: in place while reads are quick, else where it may block.
    pub fn aside(&self, work: impl FnOnce(&Self) + Send + 'static) {
        if let Some(_place) = self.aside.place() {
            return self.aside.watch(|| work(self));
        }
        self.elsewhere(work);
    }

    /// Has work carried out that takes long even where reads are quick.
    pub fn aside_for_long(&self, work: impl FnOnce(&Self) + Send + 'static) {
        if self.aside.blocking == Blocking::InPlace {
            return work(self);
        }
        let store = self.clone();
        tasks::spawn(async move {
            let _turn = store.aside.long.acquire().await;
            store.clone().in_turn(work).await;
        });
    }

    fn elsewhere(&self, work: impl FnOnce(&Self) + Send + 'static) {
        match self.aside.room.clone().try_acquire_owned() {
            Ok(turn) => self.begin(turn, work),
            Err(_) => drop(tasks::spawn(self.clone().in_turn(work))),
        }
    }

    fn begin(&self, turn: OwnedSemaphorePermit, work: impl FnOnce(&Self) + Send + 'static) {
        let store = self.clone();
        real::begin_block(&Handle::current(), move || {
            work(&store);
            drop(turn);
        });
    }

    async fn in_turn(self, work: impl FnOnce(&Self) + Send + 'static) {
        let Ok(permit) = self.aside.room.clone().acquire_owned().await else { return };
        real::block(move || {
            work(&self);
            drop(permit);
        })
        .await;
    }
}
