//! Puts a generation's objects into a cluster, and then its settings: a bucket's limits may have been tightened since its
//! objects were written.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::SystemTime;

use futures_util::{TryStreamExt as _, stream};
use holdfast::{Client, Code, Condition, ImportOptions, ImportedSetting, Version, VersionInfo};
use holdfast_core::access::BucketPolicy;
use holdfast_core::attribute::Attribute;
use holdfast_core::head::Head;
use holdfast_core::record::Object;
use holdfast_core::versions::SKEW_MS_MAX;

use crate::bodies::Bodies;
use crate::bucket_settings::{self, ParseConfig};
use crate::error::Error;
use crate::folder::{Folder, unix_ms};
use crate::generation::Generation;
use crate::listing::Listing;
use crate::manifest::{Entry, NULL};
use crate::progress::{Meter, Observer};
use crate::scope::Scope;
use crate::uploader::Uploader;
use crate::window::{OBJECTS_MAX, Window};

/// What to restore, and how.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The part of the generation.
    pub scope: Scope,
    /// Also replace newer objects, and bucket settings that differ.
    pub overwrite: bool,
    /// Also with settings that widen access or delete sooner.
    pub loosen_settings: bool,
    /// Also its grants, including those that were revoked since.
    pub grants: bool,
    /// Change nothing.
    pub dry_run: bool,
}

/// What a restore has done, or would do.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Restored {
    /// Objects that it has written.
    pub restored: u64,
    /// The sum of their sizes.
    pub restored_bytes: u64,
    /// Objects that the cluster had as they are in the backup.
    pub unchanged: u64,
    /// Objects that it has left alone, because the cluster has a later version.
    pub newer: u64,
    /// Objects that are damaged in the backup, or that the cluster has refused.
    pub failed: u64,
    /// Each bucket, issuer and access key.
    pub settings: Vec<ImportedSetting>,
    /// By the name of such an item: how the backup's settings differ from those that the cluster had.
    pub changes: BTreeMap<String, Vec<String>>,
    /// Restored objects that an expiry rule deletes at once.
    pub expiring: u64,
    /// The grants that it has added, with their buckets.
    pub grants: Vec<(String, holdfast::Grant)>,
}

enum Outcome {
    Restored,
    Unchanged,
    Newer,
    Failed(String),
}

/// Restores a generation of `folder`. It turns on [`Client::use_attributes`].
pub async fn restore(
    client: &Client,
    folder: &Folder,
    generation: &Generation,
    options: &RestoreOptions,
    parse: ParseConfig,
    observer: &dyn Observer,
) -> Result<Restored, Error> {
    let (summary, settings) = (&generation.summary, generation.settings_to_restore(folder, observer)?);
    generation.check_manifest()?;
    let grants = if options.grants { generation.grants()? } else { None };
    let scope = if options.scope.covers(&summary.scope) { &summary.scope } else { &options.scope };
    client.use_attributes();
    let mut import = ImportOptions::default();
    // The settings are the whole bucket's, so a restore of one folder replaces none.
    (import.bucket, import.overwrite) =
        (scope.parts().0.to_owned(), options.overwrite && scope.parts().1.is_empty());
    import.dry_run = true;
    let reused = bucket_settings::reused(client, &settings, generation).await?;
    let mut imported =
        bucket_settings::import(client, &settings, &import, options.loosen_settings, &reused, parse).await?;
    imported.settings.warnings.iter().for_each(|warning| observer.on_warning(warning));
    if summary.failed > 0 {
        observer.on_warning(&format!(
            "the generation lacks {} objects that its backup could not read",
            summary.failed
        ));
    }
    let meter = Meter::new(observer, (*scope == summary.scope).then_some(summary.objects));
    let uploader = Uploader { client, bodies: Bodies::of(folder), meter: &meter, window: Window::new() };
    let dated_unix_ms_max = summary.finished_unix_ms.min(unix_ms(SystemTime::now())) + SKEW_MS_MAX;
    let restorer = Restorer {
        dated_unix_ms_max,
        client,
        uploader,
        options,
        meter: &meter,
        policies: &imported.policies,
    };
    let mut done = restorer.restore_all(generation, scope).await?;
    if done.restored + done.unchanged + done.newer + done.failed == 0 && !options.scope.as_str().is_empty() {
        let hint = Generation::newest_with(folder, scope)
            .map(|name| format!(": --generation {name} has some"))
            .unwrap_or_default();
        return Err(Error::Usage(format!(
            "generation {} has no objects under {}{hint}",
            generation.name,
            scope.as_str()
        )));
    }
    if !options.dry_run {
        import.dry_run = false;
        imported =
            bucket_settings::import(client, &settings, &import, options.loosen_settings, &reused, parse)
                .await?;
    }
    if let Some(path) = grants {
        let foreign = bucket_settings::recreated(client, &settings, &imported.settings.items).await?;
        for bucket in &foreign {
            observer.on_warning(&format!(
                "bucket {bucket} was created anew with other settings, so it gets no grants"
            ));
        }
        done.grants =
            crate::grants::restore(client, &path, scope, &[reused, foreign].concat(), options.dry_run)
                .await?;
    } else if summary.grants > 0 {
        observer.on_warning("the generation's grants are left out: --grants restores them, including any that were revoked since");
    }
    if done.expiring > 0 {
        observer.on_warning(&format!("{} of these objects are past an expiry rule, which deletes them at once: change the rule with `holdfast bucket set`, then restore them", done.expiring));
    }
    (done.settings, done.changes) = (imported.settings.items, imported.changes);
    Ok(done)
}

