//! Runs resize jobs off the async threads: a few at a time, within one memory limit, and in turns between accounts.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::admission::Account;
use holdfast_core::error::{Code, Error};
use holdfast_core::image::ImageOptions;
use holdfast_core::memory::Memory;
use node_env::Blocking;
use node_images::{JOB_BYTES_MAX, Job, Resized};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Idle accounts are forgotten when there are this many, or twice as many as after the last sweep.
const SWEEP_AT_MIN: usize = 256;
/// Enough for a progressive JPEG of 12 megapixels.
const JOB_BYTES_MIN: usize = 128 << 20;

/// The workers serve jobs in the order of their arrival. An account has only a few jobs among them at a time, so a newcomer waits
/// for those few and not for the account's whole backlog.
pub(super) struct Pool {
    blocking: Blocking,
    workers: Semaphore,
    /// In bytes.
    memory: Semaphore,
    memory_bytes: usize,
    /// One more than the workers, so that a source is read while they are busy.
    turns_per_account: usize,
    accounts: Mutex<Accounts>,
}

#[derive(Default)]
struct Accounts {
    turns: BTreeMap<Account, Arc<Semaphore>>,
    sweep_at: usize,
}

impl Pool {
    pub(super) fn new(workers: usize, memory: Memory, blocking: Blocking) -> Self {
        let memory_bytes = memory.scale(JOB_BYTES_MIN, JOB_BYTES_MAX);
        Self {
            blocking,
            workers: Semaphore::new(workers),
            memory: Semaphore::new(memory_bytes),
            memory_bytes,
            turns_per_account: workers + 1,
            accounts: Mutex::default(),
        }
    }

    /// Hold it until the job has ended.
    pub(super) async fn turn(&self, account: Account) -> OwnedSemaphorePermit {
        let turns = {
            let Accounts { turns, sweep_at } = &mut *self.accounts.lock();
            if turns.len() >= SWEEP_AT_MIN.max(*sweep_at) {
                turns.retain(|_, turns| Arc::strong_count(turns) > 1);
                *sweep_at = 2 * turns.len();
            }
            turns.entry(account).or_insert_with(|| Arc::new(Semaphore::new(self.turns_per_account))).clone()
        };
        turns.acquire_owned().await.expect("nobody closes it")
    }

    /// Not cancel safe: the thread would go on without its permits.
    pub(super) async fn resize(
        &self,
        source: Bytes,
        options: ImageOptions,
        on_planned: impl FnOnce(&Job),
    ) -> Result<Resized, Error> {
        let _worker = self.workers.acquire().await;
        let header = source.clone();
        let job = self.run(move || Job::plan(&header, options)).await?;
        if job.memory_bytes() > self.memory_bytes {
            return Err(short_of_memory(self.memory_bytes));
        }
        on_planned(&job);
        let _memory = self.memory.acquire_many(job.memory_bytes() as u32).await;
        self.run(move || job.run(&source)).await
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        match self.blocking {
            Blocking::InPlace => work(),
            Blocking::Threads => tokio::task::spawn_blocking(work).await.unwrap_or(Err(STOPPING)),
        }
    }
}

pub(super) fn short_of_memory(bytes: usize) -> Error {
    Error::new(
        Code::TooLarge(bytes as u64),
        "this picture is too large to resize within the node's memory setting",
    )
}

pub(super) const STOPPING: Error = Error::new(Code::Unavailable, "the node is stopping");

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn one_accounts_backlog_does_not_delay_another() {
        let (pool, [eve, ann]) =
            (Pool::new(1, Memory::default(), Blocking::InPlace), [1, 2].map(Account::Limited));
        let (first, _second) = (pool.turn(eve).await, pool.turn(eve).await);
        for other in 10..10 + 2 * SWEEP_AT_MIN as u128 {
            drop(pool.turn(Account::Limited(other)).await);
        }
        assert!(pool.accounts.lock().turns.len() <= SWEEP_AT_MIN);
        assert!(pool.turn(eve).now_or_never().is_none());
        assert!(pool.turn(ann).now_or_never().is_some());
        drop(first);
        assert!(pool.turn(eve).now_or_never().is_some());
    }
}
