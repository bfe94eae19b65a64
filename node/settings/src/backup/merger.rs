//! Applies [`merge`] to every entry of an export, and reports each result. A preview runs this on a copy of the settings.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::mirror::merge::{Base, Side, Winner, merge};
use holdfast_proto::v1::import_settings_response::Item;

use super::kinds::{Kind, Surroundings};
use super::{Export, REMOVED_MAX, Target, remember_removal};
use crate::document::Document;
use crate::group::StoredGroup;

/// Among the voided names of a base that lacks the entries of some access keys, for lack of space.
pub(super) const PLAIN_KEYS: &str = "keys";

/// An upper bound for an entry's record in a base, without its name.
const BASE_ENTRY_BYTES: usize = 128;

/// What a command asks of the merge.
#[derive(Clone, Copy)]
pub(super) struct Terms<'a> {
    /// Whether it merges the entries of a bucket or, for `None`, those of the whole cluster.
    pub(super) covers: &'a dyn Fn(Option<&str>) -> bool,
    /// Who wins a conflict, by the entry's kind and name.
    pub(super) prefers: &'a dyn Fn(&str, &str) -> Winner,
    /// The export also wins against changes that only this cluster has made.
    pub(super) discards_own: bool,
    /// New credentials and hooks are only checked.
    pub(super) is_standby: bool,
    /// By how much the entries may grow in all. An entry that needs more is left out. `None`: the write checks the size.
    pub(super) room_bytes: Option<usize>,
}

pub(super) struct Merger<'a> {
    pub(super) document: &'a mut Document,
    pub(super) base: &'a mut Base,
    pub(super) export: &'a Export,
    pub(super) target: &'a Target<'a>,
    pub(super) terms: Terms<'a>,
}

/// One entry on both sides, and what the merge has decided.
struct Entry<K> {
    name: String,
    /// Its name among the removals and in the base.
    id: String,
    here: Option<K>,
    there: Option<K>,
    here_side: Side,
    there_side: Side,
    /// Why this cluster cannot use `there`.
    unusable: Option<&'static str>,
    winner: Winner,
    disables: bool,
    /// It is added only by the promotion.
    waits: bool,
}

