//! Refuses a mirror's write that was sent before a later comparison began.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectName, OpId, SYSTEM_BUCKET};
use holdfast_core::mirror::OpFloor;
use holdfast_core::system_table::SystemTable;
use node_backend::backend::Backend;
use node_backend::request::object_of;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The cluster's [`OpFloor`], with the time at which its read began.
#[derive(Default)]
pub(crate) struct MirrorFloor(Mutex<Option<(OpFloor, Instant)>>);

impl MirrorFloor {
    /// The mirrors' own records are exempt, because the floor is one of them.
    pub(crate) async fn check(
        &self,
        backend: &Arc<dyn Backend>,
        name: &ObjectName,
        op: OpId,
        deadline: Instant,
    ) -> Result<(), Error> {
        if name.bucket.as_str() == SYSTEM_BUCKET && name.key.as_str().starts_with(SystemTable::MIRRORS.prefix)
        {
            return Ok(());
        }
        match self.current(backend, deadline).await?.refusal(op) {
            Some(floor) => Err(Error::new(
                Code::StaleOpId(floor),
                "a mirror has begun another comparison since this write was sent",
            )),
            None => Ok(()),
        }
    }

    async fn current(&self, backend: &Arc<dyn Backend>, deadline: Instant) -> Result<OpFloor, Error> {
        // Counted from here, so that all who wait for the lock share the next read, however slow reads are.
        let asked = Instant::now();
        let mut known = self.0.lock().await;
        if let Some((floor, read)) = *known
            && asked < read + Duration::from_millis(OpFloor::CACHED_MS)
        {
            return Ok(floor);
        }
        let read = Instant::now();
        let floor = match backend.head(SystemTable::MIRRORS.name(OpFloor::ROW)?, deadline).await {
            Err(error) if error.code == Code::NotFound => OpFloor::default(),
            record => OpFloor::from_metadata(&object_of(&record?)?.metadata),
        };
        *known = Some((floor, read));
        Ok(floor)
    }
}
