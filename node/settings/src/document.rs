//! The cluster's buckets, access keys and issuers: their stored form, and the form that requests are checked against.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use holdfast_core::access::{BucketPolicy, Verb};
use holdfast_core::error::{Error, Invalid};
use holdfast_core::ids::ObjectName;
use holdfast_core::mirror::merge::Base;
use holdfast_core::site::{Releases, Rules, Website};
use holdfast_core::term::Version;
use node_backend::writer::WritePolicy;
use serde::{Deserialize, Serialize};

use crate::bucket_config::parse_bucket_config;
use crate::credentials::Credentials;
use crate::data_key::{DataKey, FormerKey};
use crate::group::StoredGroup;
use crate::hook::StoredHook;
use crate::issuer::StoredIssuer;
use crate::key::StoredKey;

/// A standby is private, has no limits and expires nothing. It keeps the versions that bring an id, and invents none.
const STANDBY: &str = "versioning = 'suspended'";

/// Stored as JSON. An unknown field may be a restriction, so a node that meets one refuses to serve.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    pub buckets: BTreeMap<String, StoredBucket>,
    pub keys: BTreeMap<String, StoredKey>,
    pub issuers: BTreeMap<String, StoredIssuer>,
    /// The ids of the latest changes, the oldest first.
    pub(crate) requests: VecDeque<String>,
    /// When the latest keys, issuers and hooks were removed, by `key ID`, `issuer NAME` and `hook NAME`, so that no restore
    /// revives them. From feature level 3.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub removed: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hooks: BTreeMap<String, StoredHook>,
    /// When the last backup of each bucket ended. The empty name is the whole cluster. From feature level 4.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub backups: BTreeMap<String, u64>,
    /// IAM policies as JSON, by name. From feature level 4.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<String, String>,
    /// By bucket, the id of the source that a mirror fills it from. Empty: it was promoted. From feature level 4.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mirrors: BTreeMap<String, String>,
    /// The data keys that have encrypted this document before, the oldest first. From feature level 4.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_keys: Vec<FormerKey>,
    /// What has last crossed between this cluster and another, by `OWN_ID OTHER_ID`. From feature level 5.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub bases: BTreeMap<String, Base>,
    /// Groups of users, by name. From feature level 5.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, StoredGroup>,
    /// A digest of each entry as the last import of MinIO's accounts has left it, by kind and name. From feature level 5.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub imports: BTreeMap<String, String>,
    /// By bucket, its other name at the S3 store that it was migrated from. From feature level 5.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub former_names: BTreeMap<String, String>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredBucket {
    /// The region that S3 created it in: only a label.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub region: String,
    /// S3's documents on it, such as its CORS rules, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    pub config: String,
    pub created_unix_ms: u64,
    /// Under `holdfast server`, the S3 key `/a` means `a` here. Buckets of earlier versions lack it. From feature level 5.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drops_slash: bool,
}

impl Document {
    /// Whether a mirror fills this bucket. Its settings and hooks do not apply meanwhile.
    pub fn is_standby(&self, bucket: &str) -> bool {
        self.mirrors.get(bucket).is_some_and(|source| !source.is_empty())
    }

    /// Pseudonyms follow the first of them. `in_use`: the key of the present ones, if those must stay.
    pub(crate) fn add_former_keys(&mut self, keys: Vec<FormerKey>, in_use: Option<&DataKey>) {
        let own = in_use.filter(|_| self.former_keys.is_empty() && !keys.is_empty()).map(DataKey::as_former);
        for key in own.into_iter().chain(keys) {
            if !self.former_keys.contains(&key) {
                self.former_keys.push(key);
            }
        }
    }

    pub fn remove_bucket(&mut self, name: &str) -> Option<StoredBucket> {
        self.mirrors.remove(name);
        self.former_names.remove(name);
        self.buckets.remove(name)
    }

    /// The own id of the key with this S3 access key id, and the imported credentials if it is theirs.
    pub fn key_named(&self, s3_id: &str) -> Option<(&String, Option<&Credentials>)> {
        let mut all = self.keys.iter().map(|(id, key)| (id, key.s3.as_ref()));
        self.keys
            .get_key_value(s3_id)
            .map(|(id, _)| (id, None))
            .or_else(|| all.find(|(_, s3)| s3.is_some_and(|s3| s3.id == s3_id)))
    }
}

impl StoredBucket {
    /// Replaces its settings. Errors if they are invalid, or drop a protection. Answers the old ones and the new ones.
    pub fn configure(&mut self, config: String) -> Result<[BucketPolicy; 2], Error> {
        let (old, new) = (parse_bucket_config(&self.config)?, parse_bucket_config(&config)?);
        old.undo.check_successor(&new.undo)?;
        self.config = config;
        Ok([old, new])
    }
}