impl Merger<'_> {
    pub(super) fn run(mut self) -> Vec<Item> {
        // Without `..`, so that a new kind of entry does not compile until it is merged here.
        let Export {
            buckets,
            issuers,
            policies,
            groups,
            keys,
            hooks,
            removed: _,
            exported_unix_ms: _,
            data_key_id: _,
            former_data_key_ids: _,
            former_keys: _,
        } = self.export;
        [
            self.merge_all(buckets),
            self.merge_all(issuers),
            self.merge_all(policies),
            self.merge_all(groups),
            self.merge_all(keys),
            self.merge_all(hooks),
        ]
        .concat()
    }

    fn merge_all<K: Kind>(&mut self, exported: &BTreeMap<String, K>) -> Vec<Item> {
        let mut names = BTreeSet::from_iter(K::table(self.document).keys().chain(exported.keys()).cloned());
        let former = self.export.removed.keys().chain(self.base.entries.keys());
        names.extend(former.filter_map(|id| id.strip_prefix(K::NAME)?.strip_prefix(' ')).map(str::to_owned));
        let mut entries = Vec::from_iter(names.into_iter().filter_map(|name| self.decide(name, exported)));
        entries.sort_by_key(|entry| (entry.there.as_ref().is_some_and(K::has_parent), entry.here.is_none()));
        // First, because another entry may take over a URL, an access key id or a domain.
        for entry in entries.iter().filter(|entry| entry.winner == Winner::There) {
            K::table(self.document).remove(&entry.name);
        }
        let items = entries.iter().filter_map(|entry| self.apply(entry)).collect();
        for entry in entries.iter().filter(|entry| entry.waits) {
            K::table(self.document).remove(&entry.name);
        }
        items
    }

    /// `None`: the command does not cover it.
    fn decide<K: Kind>(&mut self, name: String, exported: &BTreeMap<String, K>) -> Option<Entry<K>> {
        let covers = self.terms.covers;
        let id = format!("{} {name}", K::NAME);
        let mut there = exported.get(&name).filter(|entry| covers(entry.bucket(&name))).cloned();
        let stored = K::table(self.document).get(&name).cloned();
        let here =
            stored.or_else(|| there.as_ref().and_then(|_| K::implied(&name, self.document, self.export)));
        let any = there.as_ref().or(here.as_ref()).or(exported.get(&name));
        if !covers(any.and_then(|entry| entry.bucket(&name))) {
            return None;
        }
        let unusable = there.as_mut().and_then(|entry| entry.unseal(self.export, self.target.data_key).err());
        let here_side = here.as_ref().map_or_else(|| self.absence_here::<K>(&id), side_of);
        let there_side = there.as_ref().map_or_else(|| self.absence_there::<K>(&id), side_of);
        let merged = merge(self.base.entries.get(&id), here_side, there_side);
        let is_discarded =
            self.terms.discards_own && here_side != Side::Revoked && there_side != Side::Unknown;
        let winner = match merged.winner {
            Winner::Here | Winner::Conflict if is_discarded => Winner::There,
            Winner::Conflict => (self.terms.prefers)(K::NAME, &name),
            winner => winner,
        };
        let waits = self.terms.is_standby && K::WAITS && here.is_none() && merged.winner == Winner::There;
        let disables = merged.disables && !is_discarded;
        Some(Entry { name, id, here, there, here_side, there_side, unusable, winner, disables, waits })
    }

    fn absence_here<K: Kind>(&self, id: &str) -> Side {
        let removed = &self.document.removed;
        if removed.contains_key(id) {
            return if K::REUSES_NAMES { Side::Removed } else { Side::Revoked };
        }
        let may_be_forgotten = K::IS_REMEMBERED
            && removed.len() >= REMOVED_MAX
            && removed.values().all(|unix_ms| *unix_ms >= self.export.exported_unix_ms);
        if may_be_forgotten { Side::Removed } else { Side::Unknown }
    }

    /// A cluster with another data key has not made this one's access keys, and cannot revoke them.
    fn absence_there<K: Kind>(&self, id: &str) -> Side {
        match self.export.removed.contains_key(id) {
            true if !K::REUSES_NAMES && self.export.shares_key(self.target.data_key) => Side::Revoked,
            true => Side::Removed,
            // Neither the base nor the remembered removals can tell that it was revoked there.
            false
                if !K::REUSES_NAMES
                    && self.base.voided.contains(PLAIN_KEYS)
                    && self.export.removed.len() >= REMOVED_MAX =>
            {
                Side::Removed
            }
            false => Side::Unknown,
        }
    }

    /// `None`: there is nothing to report.
    fn apply<K: Kind>(&mut self, entry: &Entry<K>) -> Option<Item> {
        match (entry.winner, &entry.there) {
            (Winner::Both | Winner::There, None) => {
                self.record_absence(entry);
                entry.here.as_ref().map(|_| Item { restored: true, ..entry.item() })
            }
            (Winner::Both, Some(_)) if entry.here_side != entry.there_side => {
                let skipped = "one site has versioning or Object Lock, which cannot be turned off".to_owned();
                Some(Item { kept: true, skipped, ..entry.item() })
            }
            (Winner::Both, Some(_)) => {
                self.base.on_crossed(entry.id.clone(), entry.there_side, None);
                Some(Item { changes: Vec::new(), ..entry.item() })
            }
            (Winner::There, Some(there))
                if entry.here.is_none() && !there.namesakes(self.document).is_empty() =>
            {
                Some(self.settle_namesakes(entry, there))
            }
            (Winner::There, Some(there)) => match self.take(entry, there.clone()) {
                Ok(item) => (!entry.waits).then_some(item),
                Err(why) => Some(self.leave_out(entry, why)),
            },
            (Winner::Here, _) if entry.there_side == Side::Unknown => None,
            (Winner::Here, _) => Some(self.keep(entry)),
            (Winner::Conflict, _) => {
                let own = K::table(self.document).get_mut(&entry.name);
                let restored = entry.disables && own.is_some_and(disable);
                Some(Item { conflict: true, restored, skipped: self.why_kept(entry), ..entry.item() })
            }
        }
    }

    /// Both sites have made an account of one name. The cluster's own would stay in force whatever the sender withdraws.
    fn settle_namesakes<K: Kind>(&mut self, entry: &Entry<K>, there: &K) -> Item {
        let skipped = "another key of the cluster has its access key id".to_owned();
        match if self.terms.discards_own { Winner::There } else { (self.terms.prefers)(K::NAME, &entry.name) }
        {
            Winner::There => {}
            Winner::Here => return Item { skipped, ..self.keep(entry) },
            _ => return Item { conflict: true, skipped, ..entry.item() },
        }
        let mut removals = Vec::new();
        for name in there.namesakes(self.document) {
            let own = K::table(self.document).remove(&name);
            removals.extend(own.map(|own| format!("removed the cluster's {}", own.label(&name))));
            remember_removal(self.document, format!("{} {name}", K::NAME), self.target.now_unix_ms);
        }
        let mut item =
            self.take(entry, there.clone()).unwrap_or_else(|skipped| Item { skipped, ..entry.item() });
        item.changes.extend(removals);
        Item { restored: true, ..item }
    }

    fn record_absence<K: Kind>(&mut self, entry: &Entry<K>) {
        let removed_unix_ms = self.export.removed.get(&entry.id).copied();
        // Removing an entry frees the room for this. The removal of any other can wait for the promotion.
        let needs_room = entry.here.is_none() && !self.document.removed.contains_key(&entry.id);
        if let Some(unix_ms) = removed_unix_ms.or(entry.here.as_ref().map(|_| self.target.now_unix_ms))
            && (!needs_room || self.take_room(bookkeeping_bytes(&entry.id)).is_ok())
        {
            remember_removal(self.document, entry.id.clone(), unix_ms);
        }
        // Without a base, a remembered removal would conflict with the next use of the name.
        if K::REUSES_NAMES && self.document.removed.contains_key(&entry.id) {
            self.base.on_crossed(entry.id.clone(), Side::Removed, None);
        } else {
            self.base.entries.remove(&entry.id);
        }
    }

    fn take<K: Kind>(&mut self, entry: &Entry<K>, mut new: K) -> Result<Item, String> {
        entry.unusable.map_or(Ok(()), Err)?;
        if let Some(old) = &entry.here {
            new.inherit(old).map_err(|error| error.message)?;
        }
        let is_policy_shared = |name: &str| {
            let own = self.document.policies.get(name);
            own == self.export.policies.get(name)
                || own.is_some() && self.base.entries.contains_key(&format!("{} {name}", String::NAME))
        };
        let is_group_shared = |name: &str| {
            let own = self.document.groups.get(name);
            let is_agreed = own == self.export.groups.get(name)
                || own.is_some() && self.base.entries.contains_key(&format!("{} {name}", StoredGroup::NAME));
            let mut policies = self.export.groups.get(name).into_iter().flat_map(|group| &group.policies);
            is_agreed && policies.all(|policy| is_policy_shared(policy))
        };
        let around = Surroundings {
            document: self.document,
            target: self.target,
            is_policy_shared: &is_policy_shared,
            is_group_shared: &is_group_shared,
        };
        new.check(&entry.name, entry.here.as_ref(), &around)?;
        if !entry.waits {
            self.take_room(growth_bytes(entry, &new))?;
            let stored_as =
                side_of(&new).digest().filter(|digest| entry.there_side.digest() != Some(*digest));
            self.base.on_crossed(entry.id.clone(), entry.there_side, stored_as);
            self.document.removed.remove(&entry.id);
        }
        if entry.disables {
            disable(&mut new);
        }
        let kept = side_of(&new) != entry.there_side;
        let changes = K::changes(entry.here.as_ref(), &new);
        K::table(self.document).insert(entry.name.clone(), new);
        Ok(Item { restored: true, kept, changes, ..entry.item() })
    }

    fn take_room(&mut self, growth_bytes: usize) -> Result<(), &'static str> {
        let Some(room_bytes) = &mut self.terms.room_bytes else { return Ok(()) };
        *room_bytes = room_bytes
            .checked_sub(growth_bytes)
            .ok_or("the cluster's settings have no room for it: remove unused keys or rules there")?;
        Ok(())
    }

    /// An outdated entry that stays in force is a conflict, since it may give access that its sender has withdrawn.
    fn leave_out<K: Kind>(&mut self, entry: &Entry<K>, skipped: String) -> Item {
        let Some(old) = &entry.here else { return Item { skipped, ..entry.item() } };
        let preferred = (self.terms.prefers)(K::NAME, &entry.name);
        if preferred == Winner::There && K::IS_REMEMBERED {
            // No removal is recorded, so the sender's entry can follow once its obstacle is gone.
            self.base.on_crossed(entry.id.clone(), Side::Unknown, None);
            let skipped = format!("{skipped}. The cluster's outdated one is removed");
            return Item { restored: true, skipped, ..entry.item() };
        }
        let mut old = old.clone();
        if matches!(entry.there_side, Side::Present { is_disabled: true, .. }) {
            disable(&mut old);
        }
        K::table(self.document).insert(entry.name.clone(), old);
        match preferred {
            Winner::Here => self.keep(entry),
            _ => Item { conflict: true, skipped, ..entry.item() },
        }
    }

    fn keep<K: Kind>(&mut self, entry: &Entry<K>) -> Item {
        self.base.on_crossed(entry.id.clone(), entry.there_side, None);
        if entry.disables
            && let Some(own) = K::table(self.document).get_mut(&entry.name)
            && disable(own)
        {
            return Item {
                restored: true,
                kept: true,
                changes: K::changes(entry.here.as_ref(), own),
                ..entry.item()
            };
        }
        Item { kept: true, skipped: self.why_kept(entry), ..entry.item() }
    }

    fn why_kept<K: Kind>(&self, entry: &Entry<K>) -> String {
        match entry.here_side {
            Side::Present { .. } => format!("the cluster's {} of this name differs, and stays", K::NAME),
            Side::Removed if !self.document.removed.contains_key(&entry.id) => {
                format!(
                    "it may have been revoked: the cluster remembers only its last {REMOVED_MAX} revocations"
                )
            }
            _ => "it was revoked or deleted in the cluster".to_owned(),
        }
    }
}

