//! A [`Schedule`] that tasks can wait on.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::error::Error;
use holdfast_core::events::{Position, Schedule, Task};
use holdfast_core::term::Ballot;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

/// How often a scan that waits for room, or for spilled keys to be due, looks again.
const SCAN_POLL: Duration = Duration::from_millis(100);
const SCAN_RETRY: Duration = Duration::from_secs(1);
/// After each page a scan rests this many times as long as the page took.
const RESTS: u32 = 4;

/// The keys of a page that need work, each with its ballot and its wait in milliseconds, and where the next page begins.
pub(super) type Page<K> = (Vec<(K, Ballot, u64)>, Option<K>);

/// One kind of work on the own replica's records.
pub struct Lane<K> {
    pub(super) schedule: Mutex<Schedule<K>>,
    has_work: Notify,
    has_gap: Notify,
    epoch: Instant,
}

impl<K: Ord + Clone> Lane<K> {
    pub(super) fn new(capacity: usize) -> Self {
        let schedule = Mutex::new(Schedule::new(capacity));
        Self { schedule, has_work: Notify::new(), has_gap: Notify::new(), epoch: Instant::now() }
    }

    /// Gives due keys to `work`, `at_once` at a time. It answers in how many milliseconds the key is due again, if ever.
    pub async fn run<F: Future<Output = Option<u64>>>(&self, at_once: usize, work: impl Fn(Task<K>) -> F) {
        let turn = |task: Task<K>| async {
            let again_ms = work(task.clone()).await.map(|wait_ms| self.now_ms() + wait_ms);
            self.change(|schedule| schedule.on_done(task, again_ms));
        };
        stream::repeat(()).then(|()| self.next()).for_each_concurrent(at_once, turn).await;
    }

    /// Has all records looked at again.
    pub fn rescan(&self) {
        self.change(Schedule::rescan);
    }

    /// The lowest key that may need work.
    pub fn first(&self) -> Option<K> {
        let schedule = self.schedule.lock();
        schedule.keys().next().cloned().into_iter().chain(schedule.unknown_from().flatten()).min()
    }

    pub(crate) fn hurry(&self, key: &K) {
        self.change(|schedule| schedule.hurry(key.clone()));
    }

    /// `wait_ms` is `None` if the record needs no work.
    pub(super) fn on_stored(&self, key: &K, ballot: Ballot, wait_ms: Option<u64>) {
        let Some(wait_ms) = wait_ms else { return self.schedule.lock().on_cleared(key, ballot) };
        let now_ms = self.now_ms();
        self.change(|schedule| schedule.on_stored(key.clone(), ballot, now_ms + wait_ms, now_ms));
    }

    /// Fills the schedule from the disk whenever it may lack keys.
    pub(super) async fn scan<F: Future<Output = Result<Page<K>, Error>>>(
        &self,
        read: impl Fn(Position<K>) -> F,
    ) {
        loop {
            while self.schedule.lock().unknown_from().is_none() {
                self.has_gap.notified().await;
            }
            let (began, from) = (Instant::now(), self.schedule.lock().next_page(self.now_ms()));
            let Some(from) = from else {
                sleep(SCAN_POLL).await;
                continue;
            };
            let Ok((found, next)) = read(from).await else {
                sleep(SCAN_RETRY).await;
                continue;
            };
            let (now_ms, rest_min) =
                (self.now_ms(), if next.is_none() { SCAN_POLL } else { Duration::from_millis(1) });
            self.change(|schedule| {
                found
                    .into_iter()
                    .for_each(|(key, ballot, wait_ms)| schedule.on_found(key, ballot, now_ms + wait_ms));
                schedule.on_page(next);
            });
            sleep((RESTS * began.elapsed()).clamp(rest_min, SCAN_RETRY)).await;
        }
    }

    async fn next(&self) -> Task<K> {
        loop {
            let taken = self.schedule.lock().take(self.now_ms());
            match taken {
                Ok(task) => return task,
                Err(Some(due_ms)) => drop(
                    timeout_at(self.epoch + Duration::from_millis(due_ms), self.has_work.notified()).await,
                ),
                Err(None) => self.has_work.notified().await,
            }
        }
    }

    fn change(&self, change: impl FnOnce(&mut Schedule<K>)) {
        let mut schedule = self.schedule.lock();
        change(&mut schedule);
        if schedule.unknown_from().is_some() {
            self.has_gap.notify_one();
        }
        self.has_work.notify_one();
    }

    fn now_ms(&self) -> u64 {
        self.epoch.elapsed().as_millis() as u64
    }
}