pub fn parse_verbs(names: &[String]) -> Result<Vec<Verb>, Invalid> {
    if names.len() > Verb::ALL.len() {
        return Err(Invalid::new("give each verb only once"));
    }
    names.iter().map(|name| name.parse()).collect()
}

/// A bucket that is served as a website.
pub struct Site {
    pub bucket: String,
    pub settings: Website,
    /// This node's copy of what the site serves.
    pub contents: parking_lot::Mutex<Option<Arc<SiteContents>>>,
}

/// A site's releases and the live one's rules, as a node has read them.
pub struct SiteContents {
    /// When the read of `releases` began.
    pub read_at: tokio::time::Instant,
    pub releases: Releases,
    pub rules: Arc<Rules>,
    /// When the read of the rules began. `rules_read_at <= read_at`.
    pub rules_read_at: tokio::time::Instant,
    /// The hashes of the files that the rules were parsed from. `None`: there is no such file.
    pub rule_hashes: [Option<[u8; 32]>; 2],
}

/// One version of the settings.
pub struct Snapshot {
    /// `None`: none were ever written.
    pub version: Option<Version>,
    pub document: Document,
    /// As stored.
    pub bytes: usize,
    /// It is stored under another data key than this node's first.
    pub(crate) has_other_key: bool,
    /// The node's keys when it was read. An access key that names no data key was made by the first of these.
    pub data_key: Option<DataKey>,
    policies: BTreeMap<String, Arc<BucketPolicy>>,
    unconfigured: BucketPolicy,
    used_claims: BTreeSet<String>,
    /// By domain.
    pub sites: BTreeMap<String, Arc<Site>>,
}

impl Snapshot {
    /// Parses only the buckets that differ from those of an `earlier` one.
    pub(crate) fn new(
        version: Option<Version>,
        document: Document,
        earlier: Option<&Self>,
    ) -> Result<Self, Error> {
        let policy = |name: &String, bucket: &StoredBucket| match earlier.filter(|earlier| {
            earlier.document.buckets.get(name) == Some(bucket) && !earlier.document.is_standby(name)
        }) {
            _ if document.is_standby(name) => {
                // Its domain must not lead to the console meanwhile.
                Ok(Arc::new(BucketPolicy {
                    website: parse_bucket_config(&bucket.config)?.website,
                    ..parse_bucket_config(STANDBY)?
                }))
            }
            Some(earlier) => Ok(earlier.policies[name].clone()),
            None => parse_bucket_config(&bucket.config).map(Arc::new),
        };
        let policies: BTreeMap<_, _> = document
            .buckets
            .iter()
            .map(|(name, bucket)| Ok((name.clone(), policy(name, bucket)?)))
            .collect::<Result<_, Error>>()?;
        let rules = policies.values().flat_map(|policy| &policy.rules);
        let used_claims = rules
            .flat_map(|rule| rule.claims.keys().chain(rule.prefix.claims()))
            .chain(policies.values().flat_map(|policy| policy.grants.names()))
            .cloned()
            .chain(["sub".to_owned()])
            .collect();
        let sites = policies.iter().filter_map(|(name, policy)| {
            Some(Arc::new(Site {
                bucket: name.clone(),
                settings: policy.website.clone()?,
                contents: Default::default(),
            }))
        });
        let sites = sites
            .flat_map(|site| {
                site.settings.domains.clone().into_iter().map(move |domain| (domain, site.clone()))
            })
            .collect();
        Ok(Self {
            used_claims,
            sites,
            version,
            bytes: 0,
            has_other_key: false,
            data_key: None,
            document,
            policies,
            unconfigured: BucketPolicy::default(),
        })
    }

    pub(crate) fn read_with(self, data_key: Option<DataKey>) -> Self {
        Self { data_key, ..self }
    }

    pub(crate) fn stored_as(self, bytes: usize, has_other_key: bool) -> Self {
        Self { bytes, has_other_key, ..self }
    }

    /// Whether any rule or grant of any bucket looks at this claim.
    pub fn uses_claim(&self, name: &str) -> bool {
        self.used_claims.contains(name)
    }

    pub fn policies(&self) -> impl Iterator<Item = (&str, &BucketPolicy)> {
        self.policies.iter().map(|(name, policy)| (name.as_str(), &**policy))
    }

    /// Without `actor` an expiry rule writes.
    pub fn write_policy(&self, name: &ObjectName, actor: Option<&str>) -> WritePolicy {
        WritePolicy {
            keep: self.policy(name.bucket.as_str()).undo.keep,
            notice: self.document.notice(name, actor),
        }
    }

    pub fn policy(&self, bucket: &str) -> &BucketPolicy {
        self.policies.get(bucket).map_or(&self.unconfigured, |policy| policy)
    }
}
