//! Makes standbys primary, from what their mirror has left at the target. It never contacts the source.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::{BoxFuture, try_join_all};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast::{ImportedSetting, ImportedSettings};
use holdfast_core::head::Head;
use holdfast_core::versions::{VersionId, marker};
use holdfast_proto::v1::mirror_change::Prefer;
use holdfast_proto::v1::{ImportSettingsRequest, MirrorChange};
use node_settings::backup::Export;

use crate::error::{Kind, Result};
use crate::item::Item;
use crate::ledger::{Filled, Held, Holds, Ledger, Rebuilding, Standing};
use crate::migration::{Arrival, HIDDEN_KEYS};
use crate::missing;
use crate::readable::Suspects;
use crate::report::{Action, Change, LeftBehind, Observer};
use crate::run::{configs_in, survey_target, unix_ms};
use crate::settings::{Saved, widens};
use crate::sharing::{ROW, Shared, is_live};
use crate::store::{PROMOTING, Place, Store};

const KEYS_AT_ONCE: usize = 32;

/// What becomes of the deletes that the mirror has held.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HeldDeletes {
    Apply,
    /// The files return.
    Drop,
}

pub struct Promotion<'a> {
    pub target: &'a dyn Store,
    pub observer: &'a dyn Observer,
    /// Empty: all standbys of the source at `source_address`, or of every source if none has that address.
    pub buckets: Vec<String>,
    pub source_address: &'a str,
    pub dry_run: bool,
    pub prefer: Prefer,
    pub discard_target_changes: bool,
    pub held_deletes: Option<HeldDeletes>,
    /// Also promote a bucket whose access was widened after its objects were last in sync.
    pub loosen_settings: bool,
    /// Also promote a bucket with keys whose rebuild is unfinished.
    pub accept_loss: bool,
}

/// What a promotion has done, or would do.
#[derive(Default)]
pub struct Promoted {
    /// Each source's buckets, and what became of its settings.
    pub sources: Vec<(Vec<String>, ImportedSettings)>,
    /// What the operator has yet to decide. If there is anything, nothing was changed.
    pub refusals: Vec<String>,
    /// What the buckets had at an S3 source, and lack here.
    pub left_behind: Vec<LeftBehind>,
}

