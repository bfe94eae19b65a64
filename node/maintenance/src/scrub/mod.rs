//! Reads again what nobody asks for, so that damage is found while other replicas still have what mends it.

pub(crate) mod on_demand;
mod place;
mod seen;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::background::{Amount, scrub_rest};
use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::limit::Period;
use node_env::{Env, Workers};
use node_replication::{BlobRepair, Coder, LocalBlobs};
use node_storage::LargeBody;
use node_storage::store::{Checked, Store};
use node_storage::uploads::UploadError;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use crate::scrub::place::Place;
use crate::scrub::seen::SeenUploads;

/// A node that has just started has other things to do. What could not be read is tried again so soon.
const FIRST_AFTER: Period = Period::of_seconds("first scrub", 600, 5);
/// One part in so many of a round's time is kept for what comes meanwhile, and for what is in memory.
const SPARE_PART: u32 = 10;

/// How far it is, for people.
pub(crate) struct ScrubStatus {
    /// Since the last round that has read everything.
    pub(crate) ended_ms_ago: Option<u64>,
    /// Of the round under way.
    pub(crate) percent: Option<u32>,
    /// That should have ended by now.
    pub(crate) is_late: bool,
}

/// Of a scrub that has not ended.
fn percent(cost_done: u64, cost_of_all: u64) -> u32 {
    u32::try_from(cost_done / (cost_of_all / 100).max(1)).unwrap_or(u32::MAX).min(99)
}

/// Reads all records and large objects once in `every`.
pub(crate) struct Scrubber {
    env: Env,
    store: Store,
    blob_repair: Arc<BlobRepair>,
    blobs: Arc<LocalBlobs>,
    coder: Arc<Coder>,
    every: Duration,
    place: Mutex<Place>,
    /// Held while memory is compared with the disk: the store keeps the findings of one pass.
    looking: tokio::sync::Mutex<()>,
    /// An operator waits for the disk to be read.
    is_awaited: AtomicBool,
}

impl Scrubber {
    pub(crate) fn new(
        env: Env,
        store: Store,
        blob_repair: Arc<BlobRepair>,
        blobs: Arc<LocalBlobs>,
        coder: Arc<Coder>,
        every: Duration,
    ) -> Self {
        Self {
            place: Mutex::default(),
            looking: tokio::sync::Mutex::default(),
            is_awaited: AtomicBool::default(),
            env,
            store,
            blob_repair,
            blobs,
            coder,
            every,
        }
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let every = self.every;
        self.load_scrub_place().await;
        sleep(every.min(FIRST_AFTER.get())).await;
        loop {
            let time_left = self.begin_round();
            let next_round = Instant::now() + time_left;
            let due = next_round - time_left.min(every / SPARE_PART);
            self.round(due).await;
            // Else damage has ended the round.
            if self.place.lock().began_unix_ms.is_none() {
                self.find_orphans().await;
            }
            Workers::did("ended a round");
            // Nothing counts as whole while something cannot be read.
            loop {
                self.look_at_seen(every / SPARE_PART).await;
                let next_look = Instant::now() + FIRST_AFTER.get();
                if !self.store.is_unreadable() || next_look >= next_round {
                    break;
                }
                sleep_until(next_look).await;
            }
            // Also where the round was overdue, and damage has ended it at once.
            sleep_until(next_round.max(Instant::now() + (every / SPARE_PART).min(FIRST_AFTER.get()))).await;
        }
    }

    /// Finds the files that no record names. Only the files that a pass over the index has not seen are opened.
    async fn find_orphans(&self) {
        let mut salt = [0; 8];
        self.env.ambient.random(&mut salt);
        // Only an object of more than one chunk has a file.
        let mut seen = SeenUploads::new(self.cost_of_all() / CHUNK_BYTES, u64::from_le_bytes(salt));
        let mut next = Some(Bytes::new());
        while let Some(after) = next {
            let began = Instant::now();
            let page = self.store.ask_aside(move |store| store.named_uploads(&after)).await;
            let Ok(Ok((named, reached))) = page else { return };
            named.into_iter().for_each(|id| seen.insert(id));
            next = reached;
            sleep(began.elapsed()).await;
        }
        self.blobs.find_orphans(&|id| !seen.contains(id)).await;
    }

