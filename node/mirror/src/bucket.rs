//! Syncs the keys of one bucket that may differ: those that a merge of both listings finds, and those that its [`Watch`] reports.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use holdfast_core::limit::{Limit, Period};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::error::{Error, Kind, Result};
use crate::key::{Mode, Outcome, Syncer};
use crate::ledger::{Filled, Ledger};
use crate::migration::Compared;
use crate::progress::{Reached, Sample};
use crate::report::Counts;
use crate::sharing::ROW;
use crate::sides::Sides;
use crate::tally::{RebuildRecord, Tally};
use crate::watch::{UNNOTICED_MS_MAX, Watch};

/// Keys in flight, for a comparison and for the watch each. So many outages in a row end a comparison.
const KEYS_MAX: usize = 128;
/// One copies, one deletes, one verifies, and one is spare.
const ROUNDS_MAX: usize = 4;
/// By then, the requests of a killed predecessor have ended, and so have the own ones that timed out.
const SETTLED_AFTER: Duration = Duration::from_secs(120);
const COMPARE_EVERY: Period = Period::of_seconds("comparison of a mirror", 86_400, 60);
/// Between saves of the progress and the held deletes, while there are new ones. S3 charges for each write, and may keep its versions.
const SAVE_EVERY: Duration = Duration::from_secs(1);
const SAVE_TO_S3_EVERY: Duration = Duration::from_secs(10);
/// The horizon of an idle bucket moves after so many such periods.
const IDLE_PERIODS: Limit = Limit::new("idle periods of a mirror", 60, 2);
/// An idle bucket's standing is read after so many.
const CHECK_PERIODS: u32 = 5;
/// The failed keys of an S3 source that are tried again before its next listing.
const RETRIES_MAX: usize = 1000;
/// Between the comparisons beside another mirror. Each fences that mirror's writes, which need time to get through.
const PAUSE_BESIDE_ANOTHER: Duration = Duration::from_secs(5);
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Bucket {
    pub(crate) syncer: Syncer,
    pub(crate) watch: Watch,
    /// A comparison waits for the outcome of the watch's next sync of these keys.
    awaited: Mutex<BTreeMap<String, oneshot::Sender<Result<Outcome>>>>,
    /// When the last comparison began to fence late writes.
    fenced_ms: Mutex<u64>,
    compare_at: Mutex<Instant>,
    last_differed: Mutex<String>,
    filled: OnceCell<()>,
    /// For a source that cannot be watched: its keys that have failed.
    retries: Mutex<BTreeSet<String>>,
}

impl Bucket {
    pub(crate) fn new(syncer: Syncer) -> Self {
        Self {
            watch: Watch::new(syncer.run.clone()),
            syncer,
            awaited: Mutex::default(),
            filled: OnceCell::new(),
            retries: Mutex::default(),
            last_differed: Mutex::default(),
            fenced_ms: Mutex::default(),
            compare_at: (Instant::now() + SETTLED_AFTER).into(),
        }
    }

    /// `unheard_ms`: since when the source has not answered.
    pub(crate) fn counts(&self, unheard_ms: Option<u64>) -> Counts {
        let lag = self.watch.lag(unheard_ms, &self.syncer.progress);
        Counts { lag, ..*self.syncer.counts.lock() }
    }

    /// Whether a comparison has found nothing left to do.
    pub(crate) async fn pass(&self) -> Result<bool> {
        if self.syncer.run.options.dry_run {
            let tally = self.round(Mode::Copy).await?;
            if tally.losses.all > 0 {
                self.compare(if tally.is_held { Mode::ShowHeld } else { Mode::Lose }).await?;
            }
            return Ok(tally.is_done());
        }
        self.tolerate(self.syncer.progress.save().await)?;
        tokio::select! {
            biased;
            is_done = self.rounds() => is_done,
            ended = self.save_regularly() => match ended? {},
        }
    }

