//! Makes buckets the standbys of a mirror, merges their source's settings, and promotes them.
//!
//! The base of the merge is part of the settings, so both change in one write.

use std::collections::BTreeSet;

use holdfast_core::access::{BucketPolicy, loosens};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use holdfast_core::mirror::merge::{Agreed, Base, Side, Winner, is_earlier};
use holdfast_proto::v1;
use holdfast_proto::v1::import_settings_response::Item;
use holdfast_proto::v1::mirror_change::Prefer;
use node_backend::request::{check_not_reserved, invalid};
use node_env::Ambient;

use super::kinds::Kind as _;
use super::merger::{Merger, PLAIN_KEYS, Terms, side_of};
use super::{Export, Target};
use crate::bucket_config::parse_bucket_config;
use crate::data_key::DataKey;
use crate::document::{Document, StoredBucket};
use crate::key::StoredKey;

const SOURCE_BYTES_MAX: usize = 512;
const VERSION_BYTES_MAX: usize = 512;
/// Derives the key that seals a base. Its digests would let a reader test guesses of passwords.
const BASE_KEY: &str = "holdfast merge base";

/// A mirror's request, with what the node has looked up for it.
pub struct Mirroring<'a> {
    pub change: &'a v1::MirrorChange,
    pub own_id: String,
    /// The mark that this cluster keeps for the source, from when their roles were the opposite.
    pub own_mark: u64,
    /// The new standbys that have objects.
    pub used: BTreeSet<String>,
    /// The feature level allows storing the base, and how a bucket reads a leading slash.
    pub is_at_level_5: bool,
}

impl Export {
    /// Applies a mirror's request. The caller refuses a promotion that has conflicts.
    pub fn mirror(
        mut self,
        document: &mut Document,
        asked: &Mirroring<'_>,
        target: &Target<'_>,
    ) -> Result<v1::ImportSettingsResponse, Error> {
        let change = asked.change;
        if !self.data_key_id.is_empty() && !target.is_enforced {
            return Err(invalid(
                "the source is secured, and the target lets anybody read its objects: secure it first, with the source's data key",
            ));
        }
        let was_primary = document.mirrors.values().any(String::is_empty);
        let is_promoted = |name| document.mirrors.get(name).is_some_and(String::is_empty);
        let takes_over = !change.promote && change.buckets.iter().any(is_promoted);
        let created =
            Vec::from_iter(change.buckets.iter().filter(|name| !document.buckets.contains_key(*name)));
        set_roles(document, change, target.now_unix_ms)?;
        let is_other_cluster = self.exported_unix_ms > 0 && !change.source.starts_with(&asked.own_id);
        if !is_other_cluster {
            // The id of a renamed bucket's source is the store's URL, a space and the bucket's name there.
            let rename = change.source.split_once(' ').filter(|(url, _)| url.contains("://"));
            if let Some((_, old)) = rename.filter(|_| asked.is_at_level_5) {
                change.buckets.iter().try_for_each(|new| document.add_rename(old, new))?;
            }
            let mut done = v1::ImportSettingsResponse::default();
            if change.promote {
                done = self.migrate(document, asked)?;
                describe_opening(&mut done.items, &change.buckets, document);
            }
            return Ok(done);
        }
        let buckets = if change.promote {
            self.adopt_former_keys(document, target.data_key, was_primary);
            BTreeSet::from_iter(change.buckets.iter().cloned())
        } else {
            let standbys = document.mirrors.iter().filter(|(_, source)| **source == change.source);
            standbys.map(|(name, _)| name.clone()).collect()
        };
        let mut base = asked.base(document, target.data_key, takes_over)?;
        let stored = document.bases.get(&base_name(&asked.own_id, &change.source));
        if base.epoch > stored.map_or(0, |stored| stored.epoch) {
            // A rollback may have brought back a bucket that both sites had deleted, and so no longer had a base for.
            let labels = self.buckets.iter().map(|(name, bucket)| bucket.label(name));
            base.voided.extend(labels.filter(|label| !base.entries.contains_key(label)));
        }
        for name in &buckets {
            let is_created = created.contains(&name) && !asked.used.contains(name);
            self.add_bucket(name, is_created, document, &mut base, asked);
        }
        let terms = Terms {
            covers: &|bucket| bucket.is_none_or(|name| buckets.contains(name)),
            prefers: &|_, _| match change.prefer() {
                Prefer::Neither => Winner::Conflict,
                Prefer::Source => Winner::There,
                Prefer::Target => Winner::Here,
            },
            discards_own: change.discards_own,
            is_standby: !change.promote,
            room_bytes: None,
        };
        let merge = |document: &mut Document, terms| {
            let mut base = base.clone();
            let items = Merger { document, base: &mut base, export: &self, target, terms }.run();
            asked.store(base, document);
            items
        };
        let unmerged = document.clone();
        let mut items = merge(document, terms);
        // One entry that does not fit must not keep revocations and objects from crossing.
        if !change.promote && document.check_fits(&unmerged).is_err() {
            let room_bytes = Some(unmerged.room_bytes());
            *document = unmerged;
            items = merge(document, Terms { room_bytes, ..terms });
        }
        if change.promote {
            describe_opening(&mut items, &change.buckets, document);
        }
        let warnings = Vec::from_iter(self.key_warning(target, "source"));
        Ok(v1::ImportSettingsResponse { items, warnings, ..Default::default() })
    }

