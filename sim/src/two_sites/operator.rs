//! An operator who previews each command, and passes a flag only after the command has asked for it.

use std::time::Duration;

use node_mirror::{Action, HeldDeletes, Kind, Observer as _, Options, Pair, Prefer, Promotion};
use tokio::time::{sleep, timeout};

use super::commands::{Output, Printer, Verdict, pass, store};
use super::site::{Stored, bodies};
use super::{BUCKETS, Checked, History, ensure, unexpected};
use crate::excuses::{Check, Excuse};
use crate::fired::fire;
use crate::random::Random;

/// By then, the requests of a command that was cut have ended.
pub(super) const SETTLED_AFTER: Duration = Duration::from_millis(1500);
/// Each may learn of one more flag that it needs.
const ATTEMPTS_MAX: usize = 5;

/// One run of the mirror.
struct Ran {
    /// `None`: it was refused, cut, or of one bucket only.
    verdict: Option<Verdict>,
    is_refused: bool,
    output: Output,
}

impl History {
    /// A pass and, if the operator insists, another with the flags that it has asked for. Either is killed after `cut`.
    pub(super) async fn mirror(
        &mut self,
        random: &mut Random,
        cut: Option<Duration>,
    ) -> Checked<Option<Verdict>> {
        let only = random.one_in(6).then(|| Pair { from: BUCKETS[1].to_owned(), to: BUCKETS[1].to_owned() });
        let options = Options {
            buckets: Vec::from_iter(only),
            max_deletes: random.pick(&[None, None, Some(0), Some(1)]),
            ..Options::default()
        };
        let first = self.run(options.clone(), &Output::default(), cut).await?;
        if (first.is_refused || first.verdict == Some(Verdict::Incomplete)) && !random.one_in(3) {
            return Ok(self.insist(&first, options, random, cut).await?.verdict);
        }
        Ok(first.verdict)
    }

    pub(super) async fn first_pass(&mut self) -> Checked {
        self.run(Options::default(), &Output::default(), None).await.map(drop)
    }

    async fn insist(
        &mut self,
        first: &Ran,
        mut options: Options,
        random: &mut Random,
        cut: Option<Duration>,
    ) -> Checked<Ran> {
        let asks_for = |flag: &str| first.output.failures.iter().any(|text| text.contains(flag));
        options.overwrite = first.is_refused || asks_for("--overwrite");
        options.allow_empty_source |= asks_for("--allow-empty-source");
        options.max_deletes = options.max_deletes.filter(|_| !asks_for("--max-deletes"));
        options.prefer = random.pick(&[Prefer::Source, Prefer::Target]);
        if asks_for("accept them with --prefer source") {
            options.prefer = Prefer::Source;
        }
        let reverted = first
            .output
            .notices
            .iter()
            .filter(|text| text.contains("reverted") && options.prefer == Prefer::Source);
        for listed in first.output.conflicts().chain(reverted) {
            fire("sites-conflict-resolved", 1);
            self.record.accept(&mut self.sites[1].known, listed);
        }
        self.may_diverge |= options.overwrite && cut.is_some();
        self.run(options, &first.output, cut).await
    }

