//! The access settings as a backup and a mirror carry them. `merger` brings them into a cluster, for `restore` and `mirror`.

pub mod comparison;
mod kinds;
mod merger;
pub mod migration;
pub mod mirror;
mod restore;

use std::collections::BTreeMap;

use holdfast_core::error::Error;
use holdfast_core::ids::BucketName;
use node_backend::request::{check_not_reserved, invalid};
use node_env::Ambient;
use serde::{Deserialize, Serialize};

use crate::bucket_config::parse_bucket_config;
use crate::data_key::{DataKey, FormerKey};
use crate::document::{Document, StoredBucket};
use crate::group::StoredGroup;
use crate::hook::StoredHook;
use crate::iam_policy::IamPolicy;
use crate::issuer::StoredIssuer;
use crate::key::StoredKey;

/// About 45 kB of the settings' 1 MiB.
const REMOVED_MAX: usize = 1000;

/// `settings.json` of a backup. An unknown field may be a restriction, so it is refused.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Export {
    exported_unix_ms: u64,
    /// Identifies the data key without revealing it. Empty: the cluster was open.
    data_key_id: String,
    buckets: BTreeMap<String, StoredBucket>,
    keys: BTreeMap<String, StoredKey>,
    /// Each `secret`, here and of an imported key, is sealed with the data key, in base64.
    issuers: BTreeMap<String, StoredIssuer>,
    removed: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    hooks: BTreeMap<String, StoredHook>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    policies: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    groups: BTreeMap<String, StoredGroup>,
    /// The oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    former_data_key_ids: Vec<String>,
    /// Those of the document, as sealed JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    former_keys: Option<String>,
}

/// The cluster that receives settings.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    pub data_key: Option<&'a DataKey>,
    pub is_enforced: bool,
    pub now_unix_ms: u64,
    /// Whether the nodes themselves answer at a host name.
    pub is_node_name: &'a (dyn Fn(&str) -> bool + Sync),
}

impl Export {
    /// Of one bucket; of everything if `bucket` is empty.
    pub fn of(
        mut document: Document,
        bucket: &str,
        data_key: Option<&DataKey>,
        ambient: &dyn Ambient,
    ) -> Self {
        let former = std::mem::take(&mut document.former_keys);
        if !bucket.is_empty() {
            document.buckets.retain(|name, _| name == bucket);
            document.hooks.retain(|_, hook| hook.bucket == bucket);
            document = Document { buckets: document.buckets, hooks: document.hooks, ..Document::default() };
        }
        let Document {
            buckets,
            mut keys,
            mut issuers,
            removed,
            policies,
            groups,
            hooks,
            requests: _,
            backups: _,
            mirrors: _,
            former_keys: _,
            bases: _,
            imports: _,
            former_names: _,
        } = document;
        let imported = keys.values_mut().filter_map(|key| Some(&mut key.s3.as_mut()?.secret));
        for secret in issuers
            .values_mut()
            .map(|issuer| &mut issuer.secret)
            .chain(imported)
            .filter(|secret| !secret.is_empty())
        {
            *secret = data_key.map(|key| key.seal_text(std::mem::take(secret), ambient)).unwrap_or_default();
        }
        Self {
            exported_unix_ms: ambient.unix_ms(),
            data_key_id: id_of(data_key),
            former_data_key_ids: former.iter().map(|key| key.id.clone()).collect(),
            former_keys: data_key
                .filter(|_| !former.is_empty())
                .map(|key| key.seal_text(serde_json::json!(former).to_string(), ambient)),
            buckets,
            keys,
            issuers,
            removed,
            hooks,
            policies,
            groups,
        }
    }

    /// What a promotion brings from an S3 store, by the target's names of the buckets.
    pub fn of_s3(buckets: BTreeMap<String, StoredBucket>) -> Self {
        Self { buckets, ..Self::default() }
    }

    /// Checks everything that would make the stored settings unreadable.
    pub fn parse(json: &str) -> Result<Self, Error> {
        let export: Self = serde_json::from_str(json).map_err(|error| {
            invalid(format!("the backup's settings are invalid, or of a newer version: {error}"))
        })?;
        for (name, bucket) in &export.buckets {
            check_not_reserved(&BucketName::new(name)?)?;
            parse_bucket_config(&bucket.config)?;
        }
        export.keys.values().try_for_each(|key| key.caller().map(drop))?;
        export.policies.values().try_for_each(|text| IamPolicy::parse(text).map(drop))?;
        export.issuers.values().try_for_each(StoredIssuer::check)?;
        export.hooks.iter().try_for_each(|(name, hook)| hook.check(name))?;
        Ok(export)
    }

    /// Whether a cluster with the data keys of these ids still has one that the exporting cluster has replaced.
    pub fn has_rotated_past(&self, data_key_ids: &[String]) -> bool {
        self.former_data_key_ids.iter().any(|id| *id != self.data_key_id && data_key_ids.contains(id))
    }

    fn shares_key(&self, data_key: Option<&DataKey>) -> bool {
        data_key.map_or(self.data_key_id.is_empty(), |keys| keys.with_id(&self.data_key_id).is_some())
    }

    /// `origin` is "backup" or "source".
    fn key_warning(&self, target: &Target<'_>, origin: &str) -> Option<String> {
        if self.data_key_id.is_empty() {
            return None;
        }
        if !target.is_enforced {
            return Some(format!(
                "the {origin} is of a secured cluster, and this one has no authentication: anybody can read its objects"
            ));
        }
        (!self.shares_key(target.data_key)).then(|| format!(
            "this cluster has another data key than the {origin}'s: access keys and signed URLs from there do not work here"
        ))
    }

    /// The replaced data keys on which its grants and links depend, the oldest first.
    fn former_keys(&self, data_key: Option<&DataKey>) -> Vec<FormerKey> {
        let Some(own) = data_key.and_then(|keys| keys.with_id(&self.data_key_id)) else { return Vec::new() };
        let text = self.former_keys.as_ref().and_then(|sealed| own.unseal_text(sealed)).unwrap_or_default();
        let mut former: Vec<FormerKey> = serde_json::from_str(&text).unwrap_or_default();
        former.extend((own.id() != id_of(data_key)).then(|| own.as_former()));
        former
    }
}

/// Forgets the oldest removal beyond the limit.
pub fn remember_removal(Document { removed, .. }: &mut Document, name: String, unix_ms: u64) {
    removed.entry(name).or_insert(unix_ms);
    if removed.len() > REMOVED_MAX
        && let Some((oldest, _)) = removed.iter().min_by_key(|(_, unix_ms)| **unix_ms)
    {
        removed.remove(&oldest.clone());
    }
}

fn id_of(data_key: Option<&DataKey>) -> String {
    data_key.map(DataKey::id).unwrap_or_default()
}