    /// A bucket without stored settings has the default ones. Those are no choice of the target's unless they have protected
    /// objects, so they are the base of a new standby.
    fn add_bucket(
        &mut self,
        name: &str,
        is_created: bool,
        document: &Document,
        base: &mut Base,
        asked: &Mirroring<'_>,
    ) {
        let created_unix_ms = document.buckets.get(name).map_or(0, |own| own.created_unix_ms);
        let default = StoredBucket { created_unix_ms, ..StoredBucket::default() };
        let id = default.label(name);
        if is_created || !base.entries.contains_key(&id) {
            let is_new = match asked.change.buckets.iter().any(|named| named == name) && !asked.change.promote
            {
                true => !asked.used.contains(name),
                false => base.epoch == 0,
            };
            // Deleting the bucket here has withdrawn whatever access it gave, so only the operator may bring that back.
            let is_set = |agreed: &Agreed| agreed.digests.first().copied() != side_of(&default).digest();
            let was_set = base.voided.contains(&id) || base.entries.get(&id).is_some_and(is_set);
            let is_withdrawn = was_set && self.buckets.get(name).is_some_and(gives_access);
            let is_unset = is_new && !is_withdrawn && document.buckets.get(name) == Some(&default);
            base.on_crossed(id, if is_unset { side_of(&default) } else { Side::Unknown }, None);
        }
        self.buckets.entry(name.to_owned()).or_insert(default);
    }

    /// The ids of users' links follow from the oldest data key. The source's comes first, unless this cluster has had users.
    fn adopt_former_keys(&self, document: &mut Document, data_key: Option<&DataKey>, was_primary: bool) {
        let follows_source = !was_primary && self.shares_key(data_key);
        let own = if follows_source { std::mem::take(&mut document.former_keys) } else { Vec::new() };
        let has_users =
            document.issuers.keys().any(|name| !(follows_source && self.issuers.contains_key(name)));
        document.add_former_keys(self.former_keys(data_key), data_key.filter(|_| has_users));
        document.add_former_keys(own, data_key);
    }
}

impl Mirroring<'_> {
    /// The later of both clusters' bases. It is void if either has gone back to before what the other has received.
    /// With `takes_over`, this cluster was a primary since it stored its base, so only the other's can be up to date.
    fn base(&self, document: &Document, data_key: Option<&DataKey>, takes_over: bool) -> Result<Base, Error> {
        let change = self.change;
        let mut base =
            document.bases.get(&base_name(&self.own_id, &change.source)).cloned().unwrap_or_default();
        let text =
            data_key.map_or(Some(change.base.clone()), |key| key.derived(BASE_KEY).unseal_text(&change.base));
        let other: Option<Base> = text.and_then(|text| serde_json::from_str(&text).ok());
        // The source has sealed it with a data key that this cluster lacks.
        let is_unreadable = other.is_none() && !change.base.is_empty();
        let other = other.unwrap_or_default();
        // Without a mark, nothing shows that this cluster still has what it has sent.
        let is_unconfirmed = self.own_mark < other.mark || other.mark == 0 && !other.entries.is_empty();
        let has_gone_back = other.epoch >= base.epoch && is_unconfirmed;
        base.learn(other);
        let is_overtaken = !change.version.is_empty() && is_earlier(&change.version, &base.version);
        // The older export would count as a change, and undo the later one. A mirror of version 0.3.0 saves no mark.
        // An interrupted takeover leaves a base without a mark, whose version is of another history than a marked export.
        let is_outdated = match change.mark.filter(|mark| *mark > 0) {
            Some(mark) => mark < base.mark,
            None => is_overtaken,
        };
        if change.promote && is_outdated {
            return Err(Error::new(
                Code::ConditionFailed(None),
                "a running mirror has brought later settings: stop it, and promote again",
            ));
        }
        let has_source_gone_back =
            !change.promote && (is_overtaken || change.mark.is_some_and(|mark| mark < base.mark));
        if has_source_gone_back && !change.accepts_rollback {
            return Err(Error::new(
                Code::ConditionFailed(None),
                "later settings of this source have crossed before: try again, or pass --overwrite if it went back in time",
            ));
        }
        if has_gone_back || has_source_gone_back || takes_over && is_unreadable {
            base.forget();
        }
        Ok(base)
    }

    /// A higher mark alone is no reason to write. Two sites that mirror each other would never come to rest.
    fn store(&self, mut base: Base, document: &mut Document) {
        let name = base_name(&self.own_id, &self.change.source);
        make_fit(&mut base, &name, document);
        let is_due = self.change.promote || base.mark == 0 || document.bases.get(&name) != Some(&base);
        if self.is_at_level_5 && is_due {
            base.mark = base.mark.max(self.change.mark.unwrap_or(0));
            base.version = if base.mark == 0 { self.change.version.clone() } else { String::new() };
            document.bases.retain(|name, _| name.starts_with(&self.own_id));
            document.bases.insert(name, base);
        }
    }
}

