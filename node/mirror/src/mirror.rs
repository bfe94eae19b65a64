//! One run over all its buckets, and what ends or stops the run.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, try_join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::DropGuard;

use crate::adoption::Adoption;
use crate::bucket::Bucket;
use crate::error::{Error, Kind, Result};
use crate::ledger::{Horizon, Ledger};
use crate::missing;
use crate::report::{Counts, LeftBehind, Observer};
use crate::run::{Options, Pair, Run, unix_ms};
use crate::scope::{BUCKETS_MAX, sources, wanted_pairs};
use crate::settings::Settings;
use crate::store::Store;
use crate::watch::UNNOTICED_MS_MAX;

const SETTINGS_EVERY: Duration = Duration::from_secs(1);
const BUCKETS_EVERY: Duration = Duration::from_secs(5);

pub struct Mirror {
    run: Arc<Run>,
    settings: Arc<Settings>,
    buckets: Mutex<Vec<Arc<Bucket>>>,
    /// The buckets that are taken at the target, and since when.
    left_out: Mutex<Vec<(Pair, u64)>>,
    /// Since when a follower has been unable to add the source's new buckets.
    refused_since_ms: Mutex<Option<u64>>,
    /// The target may have a record of [`missing`] buckets.
    may_have_missing: AtomicBool,
    /// The buckets of an S3 target that this follower has seen as standbys.
    s3_standbys: Mutex<BTreeSet<String>>,
    /// Why a follower waits.
    halt: Mutex<Option<Error>>,
    /// How far the target was behind when this run began. It is read only if a follower has to wait for its buckets.
    backlog_ms: Mutex<Option<u64>>,
    _ends_rebuilds: DropGuard,
}

/// What the counts of the buckets do not show.
#[derive(Clone, Copy, Debug)]
pub struct Status {
    /// The source went back in time, so the follower changes nothing.
    pub is_diverged: bool,
    /// Entries of the settings that wait for `--prefer`.
    pub conflicts: u64,
    /// Settings, links and grants in which the target's own change has won.
    pub kept: u64,
    /// Entries of the source's settings that the target cannot use, as with another data key.
    pub skipped: u64,
}

