//! Moves the bodies of an older folder format from the index to the log, in key order.
//!
//! A step relocates some bodies, waits for their checkpoint, removes their rows and punches holes where those lay. It
//! keeps no state of its own: after a crash the first remaining row tells where to go on.

use bytes::Bytes;
use holdfast_core::compaction::ROUND_SEGMENTS;
use holdfast_core::sometimes;
use tokio::time::Instant;

use super::Stall;
use super::relocator::{BATCH_BYTES, BATCH_KEYS, Relocator, pause};
use crate::store::index::checkpoint::IndexJob;
use crate::store::index::legacy::Row;
use crate::store::operation::Task;
use crate::store::shared::Shared;
use crate::store::{StoreError, StoreOptions};

pub(super) struct Migration {
    step_bytes: u64,
    reserve_bytes: u64,
    /// Whether the file system punches holes. If not, the space returns only when the index is rebuilt.
    frees_space: bool,
}

#[derive(Default)]
struct Batch {
    relocations: Vec<Task>,
    /// Only those with known pages. A tail may lie after `last`.
    rows: Vec<Row>,
    bytes: usize,
    /// `None`: the batch is empty.
    last: Option<Bytes>,
}

impl Migration {
    pub(super) fn new(options: &StoreOptions) -> Self {
        Self {
            step_bytes: ROUND_SEGMENTS.saturating_mul(options.checkpoint_log_bytes),
            reserve_bytes: options.reserve_bytes,
            frees_space: true,
        }
    }

    /// One step. There must be bodies left.
    pub(super) async fn advance(&mut self, relocator: &Relocator, free_bytes: u64) -> Result<(), Stall> {
        let floor = if self.frees_space { self.reserve_bytes / 16 } else { 2 * self.reserve_bytes };

        let mut budget = usize::try_from(self.step_bytes.min(free_bytes / 4)).unwrap_or(usize::MAX);
        let (mut reached, mut rows) = (None, Vec::new());
        loop {
            let (began, after) = (Instant::now(), reached.clone().unwrap_or_default());
            let batch = relocator
                .blocking(move |shared| {
                    Ok(next_batch(shared, &after, budget.min(BATCH_BYTES.get()), free_bytes <= floor)?)
                })
                .await?;
            if batch.last.is_none() {
                break;
            }
            relocator.append(batch.relocations).await?;
            pause(began, 1).await;
            rows.extend(batch.rows);
            (reached, budget) = (batch.last, budget.saturating_sub(batch.bytes));
            if budget == 0 {
                break;
            }
        }
        let last = reached.ok_or(StoreError::DiskFull)?;
        let pages = rows.into_iter().filter(|row| row.key <= last).flat_map(|row| row.pages).collect();
        sometimes!("migrated bodies are in the log");
        relocator.checkpoint().await?;
        sometimes!("migrated bodies are checkpointed, and their rows not yet removed");
        // A step without pages to free succeeds on any file system.
        self.frees_space &= relocator.index_job(IndexJob::RemoveLegacy { last, pages }).await?;
        Ok(())
    }
}

/// The bodies after a key (empty: from the first). The seek must be the first read of a row, or its pages stay unknown.
/// On a full disk the batch ends before the first live body.
fn next_batch(shared: &Shared, after: &Bytes, bytes_max: usize, is_full: bool) -> Result<Batch, StoreError> {
    let (base, mut batch) = (shared.base(), Batch::default());
    for _ in 0..BATCH_KEYS.get() {
        let from = [&batch.last.as_ref().unwrap_or(after)[..], b"\0"].concat();
        let [Some(body), tail] = shared.read_base(&base, |base| base.seek_legacy(&from))? else { break };
        // A row without a head is garbage, even among keys that await repair.
        if shared.read_base(&base, |base| base.find(&body.key))?.is_some()
            && let Some(relocation) = shared.relocation(&body.key, |location| location.is_none())?
        {
            if is_full {
                break;
            }
            batch.relocations.push(relocation);
        }
        let tail_bytes = tail.as_ref().filter(|tail| tail.key == body.key).map_or(0, |tail| tail.bytes);
        batch.bytes += body.key.len() + body.bytes + tail_bytes;
        batch.last = Some(body.key.clone());
        batch.rows.extend([body].into_iter().chain(tail).filter(|row| !row.pages.is_empty()));
        if batch.bytes >= bytes_max {
            break;
        }
    }
    Ok(batch)
}
