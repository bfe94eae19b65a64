//! Restores the versions of one key, with the mirror's planner and writer. It removes none.

use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast::{Client, Code, VersionInfo};
use holdfast_core::attribute::Attribute;
use holdfast_core::head::Head;
use holdfast_core::mirror::{Likeness, Removals, Step, plan};
use holdfast_core::versions::{Lock, Retention, VersionId};
use node_mirror::{Item, Place, write_version};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::archive::Archive;
use crate::bucket_settings::Imported;
use crate::error::Error;
use crate::manifest::Entry;
use crate::progress::Meter;
use crate::restore::RestoreOptions;
use crate::window::{Window, is_small};

pub(crate) enum Outcome {
    Restored,
    Unchanged,
    /// The cluster has a later version, which stays.
    Newer,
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
}

/// How an entry is written.
#[derive(Clone, Copy, PartialEq)]
enum Write {
    /// With its own id, as the next version of the saved history.
    Continuing,
    /// As an ordinary put.
    OnTop,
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
        let current =
            there.last().filter(|top| !top.delete_marker).map(|top| Entry::of(&saved[0].bucket, top.clone()));
        let own_ids = Vec::from_iter(there.iter().map(|version| id_of(&version.version_id)));
        let saved_ids = Vec::from_iter(saved.iter().map(|entry| Some(id_of(entry.id()))));
        let source = Vec::from_iter(saved.iter().map(|entry| self.item(entry)));
        let mut target = Vec::from_iter(there.into_iter().map(Item::listed));
        let likeness = |from: usize, at: usize| source[from].likeness(&target[at]);
        let mut outcomes = Vec::from_iter((0..saved.len()).map(|from| {
            let at = own_ids.iter().position(|id| Some(*id) == saved_ids[from]);
            if at.is_some_and(|at| likeness(from, at) != Likeness::Other) {
                Outcome::Unchanged
            } else {
                Outcome::Newer
            }
        }));
        let has_history = saved.len() > 1 || saved[0].version_id.is_some();
        let steps =
            if has_history { plan(&saved_ids, &own_ids, likeness, Removals::Off) } else { Vec::new() };
        for step in steps {
            let Step::Append { from } = step else { unreachable!("a plan without removals only appends") };
            outcomes[from] = self.put(&saved[from], Write::Continuing, &mut target).await?;
            if matches!(outcomes[from], Outcome::Newer) {
                break;
            }
        }
        if let Some((newest, outcome @ (Outcome::Newer | Outcome::Unchanged))) =
            saved.last().zip(outcomes.last_mut())
            && !newest.is_marker()
        {
            *outcome = match &current {
                Some(current) if is_same(current, newest) => Outcome::Unchanged,
                Some(current) if !self.replaces(newest, current) => Outcome::Newer,
                _ => self.put(newest, Write::OnTop, &mut target).await?,
            };
        }
        Ok(outcomes.into_iter().zip(saved).collect())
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
        Ok(match stored {
            Ok(()) => Outcome::Restored,
            Err(Error::Cluster(error)) => match error.code() {
                Code::ConditionFailed(_) => Outcome::Newer,
                Code::Invalid | Code::TooLarge(_) | Code::Forbidden | Code::QuotaExceeded => {
                    Outcome::Failed(error.to_string())
                }
                _ => return Err(error.into()),
            },
            Err(error) => Outcome::Failed(error.to_string()),
        })
    }

    async fn upload(&self, entry: &Entry, write: Write, versions: &[Item]) -> Result<Item, Error> {
        let _memory = self.window.admit(entry.size).await;
        let place = |resumes| Place { versions, replaces: write == Write::OnTop, resumes };
        match self.send(entry, place(true)).await {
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
            let now_unix_ms = self.settings.unix_ms + self.began.elapsed().as_millis() as u64;
            lock.retention =
                Some(Retention::new(default.mode, now_unix_ms.saturating_add(default.duration_ms)));
            lock.set(&mut headers);
        }
        let head =
            Head { content_type: entry.content_type.clone(), metadata: entry.metadata.clone(), headers };
        Item::saved(id_of(entry.id()), head, entry.size, entry.blake3.into(), entry.modified_unix_ms)
    }
}

fn id_of(text: &str) -> VersionId {
    text.parse().unwrap_or_default()
}

/// Whether only their times differ, or a default retention that an earlier restore has added.
fn is_same(current: &Entry, entry: &Entry) -> bool {
    let mut attributes = current.attributes.clone();
    attributes.retain(|name, _| name != Attribute::RETENTION.name || entry.attributes.contains_key(name));
    (current.blake3, &current.content_type, &current.metadata, &current.headers, &attributes)
        == (entry.blake3, &entry.content_type, &entry.metadata, &entry.headers, &entry.attributes)
}
