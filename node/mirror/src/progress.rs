//! How far one bucket has followed its source: the mark, which shows a source that went back in time, and the horizon.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::FutureExt as _;
use holdfast::Version;
use holdfast_core::mirror::{Crossed, Synced, Trace};
use holdfast_proto::v1::MarkRequest;
use parking_lot::Mutex;

use crate::batch::Batch;
use crate::error::{Error, Kind, Result};
use crate::ledger::{ATTEMPTS_MAX, Horizon, Ledger, Past, Recent, Standing, write_id};
use crate::mark::continues;
use crate::run::{Answer, Pair, Run};
use crate::scope::sources;
use crate::settings::{Settings, widens};
use crate::sharing::partition_of;

/// About 40 kB. A failback lists a write that neither these nor the horizon cover as if it had never crossed.
const RECENT_MAX: usize = 2000;

pub(crate) struct Progress {
    run: Arc<Run>,
    pair: Pair,
    settings: Arc<Settings>,
    reader: String,
    state: Mutex<State>,
    confirmations: Batch,
    raises: Batch,
    /// Held while the standing is written.
    saving: tokio::sync::Mutex<()>,
    /// Held while the horizon is written, and taken before `saving`.
    moving: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    mark: u64,
    /// As this run has last stored it.
    saves: u64,
    horizon: Horizon,
    /// The latest time of the source that this run has used, or found at the target.
    latest_unix_ms: u64,
    /// Everything that was read from the source, whether it has crossed or not.
    seen: Crossed,
    /// The writes that have crossed since the last save.
    recent: VecDeque<u64>,
    /// How often other mirrors were found to have stored the standing, as they do before each change.
    foreign_saves: u64,
    /// The target or the horizon has changed since the last [`Progress::save`].
    is_mark_due: bool,
    /// The bucket's settings that have crossed, and how often they have changed in this run.
    config: Option<String>,
    config_changes: u64,
}

/// The horizon that holds once all changes up to some moment have crossed.
pub(crate) struct Sample {
    horizon: Horizon,
    config_changes: u64,
}

/// What has crossed.
#[derive(Clone, Copy)]
pub(crate) enum Reached {
    /// All deletes before the sample, unless they are recorded as held.
    Deletes,
    /// All changes before the sample.
    Sample,
    /// Also all that were seen since.
    Everything,
}

impl Progress {
    pub(crate) fn new(run: Arc<Run>, pair: Pair, settings: Arc<Settings>, past: Past) -> Self {
        let state = State {
            mark: past.standing.mark,
            saves: past.standing.saves,
            seen: past.horizon.crossed.clone(),
            latest_unix_ms: past.horizon.unix_ms.unwrap_or(0),
            horizon: past.horizon,
            is_mark_due: true,
            ..State::default()
        };
        Self {
            run,
            pair,
            settings,
            reader: past.standing.reader,
            state: state.into(),
            confirmations: Batch::default(),
            raises: Batch::default(),
            saving: Default::default(),
            moving: Default::default(),
        }
    }

    /// Errors unless the source still has all that it has shown, so that what was read before this call can be trusted.
    /// Concurrent calls share a request.
    pub(crate) async fn confirm(&self) -> Result<()> {
        self.confirmations.join(async { self.ask(0).await.map(drop) }).await
    }

    /// Confirms, and stores a mark that no earlier snapshot of the source has. Only then may the target get what was read before
    /// this call. Concurrent calls share their requests.
    pub(crate) async fn cover(&self) -> Result<()> {
        let request = async {
            if !self.run.source.is_cluster() {
                return self.check_fence().await;
            }
            let _alone = self.saving.lock().await;
            self.raise().boxed().await?;
            crate::rotation::check(&self.run).boxed().await
        };
        self.raises.join(request).await
    }

    /// Errors if an S3 target was promoted. A cluster refuses a mirror's writes by itself.
    async fn check_fence(&self) -> Result<()> {
        if self.run.target.is_cluster() {
            return Ok(());
        }
        let sources = sources(&self.run, std::slice::from_ref(&self.pair)).await?;
        let is_standby = sources.get(&self.pair.to) == Some(&self.run.source_of(&self.pair));
        if is_standby { Ok(()) } else { Err(Error::promoted(&self.pair.to)) }
    }

    pub(crate) fn on_seen(&self, key: &str, version: Version) {
        self.state.lock().seen.raise(partition_of(&self.pair.from, key), version);
    }

    /// The target is about to be changed, or has just been.
    pub(crate) fn on_changing(&self) {
        self.state.lock().is_mark_due = true;
    }

    pub(crate) fn on_crossed(&self, key: &str, version: Version) {
        if self.run.target.is_cluster() {
            append_recent(&mut self.state.lock().recent, [write_id(key, version)]);
        }
    }

