//! Finds the files that no record names and that nobody has reported.
//!
//! A start reads only the incoming directory, the stored owners and the released uploads. Walks over all files run in the
//! background, and rest between pages.

use std::collections::BTreeMap;

use holdfast_core::ids::UploadId;
use holdfast_core::record::State;
use holdfast_core::sometimes;
use node_storage::store::Store;
use node_storage::uploads::{Area, Footer, UploadError, Walk};
use tokio::time::{Duration, Instant, sleep};

use crate::displaced::is_displaced;
use crate::local::LocalBlobs;
use crate::unnamed::Owned;

/// An upload that is found at a start stays for this part of the expiry at least: a quarter of an hour, of a day.
const FOUND_FOR_PART: u32 = 96;

/// Why a file may be unnamed, which decides how long it stays.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'a> {
    /// An earlier process left it, with these owners of unfinished uploads. Its expiry has been running.
    Restart(&'a BTreeMap<UploadId, Owned>),
    /// Its record may have been lost. Its expiry begins now, because an operator may still want the bytes.
    Orphan,
}

/// Looks through the files of [`LocalBlobs`].
pub(crate) struct Finder<'a> {
    pub(crate) blobs: &'a LocalBlobs,
}

impl Finder<'_> {
    /// Takes up the unfinished uploads whose owners the last process has stored.
    pub(crate) async fn find_owned(&self, owners: &BTreeMap<UploadId, Owned>) {
        let named = self.examine(owners.keys().copied().collect(), Origin::Restart(owners)).await;
        self.blobs.queue_for_bins(named);
    }

    /// Finds what else the last process has left, apart from the legacy directory.
    pub(crate) async fn find_at_start(&self) {
        let blobs = self.blobs;
        let origin = Origin::Restart(&BTreeMap::new());
        let mut walk = blobs.files.walk(Area::Incoming);
        while !walk.is_done() {
            let ids = self.next_uploads(&mut walk).await;
            blobs.queue_for_bins(self.examine(ids, origin).await);
        }
        let released = blobs.store.ask_aside(Store::released_uploads).await.flatten();
        let released = released.inspect_err(|error| {
            tracing::warn!(%error, "cannot read which files were deleted; the scrub will find them");
        });
        for id in released.unwrap_or_default() {
            // Outside the bins, the id may be that of a newer upload.
            if blobs.files.is_outside_bin(id).await == Ok(true) {
                for named in self.examine(vec![id], origin).await {
                    blobs.settle_release(named);
                }
            } else if !blobs.unnamed.lock().contains(id) {
                sometimes!("a start finds a released upload");
                blobs.on_unnamed(vec![id]);
            }
        }
    }

    /// Walks over an area, and examines the uploads for which `is_doubtful` holds.
    pub(crate) async fn find_orphans(&self, area: Area, is_doubtful: &(dyn Fn(UploadId) -> bool + Sync)) {
        let mut walk = self.blobs.files.walk(area);
        while !walk.is_done() {
            let began = Instant::now();
            let mut ids = self.next_uploads(&mut walk).await;
            ids.retain(|id| is_doubtful(*id));
            self.examine(ids, Origin::Orphan).await;
            rest_after(began, &walk).await;
        }
    }

    /// Lists the next uploads of a walk, and removes the stray links among them.
    pub(crate) async fn next_uploads(&self, walk: &mut Walk) -> Vec<UploadId> {
        let blobs = self.blobs;
        let judge = |error: UploadError| drop(blobs.judged(error));
        let page = blobs.files.next_page(walk).await.map_err(judge).unwrap_or_default();
        for links in page.links {
            let _claim = blobs.claim_of(links.id).write_owned().await;
            blobs.files.remove_if_stray(links).await.unwrap_or_else(judge);
        }
        page.uploads.into_iter().collect()
    }

    /// Schedules the removal of those uploads that no record names. Returns the named ones.
    pub(crate) async fn examine(&self, mut ids: Vec<UploadId>, origin: Origin<'_>) -> Vec<UploadId> {
        let blobs = self.blobs;
        ids.retain(|id| !blobs.unnamed.lock().contains(*id));
        let mut found = blobs.files.owners(ids).await;
        // The versions of one key are then found with one scan.
        found.sort_by_cached_key(|(_, footer)| footer.as_ref().map(|footer| footer.owner.clone()));
        let mut named = Vec::new();
        for (id, footer) in found {
            if blobs.is_named(id, footer.as_ref()).await {
                named.push(id);
                Box::pin(blobs.review(id, footer.as_ref())).await;
            } else {
                self.on_found(id, footer, origin).await;
            }
        }
        named
    }

    async fn on_found(&self, id: UploadId, footer: Option<Footer>, origin: Origin<'_>) {
        sometimes!("a node finds an upload that its last life has left");
        let blobs = self.blobs;
        let (owned, stays) = match origin {
            Origin::Restart(owners) => {
                let owned = owners.get(&id).cloned();
                let is_superseded =
                    owned.is_none() && self.is_superseded(id, footer.as_ref()).await == Some(true);
                let is_displaced = footer.as_ref().is_some_and(|footer| is_displaced(id, &footer.owner));
                if (is_superseded || is_displaced) && !blobs.unnamed.lock().contains(id) {
                    return blobs.on_unnamed(vec![id]);
                }
                (owned, self.time_left(id).await)
            }
            // With an owner it is stored, and the next start knows of it.
            Origin::Orphan => (footer.map(|footer| Owned { name: footer.owner, bytes: 0 }), blobs.expiry),
        };
        blobs.on_found(id, owned, stays);
    }

    /// Whether a finished file is older than its key's last write, as that of a replaced or purged version is.
    async fn is_superseded(&self, id: UploadId, footer: Option<&Footer>) -> Option<bool> {
        let (_, record) = self.blobs.store.read_aside(&footer?.owner, false).await.ok()??;
        let changed_unix_ms = match record.state {
            // A purge may have made an older version current.
            State::Object(object) if record.versions.is_some() => {
                object.modified_unix_ms.max(record.history.newest().unix_ms())
            }
            State::Object(object) => object.modified_unix_ms,
            State::Tombstone { deleted_unix_ms } => deleted_unix_ms,
        };
        Some(self.blobs.files.written_unix_ms(id).await? <= changed_unix_ms)
    }

    /// How long an upload stays that was found at a start. Its time runs on over starts: a node that is started every night would
    /// keep it for ever. But whoever goes on with it may have waited for this node, and clocks may be wrong.
    async fn time_left(&self, id: UploadId) -> Duration {
        let expiry = self.blobs.expiry;
        let now = self.blobs.env.ambient.unix_ms();
        let written = self.blobs.files.written_unix_ms(id).await.unwrap_or(now);
        expiry.saturating_sub(Duration::from_millis(now.saturating_sub(written))).max(expiry / FOUND_FOR_PART)
    }
}

/// Leaves half of the disk's time to clients.
pub(crate) async fn rest_after(began: Instant, walk: &Walk) {
    if !walk.is_done() {
        sleep(began.elapsed()).await;
    }
}
