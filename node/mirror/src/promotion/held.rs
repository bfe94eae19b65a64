//! Lists the deletes that the mirror has held, and applies them if the operator asks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, stream};
use holdfast_core::head::Head;
use holdfast_core::versions::{VersionId, marker};

use super::{HeldDeletes, Promotion};
use crate::error::Result;
use crate::item::Item;
use crate::ledger::{Held, Holds, Ledger};
use crate::report::{Action, Change};
use crate::run::unix_ms;
use crate::store::Place;

const KEYS_AT_ONCE: usize = 32;

impl Promotion<'_> {
    /// Lists the held deletes. Answers a refusal unless the operator has decided on them.
    pub(super) async fn check_held(&self, bucket: &str) -> Result<Option<String>> {
        if self.held_deletes == Some(HeldDeletes::Apply) && !self.dry_run {
            return Ok(None);
        }
        let count = self.visit_held(bucket, false).await?;
        if count == 0 || self.held_deletes.is_some() {
            return Ok(None);
        }
        let advice = match self.ledger(bucket).read::<Holds>().await?.is_doubted {
            true => ". The source gave no evidence of them, so it may have lost these files",
            false => "",
        };
        Ok(Some(format!(
            "bucket {bucket} has {count} held deletes: pass --held-deletes apply to delete these versions, or --held-deletes drop to serve them{advice}"
        )))
    }

    /// Reports each held delete whose version is still there, and makes it if it `deletes`. Answers how many.
    pub(super) async fn visit_held(&self, bucket: &str, deletes: bool) -> Result<u64> {
        let ledger = self.ledger(bucket);
        let mut seen = BTreeSet::new();
        let mut count = 0;
        let pages = ledger.read::<Holds>().await?.held;
        let closed = last_closed(ledger, pages.clone()).await?;
        for number in pages {
            let mut keys = BTreeMap::<_, Vec<_>>::new();
            for (index, held) in ledger.read_page::<Vec<Held>>(number).await?.into_iter().enumerate() {
                let is_cancelled = closed
                    .get(&held.key)
                    .is_some_and(|last| (number, index) < last.position && held.group != last.group);
                if is_cancelled || held.is_closing() {
                    continue;
                }
                if seen.insert(*blake3::hash([&*held.copy, &held.key].concat().as_bytes()).as_bytes()) {
                    keys.entry(held.key.clone()).or_default().push(held);
                }
            }
            for some in Vec::from_iter(keys).chunks(KEYS_AT_ONCE) {
                let visits = Vec::from_iter(
                    some.iter().map(|(key, held)| self.visit_key((bucket, key), held, deletes)),
                );
                count += try_join_all(visits).await?.iter().sum::<u64>();
            }
        }
        Ok(count)
    }

    async fn visit_key(
        &self,
        name @ (bucket, key): (&str, &str),
        held: &[Held],
        deletes: bool,
    ) -> Result<u64> {
        let versions = self.target.versions(name).await?;
        let mut count = 0;
        if self.held_deletes == Some(HeldDeletes::Apply) && needs_marker(&versions, held) {
            if deletes {
                let place = Place { versions: &versions, replaces: false, resumes: false };
                self.target
                    .write(name, Item { id: None, ..new_marker() }, stream::empty().boxed(), place, None)
                    .await?;
            }
            self.observer.on_notice(&format!(
                "{bucket}/{key} gets a delete marker: its later changes at the source never crossed, so the versions that remain are outdated"
            ));
        }
        // The oldest first, so that no step shows a version that is to go as well.
        for copy in &versions {
            let id = Held::copy_id(copy);
            let Some(held) = held.iter().find(|held| held.copy == id) else { continue };
            if deletes && held.leaves_marker {
                let place = Place { versions: &versions, replaces: true, resumes: false };
                self.target.write(name, new_marker(), stream::empty().boxed(), place, None).await?;
            } else if deletes {
                self.target.remove(name, copy, None).await?;
            }
            self.observer.on_change(&Change {
                done: deletes,
                held: self.held_deletes != Some(HeldDeletes::Apply),
                returns: self.held_deletes == Some(HeldDeletes::Drop),
                ..Change::new(Action::Delete, bucket, key, copy)
            });
            count += 1;
        }
        Ok(count)
    }
}

/// Whether a version that must not be served would be current after the `held` deletes.
fn needs_marker(versions: &[Item], held: &[Held]) -> bool {
    let entry_of = |copy: &Item| {
        let id = Held::copy_id(copy);
        held.iter().find(|held| held.copy == id)
    };
    let is_asked_for = versions.iter().filter_map(entry_of).any(|held| held.needs_marker);
    let remaining = versions.iter().rfind(|copy| entry_of(copy).is_none_or(|held| held.leaves_marker));
    is_asked_for && remaining.is_some_and(|copy| !copy.is_marker() && entry_of(copy).is_none())
}

fn new_marker() -> Item {
    let object = marker(unix_ms());
    Item::saved(VersionId::Null, Head::of(&object), 0, object.hash, object.modified_unix_ms)
}

/// The entry that closes a [group](Held::group) of held deletes.
struct Closed {
    /// Its page, and its index there.
    position: (u64, usize),
    group: String,
}

/// The last closed group of each key.
async fn last_closed(ledger: Ledger<'_>, pages: Range<u64>) -> Result<BTreeMap<String, Closed>> {
    let mut closed = BTreeMap::new();
    for number in pages {
        for (index, held) in ledger.read_page::<Vec<Held>>(number).await?.into_iter().enumerate() {
            if held.is_closing() {
                closed.insert(held.key, Closed { position: (number, index), group: held.group });
            }
        }
    }
    Ok(closed)
}
