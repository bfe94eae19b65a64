//! Applies the buckets' expiry rules: in the background to the keys that this node tends, or to one page on request.
//!
//! The own replica only suggests keys. Each is then read from a quorum, judged by rules that were just read, and changed on the
//! condition that it is still so.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName, Partition};
use holdfast_core::limit::{Limit, Period};
use holdfast_core::listing::{Keys, LIST_LIMIT_MAX};
use holdfast_core::sometimes;
use holdfast_core::versions::{Change, Clock, Due, Entry, Numbers, UNIX_MS_MIN, UndoPolicy, VersionId};
use holdfast_proto::v1;
use holdfast_proto::v1::expire_response::Entry as Expired;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::{check_not_reserved, invalid, list_query};
use node_env::Workers;
use node_settings::bucket_config::parse_bucket_config;
use node_settings::document::Snapshot;
use node_settings::store::SettingsStore;
use tokio::time::{Instant, sleep, timeout};

use super::reader::{Key, Reader};
use super::schedule::Schedule;
use super::upload_expiry::{UploadExpiry, UploadPosition};
use super::{Position, of_bucket};
use crate::multipart::UnfinishedUploads;

/// An idle node learns of new rules within this time.
const POLL_EVERY: Period = Period::of_seconds("poll for expiry rules", 30, 5);
/// Rounds begin four times within the shortest age, and within these bounds.
const ROUND_EVERY_MIN: Duration = Duration::from_secs(1);
const ROUND_EVERY_MAX: Period = Period::of_seconds("expiry round", 3600, 15);
/// After each page it rests this many times as long as its reads took.
const RESTS: u32 = 10;
const KEYS_AT_ONCE: usize = 8;
/// Pages of written keys that are judged in a row: the whole log of them.
const FOLLOWED_PAGES_MAX: Limit = Limit::new("followed pages of writes", 16, 4);
/// Versions of one key that are judged, and removed, in one step.
const STEP_VERSIONS: Limit = Limit::new("expired versions", 256, 1);
/// A request begins no further key after this.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// Expires for any caller.
#[derive(Clone)]
pub(crate) struct Expirer {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) settings: Arc<SettingsStore>,
}

/// One pass over some keys, under one policy.
struct Pass<'a> {
    backend: &'a Arc<dyn Backend>,
    reader: &'a Reader,
    policy: &'a UndoPolicy,
    mode: Mode<'a>,
}

#[derive(Clone, Copy)]
enum Mode<'a> {
    /// Reads the own replica.
    Suggest,
    /// With the time that is added to the clock.
    DryRun(u64),
    /// With the settings that the policy is from.
    Delete(&'a Snapshot),
}

/// A request fails at a key that changes more often than this. The background scan returns to it.
const RACES_MAX: usize = 16;

/// What one step finds due of a key.
#[derive(Default)]
struct Step {
    entries: Vec<Expired>,
    numbers: Numbers,
    deletes_object: bool,
    /// The version with which the next step goes on.
    next: Option<u64>,
    /// Without a write, nothing of what the step has judged is due before this time.
    earliest_unix_ms: Option<u64>,
    /// The key has changed since it was read, so the step has not removed all that it found.
    is_outdated: bool,
}

/// The outcome of all steps on a key.
struct Found {
    /// How many objects, versions and markers were due.
    due: usize,
    /// See [`Step::earliest_unix_ms`].
    earliest_unix_ms: u64,
}

