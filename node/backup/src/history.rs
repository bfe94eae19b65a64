//! Restores the versions of one key, with the mirror's planner and writer. It removes none, and hides no current object.

use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast::{Client, Code, LockChange, VersionInfo};
use holdfast_core::attribute::Attribute;
use holdfast_core::head::Head;
use holdfast_core::mirror::{Likeness, Removals, Step, plan, take_hiding};
use holdfast_core::versions::{Lock, Retention, VersionId};
use node_mirror::{Item, Place, write_version};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::archive::Archive;
use crate::bucket_settings::Imported;
use crate::edits::{differences, lacking_lock};
use crate::error::Error;
use crate::exposure::Exposure;
use crate::manifest::Entry;
use crate::progress::Meter;
use crate::restore::RestoreOptions;
use crate::unfinished::Unfinished;
use crate::unreadable::Prober;
use crate::window::{Window, is_small};

pub(crate) enum Outcome {
    Restored,
    /// The cluster had its bytes as the current object, but could not read them.
    Repaired,
    /// The cluster had the version, and has got its saved lock.
    Locked,
    Unchanged,
    /// The cluster has a later version, which stays.
    Newer,
    /// The cluster has the version with these [`differences`], which stay.
    Edited(Vec<&'static str>),
    /// It is a delete marker that would hide the cluster's object, or was deleted by such a marker.
    Undeleted,
    /// It or another version of its key was private, and anybody could read that now.
    Withheld,
    Failed(String),
}

pub(crate) struct Histories<'a> {
    pub(crate) client: &'a Client,
    pub(crate) archive: &'a dyn Archive,
    pub(crate) options: &'a RestoreOptions,
    pub(crate) meter: &'a Meter<'a>,
    pub(crate) window: Window,
    /// Only a wrong clock can have given an entry a later date.
    pub(crate) dated_unix_ms_max: u64,
    /// The settings that are imported after the objects, and when they were rehearsed.
    pub(crate) settings: &'a Imported,
    pub(crate) began: Instant,
    pub(crate) exposure: Exposure,
    pub(crate) unfinished: Unfinished,
    pub(crate) prober: Prober<'a>,
}

/// How an entry is written.
#[derive(Clone, Copy, PartialEq)]
enum Write {
    /// With its own id, as the next version of the saved history.
    Continuing,
    /// As an ordinary put.
    OnTop,
    /// The same, in place of an unreadable object. It resumes no upload, which might bring the corrupt file back.
    Repair,
}