    async fn rounds(&self) -> Result<bool> {
        let mut mode = Mode::Copy;
        let mut was_disturbed = false;
        let mut rebuild = RebuildRecord::Absent;
        for _ in 0..ROUNDS_MAX {
            let foreign_saves = self.syncer.progress.known_foreign_saves();
            let tally = self.round(mode).await?;
            mode = tally.next_mode();
            rebuild = tally.rebuild;
            was_disturbed = tally.has_found_nothing()
                && (tally.is_beside_rebuild() || self.has_another_written(foreign_saves).await?);
            if was_disturbed {
                continue;
            }
            if mode == Mode::Copy && (tally.differed == 0 || tally.is_held || tally.failed > 0) {
                return Ok(tally.is_done());
            }
        }
        let Syncer { run, pair, .. } = &self.syncer;
        run.observer.on_notice(&match was_disturbed {
            true if rebuild == RebuildRecord::Unreadable => format!("bucket {} may have an unfinished rebuild: repeat the pass once its record can be read", pair.to),
            true => format!("another mirror kept changing bucket {} during its comparisons: repeat the pass once that mirror has ended", pair.to),
            false => format!("{}/{} still differed in the last comparison: the source is changing, or the target does not list what it was given", pair.from, self.last_differed.lock()),
        });
        Ok(false)
    }

    /// Whether another mirror may have changed a key after the comparison has listed it. Its later writes are fenced.
    async fn has_another_written(&self, known_foreign_saves: u64) -> Result<bool> {
        let Syncer { run, progress, late_writes, .. } = &self.syncer;
        if !run.target.is_cluster() {
            return Ok(false);
        }
        late_writes.fence_other_mirrors().await?;
        Ok(progress.read_foreign_saves().await? > known_foreign_saves)
    }

    pub(crate) async fn follow(&self) -> Result<Infallible> {
        self.tolerate(self.syncer.progress.save().await)?;
        tokio::select! {
            biased;
            never = self.watch.listen(&self.syncer.pair.from, |error| self.on_failure(&error)) => Ok(never),
            ended = self.sync_changed() => ended,
            ended = self.compare_when_due() => ended,
            ended = self.save_regularly() => ended,
            ended = self.move_horizon() => ended,
        }
    }

    /// One comparison, with the verdict on the losses that it has left. The next one makes them, if all of them are allowed.
    async fn round(&self, mode: Mode) -> Result<Tally> {
        let Syncer { run, pair, counts, progress, guard, migration, late_writes, .. } = &self.syncer;
        // The sample comes first: another mirror may still undo a change that follows the fence.
        let sample = progress.sample().await?;
        let fenced_ms = run.now_ms();
        late_writes.fence().await?;
        *self.fenced_ms.lock() = fenced_ms;
        let first_page = guard.on_comparing(progress).await?;
        let settings = migration.begin().await?;
        let rebuild = self.resume_rebuild(fenced_ms, mode).await?;
        let mut tally = Tally { rebuild, ..self.compare(mode).await? };
        let compared = Compared {
            has_gaps: tally.has_gaps,
            has_failures: tally.failed > 0,
            has_held_overwrites: tally.holds_more_than_deletes(),
            is_done: tally.is_done(),
        };
        let verdict = migration.end(settings, compared).await?;
        tally.differed += u64::from(verdict.have_changed);
        tally.unread = verdict.unread;
        counts.lock().failures += verdict.unread;
        let hold = guard.verdict(tally.losses, tally.target_versions).await?;
        tally.is_held = hold.is_some();
        if !run.options.dry_run {
            guard.record(&tally, hold, first_page).await?;
            self.tolerate(self.save_horizon(&tally, sample).await)?;
            if tally.failed == 0 {
                let ledger = Ledger { store: &*run.target, bucket: &pair.to };
                self.filled.get_or_try_init(|| ledger.write(&Filled(Some(true)))).await?;
            }
        }
        counts.lock().kept = tally.kept;
        counts.lock().held_deletes = if tally.is_held { tally.losses.all } else { 0 };
        if let Some(hold) = hold {
            run.observer.on_failure(&guard.explain(hold, tally.losses));
        }
        Ok(tally)
    }

    /// Completes an interrupted rebuild ahead of the comparison that began at `fenced_ms`.
    async fn resume_rebuild(&self, fenced_ms: u64, mode: Mode) -> Result<RebuildRecord> {
        if self.syncer.run.options.dry_run {
            return Ok(RebuildRecord::Absent);
        }
        let on_recorded = || self.watch.pending.lock().on_missed(fenced_ms);
        match self.syncer.resume_rebuild(on_recorded, |key| self.complete(key, mode)).boxed().await {
            Ok(false) => Ok(RebuildRecord::Absent),
            Ok(true) => Ok(RebuildRecord::Present),
            Err(error) => self.tolerate(Err(error)).map(|()| RebuildRecord::Unreadable),
        }
    }