    /// How a key's latest change relates to the horizon.
    pub(crate) fn synced(&self, key: &str, trace: &Trace) -> Option<Synced> {
        let State { horizon, mark, .. } = &*self.state.lock();
        let partition = partition_of(&self.pair.from, key);
        let has_latest = trace.latest.is_some_and(|latest| horizon.crossed.covers(partition, latest.version));
        let unix_ms = horizon.unix_ms.or((horizon.began_empty && *mark > 0).then_some(0))?;
        Some(Synced { unix_ms, has_latest })
    }

    /// How long ago the target last had every change, if it ever had.
    pub(crate) fn horizon_age_ms(&self) -> Option<u64> {
        self.state.lock().horizon.unix_ms.map(|at| self.run.source_unix_ms().saturating_sub(at))
    }

    /// The time by the source's clock, but never before `earliest_unix_ms`, an earlier answer or a sample.
    pub(crate) fn now_unix_ms(&self, earliest_unix_ms: u64) -> u64 {
        let latest = &mut self.state.lock().latest_unix_ms;
        *latest = self.run.source_unix_ms().max(earliest_unix_ms).max(*latest);
        *latest
    }

    /// Whether a new horizon would differ in more than its time.
    pub(crate) fn has_news(&self) -> bool {
        let state = self.state.lock();
        state.seen != state.horizon.crossed || state.horizon.config != Some(self.config())
    }

    /// Lets the bucket's settings cross before any object that was written under them. Otherwise a promotion could publish a file
    /// that was stored after the bucket became private.
    pub(crate) async fn follow_config(&self) -> Result<()> {
        let is_known = || {
            let survey = self.run.survey();
            self.state.lock().config.as_deref() == Some(survey.config(&self.pair.from))
        };
        if self.run.options.dry_run || is_known() {
            return Ok(());
        }
        let _alone = self.moving.lock().await;
        if is_known() {
            return Ok(());
        }
        let config = self.config();
        self.settings.catch_up().await?;
        let mut horizon = self.state.lock().horizon.clone();
        if let Some(old) = horizon.config.take_if(|old| widens(&config, old)) {
            // No settings are narrower than none.
            horizon.config = Some(if widens(&old, &config) { String::new() } else { config.clone() });
            self.check_standing().await?;
            self.ledger().write(&horizon).await?;
        }
        let mut state = self.state.lock();
        state.horizon = horizon;
        state.config = Some(config);
        state.config_changes += 1;
        Ok(())
    }

    pub(crate) async fn sample(&self) -> Result<Sample> {
        let unix_ms = self.ask(0).await?.unix_ms;
        self.now_unix_ms(unix_ms);
        self.follow_config().await?;
        let state = self.state.lock();
        let horizon = Horizon {
            unix_ms: Some(unix_ms),
            crossed: state.seen.clone(),
            config: state.config.clone(),
            began_empty: state.horizon.began_empty,
        };
        Ok(Sample { horizon, config_changes: state.config_changes })
    }

    /// Moves the horizon towards a sample.
    pub(crate) async fn reach(&self, sample: Sample, reached: Reached) -> Result<()> {
        let _alone = self.moving.lock().await;
        let old = self.state.lock().horizon.clone();
        let is_config_current = self.state.lock().config_changes == sample.config_changes;
        let config = if is_config_current { sample.horizon.config } else { old.config.clone() };
        let new = match reached {
            Reached::Deletes if config == old.config => return Ok(()),
            Reached::Deletes => Horizon { config, ..old.clone() },
            Reached::Sample => Horizon { config, ..sample.horizon },
            Reached::Everything => {
                Horizon { config, crossed: self.state.lock().seen.clone(), ..sample.horizon }
            }
        };
        // The versions of a horizon mean something only in the history that the mark belongs to.
        if new.crossed != old.crossed {
            self.on_changing();
        }
        self.save().await?;
        self.check_standing().await?;
        self.ledger().write(&new).await?;
        self.state.lock().horizon = new;
        Ok(())
    }

    /// Raises the mark if that is due, and stores it.
    pub(crate) async fn save(&self) -> Result<()> {
        let _alone = self.saving.lock().await;
        if !std::mem::take(&mut self.state.lock().is_mark_due) {
            return Ok(());
        }
        let saved = self.raise().await;
        self.state.lock().is_mark_due |= saved.is_err();
        saved
    }

