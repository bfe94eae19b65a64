//! Makes one key at the target equal to the source's. A preview takes the same path, and leaves out only the writes.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use holdfast_core::mirror::{DeleteBudget, Look, Losses, Removals, Step, Trace, rebuild_start};
use holdfast_core::versions::VersionId;
use node_settings::store::FRESH_FOR;
use parking_lot::Mutex;

use crate::error::{Error, Kind, Result};
use crate::guard::{Guard, is_stray, weakens_lock};
use crate::held::copy_id;
use crate::item::Item;
use crate::late_writes::{LateWrites, Permit};
use crate::migration::Migration;
use crate::progress::Progress;
use crate::rebuild::Rebuild;
use crate::report::{Action, Change, Counts};
use crate::run::{Pair, Run, Skip, unix_ms};
use crate::sharing::{Shared, has_moved, is_live};
use crate::sides::{Effect, Sides};
use crate::store::{Body, Place, Stamp};
use crate::takeover::Takeover;

/// Of one key in a row. After them it is left to the next comparison.
const ATTEMPTS_MAX: u32 = 6;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Takes the steps that lose nothing, and counts the losses.
    Copy,
    /// Also makes the losses that the guard admits.
    Lose,
    /// Shows the losses that a dry run has counted, as held.
    ShowHeld,
    /// Shows only what the operator must know before a takeover.
    Review,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Equal,
    Differed,
    /// These losses are still to be made. With `has_writes`, steps that are no deletes wait behind them.
    Held {
        losses: Losses,
        has_writes: bool,
    },
    /// A link or grant stays revoked.
    Kept,
}

/// Works on the keys of one bucket. Its caller gives it each only once at a time.
pub(crate) struct Syncer {
    pub(crate) run: Arc<Run>,
    pub(crate) pair: Pair,
    pub(crate) counts: Mutex<Counts>,
    pub(crate) progress: Progress,
    pub(crate) guard: Guard,
    pub(crate) late_writes: Arc<LateWrites>,
    pub(crate) migration: Migration,
    pub(crate) takeover: Option<Takeover>,
    /// The links and grants that stay revoked, and those of them that were reported.
    pub(crate) revoked: BTreeSet<String>,
    pub(crate) reported: Mutex<BTreeSet<String>>,
}

/// One attempt at one key.
struct Attempt<'a> {
    key: &'a str,
    sides: &'a Sides,
    /// How the mirror has come to see them.
    look: Look<'a>,
    permit: &'a Arc<Permit>,
    mode: Mode,
    /// An interrupted upload may be continued.
    resumes: bool,
    /// In a takeover, what the target remembered of the key.
    trace: Option<Trace>,
}

/// The losses that the guard has allowed for these versions of a key.
struct Admitted {
    losses: Losses,
    target: Vec<Item>,
    /// The budget that has counted them, until their attempt has failed.
    charged: Option<DeleteBudget>,
}

