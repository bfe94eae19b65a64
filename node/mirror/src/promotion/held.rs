//! Lists the deletes that the mirror has held, and applies them if the operator asks.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, stream};
use holdfast_core::head::Head;
use holdfast_core::mirror::{CopyId, HeldDelete, Successor, needs_marker};
use holdfast_core::versions::{VersionId, marker};

use super::{HeldDeletes, Promotion};
use crate::error::{Kind, Result};
use crate::guard::weakens_lock;
use crate::held::{Held, Log, copy_id, key_hash};
use crate::item::Item;
use crate::ledger::Holds;
use crate::report::{Action, Change};
use crate::run::unix_ms;
use crate::store::Place;

const KEYS_AT_ONCE: usize = 32;

/// The held deletes of one key.
struct HeldKey<'a> {
    key: &'a str,
    deletes: BTreeMap<CopyId, HeldDelete>,
    unconfirmed: Vec<CopyId>,
}

/// How many held deletes name a version that is still there.
#[derive(Clone, Copy, Default)]
pub(super) struct Found {
    all: u64,
    unconfirmed: u64,
}

impl Promotion<'_> {
    /// Lists the held deletes. Answers a refusal unless the operator has decided on them.
    pub(super) async fn check_held(&self, bucket: &str) -> Result<Option<String>> {
        let ledger = self.ledger(bucket);
        if self.held_deletes == Some(HeldDeletes::Apply) && !self.dry_run {
            // They are listed as they are made.
            if self.accept_loss {
                return Ok(None);
            }
            let Log { holds, index } = Log::read(ledger).await?;
            if !index.has_unconfirmed(ledger.checked_unix_ms(&holds).await?) {
                return Ok(None);
            }
        }
        let Found { all, unconfirmed } = self.visit_held(bucket, false).await?;
        let doubt = (unconfirmed > 0 && !self.accept_loss).then(|| unconfirmed_cause(bucket, unconfirmed));
        match self.held_deletes {
            Some(HeldDeletes::Apply) => return Ok(doubt),
            None if all > 0 => {}
            _ => return Ok(None),
        }
        let advice = match ledger.read::<Holds>().await?.is_doubted {
            true => ". The source gave no evidence of them, so it may have lost these files",
            false => "",
        };
        let doubt = doubt.map(|doubt| format!(". {doubt}")).unwrap_or_default();
        Ok(Some(format!(
            "bucket {bucket} has {all} held deletes: pass --held-deletes apply to delete these versions, or --held-deletes drop to serve them{advice}{doubt}"
        )))
    }

    /// Reports each held delete whose version is still there, and makes it if it `deletes`.
    pub(super) async fn visit_held(&self, bucket: &str, deletes: bool) -> Result<Found> {
        let ledger = self.ledger(bucket);
        let mut visited = BTreeSet::new();
        let mut found = Found::default();
        loop {
            let Log { holds, mut index } = Log::read(ledger).await?;
            let checked_unix_ms = ledger.checked_unix_ms(&holds).await?;
            for number in holds.held {
                let page: Vec<Held> = ledger.read_page(number).await?;
                let keys = page.iter().filter_map(|Held { key, .. }| {
                    let hash = key_hash(key);
                    let unconfirmed = index.unconfirmed(hash, checked_unix_ms);
                    let held = HeldKey { key, deletes: index.take(hash), unconfirmed };
                    (!held.deletes.is_empty() && visited.insert(hash)).then_some(held)
                });
                let mut keys = Vec::from_iter(keys);
                keys.sort_unstable_by_key(|held| held.key);
                for some in keys.chunks(KEYS_AT_ONCE) {
                    let visits =
                        Vec::from_iter(some.iter().map(|held| self.visit_key(bucket, held, deletes)));
                    for of_key in try_join_all(visits).await? {
                        found.all += of_key.all;
                        found.unconfirmed += of_key.unconfirmed;
                    }
                }
            }
            // Otherwise a running mirror has moved the remaining keys to newer pages.
            if index.is_empty() {
                return Ok(found);
            }
        }
    }

    /// Names the objects that the source has deleted and written again, and that therefore stay. Answers whether there are any.
    pub(super) async fn report_overwritten(&self, bucket: &str) -> Result<bool> {
        let ledger = self.ledger(bucket);
        let Log { holds, mut index } = Log::read(ledger).await?;
        if !index.has_overwritten() {
            return Ok(false);
        }
        for number in holds.held {
            for Held { key, .. } in ledger.read_page::<Vec<Held>>(number).await? {
                if index.take(key_hash(&key)).values().any(|held| held.successor == Successor::Object) {
                    self.observer.on_notice(&format!(
                        "{bucket}/{key} is outdated: the source has deleted it and written it again, and that write never crossed"
                    ));
                }
            }
        }
        Ok(true)
    }

    async fn visit_key(&self, bucket: &str, held: &HeldKey<'_>, deletes: bool) -> Result<Found> {
        let HeldKey { key, deletes: held, unconfirmed } = held;
        let name = (bucket, *key);
        let versions = self.target.versions(name).await?;
        let ids = Vec::from_iter(versions.iter().map(copy_id));
        let is_unconfirmed = |id: &CopyId| unconfirmed.binary_search(id).is_ok();
        let unconfirmed = ids.iter().filter(|id| is_unconfirmed(id)).count() as u64;
        if unconfirmed > 0 && self.held_deletes != Some(HeldDeletes::Drop) {
            self.observer.on_notice(&format!("{bucket}/{key} has an unconfirmed held delete"));
            // A running mirror has changed the log since the review.
            if deletes && !self.accept_loss {
                return Err(Kind::Conflict.because(format!(
                    "bucket {bucket} was not promoted, and other held deletes may have been applied: {}",
                    unconfirmed_cause(bucket, unconfirmed)
                )));
            }
        }
        let stays_hidden = has_own_marker(&versions, held);
        let mut count = 0;
        if self.held_deletes == Some(HeldDeletes::Apply) && needs_marker(&ids, held) {
            if deletes {
                let place = Place { versions: &versions, replaces: false, resumes: false };
                self.target
                    .write(name, Item { id: None, ..new_marker() }, stream::empty().boxed(), place, None)
                    .await?;
            }
            self.observer.on_notice(&format!(
                "{bucket}/{key} gets a delete marker: its later changes at the source never crossed, so the versions that remain are outdated"
            ));
        } else if stays_hidden {
            self.observer.on_notice(&format!(
                "{bucket}/{key} stays hidden by a delete marker, which an interrupted --held-deletes apply may have added"
            ));
        }
        // The oldest first, so that no step shows a version that is to go as well.
        for (copy, id) in versions.iter().zip(ids) {
            let Some(held) = held.get(&id).filter(|held| held.successor != Successor::Object) else {
                continue;
            };
            if deletes && held.successor == Successor::Marker {
                let place = Place { versions: &versions, replaces: true, resumes: false };
                self.target.write(name, new_marker(), stream::empty().boxed(), place, None).await?;
            } else if deletes {
                self.target.remove(name, copy, None).await?;
            }
            self.observer.on_change(&Change {
                done: deletes,
                held: self.held_deletes != Some(HeldDeletes::Apply),
                unconfirmed: is_unconfirmed(&id),
                returns: self.held_deletes == Some(HeldDeletes::Drop) && !stays_hidden,
                unlocks: self.held_deletes != Some(HeldDeletes::Drop) && weakens_lock(copy, &Item::default()),
                ..Change::new(Action::Delete, bucket, key, copy)
            });
            count += 1;
        }
        Ok(Found { all: count, unconfirmed })
    }
}

fn unconfirmed_cause(bucket: &str, count: u64) -> String {
    format!(
        "{count} held deletes of bucket {bucket} are unconfirmed: they are older than a mirror's last check of the bucket, so the \
         source may have these versions again. Before they are applied, run one pass, or check them and pass --accept-loss. \
         With --held-deletes drop, every held version stays"
    )
}

/// Whether the key ends in a delete marker, although it needed one when its deletes were held.
fn has_own_marker(versions: &[Item], held: &BTreeMap<CopyId, HeldDelete>) -> bool {
    let is_hidden = versions.last().is_some_and(|top| top.is_marker() && !held.contains_key(&copy_id(top)));
    is_hidden && held.values().any(|held| held.outdated.is_some())
}

fn new_marker() -> Item {
    let object = marker(unix_ms());
    Item::saved(VersionId::Null, Head::of(&object), 0, object.hash, object.modified_unix_ms)
}
