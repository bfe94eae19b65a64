//! Reads that may have to wait for the disk, kept away from those whom many wait for.
//!
//! From memory, or from the system's cache, a read takes less time than changing the thread. From a disk that must be
//! asked it takes milliseconds, and a peer's stream that carries out many of them would look as if its node hung. So
//! reads are carried out in place until one was slow; for a while after it they go to threads that may block.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_core::ids::ObjectName;
use holdfast_core::record::Record;
use holdfast_core::term::Ballot;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::time::{Instant, timeout};

use super::{Store, StoreError};
use crate::env::{Blocking, real, tasks};

/// What a key holds, or why nobody can tell.
pub type Holds = Result<Option<(Ballot, Record)>, StoreError>;

/// A read that takes longer has waited for the disk.
const QUICK: Duration = Duration::from_millis(1);
/// The disk is taken to be slow for so long after such a read.
const SLOW_FOR: Duration = Duration::from_millis(500);
/// Reads that wait for the disk at a time; more wait for their turn. Half of the runtime's threads for such work:
/// others need some too.
const ASIDE_MAX: usize = 8;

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
    /// possibly before this returns; it must not block.
    pub fn read_then(&self, name: ObjectName, with_body: bool, on_done: impl FnOnce(Holds) + Send + 'static) {
        let place = self.aside.place();
        if place.is_some() || self.shared.is_in_memory(&name, with_body) {
            return on_done(self.aside.watch(|| self.read(&name, with_body)));
        }
        self.aside(move |store| on_done(store.aside.watch(|| store.read(&name, with_body))));
    }

    /// The same, for one who has nothing else to do. Who gives up before its turn comes leaves no read behind.
    pub async fn read_aside(&self, name: &ObjectName, with_body: bool) -> Holds {
        let place = self.aside.place();
        if place.is_some() || self.shared.is_in_memory(name, with_body) {
            return self.aside.watch(|| self.read(name, with_body));
        }
        let Ok(turn) = self.aside.room.clone().acquire_owned().await else { return Err(StoreError::Closed) };
        let (sender, receiver) = oneshot::channel();
        let (store, name) = (self.clone(), name.clone());
        real::block(move || {
            // Nobody waits for it any more, perhaps.
            let _ = sender.send(store.aside.watch(|| store.read(&name, with_body)));
            drop(turn);
        })
        .await;
        receiver.await.unwrap_or(Err(StoreError::Closed))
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
        let (Ok(runtime), Ok(turn)) = (Handle::try_current(), self.aside.room.clone().try_acquire_owned())
        else {
            return;
        };
        let store = self.clone();
        real::begin_block(&runtime, move || {
            work(&store);
            drop(turn);
        });
    }

    /// Has work that reads much carried out: in place while reads are quick, else where it may block.
    pub fn aside(&self, work: impl FnOnce(&Self) + Send + 'static) {
        if let Some(_place) = self.aside.place() {
            return self.aside.watch(|| work(self));
        }
        tasks::spawn(self.clone().elsewhere(work));
    }

    /// Has work carried out that takes long even where reads are quick.
    pub fn aside_for_long(&self, work: impl FnOnce(&Self) + Send + 'static) {
        if self.aside.blocking == Blocking::InPlace {
            return work(self);
        }
        let store = self.clone();
        tasks::spawn(async move {
            let _turn = store.aside.long.acquire().await;
            store.clone().elsewhere(work).await;
        });
    }

    async fn elsewhere(self, work: impl FnOnce(&Self) + Send + 'static) {
        let Ok(permit) = self.aside.room.clone().acquire_owned().await else { return };
        real::block(move || {
            work(&self);
            drop(permit);
        })
        .await;
    }
}
