//! Adds a generation: lists the cluster, fetches the bodies that the folder lacks, and writes the manifest.

use std::fs;
use std::pin::pin;

use futures_util::future::{Either, ready};
use futures_util::{TryStreamExt as _, stream};
use holdfast::Client;
use serde_json::Value;

use crate::bodies::Bodies;
use crate::bucket_settings::ParseConfig;
use crate::error::Error;
use crate::fetcher::{Fetched, Fetcher};
use crate::folder::Folder;
use crate::generation::{Draft, Generation};
use crate::later::Settings;
use crate::lineage::Lineage;
use crate::listing::Listing;
use crate::manifest::{Earlier, Entry};
use crate::progress::{Meter, Observer};
use crate::scope::Scope;
use crate::strictest::Strictest;
use crate::window::OBJECTS_MAX;

/// What a backup has done.
#[derive(Debug)]
#[non_exhaustive]
pub struct BackedUp {
    /// The new generation.
    pub generation: Generation,
    /// Bodies that it has downloaded.
    pub transferred: u64,
    /// Their bytes.
    pub transferred_bytes: u64,
}

/// Backs `scope` up into a folder that is open for writing. It turns on [`Client::use_attributes`].
pub async fn backup(
    client: &Client,
    folder: &Folder,
    scope: &Scope,
    parse: ParseConfig,
    observer: &dyn Observer,
) -> Result<BackedUp, Error> {
    client.use_attributes();
    let (bucket, prefix) = scope.parts();
    let settings = client.export_settings(bucket).await? + "\n";
    let survey = holdfast::MirrorCalls::new(client).export_settings(String::new()).await?;
    if survey.encrypted {
        observer.on_warning(
            "the cluster is encrypted at rest, and this backup is not: keep it on an encrypted volume",
        );
    }
    let mut buckets: Vec<_> = client.buckets().await?.into_iter().map(|bucket| bucket.name).collect();
    buckets.retain(|name| bucket.is_empty() || name == bucket);
    buckets.sort_unstable();
    if buckets.is_empty() && !bucket.is_empty() {
        return Err(Error::Usage(format!("the cluster has no bucket {bucket}")));
    }
    let is_standby = |name: &str| survey.mirrors.get(name).is_some_and(|source| !source.is_empty());
    for name in buckets.iter().filter(|name| is_standby(name)) {
        observer.on_warning(&format!(
            "bucket {name} is a mirror's standby: only a backup of the primary has its access settings, keys and hooks"
        ));
    }
    let (mut draft, mut earlier) = (Draft::begin(folder, scope)?, earlier(folder, scope, observer)?);
    draft.summary.lineage = lineage(client, folder, &settings, observer).await?;
    let (meter, bodies) = (Meter::new(observer, None), Bodies::of(folder));
    let fetcher = Fetcher::new(client, folder, &meter);
    for bucket in &buckets {
        let listed = stream::try_unfold(Listing::begin(client, bucket, prefix), async |mut listing| {
            Ok::<_, Error>(listing.next_if(|_| true).await?.map(|info| (info, listing)))
        });
        let fetches = listed.map_ok(|listed| {
            let (current, is_lost) = (listed.current.then_some(listed.info.version), listed.lost);
            let entry = Entry::of(bucket, listed);
            match earlier.has_body_of(&entry) && bodies.check_size(&entry).is_ok() {
                _ if is_lost => Either::Left(ready(Ok(Fetched::Failed(format!(
                    "{}: it was lost with its nodes",
                    entry.name()
                ))))),
                true => Either::Left(ready(Ok(Fetched::Stored(entry)))),
                false => Either::Right(Box::pin(fetcher.fetch(entry, current))),
            }
        });
        let mut fetches = pin!(fetches.try_buffered(OBJECTS_MAX));
        while let Some(fetched) = fetches.try_next().await? {
            match fetched {
                Fetched::Stored(entry) => draft.add(&entry)?,
                Fetched::Deleted => {}
                Fetched::Failed(why) => {
                    draft.summary.failed += 1;
                    observer.on_failure(&why);
                }
            }
            meter.on_object();
        }
        draft.add_sharing(client, bucket, prefix).await?;
    }
    if draft.summary.objects == 0 {
        observer.on_warning("the generation holds no objects");
    }
    let settings = without_dormant(settings, is_standby, parse);
    let settings = without_withdrawn(settings, &client.export_settings(bucket).await?, parse, observer);
    let generation = draft.commit(&settings)?;
    // What is left there is of objects that were replaced, and the next run empties it as well.
    drop(fs::remove_dir_all(folder.partial_path()));
    if generation.summary.failed == 0
        && prefix.is_empty()
        && let Err(error) = client.record_backup(bucket).await
    {
        observer.on_warning(&format!(
            "the backup is complete, but the cluster's metrics do not show it: {error}"
        ));
    }
    Ok(BackedUp {
        generation,
        transferred: fetcher.transferred.get(),
        transferred_bytes: meter.moved_bytes(),
    })
}

