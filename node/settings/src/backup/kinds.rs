//! What the merge needs to know of each kind of entry: how to read, compare, check and describe it. No kind decides who wins.

use std::collections::BTreeMap;

use holdfast_core::access::review;
use holdfast_core::error::Error;
use serde::Serialize;

use super::{Export, Target, id_of};
use crate::bucket_config::parse_bucket_config;
use crate::data_key::DataKey;
use crate::document::{Document, StoredBucket};
use crate::group::StoredGroup;
use crate::hook::{HOOKS_MAX, StoredHook};
use crate::iam_policy::built_in;
use crate::issuer::StoredIssuer;
use crate::key::StoredKey;
use crate::undo_config::UndoEdit;

const OPEN: &str = "the cluster has no secrets file";
/// The name of a fact whose value is never shown.
const SECRET: &str = "secret";

/// What an entry is checked against before it is stored.
pub(super) struct Surroundings<'a> {
    /// It lacks the entry itself.
    pub(super) document: &'a Document,
    pub(super) target: &'a Target<'a>,
    /// Whether a policy of this name means here what its sender meant, or was changed from that on purpose.
    pub(super) is_policy_shared: &'a dyn Fn(&str) -> bool,
    /// Whether a group of this name, with its policies, means here what its sender meant.
    pub(super) is_group_shared: &'a dyn Fn(&str) -> bool,
}

pub(super) trait Kind: Clone + Serialize {
    /// Begins its names among the removals and in a base.
    const NAME: &'static str;
    /// Whether a removed entry's name may be used again.
    const REUSES_NAMES: bool = true;
    /// Whether the cluster records its removal.
    const IS_REMEMBERED: bool = true;
    /// Whether a new entry would take effect at a standby, and so waits for the promotion.
    const WAITS: bool = true;

    fn table(document: &mut Document) -> &mut BTreeMap<String, Self>;

    /// What `bucket set` would print for it: one line for each difference. Without `old`, it describes the entry.
    fn changes(old: Option<&Self>, new: &Self) -> Vec<String>;

    /// Brings an exported entry into its stored form. Errors with the reason why this cluster cannot use it.
    fn unseal(&mut self, _export: &Export, _data_key: Option<&DataKey>) -> Result<(), &'static str> {
        Ok(())
    }

    /// Clears what may differ between two clusters for the same entry.
    fn normalize(&mut self) {}

    /// Errors if it cannot be stored in place of `old`.
    fn check(&self, name: &str, old: Option<&Self>, around: &Surroundings<'_>) -> Result<(), String>;

    /// The cluster's entry of another name that clients would take for this one, followed by those that need it.
    fn namesakes(&self, _document: &Document) -> Vec<String> {
        Vec::new()
    }

    /// Keeps what cannot be taken back of `old`.
    fn inherit(&mut self, _old: &Self) -> Result<(), Error> {
        Ok(())
    }

    /// The entry that is in force although the cluster stores none.
    fn implied(_name: &str, _document: &Document, _export: &Export) -> Option<Self> {
        None
    }

    /// `None`: it concerns the whole cluster.
    fn bucket<'a>(&'a self, _name: &'a str) -> Option<&'a str> {
        None
    }

    /// `None`: it is no account that can be disabled.
    fn disabled(&mut self) -> Option<&mut bool> {
        None
    }

    /// Whether it needs another entry of its kind, and so is stored after those.
    fn has_parent(&self) -> bool {
        false
    }

    fn label(&self, name: &str) -> String {
        format!("{} {name}", Self::NAME)
    }
}

impl Kind for StoredBucket {
    const NAME: &'static str = "bucket";
    const IS_REMEMBERED: bool = false;
    const WAITS: bool = false;

    fn table(document: &mut Document) -> &mut BTreeMap<String, Self> {
        &mut document.buckets
    }

