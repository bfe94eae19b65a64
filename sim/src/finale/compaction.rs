//! Objects are overwritten and deleted until segments are compacted, while one node's disk fails, fills up or loses
//! power. No body may be lost on the way, not even one that a replica could restore, and the space must return. Then
//! bodies rot, and must be repaired without a restart.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast::Condition;
use tokio::time::sleep;

use super::{Stage, plays};
use crate::cluster_node::SCRUBS_EVERY;
use crate::disk::{DiskFault, FileKind, Latency, Strike};
use crate::run::Failure;
use crate::world::Job;

const KEYS: usize = 48;
/// About ten bodies to a segment.
const BODY_BYTES: usize = 3_000;
const ROUNDS: usize = 4;
/// Enough writes for several rounds of compaction.
const SLOW_ROUNDS: usize = 6;
/// A round's writes are spread over this time, so that they meet relocations.
const ROUND_MS: u64 = 600;
/// A restart, an idle checkpoint, and the compactor's longest pause after a failure.
const AT_REST_WITHIN: Duration = Duration::from_secs(40);

impl Stage<'_> {
    pub(super) fn compaction(mut self) -> Result<(), Failure> {
        let keys: Vec<_> = (0..KEYS).map(|number| format!("compacted/{number:02}")).collect();
        let node = self.node();
        self.world.run_for(AT_REST_WITHIN);
        let bytes_before = self.segment_bytes(&node);
        let filling = self.churn(&keys, 100, 0);
        self.world.wait(filling);
        self.bodies_are_intact(&node, &keys)?;
        if plays("slow syncs") {
            self.writes_overtake_relocations(&node, &keys)?;
        }
        let (never_deleted, others) = keys.split_at(KEYS * 3 / 4);
        for round in (0..ROUNDS).filter(|round| plays(&format!("round {round}"))) {
            let writes = [self.churn(never_deleted, 70, 0), self.churn(others, 100, 50)];
            let delay = Duration::from_millis(self.random.below(ROUND_MS));
            self.world.run_for(delay);
            if plays(&format!("fault {round}")) {
                self.strike_disk(&node);
            }
            // Before repair can hide a loss.
            if !self.world.is_running(&node) && self.world.disk(&node).faults().is_empty() {
                self.disk_has(&node, never_deleted)?;
            }
            writes.into_iter().for_each(|writes| self.world.wait(writes));
            self.world.disk(&node).set_capacity(None);
            self.world.heal_all();
            self.disk_has(&node, never_deleted)?;
            self.settle()?;
        }
        // Every segment keeps a few live bodies, so deleting whole segments is not enough.
        for kept in (0..KEYS).step_by(KEYS / 8) {
            let writes = self.churn(&keys[kept..], 100, 0);
            self.world.wait(writes);
        }
        self.bodies_are_intact(&node, &keys)?;

        let (bytes, bytes_max) =
            (self.segment_bytes(&node), 2 * (bytes_before + KEYS * BODY_BYTES) + (32 << 10));
        if bytes > bytes_max {
            return Err(Failure::new(
                "space",
                format!("{node} keeps {bytes} bytes of segments, more than {bytes_max}"),
            ));
        }
        if plays("rot") { self.rotten_bodies(&node, &keys) } else { Ok(()) }
    }

    /// With slow syncs, writes commit between the compactor's read of a body and its relocation.
    fn writes_overtake_relocations(&mut self, node: &str, keys: &[String]) -> Result<(), Failure> {
        self.world.slow_disk(node, Some(Latency::SLOW));
        for _ in 0..SLOW_ROUNDS {
            let writes = self.churn(keys, 60, 0);
            self.world.wait(writes);
            self.disk_has(node, keys)?;
        }
        self.world.slow_disk(node, None);
        Ok(())
    }

    fn churn(&mut self, keys: &[String], percent: u64, deletes_percent: u64) -> Job<()> {
        let random = &mut self.random;
        let draw = |key: &String| {
            random
                .percent(percent)
                .then(|| (key.clone(), random.below(ROUND_MS), random.percent(deletes_percent)))
        };
        let writes: Vec<_> = keys.iter().filter_map(draw).collect();
        self.world.spawn("c0", async move |client| {
            let client = &client;
            join_all(writes.into_iter().map(async |(key, after_ms, deletes)| {
                sleep(Duration::from_millis(after_ms)).await;
                drop(client.get(&key).await);
                match deletes {
                    true => drop(client.delete(&key, Condition::Always).await),
                    false => drop(client.put(&key, Condition::Always, BODY_BYTES).await),
                }
            }))
            .await;
        })
    }

    fn strike_disk(&mut self, node: &str) {
        let disk = self.world.disk(node);
        match self.random.index(6) {
            0 => self.world.kill(node),
            1 | 2 => self.world.power_loss(node),
            3 => disk.set_capacity(Some(disk.used() + self.random.index(64 << 10))),
            _ => {
                let fault = self.random.pick(&[
                    DiskFault::SyncError,
                    DiskFault::WriteError,
                    DiskFault::NameError,
                    DiskFault::NoRoom,
                ]);
                let files = self.random.pick(&[FileKind::Log, FileKind::Bodies, FileKind::Base]);
                disk.set_fault(fault, Some(Strike::nth(self.random.below(4), files)));
            }
        }
    }

    fn rotten_bodies(&mut self, node: &str, keys: &[String]) -> Result<(), Failure> {
        let disk = self.world.disk(node);
        self.world.expect_misreading(node);
        self.world.kill(node);
        for file in disk.files().iter().filter(|file| FileKind::Bodies.has(file)) {
            match self.random.index(4) {
                0 => drop(disk.erase(file)),
                1 => disk.edit(file, |bytes| bytes.truncate(self.random.index(bytes.len()))),
                _ => disk.edit(file, |bytes| {
                    let at = self.random.index(bytes.len());
                    bytes[at] ^= self.random.pick(&[0b1, 0b11]);
                }),
            }
        }
        let starts = self.world.starts(node) + 1;
        self.world.restart(node);
        let writes = self.churn(keys, 50, 0);
        self.world.wait(writes);
        // The scrub finds what no client has read: its first round begins after one period.
        self.world.run_for(2 * SCRUBS_EVERY * Duration::from_millis(self.plan.upload_expiry_ms));
        self.bodies_are_intact(node, keys)?;
        if self.world.starts(node) == starts {
            Ok(())
        } else {
            Err(Failure::new("liveness", format!("{node} restarts because of corrupt bodies")))
        }
    }

    fn bodies_are_intact(&mut self, node: &str, keys: &[String]) -> Result<(), Failure> {
        self.world.run_for(AT_REST_WITHIN);
        self.settle()?;
        self.disk_has(node, keys)
    }

    fn disk_has(&self, node: &str, keys: &[String]) -> Result<(), Failure> {
        match self.world.lacking_record(node, keys) {
            Some(key) => Err(Failure::new("lost body", format!("the disk of {node} lacks {key}"))),
            None => Ok(()),
        }
    }

    fn segment_bytes(&self, node: &str) -> usize {
        self.world
            .disk(node)
            .contents()
            .iter()
            .filter(|(file, _)| FileKind::Bodies.has(file))
            .map(|(_, bytes)| bytes.len())
            .sum()
    }
}
