//! Moves the files that records name into their bins: new files in batches, and those of older releases in a paced walk.
//!
//! No progress is stored. A moved file has left its directory, so the next walk resumes with the files that remain.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::UploadId;
use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use node_cluster::Cluster;
use node_env::Workers;
use node_storage::uploads::{Area, Linking, UploadError};
use tokio::time::{Instant, sleep};

use crate::finder::{Finder, Origin, rest_after};
use crate::local::LocalBlobs;

/// Files that share the syncs of their bins.
const BATCH_FILES: Limit = Limit::new("files moved at once", 4096, 2);
/// How often a node below feature level 5 looks at its level.
const LEVEL_CHECK_EVERY: Duration = Duration::from_secs(1);
/// The pause between walks of the legacy directory doubles while they move nothing.
const WALK_PAUSE_MIN: Duration = Duration::from_secs(5);
const WALK_PAUSE_MAX: Duration = Duration::from_secs(30 * 86_400);

/// What a walk does with named files. A walk that may be cancelled must move none: its work on the disk would outlast its claims.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Named {
    Stay,
    Move,
}

/// The counts of one walk or batch.
#[derive(Default)]
struct Moves {
    moved: usize,
    /// The files that cannot move, or only after something else has happened to them.
    staying: usize,
    /// The files that were busy or found no space.
    postponed: Vec<UploadId>,
}

/// Moves files into their bins.
pub(crate) struct Binner {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) blobs: Arc<LocalBlobs>,
}

impl Binner {
    /// Moves the files that were named since the start, or found in the incoming directory.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            let queued = self.blobs.next_for_bins().await;
            for batch in queued.chunks(BATCH_FILES.get()) {
                let moves = self.move_all(batch).await;
                self.blobs.queue_for_bins(moves.postponed);
            }
            Workers::did("moved files into their bins");
        }
    }

    /// Empties the legacy directory once the cluster has feature level 5. Until then, it only finds the unnamed files there.
    pub(crate) async fn migrate(self: Arc<Self>) {
        let blobs = &*self.blobs;
        blobs.until_started().await;
        if !blobs.files.is_binned() {
            let find = async {
                self.walk_legacy(Named::Stay).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                () = self.until_binned() => {}
                () = find => {}
            }
        }
        let find_released = async {
            if blobs.store.is_salvaged() {
                Finder { blobs }.find_orphans(Area::Bins, &|_| true).await;
            }
        };
        tokio::join!(find_released, self.empty_legacy());
    }

    async fn until_binned(&self) {
        while !self.blobs.files.is_binned() {
            sleep(LEVEL_CHECK_EVERY).await;
            if self.cluster.peers.identity.gate.level() >= FeatureLevel::MERGE {
                self.blobs.files.follow_level().await;
            }
        }
    }

    async fn empty_legacy(&self) {
        let mut pause = WALK_PAUSE_MIN;
        loop {
            let (moved, left) = self.walk_legacy(Named::Move).await;
            if moved + left > 0 {
                tracing::info!(moved, left, "moved large objects from uploads/ into bodies/");
            }
            if left == 0 || self.blobs.store.failed().is_some() {
                return;
            }
            pause = if moved > 0 { WALK_PAUSE_MIN } else { (2 * pause).min(WALK_PAUSE_MAX) };
            sleep(pause).await;
            while !self.blobs.store.has_room_for_files() {
                sleep(WALK_PAUSE_MIN).await;
            }
        }
    }

    /// Returns how many named files have moved, and how many are left. An unnamed file moves when a record names it.
    async fn walk_legacy(&self, named_files: Named) -> (usize, usize) {
        let finder = Finder { blobs: &self.blobs };
        let mut walk = self.blobs.files.walk(Area::Legacy);
        let mut moved = 0;
        let mut left = 0;
        while !walk.is_done() {
            let began = Instant::now();
            let ids = finder.next_uploads(&mut walk).await;
            let named = finder.examine(ids, Origin::Restart(&BTreeMap::new())).await;
            if named_files == Named::Move {
                let moves = self.move_all(&named).await;
                sometimes!(moves.moved > 0, "a file moves out of the legacy directory");
                moved += moves.moved;
                left += moves.staying + moves.postponed.len();
            }
            rest_after(began, &walk).await;
        }
        (moved, left)
    }

    async fn move_all(&self, ids: &[UploadId]) -> Moves {
        let blobs = &*self.blobs;
        let mut moves = Moves::default();
        // New directory entries would use up the reserve that deletes need.
        if !blobs.store.has_room_for_files() {
            moves.postponed = ids.to_vec();
            return moves;
        }
        let _alone = blobs.moving.lock().await;
        let mut linked = Vec::new();
        for &id in ids {
            let Ok(_claim) = blobs.claim_of(id).try_write_owned() else {
                moves.postponed.push(id);
                continue;
            };
            match blobs.files.link_into_bin(id).await {
                Ok(Linking::Linked(file)) => linked.push(file),
                Ok(Linking::Done) => moves.moved += 1,
                Ok(Linking::Stays) => moves.staying += 1,
                Err(error) => self.on_error(error, [id], &mut moves),
            }
        }
        // Without the claims, since this can take seconds.
        if let Err(error) = blobs.files.sync_bins(&linked).await {
            self.on_error(error, linked.iter().map(|file| file.id()), &mut moves);
            return moves;
        }
        for file in linked {
            let id = file.id();
            let Ok(_claim) = blobs.claim_of(id).try_write_owned() else {
                moves.postponed.push(id);
                continue;
            };
            match blobs.files.unlink_source(file).await {
                Ok(()) => moves.moved += 1,
                Err(error) => self.on_error(error, [id], &mut moves),
            }
        }
        if moves.moved > 0
            && let Err(error) = blobs.files.sync_sources().await
        {
            drop(blobs.judged(error));
        }
        moves
    }

    fn on_error(&self, error: UploadError, ids: impl IntoIterator<Item = UploadId>, moves: &mut Moves) {
        if matches!(error, UploadError::DiskFull | UploadError::Overloaded) {
            moves.postponed.extend(ids);
        } else {
            moves.staying += ids.into_iter().count();
        }
        drop(self.blobs.judged(error));
    }
}