impl Expirer {
    /// The worker.
    pub(crate) async fn run(self) {
        let mut schedule = Schedule::default();
        loop {
            let mut changes = self.settings.changes();
            let mut pause = POLL_EVERY.get();
            if let Ok(reader) = Reader::new(&self.backend) {
                let settings = self.settings.current().await.unwrap_or_else(|_| self.settings.last_known());
                let policies = settings.policies().map(|(bucket, policy)| (bucket, &policy.undo));
                let policies = Vec::from_iter(policies.filter(|(_, policy)| policy.rules().next().is_some()));
                let shortest = policies.iter().filter_map(|(_, policy)| policy.shortest_age_ms()).min();
                let every = (Duration::from_millis(shortest.unwrap_or(u64::MAX)) / 4)
                    .clamp(ROUND_EVERY_MIN, ROUND_EVERY_MAX.get());
                schedule.on_policies(policies.iter().copied());
                if !policies.is_empty() {
                    self.follow_writes(&reader, &mut schedule).await;
                }
                for (bucket, policy) in policies {
                    if !schedule.is_round_due(bucket, every) {
                        continue;
                    }
                    if let Err(error) = self.expire_bucket(&reader, bucket, policy, &mut schedule).await {
                        schedule.lower(bucket, 0);
                        tracing::warn!(bucket, %error, "expiry is incomplete; the next round repeats it");
                    }
                    schedule.end_round(bucket);
                    Workers::did("ended a round");
                }
                pause = pause.min(every);
            }
            sleep(ROUND_EVERY_MIN).await;
            drop(timeout(pause - ROUND_EVERY_MIN, changes.changed()).await);
        }
    }

    /// Judges the keys that were written since the last call, so that the schedule knows when they are due.
    async fn follow_writes(&self, reader: &Reader, schedule: &mut Schedule) {
        schedule.on_tended(Partition::all().filter(|partition| reader.store.tends(*partition)).collect());
        for _ in 0..FOLLOWED_PAGES_MAX.get() {
            let (next, names) = reader.store.written_since(schedule.position);
            schedule.position = Some(next);
            let Some(mut names) = names else { return schedule.on_gap() };
            if names.is_empty() {
                return;
            }
            let now_unix_ms = self.backend.ambient().unix_ms();
            names.retain(|name| schedule.followed(name.bucket.as_str(), now_unix_ms).is_some());
            let Ok(records) = reader.store.local_records(names).await else { return schedule.on_gap() };
            for key in records.into_iter().filter_map(|(name, record)| Key::of(name, &record)) {
                let bucket = key.name.bucket.as_str();
                let Some(policy) = schedule.followed(bucket, now_unix_ms) else { continue };
                let suggest = Pass { backend: &self.backend, reader, policy, mode: Mode::Suggest };
                let due_unix_ms = suggest.all_steps(&key).await.map_or(0, |found| found.earliest_unix_ms);
                schedule.lower(bucket, due_unix_ms);
            }
        }
    }

    /// Answers `Versions.Expire`. Unfinished uploads come after the keys.
    pub(crate) async fn expire_page(
        &self,
        request: v1::ExpireRequest,
        deadline: Instant,
    ) -> Result<v1::ExpireResponse, Error> {
        let v1::ExpireRequest { bucket, prefix, dry_run, config, ahead_ms, page_token } = request;
        let (mut query, began) = (list_query(&bucket, &prefix, "", "", 0)?, Instant::now());
        check_not_reserved(query.bucket())?;
        let settings = self.settings.read(deadline).await?;
        let policy = &match config {
            _ if !dry_run && (config.is_some() || ahead_ms > 0) => {
                return Err(invalid("other settings or another time need a dry run"));
            }
            Some(config) => parse_bucket_config(&config)?.undo,
            None => settings.policy(&bucket).undo.clone(),
        };
        let (reader, name) = (&Reader::new(&self.backend)?, query.bucket().clone());
        let pass = Pass {
            backend: &self.backend,
            reader,
            policy,
            mode: if dry_run { Mode::DryRun(ahead_ms) } else { Mode::Delete(&settings) },
        };
        let uploads_page = async |mut entries: Vec<Expired>, from| {
            let (found, next) = pass.uploads(&name, &prefix).page(from).await?;
            entries.extend(found);
            let next_page_token = next.map(|next| next.to_token(&bucket, &prefix)).unwrap_or_default();
            Ok(v1::ExpireResponse { entries, next_page_token })
        };
        if let Some(from) = UploadPosition::of_token(&bucket, &prefix, &page_token)? {
            return uploads_page(Vec::new(), from).await;
        }
        let from = (!page_token.is_empty())
            .then(|| Position::of_token(&bucket, &prefix, "", &page_token))
            .transpose()?;
        let (keys, first, next_after) = match from {
            _ if policy.rules().next().is_none() => return Ok(v1::ExpireResponse::default()),
            Some(Position { after, version: Some(VersionId::Numbered { number, .. }) }) => (
                Vec::from_iter(reader.key(&ObjectName::new(&bucket, &after)?, deadline).await?),
                number,
                Some(after),
            ),
            from => {
                query = from.into_iter().fold(query, |query, from| query.continued(from.after));
                let (keys, listing) = reader.keys(query.of(Keys::Versioned), deadline).await?;
                (keys, 0, listing.next_after)
            }
        };
        let (mut entries, mut next) = (Vec::new(), next_after.map(|after| Position { after, version: None }));
        for (index, key) in keys.iter().enumerate() {
            let step = match pass.fresh_step(key, first).await {
                Ok(step) => step,
                // The page first reports what it has deleted, and the next one begins with this key.
                Err(_) if !entries.is_empty() => {
                    next = Some(Position { after: keys[index - 1].name.key.to_string(), version: None });
                    break;
                }
                Err(error) => {
                    return Err(Error {
                        message: format!("{}: {}", key.name, error.message).into(),
                        ..error
                    });
                }
            };
            entries.extend(step.entries);
            if step.next.is_some() || entries.len() >= LIST_LIMIT_MAX || began.elapsed() >= PAGE_TIME {
                let version = step.next.map(|number| VersionId::Numbered { epoch: 1, number });
                next = Some(Position { after: key.name.key.to_string(), version });
                break;
            }
        }
        match next {
            Some(next) => {
                Ok(v1::ExpireResponse { entries, next_page_token: next.to_token(&bucket, &prefix, "") })
            }
            None => uploads_page(entries, UploadPosition::FIRST).await,
        }
    }

