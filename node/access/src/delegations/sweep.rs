//! Deletes the rows that have ended, and repairs their indexes. Every node does, since this needs no agreement.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::try_join_all;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::BucketName;
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Version;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::Head;
use node_backend::system_rows::{Scan, row_name};
use node_env::tasks;
use node_settings::store::SettingsStore;

use super::table::{Row, Table, unless_changed};
use super::{StoredGrant, StoredLink, index};
use crate::authorizer::Authorizer;

/// A pointer without a row is kept far longer than the write of that row can take.
const ORPHAN_KEPT_MS: u64 = 3_600_000;
const REMOVED_AT_ONCE: usize = 32;

/// Sweeps the tables of all buckets. It reads heads, and holds a short hash of each pointer.
pub struct Sweeper {
    backend: Arc<dyn Backend>,
    settings: Arc<SettingsStore>,
}

impl Sweeper {
    pub fn new(authorizer: &Authorizer) -> Self {
        Self { backend: authorizer.backend.clone(), settings: authorizer.settings.clone() }
    }

    /// Answers how many registers of grants it has left alone.
    pub async fn sweep(&self) -> Result<usize, Error> {
        let links = self.sweep_table::<StoredLink>().await;
        links.and(self.sweep_table::<StoredGrant>().await)
    }

    async fn sweep_table<R: Row>(&self) -> Result<usize, Error> {
        let now_unix_ms = self.backend.clock(&R::TABLE.name("")?).past_unix_ms;
        // Older nodes delete the pointers that they do not know, and write rows without them.
        let repairs = R::INDEX_MARKER.is_none() || self.backend.feature_level() >= FeatureLevel::MERGE;
        let settings = self.settings.current().await?;
        let mut orphans = BTreeSet::new();
        let mut pointers = self.scan(SystemTable::GRANT_POINTERS);
        while let Some((key, ..)) = pointers.next().await? {
            orphans.extend(points_into::<R>(key.as_str()).then(|| digest(key.as_str())));
        }
        let mut kept = orphans.len();
        let mut markers = BTreeSet::new();
        let mut rows = self.scan(R::TABLE);
        while let Some((key, version, head)) = rows.next().await? {
            if R::ends_unix_ms(&head).max(head.modified_unix_ms) < now_unix_ms.saturating_sub(R::KEPT_MS) {
                self.remove(key.as_str(), version).await?;
                continue;
            }
            kept += 1;
            let bucket = SystemTable::shared_bucket(key.as_str()).unwrap_or_default();
            if index::is_moving(&head) {
                // The read finishes or forgets an abandoned move.
                Table::<R>::new(&self.backend, BucketName::new(bucket)?, &settings.document, soon())
                    .get(index::id_in(key.as_str()))
                    .await?;
            }
            let may_write = repairs && !settings.document.is_standby(bucket);
            markers.extend(index::marker::<R>(bucket).map(|marker| (marker, may_write)));
            for pointer in index::pointers::<R>(bucket, index::id_in(key.as_str()), &Head::of(&head)) {
                if !orphans.remove(&digest(&pointer)) && may_write {
                    self.backend.put_empty_row(&pointer, soon()).await?;
                }
            }
        }
        for (marker, may_write) in markers {
            if !orphans.remove(&digest(&marker)) && may_write {
                self.backend.put_empty_row(&marker, soon()).await?;
            }
        }
        let mut pointers = self.scan(SystemTable::GRANT_POINTERS);
        while !orphans.is_empty()
            && let Some((key, version, head)) = pointers.next().await?
        {
            if orphans.remove(&digest(key.as_str()))
                && head.modified_unix_ms < now_unix_ms.saturating_sub(ORPHAN_KEPT_MS)
            {
                kept -= usize::from(self.remove(key.as_str(), version).await?);
            }
        }
        Ok(kept)
    }

    fn scan(&self, table: SystemTable) -> Scan {
        Scan::new(&self.backend, table.key(""))
    }

    async fn remove(&self, key: &str, version: Version) -> Result<bool, Error> {
        unless_changed(self.backend.delete_row(row_name(key)?, Condition::IfVersion(version), soon()).await)
    }
}

/// Ends the links and grants of a deleted bucket, which would otherwise open the files of the next one with its name. It also does so if
/// `deleted` found no bucket: an earlier attempt may have stopped here.
pub async fn end_with_bucket<T>(
    backend: Arc<dyn Backend>,
    bucket: &BucketName,
    deleted: Result<T, Error>,
) -> Result<T, Error> {
    if deleted.as_ref().is_err_and(|error| error.code != Code::NotFound) {
        return deleted;
    }
    let prefixes = [StoredGrant::TABLE, StoredLink::TABLE].map(|table| table.key(&format!("{bucket}:")));
    // The task goes on if its caller hangs up.
    let removed = tasks::spawn(async move {
        for prefix in prefixes {
            let mut next = Some(String::new());
            while let Some(after) = next {
                let page = backend.some_rows(&prefix, &after, REMOVED_AT_ONCE, soon()).await?;
                let names = page
                    .objects
                    .iter()
                    .map(|(key, ..)| row_name(key.as_str()))
                    .collect::<Result<Vec<_>, _>>()?;
                try_join_all(
                    names.into_iter().map(|name| backend.delete_row(name, Condition::Always, soon())),
                )
                .await?;
                next = page.next_after;
            }
        }
        Ok(())
    });
    removed.await.unwrap_or(Err(Error::new(Code::OutcomeUnknown, "the node is stopping"))).and(deleted)
}

fn points_into<R: Row>(pointer: &str) -> bool {
    pointer
        .split(':')
        .nth(1)
        .is_some_and(|index| R::INDEXES.contains(&index) || R::INDEX_MARKER == Some(index))
}

fn digest(key: &str) -> [u8; 8] {
    *blake3::hash(key.as_bytes()).as_bytes().first_chunk().expect("a hash is longer")
}