    fn changes(old: Option<&Self>, new: &Self) -> Vec<String> {
        let old = old.cloned().unwrap_or_default();
        let [before, after] = [&old, new].map(|it| parse_bucket_config(&it.config).unwrap_or_default());
        let mut changes = review(&before, &after, &[]).changes;
        let removed = old.attributes.keys().filter(|name| !new.attributes.contains_key(*name));
        changes.extend(removed.map(|name| format!("S3's {name}: removed")));
        let set = new.attributes.iter().filter(|(name, text)| old.attributes.get(*name) != Some(text));
        changes.extend(set.map(|(name, _)| format!("S3's {name}: set")));
        changes
    }

    fn normalize(&mut self) {
        self.created_unix_ms = 0;
    }

    fn check(&self, name: &str, _: Option<&Self>, around: &Surroundings<'_>) -> Result<(), String> {
        let Some(site) = parse_bucket_config(&self.config).ok().and_then(|policy| policy.website) else {
            return Ok(());
        };
        let all = around.document.domains();
        let check =
            |domain: &String| crate::website::check_domain(domain, name, &all, around.target.is_node_name);
        site.domains.iter().try_for_each(check).map_err(|error| error.message.into())
    }

    fn inherit(&mut self, old: &Self) -> Result<(), Error> {
        let kept = parse_bucket_config(&old.config)?.undo;
        if kept.check_successor(&parse_bucket_config(&self.config)?.undo).is_err() {
            self.config = UndoEdit::Versioning(kept.has_lock).applied_to(&self.config)?;
            if kept.has_lock {
                self.config = UndoEdit::Lock(None).applied_to(&self.config)?;
            }
        }
        Ok(())
    }

    fn bucket<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        Some(name)
    }
}

/// The text of an IAM policy.
impl Kind for String {
    const NAME: &'static str = "policy";
    const WAITS: bool = false;

    fn table(document: &mut Document) -> &mut BTreeMap<String, Self> {
        &mut document.policies
    }

    fn changes(old: Option<&Self>, new: &Self) -> Vec<String> {
        differences(old, new, |text| {
            let policy = serde_json::from_str::<serde_json::Value>(text.trim_start_matches('\u{feff}'));
            vec![("text", policy.map_or_else(|_| text.clone(), |policy| policy.to_string()))]
        })
    }

    fn check(&self, _: &str, _: Option<&Self>, _: &Surroundings<'_>) -> Result<(), String> {
        Ok(())
    }

    /// A built-in policy that one of the cluster's own users has, also through a group.
    fn implied(name: &str, document: &Document, export: &Export) -> Option<Self> {
        let mut own = document.keys.iter().filter(|(id, _)| !export.keys.contains_key(*id));
        let is_used = own.any(|(_, key)| {
            policies_of(key).any(|policy| policy == name)
                || groups_of(key).any(|own| document.groups_of(name).any(|group| group == own))
        });
        built_in(name).filter(|_| is_used)
    }
}

impl Kind for StoredGroup {
    const NAME: &'static str = "group";
    const WAITS: bool = false;

    fn table(document: &mut Document) -> &mut BTreeMap<String, Self> {
        &mut document.groups
    }

    fn changes(old: Option<&Self>, new: &Self) -> Vec<String> {
        differences(old, new, |group| {
            let policies = Vec::from_iter(group.policies.iter().cloned()).join(" ");
            vec![("policies", policies), ("disabled", group.disabled.to_string())]
        })
    }

    fn check(&self, _: &str, old: Option<&Self>, around: &Surroundings<'_>) -> Result<(), String> {
        let mut added =
            self.policies.iter().filter(|name| !old.is_some_and(|old| old.policies.contains(*name)));
        match added.all(|name| (around.is_policy_shared)(name)) {
            true => Ok(()),
            false => Err("one of its policies differs in the cluster".to_owned()),
        }
    }

    fn disabled(&mut self) -> Option<&mut bool> {
        Some(&mut self.disabled)
    }
}

impl Kind for StoredIssuer {
    const NAME: &'static str = "issuer";

    fn table(document: &mut Document) -> &mut BTreeMap<String, Self> {
        &mut document.issuers
    }

