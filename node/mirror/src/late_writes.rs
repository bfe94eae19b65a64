//! Keeps the writes whose outcome is unknown from reaching a cluster after it has been compared.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast::{Condition, MirrorCalls};
use holdfast_core::mirror::Epoch;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::error::{Error, Kind, Result};
use crate::ledger::ATTEMPTS_MAX;
use crate::store::{Note, Store};

#[derive(Default)]
pub(crate) struct LateWrites {
    /// How often a write may have been left on its way since this mirror began.
    doubts: AtomicU64,
    /// The latest epoch of this mirror, with the doubts before it was drawn. It is locked while one is drawn.
    drawn: tokio::sync::Mutex<Option<(Epoch, u64)>>,
    /// The minimums that every node knows of.
    enforced: Mutex<BTreeMap<String, Epoch>>,
}

/// Makes a new epoch due, unless it is forgotten.
struct Doubt<'a>(&'a LateWrites);

impl Drop for Doubt<'_> {
    fn drop(&mut self) {
        self.0.expect();
    }
}

impl LateWrites {
    /// Some write may still be on its way.
    pub(crate) fn expect(&self) {
        self.doubts.fetch_add(1, Ordering::SeqCst);
    }

    /// Makes a write, and expects it to arrive late if it ends without an answer.
    pub(crate) async fn track<T>(&self, write: impl Future<Output = Result<T>>) -> Result<T> {
        let doubt = Doubt(self);
        let written = write.await;
        if !matches!(written, Err(Error { kind: Kind::Unavailable, .. })) {
            std::mem::forget(doubt);
        }
        written
    }

    /// Makes `bucket` refuse the writes of every predecessor, and the expected ones.
    pub(crate) async fn fence(&self, target: &dyn Store, calls: &MirrorCalls, bucket: &str) -> Result<()> {
        let epoch = self.epoch(target).await?;
        calls.raise_epoch(epoch);
        if self.enforced.lock().get(bucket).is_some_and(|minimum| *minimum >= epoch) {
            return Ok(());
        }
        update(target, bucket, |minimum| minimum.max(epoch)).await?;
        sleep(Duration::from_millis(Epoch::CACHED_MS)).await;
        self.enforced.lock().insert(bucket.to_owned(), epoch);
        Ok(())
    }

    async fn epoch(&self, target: &dyn Store) -> Result<Epoch> {
        let due = self.doubts.load(Ordering::SeqCst);
        let mut drawn = self.drawn.lock().await;
        if let Some((epoch, _)) = drawn.filter(|(_, covered)| *covered >= due) {
            return Ok(epoch);
        }
        let covered = self.doubts.load(Ordering::SeqCst);
        let target_unix_ms = target.survey(Default::default()).await?.now_unix_ms;
        let epoch = update(target, "", |counter| counter.next(target_unix_ms)).await?;
        *drawn = Some((epoch, covered));
        Ok(epoch)
    }
}

/// Changes a bucket's minimum by compare-and-swap, and answers it. An empty `bucket` stands for the counter.
async fn update(target: &dyn Store, bucket: &str, change: impl Fn(Epoch) -> Epoch) -> Result<Epoch> {
    let name = (bucket, Epoch::ROW);
    for _ in 0..ATTEMPTS_MAX {
        let absent = Note { condition: Condition::IfAbsent, ..Note::default() };
        let old = target.read_note(name).await?.unwrap_or(absent);
        let epoch = change(Epoch::from_metadata(&old.metadata));
        match target.write_note(name, Note { metadata: epoch.to_metadata(), ..old }).await {
            Err(error) if error.kind == Kind::Changed => {}
            written => return written.map(|()| epoch),
        }
    }
    Err(Kind::Unavailable.because("other mirrors keep raising its epoch"))
}