    /// Previews a pass, runs it, and checks it. The operator has read and accepted `listed`.
    async fn run(&mut self, options: Options, listed: &Output, cut: Option<Duration>) -> Checked<Ran> {
        let before = self.sites[1].objects().await?;
        let version = self.sites[1].settings_version().await?;
        let is_partial = !options.buckets.is_empty();
        let preview = Printer::default();
        let previewed = pass(&self.sites, Options { dry_run: true, ..options.clone() }, &preview).await;
        let is_unchanged =
            self.sites[1].objects().await? == before && self.sites[1].settings_version().await? == version;
        ensure(is_unchanged, "preview", || "a dry run has changed the target".to_owned())?;
        let printer = Printer::default();
        let ended =
            timeout(cut.unwrap_or(Duration::from_secs(200)), pass(&self.sites, options, &printer)).await;
        tracing::info!(?ended, "a pass of the mirror has ended");
        if ended.is_err() {
            fire("sites-pass-cut", 1);
            sleep(SETTLED_AFTER).await;
        }
        let after = self.sites[1].objects().await?;
        let mut ran = Ran { verdict: None, is_refused: false, output: printer.output() };
        match ended {
            Ok(Ok(verdict)) => {
                previewed.map_err(|error| unexpected(error.message))?;
                self.check_preview(&preview.output(), &ran.output)?;
                self.check_listed(&before, &after, &ran.output, listed)?;
                if !is_partial {
                    ran.verdict = Some(self.check_verdict(verdict, &before, &after).await?);
                }
            }
            Ok(Err(error)) => {
                crate::tally::on_refusal("Kind", error.kind);
                let has_cause =
                    error.kind == Kind::Conflict || error.kind == Kind::Diverged && self.may_diverge;
                ensure(has_cause, "stuck", || error.message.clone())?;
                ensure(after == before, "preview", || {
                    format!("the target has changed, although: {}", error.message)
                })?;
                fire(
                    if error.kind == Kind::Conflict { "sites-takeover-refused" } else { "sites-diverged" },
                    1,
                );
                ensure(self.sites[1].settings_version().await? == version, "preview", || {
                    "a refused pass has changed the settings".to_owned()
                })?;
                ran.output.failures.push(error.message);
                ran.is_refused = true;
            }
            Err(_) => ensure(cut.is_some(), "stuck", || "a pass never ends".to_owned())?,
        }
        self.check_losses(&before, &after, listed).await?;
        self.record.check_withdrawals(&self.sites[1]).await?;
        Ok(ran)
    }

    /// A tombstone that expires between both runs turns an announced delete into a held one.
    fn check_preview(&self, preview: &Output, real: &Output) -> Checked {
        let shown = preview.steps(false);
        let done = real.steps(true);
        let has_lost_evidence =
            !self.keeps_tombstones && preview.failures != real.failures && done.is_subset(&shown);
        let is_as_shown = Check { holds: shown == done, is_excused: has_lost_evidence };
        ensure(Excuse::ExpiredEvidence.passes(is_as_shown), "preview", || {
            format!("only announced: {:?}; only done: {:?}", &shown - &done, &done - &shown)
        })
    }

    /// Every difference in the target's versions has its line. An unversioned file that a takeover revives was listed as returning, unless a
    /// site has forgotten part of the history.
    fn check_listed(&self, before: &[Stored], after: &[Stored], real: &Output, listed: &Output) -> Checked {
        let lacks = |side: &[Stored], it: &Stored| {
            side.iter().all(|own| Stored { is_current: it.is_current, ..own.clone() } != *it)
        };
        let added = || after.iter().filter(|it| lacks(before, it));
        for stored in before.iter().filter(|it| lacks(after, it)).chain(added()) {
            ensure(real.lines.iter().any(|line| line.done && line.names(stored)), "preview", || {
                format!("no line names {stored:?}")
            })?;
        }
        let is_takeover = listed
            .failures
            .iter()
            .any(|text| text.contains("Only what is listed") && text.contains(BUCKETS[0]));
        for stored in added().filter(|_| is_takeover && self.keeps_tombstones && !self.may_diverge) {
            let was_absent = before.iter().all(|it| (it.bucket, &it.key) != (stored.bucket, &stored.key));
            let was_deleted =
                was_absent && stored.body.is_some_and(|body| self.sites[1].released.contains(&body));
            let is_listed = listed
                .lines
                .iter()
                .any(|line| line.returns && line.name[..2] == [stored.bucket, &stored.key]);
            ensure(!(was_deleted && stored.bucket == BUCKETS[0]) || is_listed, "preview", || {
                format!("{stored:?} has returned unlisted")
            })?;
        }
        Ok(())
    }

