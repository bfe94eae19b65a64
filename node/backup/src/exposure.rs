//! Finds the saved objects that were private when they were backed up, and that a later setting, link or grant would expose.

use std::collections::{BTreeMap, BTreeSet};

use holdfast::{Client, Code};
use holdfast_core::access::BucketPolicy;
use holdfast_core::attribute::Attribute;
use serde_json::Value;

use crate::archive::Archive;
use crate::bucket_settings::{ParseConfig, policies_in};
use crate::error::Error;
use crate::manifest::Entry;

/// The policies by bucket. A bucket without one is private, so the default finds nothing.
#[derive(Default)]
pub(crate) struct Exposure {
    /// As they are while the objects are written. Restored settings come later.
    present: BTreeMap<String, BucketPolicy>,
    saved: BTreeMap<String, BucketPolicy>,
    /// By bucket, the paths of the links and grants that are newer than the generation. A folder's ends with a slash, or is empty.
    shared: BTreeMap<String, BTreeSet<String>>,
}

impl Exposure {
    /// An empty `bucket` stands for all.
    pub(crate) async fn read(
        client: &Client,
        archive: &dyn Archive,
        bucket: &str,
        parse: ParseConfig,
    ) -> Result<Self, Error> {
        let [present, saved] = [client.export_settings(bucket).await?, archive.settings()?]
            .map(|json| serde_json::from_str::<Value>(&json).unwrap_or_default());
        let saved_unix_ms = saved["exported_unix_ms"].as_u64().unwrap_or(archive.summary().started_unix_ms);
        let mut shared = BTreeMap::new();
        for own in client.buckets().await?.into_iter().filter(|own| bucket.is_empty() || own.name == bucket) {
            let paths = shared_since(client, &own.name, saved_unix_ms).await?;
            shared.insert(own.name, paths);
        }
        Ok(Self { present: policies_in(&present, parse), saved: policies_in(&saved, parse), shared })
    }

    pub(crate) fn would_publish(&self, entry: &Entry) -> bool {
        let has_public_acl = Attribute::ACL.of(&entry.attributes).is_some();
        let is_public_in = |policies: &BTreeMap<String, BucketPolicy>| {
            let policy = policies.get(&entry.bucket);
            policy.is_some_and(|policy| policy.publishes(&entry.bucket, &entry.key, has_public_acl))
        };
        !is_public_in(&self.saved) && (is_public_in(&self.present) || self.is_shared(entry))
    }

    fn is_shared(&self, Entry { bucket, key, .. }: &Entry) -> bool {
        let folders = key.match_indices('/').map(|(at, _)| &key[..=at]);
        let mut paths = folders.chain(["", key]);
        self.shared.get(bucket).is_some_and(|shared| paths.any(|path| shared.contains(path)))
    }
}

/// The paths of a bucket's links and grants from after this time. A pinned one opens no other file.
async fn shared_since(client: &Client, bucket: &str, unix_ms: u64) -> Result<BTreeSet<String>, Error> {
    let mut links = unless_unsupported(client.shares(bucket, "").await)?;
    links.retain(|link| link.created_unix_ms > unix_ms && !link.pinned && link.version.is_none());
    let mut grants = unless_unsupported(client.grants(bucket, "").await)?;
    grants.retain(|grant| grant.created_unix_ms > unix_ms && !grant.pinned);
    Ok(links.into_iter().map(|link| link.key).chain(grants.into_iter().map(|grant| grant.path)).collect())
}

/// Older nodes, open clusters and standbys refuse such a listing, and serve nothing through what it would show.
fn unless_unsupported<T>(listed: Result<Vec<T>, holdfast::Error>) -> Result<Vec<T>, Error> {
    match listed {
        Err(error) if matches!(error.code(), Code::Invalid | Code::Forbidden) => Ok(Vec::new()),
        listed => Ok(listed?),
    }
}
