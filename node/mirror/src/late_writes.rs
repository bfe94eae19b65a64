//! Keeps a write that is based on an old read of the source from reaching a cluster's bucket after another mirror has synced its key.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast::WriteEpoch;
use holdfast_core::mirror::{Epoch, Fence, Tenure};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use crate::batch::Batch;
use crate::epochs::EpochRow;
use crate::error::Result;
use crate::run::{Run, unix_ms};
use crate::store::Stamp;

const POLL_EVERY: Duration = Duration::from_secs(1);

/// This run's epochs of one bucket. An S3 target has none.
pub(crate) struct LateWrites {
    run: Arc<Run>,
    bucket: String,
    tenure: Mutex<Tenure>,
    /// When all nodes know of the minimum that this run has last raised. It is locked while the fence is read or written.
    in_force: tokio::sync::Mutex<Instant>,
    has_fenced_another: AtomicBool,
    checks: Batch,
    /// The result of the last of the `checks`.
    are_possible: AtomicBool,
}

/// Lets the writes through that are based on one read of the source, which must begin after [`LateWrites::permit`].
pub(crate) struct Permit {
    late_writes: Arc<LateWrites>,
    read_under: Mutex<Epoch>,
    /// The minimum in the latest refusal.
    told: Mutex<Epoch>,
    refused: Notify,
}

impl LateWrites {
    pub(crate) fn new(run: Arc<Run>, bucket: String) -> Arc<Self> {
        let in_force = Instant::now().into();
        Arc::new(Self {
            run,
            bucket,
            tenure: Mutex::default(),
            in_force,
            has_fenced_another: AtomicBool::default(),
            checks: Batch::default(),
            are_possible: AtomicBool::default(),
        })
    }

    /// Makes the bucket refuse every write that was sent before this call, and every one of another mirror that has read the source
    /// before it.
    pub(crate) async fn fence(&self) -> Result<()> {
        let raises = |tenure: Tenure, fence| {
            self.has_fenced_another.store(has_another_joined(tenure, fence), Ordering::Relaxed);
            true
        };
        loop {
            let raised = self.raise_if(raises).await;
            if raised.is_ok() || !self.run.options.follows || !self.wait_while_closed().await? {
                return raised;
            }
        }
    }

    /// Fences only other mirrors, at the cost of one read if there are none.
    pub(crate) async fn fence_other_mirrors(&self) -> Result<()> {
        self.raise_if(|tenure, fence| !tenure.is_alone(fence)).await
    }

    /// Whether the last [`Self::fence`] has found that another mirror works beside this one.
    pub(crate) fn has_fenced_another(&self) -> bool {
        self.has_fenced_another.load(Ordering::Relaxed)
    }

    /// Whether another mirror may still write what it has read before this call. Concurrent calls share their requests.
    pub(crate) async fn are_possible(&self) -> Result<bool> {
        let raises = |tenure: Tenure, fence| {
            self.are_possible.store(has_another_joined(tenure, fence), Ordering::Relaxed);
            !has_begun(tenure)
        };
        self.checks.join(self.raise_if(raises)).await?;
        Ok(self.are_possible.load(Ordering::Relaxed))
    }

    pub(crate) fn permit(self: &Arc<Self>) -> Arc<Permit> {
        Arc::new(Permit {
            late_writes: self.clone(),
            read_under: self.tenure.lock().latest().into(),
            told: Mutex::default(),
            refused: Notify::new(),
        })
    }

    async fn raise_if(&self, raises: impl Fn(Tenure, Fence) -> bool) -> Result<()> {
        if !self.run.target.is_cluster() || self.run.options.dry_run {
            return Ok(());
        }
        let mut in_force = self.in_force.lock().await;
        let raise = |old: Fence| {
            let tenure = *self.tenure.lock();
            raises(tenure, old).then(|| old.raised(unix_ms()))
        };
        let has_raised = self.update(raise).await?;
        if has_raised {
            *in_force = Instant::now() + Duration::from_millis(Epoch::CACHED_MS);
        }
        let wait = sleep_until(*in_force);
        drop(in_force);
        wait.await;
        Ok(())
    }

    /// Answers whether a promotion had closed the bucket. The watch's keys wait as well: were the comparison to back off instead, new
    /// files would cross long before the revocations that were refused meanwhile.
    async fn wait_while_closed(&self) -> Result<bool> {
        let _alone = self.in_force.lock().await;
        if !self.row().is_closed().await? {
            return Ok(false);
        }
        self.run.observer.on_failure(&format!("bucket {} waits for a promotion that has begun", self.bucket));
        while self.row().is_closed().await? {
            sleep(POLL_EVERY).await;
        }
        Ok(true)
    }

    fn row(&self) -> EpochRow<'_> {
        EpochRow { target: &*self.run.target, bucket: &self.bucket }
    }

    /// Takes on the minimum that another mirror has raised, unless this run has done so since the refusal.
    async fn join(&self, told: Epoch) -> Result<Epoch> {
        let _alone = self.in_force.lock().await;
        if self.tenure.lock().latest() < told {
            self.update(|old| Some(old.joined())).await?;
        }
        Ok(self.tenure.lock().latest())
    }

    /// Changes the fence, and answers whether `change` had a new one.
    async fn update(&self, change: impl Fn(Fence) -> Option<Fence>) -> Result<bool> {
        let Some((old, new)) = self.row().update(change).await? else { return Ok(false) };
        self.tenure.lock().on_stored(old, new);
        Ok(true)
    }
}

fn has_begun(tenure: Tenure) -> bool {
    tenure.latest() != Epoch::default()
}

/// Whether another mirror has taken an epoch since this run's.
fn has_another_joined(tenure: Tenure, fence: Fence) -> bool {
    has_begun(tenure) && !tenure.is_alone(fence)
}

impl Permit {
    pub(crate) fn stamp(self: &Arc<Self>) -> Stamp {
        Some(self.clone())
    }

    /// Waits for `write`, which carries [`Self::stamp`]. Each time another mirror has fenced it, it goes on only if `recheck` passes.
    pub(crate) async fn during<T, R: Future<Output = Result<()>>>(
        &self,
        write: impl Future<Output = Result<T>>,
        recheck: impl Fn() -> R,
    ) -> Result<T> {
        let renewals = async {
            loop {
                self.refused.notified().await;
                let told = *self.told.lock();
                let joined = self.late_writes.join(told).await?;
                if self.epoch() < told {
                    recheck().await?;
                    *self.read_under.lock() = joined;
                }
            }
        };
        tokio::select! {
            biased;
            written = write => written,
            failed = renewals => failed,
        }
    }
}

impl WriteEpoch for Permit {
    fn epoch(&self) -> Epoch {
        self.late_writes.tenure.lock().stamp(*self.read_under.lock())
    }

    fn on_refused(&self, minimum: Epoch) {
        *self.told.lock() = minimum;
        self.refused.notify_one();
    }
}