impl Document {
    /// What this cluster has received from `other_id`, for a mirror in the opposite direction. Empty if nothing.
    pub fn sealed_base(
        &self,
        own_id: &str,
        other_id: &str,
        data_key: Option<&DataKey>,
        ambient: &dyn Ambient,
    ) -> String {
        let Some(base) = self.bases.get(&base_name(own_id, other_id)) else { return String::new() };
        let text = serde_json::to_string(base).expect("it is text and numbers");
        match data_key {
            Some(key) => key.derived(BASE_KEY).seal_text(text, ambient),
            None => text,
        }
    }
}

fn gives_access(bucket: &StoredBucket) -> bool {
    let policy = parse_bucket_config(&bucket.config).unwrap_or_default();
    loosens(&BucketPolicy { undo: policy.undo.clone(), ..BucketPolicy::default() }, &policy)
}

/// A base takes half as much space as its access keys, and must not keep a source that is within its limits from being promoted.
/// Plain keys never change, so without their entries only a revocation that is no longer remembered becomes a conflict.
fn make_fit(base: &mut Base, name: &str, document: &mut Document) {
    let stored = document.bases.remove_entry(name);
    let fits =
        document.has_room_for(serde_json::to_vec(base).expect("it is text and numbers").len() + name.len());
    document.bases.extend(stored);
    if fits {
        return;
    }
    for (id, _) in document.keys.iter().filter(|(_, key)| key.iam.is_none() && key.s3.is_none()) {
        base.entries.remove(&format!("{} {id}", StoredKey::NAME));
    }
    base.voided.insert(PLAIN_KEYS.to_owned());
}

/// Restored data folders get a new cluster id, and so lose their outdated bases.
fn base_name(own_id: &str, other_id: &str) -> String {
    format!("{own_id} {other_id}")
}

fn set_roles(document: &mut Document, change: &v1::MirrorChange, now_unix_ms: u64) -> Result<(), Error> {
    if !(1..=SOURCE_BYTES_MAX).contains(&change.source.len()) {
        return Err(invalid("the id of a mirror's source has 1 to 512 bytes"));
    }
    if change.version.len() > VERSION_BYTES_MAX {
        return Err(invalid("the version of a source's settings has at most 512 bytes"));
    }
    for name in &change.buckets {
        check_not_reserved(&BucketName::new(name)?)?;
        let source = if change.promote { "" } else { &change.source };
        let was = document.mirrors.insert(name.clone(), source.to_owned());
        if change.promote && was.is_none_or(|was| !was.is_empty() && was != change.source) {
            return Err(invalid(format!("bucket {name} is not a standby of this source")));
        }
        let new = StoredBucket { created_unix_ms: now_unix_ms, ..StoredBucket::default() };
        document.buckets.entry(name.clone()).or_insert(new);
    }
    Ok(())
}

/// A standby's settings are off, so a promotion turns all of them on, whenever they have crossed.
fn describe_opening(items: &mut Vec<Item>, promoted: &[String], document: &Document) {
    for (name, bucket) in document.buckets.iter().filter(|(name, _)| promoted.contains(*name)) {
        let opened = Item {
            name: bucket.label(name),
            restored: true,
            changes: StoredBucket::changes(None, bucket),
            ..Item::default()
        };
        match items.iter_mut().find(|item| item.name == opened.name) {
            Some(item) if item.conflict => {}
            Some(item) if item.kept => {
                let own = format!(
                    "these are the target's own settings; with the source's: {}",
                    item.changes.join("; ")
                );
                *item = Item { kept: true, ..opened };
                item.changes.push(own);
            }
            Some(item) => *item = opened,
            None => items.push(opened),
        }
    }
}
