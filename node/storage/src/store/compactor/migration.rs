//! Moves the bodies of an older folder format from the index to the log, in key order.
//!
//! A step relocates some bodies, waits for their checkpoint, removes their rows and punches holes where those lay. It
//! keeps no state of its own: after a crash the first remaining row tells where to go on.

use bytes::Bytes;
use holdfast_core::compaction::ROUND_SEGMENTS;
use tokio::time::Instant;

use super::Stall;
use super::relocator::{BATCH_BYTES, BATCH_KEYS, Relocator, pause};
use crate::store::checkpoint::IndexJob;
use crate::store::legacy::Pages;
use crate::store::operation::Task;
use crate::store::shared::Shared;
use crate::store::snapshot::Snapshot;
use crate::store::{StoreError, StoreOptions};

/// Sorts after every stored key, which is UTF-8.
const AFTER_ALL_KEYS: &[u8] = &[u8::MAX];

pub(super) struct Migration {
    step_bytes: u64,
    reserve_bytes: u64,
    /// Whether the file system punches holes. If not, the space returns only when the index is rebuilt.
    frees_space: bool,
}

#[derive(Default)]
struct Batch {
    relocations: Vec<Task>,
    pages: Pages,
    bytes: usize,
    last: Bytes,
}

impl Migration {
    pub(super) fn new(options: &StoreOptions) -> Self {
        Self {
            step_bytes: ROUND_SEGMENTS.saturating_mul(options.checkpoint_log_bytes),
            reserve_bytes: options.reserve_bytes,
            frees_space: true,
        }
    }

    pub(super) async fn advance(&mut self, relocator: &Relocator, free_bytes: u64) -> Result<(), Stall> {
        let floor = if self.frees_space { self.reserve_bytes / 16 } else { 2 * self.reserve_bytes };

        let mut budget = usize::try_from(self.step_bytes.min(free_bytes / 4)).unwrap_or(usize::MAX);
        let first =
            relocator.blocking(|shared| Ok(shared.read_base(&shared.base(), Snapshot::first_legacy_key)?));
        let Some((mut from, mut pages)) = first.await? else { return Ok(()) };
        let mut reached = None;
        let last = loop {
            let began = Instant::now();
            let batch = relocator
                .blocking(move |shared| Ok(next_batch(shared, &from, budget.min(BATCH_BYTES))?))
                .await?;
            // The rows of deleted objects can still go.
            if free_bytes <= floor && !batch.relocations.is_empty() {
                break reached.ok_or(StoreError::DiskFull)?;
            }
            relocator.append(batch.relocations).await?;
            pause(began, 1).await;
            pages.extend(batch.pages);
            budget = budget.saturating_sub(batch.bytes);
            if budget == 0 || batch.last == AFTER_ALL_KEYS {
                break batch.last;
            }
            from = [&batch.last[..], b"\0"].concat().into();
            reached = Some(batch.last);
        };
        relocator.checkpoint().await?;
        // A step without pages to free succeeds on any file system.
        self.frees_space &= relocator.index_job(IndexJob::RemoveLegacy { last, pages }).await?;
        Ok(())
    }
}

/// Walks the heads and not the bodies, whose pages must be read by a lookup first to become known.
fn next_batch(shared: &Shared, from: &[u8], bytes_max: usize) -> Result<Batch, StoreError> {
    let base = shared.base();
    let mut batch = Batch { last: AFTER_ALL_KEYS.into(), ..Batch::default() };
    for (key, _) in shared.read_base(&base, |base| base.range(from, None, BATCH_KEYS))? {
        let (rows, pages) = shared.read_base(&base, |base| base.legacy_rows(&key))?;
        batch.pages.extend(pages);
        batch.relocations.extend(shared.relocation(&key, |location| location.is_none())?);
        batch.bytes += key.len() + rows[0].len();
        batch.last = key;
        if batch.bytes >= bytes_max {
            break;
        }
    }
    Ok(batch)
}
