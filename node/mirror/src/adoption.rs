//! Makes the target's buckets standbys of this source. One that has something to lose needs `--overwrite`, after a listing of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use holdfast::ImportedSettings;
use holdfast_proto::v1::mirror_change::Prefer;
use holdfast_proto::v1::{ExportedSettings, MarkRequest, MirrorChange};
use parking_lot::Mutex;

use crate::bucket::Bucket;
use crate::epochs::EpochRow;
use crate::error::{Error, Kind, Result};
use crate::guard::Guard;
use crate::held::{Held, Log};
use crate::key::{Mode, Syncer};
use crate::late_writes::LateWrites;
use crate::ledger::{Filled, Holds, Horizon, Ledger, Past, Rebuilding, Recent, Standing};
use crate::mark::{continues, next_history};
use crate::migration::Migration;
use crate::progress::{Progress, went_back};
use crate::run::{Pair, Run, configs_in};
use crate::settings::{Saved, Settings};
use crate::store::PROMOTING;
use crate::takeover::Takeover;

const BUCKETS_AT_ONCE: usize = 16;

/// The adoption of some buckets.
pub(crate) struct Adoption<'a> {
    pub(crate) run: &'a Arc<Run>,
    pub(crate) settings: &'a Arc<Settings>,
    /// The target's settings.
    pub(crate) own: ExportedSettings,
    /// What the target records about its standbys.
    pub(crate) sources: BTreeMap<String, String>,
}

/// One bucket, before anything is written.
struct Candidate {
    pair: Pair,
    is_standby: bool,
    /// The bucket is the target's own, or the standby of a source that this one has not replaced.
    is_unrelated: bool,
    obstacle: Option<Obstacle>,
    /// What the target has recorded about this source.
    past: Option<Past>,
    /// `None`: the bucket has no history of its own.
    takeover: Option<Takeover>,
}

/// Why a bucket needs `--overwrite`.
enum Obstacle {
    /// It is not this source's standby.
    Taken(&'static str),
    /// It is ahead of the source.
    Diverged(String),
}

impl Adoption<'_> {
    /// Answers the standbys, and the buckets that are left out: new at the source, and taken at the target. Those only lag, so
    /// that the others stay protected.
    pub(crate) async fn adopt(&self, pairs: &[Pair]) -> Result<(Vec<Bucket>, Vec<Pair>)> {
        let Run { options, observer, .. } = &**self.run;
        self.check_sides(pairs)?;
        crate::rotation::check(self.run).await?;
        let examined = Vec::from_iter(pairs.iter().map(|pair| self.examine(pair).boxed()));
        let mut candidates: Vec<_> =
            stream::iter(examined).buffered(BUCKETS_AT_ONCE).boxed().try_collect().await?;
        let leaves_out = options.buckets.is_empty() && self.is_established() && !options.overwrite;
        let is_left_out =
            |candidate: &mut Candidate| leaves_out && candidate.is_unrelated && candidate.obstacle.is_some();
        let mut left_out = Vec::new();
        for candidate in Vec::from_iter(candidates.extract_if(.., is_left_out)) {
            // The next run may have --overwrite for another bucket's sake, and takes this one too.
            if !(options.follows || options.dry_run) {
                self.review_left_out(&candidate).await?;
            }
            let to = &candidate.pair.to;
            let why = if let Some(Obstacle::Taken(why)) = candidate.obstacle { why } else { "is taken" };
            observer.on_failure(&format!(
                "bucket {to} {why} at the target, and is left out: --bucket {to} shows its objects, and --overwrite discards them"
            ));
            left_out.push(candidate.pair);
        }
        let changes = self.changes(&candidates);
        self.review(&candidates, &changes).await?;
        if !options.dry_run {
            self.fence(&candidates, changes).await?;
        }
        let opened = Vec::from_iter(candidates.iter().map(|candidate| match options.dry_run {
            true => self.preview(candidate).boxed(),
            false => self.open(candidate).boxed(),
        }));
        Ok((stream::iter(opened).buffered(BUCKETS_AT_ONCE).boxed().try_collect().await?, left_out))
    }