    async fn raise(&self) -> Result<()> {
        self.check_standing().await?;
        let mut mark = match self.ask(1).await {
            Ok(answer) => answer.mark,
            Err(error) if error.kind.stops_run() => return Err(error),
            Err(error) => {
                return Err(error.about("nothing is copied until the source can store the mirror's mark"));
            }
        };
        self.store(mark).await?;
        if self.run.target.is_cluster() {
            return Ok(());
        }
        // A store may ignore conditions, and then that write may have replaced the higher mark of another mirror.
        for _ in 0..ATTEMPTS_MAX {
            let latest = self.ask(0).await?.mark;
            if latest == std::mem::replace(&mut mark, latest) {
                return Ok(());
            }
            self.store(mark).await?;
        }
        // The other mirror is busy, and stores a mark for each of its changes.
        self.on_changing();
        Ok(())
    }

    async fn store(&self, mark: u64) -> Result<()> {
        self.know(mark);
        let saves = self.state.lock().saves;
        let change = |standing: &mut Standing| {
            standing.mark = standing.mark.max(mark);
            standing.saves += u64::from(standing.saves >= saves);
        };
        let stored = self.ledger().update(change).await?;
        let mut state = self.state.lock();
        state.saves = saves.max(stored.saves);
        state.foreign_saves += stored.saves.saturating_sub(saves + 1);
        Ok(())
    }

    /// Stores the latest writes that have crossed. It needs only the target.
    pub(crate) async fn save_recent(&self) -> Result<()> {
        let recent = self.state.lock().recent.clone();
        let Some(last) = recent.back() else { return Ok(()) };
        let saves = self.state.lock().saves;
        // A target that went back in time has lost these writes.
        if self.ledger().read::<Standing>().await?.saves >= saves {
            self.ledger()
                .update(|stored: &mut Recent| append_recent(&mut stored.0, recent.iter().copied()))
                .await?;
        }
        let unsaved = &mut self.state.lock().recent;
        unsaved.drain(..unsaved.iter().position(|id| id == last).map_or(0, |at| at + 1));
        Ok(())
    }

    /// Errors if the target has lost what this run has stored, or another mirror of the bucket has found a reason to stop.
    async fn check_standing(&self) -> Result<Standing> {
        self.check_fence().await?;
        let saves = self.state.lock().saves;
        let mark = self.state.lock().mark;
        let stored: Standing = self.ledger().read().await?;
        if stored.saves < saves || stored.mark > mark && !continues(stored.mark, mark) {
            return Err(Kind::Outdated.because(format!(
                "bucket {} went back in time at the target, or another run has taken it over: it must be compared again",
                self.pair.to
            )));
        }
        self.know(stored.mark);
        stored.stopped.clone().map_or(Ok(stored), |cause| Err(Error::diverged(cause)))
    }

    /// A count that rises whenever another mirror is found to have begun a change of the bucket.
    pub(crate) fn known_foreign_saves(&self) -> u64 {
        self.state.lock().foreign_saves
    }

    /// Checks the standing, and brings that count up to date.
    pub(crate) async fn read_foreign_saves(&self) -> Result<u64> {
        let _alone = self.saving.lock().await;
        let stored = self.check_standing().await?;
        let mut state = self.state.lock();
        state.foreign_saves += stored.saves.saturating_sub(state.saves);
        state.saves = state.saves.max(stored.saves);
        Ok(state.foreign_saves)
    }

    /// Keeps every later run from continuing, also once the evidence has expired.
    pub(crate) async fn stop(&self, cause: String) -> Error {
        if !self.run.options.dry_run {
            let _alone = self.saving.lock().await;
            let stopped = self.ledger().update(|it: &mut Standing| it.stopped = Some(cause.clone())).await;
            if let Err(error) = stopped {
                self.run.observer.on_failure(&error.message);
            }
        }
        Error::diverged(cause)
    }

    async fn ask(&self, raise_to: u64) -> Result<Answer> {
        let known = self.state.lock().mark;
        let request =
            MarkRequest { bucket: self.pair.to.clone(), reader: self.reader.clone(), known, raise_to };
        let answer = self.run.ask_source(request).await?;
        if !continues(answer.mark, known) {
            return Err(Error::diverged(went_back(&format!("bucket {}", self.pair.from))));
        }
        Ok(answer)
    }

    fn know(&self, mark: u64) {
        let mut state = self.state.lock();
        state.mark = state.mark.max(mark);
    }

    fn config(&self) -> String {
        self.run.survey().config(&self.pair.from).to_owned()
    }

    fn ledger(&self) -> Ledger<'_> {
        Ledger { store: &*self.run.target, bucket: &self.pair.to }
    }
}

/// The cause for [`Error::diverged`] if the mark of `subject` has fallen.
pub(crate) fn went_back(subject: &str) -> String {
    format!(
        "the source went back in time, as after a restart from an old snapshot: the target has a later state of {subject}"
    )
}

fn append_recent(recent: &mut VecDeque<u64>, ids: impl IntoIterator<Item = u64>) {
    recent.extend(ids);
    recent.drain(..recent.len().saturating_sub(RECENT_MAX));
}
