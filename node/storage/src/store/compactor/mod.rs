//! Gives space back: deletes unreferenced segments, compacts sparse ones, migrates legacy bodies, and has a bloated index
//! rebuilt. [`holdfast_core::compaction`] decides. It runs after checkpoints, and sleeps on an idle store.

mod lengths;
mod migration;
mod relocator;
mod sweeper;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::compaction::{self, Conditions, Returns};
use holdfast_core::limit::Period;
use holdfast_core::sometimes;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use self::migration::Migration;

pub(super) use self::relocator::Relocator;
use self::sweeper::{Survey, Sweeper};
use super::shared::CheckpointPhase;
use super::{StoreError, StoreOptions};
use crate::store::index::checkpoint::IndexJob;

/// Between surveys that find nothing to do.
const SURVEY_PAUSE: Duration = Duration::from_millis(250);
/// How often the free space is measured while deleted segments have not returned theirs.
const WITHHELD_POLL: Duration = Duration::from_secs(2);
/// The pause after a failed round doubles up to this.
const RETRY_MAX: Duration = Duration::from_secs(16);
/// A failed rebuild may have copied most of the index in vain.
const REBUILD_RETRY: Period = Period::of_seconds("retry of an index rebuild", 600, 2);

/// The space that bodies up to 1 MiB take, as of the last checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Space {
    /// Bytes of all checkpointed segments.
    pub segment_bytes: u64,
    /// Those that no record references.
    pub garbage_bytes: u64,
    /// Bytes of bodies that compaction and migration have copied since the store was opened.
    pub relocated_bytes: u64,
    /// Bytes of the segments that compaction has deleted since then.
    pub reclaimed_bytes: u64,
    /// Bodies that still await migration from an older folder format.
    pub unmigrated_bodies: u64,
    /// Compaction, migration or an index rebuild is running or waiting for free space.
    pub is_compacting: bool,
    /// Compaction waits because deleting segments returns no space.
    pub is_withheld: bool,
}

/// Why a round ended early.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stall {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("the index is corrupt: restart the node, with free disk space, to repair it")]
    CorruptIndex,
    #[error("copying the index failed: {0}")]
    Rebuild(String),
}

pub(super) struct Compactor {
    relocator: Relocator,
    sweeper: Arc<Mutex<Sweeper>>,
    migration: Migration,
    segment_bytes: u64,
    reserve_bytes: u64,
    /// The victims of the last round. One that is still live has frames that cannot be parsed.
    emptied: BTreeSet<u64>,
    /// The free space when the rebuild in progress began.
    rebuilding: Option<u64>,
    rebuild_not_before: Instant,
    /// The bytes of all heads at the last rebuild. Until they change, another one would give the same file.
    rebuilt_head_bytes: Option<u64>,
    returns: Returns,
    started: Instant,
}

impl Compactor {
    pub(super) fn new(relocator: Relocator, options: &StoreOptions) -> Self {
        Self {
            relocator,
            sweeper: Arc::default(),
            migration: Migration::new(options),
            segment_bytes: options.checkpoint_log_bytes,
            reserve_bytes: options.reserve_bytes,
            emptied: BTreeSet::new(),
            rebuilding: None,
            rebuild_not_before: Instant::now(),
            rebuilt_head_bytes: None,
            returns: Returns::default(),
            started: Instant::now(),
        }
    }

    pub(super) async fn run(mut self) {
        let shared = self.relocator.shared.clone();
        let (mut damage, mut room) = (shared.bodies.damage.changed.subscribe(), shared.room.subscribe());
        let mut retry = SURVEY_PAUSE;
        while shared.check().is_ok() {
            match self.round().await {
                Ok(true) => retry = SURVEY_PAUSE,
                Ok(false) => {
                    sleep(SURVEY_PAUSE).await;
                    let is_withheld = shared.space.lock().is_withheld;
                    tokio::select! {
                        biased;
                        () = sleep(WITHHELD_POLL), if is_withheld => {}
                        () = shared.garbage_changed.notified() => {}
                        _ = damage.changed() => {}
                        _ = room.changed() => {}
                        () = sleep_until(self.rebuild_not_before), if Instant::now() < self.rebuild_not_before => {}
                    }
                }
                Err(error) => {
                    if retry == RETRY_MAX / 2 {
                        tracing::warn!(%error, "compaction is stalled; retrying");
                    }
                    sleep(retry).await;
                    retry = (2 * retry).min(RETRY_MAX);
                }
            }
        }
    }