/// The settings without the access that standbys would give. Only a promotion checks whether that fits their objects.
fn without_dormant(json: String, is_standby: impl Fn(&str) -> bool, parse: ParseConfig) -> String {
    let mut settings = serde_json::from_str::<Value>(&json).unwrap_or_default();
    let mut has_changed = false;
    let buckets = settings.get_mut("buckets").and_then(Value::as_object_mut);
    for (name, bucket) in buckets.into_iter().flatten().filter(|(name, _)| is_standby(name)) {
        has_changed |= Strictest { name, bucket, parse }.take_from(None).is_some();
    }
    if has_changed { format!("{settings:#}\n") } else { json }
}

/// The settings from `before` the objects were read, without the access that their buckets have lost by the time `after` it. An
/// object may have been written because its bucket had become private.
fn without_withdrawn(before: String, after: &str, parse: ParseConfig, observer: &dyn Observer) -> String {
    let [mut settings, after] =
        [&*before, after].map(|json| serde_json::from_str::<Value>(json).unwrap_or_default());
    let mut has_changed = false;
    let buckets = settings.get_mut("buckets").and_then(Value::as_object_mut);
    for (name, bucket) in buckets.into_iter().flatten() {
        let Some(is_disputed) = (Strictest { name, bucket, parse }).take_from(after["buckets"].get(name))
        else {
            continue;
        };
        has_changed = true;
        let saved = if is_disputed { "no access settings" } else { "the stricter settings" };
        observer.on_warning(&format!(
            "bucket {name} has withdrawn access during the backup, so the generation has {saved} for it"
        ));
    }
    if has_changed { format!("{settings:#}\n") } else { before }
}

/// Continues that of the newest generation with the same data key. A cluster that cannot write is still backed up.
async fn lineage(
    client: &Client,
    folder: &Folder,
    settings: &str,
    observer: &dyn Observer,
) -> Result<Option<Lineage>, Error> {
    let data_key_id = Settings::parse(settings)?.first_data_key_id().to_owned();
    let mut previous = None;
    let mut damaged = Vec::new();
    for name in folder.generations()?.into_iter().rev() {
        let Ok(generation) = Generation::open(folder, &name) else {
            damaged.push(name);
            continue;
        };
        if generation.summary.lineage.is_some() && generation.data_key_id().is_none_or(|id| id == data_key_id)
        {
            previous = generation.summary.lineage;
            break;
        }
    }
    let copy_id = folder.copy_id()?;
    let next = if let Some(name) = damaged.first() {
        observer.on_warning(&format!(
            "it is unknown whether the cluster went back in time after the damaged generation {name}"
        ));
        // Each of them may have begun an era, and may be repaired.
        let era = previous.take().map_or(0, |it| it.era) + damaged.len() as u64 + 1;
        Lineage::begin(client, era, &copy_id, settings).await
    } else {
        Lineage::next(client, previous.as_ref(), &copy_id, settings).await
    };
    let next = next.unwrap_or_else(|error| {
        observer.on_warning(&format!(
            "it is unknown whether the cluster went back in time since the last backup: {error}"
        ));
        None
    });
    if previous.zip(next.as_ref()).is_some_and(|(old, new)| old.era != new.era) {
        observer.on_warning("the cluster went back in time or was replaced since the last backup: keep the earlier generations until you know why");
    }
    Ok(next)
}

/// The newest readable generation that holds the scope. Without one, every body in the folder is hashed before its reuse.
fn earlier(folder: &Folder, scope: &Scope, observer: &dyn Observer) -> Result<Earlier<'static>, Error> {
    for name in folder.generations()?.iter().rev() {
        let entries = Generation::open(folder, name).and_then(|generation| {
            let holds_scope = generation.summary.scope.covers(scope);
            holds_scope.then(|| generation.check_manifest().and_then(|()| generation.entries())).transpose()
        });
        match entries {
            Ok(None) => {}
            Ok(Some(entries)) => return Ok(Earlier::new(entries)),
            Err(error) => observer.on_warning(&error.to_string()),
        }
    }
    Ok(Earlier::default())
}