    /// Returns the verdict on the whole sites. A mirror leaves alone a bucket that the target has created and the source lacks.
    async fn check_verdict(
        &mut self,
        verdict: Verdict,
        before: &[Stored],
        copies: &[Stored],
    ) -> Checked<Verdict> {
        if verdict == Verdict::Incomplete {
            return Ok(verdict);
        }
        let [source, target] = &mut self.sites;
        let originals = source.objects().await?;
        let is_outside = target.has_own_bucket
            && source.deleted_buckets().await?.contains(&BUCKETS[0])
            && !target.standbys().await?.iter().any(|name| name == BUCKETS[0])
            && !target.deleted_buckets().await?.contains(&BUCKETS[0]);
        if is_outside {
            let own = before.iter().filter(|stored| stored.bucket == BUCKETS[0]);
            ensure(own.chain(&originals).eq(copies), "equal", || {
                format!("{source} has {originals:?}, and {target} had {before:?} and has {copies:?}")
            })?;
            return Ok(Verdict::UpToDate);
        }
        ensure(originals == copies, "equal", || {
            format!("{source} has {originals:?}, and {target} has {copies:?}")
        })?;
        self.record.cross(&source.known, &mut target.known);
        if !source.deleted_buckets().await?.contains(&BUCKETS[0]) {
            source.has_own_bucket = false;
            target.has_own_bucket = false;
        }
        fire(if verdict == Verdict::Equal { "sites-equal" } else { "sites-own-change-kept" }, 1);
        Ok(verdict)
    }

    pub(super) async fn check_losses(
        &mut self,
        before: &[Stored],
        after: &[Stored],
        listed: &Output,
    ) -> Checked {
        let [source, target] = &mut self.sites;
        // The mirror may hold them, and remove them in a later run.
        let accepted = before
            .iter()
            .filter(|stored| listed.lines.iter().any(|line| line.never_crossed && line.names(stored)));
        target.released.extend(accepted.filter_map(|stored| stored.body));
        let left = &bodies(after) | &bodies(&source.objects().await?);
        for stored in before {
            let Some(body) = stored.body.filter(|body| !left.contains(body)) else { continue };
            let is_meant = source.released.contains(&body) || target.released.contains(&body);
            ensure(is_meant, "lost", || format!("{target} has lost the only copy of {stored:?}"))?;
            target.released.insert(body);
        }
        let copied = &bodies(after) - &bodies(before);
        target.released.retain(|body| !copied.contains(body));
        Ok(())
    }

    /// In most failovers, the first site is lost before a last pass.
    pub(super) async fn fail_over(&mut self, random: &mut Random) -> Checked {
        let verdict = if random.one_in(3) { self.mirror(random, None).await? } else { None };
        self.switch(verdict, random).await
    }

    async fn switch(&mut self, last_pass: Option<Verdict>, random: &mut Random) -> Checked {
        let needed_flags = self.promote(Vec::new(), random).await?;
        let [old, new] = &self.sites;
        if last_pass == Some(Verdict::Equal) {
            ensure(!needed_flags, "equal", || "the promotion of an equal site was refused".to_owned())?;
            // A credential that only the target ever had is its own.
            for (caller, _) in self
                .record
                .callers
                .iter()
                .filter(|(_, rights)| self.record.has_heard_of(&old.known, &rights[0]))
            {
                let answers = [old.admits(caller).await?, new.admits(caller).await?];
                ensure(answers[0] == answers[1], "equal", || {
                    format!("{old} and {new} admit {caller:?}: {answers:?}")
                })?;
            }
        }
        self.sites.reverse();
        Ok(())
    }

    /// Answers whether the promotion was refused at first.
    pub(super) async fn promote(&mut self, buckets: Vec<String>, random: &mut Random) -> Checked<bool> {
        let standbys = self.sites[1].standbys().await?;
        if standbys.is_empty() || !buckets.iter().all(|name| standbys.contains(name)) {
            return Ok(false);
        }
        let before = self.sites[1].objects().await?;
        let mut promotion = Promotion {
            target: &*store(&self.sites[1]),
            observer: &Printer::default(),
            buckets,
            source_address: "",
            dry_run: false,
            prefer: Prefer::Neither,
            discard_target_changes: false,
            held_deletes: None,
            loosen_settings: false,
            accept_loss: false,
        };
        let mut output = self.run_promotion(&promotion).await?;
        let is_refused = !output.failures.is_empty();
        if is_refused {
            fire("sites-promotion-refused", 1);
            let is_unchanged =
                self.sites[1].standbys().await? == standbys && self.sites[1].objects().await? == before;
            ensure(is_unchanged, "preview", || "a refused promotion has changed the target".to_owned())?;
            output.conflicts().for_each(|listed| self.record.accept(&mut self.sites[1].known, listed));
            promotion.prefer = random.pick(&[Prefer::Source, Prefer::Target]);
            promotion.held_deletes = Some(random.pick(&[HeldDeletes::Apply, HeldDeletes::Drop]));
            promotion.loosen_settings = output.failures.iter().any(|text| text.contains("--loosen-settings"));
            promotion.accept_loss = output.failures.iter().any(|text| text.contains("--accept-loss"));
            output = self.run_promotion(&promotion).await?;
            ensure(output.failures.is_empty(), "stuck", || format!("{:?}", output.failures))?;
        }
        self.check_promoted(&before, &output, &promotion).await?;
        Ok(is_refused)
    }

