//! One `Store` on a simulated disk, against a map. No peer repairs what it loses, so a loss shows at once.
//!
//! Checkpoints, compaction, rebuilds and the migration run as in a node, and a drawn crash or error meets any of their steps.

mod model;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use node::env::witness::Unwatched;
use node::env::{Blocking, Env};
use node::store::{Store, StoreError, StoreOptions};
use tokio::time::{sleep, timeout};

use self::model::Model;
use crate::ambient::{SimAmbient, WallClock};
use crate::client::SimClient;
use crate::disk::{DiskFault, FileKind, SimDisk, Strike};
use crate::excuses::{Check, Excuse};
use crate::plan::Plan;
use crate::random::Random;
use crate::released::{self, Released};
use crate::trace::Trace;
use crate::workload::PlannedOp;

/// The names of its calls in plans, with their weights.
pub(crate) const CALLS: [(&str, usize); 13] = [
    ("write", 40),
    ("compare", 3),
    ("checkpoint", 4),
    ("idle", 4),
    ("reopen", 1),
    ("rebuild", 1),
    ("kill", 2),
    ("power_loss", 3),
    ("power_fails_soon", 3),
    ("error_soon", 3),
    ("crash_in_start", 2),
    ("fill", 1),
    ("free", 3),
];
const ANSWERS_WITHIN: Duration = Duration::from_secs(120);

pub(crate) struct LoneStore {
    disk: SimDisk,
    options: StoreOptions,
    model: Model,
    store: Option<Store>,
    /// How often the disk had failed when the store was opened.
    failures: u64,
}

impl LoneStore {
    pub(crate) fn new(plan: &Plan, trace: &Trace) -> Self {
        let disk = SimDisk::new("store", Random::new(plan.seed, "store"), trace.clone());
        if let Some(format) = plan.released {
            crate::world::fill(
                &disk,
                Released::of(format).folder("n0").filter(|(path, _)| !path.starts_with("uploads/")),
            );
        }
        disk.set_latency(plan.disk_latency);
        let options = StoreOptions {
            checkpoint_log_bytes: plan.checkpoint_log,
            reserve_bytes: plan.reserve,
            fsync: plan.fsync,
            cache_bytes: 64 << 10,
            ..StoreOptions::new(released::CLUSTER)
        };
        Self { disk, options, model: Model::new(plan), store: None, failures: 0 }
    }

    pub(crate) async fn step(
        &mut self,
        client: &SimClient,
        op: &PlannedOp,
        mut random: Random,
    ) -> Result<(), String> {
        let store =
            match self.store.clone().filter(|store| store.failed().is_none() && !self.disk.power_failed()) {
                Some(store) => store,
                None => self.restart(client, random, false).await?,
            };
        match op.call.as_deref().unwrap_or_default() {
            "write" => return self.write(&store, op.bytes, random).await,
            "compare" => return self.compare(&store).await,
            "checkpoint" => store.checkpoint_soon(),
            "idle" => sleep(random.log_ms(1, 30_000)).await,
            "power_fails_soon" => self.disk.power_off_in(random.log_ms(1, 60).as_millis() as u64),
            "error_soon" => self.error_soon(&mut random),
            "fill" => {
                self.disk
                    .set_capacity(Some(self.disk.used() + random.pick(&[0, 4 << 10, 64 << 10, 1 << 20])));
            }
            "free" => self.disk.set_capacity(None),
            call => {
                match call {
                    "reopen" => drop(
                        timeout(ANSWERS_WITHIN, store.close())
                            .await
                            .map_err(|_| "the store does not close")?,
                    ),
                    "power_loss" => self.disk.power_loss(),
                    "crash_in_start" if random.one_in(2) => self.error_soon(&mut random),
                    "crash_in_start" => self.disk.power_off_in(1 + random.below(40)),
                    _ => {}
                }
                self.store = None;
                let rebuilds = call == "rebuild" || call == "crash_in_start" && random.one_in(3);
                self.restart(client, random, rebuilds).await?;
            }
        }
        Ok(())
    }