impl<K: Kind> Entry<K> {
    /// Names it, with the changes that the export's entry would make.
    fn item(&self) -> Item {
        match (&self.here, &self.there) {
            (here, Some(there)) => Item {
                name: there.label(&self.name),
                changes: K::changes(here.as_ref(), there),
                ..Item::default()
            },
            (here, None) => Item {
                name: format!("the removal of {}", self.id),
                changes: here.iter().map(|old| format!("removed {}", old.label(&self.name))).collect(),
                ..Item::default()
            },
        }
    }
}

/// By how much the settings grow if `new` takes the place of the cluster's entry.
fn growth_bytes<K: Kind>(entry: &Entry<K>, new: &K) -> usize {
    let bytes = |entry: &K| serde_json::to_vec(entry).expect("it is text and numbers").len();
    match &entry.here {
        Some(old) => bytes(new).saturating_sub(bytes(old)),
        None => bytes(new) + bookkeeping_bytes(&entry.id),
    }
}

/// An upper bound for a new name in a table or among the removals, and for its record in the base.
fn bookkeeping_bytes(id: &str) -> usize {
    2 * id.len() + BASE_ENTRY_BYTES
}

/// Bases store the digest, so another formula would make every entry look changed.
pub(super) fn side_of<K: Kind>(entry: &K) -> Side {
    let mut entry = entry.clone();
    entry.normalize();
    let is_disabled = entry.disabled().is_some_and(std::mem::take);
    let hash = blake3::hash(&serde_json::to_vec(&entry).expect("it is text and numbers"));
    Side::Present {
        digest: u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer")),
        is_disabled,
    }
}

/// Whether it was enabled.
fn disable(entry: &mut impl Kind) -> bool {
    entry.disabled().is_some_and(|disabled| !std::mem::replace(disabled, true))
}
