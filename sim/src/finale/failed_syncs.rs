//! The sync of an upload's file or of its folder fails on one replica.
//!
//! Two things must hold. The node stops, since a later sync would succeed without writing anything. And no record on it
//! ever names bytes that a power loss would take, though its next process still finds them in the page cache.

use std::time::Duration;

use holdfast::Condition;

use super::{Stage, plays};
use crate::disk::{DiskFault, FileKind, Strike};
use crate::run::Failure;
use crate::workload::key_name;

const TWO_CHUNKS: usize = (1 << 20) + 1_000;
/// Enough for an early sync, which nobody waits for, before that of the seal.
const SYNCED_EARLY: usize = 10 << 20;
/// A node stops, and its supervisor starts it again.
const RESTARTED_WITHIN: Duration = Duration::from_secs(12);

impl Stage<'_> {
    pub(super) fn failed_syncs(mut self) -> Result<(), Failure> {
        let key = key_name(0);
        let early = self.random.one_in(3).then_some(("an early sync", DiskFault::SyncError, 0, SYNCED_EARLY));
        // The first change of names creates the file.
        let scenes = [
            ("the seal's sync", DiskFault::SyncError, 0, TWO_CHUNKS),
            ("the folder's sync", DiskFault::NameError, 1, TWO_CHUNKS),
        ];
        for (what, fault, nth, bytes) in early.into_iter().chain(scenes).filter(|scene| plays(scene.0)) {
            let node = self.random.pick(&self.world.usual_leaders(&key));
            // A replica that misses the put seals only once, when it fetches the object.
            let is_away = self.random.one_in(2);
            if is_away {
                self.world.kill(&node);
            }
            let (disk, starts) = (self.world.disk(&node), self.world.starts(&node) + u64::from(is_away));
            disk.set_fault(fault, Some(Strike::nth(nth, FileKind::Uploads)));
            let key = key.clone();
            let is_stored = self
                .world
                .call("c0", async move |client| client.put(&key, Condition::Always, bytes).await.is_ok());
            self.world.restart(&node);
            self.bytes_are_there()?;
            self.world.run_for(RESTARTED_WITHIN);
            let has_struck = !disk.faults().contains_key(&fault);
            disk.set_fault(fault, None);
            self.settle()?;
            self.bytes_are_there()?;
            // After a failed put, the change of names may have been the removal of its file.
            if (is_stored || fault == DiskFault::SyncError)
                && has_struck
                && self.world.starts(&node) == starts
            {
                return Err(Failure::new(
                    "failed sync",
                    format!("{node} serves on although {what} of an upload has failed"),
                ));
            }
        }
        Ok(())
    }
}