impl Histories<'_> {
    /// `saved` and `there` are the key's versions in the backup and in the cluster, the newest first. Versions can only be
    /// added on top. So the history is restored as far as it continues the cluster's, and otherwise only its newest object.
    pub(crate) async fn restore(
        &self,
        mut saved: Vec<Entry>,
        mut there: Vec<VersionInfo>,
    ) -> Result<Vec<(Outcome, Entry)>, Error> {
        saved.reverse();
        there.reverse();
        let mut outcomes = Vec::new();
        for entry in &saved {
            outcomes.push(self.compare(entry, &mut there).await?);
        }
        let newest = saved.last().expect("a key has an entry");
        let current = there.last().filter(|top| !top.delete_marker);
        let current = current.map(|top| Entry::of(&newest.bucket, top.clone()));
        let mut target = Vec::from_iter(there.iter().cloned().map(Item::listed));
        if saved.len() > 1 || newest.version_id.is_some() {
            self.continue_history(&saved, &mut target, &mut outcomes).await?;
        }
        let outcome = outcomes.last_mut().expect("each entry has one");
        match (&current, &*outcome) {
            _ if newest.is_marker() => {}
            (_, Outcome::Restored | Outcome::Withheld | Outcome::Failed(_)) => {}
            (Some(current), Outcome::Locked) if is_same(current, newest) => {}
            (Some(current), _) if is_same(current, newest) => *outcome = Outcome::Unchanged,
            (Some(current), Outcome::Edited(_)) if !self.replaces(newest, current) => {}
            (Some(current), _) if !self.replaces(newest, current) => *outcome = Outcome::Newer,
            _ if self.exposure.would_publish(newest) => *outcome = Outcome::Withheld,
            _ => *outcome = self.put(newest, Write::OnTop, &mut target).await?,
        }
        self.repair(&saved, &there, &mut target, &mut outcomes).await?;
        Ok(outcomes.into_iter().zip(saved).collect())
    }

    /// Writes the current object again if it is unreadable and the backup has its bytes. It keeps the cluster's metadata, ACL and
    /// lock. An unreadable old version fails, since none can be replaced.
    async fn repair(
        &self,
        saved: &[Entry],
        there: &[VersionInfo],
        target: &mut Vec<Item>,
        outcomes: &mut [Outcome],
    ) -> Result<(), Error> {
        let bucket = &saved[0].bucket;
        let is_covered = outcomes.iter().any(|outcome| matches!(outcome, Outcome::Restored));
        let current = there.last().filter(|top| !top.delete_marker && !is_covered);
        let has_bytes_of =
            |entry: &Entry, copy: &VersionInfo| !entry.is_marker() && entry.blake3 == copy.info.hash;
        let of_current = current.and_then(|top| saved.iter().rposition(|entry| has_bytes_of(entry, top)));
        for (at, entry) in saved.iter().enumerate() {
            if let Some(top) = current.filter(|_| of_current == Some(at)) {
                if self.prober.is_unreadable(bucket, top, &self.window).await? {
                    outcomes[at] =
                        match self.put(&Entry::of(bucket, top.clone()), Write::Repair, target).await? {
                            Outcome::Restored => Outcome::Repaired,
                            other => other,
                        };
                }
                continue;
            }
            let is_copy = |copy: &&VersionInfo| copy.version_id == entry.id() && has_bytes_of(entry, copy);
            if let Some(copy) = there.iter().find(is_copy)
                && matches!(outcomes[at], Outcome::Unchanged | Outcome::Locked | Outcome::Edited(_))
                && self.prober.is_unreadable(bucket, copy, &self.window).await?
            {
                let why = "this old version is unreadable in the cluster, and a restore cannot replace it: restore it into a new \
                           cluster to get its bytes";
                outcomes[at] = Outcome::Failed(why.to_owned());
            }
        }
        Ok(())
    }

    /// What becomes of an entry unless it is written. With `overwrite`, its version in `there` gets the lock that it lacks.
    async fn compare(&self, entry: &Entry, there: &mut [VersionInfo]) -> Result<Outcome, Error> {
        let is_copy = |version: &&mut VersionInfo| {
            id_of(&version.version_id) == id_of(entry.id())
                && self.item(entry).likeness(&Item::listed((*version).clone())) != Likeness::Other
        };
        let Some(copy) = there.iter_mut().find(is_copy) else { return Ok(Outcome::Newer) };
        let lacking = lacking_lock(&copy.info.headers, &entry.attributes, self.now_unix_ms());
        let lacking = lacking.filter(|_| self.options.overwrite);
        if let Some(lock) = lacking
            && let Err(error) = self.add_lock(&entry.bucket, copy, lock).await
        {
            return refused(error);
        }
        let edits = differences(&copy.info.headers, &entry.attributes);
        Ok(match lacking {
            _ if !edits.is_empty() => Outcome::Edited(edits),
            Some(_) => Outcome::Locked,
            None => Outcome::Unchanged,
        })
    }

    async fn add_lock(
        &self,
        bucket: &str,
        copy: &mut VersionInfo,
        lock: Lock,
    ) -> Result<(), holdfast::Error> {
        if !self.options.dry_run {
            let mut change = LockChange::default();
            change.version_id = Some(copy.version_id.clone());
            change.retention = lock.retention.map(Some);
            change.legal_hold = lock.legal_hold;
            let locked = self.client.set_lock(bucket, &copy.info.key, change, Default::default()).await?;
            copy.info.version = locked.info.version;
        }
        let before = Lock::of(&copy.info.headers);
        let after = Lock {
            retention: lock.retention.or(before.retention),
            legal_hold: lock.legal_hold.or(before.legal_hold),
        };
        after.set(&mut copy.info.headers);
        Ok(())
    }

    /// Adds the saved versions that follow the newest one of `target`.
    async fn continue_history(
        &self,
        saved: &[Entry],
        target: &mut Vec<Item>,
        outcomes: &mut [Outcome],
    ) -> Result<(), Error> {
        let newest = saved.last().expect("a key has an entry");
        let source = Vec::from_iter(saved.iter().map(|entry| self.item(entry)));
        let saved_ids = Vec::from_iter(saved.iter().map(|entry| Some(id_of(entry.id()))));
        let own_ids = Vec::from_iter(target.iter().map(Item::id));
        let likeness = |from: usize, at: usize| source[from].likeness(&target[at]);
        let steps = plan(&saved_ids, &own_ids, likeness, Removals::Off);
        let mut appended = Vec::from_iter(steps.into_iter().map(|step| match step {
            Step::Append { from } => from,
            _ => unreachable!("a plan without removals only appends"),
        }));
        let was_begun = self.unfinished.was_begun(newest);
        if target.last().is_some_and(Item::is_current) && !was_begun {
            for from in take_hiding(&mut appended, |from| saved[from].is_marker()) {
                outcomes[from] = Outcome::Undeleted;
            }
        }
        // A part of the history would make a deleted or replaced object current.
        if appended.iter().any(|from| !saved[*from].is_marker() && self.exposure.would_publish(&saved[*from]))
        {
            for from in appended {
                outcomes[from] = Outcome::Withheld;
            }
            return Ok(());
        }
        let covers_object = appended.iter().skip(1).any(|from| saved[*from].is_marker());
        let is_recorded = (was_begun || covers_object) && !self.options.dry_run;
        if is_recorded && !was_begun {
            self.unfinished.begin(newest).await?;
        }
        for from in appended {
            outcomes[from] = self.put(&saved[from], Write::Continuing, target).await?;
            if matches!(outcomes[from], Outcome::Newer) {
                break;
            }
        }
        if is_recorded && !outcomes.iter().any(|outcome| matches!(outcome, Outcome::Failed(_))) {
            self.unfinished.finish(newest).await?;
        }
        Ok(())
    }

    fn replaces(&self, entry: &Entry, current: &Entry) -> bool {
        let is_later = current.modified_unix_ms < entry.modified_unix_ms
            && entry.modified_unix_ms <= self.dated_unix_ms_max;
        self.options.overwrite || is_later
    }

    /// Adds the copy to `versions`. A write since their listing stays.
    async fn put(&self, entry: &Entry, write: Write, versions: &mut Vec<Item>) -> Result<Outcome, Error> {
        let stored = match self.options.dry_run {
            true => self.archive.body(entry).map(drop),
            false => Box::pin(self.upload(entry, write, versions)).await.map(|copy| versions.push(copy)),
        };
        match stored {
            Ok(()) => Ok(Outcome::Restored),
            Err(Error::Cluster(error)) => refused(error),
            Err(error) => Ok(Outcome::Failed(error.to_string())),
        }
    }

    async fn upload(&self, entry: &Entry, write: Write, versions: &[Item]) -> Result<Item, Error> {
        let _memory = self.window.admit(entry.size).await;
        let place = |resumes| Place { versions, replaces: write != Write::Continuing, resumes };
        match self.send(entry, place(write != Write::Repair)).await {
            // The upload that it resumed may be the cause.
            Err(Error::Cluster(error))
                if !is_small(entry.size)
                    && matches!(error.code(), Code::Invalid | Code::ChecksumMismatch | Code::Integrity) =>
            {
                self.send(entry, place(false)).await
            }
            sent => sent,
        }
    }

    async fn send(&self, entry: &Entry, place: Place<'_>) -> Result<Item, Error> {
        let (counter, mut counted) = mpsc::unbounded_channel();
        let body = self.archive.body(entry)?.inspect_ok(move |piece| _ = counter.send(piece.len())).boxed();
        let shown = async {
            while let Some(bytes) = counted.recv().await {
                self.meter.on_bytes(bytes);
            }
        };
        tokio::join!(write_version(self.client, entry.order(), self.item(entry), body, place), shown).0
    }

    /// The nodes apply a default retention only once they have the settings, which come last.
    fn item(&self, entry: &Entry) -> Item {
        let mut headers = entry.headers.clone();
        headers.extend(entry.attributes.clone());
        let mut lock = Lock::of(&headers);
        if let Some(default) = self.settings.new_retentions.get(&entry.bucket)
            && lock.retention.is_none()
            && !entry.is_marker()
        {
            let until_unix_ms = self.now_unix_ms().saturating_add(default.duration_ms);
            lock.retention = Some(Retention::new(default.mode, until_unix_ms));
            lock.set(&mut headers);
        }
        let head =
            Head { content_type: entry.content_type.clone(), metadata: entry.metadata.clone(), headers };
        Item::saved(id_of(entry.id()), head, entry.size, entry.blake3.into(), entry.modified_unix_ms)
    }

    /// By the cluster's clock.
    fn now_unix_ms(&self) -> u64 {
        self.settings.unix_ms + self.began.elapsed().as_millis() as u64
    }
}

/// The outcome of an entry whose write has failed. Errors if the failure concerns the whole run.
fn refused(error: holdfast::Error) -> Result<Outcome, Error> {
    match error.code() {
        Code::ConditionFailed(_) => Ok(Outcome::Newer),
        Code::Invalid | Code::TooLarge(_) | Code::Forbidden | Code::QuotaExceeded => {
            Ok(Outcome::Failed(error.to_string()))
        }
        _ => Err(error.into()),
    }
}

fn id_of(text: &str) -> VersionId {
    text.parse().unwrap_or_default()
}

/// Whether only their times differ, or a default retention that an earlier restore has added.
fn is_same(current: &Entry, entry: &Entry) -> bool {
    let fixed = |entry: &Entry| {
        let mut attributes = entry.attributes.clone();
        attributes.retain(|name, _| Attribute::EDITABLE.iter().all(|editable| editable.name != name));
        attributes
    };
    (current.blake3, &current.content_type, &current.metadata, &current.headers)
        == (entry.blake3, &entry.content_type, &entry.metadata, &entry.headers)
        && fixed(current) == fixed(entry)
        && differences(&current.attributes, &entry.attributes).is_empty()
}