    async fn expire_bucket(
        &self,
        reader: &Reader,
        name: &str,
        policy: &UndoPolicy,
        schedule: &mut Schedule,
    ) -> Result<(), Error> {
        let (bucket, mut expired) = (&BucketName::new(name)?, 0);
        let suggest = Pass { backend: &self.backend, reader, policy, mode: Mode::Suggest };
        let own_unix_ms = self.backend.ambient().unix_ms();
        let scans =
            schedule.begin_scan(name, own_unix_ms.max(self.backend.clock(&of_bucket(bucket)).stamp_unix_ms));
        sometimes!(!scans, "a round of expiry skips a bucket in which nothing is due");
        for prefix in outermost(policy.rules().filter(|_| scans).map(|rule| &*rule.prefix)) {
            Workers::did("scanned a bucket");
            let mut after = Some(String::new());
            while let Some(from) = after {
                let (began, mut suspects) = (Instant::now(), Vec::new());
                let keys;
                (keys, after) = reader.store.local_page(bucket, prefix, &from).await?;
                for key in keys.into_iter().filter_map(|(name, record)| Key::of(name, &record)) {
                    let found = suggest.all_steps(&key).await?;
                    schedule.lower(name, found.earliest_unix_ms);
                    suspects.extend((found.due > 0).then_some(key.name));
                }
                self.follow_writes(reader, schedule).await;
                sleep(RESTS * began.elapsed()).await;
                expired += self.expire_keys(reader, bucket, suspects).await?;
            }
        }
        if policy.rules().any(|rule| rule.uploads_after_ms.is_some())
            && reader.store.tends(of_bucket(bucket).partition())
        {
            let mut next = Some(UploadPosition::FIRST);
            while let Some(from @ UploadPosition::After(_)) = next {
                let settings = self.settings.read(soon()).await?;
                let pass =
                    Pass { policy: &settings.policy(name).undo, mode: Mode::Delete(&settings), ..suggest };
                let found;
                (found, next) = pass.uploads(bucket, "").page(from).await?;
                expired += found.len();
            }
        }
        if expired > 0 {
            tracing::info!(%bucket, expired, "expired objects, versions or uploads");
        }
        Ok(())
    }