    /// Shows what a takeover would cost this bucket: its losses, and a conflict of its settings.
    async fn review_left_out(&self, candidate: &Candidate) -> Result<()> {
        self.preview(candidate).await?.compare(Mode::Review).await?;
        let name = format!("bucket {}", candidate.pair.to);
        for change in self.changes(std::slice::from_ref(candidate)) {
            let items = self.settings.rehearse(change, None).await?.items;
            if let Some(item) = items.iter().find(|item| item.name == name && item.conflict) {
                self.run.observer.on_setting(item, false);
            }
        }
        Ok(())
    }

    fn check_sides(&self, pairs: &[Pair]) -> Result<()> {
        let survey = &self.run.survey().settings;
        if survey.encrypted && !self.own.encrypted && self.run.target.is_cluster() {
            self.run.observer.on_notice("the source is encrypted at rest, and the target is not");
        }
        if !self.run.target.is_cluster() {
            self.run.observer.on_notice(
                "an S3 target gets the current objects, without old versions or a bucket's settings",
            );
        }
        if self.run.source.is_cluster() && survey.now_unix_ms == 0 {
            self.run.observer.on_notice(
                "the source is below feature level 5, so a rollback there may go unnoticed: upgrade it",
            );
        }
        for Pair { from, to } in pairs {
            if self.own.cluster_id == survey.cluster_id && pairs.iter().any(|other| other.from == *to) {
                return Err(Kind::Invalid.because(format!("bucket {to} is both the source and the target")));
            }
            if survey.mirrors.get(from).is_some_and(|source| !source.is_empty()) {
                return Err(Kind::Conflict.because(format!(
                    "bucket {from} is a standby at the source: check the direction, or promote it first"
                )));
            }
        }
        Ok(())
    }

    async fn examine(&self, pair: &Pair) -> Result<Candidate> {
        let run = self.run;
        let source = run.source_of(pair);
        let recorded = self.sources.get(&pair.to);
        if recorded.is_some_and(|id| id.starts_with(PROMOTING)) {
            return Err(Kind::Conflict.because(format!(
                "bucket {} is being promoted at the target: if that was interrupted, repeat --promote",
                pair.to
            )));
        }
        let is_standby = recorded == Some(&source);
        let past = self.ledger(pair).past(&source).await?;
        let was_s3_standby = recorded.is_none() && past.is_none() && self.was_s3_standby(pair).await?;
        let mut obstacle = match (recorded, &past) {
            (_, Some(past)) if is_standby => {
                let mark = run
                    .ask_source(MarkRequest {
                        bucket: pair.to.clone(),
                        reader: past.standing.reader.clone(),
                        ..Default::default()
                    })
                    .await?
                    .mark;
                let fallen = (!continues(mark, past.standing.mark))
                    .then(|| went_back(&format!("bucket {}", pair.from)));
                past.standing.stopped.clone().or(fallen).map(Obstacle::Diverged)
            }
            _ if is_standby => None,
            (Some(id), _) => {
                Some(Obstacle::Taken(if id.is_empty() { "was promoted" } else { "mirrors another source" }))
            }
            (None, _) if run.target.is_empty(&pair.to).await.map_err(Error::at_target)? => {
                was_s3_standby.then_some(Obstacle::Taken("was promoted or wiped"))
            }
            (None, _) => Some(Obstacle::Taken("has objects of its own")),
        };
        // A former primary may have deleted all its objects, or the bucket.
        let was_promoted = past.as_ref().is_some_and(|past| past.standing.promoted_unix_ms.is_some());
        let may_fail_back =
            !is_standby && (was_promoted || run.survey().settings.mirrors.contains_key(&pair.from));
        let mut takeover = None;
        if obstacle.is_some() || may_fail_back {
            let examined = takeover.insert(Takeover::examine(run, pair, &self.own, past.clone()).await?);
            if was_s3_standby {
                examined.assume_synced();
            }
            obstacle = obstacle.or(examined.is_failback.then_some(Obstacle::Taken("was the primary")));
        }
        let is_unrelated = match recorded {
            Some(id) => {
                !is_standby && !id.is_empty() && !Saved::read(&*run.target, id).await?.is_replaced_in(run)
            }
            None => true,
        };
        Ok(Candidate { pair: pair.clone(), is_standby, is_unrelated, obstacle, past, takeover })
    }