    async fn run_promotion(&self, promotion: &Promotion<'_>) -> Checked<Output> {
        let run = async |dry_run: bool| {
            tracing::info!(site = %self.sites[1], dry_run, held = ?promotion.held_deletes, "a promotion of the mirror");
            let printer = Printer::default();
            let promotion =
                Promotion { dry_run, observer: &printer, buckets: promotion.buckets.clone(), ..*promotion };
            let promoted = promotion.run().await.map_err(|error| unexpected(error.message))?;
            promoted
                .sources
                .iter()
                .flat_map(|(_, settings)| &settings.items)
                .for_each(|item| printer.on_setting(item, !dry_run));
            promoted.refusals.iter().for_each(|why| printer.on_failure(why));
            Checked::Ok(printer.output())
        };
        let preview = run(true).await?;
        let real = run(false).await?;
        let is_same = preview.failures == real.failures && preview.steps(false) == real.steps(true);
        ensure(is_same, "preview", || format!("a promotion announced {preview:?}, and did {real:?}"))?;
        Ok(real)
    }

    async fn check_promoted(
        &mut self,
        before: &[Stored],
        output: &Output,
        promotion: &Promotion<'_>,
    ) -> Checked {
        fire("sites-promoted", 1);
        let site = &mut self.sites[1];
        let left = bodies(&site.objects().await?);
        for stored in before.iter().filter(|stored| stored.body.is_some_and(|body| !left.contains(&body))) {
            let is_listed =
                output.lines.iter().any(|line| line.action == Action::Delete && line.names(stored));
            let is_listed = is_listed && promotion.held_deletes == Some(HeldDeletes::Apply);
            ensure(is_listed, "lost", || format!("a promotion has deleted {stored:?}"))?;
            site.released.extend(stored.body);
        }
        let published = site.published().await?;
        for stored in published
            .iter()
            .filter(|stored| stored.body.is_some_and(|body| !self.record.public.contains(&body)))
        {
            let is_own_choice = promotion.prefer == Prefer::Target
                && output.settings.iter().any(|it| it.kept && it.name == format!("bucket {}", stored.bucket));
            let is_listed = output
                .lines
                .iter()
                .any(|line| line.returns && line.name[..2] == [stored.bucket, &stored.key]);
            ensure(promotion.loosen_settings || is_own_choice || is_listed, "published", || {
                format!("{site} serves the private {stored:?}")
            })?;
        }
        self.record.public.extend(bodies(&published));
        self.record.check_withdrawals(site).await
    }

    /// Whatever has happened, the flags that the mirror names bring the target up to date.
    pub(super) async fn finish(&mut self, random: &mut Random) -> Checked {
        // A rollback may have made the primary a standby again.
        self.sites.reverse();
        self.switch(None, random).await?;
        let mut ran = self.run(Options::default(), &Output::default(), None).await?;
        for _ in 0..ATTEMPTS_MAX {
            if let Some(Verdict::Equal | Verdict::UpToDate) = ran.verdict {
                return self.switch(ran.verdict, random).await;
            }
            ran = self
                .insist(&ran, Options { allow_empty_source: true, ..Options::default() }, random, None)
                .await?;
        }
        ensure(false, "stuck", || format!("the target does not catch up: {:?}", ran.output))
    }
}
