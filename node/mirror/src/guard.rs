//! Weighs each loss of one bucket against the source's evidence, and keeps the budget and the held deletes at the target.

use std::sync::Arc;

use futures_util::TryStreamExt as _;
use holdfast_core::mirror::{
    Circumstances, DeleteBudget, Doomed, Evidence, HeldIndex, Hold, KeyView, Likeness, Logged, Look, Loss,
    Losses, Step,
};
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_core::site::{CURRENT, FOLDER, Releases};
use node_settings::bucket_config::parse_bucket_config;
use parking_lot::Mutex;

use crate::error::{Error, Kind, Result};
use crate::held::{Held, KeyHash, Log, OpenLog, key_hash, view_of};
use crate::item::{Item, ORIGIN};
use crate::ledger::{ATTEMPTS_MAX, Holds, Ledger, PAGE_ENTRIES_MAX};
use crate::progress::Progress;
use crate::run::{Pair, Run, unix_ms};
use crate::sharing::ROW;
use crate::sides::{Effect, Sides};
use crate::tally::Tally;

pub(crate) struct Guard {
    run: Arc<Run>,
    pair: Pair,
    /// The operator accepts losses without evidence.
    overwrites: bool,
    state: Mutex<State>,
    saving: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    stored: Holds,
    /// Deletes that are allowed, and that the stored budget lacks.
    spent: u64,
    /// Entries of the log of held deletes that no page has yet.
    unsaved: Vec<Held>,
    /// What the log holds, as of the last comparison's start and this mirror's entries since.
    held: HeldIndex<KeyHash>,
    /// When the last comparison began, by the source's clock.
    comparing_unix_ms: u64,
    /// The first page that was missing at the last comparison's start.
    first_gap: Option<u64>,
    /// The losses without evidence that the last verdict has allowed, and that are yet to be made.
    allowed: Losses,
    target_versions: u64,
    /// The creation date of the source's bucket at the start of this comparison.
    created: Option<String>,
}

/// What the steps for one key would cost.
pub(crate) struct Weighed {
    pub(crate) losses: Losses,
    /// The steps before this index lose nothing.
    pub(crate) guarded_from: usize,
}

impl Guard {
    pub(crate) fn new(run: Arc<Run>, pair: Pair, log: Log, overwrites: bool) -> Self {
        Self {
            run,
            pair,
            overwrites,
            state: State { stored: log.holds, held: log.index, ..State::default() }.into(),
            saving: Default::default(),
        }
    }

    /// Errors with `Diverged` if the source contradicts a loss. Removing a link or a grant loses no data.
    pub(crate) async fn weigh(
        &self,
        key: &str,
        sides: &Sides,
        steps: &[Step],
        progress: &Progress,
    ) -> Result<Weighed> {
        let mut weighed = Weighed { losses: Losses::default(), guarded_from: steps.len() };
        let found = steps
            .iter()
            .enumerate()
            .filter_map(|(index, step)| Some((index, self.loss_of(sides.effect(*step))?)));
        let found = Vec::from_iter(found);
        if found.is_empty() || key.starts_with(ROW) {
            return Ok(weighed);
        }
        let trace = self.run.source.trace((&self.pair.from, key)).await.map_err(Error::at_source)?;
        let is_pruned = self.is_pruned(key).await.map_err(Error::at_source)?;
        for (index, (loss, old)) in found {
            let doomed = Doomed {
                id: old.id.unwrap_or_default(),
                modified_unix_ms: old.modified_unix_ms,
                is_id_reused: sides
                    .source
                    .iter()
                    .any(|item| item.id == old.id && item.likeness(old) == Likeness::Other),
            };
            let trace = trace.filter(|_| !is_stray(old));
            let evidence =
                trace.map_or(Evidence::Missing, |trace| trace.evidence(doomed, progress.synced(key, &trace)));
            if evidence == Evidence::Contradicted && !self.overwrites {
                // A rollback has the better message, and ends by itself if the right disk returns.
                progress.confirm().await?;
                let cause = format!(
                    "the source went back in time or lost data: it knows nothing of a write to {}/{key} that the target has",
                    self.pair.from
                );
                return Err(progress.stop(cause).await);
            }
            let loss = match loss {
                Loss::Removal if is_pruned => Loss::Pruning,
                Loss::Removal if is_stray(old) || sides.goes_back_from(old) => Loss::GraveRemoval,
                loss => loss,
            };
            let losses = Losses::of(loss, evidence == Evidence::Proven);
            if losses.all > 0 {
                weighed.losses.add(losses);
                weighed.guarded_from = weighed.guarded_from.min(index);
            }
        }
        if weighed.losses.all > 0 {
            // A version that is removed only to be added again must not be missing while the rest is held.
            let first_removal = steps.iter().position(|step| matches!(step, Step::Remove { .. }));
            weighed.guarded_from = weighed.guarded_from.min(first_removal.unwrap_or(usize::MAX));
        }
        Ok(weighed)
    }

