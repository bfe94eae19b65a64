//! Refuses a mirror's write that was sent before a later comparison of its bucket began.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectName, SYSTEM_BUCKET};
use holdfast_core::mirror::{Epoch, Fence};
use holdfast_core::system_table::SystemTable;
use node_backend::backend::Backend;
use node_backend::request::object_of;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Above this many buckets, the cache starts anew.
const BUCKETS_MAX: usize = 1024;

/// A bucket's minimum, with the time at which its read began. It is locked during a read.
type Cached = tokio::sync::Mutex<Option<(Epoch, Instant)>>;

#[derive(Default)]
pub(crate) struct MirrorEpochs(Mutex<BTreeMap<String, Arc<Cached>>>);

impl MirrorEpochs {
    /// Links and grants belong to their bucket, and the mirrors' own records to none.
    pub(crate) async fn check(
        &self,
        backend: &Arc<dyn Backend>,
        name: &ObjectName,
        epoch: Epoch,
        deadline: Instant,
    ) -> Result<(), Error> {
        let bucket = match name.bucket.as_str() {
            SYSTEM_BUCKET => SystemTable::shared_bucket(name.key.as_str()),
            bucket => Some(bucket),
        };
        let Some(bucket) = bucket else { return Ok(()) };
        let minimum = self.minimum(backend, bucket, deadline).await?;
        if epoch >= minimum {
            return Ok(());
        }
        let cause = "a mirror has begun another comparison since this write was sent";
        Err(Error::new(Code::StaleOpId(minimum.to_floor()), cause))
    }

    async fn minimum(
        &self,
        backend: &Arc<dyn Backend>,
        bucket: &str,
        deadline: Instant,
    ) -> Result<Epoch, Error> {
        // Counted from here, so that all who wait for the lock share the next read, however slow reads are.
        let asked = Instant::now();
        let cached = self.cached(bucket);
        let mut cached = cached.lock().await;
        if let Some((minimum, read)) = *cached
            && asked < read + Duration::from_millis(Epoch::CACHED_MS)
        {
            return Ok(minimum);
        }
        let read = Instant::now();
        let row = SystemTable::MIRRORS.name(&format!("{}/{bucket}", Epoch::ROW))?;
        let minimum = match backend.head(row, deadline).await {
            Err(error) if error.code == Code::NotFound => Epoch::default(),
            record => Fence::from_metadata(&object_of(&record?)?.metadata).minimum,
        };
        *cached = Some((minimum, read));
        Ok(minimum)
    }

    fn cached(&self, bucket: &str) -> Arc<Cached> {
        let mut buckets = self.0.lock();
        if buckets.len() > BUCKETS_MAX {
            buckets.clear();
        }
        buckets.entry(bucket.to_owned()).or_default().clone()
    }
}
