//! What a restore does to the settings of buckets. It is decided here, so that it holds with nodes of any version.

use std::collections::BTreeMap;

use holdfast::{Client, ImportOptions, ImportedSettings};
use holdfast_core::access::{BucketPolicy, loosens, review};
use holdfast_core::versions::DefaultRetention;
use serde_json::Value;

use crate::archive::Archive;
use crate::error::Error;
use crate::listing::Listing;
use crate::manifest::{Earlier, Entry};

const LOOSER: &str =
    "the backup's settings may widen access or delete sooner: --overwrite --loosen-settings restores them";

/// Reads a bucket's settings as nodes do. `None`: they are of a newer version.
pub type ParseConfig = fn(&str) -> Option<BucketPolicy>;

/// The result of an import, or of its dry run.
pub(crate) struct Imported {
    pub(crate) settings: ImportedSettings,
    /// By an item's name: how the backup's settings differ from the cluster's.
    pub(crate) changes: BTreeMap<String, Vec<String>>,
    /// By bucket, afterwards.
    pub(crate) policies: BTreeMap<String, BucketPolicy>,
    /// The default retentions that the import turns on or changes, by bucket.
    pub(crate) new_retentions: BTreeMap<String, DefaultRetention>,
    /// By the cluster's clock.
    pub(crate) unix_ms: u64,
}

/// The buckets of a generation's settings that the cluster has without any, and with a body that the generation lacks.
pub(crate) async fn reused(client: &Client, json: &str, archive: &dyn Archive) -> Result<Vec<String>, Error> {
    let mut manifest = Earlier::new(archive.entries()?);
    let (saved, mut reused) = (serde_json::from_str::<Value>(json).expect("it was JSON"), Vec::new());
    for bucket in client.buckets().await? {
        if bucket.created_unix_ms > 0 || !bucket.config.is_empty() || saved["buckets"][&bucket.name].is_null()
        {
            continue;
        }
        let mut listing = Listing::begin(client, &bucket.name, "");
        while let Some(version) = listing.next_if(|_| true).await? {
            if !manifest.has_body_of(&Entry::of(&bucket.name, version)) {
                reused.push(bucket.name.clone());
                break;
            }
        }
    }
    Ok(reused)
}

/// The buckets that have only their name in common with the backup's.
pub(crate) async fn recreated(
    client: &Client,
    json: &str,
    items: &[holdfast::ImportedSetting],
) -> Result<Vec<String>, Error> {
    let (saved, mut buckets) =
        (serde_json::from_str::<Value>(json).expect("it was JSON"), client.buckets().await?);
    buckets.retain(|bucket| {
        saved["buckets"][&bucket.name]["created_unix_ms"] != bucket.created_unix_ms
            && items
                .iter()
                .any(|item| item.skipped.is_some() && item.name.strip_prefix("bucket ") == Some(&bucket.name))
    });
    Ok(buckets.into_iter().map(|bucket| bucket.name).collect())
}

/// The policies in an export of settings, by bucket.
pub(crate) fn policies_in(settings: &Value, parse: ParseConfig) -> BTreeMap<String, BucketPolicy> {
    let buckets = settings["buckets"].as_object().into_iter().flatten();
    buckets.filter_map(|(name, bucket)| Some((name.clone(), parse(bucket["config"].as_str()?)?))).collect()
}

/// Imports a generation's settings. Unless it `may_loosen`, a bucket keeps those that are stricter than the backup's.
pub(crate) async fn import(
    client: &Client,
    json: &str,
    options: &ImportOptions,
    may_loosen: bool,
    reused: &[String],
    parse: ParseConfig,
) -> Result<Imported, Error> {
    let own: Value =
        serde_json::from_str(&client.export_settings(&options.bucket).await?).unwrap_or_default();
    let mut saved: Value = serde_json::from_str(json).expect("it was JSON");
    let mut policies = policies_in(&own, parse);
    let mut new = policies_in(&saved, parse);
    let mut held = Vec::new();
    for (name, bucket) in saved["buckets"].as_object_mut().into_iter().flatten() {
        if reused.contains(name) {
            policies.entry(name.clone()).or_default();
        }
        let is_looser = policies
            .get(name)
            .zip(new.get(name))
            .is_none_or(|(old, new)| old.undo.check_successor(&new.undo).is_ok() && loosens(old, new));
        let none = reused
            .contains(name)
            .then(|| serde_json::json!({ "config": "", "created_unix_ms": bucket["created_unix_ms"] }));
        let present = own["buckets"].get(name).filter(|_| options.overwrite).cloned().or(none);
        if let Some(present) = present.filter(|_| is_looser && !may_loosen) {
            *bucket = present;
            held.push(format!("bucket {name}"));
        }
    }
    let (mut settings, mut changes) =
        (client.import_settings(&saved.to_string(), options).await?, BTreeMap::new());
    let mut new_retentions = BTreeMap::new();
    for item in &mut settings.items {
        if held.contains(&item.name) {
            (item.restored, item.skipped) = (false, Some(LOOSER.to_owned()));
        }
        let Some((name, new)) = item.name.strip_prefix("bucket ").and_then(|name| new.remove_entry(name))
        else {
            changes.extend((!item.changes.is_empty()).then(|| (item.name.clone(), item.changes.clone())));
            continue;
        };
        let policy = policies.entry(name.clone()).or_default();
        changes.insert(item.name.clone(), review(policy, &new, &[]).changes);
        if item.restored {
            let retention = new.undo.keep.retention.filter(|it| policy.undo.keep.retention != Some(*it));
            new_retentions.extend(retention.map(|it| (name, it)));
            *policy = new;
        }
    }
    Ok(Imported {
        settings,
        changes,
        policies,
        new_retentions,
        unix_ms: own["exported_unix_ms"].as_u64().unwrap_or_default(),
    })
}