    async fn round(self: &Arc<Self>, due: Instant) {
        loop {
            let began = Instant::now();
            // Damage makes the store fail, or has already been told where it is not to be mended yet.
            let Some(Checked { reached, amount, bodies }) = self.check_records().await else {
                return;
            };
            let rest = self.on_scrubbed(amount, began.elapsed(), due);
            sleep(rest).await;
            // By the records that name them: a file that is gone is missed too.
            for body in bodies {
                self.check_file(&body, due).await;
            }
            self.place.lock().reached = reached;
        }
    }

    async fn check_file(&self, body: &LargeBody, due: Instant) {
        let mut began = Instant::now();
        let file = self.blobs.verifier(body).await;
        for index in 0..body.shape().chunks() {
            let is_intact = file.has_chunk(index).await;
            let took = began.elapsed();
            if !is_intact && self.blob_repair.check_chunk(body, index).await.1 == Err(UploadError::Absent) {
                break;
            }
            let bytes = body.shape().bytes_of(index);
            sleep(self.on_scrubbed(Amount::chunk(bytes.end - bytes.start), took, due)).await;
            began = Instant::now();
        }
        if !file.has_end().await {
            self.blob_repair.check_end(body).await;
        }
        self.coder.review(body).await;
    }

    /// Compares what the store has in memory with the disk. Answers whether it came to the end, which damage keeps it from.
    pub(crate) async fn look_at_seen(&self, within: Duration) -> bool {
        let _alone = self.looking.lock().await;
        let (mut from, due) = (0, Instant::now() + within);
        loop {
            let began = Instant::now();
            from = match self.store.ask_aside(move |store| store.check_seen(from)).await {
                Ok(Ok(Some(next))) => next,
                ended => return matches!(ended, Ok(Ok(None))),
            };
            // An operator may be waiting for this look to end.
            let due = if self.is_awaited.load(Ordering::Relaxed) { began } else { due };
            sleep(scrub_rest(began.elapsed(), 1, 0, due.saturating_duration_since(Instant::now()))).await;
        }
    }

    pub(crate) fn scrub_status(&self) -> ScrubStatus {
        let (now, all) = (self.env.ambient.unix_ms(), self.cost_of_all());
        let place = self.place.lock();
        let is_late = |began: u64| Duration::from_millis(now.saturating_sub(began)) > self.every;
        ScrubStatus {
            ended_ms_ago: place.ended_unix_ms.map(|ended| now.saturating_sub(ended)),
            percent: place.began_unix_ms.map(|_| percent(place.cost_done, all)),
            is_late: place.began_unix_ms.is_some_and(is_late),
        }
    }

    pub(crate) fn cost_of_all(&self) -> u64 {
        self.store.amounts().iter().copied().sum::<Amount>().cost()
    }

    async fn load_scrub_place(&self) {
        let disk = self.env.disk.clone();
        if let Ok(Ok(place)) = self.store.ask_aside(move |_| Place::read(&*disk)).await {
            *self.place.lock() = place;
        }
    }

    /// Or goes on with one that a stop has broken off. Answers how much of its time is left.
    fn begin_round(&self) -> Duration {
        let now = self.env.ambient.unix_ms();
        let mut place = self.place.lock();
        // The clock may have been set back.
        let began = place.began_unix_ms.map_or(now, |began| began.min(now));
        place.began_unix_ms = Some(began);
        self.every.saturating_sub(Duration::from_millis(now - began))
    }

    /// Answers how long to rest.
    fn on_scrubbed(&self, amount: Amount, took: Duration, due: Instant) -> Duration {
        let all = self.cost_of_all();
        let mut place = self.place.lock();
        place.cost_done = place.cost_done.saturating_add(amount.cost());
        let time_left = due.saturating_duration_since(Instant::now());
        scrub_rest(took, amount.cost(), all.saturating_sub(place.cost_done), time_left)
    }

    /// Reads the next records. `None`: there are no more, or they cannot be read.
    async fn check_records(self: &Arc<Self>) -> Option<Checked> {
        let (place, this) = (self.place.lock().clone(), self.clone());
        let checked = self.store.ask_aside(move |store| {
            // Best effort: what is before it has been checked, or is once more.
            drop(place.write(&*this.env.disk));
            let checked = store.check_some(&place.reached);
            if let Ok(None) = checked {
                let ended = Place { ended_unix_ms: Some(this.env.ambient.unix_ms()), ..Place::default() };
                drop(ended.write(&*this.env.disk));
                *this.place.lock() = ended;
            }
            checked
        });
        checked.await.ok()?.ok()?
    }
}