    /// Syncs one key ahead of a comparison, which meets it again if it fails. Answers whether the target has all its versions.
    async fn complete(&self, key: String, mode: Mode) -> Result<bool> {
        match self.sync_or_await(key, None, mode).await {
            Err(error) if error.kind.stops_run() => Err(error),
            outcome => Ok(is_synced(&outcome)),
        }
    }

    /// A follower's comparison moves only the horizon's settings. [`Self::move_horizon`] moves the rest.
    async fn save_horizon(&self, tally: &Tally, sample: Sample) -> Result<()> {
        let Syncer { run, progress, .. } = &self.syncer;
        progress.save_recent().await?;
        progress.save().await?;
        // A held write is not among the held deletes, so later settings must not count for the object that it spares.
        let reached = if tally.failed > 0 || tally.holds_more_than_deletes() || tally.is_beside_rebuild() {
            return Ok(());
        } else if tally.losses.all > 0 || run.options.follows {
            Reached::Deletes
        } else if tally.differed > 0 {
            Reached::Sample
        } else {
            Reached::Everything
        };
        progress.reach(sample, reached).await
    }

    /// Merges both listings, and syncs the keys that differ and those that the watch was working on.
    pub(crate) async fn compare(&self, mode: Mode) -> Result<Tally> {
        let Syncer { run, pair, counts, .. } = &self.syncer;
        let _turn = run.comparisons.acquire().await;
        let mut tally = Tally::default();
        let mut target_versions = 0;
        let mut outages = 0;
        let ended = Mutex::new(None);
        let unlisted = Mutex::new(run.options.more_keys.get(&pair.from).cloned().unwrap_or_default());
        let busy = Mutex::new(self.watch.pending.lock().busy_keys());
        let sync = |key, listed| self.sync_or_await(key, listed, mode).boxed();
        // After an error the keys in flight still finish, or they would stay busy.
        let keys = Sides::list(run, pair)
            .take_while(|_| ready(ended.lock().is_none()))
            .boxed()
            .filter_map(|next| ready(next.map_err(|error| *ended.lock() = Some(error)).ok()));
        let differing = keys.filter_map(|(key, sides)| {
            counts.lock().compared += 1;
            if !key.starts_with(ROW) {
                target_versions += sides.target.iter().filter(|copy| !copy.is_marker()).count() as u64;
            }
            self.syncer.on_seen(&key, &sides, self.syncer.guard.listing());
            self.syncer.migration.on_listed(&key, &sides);
            unlisted.lock().remove(&key);
            let was_busy = busy.lock().remove(&key);
            let is_due = was_busy || sides.differ();
            let listed = Some(sides).filter(|sides| sides.is_new_object() && !was_busy);
            ready(is_due.then(|| sync(key, listed)))
        });
        let others = stream::once(async {
            let mut keys = std::mem::take(&mut *unlisted.lock());
            keys.append(&mut busy.lock());
            stream::iter(keys)
        });
        let others = others
            .flatten()
            .boxed()
            .filter_map(|key: String| ready(ended.lock().is_none().then(|| sync(key, None))));
        let mut outcomes = differing.chain(others).buffer_unordered(KEYS_MAX).boxed();
        while let Some(outcome) = outcomes.next().await {
            outages =
                if matches!(outcome, Err(Error { kind: Kind::Unavailable, .. })) { outages + 1 } else { 0 };
            tally.has_gaps |= outages > 0;
            match outcome {
                Ok(Outcome::Equal) => {}
                Ok(Outcome::Differed) => tally.differed += 1,
                Ok(Outcome::Kept) => tally.kept += 1,
                Ok(Outcome::Held { losses, has_writes }) => {
                    tally.losses.add(losses);
                    tally.has_held_writes |= has_writes;
                }
                Err(error) if error.kind.stops_run() => return Err(error),
                Err(error) if outages >= KEYS_MAX => *ended.lock() = Some(error),
                Err(_) => tally.failed += 1,
            }
        }
        drop(outcomes);
        ended.into_inner().map_or(Ok(()), |error| Err(error.about(format_args!("bucket {}", pair.from))))?;
        Ok(Tally { target_versions, ..tally })
    }

    pub(crate) async fn flush(&self) -> Result<()> {
        self.syncer.guard.save().await?;
        self.syncer.progress.save_recent().await
    }