impl Promotion<'_> {
    pub fn run(&self) -> BoxFuture<'_, Result<Promoted>> {
        Box::pin(async move {
            survey_target(self.target, String::new()).await?;
            let mut requests = Vec::new();
            let mut planned = Promoted::default();
            for (source, buckets) in self.standbys().await? {
                requests.push(self.plan(source, buckets, &mut planned).await?);
            }
            if self.dry_run || !planned.refusals.is_empty() {
                return Ok(planned);
            }
            for (request, (buckets, settings)) in requests.into_iter().zip(&mut planned.sources) {
                settings.items = self.promote_between_rebuilds(request, buckets).await?.items;
            }
            Ok(planned)
        })
    }

    /// By their source.
    async fn standbys(&self) -> Result<BTreeMap<String, Vec<String>>> {
        let names = if self.buckets.is_empty() { self.target.buckets().await? } else { self.buckets.clone() };
        let mut sources = self.target.sources(&names).await?;
        for source in sources.values_mut() {
            *source = source.trim_start_matches(PROMOTING).to_owned();
        }
        if let Some(name) = self.buckets.iter().find(|name| !sources.contains_key(*name)) {
            return Err(Kind::Invalid.because(format!("bucket {name} is not a standby at the target")));
        }
        if sources.is_empty() {
            return Err(Kind::Invalid.because("the target has no standby bucket"));
        }
        let meant =
            if self.buckets.is_empty() { self.meant_sources(&sources).await? } else { BTreeSet::new() };
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (name, source) in
            sources.into_iter().filter(|(name, source)| names.contains(name) && !source.is_empty())
        {
            if meant.is_empty() || meant.contains(&source) {
                groups.entry(source).or_default().push(name);
            } else {
                self.observer.on_notice(&format!(
                    "bucket {name} mirrors another source, and stays a standby: --bucket {name} promotes it"
                ));
            }
        }
        Ok(groups)
    }

    /// The sources at the given address. Those of promoted buckets count too, so that repeating the command promotes no other.
    async fn meant_sources(&self, sources: &BTreeMap<String, String>) -> Result<BTreeSet<String>> {
        let mut all = BTreeSet::new();
        for (bucket, id) in sources {
            all.insert(if id.is_empty() {
                self.ledger(bucket).read::<Standing>().await?.source
            } else {
                id.clone()
            });
        }
        let mut meant = BTreeSet::new();
        for id in all {
            if Saved::read(self.target, &id).await?.is_from(self.source_address) {
                meant.insert(id);
            }
        }
        Ok(meant)
    }

    /// Adds one source's buckets to `planned`, and answers the request that promotes them.
    async fn plan(
        &self,
        source: String,
        buckets: Vec<String>,
        planned: &mut Promoted,
    ) -> Result<ImportSettingsRequest> {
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
        settings
            .warnings
            .extend(arrivals.values().any(|it| it.may_hide_keys).then(|| HIDDEN_KEYS.to_owned()));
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
            self.describe(bucket, past.horizon.unix_ms).await?;
            let settled = past.horizon.config.as_deref();
            let is_opened = configs.get(bucket).is_some_and(|new| widens(settled.unwrap_or_default(), new));
            if is_opened && !self.loosen_settings {
                planned.refusals.push(format!(
                    "the source {} widened access to bucket {bucket} after its objects were last in sync, so files that were \
                     deleted before that may still be here: check them, and pass --loosen-settings",
                    if settled.is_some() { "has" } else { "may have" }
                ));
            }
            planned.refusals.extend(self.check_held(bucket).await?);
            if let Some(unfinished) = self.unfinished_rebuilds(bucket).await? {
                match self.accept_loss {
                    true => settings.warnings.push(unfinished),
                    false => planned.refusals.push(format!(
                        "{unfinished}: let the mirror finish, or run one pass. If the source is lost, pass --accept-loss"
                    )),
                }
            }
        }
        if self.target.is_cluster() && arrivals.is_empty() {
            planned.refusals.extend(self.check_own_settings(&buckets, &configs, &settings).await?);
        }
        if self.target.is_cluster() && saved.json.is_empty() {
            self.review_arrivals(&buckets, &arrivals, planned).await?;
        }
        planned.sources.push((buckets, settings));
        Ok(request)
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

    /// Names the keys that a mirror has purged to add their versions again, and has not finished.
    async fn unfinished_rebuilds(&self, bucket: &str) -> Result<Option<String>> {
        if !self.target.is_cluster() {
            return Ok(None);
        }
        let Rebuilding { keys, .. } = self.ledger(bucket).read().await?;
        let names =
            Vec::from_iter(keys.iter().map(|key| format!("{bucket}/{key}").escape_debug().to_string()));
        Ok((!names.is_empty()).then(|| {
            format!(
                "a mirror has not finished rebuilding {}, which may lack versions or show an older one",
                names.join(", ")
            )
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
    async fn arrivals(&self, source: &str, buckets: &[String]) -> Result<BTreeMap<String, Arrival>> {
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
            if arrival.is_some_and(|it| !it.is_settled && widens("", &it.bucket.config))
                && !self.loosen_settings
            {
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

    /// Says which writes may be lost, and counts the links and grants. A preview also names them.
    async fn describe(&self, bucket: &str, synced_unix_ms: Option<u64>) -> Result<()> {
        self.observer.on_notice(&match synced_unix_ms {
            Some(unix_ms) => format!(
                "bucket {bucket} has every change of the source up to {}; later writes, deletes and revocations may be lost",
                humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(unix_ms))
            ),
            None => format!("it is unknown up to when bucket {bucket} has the source's changes"),
        });
        let mut shared = 0;
        let mut listing = self.target.list(bucket);
        while let Some((key, item)) = listing.try_next().await?.filter(|(key, _)| key.starts_with(ROW)) {
            shared += u64::from(is_live(&key, &item));
            if self.dry_run && is_live(&key, &item) {
                let access = Shared::read(self.target, (bucket, &key), &item).await?.access;
                self.observer.on_notice(&format!("{}: {access}", key.trim_start_matches(ROW)));
            }
        }
        if shared > 0 {
            self.observer.on_notice(&format!(
                "{shared} share links and grants of bucket {bucket} are turned on by its promotion"
            ));
        }
        Ok(())
    }

    /// Lists the held deletes. Answers a refusal unless the operator has decided on them.
    async fn check_held(&self, bucket: &str) -> Result<Option<String>> {
        if self.held_deletes == Some(HeldDeletes::Apply) && !self.dry_run {
            return Ok(None);
        }
        let count = self.visit_held(bucket, false).await?;
        if count == 0 || self.held_deletes.is_some() {
            return Ok(None);
        }
        let advice = match self.ledger(bucket).read::<Holds>().await?.is_doubted {
            true => ". The source gave no evidence of them, so it may have lost these files",
            false => "",
        };
        Ok(Some(format!(
            "bucket {bucket} has {count} held deletes: pass --held-deletes apply to delete these versions, or --held-deletes drop to serve them{advice}"
        )))
    }

    /// Keeps a running mirror from beginning a rebuild that the promotion would cut off.
    async fn promote_between_rebuilds(
        &self,
        request: ImportSettingsRequest,
        buckets: &[String],
    ) -> Result<ImportedSettings> {
        if !self.target.is_cluster() {
            return self.promote(request, buckets).await;
        }
        let promoted = async {
            let now_unix_ms = survey_target(self.target, String::new()).await?.now_unix_ms;
            for bucket in buckets {
                let begin = |record: &mut Rebuilding| record.promoting_unix_ms = Some(now_unix_ms);
                let record = self.ledger(bucket).update(begin).await?;
                if !record.keys.is_empty() && !self.accept_loss {
                    return Err(Kind::Conflict.because(format!(
                        "a running mirror has begun to rebuild a key, so {} was not promoted: stop the mirror, and promote again",
                        buckets.join(", ")
                    )));
                }
            }
            self.promote(request, buckets).await
        };
        let promoted = promoted.await;
        // After an outage, the promotion may still take effect.
        if !promoted.as_ref().is_err_and(|error| error.kind == Kind::Unavailable) {
            for bucket in buckets {
                let end = |record: &mut Rebuilding| record.promoting_unix_ms = None;
                if let Err(error) = self.ledger(bucket).update(end).await {
                    self.observer.on_notice(&error.about("no key is rebuilt for an hour").message);
                }
            }
        }
        promoted
    }

    async fn promote(&self, request: ImportSettingsRequest, buckets: &[String]) -> Result<ImportedSettings> {
        for bucket in buckets {
            if self.held_deletes == Some(HeldDeletes::Apply) {
                self.visit_held(bucket, true).await?;
            }
            let now_unix_ms = survey_target(self.target, String::new()).await?.now_unix_ms;
            self.ledger(bucket)
                .update(|standing: &mut Standing| standing.promoted_unix_ms = Some(now_unix_ms))
                .await?;
        }
        // The nodes repeat this check within their write.
        if self.is_overtaken(&request).await? {
            return Err(Kind::Conflict.because(format!(
                "a running mirror has brought later settings, so {} was not promoted: stop the mirror, and promote again",
                buckets.join(", ")
            )));
        }
        if !self.target.is_cluster() {
            self.observer.on_notice("waiting until no write of a mirror can be under way");
        }
        let mut done = self.import(request.clone()).await?;
        // The nodes know only of exports that have changed their settings. A mirror of version 0.3.0 sends them none.
        if self.is_overtaken(&request).await? {
            let late = self.catch_up(source_of(&request), buckets).await.map_err(|error| {
                Kind::Conflict.because(format!(
                    "{} was promoted, but lacks the settings that a running mirror has just brought: compare them with the source's ({})",
                    buckets.join(", "),
                    error.message
                ))
            })?;
            done.items.retain(|item| late.iter().all(|later| later.name != item.name));
            done.items.extend(late);
        }
        Ok(done)
    }

    /// Whether a mirror has saved another export since the request was planned.
    async fn is_overtaken(&self, request: &ImportSettingsRequest) -> Result<bool> {
        let Some(change) = request.mirror.as_ref().filter(|_| !request.json.is_empty()) else {
            return Ok(false);
        };
        let saved = Saved::read(self.target, &change.source).await?;
        Ok(export_of(&saved, &self.arrivals(&change.source, &change.buckets).await?) != request.json)
    }

    /// Repeats a promotion with the latest export, and answers what that has changed.
    async fn catch_up(&self, source: &str, buckets: &[String]) -> Result<Vec<ImportedSetting>> {
        if !self.arrivals(source, buckets).await?.is_empty() {
            return Err(Kind::Conflict
                .because("an S3 store's settings cannot be told from the target's own any more"));
        }
        self.observer.on_notice("a running mirror has brought later settings, which are merged as well");
        let mut planned = Promoted::default();
        let request = self.plan(source.to_owned(), buckets.to_vec(), &mut planned).await?;
        if !planned.refusals.is_empty() {
            return Err(Kind::Conflict.because("they conflict, widen access or came with held deletes"));
        }
        Ok(self.import(request).await?.items.into_iter().filter(|item| item.restored).collect())
    }

    /// The nodes refuse an export that a running mirror has overtaken.
    async fn import(&self, request: ImportSettingsRequest) -> Result<ImportedSettings> {
        match self.target.import(request).await {
            Err(error) if error.kind == Kind::Changed => Err(Kind::Conflict.because(error.message)),
            imported => imported,
        }
    }

    /// Reports each held delete whose version is still there, and makes it if it `deletes`. Answers how many.
    async fn visit_held(&self, bucket: &str, deletes: bool) -> Result<u64> {
        let ledger = self.ledger(bucket);
        let mut seen = BTreeSet::new();
        let mut count = 0;
        let pages = ledger.read::<Holds>().await?.held;
        let closed = last_closed(ledger, pages.clone()).await?;
        for number in pages {
            let mut keys = BTreeMap::<_, Vec<_>>::new();
            for (index, held) in ledger.read_page::<Vec<Held>>(number).await?.into_iter().enumerate() {
                let is_cancelled = closed
                    .get(&held.key)
                    .is_some_and(|last| (number, index) < last.position && held.group != last.group);
                if is_cancelled || held.is_closing() {
                    continue;
                }
                if seen.insert(*blake3::hash([&*held.copy, &held.key].concat().as_bytes()).as_bytes()) {
                    keys.entry(held.key.clone()).or_default().push(held);
                }
            }
            for some in Vec::from_iter(keys).chunks(KEYS_AT_ONCE) {
                let visits = Vec::from_iter(
                    some.iter().map(|(key, held)| self.visit_key((bucket, key), held, deletes)),
                );
                count += try_join_all(visits).await?.iter().sum::<u64>();
            }
        }
        Ok(count)
    }

    async fn visit_key(
        &self,
        name @ (bucket, key): (&str, &str),
        held: &[Held],
        deletes: bool,
    ) -> Result<u64> {
        let versions = self.target.versions(name).await?;
        let mut count = 0;
        // The oldest first, so that no step shows a version that is to go as well.
        for copy in &versions {
            let id = Held::copy_id(copy);
            let Some(held) = held.iter().find(|held| held.copy == id) else { continue };
            if deletes && held.leaves_marker {
                let object = marker(unix_ms());
                let item =
                    Item::saved(VersionId::Null, Head::of(&object), 0, object.hash, object.modified_unix_ms);
                let place = Place { versions: &versions, replaces: true, resumes: false };
                self.target.write(name, item, stream::empty().boxed(), place).await?;
            } else if deletes {
                self.target.remove(name, copy).await?;
            }
            self.observer.on_change(&Change {
                done: deletes,
                held: self.held_deletes != Some(HeldDeletes::Apply),
                returns: self.held_deletes == Some(HeldDeletes::Drop),
                ..Change::new(Action::Delete, bucket, key, copy)
            });
            count += 1;
        }
        Ok(count)
    }

    fn ledger<'b>(&'b self, bucket: &'b str) -> Ledger<'b> {
        Ledger { store: self.target, bucket }
    }
}

/// The entry that closes a [group](Held::group) of held deletes.
struct Closed {
    /// Its page, and its index there.
    position: (u64, usize),
    group: String,
}

/// The last closed group of each key.
async fn last_closed(ledger: Ledger<'_>, pages: Range<u64>) -> Result<BTreeMap<String, Closed>> {
    let mut closed = BTreeMap::new();
    for number in pages {
        for (index, held) in ledger.read_page::<Vec<Held>>(number).await?.into_iter().enumerate() {
            if held.is_closing() {
                closed.insert(held.key, Closed { position: (number, index), group: held.group });
            }
        }
    }
    Ok(closed)
}

/// The settings that a promotion sends: those of a cluster, or what the mirror has read at an S3 store.
fn export_of(saved: &Saved, arrivals: &BTreeMap<String, Arrival>) -> String {
    if arrivals.is_empty() {
        return saved.json.clone();
    }
    let buckets = arrivals.iter().map(|(name, arrival)| (name.clone(), arrival.bucket.clone()));
    serde_json::to_string(&Export::of_s3(buckets.collect())).expect("it is text and numbers")
}

fn source_of(request: &ImportSettingsRequest) -> &str {
    request.mirror.as_ref().map_or("", |change| &change.source)
}