impl Syncer {
    pub(crate) async fn sync(&self, key: &str, mut listed: Option<Sides>, mode: Mode) -> Result<Outcome> {
        let mut attempt = 0;
        let mut refused = None;
        let mut refusals = 0;
        let mut admitted = None;
        loop {
            // A listed object is read once more when it is copied.
            let permit = self.late_writes.permit();
            let look = if listed.is_some() { self.guard.listing() } else { self.reading() };
            let mut sides = match listed.take() {
                Some(sides) => sides,
                None => Sides::read(&self.run, &self.pair, key).await?,
            };
            if self.writes(mode) && sides.differ() {
                self.progress.cover().await?;
            } else {
                self.progress.confirm().await?;
            }
            self.on_seen(key, &sides, look);
            // A grant that keeps its lower role cannot follow a rename, and must not open the next folder of the old name.
            if self.revoked.contains(key) && has_moved(key, &sides) {
                sides.source.clear();
            }
            if self.stays_revoked(key, &sides) {
                return Ok(Outcome::Kept);
            }
            if attempt == 0 && sides.source.is_empty() && sides.target.is_empty() && self.is_named(key) {
                let name = format!("{}/{key}", self.pair.from);
                self.run
                    .observer
                    .on_notice(&format!("{name}: --more-keys names it, but the source has no such object"));
            }
            if self.run.options.skips.contains(&Skip::Archived)
                && let Some(is_current) = sides.skip_archived().filter(|_| attempt == 0)
            {
                self.migration.on_archived(key, is_current);
            }
            // Nothing at the target explains the refusals, so the key has used the version's number up.
            if !refused.as_ref().is_some_and(|earlier| sides.is_stuck_since(earlier)) {
                refusals = 0;
            }
            let is_readable = sides.source.iter().all(|item| !item.is_hidden && !item.is_archived);
            let rebuilds = refusals >= 2 && self.run.target.is_cluster() && is_readable;
            let steps = sides.steps(if rebuilds { Removals::Rebuild } else { Removals::AsNeeded });
            check_possible(&sides, &steps)?;
            // A cluster's keys and its rows of links fit another cluster.
            if !(steps.is_empty() || self.run.source.is_cluster() && self.run.target.is_cluster()) {
                self.run.target.check_key(key).map_err(Error::at_target)?;
            }
            attempt += 1;
            let trace = match &self.takeover {
                Some(takeover) => takeover.trace(key).await?,
                None => None,
            };
            let this =
                Attempt { key, sides: &sides, look, permit: &permit, mode, resumes: attempt == 1, trace };
            let applied = self.apply(&this, &steps, &mut admitted).await;
            if has_certainly_failed(&applied) {
                // The attempt's own error tells more. Without the refund, the limit is only stricter.
                drop(self.refund(key, &mut admitted).boxed().await);
            }
            match applied {
                Ok(Some(_)) if sides.has_loss => {
                    return Err(
                        Kind::Invalid.because("a version was lost with the source's nodes: purge it there")
                    );
                }
                Ok(Some(Outcome::Equal)) if attempt > 1 => return Ok(Outcome::Differed),
                Ok(Some(outcome)) => return Ok(outcome),
                Ok(None) if attempt < ATTEMPTS_MAX => {
                    refused = Some(sides);
                    refusals += 1;
                }
                Ok(None) => return Err(Kind::Changed.because("it keeps changing at the target")),
                Err(Error { kind: Kind::Changed, .. }) if attempt < ATTEMPTS_MAX => {}
                // The upload that it resumed may be the cause.
                Err(Error { kind: Kind::Invalid, .. }) if attempt == 1 => {}
                // A killed predecessor did not wait until every node knew of the standby.
                Err(Error { kind: Kind::Denied, .. }) if attempt == 1 => tokio::time::sleep(FRESH_FOR).await,
                Err(error) => return Err(error),
            }
        }
    }

    pub(crate) fn on_seen(&self, key: &str, sides: &Sides, look: Look<'_>) {
        self.guard.on_seen(key, sides, look);
        if let Some(version) = sides.source.last().and_then(|item| item.written) {
            self.progress.on_seen(key, version);
        }
    }