    /// In two loops, so that a lost source does not hold up what a promotion needs.
    async fn save_regularly(&self) -> Result<Infallible> {
        let Syncer { run, progress, .. } = &self.syncer;
        let flushes = async {
            loop {
                sleep(self.save_period()).await;
                self.tolerate(self.flush().await)?;
            }
        };
        let marks = async {
            let mut foreign_saves = 0;
            loop {
                for _ in 0..CHECK_PERIODS {
                    sleep(self.save_period()).await;
                    let saved = progress.save().await;
                    // The target may return without the writes that its standing does not cover yet.
                    if saved.is_err() {
                        self.watch.pending.lock().on_missed(run.now_ms());
                    }
                    self.tolerate(saved)?;
                }
                let known = foreign_saves;
                let read = progress.read_foreign_saves().await;
                self.tolerate(read.map(|count| foreign_saves = count))?;
                // The other mirror may have left a rebuild unfinished.
                if foreign_saves > known && run.target.is_cluster() {
                    self.watch.pending.lock().on_missed(run.now_ms());
                }
            }
        };
        tokio::select! {
            biased;
            ended = flushes => ended,
            ended = marks => ended,
        }
    }

    /// Takes a sample, and makes it the horizon once the lag is shorter than its age.
    async fn move_horizon(&self) -> Result<Infallible> {
        let Syncer { run, progress, .. } = &self.syncer;
        loop {
            let moved = async {
                let sample = progress.sample().await?;
                let heard_ms = run.now_ms() + UNNOTICED_MS_MAX;
                while self.watch.synced_ms() < heard_ms {
                    sleep(2 * PAUSE_MIN).await;
                }
                progress.reach(sample, Reached::Sample).await
            };
            self.tolerate(moved.await)?;
            for _ in 0..IDLE_PERIODS.get() {
                sleep(self.save_period()).await;
                if progress.has_news() {
                    break;
                }
            }
        }
    }

    fn save_period(&self) -> Duration {
        if self.syncer.run.target.is_cluster() { SAVE_EVERY } else { SAVE_TO_S3_EVERY }
    }

    /// Reports a failed save, which the next one makes up for.
    fn tolerate(&self, saved: Result<()>) -> Result<()> {
        match saved {
            Err(error) if error.kind.stops_run() => return Err(error),
            Err(error) => self.on_failure(
                &error.about(format_args!("cannot record the progress of bucket {}", self.syncer.pair.to)),
            ),
            Ok(()) => {}
        }
        Ok(())
    }

    /// Syncs a key for a comparison. The watch may keep a busy key forever, so its next sync counts too.
    async fn sync_or_await(&self, key: String, listed: Option<Sides>, mode: Mode) -> Result<Outcome> {
        let begin = || self.watch.pending.lock().begin(&key, self.syncer.run.now_ms());
        if begin() {
            return self.sync(key, listed, mode).await;
        }
        let (sender, mut receiver) = oneshot::channel();
        self.awaited.lock().insert(key.clone(), sender);
        loop {
            if let Ok(outcome) = timeout(PAUSE_MIN, &mut receiver).await {
                return outcome.expect("the watch answers, or ends together with the comparison");
            }
            // The watch's queue may have had no room for the key.
            if self.awaited.lock().contains_key(&key) && begin() {
                self.awaited.lock().remove(&key);
                return self.sync(key, None, mode).await;
            }
        }
    }

    async fn sync(&self, key: String, listed: Option<Sides>, mode: Mode) -> Result<Outcome> {
        let outcome = self.syncer.sync(&key, listed, mode).await;
        self.watch.pending.lock().on_ended(&key, is_synced(&outcome));
        self.on_outcome(&key, outcome)
    }

    /// Syncs a key that the watch has reported. If another mirror may still write what the key held before, the change counts towards
    /// the lag until a comparison has fenced that mirror.
    async fn sync_reported(&self, key: String) -> Result<Outcome> {
        let awaited = self.awaited.lock().remove(&key);
        let fenced_ms = *self.fenced_ms.lock();
        let may_be_undone = self.syncer.late_writes.are_possible().await;
        let outcome = match &may_be_undone {
            Ok(_) => self.syncer.sync(&key, None, Mode::Lose).await,
            Err(error) => Err(error.clone()),
        };
        let mut pending = self.watch.pending.lock();
        if matches!(may_be_undone, Ok(true)) {
            // The key is still among the pending ones. No write undoes a change from before the last fence.
            let since_ms = pending.oldest_ms().unwrap_or_default().max(fenced_ms);
            pending.on_missed(since_ms);
        }
        pending.on_ended(&key, is_synced(&outcome));
        drop(pending);
        if let Some(sender) = awaited {
            sender.send(outcome.clone()).ok();
        }
        self.on_outcome(&key, outcome)
    }

