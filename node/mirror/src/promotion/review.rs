//! Rehearses the promotion of one source's buckets, and finds what the operator must know or decide first.

use std::collections::BTreeMap;

use holdfast::{ImportedSetting, ImportedSettings};
use holdfast_proto::v1::mirror_change::Prefer;
use holdfast_proto::v1::{ImportSettingsRequest, MirrorChange};
use node_settings::backup::Export;

use super::rebuilds::NewRebuilds;
use super::sharing::Named;
use super::{Promoted, Promotion, export_of};
use crate::error::{Kind, Result};
use crate::ledger::{Filled, Holds, Standing};
use crate::migration::{Arrival, HIDDEN_KEYS};
use crate::missing;
use crate::readable::Suspects;
use crate::report::LeftBehind;
use crate::run::{configs_in, survey_target};
use crate::settings::{Saved, widens};

impl Promotion<'_> {
    /// Adds one source's buckets to `planned`, and answers the request that promotes them, with the links and grants that
    /// the operator was warned of.
    pub(super) async fn plan(
        &self,
        source: String,
        buckets: Vec<String>,
        planned: &mut Promoted,
    ) -> Result<(ImportSettingsRequest, Named)> {
        // First, because a mirror that finishes changes what there is to review.
        let unfinished = self.wait_for_rebuilds(&buckets, NewRebuilds::Allow).await?;
        let saved = Saved::read(self.target, &source).await?;
        if self.target.is_cluster() && !saved.exists() {
            return Err(Kind::Changed.because("the target lacks the source's settings: run one pass first"));
        }
        let configs = configs_in(&saved.json);
        let change = MirrorChange {
            buckets: buckets.clone(),
            source: source.clone(),
            promote: true,
            mark: Some(saved.mark),
            version: saved.version.clone(),
            prefer: self.prefer.into(),
            discards_own: self.discard_target_changes,
            ..Default::default()
        };
        let arrivals = self.arrivals(&source, &buckets).await?;
        let json = if saved.successor.is_none() { export_of(&saved, &arrivals) } else { String::new() };
        let request = ImportSettingsRequest { json, mirror: Some(change), ..Default::default() };
        let mut settings = self.import(ImportSettingsRequest { dry_run: true, ..request.clone() }).await?;
        if settings.items.iter().any(|item| item.conflict) {
            planned.refusals.push(
                "the settings have conflicts: pick a side with --prefer source or --prefer target".to_owned(),
            );
        }
        // Each source was rehearsed alone, so the second might fail after the first is done.
        let mut earlier = planned.sources.iter().flat_map(|(_, settings)| &settings.items);
        if let Some(item) =
            earlier.find(|it| it.restored && settings.items.iter().any(|item| item.name == it.name))
        {
            planned.refusals.push(format!(
                "two sources have {}: promote the buckets of each in turn, with --bucket",
                item.name
            ));
        }
        settings.warnings.extend(saved.successor.as_ref().map(|_| {
            format!("another cluster has replaced the source of {}, so no keys, users or issuers are taken from it", buckets.join(", "))
        }));
        // The buckets of an S3 store may move one at a time.
        if arrivals.is_empty() {
            settings.warnings.extend(self.outdated_drills(&source, &configs).await?);
        }
        settings.warnings.extend(self.missing_buckets(&source).await?);
        settings.warnings.extend(self.corruption(&buckets).await?);
        planned.refusals.extend(self.check_rotation(&saved).await?);
        if self.accept_loss {
            settings.warnings.extend(unfinished);
        } else {
            let advice =
                "run one pass. If the source is lost and no mirror is running any more, pass --accept-loss";
            planned.refusals.extend(unfinished.map(|unfinished| format!("{unfinished}: {advice}")));
        }
        settings
            .warnings
            .extend(arrivals.values().any(|it| it.may_hide_keys).then(|| HIDDEN_KEYS.to_owned()));
        let mut outdated = Vec::new();
        let mut named = Named::new();
        for bucket in &buckets {
            let ledger = self.ledger(bucket);
            let past = ledger.past(&source).await?.unwrap_or_default();
            if ledger.read::<Filled>().await?.0 == Some(false) {
                settings.warnings.push(format!(
                    "the first copy of bucket {bucket} never finished: it lacks objects of any age"
                ));
            }
            settings
                .warnings
                .extend(past.standing.stopped.map(|cause| format!("the mirror had stopped: {cause}")));
            if ledger.read::<Holds>().await?.is_doubted {
                settings.warnings.push(format!(
                    "the mirror has held losses in bucket {bucket}: objects that it did not overwrite stay as they are"
                ));
            }
            let recently_shared = self.describe(bucket, past.horizon.unix_ms, &mut named).await?;
            if recently_shared > 0 && !self.loosen_settings {
                planned.refusals.push(format!(
                    "{recently_shared} share links and grants of bucket {bucket} may be newer than its objects, and so reach files that \
                     were deleted or replaced before them: run one pass, or check them and pass --loosen-settings"
                ));
            }
            let keeps_deleted = self.report_overwritten(bucket).await?;
            outdated.extend(keeps_deleted.then(|| bucket.clone()));
            let settled = past.horizon.config.as_deref().filter(|_| !keeps_deleted);
            let is_opened = configs.get(bucket).is_some_and(|new| widens(settled.unwrap_or_default(), new));
            if is_opened && !self.loosen_settings {
                planned.refusals.push(format!(
                    "the source {} widened access to bucket {bucket} after its objects were last in sync, so files that were \
                     deleted before that may still be here: check them, and pass --loosen-settings",
                    if settled.is_some() { "has" } else { "may have" }
                ));
            }
            planned.refusals.extend(self.check_held(bucket).await?);
        }
        if self.target.is_cluster() && arrivals.is_empty() {
            planned.refusals.extend(self.check_own_settings(&buckets, &configs, &settings).await?);
        }
        if self.target.is_cluster() && saved.json.is_empty() {
            self.review_arrivals(&buckets, &arrivals, &outdated, planned).await?;
        }
        planned.sources.push((buckets, settings));
        Ok((request, named))
    }

    /// A warning, if the target may be unable to read some objects of these buckets.
    async fn corruption(&self, buckets: &[String]) -> Result<Option<String>> {
        let is_theirs = |name: &String| {
            name.split_once('/').is_some_and(|(bucket, _)| buckets.iter().any(|it| it == bucket))
        };
        let is_affected = match self.target.suspects().await? {
            Suspects::Named(names) => names.iter().any(is_theirs),
            Suspects::All => true,
        };
        Ok(is_affected.then(|| {
            "the target has corrupt objects or has lost shards: if the source still answers, one pass copies again what is unreadable"
                .to_owned()
        }))
    }

    /// A refusal, if the target would accept the credentials that a rotation at the source has ended.
    async fn check_rotation(&self, saved: &Saved) -> Result<Option<String>> {
        if saved.json.is_empty() || self.loosen_settings {
            return Ok(None);
        }
        let export = Export::parse(&saved.json).map_err(|error| Kind::Invalid.because(error))?;
        let own = survey_target(self.target, String::new()).await?;
        let has_removed_key = saved.removed_key_ids.iter().any(|id| own.data_key_ids.contains(id));
        Ok((has_removed_key || export.has_rotated_past(&own.data_key_ids)).then(|| {
            "the source has replaced the data key that the target still has, so the access keys and links that its rotation ended \
             would work again: run `holdfast cluster rotate secrets --data-key-of SOURCE_DIRECTORY` at the target through \
             its last phase, or pass --loosen-settings"
                .to_owned()
        }))
    }

    /// What mirrors have recorded about those of these buckets that an S3 source fills.
    pub(super) async fn arrivals(
        &self,
        source: &str,
        buckets: &[String],
    ) -> Result<BTreeMap<String, Arrival>> {
        let mut arrivals = BTreeMap::new();
        for bucket in buckets.iter().filter(|_| self.target.is_cluster() && source.contains("://")) {
            let arrival: Arrival = self.ledger(bucket).read().await?;
            arrivals.extend((arrival.source == source).then(|| (bucket.clone(), arrival)));
        }
        Ok(arrivals)
    }

    /// Lists what the buckets of an S3 source lack, and refuses public access that is not known to fit their objects.
    async fn review_arrivals(
        &self,
        buckets: &[String],
        arrivals: &BTreeMap<String, Arrival>,
        outdated: &[String],
        planned: &mut Promoted,
    ) -> Result<()> {
        let is_encrypted = survey_target(self.target, String::new()).await?.encrypted;
        for bucket in buckets {
            let arrival = arrivals.get(bucket);
            let unrecorded = || vec!["its settings, which no pass of this version has recorded".to_owned()];
            let all = arrival.map_or_else(unrecorded, |arrival| arrival.summary(is_encrypted));
            planned
                .left_behind
                .extend(all.into_iter().map(|what| LeftBehind { bucket: bucket.clone(), what }));
            let is_opened = arrival.is_some_and(|it| widens("", &it.bucket.config));
            let is_settled = arrival.is_some_and(|it| it.is_settled) && !outdated.contains(bucket);
            if is_opened && !is_settled && !self.loosen_settings {
                planned.refusals.push(format!(
                    "bucket {bucket} would become public, and its last comparison has not finished under that policy or has left objects \
                     outdated, so it may have files that were never public at the source: run one pass, or pass --loosen-settings"
                ));
            }
        }
        Ok(())
    }

    /// Answers a refusal for each bucket that keeps settings of its own, which give access that the source's do not.
    async fn check_own_settings(
        &self,
        buckets: &[String],
        configs: &BTreeMap<String, String>,
        rehearsed: &ImportedSettings,
    ) -> Result<Vec<String>> {
        if self.loosen_settings || self.prefer == Prefer::Target {
            return Ok(Vec::new());
        }
        let own_configs = configs_in(&survey_target(self.target, String::new()).await?.json);
        let is_wider = |bucket: &&String| {
            let is_kept = |item: &ImportedSetting| item.kept && item.name == format!("bucket {bucket}");
            let [theirs, ours] =
                [configs, &own_configs].map(|all| all.get(*bucket).map_or("", String::as_str));
            rehearsed.items.iter().any(is_kept) && widens(theirs, ours)
        };
        let refusal = |bucket| {
            format!(
                "the target's own settings of bucket {bucket} give access that the source's do not, also to the source's files: take the \
                 source's with --discard-target-changes, or pass --loosen-settings"
            )
        };
        Ok(buckets.iter().filter(is_wider).map(refusal).collect())
    }

    /// Warns of each bucket of this source that its mirror could not add.
    async fn missing_buckets(&self, source: &str) -> Result<Vec<String>> {
        if !self.buckets.is_empty() || !self.target.is_cluster() {
            return Ok(Vec::new());
        }
        let names = missing::read(self.target, source).await?;
        let sources = self.target.sources(&names).await?;
        let mut warnings = Vec::new();
        for name in names {
            let has_crossed = match sources.get(&name) {
                Some(id) if id.is_empty() => self.ledger(&name).read::<Standing>().await?.source == source,
                id => id.is_some_and(|id| id == source),
            };
            if !has_crossed {
                warnings.push(format!(
                    "the mirror could not add the source's bucket {name}, so none of its objects are here"
                ));
            }
        }
        Ok(warnings)
    }

    /// Warns of each bucket of this source that was promoted before, and so has not followed it.
    async fn outdated_drills(&self, source: &str, configs: &BTreeMap<String, String>) -> Result<Vec<String>> {
        let own = survey_target(self.target, String::new()).await?;
        let own_configs = configs_in(&own.json);
        let mut warnings = Vec::new();
        for (bucket, id) in &own.mirrors {
            if !id.is_empty() || self.ledger(bucket).read::<Standing>().await?.source != source {
                continue;
            }
            let [theirs, ours] =
                [configs, &own_configs].map(|all| all.get(bucket).map_or("", String::as_str));
            let advice = if widens(theirs, ours) {
                ". It gives more access here than at the source: check `holdfast bucket show`"
            } else {
                ""
            };
            warnings.push(format!("bucket {bucket} was promoted before, and lacks the source's later writes and revocations{advice}"));
        }
        Ok(warnings)
    }
}