struct Restorer<'a> {
    dated_unix_ms_max: u64,
    client: &'a Client,
    uploader: Uploader<'a>,
    options: &'a RestoreOptions,
    meter: &'a Meter<'a>,
    policies: &'a BTreeMap<String, BucketPolicy>,
}

impl Restorer<'_> {
    async fn restore_all(&self, generation: &Generation, scope: &Scope) -> Result<Restored, Error> {
        let is_wanted = |entry: &Result<Entry, Error>| {
            entry.as_ref().ok().is_none_or(|entry| scope.contains(&entry.bucket, &entry.key))
        };
        let entries = generation.entries()?.filter(is_wanted).peekable();
        let paired = stream::try_unfold((entries, None::<Listing>), async |(mut entries, listing)| {
            let Some(entry) = entries.next().transpose()? else { return Ok(None) };
            let mut listing = match listing.filter(|listing| listing.bucket == entry.bucket) {
                Some(listing) => listing,
                None => Listing::begin(self.client, &entry.bucket, scope.parts().1),
            };
            let (there, mut saved) = (listing.seek(&entry.key).await?, vec![entry]);
            while let Some(older) =
                entries.next_if(|next| next.as_ref().is_ok_and(|next| next.order() == saved[0].order()))
            {
                saved.push(older?);
            }
            Ok::<_, Error>(Some(((saved, there), (entries, Some(listing)))))
        });
        let keys =
            paired.map_ok(|(saved, there)| self.restore_key(saved, there)).try_buffer_unordered(OBJECTS_MAX);
        let outcomes = keys.map_ok(|done| stream::iter(done.into_iter().map(Ok::<_, Error>))).try_flatten();
        let (mut outcomes, mut done) = (pin!(outcomes), Restored::default());
        let observer = self.meter.observer;
        while let Some((outcome, entry)) = outcomes.try_next().await? {
            match outcome {
                Outcome::Restored => {
                    (done.restored, done.restored_bytes) =
                        (done.restored + 1, done.restored_bytes + entry.size);
                    done.expiring += u64::from(self.is_expired(&entry));
                    if self.options.dry_run {
                        observer.on_planned(&entry.name());
                    }
                }
                Outcome::Unchanged => done.unchanged += 1,
                Outcome::Newer => {
                    done.newer += 1;
                    observer.on_warning(&match entry.version_id {
                        None => format!("{} is newer in the cluster, and stays", entry.name()),
                        Some(_) => {
                            format!("{} is left out: the key has later versions in the cluster", entry.name())
                        }
                    });
                }
                Outcome::Failed(why) => {
                    done.failed += 1;
                    observer.on_failure(&format!("{}: {why}", entry.name()));
                }
            }
            self.meter.on_object();
        }
        Ok(done)
    }

    fn is_expired(&self, entry: &Entry) -> bool {
        let head = Head { headers: entry.attributes.clone(), ..Head::default() };
        let object = Object::new(head, entry.size, entry.blake3.into(), entry.modified_unix_ms);
        let due =
            self.policies.get(&entry.bucket).and_then(|policy| policy.undo.object_due(&entry.key, &object));
        !entry.is_marker() && due.is_some_and(|due| due.unix_ms <= unix_ms(SystemTime::now()))
    }

    /// `saved` and `there` are the key's versions in the backup and in the cluster, the newest first. Versions can only be
    /// added on top. So the history is restored as far as it continues the cluster's, and otherwise only its newest object.
    async fn restore_key(
        &self,
        mut saved: Vec<Entry>,
        there: Vec<VersionInfo>,
    ) -> Result<Vec<(Outcome, Entry)>, Error> {
        let (bucket, has_history) =
            (saved[0].bucket.clone(), saved.len() > 1 || saved[0].version_id.is_some());
        let ids: BTreeSet<_> = there.iter().map(|version| version.version_id.clone()).collect();
        let current =
            there.into_iter().next().map(|version| (version.info.version, Entry::of(&bucket, version)));
        let missing = match &current {
            _ if !has_history => 0,
            None => saved.len(),
            Some((_, current)) => saved.iter().position(|entry| is_same_version(current, entry)).unwrap_or(0),
        };
        let current = current.filter(|(_, current)| !current.is_marker());
        let mut condition =
            current.as_ref().map_or(Condition::IfAbsent, |(version, _)| Condition::IfVersion(*version));
        let (mut done, mut continues) = (Vec::new(), missing > 0);
        while let Some(entry) = saved.pop() {
            let outcome = if continues && saved.len() < missing {
                let (outcome, version) = self.put(&entry, true, condition).await?;
                condition = version.map_or(condition, |version| {
                    if entry.is_marker() { Condition::IfAbsent } else { Condition::IfVersion(version) }
                });
                continues = !matches!(outcome, Outcome::Newer);
                outcome
            } else {
                Outcome::Newer
            };
            let outcome = match outcome {
                Outcome::Newer if saved.is_empty() && !entry.is_marker() => {
                    self.restore_newest(&entry, current.as_ref()).await?
                }
                Outcome::Newer if ids.contains(entry.id()) => Outcome::Unchanged,
                outcome => outcome,
            };
            done.push((outcome, entry));
        }
        Ok(done)
    }

    async fn restore_newest(
        &self,
        entry: &Entry,
        current: Option<&(Version, Entry)>,
    ) -> Result<Outcome, Error> {
        // A wrong clock has dated it, so nothing shows that it is the later one.
        let is_undated = entry.modified_unix_ms > self.dated_unix_ms_max;
        let condition = match current {
            Some((_, current)) if is_same(current, entry) => return Ok(Outcome::Unchanged),
            _ if self.options.overwrite => Condition::Always,
            Some((_, current)) if is_undated || current.modified_unix_ms >= entry.modified_unix_ms => {
                return Ok(Outcome::Newer);
            }
            // So that a write since the listing stays too.
            Some((version, _)) => Condition::IfVersion(*version),
            None => Condition::IfAbsent,
        };
        Ok(self.put(entry, false, condition).await?.0)
    }

    /// With the key's new version, if it has written one.
    async fn put(
        &self,
        entry: &Entry,
        keeps_id: bool,
        condition: Condition,
    ) -> Result<(Outcome, Option<Version>), Error> {
        let stored = match self.uploader.bodies.check_size(entry) {
            Ok(()) if !self.options.dry_run => {
                Box::pin(self.uploader.put(entry, keeps_id, condition)).await.map(Some)
            }
            checked => checked.map(|()| None),
        };
        let outcome = match stored {
            Ok(version) => return Ok((Outcome::Restored, version)),
            Err(Error::Cluster(error)) => match error.code() {
                Code::ConditionFailed(_) => Outcome::Newer,
                Code::Invalid | Code::TooLarge(_) | Code::Forbidden | Code::QuotaExceeded => {
                    Outcome::Failed(error.to_string())
                }
                _ => return Err(error.into()),
            },
            Err(error) => Outcome::Failed(error.to_string()),
        };
        Ok((outcome, None))
    }
}

/// The id `null` passes from one write to another.
fn is_same_version(current: &Entry, entry: &Entry) -> bool {
    current.id() == entry.id()
        && (entry.id() != NULL
            || (current.blake3, current.modified_unix_ms) == (entry.blake3, entry.modified_unix_ms))
}

/// Whether only their times differ, or a default retention that an earlier restore has added.
fn is_same(current: &Entry, entry: &Entry) -> bool {
    let mut attributes = current.attributes.clone();
    attributes.retain(|name, _| name != Attribute::RETENTION.name || entry.attributes.contains_key(name));
    (current.blake3, &current.content_type, &current.metadata, &current.headers, &attributes)
        == (entry.blake3, &entry.content_type, &entry.metadata, &entry.headers, &entry.attributes)
}