    /// The look of a read that begins now.
    fn reading(&self) -> Look<'static> {
        // An S3 source has no clock that two mirrors share, so its reads are ordered by their comparisons alone.
        let unix_ms = match self.run.source.is_cluster() {
            true => self.progress.now_unix_ms(0),
            false => self.guard.listing().unix_ms + 1,
        };
        Look { unix_ms, holds: &[] }
    }

    fn is_named(&self, key: &str) -> bool {
        self.run.options.more_keys.get(&self.pair.from).is_some_and(|keys| keys.contains(key))
    }

    fn writes(&self, mode: Mode) -> bool {
        !self.run.options.dry_run && mode != Mode::Review
    }

    fn stays_revoked(&self, key: &str, sides: &Sides) -> bool {
        let live = sides.source.last().filter(|item| is_live(key, item) && self.revoked.contains(key));
        if let Some(item) = live
            && self.reported.lock().insert(key.to_owned())
        {
            self.run.observer.on_change(&Change::new(Action::Keep, &self.pair.to, key, item));
        }
        live.is_some()
    }

    /// `None`: the target has refused a version, as if the key had changed there.
    async fn apply(
        &self,
        attempt: &Attempt<'_>,
        steps: &[Step],
        admitted: &mut Option<Admitted>,
    ) -> Result<Option<Outcome>> {
        let Attempt { key, sides, look, mode, .. } = *attempt;
        let done = if steps.is_empty() { Outcome::Equal } else { Outcome::Differed };
        // `None` after a step that may have changed the key's current version.
        let versions = &mut Some(sides.target.clone());
        if mode == Mode::Review {
            return Ok(self.take(attempt, steps, versions, None).await?.then_some(done));
        }
        let is_dry_run = self.run.options.dry_run;
        let weighed = self.guard.weigh(key, sides, steps, &self.progress).await?;
        let (harmless, guarded) = steps.split_at(weighed.guarded_from);
        // The second comparison of a dry run meets them again.
        let were_shown = is_dry_run && mode != Mode::Copy;
        if !were_shown && !self.take(attempt, harmless, versions, None).await? {
            return Ok(None);
        }
        let mut may_go_on = guarded.is_empty() || were_shown;
        let mut prepared = None;
        if !may_go_on
            && mode == Mode::Lose
            && let Some(admitted) = self.admit(sides, weighed.losses, admitted)
        {
            // Before the charge, so that a rebuild uses no budget if it waits, fails or is stopped before its first purge.
            if let Some(start) = rebuild_start(guarded) {
                prepared =
                    Some(self.prepare_rebuild(key, sides, &guarded[start..], attempt.permit).boxed().await?);
            }
            admitted.charged = self.guard.charge(weighed.losses.budgeted).await?;
            may_go_on = admitted.charged.is_some();
        }
        if may_go_on {
            if !self.take(attempt, guarded, versions, prepared).await? {
                return Ok(None);
            }
            if !steps.is_empty() {
                self.guard.on_synced(key, look);
            }
            return Ok(Some(done));
        }
        drop(prepared);
        // No visitor reaches a pruned release, so a promotion need not ask about it.
        if !is_dry_run && weighed.losses.budgeted > 0 {
            let deletes = guarded.iter().filter_map(|step| sides.effect(*step).as_delete());
            let deletes = Vec::from_iter(deletes.map(copy_id));
            let changed = match harmless.is_empty() {
                true => None,
                false => Some(sides.reread_target(&self.run, &self.pair, key).await?),
            };
            self.guard.hold(key, changed.as_ref().unwrap_or(sides), Look { holds: &deletes, ..look }).await?;
        }
        let has_writes = guarded.iter().any(|step| sides.effect(*step).as_delete().is_none());
        Ok(Some(Outcome::Held { losses: weighed.losses, has_writes }))
    }

    /// An attempt that has changed nothing passes its admission on. Otherwise the next would be held, which would hide the error.
    fn admit<'a>(
        &self,
        sides: &Sides,
        losses: Losses,
        earlier: &'a mut Option<Admitted>,
    ) -> Option<&'a mut Admitted> {
        let covers =
            |earlier: &Admitted| earlier.target == sides.target && earlier.losses.without(losses).is_some();
        let is_admitted = earlier.as_ref().is_some_and(covers) || self.guard.admit(losses);
        is_admitted.then(|| earlier.insert(Admitted { losses, target: sides.target.clone(), charged: None }))
    }

    /// Refunds the deletes that a failed attempt was charged for and has not made.
    async fn refund(&self, key: &str, admitted: &mut Option<Admitted>) -> Result<()> {
        let Some(Admitted { losses, target, charged }) = admitted else { return Ok(()) };
        let Some(charged) = charged.take().filter(|_| losses.budgeted > 0) else { return Ok(()) };
        let remaining = self.run.target.versions((&self.pair.to, key)).await?;
        let remaining = BTreeSet::from_iter(remaining.iter().map(copy_id));
        let gone = target.iter().filter(|copy| !copy.is_marker() && !remaining.contains(&copy_id(copy)));
        self.guard.refund(losses.budgeted.saturating_sub(gone.count() as u64), charged).await
    }

    /// Takes or shows these steps. A rebuild among them may be `prepared`. `false`: the target has refused a version.
    async fn take(
        &self,
        attempt: &Attempt<'_>,
        steps: &[Step],
        versions: &mut Option<Vec<Item>>,
        prepared: Option<Rebuild>,
    ) -> Result<bool> {
        let writes = self.writes(attempt.mode);
        let rebuild_start = rebuild_start(steps).filter(|_| writes);
        let (single, rebuilt) = steps.split_at(rebuild_start.unwrap_or(steps.len()));
        for &step in single {
            if writes {
                if !self.perform(attempt, step, versions).await? {
                    return Ok(false);
                }
                self.progress.on_changing();
            }
            self.report(attempt, attempt.sides.effect(step), writes).await?;
        }
        if rebuilt.is_empty() {
            return Ok(true);
        }
        *versions = None;
        let rebuild = match prepared {
            Some(rebuild) => rebuild,
            None => self.prepare_rebuild(attempt.key, attempt.sides, rebuilt, attempt.permit).boxed().await?,
        };
        let taken = rebuild.steps.clone();
        if !self.rebuild(attempt.sides, rebuild).boxed().await? {
            return Ok(false);
        }
        for step in taken {
            self.report(attempt, attempt.sides.effect(step), writes).await?;
        }
        Ok(true)
    }

    /// Takes steps that end with the versions that the target has now. `false`: the target has refused a version.
    pub(crate) async fn rewrite(
        &self,
        key: &str,
        sides: &Sides,
        steps: &[Step],
        permit: &Arc<Permit>,
    ) -> Result<bool> {
        self.progress.cover().await?;
        // An upload that it resumed might bring the corrupt file back.
        let attempt = Attempt {
            key,
            sides,
            look: self.reading(),
            permit,
            mode: Mode::Copy,
            resumes: false,
            trace: None,
        };
        let mut versions = Some(sides.target.clone());
        // An unreadable version may still have intact ranges, so even that is removed only in a rebuild.
        let first_removal = steps.iter().position(|step| matches!(step, Step::Remove { .. }));
        let (single, rebuilt) = steps.split_at(first_removal.unwrap_or(steps.len()));
        for &step in single {
            if !self.perform(&attempt, step, &mut versions).await? {
                return Ok(false);
            }
        }
        if rebuilt.is_empty() {
            return Ok(true);
        }
        let rebuild = self.prepare_rebuild(key, sides, rebuilt, permit).boxed().await?;
        self.rebuild(sides, rebuild).boxed().await
    }

    async fn perform(
        &self,
        attempt: &Attempt<'_>,
        step: Step,
        versions: &mut Option<Vec<Item>>,
    ) -> Result<bool> {
        let Attempt { key, sides, permit, resumes, .. } = *attempt;
        let name = (&*self.pair.to, key);
        let store = &self.run.target;
        let recheck = || self.recheck(key, sides).boxed();
        self.progress.follow_config().await?;
        self.progress.on_changing();
        let from = match (step, versions.take()) {
            (Step::Append { from } | Step::Replace { from, .. }, known) => {
                let mut known = match known {
                    Some(known) => known,
                    None => store.versions(name).await.map_err(Error::at_target)?,
                };
                let place =
                    Place { versions: &known, replaces: matches!(step, Step::Replace { .. }), resumes };
                let copy = self.copy(key, sides, from, place, permit.stamp());
                let Some(copy) = permit.during(copy, recheck).await? else { return Ok(false) };
                known.push(copy);
                *versions = Some(known);
                from
            }
            (Step::Edit { from, at }, _) => {
                let edit = store.edit(name, &sides.target[at], &sides.source[from], permit.stamp());
                permit.during(edit.map_err(Error::at_target), recheck).await?;
                from
            }
            (Step::Remove { at, .. }, _) => {
                let removal = store.remove(name, &sides.target[at], permit.stamp());
                return permit.during(removal.map_err(Error::at_target), recheck).await.map(|()| true);
            }
        };
        if let Some(version) = sides.source[from].written {
            self.progress.on_crossed(key, version);
        }
        Ok(true)
    }

    /// Prepares the repetition of a write that another mirror has fenced. That mirror learns of it from the standing.
    async fn recheck(&self, key: &str, sides: &Sides) -> Result<()> {
        Sides::check_source(&self.run, &self.pair, key, &sides.source).await?;
        self.progress.cover().await
    }

    async fn copy(
        &self,
        key: &str,
        sides: &Sides,
        from: usize,
        place: Place<'_>,
        stamp: Stamp,
    ) -> Result<Option<Item>> {
        let item = &sides.source[from];
        let _memory = self.run.admit(item.size).await;
        let covered = item.written;
        let (item, body) = match item.is_marker() {
            true => (item.clone(), stream::empty().boxed()),
            false => self.read_version(key, sides, from).await?,
        };
        self.migration.on_read(&item);
        if item.written != covered {
            // The key was written again, and perhaps under other settings.
            self.progress.cover().await?;
            self.progress.follow_config().await?;
        }
        let mut is_source_at_fault = false;
        let body = self
            .run
            .paced(body, item.size)
            .inspect_ok(|piece| self.counts.lock().copied_bytes += piece.len() as u64);
        let body = body.inspect_err(|_| is_source_at_fault = true).boxed();
        match self.run.target.write((&self.pair.to, key), item, body, place, stamp).await {
            Err(error) if is_source_at_fault => Err(error.at_source()),
            Err(Error { kind: Kind::Changed, .. }) => Ok(None),
            copy => copy.map(Some).map_err(Error::at_target),
        }
    }

    /// Opens a version of the source. A null version that was written again since the listing has moved to the top of the history.
    /// In its old place, it would give its date to all versions above it.
    pub(crate) async fn read_version<'a>(
        &'a self,
        key: &'a str,
        sides: &Sides,
        from: usize,
    ) -> Result<(Item, Body<'a>)> {
        let listed = &sides.source[from];
        let (item, body) =
            self.run.source.read((&self.pair.from, key), listed).await.map_err(Error::at_source)?;
        let is_current = from + 1 == sides.source.len();
        // An S3 store's listings and reads give times of different precision, and its reads are conditional.
        let is_rewritten = self.run.source.is_cluster() && item.modified_unix_ms > listed.modified_unix_ms;
        if listed.id == Some(VersionId::Null) && is_rewritten && !is_current {
            return Err(Kind::Changed.because("its null version was written again").at_source());
        }
        Ok((item, body))
    }

    async fn report(&self, attempt: &Attempt<'_>, effect: Effect<'_>, done: bool) -> Result<()> {
        let Attempt { key, sides, mode, trace, .. } = *attempt;
        let (action, item, new) = match effect {
            Effect::Adds { new } => (Action::Copy, new, Some(new)),
            Effect::Overwrites { old, new } => (Action::Overwrite, old, Some(new)),
            Effect::Edits { old, new } => (Action::Edit, old, (!old.is_public()).then_some(new)),
            Effect::Removes { old } => (Action::Delete, old, None),
            Effect::Moves => return Ok(()),
        };
        let mut change =
            Change { done, held: mode == Mode::ShowHeld, ..Change::new(action, &self.pair.to, key, item) };
        if let Some(takeover) = &self.takeover {
            takeover.remark(&mut change, key, sides, effect, trace);
            change.never_crossed |=
                sides.source.is_empty() && !change.sharing && takeover.was_lost(key).await?;
        }
        change.never_crossed |= action != Action::Copy && is_stray(item);
        change.unlocks = match effect {
            Effect::Edits { old, new } => weakens_lock(old, new),
            Effect::Removes { old } => weakens_lock(old, &Item::default()),
            _ => false,
        };
        change.access = match new.filter(|_| !done) {
            Some(new) if is_live(key, new) => Some(
                Shared::read(&*self.run.source, (&self.pair.from, key), new)
                    .await
                    .map_err(Error::at_source)?
                    .access,
            ),
            new => new.filter(|new| new.is_public()).map(|_| "its ACL lets anyone read it".to_owned()),
        };
        if !change.held {
            let counts = &mut *self.counts.lock();
            match action {
                Action::Copy | Action::Overwrite => {
                    counts.copied += 1;
                    counts.copied_bytes += new.filter(|_| !done).map_or(0, |new| new.size);
                }
                Action::Edit => counts.edited += 1,
                Action::Delete | Action::Keep => counts.deleted += 1,
            }
        }
        if mode != Mode::Review || change.never_crossed || change.returns || change.access.is_some() {
            self.run.observer.on_change(&change);
        }
        Ok(())
    }
}