    /// Nothing is lost by one more power loss, and most of the garbage goes.
    pub(crate) async fn finish(&mut self, client: &SimClient) -> Result<(), String> {
        self.disk.power_loss();
        self.disk.heal();
        self.store = None;
        let store = self.restart(client, client.random("finish"), false).await?;
        sleep(2 * ANSWERS_WITHIN).await;
        self.compare(&store).await?;
        let (space, live) = (store.space(), store.amounts().iter().map(|amount| amount.bytes).sum::<u64>());
        if space.segment_bytes > 2 * live + 8 * self.options.checkpoint_log_bytes + (128 << 10) {
            return Err(format!("{live} live bytes keep {space:?}"));
        }
        Ok(())
    }

    fn error_soon(&self, random: &mut Random) {
        let fault = random.pick(&[
            DiskFault::WriteError,
            DiskFault::SyncError,
            DiskFault::NameError,
            DiskFault::NoRoom,
        ]);
        let files =
            random.pick(&[FileKind::Any, FileKind::Any, FileKind::Log, FileKind::Base, FileKind::Sums]);
        self.disk.set_fault(fault, Some(Strike::nth(random.log_ms(1, 16).as_millis() as u64 - 1, files)));
    }

    async fn write(&mut self, store: &Store, bytes: usize, mut random: Random) -> Result<(), String> {
        let operations = self.model.draw(bytes, &mut random);
        let chunks = operations.chunks(1 + random.index(4));
        // Staggered writes queue up behind a running commit, where they meet the background work.
        let gap = Duration::from_millis(random.pick(&[0, 1, 3]));
        let submitted = chunks.zip(0..).map(async |(some, at)| {
            if !gap.is_zero() {
                sleep(gap * at).await;
            }
            store.apply_all(some.to_vec()).await
        });
        let answers =
            timeout(ANSWERS_WITHIN, join_all(submitted)).await.map_err(|_| "a write is never answered")?;
        for (operation, answer) in operations.iter().zip(answers.into_iter().flatten()) {
            match answer {
                Ok(answer) => self.model.on_answered(operation, &answer)?,
                Err(error) if error == StoreError::DiskFull || self.excuses_error() => {
                    self.model.on_failed(operation);
                    self.store.take_if(|_| error != StoreError::DiskFull);
                }
                Err(error) => return Err(format!("a write fails on a healthy disk: {error}")),
            }
        }
        Ok(())
    }

    async fn compare(&mut self, store: &Store) -> Result<(), String> {
        match self.model.compare(store).await {
            Ok(compared) => compared,
            Err(_) if self.excuses_error() => {
                self.store = None;
                Ok(())
            }
            Err(error) => Err(format!("a read fails on a healthy disk: {error}")),
        }
    }

    /// A start may fail only by a fault that it meets itself.
    async fn restart(&mut self, client: &SimClient, mut random: Random, mend: bool) -> Result<Store, String> {
        if let Some(why) = self.store.as_ref().and_then(Store::failed).filter(|_| !self.has_failed()) {
            return Err(format!("the store fails on a healthy disk: {why}"));
        }
        loop {
            if self.disk.power_failed() {
                self.disk.power_loss();
            } else {
                self.disk.process_kill();
            }
            self.failures = self.disk.failures();
            let ambient =
                Arc::new(SimAmbient::new(Random::new(random.bits(), "start"), WallClock::default()));
            let env = Env {
                net: client.net(),
                disk: self.disk.attach(),
                ambient,
                blocking: Blocking::InPlace,
                witness: Arc::new(Unwatched),
            };
            match Store::open(&env, StoreOptions { mend, ..self.options.clone() }).await {
                Ok(store) => {
                    self.model.on_restarted();
                    self.store = Some(store.clone());
                    self.compare(&store).await?;
                    if self.store.is_some() {
                        return Ok(store);
                    }
                }
                Err(_) if self.excuses_error() => self.disk.set_capacity(None),
                Err(error) => return Err(format!("the store does not open: {error}")),
            }
        }
    }

    fn excuses_error(&self) -> bool {
        Excuse::DiskFailure.passes(Check { holds: false, is_excused: self.has_failed() })
    }

    fn has_failed(&self) -> bool {
        self.disk.power_failed() || self.disk.failures() > self.failures
    }
}