    /// One key that cannot be reached or has no room must not hold up the others.
    async fn expire_keys(
        &self,
        reader: &Reader,
        bucket: &BucketName,
        names: Vec<ObjectName>,
    ) -> Result<usize, Error> {
        let mut expired = 0;
        for names in names.chunks(16 * KEYS_AT_ONCE) {
            let settings = self.settings.read(soon()).await?;
            let pass = &Pass {
                backend: &self.backend,
                reader,
                policy: &settings.policy(bucket.as_str()).undo,
                mode: Mode::Delete(&settings),
            };
            let expire = |name: ObjectName| async move {
                let done = async {
                    Ok::<_, Error>(match reader.key(&name, soon()).await? {
                        Some(key) => pass.all_steps(&key).await?.due,
                        None => 0,
                    })
                };
                done.await
                    .inspect_err(
                        |error| tracing::debug!(%name, %error, "a key is left for the next round of expiry"),
                    )
                    .unwrap_or(0)
            };
            expired += stream::iter(names.to_vec())
                .map(expire)
                .buffer_unordered(KEYS_AT_ONCE)
                .fold(0, async |sum, some| sum + some)
                .await;
        }
        Ok(expired)
    }
}

impl Pass<'_> {
    /// A suggestion ends at the first find.
    async fn all_steps(&self, key: &Key) -> Result<Found, Error> {
        let mut step = self.step(key, 0).await?;
        let mut found =
            Found { due: step.entries.len(), earliest_unix_ms: step.earliest_unix_ms.unwrap_or(u64::MAX) };
        while let Some(first) = step.next.filter(|_| !matches!(self.mode, Mode::Suggest) || found.due == 0) {
            let again = if matches!(self.mode, Mode::Suggest) {
                Some(key.clone())
            } else {
                self.reader.key(&key.name, soon()).await?
            };
            let Some(key) = again else { break };
            step = self.step(&key, first).await?;
            found.due += step.entries.len();
            found.earliest_unix_ms = found.earliest_unix_ms.min(step.earliest_unix_ms.unwrap_or(u64::MAX));
        }
        Ok(found)
    }

    /// A step that is repeated if it loses a race, as with the background scan of the same key.
    async fn fresh_step(&self, key: &Key, first: u64) -> Result<Step, Error> {
        let mut step = self.step(key, first).await?;
        for _ in 0..RACES_MAX {
            if !step.is_outdated {
                return Ok(step);
            }
            let Some(key) = self.reader.key(&key.name, soon()).await? else { return Ok(step) };
            step = self.step(&key, first).await?;
        }
        let busy = Error::new(Code::Unavailable, "other writers keep changing this key: repeat the command");
        if step.is_outdated { Err(busy) } else { Ok(step) }
    }

    /// Judges a key's versions from the number `first` on, and removes those that are due.
    async fn step(&self, key: &Key, first: u64) -> Result<Step, Error> {
        let step = self.judge(key, first).await?;
        let Mode::Delete(settings) = self.mode else { return Ok(step) };
        let policy = &settings.write_policy(&key.name, None);
        let trim = (!step.numbers.is_empty())
            .then(|| Change::Trim { seen: key.versions.revision, numbers: step.numbers.clone() });
        let removed = async {
            if let Some(trim) = trim {
                sometimes!("versions are found to have expired");
                self.backend
                    .change(&key.name, (None, false), Condition::Always, trim, policy, soon())
                    .await?;
            }
            if step.deletes_object {
                sometimes!("an object is found to have expired");
                let condition = Condition::IfVersion(key.current.version);
                self.backend.delete(&key.name, (None, false), condition, (policy, false), soon()).await?;
            }
            Ok(())
        };
        match removed.await {
            Err(Error { code: Code::ConditionFailed(_), .. }) => {
                Ok(Step { is_outdated: true, ..Step::default() })
            }
            removed => removed.map(|()| step),
        }
    }

    async fn judge(&self, key: &Key, first: u64) -> Result<Step, Error> {
        let (text, clock, kept) = (key.name.key.as_str(), self.clock(&key.name), &key.versions.kept);
        let (mut step, rest) = (Step::default(), kept.without(&kept.below(first)));
        let mut older: Option<(Entry, u64)> = None;
        for (at, number) in (0..).zip(rest.iter().chain([key.current.number])) {
            let newer = rest.len().saturating_sub(at + 1);
            // Even with the oldest time, no rule takes this version or a newer one.
            if older.is_none() && self.policy.version_due(text, None, UNIX_MS_MIN, newer).is_none() {
                break;
            }
            let Some(successor) = self.entry(key, number).await? else {
                // The own replica may yet receive this version, without a write of its key.
                step.may_be_due_at(0);
                continue;
            };
            let since_unix_ms = successor.object.modified_unix_ms;
            if let Some((entry, newer)) = older.replace((successor, newer)) {
                let due = |object, since_unix_ms| self.policy.version_due(text, object, since_unix_ms, newer);
                let Some(soonest) = due(None, since_unix_ms.max(UNIX_MS_MIN)) else { break };
                if !soonest.has_come(clock) {
                    step.may_be_due_at(soonest.unix_ms);
                    break;
                }
                let due =
                    due(Some(&entry.object), since_unix_ms).inspect(|due| step.may_be_due_at(due.unix_ms));
                let is_free = entry.lock().allows_removal(clock.past_unix_ms, false);
                if let Some(due) = due.filter(|due| is_free && due.has_come(clock)) {
                    step.add(key, &entry, due);
                }
                if at >= STEP_VERSIONS.get() as u64 && number != key.current.number {
                    return Ok(Step { next: Some(number), ..step });
                }
            }
        }
        let due = match key.current.is_marker() {
            true => self.policy.marker_due(text, &key.current.object).filter(|_| step.numbers == *kept),
            false => self.policy.object_due(text, &key.current.object),
        };
        let due = due.inspect(|due| step.may_be_due_at(due.unix_ms));
        due.filter(|due| due.has_come(clock)).into_iter().for_each(|due| step.add(key, &key.current, due));
        Ok(step)
    }

    fn uploads<'p>(&'p self, bucket: &'p BucketName, scope: &'p str) -> UploadExpiry<'p> {
        UploadExpiry {
            uploads: UnfinishedUploads::new(self.backend.clone()),
            bucket,
            scope,
            policy: self.policy,
            clock: self.clock(&of_bucket(bucket)),
            dry_run: !matches!(self.mode, Mode::Delete(_)),
        }
    }

    async fn entry(&self, key: &Key, number: u64) -> Result<Option<Entry>, Error> {
        match self.mode {
            Mode::Suggest => self.reader.local_entry(key, number).await,
            Mode::DryRun(_) | Mode::Delete(_) => Ok(self
                .reader
                .entry(key, number, false, soon())
                .await?
                .entry()
                // The id `null` may have passed to a newer version.
                .filter(|entry| entry.number == number)
                .map(|entry| Entry { is_current: number == key.current.number, ..entry })),
        }
    }

    fn clock(&self, name: &ObjectName) -> Clock {
        let (clock, ahead_ms) =
            (self.backend.clock(name), if let Mode::DryRun(ms) = self.mode { ms } else { 0 });
        Clock { past_unix_ms: clock.past_unix_ms.saturating_add(ahead_ms), ..clock }
    }
}

impl Step {
    fn may_be_due_at(&mut self, unix_ms: u64) {
        self.earliest_unix_ms = Some(self.earliest_unix_ms.map_or(unix_ms, |earliest| earliest.min(unix_ms)));
    }

    fn add(&mut self, key: &Key, entry: &Entry, due: Due<'_>) {
        let kind = if entry.is_marker() {
            "marker"
        } else if entry.is_current {
            "object"
        } else {
            "version"
        };
        if kind == "object" {
            self.deletes_object = true;
        } else {
            self.numbers.push(entry.number);
        }
        let (key, id, rule) = (key.name.key.to_string(), entry.id().to_string(), due.rule.to_owned());
        self.entries.push(Expired { key, kind: kind.to_owned(), id, size: entry.object.size, rule });
    }
}

/// Without those that lie within another.
fn outermost<'a>(prefixes: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut prefixes = Vec::from_iter(BTreeSet::from_iter(prefixes));
    prefixes.dedup_by(|inner, outer| inner.starts_with(*outer));
    prefixes
}
