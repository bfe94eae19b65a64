//! Keeps the writes whose outcome is unknown from reaching a cluster after it has been compared.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast::{Client, Condition};
use holdfast_core::mirror::OpFloor;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::error::{Error, Kind, Result};
use crate::ledger::ATTEMPTS_MAX;
use crate::store::{Note, Store};

#[derive(Default)]
pub(crate) struct LateWrites {
    /// No write of a predecessor, and no own one that has failed or was dropped, can take effect any more.
    are_fenced: AtomicBool,
    fencing: Mutex<()>,
}

/// Makes a fence due, unless it is forgotten.
struct Doubt<'a>(&'a LateWrites);

impl Drop for Doubt<'_> {
    fn drop(&mut self) {
        self.0.expect();
    }
}

impl LateWrites {
    /// Some write may still be on its way.
    pub(crate) fn expect(&self) {
        self.are_fenced.store(false, Ordering::SeqCst);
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

    /// Raises the floor of `target` above the op ids of `client` and of the mirror before, if that is due.
    pub(crate) async fn fence(&self, target: &dyn Store, client: &Client) -> Result<()> {
        let _alone = self.fencing.lock().await;
        if self.are_fenced.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        let doubt = Doubt(self);
        raise_floor(target, client).await?;
        sleep(Duration::from_millis(OpFloor::CACHED_MS)).await;
        std::mem::forget(doubt);
        Ok(())
    }
}

async fn raise_floor(target: &dyn Store, client: &Client) -> Result<()> {
    let name = ("", OpFloor::ROW);
    for _ in 0..ATTEMPTS_MAX {
        let absent = Note { condition: Condition::IfAbsent, ..Note::default() };
        let old = target.read_note(name).await?.unwrap_or(absent);
        let target_unix_ms = target.survey(Default::default()).await?.now_unix_ms;
        let floor = OpFloor::from_metadata(&old.metadata).raised(client.fresh_op_id(), target_unix_ms);
        match target.write_note(name, Note { metadata: floor.to_metadata(), ..old }).await {
            Err(error) if error.kind == Kind::Changed => {}
            written => return written,
        }
    }
    Err(Kind::Unavailable.because("other mirrors keep raising its floor of op ids"))
}