impl Mirror {
    /// Checks the source and the target, and makes the target's buckets standbys.
    pub fn begin(
        sides: [Box<dyn Store>; 2],
        options: Options,
        observer: Box<dyn Observer>,
    ) -> BoxFuture<'static, Result<Self>> {
        let run = Arc::new(Run::new(sides, options, observer));
        let mirror = Self {
            settings: Arc::new(Settings::new(run.clone())),
            _ends_rebuilds: run.rebuilds.ended.clone().drop_guard(),
            run,
            buckets: Mutex::default(),
            left_out: Mutex::default(),
            refused_since_ms: Mutex::default(),
            may_have_missing: AtomicBool::new(true),
            s3_standbys: Mutex::default(),
            halt: Mutex::default(),
            backlog_ms: Mutex::default(),
        };
        async move { mirror.start().await.map(|()| mirror) }.boxed()
    }

    /// By the target's bucket. A follower that waits to learn its buckets, or cannot add new ones, has one without a name, for its lag.
    pub fn counts(&self) -> Vec<(String, Counts)> {
        let now_ms = self.run.now_ms();
        let unheard_ms = self.unheard_since(self.settings.fresh_ms());
        let lagging =
            |since_ms: u64| Counts { lag: Duration::from_millis(now_ms - since_ms), ..Counts::default() };
        let mut counts = Vec::from_iter(
            self.buckets
                .lock()
                .iter()
                .map(|bucket| (bucket.syncer.pair.to.clone(), bucket.counts(unheard_ms))),
        );
        counts.extend(
            self.left_out.lock().iter().map(|(pair, since_ms)| (pair.to.clone(), lagging(*since_ms))),
        );
        if counts.is_empty() && self.halt.lock().is_some() {
            let lag = Duration::from_millis(now_ms + self.backlog_ms.lock().unwrap_or(0));
            counts.push((String::new(), Counts { lag, ..Counts::default() }));
        } else if let Some(since_ms) = *self.refused_since_ms.lock() {
            counts.push((String::new(), lagging(since_ms.min(now_ms))));
        }
        counts
    }

    /// What the last comparisons with an S3 store have found that cannot cross.
    pub fn left_behind(&self) -> Vec<LeftBehind> {
        let buckets = self.buckets.lock();
        let of_bucket = |bucket: &Arc<Bucket>| {
            let name = bucket.syncer.pair.to.clone();
            bucket
                .syncer
                .migration
                .left_behind()
                .into_iter()
                .map(move |what| LeftBehind { bucket: name.clone(), what })
        };
        buckets.iter().flat_map(of_bucket).collect()
    }

    pub fn status(&self) -> Status {
        let revoked: u64 = self.counts().iter().map(|(_, counts)| counts.kept).sum();
        Status {
            is_diverged: self.halt.lock().as_ref().is_some_and(|error| error.kind == Kind::Diverged),
            conflicts: self.settings.count(|item| item.conflict),
            skipped: self.settings.count(|item| item.skipped.is_some() && !item.kept && !item.conflict),
            kept: revoked + self.settings.count(|item| item.kept),
        }
    }

    /// Whether the target was found up to date. Both sides are then equal, except in what [`Status`] counts as kept or skipped,
    /// and what is [left behind](Self::left_behind).
    pub fn pass(&self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let is_done = self.try_pass().await;
            self.finish_rebuilds().await;
            self.save_held_deletes().await;
            is_done
        })
    }

    /// Waits until a key whose versions were purged for a rebuild has them again. It needs only the target.
    pub async fn finish_rebuilds(&self) {
        let notice =
            "finishing the key whose history is being rebuilt at the target, which does not need the source";
        self.run.rebuilds.finish(|| self.run.observer.on_notice(notice)).await;
    }

    fn try_pass(&self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let buckets = self.buckets.lock().clone();
            if buckets.is_empty() {
                return Err(Kind::Invalid.because("the source has no bucket"));
            }
            let mut done = try_join_all(Vec::from_iter(buckets.iter().map(|bucket| bucket.pass()))).await?;
            let suspects = self.run.target.suspects().await.map_err(Error::at_target)?;
            for bucket in &buckets {
                done.push(bucket.syncer.repair(&suspects).await?);
            }
            let open = if self.run.options.dry_run {
                self.settings.count(|item| item.conflict || item.restored)
            } else {
                self.settings.sync().await?;
                self.status().conflicts
            };
            Ok(!done.contains(&false) && open == 0 && self.left_out.lock().is_empty())
        })
    }

    /// Outlasts outages of either side, and waits while the source is behind the target. It ends at a promotion, or if a side
    /// is replaced or denies it.
    pub fn follow(&self) -> BoxFuture<'_, Result<Infallible>> {
        Box::pin(async move {
            loop {
                if self.halt.lock().is_none() {
                    let Err(error) = self.follow_buckets().await;
                    self.finish_rebuilds().await;
                    self.save_held_deletes().await;
                    self.wait_for(error)?;
                }
                sleep(BUCKETS_EVERY).await;
                self.start().await?;
            }
        })
    }

    /// Stores what an interrupted run has not stored yet. It needs only the target.
    pub async fn flush(&self) -> Result<()> {
        let buckets = self.buckets.lock().clone();
        try_join_all(buckets.iter().map(|bucket| bucket.flush())).await.map(drop)
    }

    /// An error ends the regular saves, and a promotion must still know which deletes have been held or have ended since the last.
    async fn save_held_deletes(&self) {
        let buckets = self.buckets.lock().clone();
        let saves = Vec::from_iter(buckets.iter().map(|bucket| bucket.syncer.guard.save()));
        if let Some(error) = join_all(saves).await.into_iter().find_map(Result::err) {
            self.run.observer.on_failure(&error.about("cannot record the held deletes").message);
        }
    }

    /// Adopts all buckets anew.
    async fn start(&self) -> Result<()> {
        match self.adopt(Vec::new()).await {
            Ok((buckets, left_out)) => {
                self.buckets.lock().clear();
                self.left_out.lock().clear();
                self.add(buckets, left_out);
                *self.halt.lock() = None;
                Ok(())
            }
            Err(error) => {
                self.wait_for(error)?;
                if self.buckets.lock().is_empty() && self.backlog_ms.lock().is_none() {
                    // If the target is the side that is down, the next attempt asks again.
                    *self.backlog_ms.lock() = self.read_backlog_ms().await.ok();
                }
                Ok(())
            }
        }
    }

    /// How old the oldest horizon of the target's standbys was when this run began. It needs only the target.
    async fn read_backlog_ms(&self) -> Result<u64> {
        let Run { options, target, .. } = &*self.run;
        let own = self.run.ask_target(String::new()).await?;
        let now_unix_ms = if own.now_unix_ms > 0 { own.now_unix_ms } else { unix_ms() };
        let began_unix_ms = now_unix_ms.saturating_sub(self.run.now_ms());
        let mut names = Vec::from_iter(options.buckets.iter().map(|pair| pair.to.clone()));
        if names.is_empty() {
            names = target.buckets().await?;
        }
        let sources = target.sources(&names).await?;
        let mut backlog_ms = 0;
        for bucket in names.iter().filter(|name| sources.get(*name).is_some_and(|id| !id.is_empty())) {
            let horizon: Horizon = Ledger { store: &**target, bucket }.read().await?;
            backlog_ms = backlog_ms.max(horizon.unix_ms.map_or(0, |at| began_unix_ms.saturating_sub(at)));
        }
        Ok(backlog_ms)
    }

    /// Errors unless this is a follower, and the cause may pass.
    fn wait_for(&self, error: Error) -> Result<()> {
        if !(self.run.options.follows
            && matches!(error.kind, Kind::Diverged | Kind::Outdated | Kind::Unavailable))
        {
            return Err(error);
        }
        let mut halt = self.halt.lock();
        if halt.as_ref().is_none_or(|known| known.message != error.message) {
            self.run.observer.on_failure(&error.message);
        }
        // An outage does not end the alert.
        if error.kind == Kind::Diverged || halt.as_ref().is_none_or(|known| known.kind != Kind::Diverged) {
            *halt = Some(error);
        }
        Ok(())
    }

    async fn follow_buckets(&self) -> Result<Infallible> {
        let buckets = async {
            let mut running = FuturesUnordered::new();
            loop {
                let new = self.buckets.lock()[running.len()..].to_vec();
                running.extend(new.into_iter().map(|bucket| async move { bucket.follow().await }));
                tokio::select! {
                    biased;
                    Some(ended) = running.next() => return ended,
                    () = sleep(SETTINGS_EVERY) => {}
                }
            }
        };
        // S3 charges for each request.
        let pause =
            |side: &dyn Store| if side.is_cluster() { BUCKETS_EVERY } else { self.run.options.interval };
        tokio::select! {
            biased;
            ended = buckets => ended,
            ended = self.repeat(SETTINGS_EVERY, || self.sync_settings()) => ended,
            ended = self.repeat(pause(&*self.run.target), || self.check_standbys()) => ended,
            ended = self.repeat(pause(&*self.run.source), || self.add_buckets()), if self.run.options.buckets.is_empty() => ended,
        }
    }

    async fn sync_settings(&self) -> Result<()> {
        let fresh_ms = self.settings.fresh_ms();
        self.settings.sync().await?;
        if let Some(since_ms) = self.unheard_since(fresh_ms).filter(|_| fresh_ms > 0) {
            self.buckets.lock().iter().for_each(|bucket| bucket.watch.on_outage_ended(since_ms));
        }
        Ok(())
    }

    /// Since when changes may have been missed, if the answer at `fresh_ms` is too long ago.
    fn unheard_since(&self, fresh_ms: u64) -> Option<u64> {
        (fresh_ms + UNNOTICED_MS_MAX < self.run.now_ms()).then(|| fresh_ms.saturating_sub(UNNOTICED_MS_MAX))
    }

    async fn repeat<F: Future<Output = Result<()>>>(
        &self,
        pause: Duration,
        step: impl Fn() -> F,
    ) -> Result<Infallible> {
        loop {
            match step().await {
                Err(error) if error.kind.stops_run() || error.kind == Kind::Denied => return Err(error),
                Err(error) => self.run.observer.on_failure(&error.message),
                Ok(()) => {}
            }
            sleep(pause).await;
        }
    }

    fn pairs(&self) -> Vec<Pair> {
        self.buckets.lock().iter().map(|bucket| bucket.syncer.pair.clone()).collect()
    }

    async fn check_standbys(&self) -> Result<()> {
        let pairs = self.pairs();
        let sources = sources(&self.run, &pairs).await?;
        let Some(pair) = pairs.iter().find(|pair| sources.get(&pair.to) != Some(&self.run.source_of(pair)))
        else {
            return Ok(());
        };
        if !sources.contains_key(&pair.to)
            && self.run.options.buckets.is_empty()
            && !wanted_pairs(&self.run, false).await?.contains(pair)
        {
            return Err(Kind::Outdated.because(format!(
                "bucket {} was deleted at both sites, so the mirror begins again without it",
                pair.to
            )));
        }
        Err(Error::promoted(&pair.to))
    }

    async fn add_buckets(&self) -> Result<()> {
        let mut known = self.pairs();
        known.extend(self.left_out.lock().iter().map(|(pair, _)| pair.clone()));
        let began_ms = self.run.now_ms();
        let added = self.adopt(known).await.map(|(buckets, left_out)| self.add(buckets, left_out));
        match &added {
            Ok(()) => *self.refused_since_ms.lock() = None,
            Err(error) if error.kind == Kind::Invalid => {
                self.refused_since_ms.lock().get_or_insert(began_ms);
            }
            // The lag of every bucket shows an outage.
            Err(_) => {}
        }
        added
    }

    /// Adopts the wanted buckets that are not `known`, and records those that stay missing.
    async fn adopt(&self, known: Vec<Pair>) -> Result<(Vec<Bucket>, Vec<Pair>)> {
        let has_left_out = !known.is_empty() && !self.left_out.lock().is_empty();
        let adopted = self.try_adopt(known).await;
        let is_complete = match &adopted {
            Ok((_, left_out)) => left_out.is_empty() && !has_left_out,
            // A run that has not reached its source knows of no bucket.
            Err(error) if error.kind == Kind::Invalid && !self.run.source_id().is_empty() => false,
            Err(_) => return adopted,
        };
        if let Err(error) = self.record_missing(is_complete).boxed().await {
            self.run.observer.on_failure(&error.about("cannot record which buckets are missing").message);
        }
        adopted
    }

    async fn record_missing(&self, is_complete: bool) -> Result<()> {
        let Run { options, target, .. } = &*self.run;
        if options.dry_run || !options.buckets.is_empty() || !target.is_cluster() {
            return Ok(());
        }
        if !is_complete {
            self.may_have_missing.store(true, Ordering::Relaxed);
            return missing::record(&self.run).await;
        }
        if self.may_have_missing.load(Ordering::Relaxed) {
            missing::clear(&self.run).await?;
            self.may_have_missing.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn try_adopt(&self, known: Vec<Pair>) -> Result<(Vec<Bucket>, Vec<Pair>)> {
        let own = self.run.ask_target(String::new()).await?;
        if known.is_empty() {
            self.note_s3_standbys().await?;
        }
        self.run.ask_source(Default::default()).await?;
        let mut pairs = wanted_pairs(&self.run, known.is_empty()).await?;
        let mut named = self.run.options.more_keys.keys();
        if let Some(bucket) =
            named.find(|name| known.is_empty() && pairs.iter().all(|pair| pair.from != **name))
        {
            return Err(Kind::Invalid
                .because(format!("--more-keys names the bucket {bucket}, which this run does not copy")));
        }
        pairs.retain(|pair| !known.contains(pair));
        if pairs.is_empty() {
            return Ok(Default::default());
        }
        if known.len() + pairs.len() > BUCKETS_MAX {
            return Err(
                Kind::Outdated.because("the mirror begins again, without the buckets that were deleted")
            );
        }
        let sources = sources(&self.run, &pairs).await?;
        let was_promoted =
            |pair: &&Pair| self.s3_standbys.lock().contains(&pair.to) && !sources.contains_key(&pair.to);
        if let Some(pair) = pairs.iter().find(was_promoted) {
            return Err(Error::promoted(&pair.to));
        }
        Adoption { run: &self.run, settings: &self.settings, own, sources }.adopt(&pairs).boxed().await
    }

    /// A follower that has waited for its source during a promotion must end, also if that source has no mark for the bucket.
    async fn note_s3_standbys(&self) -> Result<()> {
        let Run { options, target, .. } = &*self.run;
        if !options.follows || target.is_cluster() {
            return Ok(());
        }
        let mut standbys = Vec::from_iter(self.pairs().into_iter().map(|pair| pair.to));
        standbys.extend(sources(&self.run, &options.buckets).await?.into_keys());
        if options.buckets.is_empty() && self.s3_standbys.lock().is_empty() {
            // The key may lack the right to list buckets, or to read those that the source lacks.
            for bucket in target.buckets().await.unwrap_or_default() {
                standbys.extend(target.sources(&[bucket]).await.unwrap_or_default().into_keys());
            }
        }
        self.s3_standbys.lock().extend(standbys);
        Ok(())
    }

    fn add(&self, buckets: Vec<Bucket>, left_out: Vec<Pair>) {
        self.buckets.lock().extend(buckets.into_iter().map(Arc::new));
        self.left_out.lock().extend(left_out.into_iter().map(|pair| (pair, self.run.now_ms())));
    }
}
