//! Keeps a write that is still on its way from reaching a cluster's bucket after that has been compared.

use std::time::Duration;

use holdfast::{Condition, MirrorCalls};
use holdfast_core::mirror::Epoch;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::batch::Batch;
use crate::error::{Kind, Result};
use crate::ledger::ATTEMPTS_MAX;
use crate::store::{Note, Store};

#[derive(Default)]
pub(crate) struct LateWrites {
    draws: Batch,
    drawn: Mutex<Epoch>,
}

impl LateWrites {
    /// Makes `bucket` refuse every mirror's write that was sent before this call.
    pub(crate) async fn fence(&self, target: &dyn Store, calls: &MirrorCalls, bucket: &str) -> Result<()> {
        let draw = async {
            let target_unix_ms = target.survey(Default::default()).await?.now_unix_ms;
            let epoch = update(target, "", |counter| counter.next(target_unix_ms)).await?;
            *self.drawn.lock() = epoch;
            Ok(())
        };
        self.draws.join(draw).await?;
        let epoch = *self.drawn.lock();
        calls.raise_epoch(epoch);
        update(target, bucket, |minimum| minimum.max(epoch)).await?;
        sleep(Duration::from_millis(Epoch::CACHED_MS)).await;
        Ok(())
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