    /// A promotion leaves no trace in S3, but the source still has the bucket's mark.
    async fn was_s3_standby(&self, pair: &Pair) -> Result<bool> {
        let request = MarkRequest { bucket: pair.to.clone(), ..Default::default() };
        Ok(!self.run.target.is_cluster() && self.run.ask_source(request).await?.mark > 0)
    }

    /// The requests that make the new standbys. There is at least one, which also merges the settings.
    fn changes(&self, candidates: &[Candidate]) -> Vec<MirrorChange> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for Candidate { pair, .. } in candidates.iter().filter(|candidate| !candidate.is_standby) {
            groups.entry(self.run.source_of(pair)).or_default().push(pair.to.clone());
        }
        if groups.is_empty() {
            groups.insert(self.run.source_id(), Vec::new());
        }
        let accepts_rollback = self.run.options.overwrite;
        groups
            .into_iter()
            .map(|(source, buckets)| MirrorChange { buckets, source, accepts_rollback, ..Default::default() })
            .collect()
    }

    /// Shows what is at stake, and errors unless the operator has accepted it.
    async fn review(&self, candidates: &[Candidate], changes: &[MirrorChange]) -> Result<()> {
        let Run { options, observer, .. } = &**self.run;
        let obstacle = self.obstacle(candidates).await?;
        if let Some(error) = obstacle.as_ref().filter(|error| options.follows && error.kind == Kind::Diverged)
        {
            return Err(error.clone());
        }
        let mut rehearsed = ImportedSettings::default();
        for change in changes {
            rehearsed =
                self.settings.rehearse(change.clone(), self.former_sources(change).pop_first()).await?;
        }
        for item in &rehearsed.differing {
            observer.on_notice(&format!(
                "the source has reverted {}: {}",
                item.name,
                item.changes.join("; ")
            ));
        }
        let mut failed = 0;
        for candidate in candidates {
            if candidate.obstacle.is_some() && !options.dry_run {
                failed += self.preview(candidate).await?.compare(Mode::Review).await?.failed;
            }
        }
        let refusal = match obstacle {
            Some(_) if options.overwrite => self.undecided(&rehearsed, failed),
            obstacle => obstacle,
        };
        if options.dry_run || refusal.is_some() {
            self.settings.report(rehearsed.items, false);
        }
        match refusal {
            Some(error) if options.dry_run => observer.on_notice(&error.message),
            Some(error) => return Err(error),
            None => {}
        }
        Ok(())
    }

    /// Why `--overwrite` is not enough. `failed` keys could not be reviewed, or cannot be made equal.
    fn undecided(&self, rehearsed: &ImportedSettings, failed: u64) -> Option<Error> {
        let options = &self.run.options;
        // The merge does not see a credential that waits for the promotion, and the target cannot keep its own.
        let reverts_waiting =
            rehearsed.differing.iter().any(|it| rehearsed.items.iter().all(|item| item.name != it.name));
        let why = if failed > 0 {
            "the takeover could not finish, because of the keys that have failed. Nothing was changed"
        } else if reverts_waiting && options.prefer != Prefer::Source && !options.discard_target_changes {
            "the source has reverted credentials, which concern all buckets. Nothing was changed. Correct them at the source, or \
             accept them with --prefer source"
        } else if rehearsed.items.iter().any(|item| item.conflict) {
            "the settings have conflicts. Nothing was changed. Make those entries equal, or add --prefer source or --prefer target"
        } else {
            return None;
        };
        Some(Kind::Conflict.because(why))
    }

    /// Whether the target has standbys of this source already.
    fn is_established(&self) -> bool {
        self.sources.values().any(|id| *id == self.run.source_id())
    }

    /// The sources that this one replaces. One that is established only takes single buckets from others.
    fn former_sources(&self, change: &MirrorChange) -> BTreeSet<&str> {
        change
            .buckets
            .iter()
            .filter_map(|name| Some(self.sources.get(name)?.as_str()))
            .filter(|id| !id.is_empty() && !self.is_established())
            .collect()
    }

    /// The error for a run without `--overwrite`.
    async fn obstacle(&self, candidates: &[Candidate]) -> Result<Option<Error>> {
        let mut taken = Vec::new();
        let mut diverged = self.settings.have_gone_back().await?.then(|| went_back("its settings"));
        for candidate in candidates {
            match &candidate.obstacle {
                Some(Obstacle::Taken(why)) => taken.push(format!("bucket {} {why}", candidate.pair.to)),
                Some(Obstacle::Diverged(cause)) => diverged = Some(cause.clone()),
                None => {}
            }
        }
        if taken.is_empty() {
            return Ok(diverged.map(Error::diverged));
        }
        Ok(Some(Kind::Conflict.because(format!(
            "at the target, {}{}. Nothing was changed. Only what is listed would be lost: save it, then run one pass with --overwrite",
            taken.join(", "),
            diverged.map(|cause| format!(", and {cause}")).unwrap_or_default()
        ))))
    }

    /// Keeps other writers out. A takeover counts as stopped until [`Self::open`] has recorded the target's revocations.
    async fn fence(&self, candidates: &[Candidate], changes: Vec<MirrorChange>) -> Result<()> {
        let Run { source, target, observer, .. } = &**self.run;
        for candidate @ Candidate { pair, .. } in candidates {
            let survey = self.run.survey();
            let config = match source.is_cluster() && !target.is_cluster() {
                true => survey.config(&pair.from),
                false => source.config_of(&pair.from).await.map_err(Error::at_source)?,
            };
            target.create(&pair.to, config).await.map_err(Error::at_target)?;
            let ledger = self.ledger(pair);
            if !candidate.is_standby {
                ledger.write(&Filled(Some(false))).await?;
                if target.is_cluster() && ledger.read::<Rebuilding>().await?.promoting_unix_ms.is_some() {
                    ledger.update(|record: &mut Rebuilding| record.promoting_unix_ms = None).await?;
                    EpochRow { target: &**target, bucket: &pair.to }.remove_mark().await?;
                }
            }
            if candidate.past.is_none() || !candidate.is_standby && candidate.takeover.is_none() {
                self.restart(candidate).await?;
            }
            if candidate.takeover.is_some() {
                let config = self.settled_config(candidate);
                ledger.update(|horizon: &mut Horizon| horizon.config.clone_from(&config)).await?;
                let cause = format!("the takeover of bucket {} was interrupted", pair.to);
                ledger.update(|standing: &mut Standing| standing.stopped = Some(cause.clone())).await?;
            }
        }
        for change in changes {
            let names = change.buckets.join(", ");
            let done = self.settings.merge(change.clone()).await?;
            for former in self.former_sources(&change) {
                self.settings.succeed(former).await?;
            }
            self.settings.report(done.items, true);
            if !names.is_empty() {
                done.warnings
                    .iter()
                    .for_each(|warning| observer.on_notice(&format!("the target: {warning}")));
                observer.on_notice(&format!(
                    "standby at the target, for only this mirror to write to until --promote: {names}"
                ));
            }
        }
        Ok(())
    }

    async fn open(&self, candidate: &Candidate) -> Result<Bucket> {
        let ledger = self.ledger(&candidate.pair);
        let revoked = self.revoked(candidate).await?;
        if candidate.takeover.is_some() || self.run.options.discard_target_changes {
            ledger.set_revoked(&revoked).await?;
        }
        if candidate.takeover.is_some() {
            self.restart(candidate).await?;
        }
        let past = ledger.past(&self.run.source_of(&candidate.pair)).await?;
        let bucket = self.bucket(candidate, past, Log::read(ledger).await?, revoked);
        if candidate.obstacle.is_some() {
            bucket.syncer.reported.lock().clone_from(&bucket.syncer.revoked);
        }
        Ok(bucket)
    }

    /// The bucket as [`Self::open`] would leave it.
    async fn preview(&self, candidate: &Candidate) -> Result<Bucket> {
        let past = candidate.past.clone().filter(|_| candidate.is_standby && candidate.takeover.is_none());
        let holds =
            if past.is_some() { self.ledger(&candidate.pair).read().await? } else { Holds::default() };
        // With an empty index, a preview logs nothing.
        let log = Log { holds, ..Log::default() };
        Ok(self.bucket(candidate, past, log, self.revoked(candidate).await?))
    }

    async fn revoked(&self, candidate: &Candidate) -> Result<BTreeSet<String>> {
        if self.run.options.discard_target_changes {
            return Ok(BTreeSet::new());
        }
        let known = self.ledger(&candidate.pair).revoked().await?;
        match &candidate.takeover {
            Some(takeover) => takeover.revoked(&known).await,
            None => Ok(known),
        }
    }

    /// Forgets how far the bucket had followed any source. The standing comes last, since it makes the rest count.
    async fn restart(&self, candidate: &Candidate) -> Result<()> {
        let Candidate { pair, past, .. } = candidate;
        let ledger = self.ledger(pair);
        let former_unix_ms = ledger.synced_unix_ms().await?.filter(|_| candidate.takeover.is_some());
        if former_unix_ms.is_some() {
            ledger.update(|standing: &mut Standing| standing.former_unix_ms = former_unix_ms).await?;
        }
        let old: Holds = ledger.read().await?;
        let compared_unix_ms = if old.held.is_empty() { 0 } else { ledger.checked_unix_ms(&old).await? };
        let began_empty = !candidate.is_standby && candidate.obstacle.is_none();
        ledger
            .write(&Horizon { began_empty, config: self.settled_config(candidate), ..Horizon::default() })
            .await?;
        if !ledger.read::<Recent>().await?.0.is_empty() {
            ledger.write(&Recent::default()).await?;
        }
        // A standby's held deletes stay until a comparison has replaced them.
        let first_page = if candidate.is_standby { old.held.start } else { old.held.end };
        if old != Holds::default() {
            ledger
                .write(&Holds { held: first_page..old.held.end, compared_unix_ms, ..Holds::default() })
                .await?;
            ledger.remove_pages::<Vec<Held>>(old.held.start..first_page).await?;
        }
        let request = MarkRequest { bucket: pair.to.clone(), ..Default::default() };
        let mut mark = self.run.ask_source(request.clone()).await?.mark;
        if let Some(past) = past {
            mark = self
                .run
                .ask_source(MarkRequest { raise_to: next_history(mark, past.standing.mark), ..request })
                .await?
                .mark;
        }
        let change = |standing: &mut Standing| {
            *standing = Standing {
                source: self.run.source_of(pair),
                mark,
                reader: self.run.target_id(),
                former_unix_ms,
                revoked: standing.revoked.clone(),
                ..Standing::default()
            };
        };
        ledger.update(change).await.map(drop)
    }

    /// The settings under which the objects that the bucket has now were meant to be seen.
    fn settled_config(&self, candidate @ Candidate { pair, past, .. }: &Candidate) -> Option<String> {
        match (candidate.is_standby, &candidate.obstacle) {
            (true, _) => past.as_ref().and_then(|past| past.horizon.config.clone()),
            (false, Some(_)) => Some(configs_in(&self.own.json).remove(&pair.to).unwrap_or_default()),
            (false, None) => Some(self.run.survey().config(&pair.from).to_owned()),
        }
    }

    fn bucket(
        &self,
        candidate: &Candidate,
        past: Option<Past>,
        log: Log,
        revoked: BTreeSet<String>,
    ) -> Bucket {
        let Candidate { pair, takeover, obstacle, .. } = candidate;
        let overwrites = self.run.options.overwrite || obstacle.is_some();
        Bucket::new(Syncer {
            run: self.run.clone(),
            pair: pair.clone(),
            counts: Mutex::default(),
            progress: Progress::new(
                self.run.clone(),
                pair.clone(),
                self.settings.clone(),
                past.unwrap_or_default(),
            ),
            guard: Guard::new(self.run.clone(), pair.clone(), log, overwrites),
            late_writes: LateWrites::new(self.run.clone(), pair.to.clone()),
            migration: Migration::new(self.run.clone(), pair.clone()),
            takeover: takeover.clone().filter(|_| obstacle.is_some()),
            revoked,
            reported: Mutex::default(),
        })
    }

    fn ledger<'p>(&'p self, pair: &'p Pair) -> Ledger<'p> {
        Ledger { store: &*self.run.target, bucket: &pair.to }
    }
}