    /// The loss, with the version that suffers it. Removing a marker is an undelete.
    fn loss_of<'a>(&self, effect: Effect<'a>) -> Option<(Loss, &'a Item)> {
        let removal = |old: &Item| {
            if old.lock().allows_removal(unix_ms(), false) { Loss::Removal } else { Loss::GraveRemoval }
        };
        let found = match effect {
            Effect::Removes { old } => (removal(old), old),
            Effect::Overwrites { old, new } if new.is_marker() => (removal(old), old),
            Effect::Overwrites { old, new }
                if new.modified_unix_ms < old.modified_unix_ms
                    || is_stray(old)
                    || self.state.lock().is_source_doubted() =>
            {
                (Loss::Reversal, old)
            }
            Effect::Edits { old, new } if weakens_lock(old, new) => (Loss::Reversal, old),
            _ => return None,
        };
        Some(found).filter(|(_, old)| !old.is_marker())
    }

    /// Whether the source is a website that has a live release, and no longer names the one with this file.
    async fn is_pruned(&self, key: &str) -> Result<bool> {
        let Some((folder, _)) = key.strip_prefix(FOLDER).and_then(|rest| rest.split_once('/')) else {
            return Ok(false);
        };
        let policy = parse_bucket_config(self.run.survey().config(&self.pair.from)).ok();
        if policy.is_none_or(|policy| policy.website.is_none()) {
            return Ok(false);
        }
        let name = (&*self.pair.from, CURRENT);
        let current = self.run.source.versions(name).await?.pop();
        let Some(current) = current.filter(|item| !item.is_marker() && item.size <= BODY_BYTES_MAX as u64)
        else {
            return Ok(false);
        };
        let pieces: Vec<_> = self.run.source.read(name, &current).await?.1.try_collect().await?;
        let site: Releases = serde_json::from_slice(&pieces.concat()).unwrap_or_default();
        Ok(!site.releases.is_empty() && site.is_garbage(folder))
    }

    /// Whether these losses may be made now. If so, the last verdict allows that many fewer, and [`Self::charge`] must precede them.
    pub(crate) fn admit(&self, losses: Losses) -> bool {
        let mut state = self.state.lock();
        let allowed = state.allowed.without(losses).filter(|_| self.fits(&state, losses.budgeted));
        state.allowed = allowed.unwrap_or(state.allowed);
        allowed.is_some()
    }

    /// Stores a budget that includes these deletes, and answers it. `None`: they exceed the limit.
    pub(crate) async fn charge(&self, count: u64) -> Result<Option<DeleteBudget>> {
        {
            let mut state = self.state.lock();
            if !self.fits(&state, count) {
                return Ok(None);
            }
            state.spent += count;
        }
        self.save().await?;
        // The save has also read what other mirrors have used.
        let charged = self.state.lock().stored.budget;
        let limit = charged.limit(self.state.lock().target_versions);
        if count > 0 && charged.used() > limit {
            return self.refund(count, charged).await.map(|()| None);
        }
        Ok(Some(charged))
    }

    /// Gives back deletes that were not made. `charged` is the answer of [`Self::charge`].
    pub(crate) async fn refund(&self, count: u64, charged: DeleteBudget) -> Result<()> {
        if count == 0 {
            return Ok(());
        }
        let _alone = self.saving.lock().await;
        let change = |holds: &mut Holds| holds.budget = holds.budget.refunded(count, charged);
        let stored = self.ledger().update(change).await?;
        self.state.lock().stored = stored;
        Ok(())
    }

    /// The look that the running comparison's listing gives.
    pub(crate) fn listing(&self) -> Look<'static> {
        Look { unix_ms: self.state.lock().comparing_unix_ms, holds: &[] }
    }

    /// Confirms or ends the held deletes of a key.
    pub(crate) fn on_seen(&self, key: &str, sides: &Sides, look: Look<'_>) {
        if !self.state.lock().held.has(key_hash(key)) {
            return;
        }
        if sides.target.iter().any(|copy| copy.is_in_doubt) {
            let mut state = self.state.lock();
            let entries = state.held.on_unreadable(key_hash(key));
            state.append(key, entries);
        } else {
            self.log(key, &view_of(sides), look);
        }
    }

    /// Records the deletes that the look holds, for a promotion.
    pub(crate) async fn hold(&self, key: &str, sides: &Sides, look: Look<'_>) -> Result<()> {
        self.log(key, &view_of(sides), look);
        let is_page_full = self.state.lock().unsaved.len() >= PAGE_ENTRIES_MAX;
        if is_page_full { self.save().await } else { Ok(()) }
    }

    /// The target has taken every step for this key, which ends its held deletes.
    pub(crate) fn on_synced(&self, key: &str, look: Look<'_>) {
        self.log(key, &KeyView::default(), look);
    }

    fn log(&self, key: &str, view: &KeyView, look: Look<'_>) {
        let mut state = self.state.lock();
        let entries = state.held.on_seen(key_hash(key), view, look);
        state.append(key, entries);
    }

    /// Stores the budget and the held deletes. Concurrent calls share a write.
    pub(crate) async fn save(&self) -> Result<()> {
        let _alone = self.saving.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            if self.try_save().await? {
                return Ok(());
            }
        }
        let cause = format!("another mirror keeps dropping the held deletes of bucket {}", self.pair.to);
        Err(Kind::Unavailable.because(cause))
    }

    /// `false`: a page was written after another mirror has stopped waiting for it, so its entries are still unsaved.
    async fn try_save(&self) -> Result<bool> {
        let spent = self.state.lock().spent;
        let pages = Vec::from_iter(self.state.lock().unsaved.chunks(PAGE_ENTRIES_MAX).map(<[Held]>::to_vec));
        if spent == 0 && pages.is_empty() {
            return Ok(true);
        }
        let count = pages.len() as u64;
        let change = |holds: &mut Holds| {
            holds.budget = holds.budget.at(unix_ms(), self.run.options.max_deletes).after(spent);
            holds.held.end += count;
        };
        let stored = self.ledger().update(change).await?;
        let first = stored.held.end - count;
        {
            let mut state = self.state.lock();
            state.stored = stored;
            state.spent -= spent;
        }
        for (number, page) in (first..).zip(pages) {
            self.ledger().write_page(number, &page).await?;
            let holds: Holds = self.ledger().read().await?;
            if number < holds.held.start {
                self.ledger().remove_pages::<Vec<Held>>(number..number + 1).await?;
            }
            if number < holds.held.start.max(holds.awaited_from) {
                return Ok(false);
            }
            self.state.lock().unsaved.drain(..page.len());
        }
        Ok(true)
    }

    /// A comparison begins. Answers the first page of the deletes that it will hold.
    pub(crate) async fn on_comparing(&self, progress: &Progress) -> Result<u64> {
        let created = self.run.source.created(&self.pair.from).await.map_err(Error::at_source)?;
        self.save().await?;
        let _alone = self.saving.lock().await;
        if !self.run.options.dry_run {
            let began_unix_ms = self.reload(progress).await?;
            let change = |holds: &mut Holds| holds.begun_unix_ms = holds.begun_unix_ms.max(began_unix_ms);
            self.ledger().update(change).await?;
        }
        let mut state = self.state.lock();
        if state.created != created {
            state.allowed = Losses::default();
            state.created = created;
        }
        Ok(state.stored.held.end)
    }

    /// Reads the stored state again, to which another mirror may have added. The caller keeps saves out. Answers the time of
    /// the comparison's start.
    async fn reload(&self, progress: &Progress) -> Result<u64> {
        let OpenLog { holds, mut replay, first_gap } = OpenLog::read(self.ledger()).await?;
        let mut state = self.state.lock();
        state.unsaved.iter().for_each(|entry| entry.replay(&mut replay));
        let mut index = replay.finish();
        // The listing counts as later than every look so far, and as earlier than every read from now on.
        let latest_unix_ms = index.latest_unix_ms().max(holds.compared_unix_ms).max(holds.begun_unix_ms + 1);
        let began_unix_ms = progress.now_unix_ms(latest_unix_ms) + 1;
        progress.now_unix_ms(began_unix_ms + 1);
        index.on_comparing(began_unix_ms);
        state.comparing_unix_ms = began_unix_ms;
        state.stored = holds;
        state.held = index;
        state.first_gap = first_gap;
        Ok(began_unix_ms)
    }

    /// Decides on the losses that a comparison has left. `None`: the next one may make them.
    pub(crate) async fn verdict(&self, losses: Losses, target_versions: u64) -> Result<Option<Hold>> {
        let source = &self.run.source;
        let is_source_empty =
            losses.unproven > 0 && source.is_empty(&self.pair.from).await.map_err(Error::at_source)?;
        let mut state = self.state.lock();
        let hold = losses.hold(Circumstances {
            target_versions,
            budget_left: self.budget(&state).left(target_versions),
            is_source_empty,
            is_source_recreated: state.is_recreated(),
            was_doubted: state.stored.is_doubted,
            overwrites: self.overwrites,
            allows_empty_source: self.run.options.allow_empty_source,
        });
        state.target_versions = target_versions;
        state.allowed = if hold.is_none() { losses } else { Losses::default() };
        Ok(hold)
    }

    /// Stores the verdict on a comparison. Its listing has confirmed each delete that is still held, so the pages before `first_page` go.
    pub(crate) async fn record(&self, tally: &Tally, hold: Option<Hold>, first_page: u64) -> Result<()> {
        self.state.lock().held.on_compared();
        self.save().await?;
        let _alone = self.saving.lock().await;
        let former_start = self.state.lock().stored.held.start;
        let created = self.state.lock().created.clone();
        // The losses of a key that has failed are not in the tally.
        let may_miss_losses = tally.has_gaps || tally.failed > 0 && !self.state.lock().held.is_empty();
        let is_settled = tally.losses.unproven == 0 && !may_miss_losses;
        // A failed key may have held deletes on a page that another mirror was about to write, and nothing has confirmed those.
        let gap = self.state.lock().first_gap.filter(|_| tally.failed > 0);
        let began_unix_ms = self.state.lock().comparing_unix_ms;
        let change = |holds: &mut Holds| {
            holds.compared_unix_ms = holds.compared_unix_ms.max(began_unix_ms);
            holds.held.start = holds.held.start.max(gap.unwrap_or(first_page));
            if gap.is_some() {
                holds.awaited_from = holds.awaited_from.max(first_page);
            }
            holds.is_doubted =
                hold.is_some_and(|hold| hold != Hold::Limit) || holds.is_doubted && !is_settled;
            // AWS also changes the date when a bucket's policy is edited.
            if created.is_some() && (is_settled || holds.created.is_none()) {
                holds.created.clone_from(&created);
            }
        };
        let stored = self.ledger().update(change).await?;
        let dropped = former_start..stored.held.start;
        self.state.lock().stored = stored;
        self.ledger().remove_pages::<Vec<Held>>(dropped).await
    }

    /// Why losses are held, and what allows them.
    pub(crate) fn explain(&self, hold: Hold, losses: Losses) -> String {
        let state = self.state.lock();
        let budget = self.budget(&state);
        // The same limit again would continue its hour.
        let needed = losses.budgeted + u64::from(self.run.options.max_deletes == Some(losses.budgeted));
        let (cause, flag) = match hold {
            Hold::Recreated => (
                "the source's bucket has another creation date, and may have been replaced".to_owned(),
                "--overwrite".to_owned(),
            ),
            Hold::Grave => (
                format!(
                    "{} of them are locked, are not the mirror's copies, or may be unknown to the source, which may have been replaced or gone back in time",
                    losses.grave
                ),
                "--overwrite".to_owned(),
            ),
            Hold::Emptied => (
                "the source is empty, lacks most of the bucket or has seemed to lose data before, and shows no evidence of these deletes"
                    .to_owned(),
                "--allow-empty-source".to_owned(),
            ),
            Hold::Limit => (
                format!(
                    "the limit is {} an hour, and this hour has used {}",
                    budget.limit(state.target_versions),
                    budget.used()
                ),
                format!("--max-deletes {needed}"),
            ),
        };
        format!(
            "bucket {}: {} versions are not deleted or replaced, because {cause}. Check them with --dry-run. If that is right, pass {flag}",
            self.pair.to, losses.all
        )
    }

    fn fits(&self, state: &State, deletes: u64) -> bool {
        deletes <= self.budget(state).left(state.target_versions)
    }

    fn budget(&self, state: &State) -> DeleteBudget {
        state.stored.budget.at(unix_ms(), self.run.options.max_deletes).after(state.spent)
    }

    fn ledger(&self) -> Ledger<'_> {
        Ledger { store: &*self.run.target, bucket: &self.pair.to }
    }
}

impl State {
    fn append(&mut self, key: &str, entries: Vec<Logged>) {
        self.unsaved.extend(entries.into_iter().map(|logged| Held::new(key, logged)));
    }

    /// Whether even a newer write may be from another history, and would replace the only copy of this one.
    fn is_source_doubted(&self) -> bool {
        self.stored.is_doubted || self.is_recreated()
    }

    fn is_recreated(&self) -> bool {
        self.stored.created.as_ref().zip(self.created.as_ref()).is_some_and(|(before, now)| before != now)
    }
}

/// Nothing keeps other writers out of an S3 target, and the source knows nothing of their objects.
pub(crate) fn is_stray(item: &Item) -> bool {
    item.head.headers.get(ORIGIN).is_some_and(String::is_empty)
}

pub(crate) fn weakens_lock(old: &Item, new: &Item) -> bool {
    let until = |item: &Item| item.lock().retention.map_or(0, |retention| retention.until_unix_ms);
    old.is_held() && !new.is_held() || until(old) > until(new).max(unix_ms())
}
