//! Reads again what nobody asks for, so that damage is found while other replicas still have what mends it.

mod on_demand;
mod place;

use std::sync::{Arc, Weak};
use std::time::Duration;

use holdfast_core::background::{Amount, scrub_rest};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use super::Inner;
use crate::store::Checked;
use crate::uploads::UploadError;
use on_demand::OnDemand;
pub(super) use on_demand::scrub_on_demand;
use place::Place;

/// A node that has just started has other things to do. What could not be read is tried again so soon.
const FIRST_AFTER: Duration = Duration::from_secs(600);
/// One part in so many of a round's time is kept for what comes meanwhile, and for what is in memory.
const SPARE_PART: u32 = 10;

/// The scrub of one node.
pub(super) struct Scrub {
    /// A round over all records, and the files of the large objects that they name, begins so often, and is to end
    /// before the next.
    every: Duration,
    place: Mutex<Place>,
    on_demand: OnDemand,
    /// Held while what is in memory is compared with the disk: the store keeps the findings of one look.
    looking: Arc<tokio::sync::Mutex<()>>,
}

/// How far it is, for people.
pub(super) struct ScrubStatus {
    /// Since the last round that has read everything.
    pub(super) ended_ms_ago: Option<u64>,
    /// Of the round under way.
    pub(super) percent: Option<u32>,
    /// That should have ended by now.
    pub(super) is_late: bool,
}

impl Scrub {
    pub(super) fn new(every: Duration) -> Self {
        Self { every, place: Mutex::default(), on_demand: OnDemand::default(), looking: Arc::default() }
    }
}

pub(super) async fn scrub(inner: Weak<Inner>) {
    let Some(every) = inner.upgrade().map(|inner| inner.scrub.every) else { return };
    if let Some(inner) = inner.upgrade() {
        inner.load_scrub_place().await;
    }
    sleep(every.min(FIRST_AFTER)).await;
    loop {
        let Some(time_left) = inner.upgrade().map(|inner| inner.begin_round()) else { return };
        let next_round = Instant::now() + time_left;
        let due = next_round - time_left.min(every / SPARE_PART);
        if round(&inner, due).await.is_none() {
            return;
        }
        // Nothing counts as whole while something cannot be read.
        while look_at_seen(&inner, every / SPARE_PART).await.is_some()
            && inner.upgrade().is_some_and(|inner| inner.store.is_unreadable())
        {
            let next_look = Instant::now() + FIRST_AFTER;
            if next_look >= next_round {
                break;
            }
            sleep_until(next_look).await;
        }
        // Also where the round was overdue, and damage has ended it at once.
        sleep_until(next_round.max(Instant::now() + (every / SPARE_PART).min(FIRST_AFTER))).await;
    }
}

/// `None`: the engine has ended.
async fn round(inner: &Weak<Inner>, due: Instant) -> Option<()> {
    loop {
        let began = Instant::now();
        // Damage makes the store fail, or has already been told where it is not to be mended yet.
        let Some(Checked { reached, amount, bodies }) = inner.upgrade()?.check_records().await else {
            return Some(());
        };
        let rest = inner.upgrade()?.on_scrubbed(amount, began.elapsed(), due);
        sleep(rest).await;
        // By the records that name them: a file that is gone is missed too.
        for body in bodies {
            for index in 0..body.shape().chunks() {
                let (took, read) = inner.upgrade()?.check_chunk(&body, index).await;
                if read == Err(UploadError::Absent) {
                    break;
                }
                let bytes = body.shape().bytes_of(index);
                let rest = inner.upgrade()?.on_scrubbed(Amount::chunk(bytes.end - bytes.start), took, due);
                sleep(rest).await;
            }
            inner.upgrade()?.check_end(&body).await;
        }
        inner.upgrade()?.scrub.place.lock().reached = reached;
    }
}

/// Compares what the store has in memory with the disk. Answers whether it came to the end, which damage keeps it from;
/// `None`: the engine has ended.
async fn look_at_seen(inner: &Weak<Inner>, within: Duration) -> Option<bool> {
    let looking = inner.upgrade()?.scrub.looking.clone();
    let _alone = looking.lock().await;
    let (mut from, due) = (0, Instant::now() + within);
    loop {
        let (began, store) = (Instant::now(), inner.upgrade()?.store.clone());
        from = match store.ask_aside(move |store| store.check_seen(from)).await {
            Ok(Ok(Some(next))) => next,
            ended => return Some(matches!(ended, Ok(Ok(None)))),
        };
        drop(store);
        // An operator may be waiting for this look to end.
        let due = if inner.upgrade()?.scrub.on_demand.is_reading() { began } else { due };
        sleep(scrub_rest(began.elapsed(), 1, 0, due.saturating_duration_since(Instant::now()))).await;
    }
}

/// Of a scrub that has not ended.
fn percent(cost_done: u64, cost_of_all: u64) -> u32 {
    u32::try_from(cost_done / (cost_of_all / 100).max(1)).unwrap_or(u32::MAX).min(99)
}

impl Inner {
    pub(super) fn scrub_status(&self) -> ScrubStatus {
        let (now, all) = (self.env.ambient.unix_ms(), self.cost_of_all());
        let place = self.scrub.place.lock();
        let is_late = |began: u64| Duration::from_millis(now.saturating_sub(began)) > self.scrub.every;
        ScrubStatus {
            ended_ms_ago: place.ended_unix_ms.map(|ended| now.saturating_sub(ended)),
            percent: place.began_unix_ms.map(|_| percent(place.cost_done, all)),
            is_late: place.began_unix_ms.is_some_and(is_late),
        }
    }

    fn cost_of_all(&self) -> u64 {
        self.store.amounts().iter().copied().sum::<Amount>().cost()
    }

    async fn load_scrub_place(&self) {
        let disk = self.env.disk.clone();
        if let Ok(Ok(place)) = self.store.ask_aside(move |_| Place::read(&*disk)).await {
            *self.scrub.place.lock() = place;
        }
    }

    /// Or goes on with one that a stop has broken off. Answers how much of its time is left.
    fn begin_round(&self) -> Duration {
        let now = self.env.ambient.unix_ms();
        let mut place = self.scrub.place.lock();
        // The clock may have been set back.
        let began = place.began_unix_ms.map_or(now, |began| began.min(now));
        place.began_unix_ms = Some(began);
        self.scrub.every.saturating_sub(Duration::from_millis(now - began))
    }

    /// Answers how long to rest.
    fn on_scrubbed(&self, amount: Amount, took: Duration, due: Instant) -> Duration {
        let all = self.cost_of_all();
        let mut place = self.scrub.place.lock();
        place.cost_done = place.cost_done.saturating_add(amount.cost());
        let time_left = due.saturating_duration_since(Instant::now());
        scrub_rest(took, amount.cost(), all.saturating_sub(place.cost_done), time_left)
    }

    /// Reads the next records. `None`: there are no more, or they cannot be read.
    async fn check_records(self: Arc<Self>) -> Option<Checked> {
        let (place, inner) = (self.scrub.place.lock().clone(), self.clone());
        let checked = self.store.ask_aside(move |store| {
            // Best effort: what is before it has been checked, or is once more.
            drop(place.write(&*inner.env.disk));
            let checked = store.check_some(&place.reached);
            if let Ok(None) = checked {
                let ended = Place { ended_unix_ms: Some(inner.env.ambient.unix_ms()), ..Place::default() };
                drop(ended.write(&*inner.env.disk));
                *inner.scrub.place.lock() = ended;
            }
            checked
        });
        checked.await.ok()?.ok()?
    }
}