/// Whether an attempt has failed while the run goes on, and none of its requests can still take effect.
fn has_certainly_failed(applied: &Result<Option<Outcome>>) -> bool {
    match applied {
        Ok(outcome) => outcome.is_none(),
        Err(error) => error.kind != Kind::Unavailable && !error.kind.stops_run(),
    }
}

/// Errors if a later step is certain to fail, and would leave the key worse than it is.
pub(crate) fn check_possible(sides: &Sides, steps: &[Step]) -> Result<()> {
    for step in steps {
        let why = match *step {
            Step::Append { from } if sides.source[from].is_lost => {
                "only the target has a version that the source has lost: save it, then purge it at the source"
            }
            Step::Append { from } | Step::Replace { from, .. } if sides.source[from].is_archived => {
                "a version of it is archived: restore that at the source, or pass --skip archived"
            }
            Step::Remove { at, .. } if !sides.target[at].lock().allows_retention(None, unix_ms(), true) => {
                "a version at the target would have to go, and is under compliance retention: mirror into a new cluster"
            }
            Step::Edit { from, at }
                if !sides.target[at].lock().allows_retention(
                    sides.source[from].lock().retention,
                    unix_ms(),
                    true,
                ) =>
            {
                "a version's compliance retention at the target cannot be undone: give it the same at the source"
            }
            _ => continue,
        };
        return Err(Kind::Invalid.because(why));
    }
    Ok(())
}