    fn changes(old: Option<&Self>, new: &Self) -> Vec<String> {
        differences(old, new, |Self { url, audience, jwks_url, public_key, secret, algorithms, sign_in }| {
            let fingerprint = blake3::hash(public_key.as_bytes()).to_hex()[..8].to_owned();
            vec![
                ("signs in the users of", url.clone()),
                ("audience", audience.clone()),
                ("jwks_url", jwks_url.clone()),
                ("public key", if public_key.is_empty() { String::new() } else { fingerprint }),
                (SECRET, secret.clone()),
                ("algorithms", algorithms.join(" ")),
                ("further audiences", sign_in.more_audiences.join(", ")),
                ("offered by the console", if sign_in.console { "yes" } else { "" }.to_owned()),
                ("console scopes", sign_in.console_scopes.clone()),
                ("makes administrators of", sign_in.admin.join(", ")),
                ("makes monitors of", sign_in.monitor.join(", ")),
            ]
        })
    }

    fn unseal(&mut self, _: &Export, data_key: Option<&DataKey>) -> Result<(), &'static str> {
        let sealed = std::mem::take(&mut self.secret);
        let data_key = data_key.ok_or(OPEN)?;
        if !sealed.is_empty() {
            self.secret = data_key
                .unseal_text(&sealed)
                .ok_or("its shared secret needs the data key of its cluster: run `holdfast issuer set`")?;
        }
        Ok(())
    }

    fn check(&self, name: &str, _: Option<&Self>, around: &Surroundings<'_>) -> Result<(), String> {
        self.check_place(name, &around.document.issuers)
    }
}

impl Kind for StoredKey {
    const NAME: &'static str = "key";
    const REUSES_NAMES: bool = false;

    fn table(document: &mut Document) -> &mut BTreeMap<String, Self> {
        &mut document.keys
    }

    fn changes(old: Option<&Self>, new: &Self) -> Vec<String> {
        differences(old, new, |key| {
            let iam = key.iam.clone().unwrap_or_default();
            let first = (!key.verbs.is_empty()).then(|| scope_text(&key.bucket, &key.prefix, &key.verbs));
            let more = key.more_scopes.iter().map(|it| scope_text(&it.bucket, &it.prefix, &it.verbs));
            vec![
                ("role", key.role.clone()),
                ("may", Vec::from_iter(first.into_iter().chain(more)).join("; ")),
                ("policies", Vec::from_iter(iam.policies).join(" ")),
                ("groups", Vec::from_iter(iam.groups).join(" ")),
                ("configures buckets", if iam.configures { "true".to_owned() } else { String::new() }),
                ("service account of", iam.parent.unwrap_or_default()),
                ("own policy", iam.policy.unwrap_or_default()),
                ("disabled", key.iam.as_ref().map(|iam| iam.disabled.to_string()).unwrap_or_default()),
                (
                    "expires at Unix time",
                    key.expires_unix_ms.map(|ms| (ms / 1000).to_string()).unwrap_or_default(),
                ),
                (SECRET, key.s3.as_ref().map(|s3| s3.secret.clone()).unwrap_or_default()),
            ]
        })
    }