    /// Returns whether there was work.
    async fn round(&mut self) -> Result<bool, Stall> {
        let mut survey = self.sweep().await?;
        self.relocator.verify_suspects().await?;
        let shared = self.relocator.shared.clone();
        // They cannot be emptied before their corrupt bodies are repaired.
        let suspects = shared.bodies.damage.suspects();
        survey.segments.retain(|segment| !suspects.contains(&segment.number));
        let Survey { segments, free_bytes, index_bytes, head_bytes, legacy_bodies, .. } = survey;
        let is_low_on_space = free_bytes / 2 < self.reserve_bytes;
        let plan = compaction::plan(
            segments,
            Conditions { segment_bytes: self.segment_bytes, free_bytes, is_low_on_space },
        );
        if self.is_withheld(free_bytes, is_low_on_space) {
            return Ok(false);
        }
        let migrates = legacy_bodies.is_some_and(|left| left > 0);
        let has_changed = self.rebuilt_head_bytes != Some(head_bytes);
        let is_bloated = legacy_bodies.is_some()
            || has_changed && compaction::is_index_bloated(index_bytes, head_bytes, self.segment_bytes);
        let rebuilds =
            self.rebuilding.is_some() || is_bloated && !migrates && Instant::now() >= self.rebuild_not_before;
        let has_work = !plan.victims.is_empty() || migrates || rebuilds;
        shared.space.lock().is_compacting = has_work || plan.has_more;

        // Without checkpoints, relocations would only fill the log that deletes need.
        if has_work && shared.has_damaged_records() {
            return Err(Stall::CorruptIndex);
        }
        if has_work && shared.phase() == CheckpointPhase::Full {
            return Err(StoreError::DiskFull.into());
        }
        if !plan.victims.is_empty() {
            sometimes!(is_low_on_space, "a nearly full disk is compacted");
            self.compact(plan.victims.into_iter().collect(), plan.pause_factor).await?;
        } else if migrates {
            self.migration.advance(&self.relocator, free_bytes).await?;
        } else if plan.has_more && !rebuilds {
            return Err(StoreError::DiskFull.into());
        }
        if rebuilds {
            self.rebuild(super::index::elsewhere::index_free(&*shared.disk)?, head_bytes).await;
        }
        Ok(has_work)
    }

    /// With plenty of space a snapshot's growth is the operator's choice.
    fn is_withheld(&mut self, free_bytes: u64, is_low_on_space: bool) -> bool {
        let now_ms = self.started.elapsed().as_millis() as u64;
        let is_withheld = self.returns.is_withheld(free_bytes, self.reserve_bytes, now_ms) && is_low_on_space;
        let was_withheld =
            std::mem::replace(&mut self.relocator.shared.space.lock().is_withheld, is_withheld);
        if is_withheld && !was_withheld {
            tracing::warn!(
                free = free_bytes,
                "compaction is paused: deleting segments returns no free space. Remove the file-system snapshots \
                 or hard links that hold the files in wal/"
            );
        }
        is_withheld
    }

    async fn sweep(&mut self) -> Result<Survey, Stall> {
        let sweeper = self.sweeper.clone();
        let mut survey = self.relocator.blocking(move |shared| sweeper.lock().survey(shared)).await?;
        if !survey.unreferenced.is_empty() {
            self.relocator.shared.until_old_snapshots_are_dropped().await;
            let (sweeper, segments) = (self.sweeper.clone(), std::mem::take(&mut survey.unreferenced));
            let bytes = segments.iter().map(|segment| segment.bytes).sum();
            let free =
                self.relocator.blocking(move |shared| sweeper.lock().delete(shared, &segments)).await?;
            self.returns.on_deleted(bytes, free, self.started.elapsed().as_millis() as u64);
            survey.free_bytes = free.1;
        }
        Ok(survey)
    }

    async fn compact(&mut self, victims: BTreeSet<u64>, pause_factor: u32) -> Result<(), Stall> {
        sometimes!("a segment is compacted");
        for victim in &victims - &self.emptied {
            self.relocator.empty_by_frames(victim, pause_factor).await?;
        }
        let unparsed = &victims & &self.emptied;
        if !unparsed.is_empty() {
            self.relocator.empty_by_index(unparsed, pause_factor).await?;
            // Bodies of a partition that has lost its promise stay put until it is repaired.
            if self.relocator.shared.lost().is_some() {
                sleep(RETRY_MAX).await;
            }
        }
        self.relocator.checkpoint().await?;
        self.emptied = victims;
        Ok(())
    }

    async fn rebuild(&mut self, free_bytes: u64, head_bytes: u64) {
        let began = Instant::now();
        let floor = (*self.rebuilding.get_or_insert(free_bytes) / 2).min(2 * self.reserve_bytes);
        match self.relocator.index_job(IndexJob::Rebuild { free_bytes_min: floor }).await {
            Ok(false) => relocator::pause(began, 1).await,
            Ok(true) => {
                sometimes!("the index is rebuilt");
                self.rebuilt_head_bytes = Some(head_bytes);
                tracing::info!("rebuilt the index to give its unused space back");
                (self.rebuilding, self.rebuild_not_before) = (None, Instant::now() + SURVEY_PAUSE);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot rebuild the index now; it keeps its size");
                (self.rebuilding, self.rebuild_not_before) = (None, Instant::now() + REBUILD_RETRY.get());
            }
        }
    }
}