    fn on_outcome(&self, key: &str, outcome: Result<Outcome>) -> Result<Outcome> {
        self.watch.has_keys.notify_one();
        if matches!(outcome, Ok(Outcome::Differed | Outcome::Held { .. })) {
            key.clone_into(&mut self.last_differed.lock());
        }
        if let Err(error) = &outcome
            && !error.kind.stops_run()
        {
            if self.syncer.run.source.is_cluster() {
                *self.compare_at.lock() = Instant::now() + SETTLED_AFTER;
            } else if self.retries.lock().len() < RETRIES_MAX {
                self.retries.lock().insert(key.to_owned());
            }
            let name = match key.strip_prefix(ROW) {
                Some(row) => row.to_owned(),
                None => format!("{}/{key}", self.syncer.pair.from),
            };
            self.on_failure(&error.clone().about(name));
        }
        outcome
    }

    fn on_failure(&self, error: &Error) {
        self.syncer.counts.lock().failures += 1;
        self.syncer.run.observer.on_failure(&error.message);
    }

    async fn sync_changed(&self) -> Result<Infallible> {
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < KEYS_MAX
                && let Some(key) = self.watch.pending.lock().begin_next()
            {
                running.push(self.sync_reported(key).boxed());
            }
            tokio::select! {
                biased;
                Some(outcome) = running.next() => if let Err(error) = outcome && error.kind.stops_run() {
                    return Err(error);
                },
                () = self.watch.has_keys.notified() => {}
            }
        }
    }

    async fn compare_when_due(&self) -> Result<Infallible> {
        let mut mode = Mode::Copy;
        let mut pause = PAUSE_MIN;
        loop {
            sleep(pause).await;
            let began = Instant::now();
            if began >= *self.compare_at.lock() {
                *self.compare_at.lock() = began + COMPARE_EVERY.get();
            } else if !self.watch.pending.lock().needs_comparison() {
                continue;
            }
            self.watch.pending.lock().on_comparing();
            // This comparison covers both.
            self.retries.lock().clear();
            self.watch.interval_ended.notified().now_or_never();
            let mut is_complete = false;
            let compared = async {
                let tally = self.round(std::mem::replace(&mut mode, Mode::Copy)).await?;
                mode = tally.next_mode();
                is_complete = !tally.is_beside_rebuild();
                Ok(is_complete && tally.failed == 0 && !tally.is_held)
            };
            let compared: Result<bool> = compared.await;
            self.watch.pending.lock().on_compared(is_complete);
            pause = match compared {
                Ok(true) if self.syncer.late_writes.has_fenced_another() => PAUSE_BESIDE_ANOTHER,
                Ok(true) => PAUSE_MIN,
                Ok(false) if mode == Mode::Copy && !self.syncer.run.source.is_cluster() => {
                    self.retry_until_interval_ends().await?;
                    PAUSE_MIN
                }
                // One key that always fails must not keep both sides listing.
                Ok(false) => (2 * pause).min(PAUSE_MAX.max(4 * began.elapsed())),
                Err(error) if error.kind.stops_run() => return Err(error),
                Err(error) => {
                    self.on_failure(&error);
                    self.watch.pending.lock().on_missed(self.syncer.run.now_ms());
                    (2 * pause).min(PAUSE_MAX)
                }
            };
        }
    }

    /// S3 charges for each listing, so only the keys that have failed are tried again until the next one is due.
    async fn retry_until_interval_ends(&self) -> Result<()> {
        let mut pause = PAUSE_MIN;
        while timeout(pause, self.watch.interval_ended.notified()).await.is_err() {
            let mut keys = std::mem::take(&mut *self.retries.lock());
            keys.retain(|key| self.watch.pending.lock().begin(key, self.syncer.run.now_ms()));
            let retries =
                Vec::from_iter(keys.into_iter().map(|key| self.sync(key, None, Mode::Copy).boxed()));
            let outcomes: Vec<_> = stream::iter(retries).buffer_unordered(KEYS_MAX).boxed().collect().await;
            if let Some(error) =
                outcomes.into_iter().filter_map(Result::err).find(|error| error.kind.stops_run())
            {
                return Err(error);
            }
            pause = (2 * pause).min(self.syncer.run.options.interval.max(PAUSE_MIN));
        }
        Ok(())
    }
}

fn is_synced(outcome: &Result<Outcome>) -> bool {
    matches!(outcome, Ok(Outcome::Equal | Outcome::Differed | Outcome::Kept))
}