    fn unseal(&mut self, export: &Export, data_key: Option<&DataKey>) -> Result<(), &'static str> {
        let maker = self.data_key.take().unwrap_or_else(|| export.data_key_id.clone());
        self.data_key = Some(maker.clone()).filter(|id| *id != id_of(data_key));
        let sealed = self.s3.as_mut().map(|s3| std::mem::take(&mut s3.secret));
        let data_key = data_key.ok_or(OPEN)?;
        if !export.shares_key(Some(data_key)) && data_key.with_id(&maker).is_none() {
            return Err("its token needs the data key of its cluster: create a new key");
        }
        if let Some((s3, sealed)) = self.s3.as_mut().zip(sealed) {
            s3.secret = data_key
                .unseal_text(&sealed)
                .ok_or("its secret needs the data key of its cluster: import the key again")?;
        }
        Ok(())
    }

    fn normalize(&mut self) {
        self.data_key = None;
    }

    fn check(&self, _: &str, old: Option<&Self>, around: &Surroundings<'_>) -> Result<(), String> {
        let is_new = |name: &&String| !old.into_iter().flat_map(policies_of).any(|had| had == *name);
        let is_joined = |name: &&String| !old.into_iter().flat_map(groups_of).any(|had| had == *name);
        let why = if old.is_none() && around.document.parent_of(self).is_err() {
            "its user is not restored"
        } else if !policies_of(self).filter(is_new).all(|name| (around.is_policy_shared)(name)) {
            "one of its policies differs in the cluster"
        } else if !groups_of(self).filter(is_joined).all(|name| (around.is_group_shared)(name)) {
            "one of its groups differs in the cluster"
        } else if self.s3.as_ref().is_some_and(|s3| around.document.key_named(&s3.id).is_some()) {
            "another key of the cluster has its access key id"
        } else {
            return Ok(());
        };
        Err(why.to_owned())
    }

    fn namesakes(&self, document: &Document) -> Vec<String> {
        let Some((own, _)) = self.s3.as_ref().and_then(|s3| document.key_named(&s3.id)) else {
            return Vec::new();
        };
        let accounts = document.keys.iter().filter(|(_, key)| key.parent() == Some(own.as_str()));
        [own].into_iter().chain(accounts.map(|(id, _)| id)).cloned().collect()
    }

    fn disabled(&mut self) -> Option<&mut bool> {
        self.iam.as_mut().map(|iam| &mut iam.disabled)
    }

    fn has_parent(&self) -> bool {
        self.parent().is_some()
    }

    fn label(&self, id: &str) -> String {
        format!("access key {id} ({})", self.name)
    }
}

impl Kind for StoredHook {
    const NAME: &'static str = "hook";

    fn table(document: &mut Document) -> &mut BTreeMap<String, Self> {
        &mut document.hooks
    }

    fn changes(old: Option<&Self>, new: &Self) -> Vec<String> {
        differences(old, new, |hook| {
            // The rest of a receiver's URL may be its password.
            let host = hook.url.parse::<http::Uri>().ok().and_then(|url| Some(url.host()?.to_owned()));
            vec![
                ("bucket", hook.bucket.clone()),
                ("sends to", host.unwrap_or_default()),
                ("disabled", hook.disabled.to_string()),
                (SECRET, hook.seeds.current.clone()),
            ]
        })
    }

    fn check(&self, _: &str, _: Option<&Self>, around: &Surroundings<'_>) -> Result<(), String> {
        match around.document.hooks.len() < HOOKS_MAX {
            true => Ok(()),
            false => Err(format!("the cluster has {HOOKS_MAX} hooks")),
        }
    }

    fn bucket<'a>(&'a self, _: &'a str) -> Option<&'a str> {
        Some(&self.bucket)
    }
}

fn differences<K>(old: Option<&K>, new: &K, facts: fn(&K) -> Vec<(&'static str, String)>) -> Vec<String> {
    let Some(old) = old else {
        let shown = facts(new).into_iter().filter(|(name, value)| *name != SECRET && !value.is_empty());
        return shown.map(|(name, value)| format!("{name}: {value}")).collect();
    };
    let text = |value: String| if value.is_empty() { "none".to_owned() } else { value };
    let changed = facts(old).into_iter().zip(facts(new)).filter(|(old, new)| old != new);
    changed
        .map(|((name, old), (_, new))| match name {
            SECRET => format!("{name}: replaced"),
            _ => format!("{name}: {} -> {}", text(old), text(new)),
        })
        .collect()
}

fn policies_of(key: &StoredKey) -> impl Iterator<Item = &String> {
    key.iam.iter().flat_map(|iam| &iam.policies)
}

fn groups_of(key: &StoredKey) -> impl Iterator<Item = &String> {
    key.iam.iter().flat_map(|iam| &iam.groups)
}

fn scope_text(bucket: &str, prefix: &str, verbs: &[String]) -> String {
    format!("{} in {}/{prefix}", verbs.join(", "), if bucket.is_empty() { "*" } else { bucket })
}
